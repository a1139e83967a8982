/** `lockDelayMs`: after a holder that cannot release, the next one waits beyond the end of its validity. */
import { expect, test } from "vitest";

import { client, ROUND_TRIP_MS, timed, TTL_MS, world } from "../../scripted/support/sim-world.ts";

const DELAY_MS = 5_000;
const OPTIONS = { maxTtlMs: 20_000 };

test("lockDelayMs delays the next holder after a partitioned holder's lease ends", async () => {
  const here = await world("a b", OPTIONS, 3);
  const lease = await here.simulation.run(
    client(here, 0).locker.acquire("k", { lockDelayMs: DELAY_MS, autoExtend: true }),
  );
  // It is extended in time, as any other.
  await here.simulation.pass(5 * TTL_MS);
  expect(lease.isHeld()).toBe(true);
  expect(lease.remainingMs()).toBeLessThan(TTL_MS);
  for (const { name } of here.simulation.servers) here.simulation.network.cut("a", name);
  const next = client(here, 1).locker.acquire("k", { waitMs: Infinity });
  let endedAt = Infinity;
  lease.signal.addEventListener("abort", () => (endedAt = here.now() + lease.remainingMs()));
  await here.simulation.run(next);
  expect(lease.isHeld()).toBe(false);
  expect(here.now() - endedAt).toBeGreaterThanOrEqual(DELAY_MS);
  expect(here.now() - endedAt).toBeLessThan(DELAY_MS + TTL_MS);
});

test("a release skips lockDelayMs, and an extension preserves it", async () => {
  const here = await world("a b", OPTIONS, 3);
  const [a, b] = [client(here, 0).locker, client(here, 1).locker];
  const lease = await here.simulation.run(a.acquire("k", { lockDelayMs: DELAY_MS, ttlMs: 1_000 }));
  const validMs = lease.remainingMs();
  await here.simulation.run(lease.extend(4_000));
  expect(lease.remainingMs()).toBeGreaterThan(validMs + 2_000);
  expect(lease.remainingMs()).toBeLessThan(4_000);
  expect((await here.simulation.run(b.inspect("k"))).remainingMs).toBeGreaterThan(4_000 + DELAY_MS - 10);
  await here.simulation.run(lease.release());
  const { tookMs } = await timed(here, b.acquire("k"));
  expect(tookMs).toBeLessThanOrEqual(ROUND_TRIP_MS + 0.001);
});

test("a holder that was paused past its lease doesn't cut lockDelayMs short when it resumes", async () => {
  const here = await world("a b", OPTIONS, 3);
  const [{ locker, process }, b] = [client(here, 0), client(here, 1)];
  let endsAt = Infinity;
  const work = locker
    .using("k", { lockDelayMs: DELAY_MS, autoExtend: false }, async (lease) => {
      endsAt = here.now() + lease.remainingMs();
      await process.sleep(20);
    })
    .catch((error: unknown) => error);
  await here.simulation.pass(10);
  process.stop(1.5 * TTL_MS);
  await here.simulation.run(b.locker.acquire("k", { waitMs: Infinity }));
  expect(here.now() - endsAt).toBeGreaterThanOrEqual(DELAY_MS);
  expect(await here.simulation.run(work)).toMatchObject({ code: "LEASE_LOST" });
});

test("a partitioned holder doesn't cut lockDelayMs short when it reconnects", async () => {
  const here = await world("a b", OPTIONS, 3);
  const [a, b] = [client(here, 0).locker, client(here, 1).locker];
  const lease = await here.simulation.run(a.acquire("k", { lockDelayMs: DELAY_MS, autoExtend: false }));
  const endsAt = here.now() + lease.remainingMs();
  let released: unknown;
  lease.signal.addEventListener("abort", () => void lease.release().then((report) => (released = report)));
  for (const { name } of here.simulation.servers) here.simulation.network.cut("a", name);
  await here.simulation.pass(TTL_MS + 100);
  here.simulation.network.healAll();
  await here.simulation.run(b.acquire("k", { waitMs: Infinity }));
  expect(here.now() - endsAt).toBeGreaterThanOrEqual(DELAY_MS);
  // Freed by the holder, and not only by its ttl: clients of other libraries see the key until then.
  expect(here.now() - endsAt).toBeLessThan(DELAY_MS + 50);
  expect(released).toMatchObject({ outcome: "expired" });
});

test("an extension reply that arrives after the validity ends doesn't revive the lease", async () => {
  const here = await world("a", OPTIONS, 1);
  const lease = await here.simulation.run(
    client(here, 0).locker.acquire("k", { lockDelayMs: DELAY_MS, autoExtend: false }),
  );
  await here.simulation.pass(lease.remainingMs() - 20);
  here.simulation.network.path("n1", "a").cut();
  const extension = lease.extend().catch((error: unknown) => error);
  await here.simulation.pass(25);
  here.simulation.network.healAll();
  expect(await here.simulation.run(extension)).toMatchObject({ code: "LEASE_LOST" });
  expect(lease.isHeld()).toBe(false);
});

test("rejects a lockDelayMs that isn't an integer from 0 to maxTtlMs − ttlMs", async () => {
  const { locker } = client(await world("a", OPTIONS, 3), 0);
  for (const lockDelayMs of [-1, 0.5, 18_001, "1"])
    await expect(locker.acquire("k", { lockDelayMs } as never)).rejects.toThrow(
      /lockDelayMs must be an integer from 0 to maxTtlMs − ttlMs \(20000 − 2000 = 18000\)/,
    );
});
