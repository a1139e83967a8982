/** A minority's restart costs no lease, however many there are, and whenever one began. */
import { expect, test } from "vitest";

import type { SimServer } from "../../lab/sim/server.ts";
import { client, TTL_MS, world, type World } from "./support/sim-world.ts";

const STRICT = { restartGuard: "strict", quarantineTtlMs: TTL_MS } as const;

async function restart({ simulation }: World, server: SimServer | undefined, downMs = 10): Promise<void> {
  server?.resetConnections();
  server?.kill();
  await simulation.pass(downMs);
  server?.start("nothing");
}

test(
  "leases that a server lacks are still extended in batches, and each gets its lock back",
  { tags: ["slow"] },
  async () => {
    const here = await world("a", STRICT, 3);
    const { simulation } = here;
    const [first] = simulation.servers;
    first?.kill();
    await simulation.pass(100);
    const keys = Array.from({ length: 200 }, (_, index) => `k${index}`);
    const leases = await simulation.run(Promise.all(keys.map((key) => client(here, 0).locker.acquire(key))));

    here.traffic.clear();
    await simulation.pass(TTL_MS);
    first?.start("nothing");
    await simulation.pass(3 * TTL_MS);

    // Twelve rounds of a few requests each.
    expect(here.traffic.all.filter(({ server }) => server === "n2").length).toBeLessThan(12 * 6);
    expect(leases.filter((lease) => lease.isHeld() && first?.get(lease.key) === lease.holder)).toHaveLength(
      200,
    );
  },
);

test("batched leases get their locks back on a server that lost them without a restart", async () => {
  const here = await world("a", STRICT, 3);
  const { simulation } = here;
  const leases = await simulation.run(
    Promise.all(["a", "b"].map((key) => client(here, 0).locker.acquire(key))),
  );
  await simulation.pass(10);
  for (const { key, holder } of leases) simulation.servers[2]?.deleteIfEqual(key, holder);
  await simulation.pass(TTL_MS);
  expect(leases.map(({ key }) => simulation.servers[2]?.get(key))).toEqual(
    leases.map(({ holder }) => holder),
  );
});

test.each([
  [1, false],
  [900, false],
  [2_500, false],
  [300, true],
])(
  "a lease that begins beside a quarantined server outlives the other restarts, which follow after %i ms (redlockClients: %s)",
  async (afterMs, redlockClients) => {
    const here = await world(`a${afterMs}`, { ...STRICT, redlockClients }, 3);
    const { simulation } = here;
    const [first, ...others] = simulation.servers;
    await restart(here, first);
    await simulation.pass(300);
    expect(client(here, 0).locker.nodes()[0]?.state).toBe("quarantined");
    const lease = await simulation.run(client(here, 0).locker.acquire("k"));
    await simulation.pass(afterMs);
    for (const server of others) {
      await restart(here, server);
      await simulation.pass(400);
    }
    await simulation.pass(3 * TTL_MS);
    expect(lease.isHeld()).toBe(true);
  },
);

test("readers are extended in batches, and stay readers, also after a downgrade", async () => {
  const here = await world("a b", STRICT, 3);
  const { simulation } = here;
  const [mine, theirs] = [client(here, 0).locker, client(here, 1).locker];
  const options = { autoExtend: true, shared: true };
  const leases = await simulation.run(
    Promise.all([mine.acquire("w"), mine.acquire("r", options), mine.acquire("r", options)]),
  );
  await simulation.pass(TTL_MS / 2);
  await simulation.run(leases[0].downgrade());
  here.traffic.clear();
  await simulation.pass(3 * TTL_MS);

  // Nine rounds, each for both readers that began together.
  const readersIn = here.traffic.all
    .filter(({ server }) => server === "n1")
    .map(({ words }) => leases.slice(1).filter(({ holder }) => words.join().includes(holder)).length);
  expect(readersIn.filter((count) => count > 0)).toEqual(Array(9).fill(2));
  expect(leases.map((lease) => lease.isHeld())).toEqual([true, true, true]);
  for (const key of ["w", "r"]) {
    expect(await simulation.run(theirs.tryAcquire(key))).toBeUndefined();
    expect(await simulation.run(theirs.tryAcquire(key, options))).toBeDefined();
  }
});

test(
  "more locks than rounds may be in flight are all put back long before their next extension",
  { tags: ["slow"] },
  async () => {
    const here = await world("a", { ttlMs: 10_000 }, 1);
    const { simulation } = here;
    const keys = Array.from({ length: 1_100 }, (_, index) => `k${index}`);
    const leases = await simulation.run(Promise.all(keys.map((key) => client(here, 0).locker.acquire(key))));
    await restart(here, simulation.servers[0]);
    await simulation.pass(500);
    expect(leases.filter(({ key, holder }) => simulation.servers[0]?.get(key) !== holder)).toEqual([]);
  },
);
