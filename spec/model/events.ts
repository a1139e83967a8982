/** All that can happen in a world, for both searches. */
import * as calls from "../../src/table/calls.ts";
import { TABLE } from "../../src/table/names.ts";
import { EMPTY } from "./servers.ts";
import { HORIZON_MS, type Lease, type Message, PLAIN_KEY, type Wish, type World } from "./world.ts";

/** The choices that a search has. */
export interface Choices {
  readonly wishes: readonly Wish[];
  /** The servers that may lose data, and whose clocks may be wrong. */
  readonly faulty: readonly number[];
  readonly aheadMs: readonly number[];
  readonly pausesMs: readonly number[];
  /** Those whose clocks a client may use for a date. */
  readonly quorums: readonly (readonly number[])[];
}

/** `happen` gets a copy of the world, and returns the requests that it sends. */
export type Event = readonly [name: string, happen: (world: World) => readonly Message[] | void];

type Events = (world: World, choices: Choices) => Event[];

const NAMES = ["Alice", "Bob", "Carol", "Dave", "Eve"];

export const nameOfServer = (index: number): string => String.fromCharCode(65 + index);

function ofLeases(
  verb: string,
  may: (lease: Lease) => boolean,
  act: (world: World, lease: Lease) => Message[] | void,
): Events {
  return ({ state }) =>
    state.leases.flatMap((lease, index): Event[] =>
      may(lease)
        ? [[`${NAMES[index] ?? index} ${verb}`, (world) => act(world, world.state.leases[index] as Lease)]]
        : [],
    );
}

function ofServers(verb: string, act: (world: World, server: number) => unknown): Events {
  return (_, { faulty }) =>
    faulty.map((server) => [`${nameOfServer(server)} ${verb}`, (world) => void act(world, server)]);
}

const isHeld = ({ state }: Lease) => state === "held";
const thinksItHolds = ({ state }: Lease) => state === "held" || state === "forced";

export const EVENTS = {
  acquire: ({ state }, { wishes }) => {
    const wish = wishes[state.leases.filter(({ keeper }) => keeper === calls.FIRST_KEEPER).length];
    return wish
      ? [
          [
            `${NAMES[state.leases.length] ?? state.leases.length} acquires ${JSON.stringify(wish)}`,
            (world) => world.acquire(wish),
          ],
        ]
      : [];
  },
  extend: ofLeases("extends", thinksItHolds, (world, lease) => world.extend(lease)),
  mend: ofLeases(
    "mends its lock",
    (lease) => thinksItHolds(lease) || (lease.state === "ended" && lease.fence > 0),
    (world, lease) => world.mend(lease),
  ),
  downgrade: ofLeases(
    "downgrades",
    (lease) => isHeld(lease) && !lease.isShared,
    (world, lease) => world.downgrade(lease),
  ),
  release: ofLeases(
    "releases",
    (lease) => thinksItHolds(lease) || lease.state === "asking",
    (world, lease) => world.release(lease),
  ),
  keep: ofLeases("keeps its lock", isHeld, (world, lease) => world.keep(lease, HORIZON_MS / 10)),
  /** Its token then names only its holder and its fence. */
  forget: ofLeases(
    "loses its stamps",
    ({ state }) => state === "detached",
    (_, lease) => void (lease.stamps = []),
  ),
  force: ofLeases("is released by force", isHeld, (world, lease) => world.force(lease)),
  detach: ofLeases("detaches", isHeld, (world, lease) => world.detach(lease)),
  adopt: ofLeases(
    "has its token adopted",
    ({ state }) => state === "detached",
    (world, lease) => world.adopt(lease),
  ),
  adoptByValue: (world, choices) =>
    choices.quorums.flatMap((servers) =>
      ofLeases(
        `is adopted by its value on ${servers.map(nameOfServer).join("")}`,
        ({ state }) => state === "detached",
        (next, lease) => next.adoptByValue(lease, servers),
      )(world, choices),
    ),
  retry: ofLeases(
    "tries its adoption again",
    ({ state, fence }) => state === "asking" && fence > 0,
    (world, lease) => world.retry(lease),
  ),

  pause: (_, { pausesMs }) =>
    pausesMs.map((ms) => [`${ms} ms pass`, (world) => void (world.state.now += ms)]),
  clock: ({ state }, { faulty, aheadMs }) =>
    faulty.flatMap((server) =>
      aheadMs
        .filter((ms) => ms !== state.servers[server]?.aheadMs)
        .map((ms): Event => [
          `${nameOfServer(server)} is ${ms} ms ahead`,
          (world) => void (world.server(server).aheadMs = ms),
        ]),
    ),
  save: ofServers("saves", (world, server) => (world.server(server).disk = world.server(server).data)),
  restart: ofServers("restarts from its disk", (world, server) =>
    world.restart(server, world.server(server).disk),
  ),
  flush: ofServers("is flushed", (world, server) => {
    world.server(server).data = EMPTY;
    world.state.hasLostPlainKey = world.state.hasLostTable = true;
  }),
  evict: ofServers("loses its table", (world, server) => {
    world.run(server, ["DEL", TABLE]);
    world.state.hasLostTable = true;
  }),
  /** With no time for which an ended entry is kept. */
  sweep: ofServers("sweeps", (world, server) => world.run(server, calls.sweep(world.caller(), 0).list)),
  meet: (_, { faulty, quorums }) =>
    faulty.flatMap((server) =>
      quorums.map((clocks): Event => [
        `${nameOfServer(server)} is dated by ${clocks.map(nameOfServer).join("")}`,
        (world) => world.meet(server, clocks),
      ]),
    ),

  deletePlainKey: ofServers("loses the plain key", (world, server) => {
    world.run(server, ["DEL", PLAIN_KEY]);
    world.state.hasLostPlainKey = true;
  }),
  restoreTable: ofServers("gets its saved table back", (world, index) => {
    const server = world.server(index);
    server.data = world.setting.redis.withTableOf(server.data, server.disk);
  }),
  unguarded: (_, { faulty }) => [
    ["a client without a guard locks another key", (world) => world.lockUnguarded(faulty)],
  ],
  /** Only while no lease relies on the servers, as the promises assume. */
  init: (world, { faulty }) =>
    world.state.leases.some((lease) => lease.state === "asking" || world.isValid(lease))
      ? []
      : faulty.map((server) => [`${nameOfServer(server)} is declared new`, (next) => next.declare(server)]),
  takeOver: () => [["a client takes the other library's lock over", (world) => world.takeOver()]],
  foreign: () => [["another library locks", (world) => world.lockPlainKey()]],
} satisfies Record<string, Events>;

export type EventKind = keyof typeof EVENTS;
