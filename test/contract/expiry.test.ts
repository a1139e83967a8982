/** Only real servers show that the scripts let a lock expire. test/scripted/modes checks when. */
import { expect } from "vitest";

import { inEachMode, MODES } from "../harness/modes.ts";

/** If a stall uses up the validity before a grant, `acquire` asks again. */
const SHORT_LIVED = { ttlMs: 1_500, nodeTimeoutMs: 1_000, clockWindowMs: 200 };

inEachMode(
  MODES.map((mode) => ({ ...mode, options: () => SHORT_LIVED })),
  (test) => {
    test("the servers end a lock at its TTL, and a waiter gets it with a larger fence", async ({
      client,
      key,
    }) => {
      const [mine, theirs] = [await client(), await client()];
      const lease = await mine.acquire(key, { autoExtend: false });
      const next = await theirs.acquire(key);
      expect(lease.isHeld()).toBe(false);
      expect(next.fence).toBeGreaterThan(lease.fence);
      expect(await lease.release()).toMatchObject({ outcome: "expired" });
    });
  },
);
