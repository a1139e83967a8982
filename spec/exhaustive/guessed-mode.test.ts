/**
 * A command that guessed its mode has one address of a quorum of three. Production lockers on simulated servers go through every history
 * of up to three events. Then `runningQuorum` judges what that server shows, and unless it refuses, the command locks there.
 * The model stands in for `CLIENT LIST`, and takes the judgment and the lock as one step.
 */
import { expect, test } from "vitest";

import { type Client, type SimLockerOptions, Simulation } from "../../lab/sim/index.ts";
import type { ServerSide } from "../../lab/sim/server.ts";
import { readRecord } from "../../src/fleet/lists/list-record.ts";
import { runningQuorum } from "../../src/fleet/lists/other-lists.ts";
import { storeRecord } from "./client-record.ts";

const KEY = "invoice";
const ONE = { mode: "single", knows: ["n1"] } as const;
const TWO = { knows: ["n1", "n2"] } as const;
/** Longer than a connection needs to count, and than a list counts without one. */
const [SETTLED_MS, LEFT_OVER_MS] = [4_000, 13_000];

class World {
  readonly simulation = new Simulation({ seed: "guessed mode", nodes: 3 });
  readonly server = this.simulation.server("n1");
  /** The running clients of the quorum, oldest first. */
  readonly clients: Client[] = [];
  readonly #openedAt = new Map<ServerSide, number>();
  singleSince = Infinity;
  #started = 0;

  static async after(history: readonly Event[], thenMs: number): Promise<World> {
    const world = new World();
    await world.simulation.run(world.join().locker.init());
    await world.simulation.pass(1_000);
    for (const event of history) {
      await EVENTS[event](world);
      await world.simulation.pass(event === "idles" ? 60_000 : 2_500);
    }
    await world.simulation.pass(thenMs);
    return world;
  }

  private constructor() {
    const { network, servers, clock } = this.simulation;
    network.weather = { delayMsMin: 1, delayMsMax: 1, stormChance: 0, stormMs: 0 };
    servers.forEach(storeRecord);
    const { connections } = this.server;
    const add = connections.add.bind(connections);
    connections.add = (connection) => {
      this.#openedAt.set(connection, clock.now());
      return add(connection);
    };
  }

  start(options: SimLockerOptions = {}): Client {
    return this.simulation.start(`client ${++this.#started}`, options);
  }

  join(): Client {
    const client = this.start();
    this.clients.push(client);
    return client;
  }

  async close(clients: readonly Client[]): Promise<void> {
    for (const { locker } of clients) await this.simulation.run(locker.close());
  }

