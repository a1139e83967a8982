/**
 * G17: production lockers with two lists of nodes, on simulated servers. Each part has a control or a limit in which both hold one key.
 * The servers show no connections, so no list counts as in use for an idle client's sake.
 */
import { expect, test } from "vitest";

import { type Client, type SimLockerOptions, Simulation } from "../../lab/sim/index.ts";
import type { Lease } from "../../src/index.ts";
import { LISTS_KEY } from "../../src/redis/mandate/record.ts";

const KEY = "invoice";
const TTL_MS = 10_000;
/** The 12 s of an entry, a ttl, and a check-up. */
const LAPSE_MS = 12_000 + TTL_MS + 5_000;

type List = readonly string[];
type Pair = readonly [first: List, second: List];

const subsetsOf = (list: List): List[] =>
  list.reduce<List[]>((sets, name) => [...sets, ...sets.map((set) => [...set, name])], [[]]);
const majoritiesOf = (list: List) => subsetsOf(list).filter((set) => 2 * set.length > list.length);
const areRivals = ([first, second]: Pair) =>
  majoritiesOf(first).some((a) => majoritiesOf(second).some((b) => !a.some((name) => b.includes(name))));

/** Up to renaming, all pairs of lists on five servers that share one. */
const PAIRS = [1, 2, 3, 4, 5].flatMap((shared) =>
  [0, 1, 2, 3, 4].flatMap((onlyFirst) =>
    [0, 1, 2, 3, 4]
      .filter((onlySecond) => shared + onlyFirst + onlySecond <= 5)
      .map((onlySecond): Pair => {
        const names = ["n1", "n2", "n3", "n4", "n5"];
        const rest = names.slice(shared + onlyFirst, shared + onlyFirst + onlySecond);
        return [names.slice(0, shared + onlyFirst), [...names.slice(0, shared), ...rest]];
      }),
  ),
);
const RIVALS = PAIRS.filter(areRivals);
const [ONE, THREE] = [["n1"], ["n1", "n2", "n3"]];

class World {
  readonly simulation: Simulation;
  readonly #leases: Lease[] = [];
  /** The most leases on the key that were valid at once. */
  holders = 0;

  static async start(seed = "rivals", delayMsMax = 1): Promise<World> {
    const world = new World(seed);
    const { simulation } = world;
    simulation.network.weather = { delayMsMin: 1, delayMsMax: 1, stormChance: 0, stormMs: 0 };
    const { locker } = simulation.start("operator");
    await simulation.run(locker.init());
    await simulation.run(locker.close());
    await simulation.pass(1_500);
    simulation.network.weather = { delayMsMin: 1, delayMsMax, stormChance: 0, stormMs: 0 };
    return world;
  }

  private constructor(seed: string) {
    this.simulation = new Simulation({ seed, nodes: 5 });
  }

  join(name: string, knows: List, options: SimLockerOptions = {}): Client {
    const mode = knows.length === 1 ? "single" : "quorum";
    return this.simulation.start(name, { mode, knows, restartGuard: "strict", ttlMs: TTL_MS, ...options });
  }

