/** How long `close` waits, and what it leaves to expire, in every mode. */
import { describe, expect, test } from "vitest";

import { type Lease, LeaseLostError, LockerClosedError } from "../../../src/index.ts";
import { failure } from "../../harness/failure.ts";
import { Gate } from "../../harness/gate.ts";
import { Presence } from "../../harness/presence.ts";
import { AT_ONCE_MS, KEY, MODES_AND_SIZES, play, TTL_MS, votersOf } from "./play.ts";

describe.each(MODES_AND_SIZES)("$name", (mode) => {
  test("close() rejects waiting calls, and frees held locks by the time they expire", () =>
    play(mode, async ({ client }) => {
      const [mine, theirs] = [await client(), await client()];
      const lease = await mine.acquire(KEY);
      const waiting = mine.acquire(KEY, { waitMs: 10_000 }).catch((reason: unknown) => reason);
      await mine.close();
      expect(await waiting).toBeInstanceOf(LockerClosedError);
      // Released after its loss, while some of its validity was left.
      expect(lease.isHeld()).toBe(false);
      await expect(mine.acquire(KEY)).rejects.toBeInstanceOf(LockerClosedError);
      expect(await theirs.tryAcquire(KEY)).toBeDefined();
    }));

  test("after close(), a callback that ignores the signal keeps the lock only until the lease expires", () =>
    play(mode, async ({ client, sleep }) => {
      const [mine, theirs] = [await client(), await client()];
      const [closes, done] = [new Gate(), new Gate()];
      const stubborn = mine.using(KEY, async (lease) => {
        await sleep(TTL_MS); // It is extended as long as the locker is open.
        expect(lease.remainingMs()).toBeGreaterThan(0);
        void mine.close();
        expect(await theirs.tryAcquire(KEY)).toBeUndefined();
        expect(lease.isHeld()).toBe(true);
        expect(() => lease.assertHeld()).toThrow(LeaseLostError);
        expect(await failure(lease.extend())).toMatchObject({ lossCause: "closed" });
        closes.open();
        await done.opened;
      });
      await Promise.race([closes.opened, stubborn]);
      const next = await theirs.acquire(KEY, { waitMs: 5 * TTL_MS });
      await mine.close(); // Though the body is still at work.
      done.open();
      expect(await failure(stubborn)).toMatchObject({ code: "LEASE_LOST", lossCause: "closed" });
      expect(next.isHeld()).toBe(true);
    }));

  test("close() keeps the lock for as long as the callback works", () =>
    play(mode, async ({ client, sleep }) => {
      const [mine, theirs] = [await client(), await client()];
      const presence = new Presence();
      const work = (ms: number) => () => presence.during(() => sleep(ms));
      const working = mine.using(KEY, work(600));
      await sleep(AT_ONCE_MS);
      await Promise.all([working, theirs.using(KEY, work(50)), mine.close()]);
      expect([presence.visits, presence.most]).toEqual([2, 1]);
    }));

  test("when close({ withinMs }) times out, held locks are left to expire instead of being released", () =>
    play(mode, async ({ client, sleep, now }) => {
      const [mine, theirs] = [await client(), await client()];
      const presence = new Presence();
      const work =
        (ms: number) =>
        ({ fence }: Lease) =>
          presence.during(() => sleep(ms).then(() => fence));
      const one = mine.using(KEY, work(700));
      const left = await mine.acquire(`${KEY}:left`);
      await sleep(AT_ONCE_MS);
      expect(presence.visits).toBe(1);
      const began = now();
      await mine.close({ withinMs: 50 });
      expect(now() - began).toBeCloseTo(50, -1);
      expect(left.isHeld()).toBe(true);
      expect(await theirs.tryAcquire(`${KEY}:left`)).toBeUndefined();
      const other = theirs.using(KEY, { waitMs: 5 * TTL_MS }, work(10));
      expect(await one).toBeGreaterThan(0);
      expect(await left.release()).toMatchObject({ outcome: "uncertain" });
      expect((await left.release()).uncertain).toHaveLength(votersOf(mode));
      await other;
      expect(presence.most).toBe(1);
    }));

  test("if close() is called several times, the earliest deadline applies", () =>
    play(mode, async ({ client, now }) => {
      const mine = await client();
      const lease = await mine.acquire(KEY);
      const began = now();
      const settled = [
        mine.close(),
        mine.close({ withinMs: 60_000 }),
        mine.close({ withinMs: 30 }),
        mine.close(),
      ];
      await Promise.all(settled);
      expect(now() - began).toBeCloseTo(30, -1);
      expect(lease.isHeld()).toBe(true);
      await Promise.all([mine.close(), mine.close({ withinMs: 10 }), mine[Symbol.asyncDispose]()]);
    }));
});