  /** What the command reads. Redis subtracts whole seconds for the age of a connection. */
  async shown(): Promise<Parameters<typeof runningQuorum>> {
    const call = async (command: string, ...args: (string | number)[]) =>
      (this.server.execute(command, args) as { value: unknown }).value;
    const [seconds, micros] = (await call("TIME")) as unknown[];
    const nowUs = Number(seconds) * 1e6 + Number(micros);
    const sighting = { nowUs, marker: undefined, ...(await readRecord({ call })) };
    const second = (ms: number) => Math.floor(ms / 1_000) * 1_000;
    const own = { prefix: "", shard: "", nodes: [{ name: "n1", sighting }] };
    return [own, second(this.simulation.clock.now()) - second(this.#oldestOpenedAt())];
  }

  /** Whether each connection could be that of a single client, since one has run, and began no more than 13 s later. */
  mayPassForSingle(): boolean {
    return this.#oldestOpenedAt() > this.singleSince - LEFT_OVER_MS;
  }

  #oldestOpenedAt(): number {
    return Math.min(...[...this.server.connections].map((each) => this.#openedAt.get(each) ?? NaN));
  }

  async refuses(): Promise<boolean> {
    return runningQuorum(...(await this.shown())) !== undefined;
  }

  /** The command locks, and then a client of the quorum tries the same key. */
  async hasTwoHolders(): Promise<boolean> {
    const first = await this.simulation.run(this.start(ONE).locker.acquire(KEY, { autoExtend: true }));
    const { locker } = this.clients[0] ?? this.join();
    return (await this.simulation.run(locker.attempt(KEY))).outcome === "acquired" && first.isHeld();
  }
}

const EVENTS = {
  joins: (world) => void world.join(),
  locks: async ({ simulation, clients: [client] }) => {
    if (client) await simulation.run(client.locker.using("other", () => {}));
  },
  leaves: (world) => world.close(world.clients.splice(0, 1)),
  idles: () => {},
  reconnects: ({ server }) => server.resetConnections(),
  restarts: ({ server }) => {
    server.resetConnections();
    server.kill();
    server.start("nothing");
  },
  "a single job runs": async (world) => {
    const job = world.start(ONE);
    world.singleSince = Math.min(world.singleSince, world.simulation.clock.now());
    await world.simulation.run(job.locker.using("other", () => {}));
    await world.simulation.pass(100);
    await world.close([job]);
  },
} satisfies Record<string, (world: World) => unknown>;

type Event = "joins" | "locks" | "leaves" | "idles" | "reconnects" | "restarts" | "a single job runs";

function historiesOf(length: number): Event[][] {
  if (length === 0) return [[]];
  const events = Object.keys(EVENTS) as Event[];
  return [[], ...events.flatMap((event) => historiesOf(length - 1).map((rest) => [event, ...rest]))];
}

test("the command refuses beside a connected client of the quorum", async () => {
  for (const history of historiesOf(3)) {
    const world = await World.after(history, SETTLED_MS);
    if (world.clients.length === 0 || (history.includes("reconnects") && world.mayPassForSingle())) continue;
    expect.soft(await world.refuses(), history.join()).toBe(true);
  }
});

test("without the rule, the command and a client of the quorum hold one key", async () => {
  const world = await World.after([], SETTLED_MS);
  expect([await world.refuses(), await world.hasTwoHolders()]).toEqual([true, true]);
});

const CHANGES: Record<string, (world: World) => Promise<unknown>> = {
  "the clients stop": (world) => world.close(world.clients),
  "single clients replace them after a pause": async (world) => {
    await world.close(world.clients);
    await world.simulation.pass(SETTLED_MS);
    world.start(ONE);
  },
  "the list shrinks by a step": async (world) => {
    const { locker } = world.start(TWO);
    await world.close(world.clients);
    await world.simulation.pass(SETTLED_MS);
    await world.simulation.run(locker.using("other", () => {}));
  },
};

test.each(Object.entries(CHANGES))("a list that is left over stops nothing once %s", async (_, change) => {
  for (const history of historiesOf(2)) {
    const world = await World.after(history, 0);
    await change(world);
    await world.simulation.pass(LEFT_OVER_MS);
    expect(await world.refuses(), history.join()).toBe(false);
  }
});

test.each<[string, Event[], number]>([
  // A list that is left over shows the same, so no rule can refuse here and run there.
  ["has no client until later", ["leaves"], LEFT_OVER_MS],
  [
    "is idle, and has reconnected since a single job ran",
    ["idles", "a single job runs", "reconnects"],
    SETTLED_MS,
  ],
])("a limit: there are two holders beside a quorum that %s", async (_, history, thenMs) => {
  const world = await World.after(history, thenMs);
  expect([await world.refuses(), await world.hasTwoHolders()]).toEqual([false, true]);
});

test.each<[Event, number]>([
  ["reconnects", 500],
  ["restarts", 0],
])("a limit: after the event %s, there are two holders %d ms later", async (event, ms) => {
  const world = await World.after(["idles"], 0);
  await EVENTS[event](world);
  await world.simulation.pass(ms);
  expect([await world.refuses(), await world.hasTwoHolders()]).toEqual([false, true]);
});

test("a limit: a list that is left over stops the command beside a single client that ran with the quorum", async () => {
  const world = await World.after([], 0);
  world.start(ONE);
  await world.simulation.pass(SETTLED_MS);
  await world.simulation.run(world.join().locker.ready());
  await world.simulation.pass(SETTLED_MS);
  await world.close(world.clients);
  await world.simulation.pass(LEFT_OVER_MS);
  expect(await world.refuses()).toBe(true);
});
