/** A semaphore never exceeds its permits, hands out a free one at once, and starves no waiter, in every mode. */
import { describe, expect } from "vitest";

import { sleep, waitFor } from "../../src/lab/chaos/machine/wait-for.ts";
import { AcquireTimeoutError, LockerClosedError, QueueFullError } from "../../src/index.ts";
import { MODES, testsOf } from "../harness/modes.ts";

/** A slow machine must not end a wait that should succeed. */
const PATIENT = { waitMs: 120_000 };

describe.concurrent.each(MODES)("$name", (setting) => {
  const test = testsOf(setting, { ttlMs: 10_000, nodeTimeoutMs: 3_000 });

  test("a semaphore gives each holder its own slot, and refuses once all permits are taken", async ({
    client,
    key,
  }) => {
    const [mine, theirs] = [await client(), await client()];
    const [here, there] = [mine.semaphore(key, { permits: 3 }), theirs.semaphore(key, { permits: 3 })];
    const leases = [await here.acquire(), await there.acquire(), await here.acquire()];
    expect(leases.map(({ slot }) => slot).sort((a, b) => a - b)).toEqual([0, 1, 2]);
    expect(await there.tryAcquire()).toBeUndefined();
    const refused = await here.attempt();
    expect(refused).toMatchObject({ outcome: "held" });
    const error: unknown = await there.acquire({ waitMs: 50 }).catch((reason: unknown) => reason);
    expect(error).toBeInstanceOf(AcquireTimeoutError);
    expect((error as Error).message).toContain(`"${key}" could not be acquired within`);
    expect(await here.inspect()).toMatchObject({ key, permits: 3, held: 3, free: 0, unknown: 0 });
    await leases[1]?.release();
    const next = await there.tryAcquire();
    expect(next?.slot).toBe(leases[1]?.slot);
    expect(next?.fence).toBeGreaterThan(leases[1]?.fence ?? Infinity);
  });

  test("calls for different numbers of permits all succeed, and never share a slot", async ({
    client,
    key,
  }) => {
    const clients = [await client(), await client(), await client()];
    const inUse = new Set<number>();
    const calls = [1, 2, 5, 3, 1, 4].flatMap((permits) =>
      clients.map((locker) =>
        locker.semaphore(key, { permits: 5 }).using({ ...PATIENT, permits }, async ({ slots = [] }) => {
          expect(slots.filter((slot) => slot < 5 && !inUse.has(slot))).toHaveLength(permits);
          for (const slot of slots) inUse.add(slot);
          await sleep(2);
          for (const slot of slots) inUse.delete(slot);
        }),
      ),
    );
    await Promise.all(calls);
  });

  test("a lease on 1,000 permits can be awaited, extended, verified and adopted", async ({ client, key }) => {
    const [mine, theirs] = [await client(), await client()];
    const [here, there] = [
      mine.semaphore(key, { permits: 1_000 }),
      theirs.semaphore(key, { permits: 1_000 }),
    ];
    const small = await here.acquire({ ...PATIENT, permits: 2, autoExtend: true });
    expect(await there.tryAcquire({ permits: 999 })).toBeUndefined();
    const waiting = there.acquire({ ...PATIENT, permits: 1_000, autoExtend: true });
    await waitFor(() => theirs.leases().some(({ keys }) => keys.length === 998), {
      what: "the reserved slots",
    });
    await small.release();
    const large = await waiting;
    await large.extend();
    expect([large.slots?.length, await mine.verify(large)]).toEqual([1_000, "held"]);
    const adopted = await mine.adopt(await large.detach());
    expect(adopted.keys).toHaveLength(1_000);
    await adopted.release();
  });

  test("a lock and a semaphore with the same name are independent", async ({ client, key }) => {
    const locker = await client();
    await using lock = await locker.acquire(key);
    await using permit = await locker.semaphore(key, { permits: 1 }).acquire({ waitMs: 0 });
    expect([lock.isHeld(), permit.isHeld(), permit.slot]).toEqual([true, true, 0]);
  });

  test("a waiter gets whichever permit is released", async ({ client, key }) => {
    const [mine, theirs] = [await client(), await client()];
    const [here, there] = [mine.semaphore(key, { permits: 4 }), theirs.semaphore(key, { permits: 4 })];
    for (const index of [0, 1, 2, 3]) {
      const leases = await Promise.all([0, 1, 2, 3].map(() => here.acquire(PATIENT)));
      const waiting = there.acquire(PATIENT);
      await sleep(30);
      await leases[index]?.release();
      const lease = await waiting;
      expect(lease.slot).toBe(leases[index]?.slot);
      await Promise.all([lease, ...leases].map((each) => each.release()));
    }
  });

  test("100 calls from 4 clients all get one of 5 permits, with at most 5 holders at once", async ({
    client,
    key,
  }) => {
    const clients = [await client(), await client(), await client(), await client()];
    let [inside, most] = [0, 0];
    const turns = clients.flatMap((locker) =>
      Array.from({ length: 25 }, () =>
        locker.semaphore(key, { permits: 5 }).using(PATIENT, async () => {
          most = Math.max(most, ++inside);
          await sleep(2);
          inside--;
        }),
      ),
    );
    await Promise.all(turns);
    expect(most).toBeLessThanOrEqual(5);
    expect(most).toBeGreaterThan(1);
  });

  test("grants permits to the calls of one locker in FIFO order", async ({ client, key }) => {
    const semaphore = (await client()).semaphore(key, { permits: 2 });
    const held = [await semaphore.acquire(), await semaphore.acquire()];
    const order: number[] = [];
    const calls = Array.from({ length: 10 }, async (_, index) => {
      const lease = await semaphore.acquire(PATIENT);
      order.push(index);
      await lease.release();
    });
    await sleep(20);
    await Promise.all(held.map((lease) => lease.release()));
    await Promise.all(calls);
    expect(order).toEqual([...order].sort((a, b) => a - b));
  });

  test("each waiting semaphore call gets a lease with its own options", async ({ client, key }) => {
    const semaphore = (await client({ maxTtlMs: 20_000 })).semaphore(key, { permits: 1 });
    const held = await semaphore.acquire();
    const calls = ["anna", "ben", "anna"].map((owner) => semaphore.acquire({ ...PATIENT, owner }));
    await sleep(20);
    await held.release();
    for (const [index, owner] of ["anna", "ben", "anna"].entries()) {
      const lease = await calls[index];
      expect(lease?.owner).toBe(owner);
      await lease?.release();
    }
  });

  test("an aborted or timed-out semaphore call leaves no permit held", async ({ client, key }) => {
    const [mine, theirs] = [await client(), await client()];
    const [here, there] = [mine.semaphore(key, { permits: 2 }), theirs.semaphore(key, { permits: 2 })];
    const held = [await here.acquire(), await here.acquire()];
    const reason = new Error("enough");
    const giveUp = new AbortController();
    const waiting = [there.acquire({ ...PATIENT, signal: giveUp.signal }), there.acquire({ waitMs: 40 })];
    const outcomes = Promise.allSettled(waiting);
    await sleep(20);
    giveUp.abort(reason);
    expect(await outcomes).toMatchObject([{ reason }, { reason: { code: "ACQUIRE_TIMEOUT" } }]);
    await Promise.all(held.map((lease) => lease.release()));
    const isFree = async () => (await here.inspect()).free === 2;
    await waitFor(isFree, { what: "both permits are free" });
    expect(theirs.leases()).toEqual([]);
  });

  test("a semaphore call rejects if the queue is full or the locker closes", async ({ client, key }) => {
    const locker = await client({ queueLengthMax: 1 });
    const semaphore = locker.semaphore(key, { permits: 2 });
    await Promise.all([semaphore.acquire(), semaphore.acquire()]);
    const first = semaphore.acquire(PATIENT).catch((error: unknown) => error);
    await expect(semaphore.acquire(PATIENT)).rejects.toThrow(QueueFullError);
    await locker.close({ withinMs: 0 });
    expect(await first).toBeInstanceOf(LockerClosedError);
    await expect(semaphore.acquire()).rejects.toThrow(LockerClosedError);
  });

  test("clients with different permit counts each use only the slots below their own count", async ({
    client,
    key,
  }) => {
    const [mine, theirs] = [await client(), await client()];
    const old = mine.semaphore(key, { permits: 1 });
    const more = theirs.semaphore(key, { permits: 3 });
    const leases = [await old.acquire(), await more.acquire(), await more.acquire()];
    expect(await more.tryAcquire()).toBeUndefined();
    // The one with fewer permits does not see the slots above its own.
    expect(await old.tryAcquire()).toBeUndefined();
    await leases[0]?.release();
    expect((await old.tryAcquire())?.slot).toBe(0);
  });

  test("a waiter finds a released permit in any slot of a 60-permit semaphore", async ({ client, key }) => {
    const [mine, theirs] = [await client(), await client()];
    const [here, there] = [mine.semaphore(key, { permits: 60 }), theirs.semaphore(key, { permits: 60 })];
    const leases = await Promise.all(Array.from({ length: 60 }, () => here.acquire(PATIENT)));
    expect(new Set(leases.map(({ slot }) => slot)).size).toBe(60);
    for (const index of [3, 30, 59]) {
      const waiting = there.acquire(PATIENT);
      await sleep(20);
      await leases[index]?.release();
      expect((await waiting).slot).toBe(leases[index]?.slot);
    }
  });

  test("a permit can be detached, and adopted by another process", async ({ client, key }) => {
    const [mine, theirs] = [await client(), await client()];
    const lease = await mine.semaphore(key, { permits: 2 }).acquire();
    const adopted = await theirs.adopt(await lease.detach());
    expect(adopted.fence).toBe(lease.fence);
    await adopted.release();
    expect((await theirs.semaphore(key, { permits: 2 }).inspect()).free).toBe(2);
  });

  test("rejects invalid semaphore options and names the option", async ({ client, key }) => {
    const locker = await client();
    for (const permits of [0, 1.5, 1_001, "3", undefined])
      expect(() => locker.semaphore(key, { permits } as never)).toThrow(
        /permits must be an integer from 1 to 1000/,
      );
    expect(() => locker.semaphore("", { permits: 1 })).toThrow(/key must be a non-empty string/);
    expect(() => locker.semaphore(key, { permit: 1 } as never)).toThrow(/unknown option "permit"/);
    const semaphore = locker.semaphore(key, { permits: 1 });
    await expect(semaphore.using({}, undefined as never)).rejects.toThrow(/body must be a function/);
    // Options that have no effect here.
    for (const option of ["within", "retry"])
      await expect(semaphore.using({ [option]: undefined }, () => 1)).rejects.toThrow(
        `unknown option "${option}"`,
      );
  });
});
