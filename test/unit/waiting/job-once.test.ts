/** `holdAtLeastMs` keeps the lock after finished work, and frees it after interrupted work. */
import { describe, expect, test } from "vitest";

import { client, reasonOf, timed, TTL_MS, world } from "../../scripted/support/sim-world.ts";

const OPTIONS = { maxTtlMs: 600_000, waitMs: 600_000 };
const ONCE = { holdAtLeastMs: 600_000 };

describe("holdAtLeastMs after an interrupted job", () => {
  test("holdAtLeastMs frees the lock immediately if close() interrupts the job", async () => {
    const here = await world("a b", OPTIONS, 3);
    const [{ locker, process }, b] = [client(here, 0), client(here, 1)];
    const job = reasonOf(
      locker.using("job", ONCE, async ({ signal }) => {
        for (;;) {
          signal.throwIfAborted();
          await process.sleep(10);
        }
      }),
    );
    await here.simulation.pass(5 * TTL_MS);
    await here.simulation.run(locker.close());
    expect(await here.simulation.run(job)).toMatchObject({ code: "LEASE_LOST", lossCause: "closed" });
    expect((await timed(here, b.locker.acquire("job"))).tookMs).toBeLessThan(10);
  });

  test("holdAtLeastMs frees the lock immediately if the holder stops on the expiry signal", async () => {
    const here = await world("a b", OPTIONS, 3);
    const lease = await here.simulation.run(
      client(here, 0).locker.acquire("job", { ...ONCE, autoExtend: false }),
    );
    const released = new Promise((resolve) =>
      lease.signal.addEventListener("abort", () => void lease.release().then(resolve)),
    );
    await here.simulation.run(released);
    expect((await timed(here, client(here, 1).locker.acquire("job"))).tookMs).toBeLessThan(10);
  });

  test("release({ done: false }) overrides holdAtLeastMs, even inside using()", async () => {
    const here = await world("a b", OPTIONS, 3);
    const [a, b] = [client(here, 0).locker, client(here, 1).locker];
    const lease = await here.simulation.run(a.acquire("job", ONCE));
    expect(await here.simulation.run(lease.release({ done: false }))).toMatchObject({ outcome: "released" });
    const next = await timed(here, b.acquire("job", ONCE));
    expect(next.tookMs).toBeLessThan(10);
    await here.simulation.run(next.value.release({ done: false }));
    const failed = a.using("job", ONCE, async (each) => {
      await each.release({ done: false });
      throw new Error("the database is away");
    });
    expect(await here.simulation.run(reasonOf(failed))).toMatchObject({ message: "the database is away" });
    expect((await timed(here, b.acquire("job"))).tookMs).toBeLessThan(10);
  });
});

describe("holdAtLeastMs after a finished job", () => {
  test("holdAtLeastMs keeps a lock that is released while the locker closes", async () => {
    const here = await world("a b", OPTIONS, 3);
    const [a, b] = [client(here, 0).locker, client(here, 1).locker];
    const lease = await here.simulation.run(a.acquire("job", { ...ONCE, autoExtend: true }));
    const closed = a.close();
    await here.simulation.pass(100);
    expect(await here.simulation.run(lease.release())).toMatchObject({ outcome: "detached" });
    await here.simulation.run(closed);
    await here.simulation.pass(5 * TTL_MS);
    expect(await here.simulation.run(b.tryAcquire("job"))).toBeUndefined();
  });

  test("holdAtLeastMs keeps the lock if using() finishes while the locker closes", async () => {
    const here = await world("a b", OPTIONS, 3);
    const [{ locker, process }, b] = [client(here, 0), client(here, 1)];
    const job = locker.using("job", ONCE, async () => {
      await process.sleep(100);
      return "done";
    });
    await here.simulation.pass(50);
    const closed = locker.close();
    expect(await here.simulation.run(job)).toBe("done");
    await here.simulation.run(closed);
    await here.simulation.pass(5 * TTL_MS);
    expect(await here.simulation.run(b.locker.tryAcquire("job"))).toBeUndefined();
  });

  test("holdAtLeastMs keeps the lock if the job throws", async () => {
    const here = await world("a b", OPTIONS, 3);
    const failed = client(here, 0).locker.using("job", ONCE, () => Promise.reject(new Error("half of it")));
    await here.simulation.run(reasonOf(failed));
    await here.simulation.pass(5 * TTL_MS);
    expect(await here.simulation.run(client(here, 1).locker.tryAcquire("job"))).toBeUndefined();
  });
});

test("a permit counts toward the rate limit however its call ended", async () => {
  const here = await world("a b", OPTIONS, 3);
  const [a, b] = [client(here, 0).locker, client(here, 1).locker].map((locker) =>
    locker.semaphore("api", { permits: 2 }),
  );
  const terms = { holdAtLeastMs: 60_000 };
  const undone = await here.simulation.run(a!.acquire(terms));
  await here.simulation.run(undone.release({ done: false }));
  const stopped = await here.simulation.run(a!.acquire(terms));
  const closed = client(here, 0).locker.close();
  await here.simulation.run(stopped.release());
  await here.simulation.run(closed);
  await here.simulation.pass(30_000);
  expect(await here.simulation.run(b!.tryAcquire())).toBeUndefined();
  await here.simulation.pass(40_000);
  expect(await here.simulation.run(b!.tryAcquire())).toBeDefined();
});
