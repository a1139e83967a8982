/**
 * `close` notifies holders at once, and keeps others out while they stop. Two lockers stand for two processes.
 */
import { describe, expect } from "vitest";

import { sleep, waitFor } from "../../src/lab/chaos/machine/wait-for.ts";
import { type Lease, LeaseLostError, LockerClosedError } from "../../src/index.ts";
import { aborted, failure } from "../harness/failure.ts";
import { MODES, testsOf } from "../harness/modes.ts";

const TTL_MS = 5_000;

describe.concurrent.each(MODES)("$name", (setting) => {
  const test = testsOf(setting, { ttlMs: TTL_MS, nodeTimeoutMs: TTL_MS / 3 });
  const { mode, servers } = setting;

  /** Works under the key for a fixed time, ignoring the signal. */
  class Workshop {
    most = 0;
    isClosed = false;
    #inside = 0;

    work(ms: number): (lease: Lease) => Promise<number> {
      return async (lease) => {
        this.most = Math.max(this.most, ++this.#inside);
        await sleep(ms);
        this.#inside--;
        return lease.fence;
      };
    }
  }

  test("close() signals the holder at once, but keeps the lock until its callback settles", async ({
    client,
    key,
  }) => {
    const [mine, theirs] = [await client(), await client()];
    const shop = new Workshop();
    let told: unknown;
    const one = mine.using(key, (lease) => {
      lease.signal.addEventListener("abort", () => (told = lease.signal.reason));
      return shop.work(600)(lease);
    });
    await waitFor(() => shop.most === 1, { what: "the first is at work" });
    const other = theirs.using(key, shop.work(50));
    const closing = mine.close();
    expect(told).toBeInstanceOf(LeaseLostError);
    expect(told).toMatchObject({ code: "LEASE_LOST", lossCause: "closed" });
    void closing.then(() => (shop.isClosed = true));
    const fence = await one; // It was done under the lock to its end, so it counts.
    expect(shop.isClosed).toBe(false);
    await closing;
    expect(await other).toBeGreaterThan(fence);
    expect(shop.most).toBe(1);
  });

  test("after close(), a callback that ignores the signal keeps the lock only until the lease expires", async ({
    client,
    key,
  }) => {
    const [mine, theirs] = [await client(), await client()];
    let validMs = 0;
    let stop = (): void => {};
    const stubborn = mine.using(key, async (lease) => {
      await sleep(TTL_MS); // It is extended as long as the locker is open.
      validMs = lease.remainingMs();
      void mine.close();
      expect(await theirs.tryAcquire(key)).toBeUndefined();
      expect(lease.isHeld()).toBe(true);
      expect(() => lease.assertHeld()).toThrow(LeaseLostError);
      expect(await failure(lease.extend())).toMatchObject({ lossCause: "closed" });
      await new Promise<void>((resolve) => (stop = resolve));
    });
    await waitFor(() => validMs > 0, { what: "it closes" });
    const next = await theirs.acquire(key, { waitMs: 5 * TTL_MS });
    await mine.close(); // Though the body is still at work.
    stop();
    expect(await failure(stubborn)).toMatchObject({ code: "LEASE_LOST", lossCause: "closed" });
    expect(next.isHeld()).toBe(true);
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
    await sleep(200);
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

  test("when close({ withinMs }) times out, held locks are left to expire instead of being released", async ({
    client,
    key,
  }) => {
    const [mine, theirs] = [await client(), await client()];
    const shop = new Workshop();
    const one = mine.using(key, shop.work(700));
    const left = await mine.acquire(`${key}:left`);
    await waitFor(() => shop.most === 1, { what: "the first is at work" });
    await Promise.race([
      mine.close({ withinMs: 50 }),
      one.then(() => expect.unreachable("it waited for the body")),
    ]);
    expect(left.isHeld()).toBe(true);
    expect(await theirs.tryAcquire(`${key}:left`)).toBeUndefined();
    const other = theirs.using(key, { waitMs: 5 * TTL_MS }, shop.work(10));
    expect(await one).toBeGreaterThan(0);
    expect(await left.release()).toMatchObject({ outcome: "uncertain" });
    expect((await left.release()).uncertain).toHaveLength(mode === "quorum" ? servers : 1);
    await other;
    expect(shop.most).toBe(1);
  });

  test("if close() is called several times, the earliest deadline applies", async ({ client, key }) => {
    const mine = await client();
    const lease = await mine.acquire(key);
    const settled = [
      mine.close(),
      mine.close({ withinMs: 60_000 }),
      mine.close({ withinMs: 30 }),
      mine.close(),
    ];
    await Promise.all(settled);
    expect(lease.isHeld()).toBe(true);
    await Promise.all([mine.close(), mine.close({ withinMs: 10 }), mine[Symbol.asyncDispose]()]);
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
    await sleep(20);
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
    const shop = new Workshop();
    let inner: Promise<unknown> = Promise.resolve();
    void mine.using(key, (lease) => {
      inner = mine.using(key, { within: lease }, shop.work(400));
    });
    await waitFor(() => shop.most === 1, { what: "the inner one is at work" });
    const other = theirs.using(key, shop.work(10));
    await Promise.all([mine.close(), inner, other]);
    expect(shop.most).toBe(1);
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
