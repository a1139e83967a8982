/**
 * W4: a process that waits for hundreds of keys asks for each less often.
 *
 * @module-tag slow
 */
import { beforeEach, describe, expect, test } from "vitest";

import { type HoldfastEvent, type Lease, LockerClosedError } from "../../src/index.ts";
import { client, TTL_MS, type World, world } from "./support/sim-world.ts";
import { slowDown } from "./support/traffic.ts";

const KEYS = Array.from({ length: 600 }, (_, index) => `k${index}`);
/** How long a waiter may need to find that a lock has expired. */
const ROUND_MS_MAX = 620;
/** The mean time between two attempts of a waiter (W4). Each pause is between half of it and one and a half times. */
const RECHECK_MS = 500 + KEYS.length;

/** One at first, one again, and one to join the queue when the client has subscribed. */
const ATTEMPTS_TO_QUEUE = 3;

/** Gathers how many attempts of each call were refused. */
function refusalsInto(counts: number[]) {
  return (event: HoldfastEvent): void => {
    if (event.type === "acquired") counts.push(event.attempts - 1);
    if (event.type === "acquire-failed") counts.push(event.attempts);
  };
}

describe.each([1, 3])("600 waiting calls on %i nodes", (nodes) => {
  let here: World;
  let held: readonly Lease[];
  /** How long after the release each call had its lease. */
  let served: number[];
  let releasedAt: number;
  let refusals: unknown[];
  let refusedAttempts: number[];

  beforeEach(async () => {
    refusedAttempts = [];
    here = await world("a b", { quarantineTtlMs: TTL_MS, observer: refusalsInto(refusedAttempts) }, nodes);
    const [holder, waiter] = [client(here, 0).locker, client(here, 1).locker];
    held = await here.simulation.run(
      Promise.all(KEYS.map((key) => holder.acquire(key, { autoExtend: true }))),
    );
    [served, refusals, releasedAt] = [[], [], Infinity];
    for (const key of KEYS)
      void waiter.acquire(key, { waitMs: 60 * TTL_MS }).then(
        (lease) => {
          served.push(here.now() - releasedAt);
          return lease.release();
        },
        (error: unknown) => refusals.push(error),
      );
    await here.simulation.pass(2_000);
  });

  async function releaseAll(): Promise<void> {
    releasedAt = here.now();
    await here.simulation.run(Promise.all(held.map((lease) => lease.release())));
  }

  test("hundreds of waiters make few attempts while their keys are held, and all acquire promptly on release", async () => {
    await here.simulation.pass(10_000);
    expect(served).toEqual([]);
    await releaseAll();
    await here.simulation.pass(100);
    expect(served).toHaveLength(KEYS.length);
    expect(Math.max(...served)).toBeLessThan(50);
    const attempts = refusedAttempts.reduce((sum, count) => sum + count) / KEYS.length;
    expect(attempts).toBeLessThan(ATTEMPTS_TO_QUEUE + 12_000 / RECHECK_MS);
  });

  test("hundreds of waiters acquire at their next attempt if all notifications are lost", async () => {
    for (const server of here.simulation.servers)
      server.noticeWeather = { lossChance: 1, doublingChance: 0, delayMsMax: 0 };
    await releaseAll();
    await here.simulation.pass(2 * RECHECK_MS);
    expect(served).toHaveLength(KEYS.length);
    expect(Math.max(...served)).toBeLessThan(1.5 * RECHECK_MS + 50);
  });

  test("hundreds of waiters acquire soon after a dead holder's locks expire", async () => {
    client(here, 0).crash();
    releasedAt = here.now() + Math.max(...held.map((lease) => lease.remainingMs()));
    await here.simulation.pass(TTL_MS + 2_000);
    expect(served).toHaveLength(KEYS.length);
    expect(Math.max(...served)).toBeLessThan(ROUND_MS_MAX + 100);
  });

  test("waiters still find expired locks promptly after their process paused with attempts in flight", async () => {
    client(here, 0).crash();
    slowDown(here.simulation.servers, 1, /^k\d+$/);
    await here.simulation.pass(200); // A round has begun, and its requests are still in flight.
    for (const server of here.simulation.servers) server.requestMs = 0;
    client(here, 1).process.stop(5 * TTL_MS);
    releasedAt = here.now() + 5 * TTL_MS;
    await here.simulation.pass(20 * TTL_MS);
    expect(served).toHaveLength(KEYS.length);
    expect(Math.max(...served)).toBeLessThan(ROUND_MS_MAX + 1_000);
  });

  test("close() rejects hundreds of waiters without further attempts", async () => {
    await here.simulation.run(client(here, 1).locker.close());
    await here.simulation.pass(10);
    here.traffic.clear();
    await here.simulation.pass(TTL_MS);
    expect(here.traffic.of("b")).toEqual([]);
    expect(Math.max(...refusedAttempts)).toBeLessThanOrEqual(ATTEMPTS_TO_QUEUE);
    expect(refusals).toHaveLength(KEYS.length);
    expect(refusals[0]).toBeInstanceOf(LockerClosedError);
  });

  test.runIf(nodes === 3)("a slow node doesn't hold up hundreds of waiters", async () => {
    slowDown(here.simulation.servers.slice(0, 1), 5, /^k\d+$/);
    client(here, 0).crash();
    releasedAt = here.now() + Math.max(...held.map((lease) => lease.remainingMs()));
    await here.simulation.pass(TTL_MS + 2_000);
    expect(served).toHaveLength(KEYS.length);
    expect(Math.max(...served)).toBeLessThan(ROUND_MS_MAX + 500);
  });

  test("hundreds of waiters all acquire after a server restarts empty", async () => {
    const [first] = here.simulation.servers;
    first?.kill();
    first?.start("nothing");
    await here.simulation.pass(nodes === 1 ? 0 : 3_000);
    if (nodes > 1) expect(served).toEqual([]);
    await releaseAll();
    await here.simulation.pass(3 * TTL_MS);
    expect(served).toHaveLength(KEYS.length);
  });
});

