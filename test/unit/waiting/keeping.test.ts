/** `holdAtLeastMs`: the lock outlives its work, so a job that many clients start runs once. */
import { expect, test } from "vitest";

import type { Semaphore } from "../../../src/index.ts";
import { client, NODE_TIMEOUT_MS, timed, TTL_MS, world } from "../../scripted/support/sim-world.ts";

const OPTIONS = { maxTtlMs: 60_000 };

test.each([
  ["longer than the TTL", 30_000, 2_000],
  ["shorter than the TTL", 5_000, 20_000],
])("a holdAtLeastMs %s keeps the lock for that long, then frees it", async (_, holdAtLeastMs, ttlMs) => {
  const here = await world("a b", OPTIONS, 3);
  const [a, b] = [client(here, 0).locker, client(here, 1).locker];
  const began = here.now();
  const { tookMs } = await timed(
    here,
    a.using("job", { holdAtLeastMs, ttlMs }, () => 1),
  );
  expect(tookMs).toBeLessThan(10);
  expect(a.leases()).toEqual([]);
  while (here.now() < began + holdAtLeastMs - 600) {
    expect(await here.simulation.run(b.tryAcquire("job"))).toBeUndefined();
    expect(await here.simulation.run(a.tryAcquire("job"))).toBeUndefined();
    await here.simulation.pass(500);
  }
  await here.simulation.run(b.acquire("job", { waitMs: 10_000 }));
  expect(here.now() - began).toBeGreaterThanOrEqual(holdAtLeastMs - 1);
  expect(here.now() - began).toBeLessThan(holdAtLeastMs + 10);
});

test("work that outlasts holdAtLeastMs releases the lock as usual", async () => {
  const here = await world("a b", OPTIONS, 3);
  const [{ locker, process }, other] = [client(here, 0), client(here, 1)];
  await here.simulation.run(locker.using("job", { holdAtLeastMs: 1_000 }, () => process.sleep(1_500)));
  await here.simulation.run(other.locker.acquire("job", { waitMs: 0 }));
});

test.each([
  ["stays open", false],
  ["closes immediately", true],
])("holdAtLeastMs survives nodes that stall during the release if the locker %s", async (_, closes) => {
  const here = await world("a b", OPTIONS, 3);
  const [a, b] = [client(here, 0).locker, client(here, 1).locker];
  const began = here.now();
  const lease = await here.simulation.run(a.acquire("job", { holdAtLeastMs: 30_000 }));
  for (const server of here.simulation.servers) server.pause();
  const released = lease.release();
  const closed = closes ? a.close() : Promise.resolve();
  await here.simulation.pass(NODE_TIMEOUT_MS + 20);
  for (const server of here.simulation.servers) server.resume();
  await here.simulation.run(Promise.all([released, closed]));
  await here.simulation.run(b.acquire("job", { waitMs: 60_000 }));
  expect(here.now() - began).toBeGreaterThanOrEqual(29_999);
  expect(here.now() - began).toBeLessThan(closes ? 34_000 : 30_100);
});

test("a holdAtLeastMs lock that expired in an outage is put back (T3), and ends in time", async () => {
  const here = await world("a b", OPTIONS, 3);
  const [a, b] = [client(here, 0).locker, client(here, 1).locker];
  const lease = await here.simulation.run(a.acquire("job", { holdAtLeastMs: 50_000 }));
  for (const server of here.simulation.servers) server.pause();
  const released = lease.release();
  await here.simulation.pass(2 * TTL_MS);
  for (const server of here.simulation.servers) server.resume();
  await here.simulation.run(released);
  await here.simulation.pass(1_000);
  expect(await here.simulation.run(b.tryAcquire("job"))).toBeUndefined();
  await here.simulation.pass(50_000 - 2 * TTL_MS);
  for (const locker of [b, a]) {
    const next = await here.simulation.run(locker.acquire("job", { waitMs: 500 }));
    await here.simulation.run(next.release());
  }
});

