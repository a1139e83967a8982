/**
 * `close` notifies holders at once, and keeps others out while they stop. Two lockers stand for two processes.
 */
import { setImmediate } from "node:timers/promises";

import { expect } from "vitest";

import { LeaseLostError, LockerClosedError } from "../../src/index.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { aborted, failure } from "../harness/failure.ts";
import { Gate } from "../harness/gate.ts";
import { inEachMode, MODES, untilWaitedFor } from "../harness/modes.ts";
import { Presence } from "../harness/presence.ts";

inEachMode(MODES, (test, setting) => {
  test("close() signals the holder at once, but keeps the lock until its callback settles", async ({
    client,
    key,
  }) => {
    const [mine, theirs] = [await client(), await client()];
    const [presence, entered, done] = [new Presence(), new Gate(), new Gate()];
    let told: unknown;
    const one = mine.using(key, async (lease) => {
      lease.signal.addEventListener("abort", () => (told = lease.signal.reason));
      entered.open();
      await presence.during(() => done.opened);
      return lease.fence;
    });
    await entered.opened;
    const other = theirs.using(key, ({ fence }) => presence.during(async () => fence));
    let isClosed = false;
    const closing = mine.close().then(() => (isClosed = true));
    expect(told).toBeInstanceOf(LeaseLostError);
    expect(told).toMatchObject({ code: "LEASE_LOST", lossCause: "closed" });
    await setImmediate();
    expect(await theirs.inspect(key)).toMatchObject({ state: "held" });
    expect([presence.visits, isClosed]).toEqual([1, false]);
    done.open();
    const fence = await one; // It was done under the lock to its end, so it counts.
    expect(isClosed).toBe(false);
    await closing;
    expect(await other).toBeGreaterThan(fence);
    expect(presence.most).toBe(1);
  });

  test("close() signals a lease from acquire(), and waits for the holder to release it", async ({
    client,
    key,
  }) => {
    const [mine, theirs] = [await client(), await client()];
    const lease = await mine.acquire(key, { autoExtend: true });
    const events: string[] = [];
    lease.signal.addEventListener("abort", () => events.push("told"));
    const closing = mine.close().then(() => events.push("closed"));
    events.push("asked");
    await setImmediate();
    expect(lease.isHeld()).toBe(true);
    expect(mine.leases()).toEqual([]);
    expect(await theirs.tryAcquire(key)).toBeUndefined();
    events.push("releases");
    expect(await lease.release()).toMatchObject({ outcome: "released" });
    await closing;
    expect(events).toEqual(["told", "asked", "releases", "closed"]);
    expect(await theirs.tryAcquire(key)).toBeDefined();
  });

  test("close() waits for a release in flight and for one started by the abort listener", async ({
    client,
    key,
  }) => {
    const [mine, theirs] = [await client(), await client()];
    const [a, b] = [await mine.acquire(`${key}:a`), await mine.acquire(`${key}:b`)];
    a.signal.addEventListener("abort", () => void a.release());
    void b.extend();
    void b.release();
    await mine.close();
    expect(await theirs.tryAcquire([`${key}:a`, `${key}:b`])).toBeDefined();
  });

  test("close({ withinMs: 0 }) leaves held locks on the servers", async ({ client, key }) => {
    const [mine, theirs] = [await client(), await client()];
    const left = await mine.acquire(key);
    await mine.close({ withinMs: 0 });
    expect(left.isHeld()).toBe(true);
    expect(await theirs.tryAcquire(key)).toBeUndefined();
    expect(await left.release()).toMatchObject({ outcome: "uncertain" });
    expect((await left.release()).uncertain).toHaveLength(setting.mode === "quorum" ? setting.servers : 1);
  });

  test("close() rejects waiting calls at once, even while a holder is still working", async ({
    client,
    key,
  }) => {
    const [mine, theirs] = [await client(), await client()];
    const other = await theirs.acquire(`${key}:theirs`, { autoExtend: true });
    const lease = await mine.acquire(key, { autoExtend: true });
    const waiting = [
      mine.acquire(key),
      mine.acquire(`${key}:theirs`),
      mine.using(key, () => "never"),
      mine.using(key, { within: lease }, async () => {
        await aborted(lease.signal);
        return mine.acquire(`${key}:more`);
      }),
    ].map(failure);
    await Promise.all([untilWaitedFor(lease, 2), untilWaitedFor(other)]);
    void mine.close();
    for (const error of await Promise.all(waiting)) expect(error).toBeInstanceOf(LockerClosedError);
    expect(lease.isHeld()).toBe(true);
    expect(await failure(mine.using(key, { within: lease }, () => "never"))).toMatchObject({
      lossCause: "closed",
    });
    await lease.release();
    await mine.close();
    await other.release();
  });

  test("close() waits for nested callbacks that run within another call's lease", async ({ client, key }) => {
    const [mine, theirs] = [await client(), await client()];
    const [presence, done] = [new Presence(), new Gate()];
    let inner: Promise<unknown> = Promise.resolve();
    void mine.using(key, (lease) => {
      inner = mine.using(key, { within: lease }, () => presence.during(() => done.opened));
    });
    await waitFor(() => presence.visits === 1, { what: "the inner one is at work" });
    const other = theirs.using(key, () => presence.during(async () => {}));
    let isClosed = false;
    const closing = mine.close().then(() => (isClosed = true));
    await setImmediate();
    expect(await theirs.inspect(key)).toMatchObject({ state: "held" });
    expect([presence.visits, isClosed]).toEqual([1, false]);
    done.open();
    await Promise.all([closing, inner, other]);
    expect(presence.most).toBe(1);
  });

  test.for([[-1], [Number.NaN], ["5s"]])(
    "close() rejects withinMs %s and leaves the locker open",
    async ([withinMs], { client, key }) => {
      const mine = await client();
      expect(await failure(mine.close({ withinMs: withinMs as number }))).toMatchObject({
        code: "OPTION_RANGE",
        option: "withinMs",
      });
      expect(await failure(mine.close({ within: 1 } as object))).toMatchObject({ code: "CONFIG_INVALID" });
      expect(await mine.using(key, (lease) => lease.isHeld())).toBe(true);
    },
  );
});