describe("when 1,600 calls wait", () => {
  const COUNT = 1_600;

  async function crowd(nodes = 1) {
    const refusedAttempts: number[] = [];
    const here = await world("a b c", { observer: refusalsInto(refusedAttempts) }, nodes);
    const { simulation } = here;
    const [holder, waiter, other] = [0, 1, 2].map((index) => client(here, index).locker);
    if (holder === undefined || waiter === undefined || other === undefined) throw new Error("no client");
    const keys = Array.from({ length: COUNT }, (_, index) => `k${index}`);
    const held = await simulation.run(
      Promise.all(keys.map((key) => holder.acquire(key, { autoExtend: true }))),
    );
    const patience = new AbortController();
    const { signal } = patience;
    const served = keys.map((key) => waiter.acquire(key, { waitMs: 60 * TTL_MS, signal }));
    const settled = Promise.allSettled(served);
    await simulation.pass(2_000);
    return { here, simulation, held, waiter, other, served, settled, patience, refusedAttempts };
  }

  test.each([1, 3])(
    "with hundreds already waiting on %i nodes, new calls queue and are notified on release",
    async (nodes) => {
      const { here, simulation, held, settled, refusedAttempts } = await crowd(nodes);
      const releasedAt = here.now();
      await simulation.run(Promise.all(held.map((lease) => lease.release())));
      const leases = await simulation.run(settled);
      expect(leases.every(({ status }) => status === "fulfilled")).toBe(true);
      expect(here.now() - releasedAt).toBeLessThan(500);
      // The 2 s of waiting have room for one more attempt (W4).
      expect(Math.max(...refusedAttempts)).toBeLessThanOrEqual(ATTEMPTS_TO_QUEUE + 1);
    },
  );

  test("a free key is acquired promptly even while hundreds of calls are waiting", async () => {
    const { here, simulation, waiter, patience } = await crowd();
    const before = here.now();
    const lease = await simulation.run(waiter.acquire("free", { signal: patience.signal, waitMs: 60_000 }));
    expect(lease.isHeld()).toBe(true);
    expect(here.now() - before).toBeLessThan(100);
  });

  test("calls keep their FIFO position, and leave the queue when aborted", async () => {
    const { here, simulation, held, served, other, patience, settled } = await crowd();
    const [passed, given] = [held.at(-1), held.at(-2)];
    const later = [passed, given].map((lease) => other.acquire(lease?.key ?? "", { waitMs: 60 * TTL_MS }));
    await simulation.pass(100);
    await simulation.run(Promise.resolve(passed?.release()));
    const lease = await simulation.run(Promise.race([...served.slice(-1), ...later]));
    expect(lease).toBe(await served.at(-1));
    patience.abort();
    await simulation.run(settled);
    const releasedAt = here.now();
    await simulation.run(Promise.resolve(given?.release()));
    await simulation.run(Promise.resolve(later[1]));
    expect(here.now() - releasedAt).toBeLessThan(10);
  });

  test.each([1, 3])(
    "on %i nodes, a steady stream of new waiters doesn't starve an earlier one",
    async (nodes) => {
      const { here, simulation, waiter, other, patience } = await crowd(nodes);
      const { signal } = patience;
      await simulation.run(other.acquire("dying"));
      let servedAt = Infinity;
      void waiter.acquire("dying", { waitMs: 60 * TTL_MS, signal }).then(() => (servedAt = here.now()));
      client(here, 2).crash();
      const freeAt = here.now() + TTL_MS;
      for (let each = 0; here.now() < freeAt + 1_500; each++) {
        const call = waiter.acquire(`k${each}`, { waitMs: 60 * TTL_MS, signal });
        call.catch(() => {});
        await simulation.pass(40);
      }
      expect(servedAt).toBeLessThan(freeAt + 1_500);
    },
  );

  test("a call with a short waitMs makes an attempt at once, even while hundreds are waiting", async () => {
    const { simulation, waiter } = await crowd();
    for (const waitMs of [1, 20, 200])
      expect((await simulation.run(waiter.acquire(`free${waitMs}`, { waitMs }))).isHeld()).toBe(true);
  });

  test("a call that times out among hundreds of waiters rejects with ACQUIRE_TIMEOUT", async () => {
    const { simulation, held, waiter, patience } = await crowd();
    const { key = "" } = held[0] ?? {};
    const { signal } = patience;
    const late = simulation.run(waiter.acquire(key, { waitMs: 1, signal }).catch((error: unknown) => error));
    expect(await late).toMatchObject({ code: "ACQUIRE_TIMEOUT" });
  });
});

