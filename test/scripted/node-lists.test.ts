/** Clients with different node lists: during a stepwise change, and in programs that share some servers. */
import { expect, test } from "vitest";

import { type Client, Simulation, type SimLockerOptions } from "../../lab/sim/index.ts";

const LONG_MS = 600_000;
const MINUTE_MS = 60_000;

interface World {
  readonly simulation: Simulation;
  readonly start: (name: string, nodes: string, more?: SimLockerOptions) => Promise<Client>;
}

/** Servers that `init` declared new. `start` starts a program that knows some of them, and waits until it is ready. */
async function world(seed: string, nodes: number): Promise<World> {
  const simulation = new Simulation({ seed, nodes });
  const options = { ttlMs: 10_000, maxTtlMs: LONG_MS };
  const operator = simulation.start("operator", options);
  await simulation.run(operator.locker.init());
  await simulation.run(operator.locker.close());
  const start = async (name: string, list: string, more: SimLockerOptions = {}): Promise<Client> => {
    const client = simulation.start(name, { ...options, ...more, knows: list.split(" ") });
    await simulation.run(client.locker.ready());
    return client;
  };
  return { simulation, start };
}

async function outcomeOf({ simulation }: World, { locker }: Client, key: string): Promise<string> {
  return (await simulation.run(locker.attempt(key, { waitMs: 2_000 }))).outcome;
}

test.each([
  ["one of three servers is replaced", 4, ["n1 n2 n3", "n1 n2 n3 n4", "n2 n3 n4"]],
  ["three servers become five", 5, ["n1 n2 n3", "n1 n2 n3 n4", "n1 n2 n3 n4 n5"]],
  ["five servers become three", 5, ["n1 n2 n3 n4 n5", "n2 n3 n4 n5", "n3 n4 n5"]],
])(
  "clients with consecutive node lists exclude each other when %s, one node at a time",
  { tags: ["slow"] },
  async (what, nodes, lists) => {
    for (const [step, list] of lists.slice(0, -1).entries()) {
      // The clients of an earlier step must be gone, or the next list is refused.
      const here = await world(what, nodes);
      const { simulation, start } = here;
      for (const without of list.split(" ")) {
        const key = `${list} without ${without}`;
        const old = await start(`old ${key}`, list);
        simulation.network.cut(`old ${key}`, without);
        await simulation.run(old.locker.acquire(key, { ttlMs: LONG_MS }));
        const young = await start(`young ${key}`, lists[step + 1] ?? "");
        expect([key, await outcomeOf(here, young, key)]).toEqual([key, "held"]);
      }
    }
  },
);

test("programs with overlapping node lists don't affect each other, even while the shared server is down", async () => {
  const here = await world("overlapping", 5);
  const { simulation, start } = here;
  const one = await start("one", "n1 n2 n3");
  const other = await start("other", "n3 n4 n5");
  simulation.server("n3").kill();
  for (let round = 0; round < 3; round++) {
    expect(await outcomeOf(here, one, `one ${round}`)).toBe("acquired");
    expect(await outcomeOf(here, other, `other ${round}`)).toBe("acquired");
    const list = round % 2 === 0 ? "n1 n2 n3" : "n3 n4 n5";
    const began = simulation.clock.now();
    const young = await start(`young ${round}`, list);
    expect(await outcomeOf(here, young, `young ${round}`)).toBe("acquired");
    expect(simulation.clock.now() - began).toBeLessThan(1_000);
  }
});

test(
  "a restarted node's quarantine covers a long lock of a client with a shorter node list (C3)",
  { tags: ["slow"] },
  async () => {
    const here = await world("three and four", 4);
    const { simulation, start } = here;
    const short = { quarantineTtlMs: 10_000 };
    // It relies on its whole ttl, and can't put its lock back.
    const old = await start("old", "n1 n2 n3", { quarantineTtlMs: LONG_MS });
    simulation.network.cut("old", "n3");
    const lease = await simulation.run(old.locker.acquire("nightly", { ttlMs: LONG_MS }));
    simulation.network.cut("old", "n1");
    simulation.server("n1").kill();
    simulation.server("n1").start("nothing");
    simulation.network.cut("young", "n2");
    const young = simulation.start("young", {
      ttlMs: 10_000,
      maxTtlMs: LONG_MS,
      ...short,
      knows: ["n1", "n2", "n3", "n4"],
    });
    // Longer than the quarantine that the notes of n3 and n4 ask for.
    await simulation.pass(MINUTE_MS);
    expect(await outcomeOf(here, young, "nightly")).toBe("unknown");
    expect(lease.isHeld()).toBe(true);
  },
);