test("holdAtLeastMs doesn't keep a permit that was acquired but not needed", async () => {
  const here = await world("a b", OPTIONS, 3);
  const [a, b] = [0, 1].map((index) => client(here, index).locker.semaphore("api", { permits: 5 })) as [
    Semaphore,
    Semaphore,
  ];
  const burst = Array.from({ length: 5 }, () => a.using({ holdAtLeastMs: 1_000 }, () => {}));
  await here.simulation.run(Promise.all(burst));
  await here.simulation.run(b.using({ holdAtLeastMs: 20_000 }, () => {}));
  await here.simulation.pass(1_000);
  expect((await here.simulation.run(a.inspect())).held).toBe(1);
});

test("close() waits less than one TTL for dead nodes to extend a holdAtLeastMs lock", async () => {
  const here = await world("a", OPTIONS, 3);
  const { locker } = client(here, 0);
  const lease = await here.simulation.run(locker.acquire("job", { holdAtLeastMs: 30_000 }));
  for (const server of here.simulation.servers) server.kill();
  await here.simulation.run(lease.release());
  const { tookMs } = await timed(here, locker.close());
  expect(tookMs).toBeLessThan(TTL_MS);
});

test("a holdAtLeastMs lock outlives close(), and no timer is left behind", async () => {
  const here = await world("a b", OPTIONS, 3);
  const [a, b] = [client(here, 0).locker, client(here, 1).locker];
  const lease = await here.simulation.run(a.acquire("job", { holdAtLeastMs: 20_000 }));
  expect(await here.simulation.run(lease.release())).toEqual({ outcome: "detached", uncertain: [] });
  const { tookMs } = await timed(here, a.close());
  expect(tookMs).toBeLessThan(100);
  await here.simulation.pass(15_000);
  expect(await here.simulation.run(b.tryAcquire("job"))).toBeUndefined();
  await here.simulation.pass(10_000);
  expect(await here.simulation.run(b.tryAcquire("job"))).toBeDefined();
  await here.simulation.run(b.close());
  await here.simulation.pass(30_000);
  expect(here.simulation.clock.pending).toBe(0);
});

test("after a crash before the release, the lock expires by its TTL despite holdAtLeastMs", async () => {
  const here = await world("a b", OPTIONS, 3);
  await here.simulation.run(client(here, 0).locker.acquire("job", { holdAtLeastMs: 50_000 }));
  client(here, 0).crash();
  const { tookMs } = await timed(here, client(here, 1).locker.acquire("job", { waitMs: 10_000 }));
  expect(tookMs).toBeLessThan(TTL_MS + 100);
});

test("holdAtLeastMs turns a semaphore into a rate limiter", async () => {
  const here = await world("a b", OPTIONS, 3);
  const began: number[] = [];
  const calls = here.clients.flatMap(({ locker }) =>
    Array.from({ length: 10 }, () =>
      locker
        .semaphore("api", { permits: 3 })
        .using({ holdAtLeastMs: 1_000, waitMs: 60_000 }, () => void began.push(here.now())),
    ),
  );
  await here.simulation.run(Promise.all(calls));
  const spans = began.slice(3).map((at, index) => at - (began[index] ?? Infinity));
  expect(Math.min(...spans)).toBeGreaterThanOrEqual(999);
  expect((began.at(-1) ?? Infinity) - (began[0] ?? 0)).toBeLessThan(6_500);
});

test("rejects a holdAtLeastMs outside 0 to maxTtlMs", async () => {
  const { locker } = client(await world("a", OPTIONS, 3), 0);
  for (const holdAtLeastMs of [-1, 60_001, Infinity, "1"])
    await expect(locker.acquire("k", { holdAtLeastMs } as never)).rejects.toThrow(
      /holdAtLeastMs must be a number from 0 to maxTtlMs \(60000\)/,
    );
});