test("no subscription remains after all calls have ended, however they ended", async () => {
  const here = await world("a b", {}, 1);
  const [holder, waiter] = [client(here, 0).locker, client(here, 1).locker];
  const { simulation } = here;
  const acquire = (name: string, count: number) =>
    simulation.run(Promise.all(Array.from({ length: count }, (_, index) => holder.acquire(name + index))));
  const held = await acquire("held", 1_100);
  const others = await acquire("other", 1_100);
  const options = { waitMs: 60 * TTL_MS };
  const served = held.map(async ({ key }) => (await waiter.acquire(key, options)).release());
  await simulation.pass(100);
  const free = Array.from({ length: 50 }, async (_, index) =>
    (await waiter.acquire(`free${index}`, options)).release(),
  );
  await simulation.run(Promise.all(free));
  const patience = new AbortController();
  const given = others.map(({ key }) => waiter.acquire(key, { ...options, signal: patience.signal }));
  await Promise.resolve();
  patience.abort();
  await simulation.run(Promise.all([...held, ...others].map((lease) => lease.release())));
  await simulation.run(Promise.all([Promise.allSettled(given), ...served]));
  expect(simulation.servers[0]?.subscriptions).toBe(1);
  await simulation.pass(6_000);
  expect(simulation.servers[0]?.subscriptions).toBe(0);
});
