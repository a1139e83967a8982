/** Expiry, extension and hold limits, in every mode. */
import { describe, expect, test } from "vitest";

import { type HoldfastEvent, LeaseLostError } from "../../../src/index.ts";
import { aborted, failure } from "../../harness/failure.ts";
import { KEY, MODES_AND_SIZES, play, TTL_MS } from "./play.ts";

describe.each(MODES_AND_SIZES)("$name", (mode) => {
  test("extend() keeps a lease beyond its first TTL, with the same fence", { tags: ["slow"] }, () =>
    play(mode, async ({ client, sleep, now }) => {
      const [mine, theirs] = [await client(), await client()];
      const lease = await mine.acquire(KEY);
      const { fence } = lease;
      const ends = now() + 1.5 * TTL_MS;
      while (now() < ends) {
        await lease.extend();
        expect((await theirs.attempt(KEY)).outcome).toBe("held");
        await sleep(100);
      }
      expect(lease.isHeld()).toBe(true);
      expect(lease.fence).toBe(fence);
      expect(lease.signal.aborted).toBe(false);
    }),
  );

  test("using() extends the lease automatically and returns the callback's result", () =>
    play(mode, async ({ client, sleep }) => {
      const [mine, theirs] = [await client(), await client()];
      const result = await mine.using(KEY, async (lease) => {
        await sleep(1.6 * TTL_MS);
        expect(await theirs.tryAcquire(KEY)).toBeUndefined();
        lease.assertHeld();
        return lease.fence;
      });
      const next = await theirs.tryAcquire(KEY);
      expect(next?.fence).toBeGreaterThan(result);
    }));

  test("aborts the signal of an unextended lease before it expires", () =>
    play(mode, async ({ client, sleep }) => {
      const events: HoldfastEvent[] = [];
      const locker = await client({ observer: (event) => events.push(event) });
      const lease = await locker.acquire(KEY, { autoExtend: false });
      expect(lease.signal.aborted).toBe(false);
      await sleep(lease.remainingMs() - 5);
      expect(lease.signal.reason).toBeInstanceOf(LeaseLostError);
      expect(() => lease.assertHeld()).toThrow(LeaseLostError);
      await expect(lease.extend()).rejects.toBe(lease.signal.reason);
      expect(events).toContainEqual(
        expect.objectContaining({ type: "lost", cause: "expired", fence: lease.fence }),
      );
      await sleep(6);
      expect(lease.isHeld()).toBe(false);
      expect(await lease.release()).toMatchObject({ outcome: "expired" });
    }));

  test("an auto-extended lease ends at maxHoldMs", () =>
    play(mode, async ({ client, sleep }) => {
      const locker = await client();
      const lease = await locker.acquire(KEY, { autoExtend: true, maxHoldMs: 700 });
      expect(lease.signal.aborted).toBe(false);
      await sleep(lease.remainingMs() - 5);
      expect(lease.signal.reason).toMatchObject({ lossCause: "max-hold" });
    }));

  test("refresh() extends at most once per max(ttl/10, 1 s), and otherwise only verifies the lease", () =>
    play(mode, async ({ client, sleep }) => {
      const locker = await client({ ttlMs: 30_000 });
      const lease = await locker.acquire(KEY);
      expect(await lease.refresh()).toBe("verified");
      const before = lease.remainingMs();
      await sleep(3_050);
      expect(await lease.refresh()).toBe("extended");
      // Without the extension it would be three seconds less.
      expect(lease.remainingMs()).toBeGreaterThan(before - 2_000);
      expect(await lease.refresh()).toBe("verified");
      await lease.release();
      expect(await failure(lease.refresh())).toMatchObject({ code: "LEASE_LOST", lossCause: "released" });
    }));

  test("autoExtend keeps extending a lease until maxHoldMs", () =>
    play(mode, async ({ client, sleep, now }) => {
      const [mine, theirs] = [await client(), await client()];
      const maxHoldMs = 3 * TTL_MS;
      const lease = await mine.acquire(KEY, { autoExtend: true, maxHoldMs });
      const began = now();
      await sleep(2 * TTL_MS);
      expect(lease.isHeld()).toBe(true);
      expect(await theirs.tryAcquire(KEY)).toBeUndefined();
      await aborted(lease.signal);
      expect(lease.signal.reason).toMatchObject({ code: "LEASE_LOST", lossCause: "max-hold" });
      expect(now() - began).toBeLessThanOrEqual(maxHoldMs);
    }));

  test("releasing an expired lease reports 'expired' instead of throwing", () =>
    play(mode, async ({ client, sleep }) => {
      const locker = await client();
      const lease = await locker.acquire(KEY, { ttlMs: 1_000 });
      await sleep(1_000);
      expect(lease.isHeld()).toBe(false);
      expect(await lease.release()).toMatchObject({ outcome: "expired" });
    }));

  test("an adopted lease is extended beyond its first TTL", () =>
    play(mode, async ({ client, sleep }) => {
      const [mine, theirs, others] = [await client(), await client(), await client()];
      const lease = await mine.acquire(KEY, { autoExtend: true });
      const adopted = await theirs.adopt(await lease.detach(), { autoExtend: true });
      await sleep(1.5 * TTL_MS);
      expect(adopted.isHeld()).toBe(true);
      expect(await adopted.verify()).toBe("held");
      expect(await others.tryAcquire(KEY)).toBeUndefined();
      expect(await adopted.release()).toMatchObject({ outcome: "released" });
      expect((await others.tryAcquire(KEY))?.fence).toBeGreaterThan(lease.fence);
    }));

  test("adopt() rejects a token whose lock has expired and gone to another client", () =>
    play(mode, async ({ client }) => {
      const [mine, theirs] = [await client(), await client()];
      const token = await (await mine.acquire(KEY, { ttlMs: 1_000 })).detach();
      const next = await theirs.acquire(KEY, { waitMs: 5_000 });
      expect(await failure(mine.adopt(token))).toMatchObject({ code: "LEASE_LOST", lossCause: "gone" });
      expect(next.isHeld()).toBe(true);
      expect(await next.verify()).toBe("held");
    }));
});
