/** When a waiting call gets the lock or gives up, in every mode. */
import { describe, expect, test } from "vitest";

import { AcquireTimeoutError } from "../../../src/index.ts";
import { failure } from "../../harness/failure.ts";
import { AT_ONCE_MS, KEY, MODES_AND_SIZES, play, TTL_MS, votersOf } from "./play.ts";

describe.each(MODES_AND_SIZES)("$name", (mode) => {
  test("a waiter is notified of a release, and doesn't wait for its timer (W2)", () =>
    play(mode, async ({ client, sleep, now }) => {
      const [mine, theirs] = [await client(), await client()];
      const lease = await mine.acquire(KEY);
      const waiting = theirs.acquire(KEY);
      await sleep(120);
      const began = now();
      await lease.release();
      expect((await waiting).isHeld()).toBe(true);
      expect(now() - began).toBeLessThan(AT_ONCE_MS);
    }));

  test("a waiter gets the lock when it expires, with a larger fence", () =>
    play(mode, async ({ client, now }) => {
      const [mine, theirs] = [await client(), await client()];
      const lease = await mine.acquire(KEY, { autoExtend: false });
      const began = now();
      const next = await theirs.acquire(KEY, { waitMs: 3 * TTL_MS });
      expect(now() - began).toBeGreaterThan(TTL_MS - AT_ONCE_MS);
      expect(lease.isHeld()).toBe(false);
      expect(next.fence).toBeGreaterThan(lease.fence);
    }));

  test("a call times out after its waitMs, and names the holder", () =>
    play(mode, async ({ client, now }) => {
      const [mine, theirs] = [await client(), await client()];
      const lease = await mine.acquire(KEY);
      const began = now();
      const error = await failure(theirs.acquire(KEY, { waitMs: 150 }));
      expect(now() - began).toBeCloseTo(150, -1);
      expect(error).toBeInstanceOf(AcquireTimeoutError);
      expect(error.nodes?.filter(({ holder }) => holder === lease.holder)).toHaveLength(votersOf(mode));
    }));

  test("lock.using() waits for a held key until its waitMs is over", () =>
    play(mode, async ({ client, now }) => {
      const [mine, theirs] = [await client(), await client()];
      const lock = mine.lock(KEY);
      expect(await lock.using({ waitMs: 100 }, (lease) => lease.isHeld() && lock.isHeld())).toBe(true);
      expect(lock.isHeld()).toBe(false);
      await theirs.acquire(KEY);
      const began = now();
      expect(await failure(lock.using({ waitMs: 50 }, () => "never"))).toMatchObject({
        code: "ACQUIRE_TIMEOUT",
      });
      expect(now() - began).toBeCloseTo(50, -1);
    }));
});
