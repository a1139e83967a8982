/** A semaphore never exceeds its permits, hands out a free one at once, and starves no waiter, in every mode. */
import { expect } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { AcquireTimeoutError, LockerClosedError, QueueFullError } from "../../src/index.ts";
import { failure } from "../harness/failure.ts";
import { Gate } from "../harness/gate.ts";
import { inEachMode, MODES, untilWaitedFor } from "../harness/modes.ts";
import { Presence } from "../harness/presence.ts";

inEachMode(MODES, (test) => {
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
    const error: unknown = await there.acquire({ waitMs: 0 }).catch((reason: unknown) => reason);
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
        locker.semaphore(key, { permits: 5 }).using({ permits }, async (lease) => {
          const { slots } = lease;
          expect(slots.filter((slot) => slot < 5 && !inUse.has(slot))).toHaveLength(permits);
          for (const slot of slots) inUse.add(slot);
          await lease.verify();
          for (const slot of slots) inUse.delete(slot);
        }),
      ),
    );
    await Promise.all(calls);
  });

  test(
    "a lease on 1,000 permits can be awaited, extended, verified and adopted",
    { tags: "slow" },
    async ({ client, key }) => {
      const [mine, theirs] = [await client(), await client()];
      const [here, there] = [
        mine.semaphore(key, { permits: 1_000 }),
        theirs.semaphore(key, { permits: 1_000 }),
      ];
      const small = await here.acquire({ permits: 2, autoExtend: true });
      expect(await there.tryAcquire({ permits: 999 })).toBeUndefined();
      const waiting = there.acquire({ permits: 1_000, autoExtend: true });
      await waitFor(() => theirs.leases().some(({ keys }) => keys.length === 998), {
        what: "the reserved slots",
      });
      await small.release();
      const large = await waiting;
      await large.extend();
      expect([large.slots.length, await mine.verify(large)]).toEqual([1_000, "held"]);
      const adopted = await mine.adopt(await large.detach());
      expect(adopted.keys).toHaveLength(1_000);
      await adopted.release();
    },
  );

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
      const leases = await Promise.all([0, 1, 2, 3].map(() => here.acquire()));
      const waiting = there.acquire();
      await Promise.all(leases.map((each) => untilWaitedFor(each)));
      await leases[index]?.release();
      const lease = await waiting;
      expect(lease.slot).toBe(leases[index]?.slot);
      await Promise.all([lease, ...leases].map((each) => each.release()));
    }
  });

  test(
    "100 calls from 4 clients all get one of 5 permits, with at most 5 holders at once",
    { tags: "slow" },
    async ({ client, key }) => {
      const clients = [await client(), await client(), await client(), await client()];
      const [presence, allTaken] = [new Presence(), new Gate()];
      const turns = clients.flatMap((locker) =>
        Array.from({ length: 25 }, () =>
          locker.semaphore(key, { permits: 5 }).using((lease) =>
            presence.during(async () => {
              if (presence.most === 5) allTaken.open();
              await allTaken.opened;
              await lease.verify();
            }),
          ),
        ),
      );
      await Promise.all(turns);
      expect([presence.visits, presence.most]).toEqual([100, 5]);
    },
  );

  test("grants permits to the calls of one locker in FIFO order", async ({ client, key }) => {
    const semaphore = (await client()).semaphore(key, { permits: 2 });
    const held = [await semaphore.acquire(), await semaphore.acquire()];
    const order: number[] = [];
    const calls = Array.from({ length: 10 }, async (_, index) => {
      const lease = await semaphore.acquire();
      order.push(index);
      await lease.release();
    });
    await Promise.all(held.map((lease) => untilWaitedFor(lease)));
    await Promise.all(held.map((lease) => lease.release()));
    await Promise.all(calls);
    expect(order).toEqual([...order].sort((a, b) => a - b));
  });

  test("each waiting semaphore call gets a lease with its own options", async ({ client, key }) => {
    const semaphore = (await client()).semaphore(key, { permits: 1 });
    const held = await semaphore.acquire();
    const calls = ["anna", "ben", "anna"].map((owner) => semaphore.acquire({ owner }));
    await untilWaitedFor(held);
    await held.release();
    for (const [index, owner] of ["anna", "ben", "anna"].entries()) {
      const lease = await calls[index];
      expect(lease?.owner).toBe(owner);
      await lease?.release();
    }
  });

  test("an aborted semaphore call leaves no permit held", async ({ client, key }) => {
    const [mine, theirs] = [await client(), await client()];
    const [here, there] = [mine.semaphore(key, { permits: 2 }), theirs.semaphore(key, { permits: 2 })];
    const held = [await here.acquire(), await here.acquire()];
    const reason = new Error("enough");
    const giveUp = new AbortController();
    const waiting = failure(there.acquire({ signal: giveUp.signal }));
    await Promise.all(held.map((lease) => untilWaitedFor(lease)));
    giveUp.abort(reason);
    expect(await waiting).toBe(reason);
    await Promise.all(held.map((lease) => lease.release()));
    const isFree = async () => (await here.inspect()).free === 2;
    await waitFor(isFree, { what: "both permits are free" });
    expect(theirs.leases()).toEqual([]);
  });

  test("a semaphore call rejects if the queue is full or the locker closes", async ({ client, key }) => {
    const locker = await client({ queueLengthMax: 1 });
    const semaphore = locker.semaphore(key, { permits: 2 });
    await Promise.all([semaphore.acquire(), semaphore.acquire()]);
    const first = semaphore.acquire().catch((error: unknown) => error);
    await expect(semaphore.acquire()).rejects.toThrow(QueueFullError);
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
