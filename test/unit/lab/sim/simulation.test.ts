/** Tests of the simulation, and minimal reproductions of the bugs that it found. */
import { describe, expect, test, vi } from "vitest";

import { AcquireTimeoutError, LeaseLostError, QuorumUnreachableError } from "../../../../src/index.ts";
import { Simulation, type SimLockerOptions } from "../../../../lab/sim/index.ts";
import { CALM } from "../../../../lab/sim/network.ts";
import { runSeed } from "../../../../lab/sim/swarm.ts";
import { extent } from "../../../harness/extent.ts";
import { CALLS, UNKNOWN } from "../../../harness/outcomes.ts";

const TTL_MS = 2_000;
const HOUR_MS = 3_600_000;

/** Three servers that were declared new, and a client that is ready. */
async function firstClient(seed: string, nodes = 3, options: SimLockerOptions = {}) {
  const simulation = new Simulation({ seed, nodes });
  const client = simulation.start("a", { ttlMs: TTL_MS, ...options });
  await simulation.run(client.locker.init());
  await simulation.run(client.locker.ready());
  return { simulation, client };
}

describe("a simulation", () => {
  test(
    "the simulation gives an identical history for the same seed, whatever ran before",
    { tags: "slow" },
    async () => {
      const once = await runSeed("42");
      await runSeed("43");
      const again = await runSeed("42");
      expect(JSON.stringify(again.history)).toBe(JSON.stringify(once.history));
      expect(once.history.length).toBeGreaterThan(100);
    },
  );

  test("a killed simulated process stops extending its lease", async () => {
    const { simulation, client } = await firstClient("killed");
    const lease = await simulation.run(client.locker.acquire("k", { autoExtend: true }));
    client.crash();
    await simulation.pass(3 * TTL_MS);
    const other = simulation.start("b", { ttlMs: TTL_MS });
    expect((await simulation.run(other.locker.acquire("k"))).fence).toBeGreaterThan(lease.fence);
  });

  test("the simulation throws if the awaited work never finishes", async () => {
    const { simulation } = await firstClient("never");
    await expect(simulation.run(new Promise(() => {}), 1_000)).rejects.toThrow("not done");
  });

  test("a request delayed by a simulated partition leaves no lock after the partition heals", async () => {
    const { simulation, client } = await firstClient("late", 1);
    simulation.network.cut("a", "n1");
    await expect(simulation.run(client.locker.acquire("k", { waitMs: 200 }))).rejects.toThrow(
      QuorumUnreachableError,
    );
    simulation.network.heal("a", "n1");
    await simulation.pass(10);
    expect(simulation.servers[0]?.get("k")).toBeUndefined();
  });
});

describe("batched requests", () => {
  test("batched acquires whose replies were lost are released after a reconnect, long before their TTL", async () => {
    const { simulation, client } = await firstClient("half", 3, { quarantineTtlMs: 20_000 });
    const { network, servers } = simulation;
    for (const server of servers.slice(0, 2)) network.path(server.name, "a").cut();
    const keys = Array.from({ length: 100 }, (_, index) => `k${index}`);
    const attempts = keys.map((key) => client.locker.tryAcquire(key).catch((error: unknown) => error));
    await simulation.pass(5);
    const locked = () => servers.map((server) => keys.filter((key) => server.get(key) !== undefined));
    expect(locked().map((each) => each.length)).toEqual([100, 100, 100]);
    for (const server of servers.slice(0, 2)) client.disconnect(server.name);
    for (const outcome of await simulation.run(Promise.all(attempts)))
      expect(outcome).toBeInstanceOf(QuorumUnreachableError);
    network.healAll();
    await simulation.pass(2_000);
    expect(locked()).toEqual([[], [], []]);
  });
});

