/** Nested calls that time out or lose their lease, in every mode. */
import { describe, expect, test } from "vitest";

import { LeaseLostError } from "../../../src/index.ts";
import { aborted, failure } from "../../harness/failure.ts";
import { KEY, MODES, play } from "./play.ts";

describe.each(MODES)("$name", (mode) => {
  test("a call can override the locker's reentrant option in both directions", () =>
    play(mode, async ({ client }) => {
      const one = await client();
      await one.using(KEY, async (outer) => {
        expect(await one.using(KEY, { reentrant: true }, (lease) => lease)).toBe(outer);
      });
      const always = await client({ reentrant: true });
      await always.using(KEY, async () => {
        const error = await failure(always.using(KEY, { reentrant: false, waitMs: 50 }, () => "never"));
        expect(error).toMatchObject({ code: "ACQUIRE_TIMEOUT", isHeldAround: true });
      });
    }));

  test("without reentrant, a nested call times out, and the error says that the caller holds the key", () =>
    play(mode, async ({ client }) => {
      const locker = await client();
      await locker.using(KEY, async () => {
        for (const waitMs of [0, 50]) {
          const error = await failure(locker.using(KEY, { waitMs }, () => "never"));
          expect(error).toMatchObject({ code: "ACQUIRE_TIMEOUT", isHeldAround: true });
          expect(String(error)).toMatch(/within: lease.+reentrant: true/);
        }
        const several = await failure(locker.acquire([`${KEY}:more`, KEY], { waitMs: 50 }));
        expect(several).toMatchObject({ code: "ACQUIRE_TIMEOUT", isHeldAround: true });
        const held = KEY;
        const other = await client();
        expect(await failure(other.acquire(held, { waitMs: 50 }))).toMatchObject({ isHeldAround: true });
      });
    }));

  test("a timeout on another client's lock doesn't claim that the caller holds the key", () =>
    play(mode, async ({ client }) => {
      const [mine, theirs] = [await client(), await client()];
      const lease = await theirs.acquire(KEY);
      await mine.using(`${KEY}:mine`, async () => {
        const error = await failure(mine.using(KEY, { waitMs: 50 }, () => "never"));
        expect(error).toMatchObject({ code: "ACQUIRE_TIMEOUT", isHeldAround: false });
        expect(String(error)).not.toContain("within:");
      });
      await lease.release();
    }));

  test("losing the lease rejects both the outer and the nested call", () =>
    play(mode, async ({ client }) => {
      const locker = await client({ reentrant: true });
      const inner: unknown[] = [];
      const error = await failure(
        locker.using(KEY, { maxHoldMs: 600 }, async (lease) => {
          inner.push(
            await failure(
              locker.using(KEY, async () => {
                await aborted(lease.signal);
              }),
            ),
          );
        }),
      );
      expect(error).toBeInstanceOf(LeaseLostError);
      expect(inner[0]).toBeInstanceOf(LeaseLostError);
    }));

  test("after the lease is lost, a nested call rejects without running its callback", () =>
    play(mode, async ({ client }) => {
      const locker = await client({ reentrant: true });
      let hasRun = false;
      await failure(
        locker.using(KEY, { maxHoldMs: 600 }, async (lease) => {
          await aborted(lease.signal);
          expect(await failure(locker.using(KEY, () => (hasRun = true)))).toBeInstanceOf(LeaseLostError);
        }),
      );
      expect(hasRun).toBe(false);
    }));
});
