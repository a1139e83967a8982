/** `maxHoldMs` ends the lock with the lease, whatever its holder does; and a lease keeps its ttl over shorter extensions. */
import { describe, expect, test } from "vitest";

import { client, ROUND_TRIP_MS, TTL_MS, world } from "../../scripted/support/sim-world.ts";

const OPTIONS = { ttlMs: 20_000, maxTtlMs: 60_000, waitMs: 60_000 };
const HOLD_MS = 1_000;

describe("maxHoldMs", () => {
  test("the next holder gets the lock after maxHoldMs if the holder hangs", async () => {
    const here = await world("a b", OPTIONS, 3);
    const began = here.now();
    const hung = client(here, 0).locker.using("k", { maxHoldMs: HOLD_MS }, () => new Promise(() => {}));
    hung.catch(() => {});
    await here.simulation.pass(10);
    await here.simulation.run(client(here, 1).locker.acquire("k", { autoExtend: false }));
    expect(here.now() - began).toBeGreaterThanOrEqual(HOLD_MS);
    expect(here.now() - began).toBeLessThan(HOLD_MS + 10 * ROUND_TRIP_MS);
  });

  test("the next holder gets the lock after maxHoldMs even if the lease was extended beyond it", async () => {
    const here = await world("a b", OPTIONS, 3);
    const began = here.now();
    const lease = await here.simulation.run(
      client(here, 0).locker.acquire("k", { maxHoldMs: 30_000, autoExtend: true }),
    );
    await here.simulation.pass(25_000);
    expect(lease.isHeld()).toBe(true);
    await here.simulation.run(client(here, 1).locker.acquire("k", { autoExtend: false }));
    expect(here.now() - began).toBeGreaterThanOrEqual(30_000);
    expect(here.now() - began).toBeLessThan(30_000 + 10 * ROUND_TRIP_MS);
  });

  test("the next holder waits for maxHoldMs plus lockDelayMs", async () => {
    const here = await world("a b", OPTIONS, 3);
    const began = here.now();
    await here.simulation.run(
      client(here, 0).locker.acquire("k", { maxHoldMs: HOLD_MS, lockDelayMs: 3_000 }),
    );
    await here.simulation.run(client(here, 1).locker.acquire("k", { autoExtend: false }));
    expect(here.now() - began).toBeGreaterThanOrEqual(HOLD_MS + 3_000);
    expect(here.now() - began).toBeLessThan(HOLD_MS + 3_000 + 100);
  });

  // The holder is dead, so the ttl alone must end the lock.
  test.each([
    ["immediately", HOLD_MS, 0],
    ["after extensions", 30_000, 25_000],
  ])(
    "the next holder gets the lock soon after maxHoldMs if the holder crashes %s",
    async (_, maxHoldMs, atMs) => {
      const here = await world("a b", OPTIONS, 3);
      const began = here.now();
      await here.simulation.run(client(here, 0).locker.acquire("k", { maxHoldMs, autoExtend: true }));
      await here.simulation.pass(atMs);
      client(here, 0).crash();
      await here.simulation.run(client(here, 1).locker.acquire("k", { autoExtend: false }));
      expect(here.now() - began).toBeGreaterThanOrEqual(maxHoldMs);
      // The margins of the clocks: 3 windows, and 8.5 % of the last ttl.
      expect(here.now() - began).toBeLessThan(maxHoldMs + 350 + 0.1 * (maxHoldMs - atMs + 10_000));
    },
  );
});

test("using() rejects after overrunning maxHoldMs, and leaves the next holder's lock alone", async () => {
  const here = await world("a b", OPTIONS, 3);
  const [{ locker, process }, b] = [client(here, 0), client(here, 1)];
  const work = locker
    .using("k", { maxHoldMs: HOLD_MS }, () => process.sleep(2 * HOLD_MS))
    .catch((error: unknown) => error);
  await here.simulation.pass(10);
  const next = await here.simulation.run(b.locker.acquire("k", { autoExtend: false }));
  expect(await here.simulation.run(work)).toMatchObject({ code: "LEASE_LOST", lossCause: "max-hold" });
  expect(await here.simulation.run(next.verify())).toBe("held");
});

test("network latency counts against maxHoldMs, but the lock is still granted", async () => {
  const here = await world("a", { ttlMs: 20_000, nodeTimeoutMs: 250 }, 3);
  here.simulation.network.weather = { delayMsMin: 100, delayMsMax: 100, stormChance: 0, stormMs: 0 };
  const lease = await here.simulation.run(client(here, 0).locker.acquire("k", { maxHoldMs: 300 }));
  expect(lease.remainingMs()).toBeGreaterThan(90);
  expect(lease.remainingMs()).toBeLessThanOrEqual(100);
});

describe("extend() with a different TTL", () => {
  test("extend() with a shorter TTL doesn't shorten automatic extensions", async () => {
    const here = await world("a", { ttlMs: 10_000 }, 3);
    const lease = await here.simulation.run(client(here, 0).locker.acquire("k", { autoExtend: true }));
    await here.simulation.pass(3_000);
    await here.simulation.run(lease.extend(TTL_MS));
    let mostMs = 0;
    for (let turn = 0; turn < 100; turn++) {
      await here.simulation.pass(100);
      mostMs = Math.max(mostMs, lease.remainingMs());
    }
    expect(mostMs).toBeGreaterThan(8_500);
  });

  test("extend() with a shorter TTL doesn't change the TTL of later extensions or the detached token", async () => {
    const here = await world("a b", { ttlMs: 10_000 }, 3);
    const lease = await here.simulation.run(client(here, 0).locker.acquire("k", { autoExtend: false }));
    await here.simulation.pass(8_000);
    await here.simulation.run(lease.extend(1_000));
    expect(lease.remainingMs()).toBeLessThan(2_000);
    await here.simulation.run(lease.extend());
    expect(lease.remainingMs()).toBeGreaterThan(8_500);
    await here.simulation.run(lease.extend(1_000));
    const token = await here.simulation.run(lease.detach());
    expect(token.ttlMs).toBe(10_000);
  });

  test("extend() with a longer TTL makes it the default for later extensions", async () => {
    const here = await world("a", { ttlMs: 2_000, quarantineTtlMs: 20_000 }, 3);
    const lease = await here.simulation.run(client(here, 0).locker.acquire("k", { autoExtend: false }));
    await here.simulation.run(lease.extend(20_000));
    await here.simulation.pass(10_000);
    await here.simulation.run(lease.extend());
    expect(lease.remainingMs()).toBeGreaterThan(17_000);
  });
});
