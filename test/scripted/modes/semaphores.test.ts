/** Semaphore calls that wait, in every mode. */
import { describe, expect, test } from "vitest";

import { AcquireTimeoutError } from "../../../src/index.ts";
import { POOL } from "../../../lab/sim/semaphores.ts";
import { failure } from "../../harness/failure.ts";
import { AT_ONCE_MS, MODES, play } from "./play.ts";

describe.each(MODES)("$name", (mode) => {
  test("a waiter finds a released permit in any slot of a 60-permit semaphore", () =>
    play(mode, async ({ client, sleep }) => {
      const [mine, theirs] = [await client(), await client()];
      const [here, there] = [mine.semaphore(POOL, { permits: 60 }), theirs.semaphore(POOL, { permits: 60 })];
      const leases = await Promise.all(
        Array.from({ length: 60 }, () => here.acquire({ waitMs: 120_000, autoExtend: true })),
      );
      expect(new Set(leases.map(({ slot }) => slot)).size).toBe(60);
      for (const index of [3, 30, 59]) {
        const waiting = there.acquire({ waitMs: 120_000, autoExtend: true });
        await sleep(20);
        await leases[index]?.release();
        expect((await waiting).slot).toBe(leases[index]?.slot);
      }
    }));

  test("an aborted or timed-out semaphore call leaves no permit held", () =>
    play(mode, async ({ client, sleep }) => {
      const [mine, theirs] = [await client(), await client()];
      const [here, there] = [mine.semaphore(POOL, { permits: 2 }), theirs.semaphore(POOL, { permits: 2 })];
      const held = [await here.acquire(), await here.acquire()];
      const reason = new Error("enough");
      const giveUp = new AbortController();
      const waiting = [there.acquire({ signal: giveUp.signal }), there.acquire({ waitMs: 40 })];
      const outcomes = Promise.allSettled(waiting);
      await sleep(20);
      giveUp.abort(reason);
      expect(await outcomes).toMatchObject([{ reason }, { reason: { code: "ACQUIRE_TIMEOUT" } }]);
      await Promise.all(held.map((lease) => lease.release()));
      await sleep(AT_ONCE_MS);
      expect((await here.inspect()).free).toBe(2);
      expect(theirs.leases()).toEqual([]);
    }));

  test("a semaphore call times out after its waitMs", () =>
    play(mode, async ({ client, now }) => {
      const [mine, theirs] = [await client(), await client()];
      await mine.semaphore(POOL, { permits: 3 }).acquire({ permits: 3 });
      const began = now();
      const error = await failure(theirs.semaphore(POOL, { permits: 3 }).acquire({ waitMs: 50 }));
      expect(now() - began).toBeCloseTo(50, -1);
      expect(error).toBeInstanceOf(AcquireTimeoutError);
      expect(error.message).toContain(`"${POOL}" could not be acquired within`);
    }));
});
