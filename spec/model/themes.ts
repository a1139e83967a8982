/** The exhaustive searches. On three servers, two quorums share only B. A's clock and C's are right, but as far apart as they may be. */
import type { Terms } from "../../src/rules.ts";
import { FIELDS, TABLE } from "../../src/table/names.ts";
import type { Theme } from "./search.ts";
import { EMPTY } from "./servers.ts";
import {
  HORIZON_MS as H,
  type Lease,
  type Message,
  termsOf,
  WINDOW_MS as W,
  type Wish,
  type World,
} from "./world.ts";

const [A, B, C] = [0, 1, 2];
const [AB, BC, ALL] = [
  [A, B],
  [B, C],
  [A, B, C],
];
/** The last ms of a validity. */
const VALID = H - 3 * W - 3;
const [WRITER, READER, LONG, SHORT] = [{}, { isShared: true }, { ttlMs: 6 * H }, { ttlMs: 0.4 * H }];

const at = (world: World, servers: readonly number[], messages: readonly Message[]) => {
  for (const message of messages) if (servers.includes(message.server)) world.deliver(message)();
};
const alice = ({ state }: World) => state.leases[0] as Lease;

function lose(world: World, server: number): void {
  world.restart(server, EMPTY);
  at(world, [server], world.meet(server, world.all));
}

/** Alice releases her lock while her extension is in transit. */
function extendLate(world: World, servers: readonly number[]): void {
  at(world, servers, world.acquire(SHORT));
  world.state.messages.push(...world.extend(alice(world)).filter(({ server }) => server === servers.at(-1)));
  at(world, servers, world.release(alice(world)));
}

type Named = Theme & { readonly terms: Terms; readonly reckons?: boolean };

/** Alice has the first wish granted on `first` before the search begins, if that is given. */
function onQuorum(
  theme: Partial<Named> & Pick<Theme, "wishes" | "stages">,
  first?: readonly number[],
  aheadMs = [-W / 2, 0, W / 2],
): Named {
  const usual = {
    terms: termsOf(3),
    faulty: [B],
    aheadMs: [],
    pausesMs: [],
    quorums: [AB, BC],
    reaches: [AB, BC],
  };
  const before = (world: World) => {
    for (const server of ALL) world.server(server).aheadMs = aheadMs[server] ?? 0;
    if (first !== undefined) at(world, first, world.acquire(theme.wishes[0] ?? {}));
    theme.before?.(world);
  };
  return { ...usual, ...theme, before };
}

function alone(theme: Partial<Named> & Pick<Theme, "wishes" | "stages">): Named {
  return {
    terms: termsOf(1),
    faulty: [A],
    aheadMs: [],
    pausesMs: [],
    quorums: [[A]],
    reaches: [[A]],
    ...theme,
  };
}

function twoKeys(second: Wish): Named {
  return onQuorum(
    {
      wishes: [{ keys: ["other"] }, second, WRITER],
      pausesMs: [1, W],
      reaches: [AB, BC, [A, C]],
      stages: [{ release: 1 }, { acquire: 1 }, { release: 1, force: 1 }, { pause: 1, acquire: 1 }],
    },
    [A, C],
    [40, -40, 30],
  );
}