describe("found by simulation", () => {
  test("a client can still acquire after its wall clock steps forward an hour", async () => {
    const { simulation, client } = await firstClient("step");
    client.process.stepWall(HOUR_MS);
    const lease = await simulation.run(client.locker.acquire("k", { waitMs: 1_000 }));
    await simulation.run(lease.release());
    await simulation.run(client.locker.acquire("k", { waitMs: 1_000 }));
  });

  test("an extension reply that arrives after the loss signal doesn't revive the lease (C1)", async () => {
    const { simulation, client } = await firstClient("back", 1, { clockWindowMs: 20, nodeTimeoutMs: 250 });
    const lease = await simulation.run(client.locker.acquire("k", { autoExtend: false }));
    // The signal comes 100 ms before the end: let an extension be under way then, and succeed before the end.
    await simulation.pass(lease.remainingMs() - 101);
    simulation.network.path("n1", "a").cut();
    const extension = lease.extend();
    await simulation.pass(10);
    const endsInMs = lease.remainingMs();
    expect(lease.signal.aborted).toBe(true);
    simulation.network.heal("a", "n1");
    await expect(simulation.run(extension)).rejects.toThrow(LeaseLostError);
    expect(lease.remainingMs()).toBeLessThanOrEqual(endsInMs);
    await simulation.pass(endsInMs + 1);
    expect(lease.isHeld()).toBe(false);
  });

  test("waiting times out even if no node is reachable and attempts take no time", async () => {
    const { simulation, client } = await firstClient("unreachable");
    for (const server of simulation.servers) server.kill();
    await simulation.pass(100);
    const began = simulation.clock.now();
    await expect(simulation.run(client.locker.acquire("k", { waitMs: 500 }), 10_000)).rejects.toThrow(
      QuorumUnreachableError,
    );
    expect(simulation.clock.now() - began).toBeLessThanOrEqual(510);
  });
});

describe("timing rules", () => {
  test("an extension's validity is counted from the request, not from the reply (C1)", async () => {
    const { simulation, client } = await firstClient("slow", 3, { nodeTimeoutMs: 250 });
    simulation.network.weather = { delayMsMin: 40, delayMsMax: 40, stormChance: 0, stormMs: 0 };
    const lease = await simulation.run(client.locker.acquire("k"));
    const granted = lease.remainingMs();
    await simulation.pass(500);
    await simulation.run(lease.extend());
    expect(lease.remainingMs()).toBeLessThanOrEqual(granted + 0.001);
  });

  test("a node's quarantine begins only when a quorum's clocks date it (C7)", async () => {
    const simulation = new Simulation({ seed: "alone", nodes: 3 });
    simulation.server("n3").stepClock(HOUR_MS);
    for (const name of ["n1", "n2"]) simulation.network.cut("a", name);
    const client = simulation.start("a", { quarantineTtlMs: TTL_MS });
    await simulation.pass(2 * TTL_MS);
    expect(client.locker.nodes()[2]).toMatchObject({ state: "unadmitted" });
    for (const name of ["n1", "n2"]) simulation.network.heal("a", name);
    const healedAt = simulation.clock.now();
    const { fence } = await simulation.run(client.locker.acquire("k", { waitMs: 10_000 }));
    expect(simulation.clock.now() - healedAt).toBeGreaterThan(TTL_MS);
    expect(fence).toBeLessThanOrEqual(simulation.server("n1").nowUs());
  });
});

test("a client whose replies are all slow gets its nodes admitted, and then polls them rarely", async () => {
  const simulation = new Simulation({ seed: "slow", nodes: 3 });
  simulation.network.weather = { ...CALM, delayMsMin: 400, delayMsMax: 400 };
  simulation.start("a", { ttlMs: TTL_MS, quarantineTtlMs: TTL_MS });
  await simulation.pass(10_000);
  const asked = simulation.servers.map((server) => vi.spyOn(server, "execute"));
  await simulation.pass(24_000);
  // Every reading of a node sends TIME.
  for (const { mock } of asked)
    expect(mock.calls.filter(([command]) => command === "TIME").length).toBeLessThanOrEqual(10);
});

test("during a quarantine a client polls rarely, yet notices within 1 s that another client ended it", async () => {
  const simulation = new Simulation({ seed: "back", nodes: 3 });
  const { locker } = simulation.start("a", { quarantineTtlMs: 20_000 });
  await simulation.run(locker.init());
  simulation.server("n1").kill();
  simulation.server("n1").start("nothing");
  await simulation.pass(1_000);
  const asked = vi.spyOn(simulation.server("n2"), "execute");
  await simulation.pass(15_000);
  expect(asked.mock.calls.filter(([command]) => command === "INFO").length).toBeLessThanOrEqual(5);
  const states = () => locker.nodes().map(({ state }) => state);
  expect(states()).toEqual(["quarantined", "admitted", "admitted"]);
  await simulation.run(simulation.start("b", { quarantineTtlMs: 20_000 }).locker.init({ force: true }));
  await simulation.pass(1_010);
  expect(states()).toEqual(["admitted", "admitted", "admitted"]);
});