  async acquire({ locker }: Client, waitMs: number, options: object = {}): Promise<Lease | undefined> {
    const lease = await locker.acquire(KEY, { waitMs, autoExtend: true, ...options }).catch(() => undefined);
    if (lease !== undefined) this.#leases.push(lease);
    this.holders = Math.max(this.holders, this.#leases.filter((each) => each.isHeld()).length);
    return lease;
  }

  hold(client: Client, waitMs: number, options?: object): Promise<Lease | undefined> {
    return this.simulation.run(this.acquire(client, waitMs, options));
  }

  /** Whether the client gets a key that is free. */
  async locks({ locker }: Client, waitMs = 0): Promise<boolean> {
    const using = locker.using("free", { waitMs }, () => true);
    return this.simulation.run(using.catch(() => false));
  }

  cutOff(name: string): void {
    for (const server of this.simulation.servers) this.simulation.network.cut(name, server.name);
  }

  restart(name: string): void {
    const server = this.simulation.server(name);
    server.resetConnections();
    server.kill();
    server.start("nothing");
  }
}

test("a newcomer is refused exactly if two majorities can miss each other, and the first list goes on", async () => {
  for (const pair of PAIRS) {
    const world = await World.start();
    const first = world.join("first", pair[0]);
    const lease = await world.hold(first, 0);
    const second = world.join("second", pair[1]);
    expect(await world.locks(second, 30_000), pair.join(" | ")).toBe(!areRivals(pair));
    const goOn = [lease?.isHeld(), await world.locks(first), await world.locks(world.join("third", pair[0]))];
    expect(goOn, pair.join(" | ")).toEqual([true, true, true]);
  }
});

test("control: without the record, both lists hold the key", async () => {
  const world = await World.start();
  await world.hold(world.join("first", ONE), 0);
  for (const server of world.simulation.servers) server.execute("DEL", [LISTS_KEY]);
  await world.hold(world.join("second", THREE), 0);
  expect(world.holders).toBe(2);
});

test("another key prefix is no rival", async () => {
  const world = await World.start();
  await world.hold(world.join("first", ONE), 0);
  expect(await world.locks(world.join("second", THREE, { keyPrefix: "shop:" }))).toBe(true);
});

async function holdersInRace(pair: Pair, seed: number, prepare = (_: World) => {}): Promise<number> {
  const world = await World.start(`race ${seed}`, 25);
  prepare(world);
  const first = world.acquire(world.join("first", pair[0]), 1_000);
  await world.simulation.pass(10 * (seed % 8));
  await world.simulation.run(Promise.all([first, world.acquire(world.join("second", pair[1]), 1_000)]));
  return world.holders;
}

const SEEDS = Array.from({ length: 16 }, (_, seed) => seed);

test("of two lists that start together, at most one gets the key", async () => {
  for (const pair of RIVALS)
    for (const seed of SEEDS)
      expect(await holdersInRace(pair, seed), `${pair.join(" | ")} ${seed}`).toBeLessThan(2);
});

test("control: they both do if an entry is written whatever the record has become", async () => {
  const unconditional = ({ simulation }: World) => {
    for (const server of simulation.servers) {
      const execute = server.execute.bind(server);
      server.execute = (command, args) => execute(command, args[2] === LISTS_KEY ? args.slice(0, 4) : args);
    }
  };
  const holders = [];
  for (const seed of SEEDS) holders.push(await holdersInRace([ONE, THREE], seed, unconditional));
  expect(holders).toContain(2);
});

type Event = (world: World, first: Client) => unknown;

/** What may happen to the first list, while a client of the second keeps asking for the key. */
const EVENTS: Record<string, Event> = {
  acquires: (world, first) => world.hold(first, 0),
  "acquires for a minute": (world, first) => world.hold(first, 0, { ttlMs: 60_000, autoExtend: false }),
  releases: (world, { locker }) =>
    world.simulation.run(Promise.all(locker.leases().map((each) => each.release()))),
  "is cut off": (world) => world.cutOff("first"),
  "sees the shared server restart": (world) => world.restart("n1"),
  "waits 30 s": (world) => world.simulation.pass(30_000),
};

function historiesOf(length: number): string[][] {
  if (length === 0) return [[]];
  return Object.keys(EVENTS).flatMap((event) => historiesOf(length - 1).map((rest) => [event, ...rest]));
}

test.each<Pair>([
  [ONE, THREE],
  [THREE, ONE],
  [THREE, ["n1", "n2", "n4"]],
])("lists %j and %j never hold one key, in any history of three events", async (...pair) => {
  for (const history of historiesOf(3)) {
    const world = await World.start();
    const first = world.join("first", pair[0], { maxTtlMs: 60_000 });
    await world.locks(first);
    const second = world.acquire(world.join("second", pair[1], { maxTtlMs: 60_000 }), 70_000);
    for (const event of history) {
      await world.simulation.pass(2_500);
      await EVENTS[event]?.(world, first);
    }
    await world.simulation.run(second);
    expect.soft(world.holders, history.join()).toBeLessThan(2);
  }
});

test("a list stops blocking 12 s, a ttl and a check-up after its last client has gone", async () => {
  for (const pair of RIVALS) {
    const world = await World.start();
    await world.hold(world.join("first", pair[0]), 0);
    const second = world.join("second", pair[1]);
    expect(await world.locks(second, 20_000)).toBe(false);
    world.cutOff("first");
    await world.simulation.pass(LAPSE_MS);
    expect(await world.locks(second), pair.join(" | ")).toBe(true);
  }
});

test("the first list keeps its place through a restart of the shared server", async () => {
  for (const pair of RIVALS) {
    const world = await World.start();
    const first = world.join("first", pair[0]);
    const second = world.join("second", pair[1]);
    await world.hold(first, 0);
    await world.locks(second);
    world.restart("n1");
    await world.simulation.pass(11_000);
    expect([await world.locks(first, 5_000), await world.locks(second)], pair.join(" | ")).toEqual([
      true,
      false,
    ]);
  }
});

test("a limit: a list that can't reach the shared server goes unseen, and is refused once it can", async () => {
  const world = await World.start();
  const first = await world.hold(world.join("first", ONE), 0);
  world.simulation.network.cut("second", "n1");
  const second = await world.hold(world.join("second", THREE), 5_000);
  expect(world.holders).toBe(2);
  world.simulation.network.healAll();
  await world.simulation.pass(2 * TTL_MS);
  expect([first?.isHeld(), second?.isHeld()]).toEqual([true, false]);
});