export const THEMES = {
  "the margin": onQuorum({
    wishes: [WRITER, WRITER],
    aheadMs: [-2 * W, -1.5 * W, 1.5 * W, 2 * W, 5 * H],
    pausesMs: [VALID, H - 3 * W + 1, H + 1],
    stages: [{ clock: 2, acquire: 2, pause: 1 }],
  }),
  "a third client while a clock is ahead": onQuorum(
    {
      wishes: [WRITER, WRITER, WRITER],
      aheadMs: [0, 1.5 * W, 5 * H],
      pausesMs: [1, VALID],
      reaches: [BC, [B]],
      stages: [
        { clock: 1, acquire: 1, sweep: 1, release: 1 },
        { clock: 1, pause: 1, acquire: 1 },
      ],
    },
    AB,
  ),
  "a long lock and a wrong clock": onQuorum(
    {
      wishes: [LONG, WRITER],
      aheadMs: [0, 9 * H],
      pausesMs: [VALID],
      stages: [{ extend: 2, pause: 2 }, { clock: 2, sweep: 1 }, { acquire: 1 }],
    },
    AB,
  ),
  "fences of two keys": twoKeys(WRITER),
  "fences of two keys, with a reader": twoKeys(READER),
  "a finished job": onQuorum(
    {
      wishes: [WRITER, WRITER],
      pausesMs: [W + 1, VALID],
      stages: [{ extend: 1, delay: 1, keep: 1, pause: 1, acquire: 1 }],
    },
    AB,
  ),
  "readers and a downgrade": onQuorum(
    {
      wishes: [WRITER, READER, WRITER],
      pausesMs: [VALID],
      stages: [{ downgrade: 1, acquire: 1 }, { release: 1, pause: 1 }, { acquire: 1 }],
    },
    AB,
    [40, 40, -40],
  ),
  "several readers on one server": alone({
    wishes: [READER, { ...READER, ...LONG }, READER, WRITER],
    pausesMs: [H / 2 + 1],
    stages: [{ acquire: 3, release: 1, pause: 1 }, { release: 1, extend: 1, pause: 1 }, { acquire: 1 }],
  }),
  "a data loss and a wrong clock": onQuorum(
    {
      wishes: [WRITER, WRITER],
      aheadMs: [-5 * H, 1.5 * W],
      pausesMs: [VALID, 2 * H],
      stages: [{ flush: 1, restart: 1 }, { meet: 2, clock: 2, pause: 1 }, { acquire: 1 }],
    },
    AB,
  ),
  "a late date": alone({
    wishes: [WRITER, WRITER],
    pausesMs: [2 * H],
    stages: [
      { flush: 1, meet: 2, delay: 1 },
      { pause: 1, acquire: 1 },
      { flush: 1, meet: 1, delay: 1, acquire: 1 },
    ],
  }),
  "a forced release and lost replies": onQuorum(
    {
      wishes: [WRITER, WRITER],
      pausesMs: [2 * W],
      reaches: [BC, ALL],
      stages: [{ force: 1, pause: 1 }, { acquire: 1 }, { release: 1, pause: 1 }, { extend: 2, mute: 1 }],
    },
    ALL,
  ),
  "a top-up over a vote": onQuorum(
    {
      wishes: [WRITER, WRITER],
      aheadMs: [0, 5 * H],
      pausesMs: [H / 2 + 1],
      reaches: [AB, ALL, [B]],
      stages: [
        { pause: 1, acquire: 1, delay: 1 },
        { clock: 2, extend: 2 },
        { pause: 1, extend: 1 },
      ],
    },
    [A, C],
  ),
  "restarts of several servers": onQuorum(
    {
      wishes: [WRITER, WRITER],
      faulty: [A, B],
      quorums: [ALL],
      pausesMs: [H / 2 + 1],
      reaches: [AB, BC, ALL],
      stages: [{ flush: 2 }, { meet: 2 }, { extend: 2, pause: 2, acquire: 1 }],
    },
    AB,
  ),
  "adoptions of one token": onQuorum(
    {
      wishes: [LONG],
      pausesMs: [VALID, H + 1],
      stages: [{ adopt: 2, pause: 1, extend: 1 }, { release: 1 }, { adopt: 1, extend: 1 }],
      before: (world) => world.detach(alice(world)),
    },
    ALL,
  ),
  "an adoption while a clock is ahead": onQuorum(
    {
      wishes: [LONG],
      aheadMs: [0, 2 * H],
      stages: [{ adopt: 1 }, { clock: 1, adopt: 1 }, { clock: 1, release: 1 }, { adopt: 1 }],
      before: (world) => world.detach(alice(world)),
    },
    ALL,
  ),
  "an adoption that is repeated after a clock was ahead": onQuorum(
    {
      wishes: [LONG],
      aheadMs: [0, 0.6 * H],
      pausesMs: [H / 2],
      stages: [
        { adopt: 1, pause: 1 },
        { clock: 1, adopt: 1 },
        { clock: 1, retry: 1 },
      ],
      before: (world) => world.detach(alice(world)),
    },
    ALL,
  ),
  "a late adoption": alone({
    wishes: [LONG],
    pausesMs: [H + 1],
    stages: [
      { acquire: 1, detach: 1 },
      { adopt: 1, delay: 1, retry: 1 },
      { pause: 2, adopt: 1 },
      { extend: 1 },
    ],
  }),
  "an adoption after a downgrade": alone({
    wishes: [LONG, { ...READER, ...LONG }],
    pausesMs: [H + 1],
    stages: [{ acquire: 1, detach: 1, adopt: 1 }, { downgrade: 1, pause: 1, acquire: 1 }, { adopt: 1 }],
  }),
  "a short lock without a window": onQuorum(
    {
      terms: termsOf(3, { clockWindowMs: 0 }),
      wishes: [SHORT, WRITER],
      pausesMs: [H / 2],
      stages: [{ acquire: 2, pause: 1, sweep: 1 }],
      // As after the forced release of another key.
      before: (world) => void world.run(A, ["HSET", TABLE, FIELDS.mark, String(world.timeOf(A) + 900_000)]),
    },
    undefined,
    [0, 0, 0],
  ),
  "another library": alone({
    terms: termsOf(1, { hasForeignClients: true }),
    wishes: [LONG, WRITER],
    pausesMs: [H / 2 + 1, H + 1],
    stages: [
      { acquire: 1, foreign: 1, pause: 1 },
      { pause: 1, extend: 1, release: 1, acquire: 1 },
    ],
  }),
  "another library after a loss": alone({
    terms: termsOf(1, { hasForeignClients: true }),
    wishes: [LONG, WRITER],
    pausesMs: [H + 1],
    stages: [
      { acquire: 1 },
      { deletePlainKey: 1, flush: 1, meet: 1 },
      { foreign: 1, pause: 1 },
      { deletePlainKey: 1, extend: 1, release: 1, acquire: 1 },
    ],
  }),
  "a late extension": onQuorum(
    {
      wishes: [WRITER, WRITER],
      pausesMs: [H + 1],
      reaches: [AB, BC, ALL],
      stages: [{ extend: 1, delay: 1 }, { release: 1, pause: 1 }, { acquire: 1 }],
    },
    AB,
  ),
  "a restart beside a vote in transit": onQuorum(
    {
      wishes: [WRITER, WRITER],
      aheadMs: [0, H / 2],
      pausesMs: [H / 2 + 1],
      quorums: [AB],
      reaches: [AB, ALL, [B]],
      stages: [
        { pause: 1 },
        { clock: 1, acquire: 1, delay: 1 },
        { flush: 1, clock: 1, meet: 1 },
        { extend: 2 },
        { pause: 1, extend: 1 },
      ],
    },
    [A, C],
  ),
  "a release by an earlier adopter": alone({
    wishes: [LONG, WRITER],
    pausesMs: [H + 1],
    stages: [{ acquire: 1, detach: 1 }, { adopt: 2, pause: 1 }, { release: 1 }, { acquire: 1 }],
  }),
  "one server whose clock goes back": alone({
    wishes: [{ keys: ["other"] }, WRITER, WRITER],
    aheadMs: [-5 * H],
    pausesMs: [H + 1],
    stages: [
      { acquire: 1, release: 1, clock: 1 },
      { acquire: 2, pause: 1, release: 1, force: 1 },
    ],
  }),
  "one server without a guard": alone({
    terms: termsOf(1, { isGuarded: false }),
    wishes: [WRITER, WRITER],
    pausesMs: [1],
    stages: [
      { flush: 1, meet: 1 },
      { acquire: 1 },
      { force: 1, pause: 1, acquire: 1, release: 1 },
      { extend: 1 },
    ],
  }),
  "one server without a guard, and its clock": alone({
    terms: termsOf(1, { isGuarded: false }),
    wishes: [WRITER, WRITER],
    aheadMs: [-H / 2],
    before: (world) => {
      at(world, [A], world.acquire(WRITER));
      at(world, [A], world.release(alice(world)));
    },
    stages: [{ flush: 1, meet: 1, clock: 1 }, { acquire: 1 }],
  }),
  "one server whose clock jumps ahead": alone({
    reckons: true,
    wishes: [LONG, WRITER],
    aheadMs: [H / 2, 9 * H],
    pausesMs: [H / 2 + 1, H + 1],
    stages: [
      { acquire: 1, extend: 1, pause: 1, clock: 1 },
      { sweep: 1, pause: 1, acquire: 1, extend: 1 },
    ],
  }),
  "one server whose plain key is deleted under a reader": alone({
    wishes: [WRITER, READER, WRITER],
    stages: [
      { acquire: 1, deletePlainKey: 1 },
      { acquire: 2, release: 1, deletePlainKey: 1 },
    ],
  }),
  "a young server that is in use": alone({
    wishes: [WRITER, WRITER],
    stages: [{ acquire: 1 }, { flush: 1 }, { meet: 1 }, { unguarded: 1 }, { acquire: 1 }],
  }),
  "a token without stamps": alone({
    wishes: [LONG, WRITER],
    pausesMs: [H + 1],
    before: (world) => {
      at(world, [A], world.acquire(LONG));
      world.detach(alice(world));
    },
    stages: [
      { save: 1, forget: 1 },
      { adopt: 1, release: 1, acquire: 1 },
      { restart: 1, meet: 1, pause: 1 },
      { adopt: 1 },
    ],
  }),
  "a token whose lock was put back": alone({
    wishes: [WRITER, WRITER],
    pausesMs: [H + 1],
    stages: [
      { acquire: 1 },
      { extend: 1, delay: 1 },
      { detach: 1, forget: 1, pause: 1 },
      { acquire: 1, release: 1 },
      { adopt: 1 },
    ],
  }),
  "a very late acquire": onQuorum({
    wishes: [LONG, WRITER],
    aheadMs: [0, -9 * H],
    pausesMs: [2 * H],
    quorums: [AB],
    before: (world) => {
      const messages = world.acquire(LONG);
      at(world, AB, messages);
      world.detach(alice(world));
      world.state.messages.push({ server: B, words: messages[B]?.words ?? [] });
      lose(world, B);
      world.state.now += 2 * H;
      at(world, BC, world.acquire(WRITER));
    },
    stages: [{ forget: 1, flush: 1, clock: 1 }, { meet: 1 }, { clock: 1, pause: 1 }, { adopt: 1 }],
  }),
  "a late extension and a reclaim": alone({
    wishes: [SHORT, WRITER, WRITER],
    pausesMs: [H / 2 + 1],
    before: (world) => extendLate(world, [A]),
    stages: [{ acquire: 1 }, { flush: 1, meet: 1 }, { extend: 1, pause: 2 }, { acquire: 1 }],
  }),
  "a late extension and a new lock": onQuorum({
    wishes: [SHORT, WRITER, WRITER],
    pausesMs: [H / 2 + 1],
    before: (world) => {
      lose(world, B);
      world.state.now += 2 * H;
      extendLate(world, AB);
    },
    stages: [{ acquire: 1, pause: 1 }, { acquire: 1 }],
  }),
  "a short lock and a vote in transit": onQuorum(
    {
      terms: termsOf(3, { clockWindowMs: 20 }),
      wishes: [SHORT, WRITER],
      aheadMs: [0, 5 * H],
      pausesMs: [H / 4],
      quorums: [AB],
      reaches: [AB, ALL],
      before: (world) => {
        const messages = world.acquire(WRITER);
        world.server(B).aheadMs = H / 2;
        at(world, [B], messages);
        world.state.messages.push(...messages.slice(C));
      },
      stages: [
        { clock: 1 },
        { sweep: 1, flush: 1 },
        { clock: 1 },
        { meet: 1 },
        { extend: 1 },
        { pause: 1 },
        { extend: 1 },
        { pause: 1 },
      ],
    },
    [A, C],
    [0, 0, 0],
  ),
  "a data loss under a clock that is behind": onQuorum({
    wishes: [WRITER, WRITER],
    aheadMs: [0, -5 * H],
    pausesMs: [2 * H],
    before: (world) => {
      for (const server of ALL) world.run(server, ["HSET", TABLE, FIELDS.mark, String(world.timeOf(A))]);
      at(world, AB, world.acquire(WRITER));
    },
    stages: [{ flush: 1, clock: 1 }, { meet: 1 }, { clock: 1, pause: 1 }, { acquire: 1 }],
  }),
  "one server and old disks": alone({
    wishes: [LONG, WRITER],
    pausesMs: [H - 3, H + 1],
    stages: [
      { acquire: 1, save: 1 },
      { flush: 1, restart: 1, meet: 1, extend: 1 },
      { pause: 1, acquire: 1, release: 1 },
      { restart: 1, meet: 1, pause: 1, extend: 1 },
    ],
  }),
  "a facade's lock and old disks": alone({
    wishes: [LONG, WRITER],
    pausesMs: [H - 3, H + 1],
    stages: [
      { acquire: 1, save: 1 },
      { flush: 1, restart: 1, meet: 1, mend: 1, release: 1 },
      { pause: 1, acquire: 1, mend: 1 },
      { restart: 1, meet: 1, mend: 1 },
    ],
  }),
  "one server and a late reclaim": alone({
    wishes: [WRITER, WRITER, WRITER],
    pausesMs: [H / 2 + 1],
    stages: [
      { acquire: 1, extend: 1, delay: 1 },
      { release: 1, acquire: 1 },
      { flush: 1, meet: 1 },
      { extend: 2, pause: 2 },
      { release: 1, acquire: 1 },
    ],
  }),
  "one server whose keys are deleted": alone({
    wishes: [{ keys: ["k", "l"] }, READER, { keys: ["l"] }],
    pausesMs: [H - 3],
    stages: [
      { acquire: 1 },
      { deletePlainKey: 1, evict: 1, meet: 1, extend: 1, pause: 1 },
      { acquire: 2, release: 1 },
    ],
  }),
  "one server that gets an old table": alone({
    wishes: [WRITER, WRITER],
    pausesMs: [H / 2 + 1, H + 1],
    stages: [{ acquire: 2, save: 1, restoreTable: 1, extend: 1, pause: 1 }],
  }),
  "an adoption by value, and a wrong clock": onQuorum({
    wishes: [WRITER, WRITER],
    aheadMs: [-5 * H, 0, 5 * H],
    pausesMs: [1, H + 1],
    quorums: [AB, BC, ALL],
    reaches: [BC, ALL],
    stages: [
      { clock: 1 },
      { acquire: 1 },
      { clock: 1, detach: 1 },
      { adoptByValue: 1 },
      { release: 1, pause: 1, acquire: 1 },
    ],
  }),
  "two clients take another library's lock over": onQuorum({
    wishes: [WRITER],
    reaches: [[B], ALL],
    before: (world) => world.lockPlainKey(),
    faulty: [A, B],
    stages: [
      { takeOver: 2, release: 1 },
      { takeOver: 1, deletePlainKey: 2, acquire: 1 },
    ],
  }),
  "a late init": alone({
    wishes: [WRITER, WRITER],
    pausesMs: [2 * H],
    stages: [
      { flush: 1, init: 2, delay: 1 },
      { pause: 1, acquire: 1 },
      { flush: 1, meet: 1, acquire: 1 },
    ],
  }),
} satisfies Record<string, Named>;