describe("liveness", () => {
  test("dead and hung nodes add no latency while a quorum answers (L2)", async () => {
    const { simulation, client } = await firstClient("minority", 5);
    const timed = async () => {
      const began = simulation.clock.now();
      const lease = await simulation.run(client.locker.acquire("k"));
      await simulation.run(lease.release());
      return simulation.clock.now() - began;
    };
    await timed();
    simulation.servers[0]?.kill();
    simulation.servers[1]?.pause();
    for (let i = 0; i < 20; i++)
      expect(await timed()).toBeLessThan(2 * 2 * simulation.network.weather.delayMsMax);
  });

  test("a node that hangs from the start delays only the first acquire (L2)", async () => {
    const { simulation, client } = await firstClient("warm", 5);
    simulation.servers[4]?.pause();
    const late = simulation.start("b", { ttlMs: TTL_MS });
    await simulation.run(late.locker.ready());
    const lease = await simulation.run(late.locker.acquire("k"));
    await simulation.run(lease.release());
    const began = simulation.clock.now();
    await simulation.run(late.locker.acquire("k"));
    expect(simulation.clock.now() - began).toBeLessThan(2 * simulation.network.weather.delayMsMax);
    await simulation.run(client.locker.close());
  });

  test("after a holder crashes, another client gets the lock within the TTL plus 100 ms (L1)", async () => {
    const { simulation, client } = await firstClient("crash", 5);
    await simulation.run(client.locker.acquire("k", { autoExtend: true }));
    const other = simulation.start("b", { ttlMs: TTL_MS });
    await simulation.run(other.locker.ready());
    client.crash();
    const began = simulation.clock.now();
    await simulation.run(other.locker.acquire("k", { waitMs: 2 * TTL_MS }));
    expect(simulation.clock.now() - began).toBeLessThan(TTL_MS + 100);
  });

  test("once the quorum is back, an acquire succeeds within the maximum reconnect delay (L4)", async () => {
    const { simulation, client } = await firstClient("back", 3, { restartGuard: "trust" });
    for (const server of simulation.servers.slice(0, 2)) server.kill();
    await simulation.pass(20_000);
    for (const server of simulation.servers) if (server.state === "dead") server.start("everything");
    const began = simulation.clock.now();
    await simulation.run(client.locker.acquire("k", { waitMs: 5_000 }));
    expect(simulation.clock.now() - began).toBeLessThan(1_000 + 250);
  });

  test(
    "one of 100 simultaneous contenders gets the lock within 10 round trips",
    { tags: "slow" },
    async () => {
      const waits: number[] = [];
      for (let seed = 0; seed < extent(1, 3); seed++) {
        const simulation = new Simulation({ seed: `herd ${seed}`, nodes: 5 });
        const herd = Array.from({ length: 100 }, (_, index) =>
          simulation.start(`c${index}`, { ttlMs: TTL_MS }),
        );
        await simulation.run(Promise.resolve(herd[0]?.locker.init()));
        await simulation.run(Promise.all(herd.map(({ locker }) => locker.ready())));
        // A fresh key each time, so that no client has state for it.
        for (let key = 0; key < extent(2, 8); key++) {
          const ending = new AbortController();
          const began = simulation.clock.now();
          const asked = herd.map(({ locker }) =>
            locker.acquire(`k${key}`, { waitMs: 10_000, signal: ending.signal }),
          );
          await simulation.run(Promise.any(asked));
          waits.push(simulation.clock.now() - began);
          ending.abort();
          await simulation.run(Promise.allSettled(asked));
          await simulation.pass(1_000);
        }
      }
      const roundTripMs = 2 * 0.5;
      expect(Math.max(...waits)).toBeLessThan(10 * roundTripMs);
    },
  );
});

test("a simulated acquire timeout names the nodes, as on real servers", async () => {
  const { simulation, client } = await firstClient("told");
  await simulation.run(client.locker.acquire("k"));
  const other = simulation.start("b", { ttlMs: TTL_MS });
  const error = await simulation.run(
    other.locker.acquire("k", { waitMs: 0 }).catch((reason: unknown) => reason),
  );
  expect(error).toBeInstanceOf(AcquireTimeoutError);
  expect(String(error)).toContain("n1");
});

test.for([0, 1])(
  "the outcome is 'unknown' if one node names a holder, one is dead and one reports a data loss late (call %i)",
  async (index) => {
    const { simulation, client } = await firstClient("late answer");
    const { locker } = simulation.start("b", { ttlMs: TTL_MS, waitMs: 100 });
    await simulation.run(client.locker.acquire("key"));
    await simulation.run(locker.ready());
    simulation.server("n2").kill();
    await simulation.pass(10);
    // Only n3's reply reveals its data loss, and it arrives after the other votes.
    simulation.server("n3").flush();
    simulation.network.distanceMs.set("n3", 1);
    expect(await simulation.run(CALLS[index]?.(locker) ?? Promise.reject(new Error("no call")))).toBe(
      UNKNOWN[index],
    );
  },
);
