/** When a waiting call claims its keys, and for how long (Q9). */
import { expect, test } from "vitest";

import { type Claim, claimAfter, gathering, NO_CLAIM } from "../../../src/acquire/claim.ts";
import type { Denial } from "../../../src/protocol/contract.ts";

/** An attempt of a call that began at 0. */
type Step = {
  why?: Denial["why"];
  heldNodeKeys?: string[];
  at?: number;
  tookMs?: number;
  isNotified?: boolean;
};

function after(...steps: Step[]): Claim {
  return steps.reduce(
    (claim, { why = "held", heldNodeKeys = [], at = 1_000, tookMs = 2, isNotified = false }) => {
      const denial = { why, heldNodeKeys, roundTripMs: tookMs } as unknown as Denial;
      return claimAfter(claim, denial, { tookMs, isNotified, waitedMs: at }, at);
    },
    NO_CLAIM,
  );
}

const overtaken = { isNotified: true };
const far = { tookMs: 80, isNotified: true };
const stale = { ...far, why: "stale" } as const;
const early = { ...stale, at: 100 };

test.each<[string, Step[], number]>([
  ["a near call that only waits for a holder", [{}, {}, {}], 0],
  ["a distant one", [{ tookMs: 80 }, { tookMs: 80 }], 0],
  ["a near call that was overtaken", [overtaken], 30],
  ["one that lost a split vote", [{ why: "split" }, {}], 30],
  ["one that has waited for less than six round trips and 50 ms", [{ ...overtaken, at: 61 }], 0],
  ["the same call 1 ms later", [{ ...overtaken, at: 61 }, { at: 62 }], 30],
  ["a distant call after 529 ms", [{ ...far, at: 529 }], 0],
  ["a distant call, by its slowest attempt", [far, {}], 225],
  ["a call that found too few nodes", [far, { why: "unreachable" }, { at: 3_249 }], 0],
  ["the same call ten reservations later", [far, { why: "unreachable" }, { at: 3_250 }], 225],
  ["a call that was STALE three times despite its claim", [far, stale, stale, stale], 225],
  ["a call that was STALE four times", [far, stale, stale, stale, stale, far], 0],
  ["a call that was STALE four times before it could claim", [early, early, early, early, stale], 225],
])("%s claims for the right time", (_, steps, ms) => {
  expect(after(...steps).ms).toBe(ms);
});

const on = (key: string) => ({ ...overtaken, heldNodeKeys: [key] });

test.each<[string, Step[], string[], boolean]>([
  ["has waited for one key after another, and that one is released", [on("a"), on("b")], ["b"], true],
  ["has only ever waited for one key", [on("a"), on("a")], ["a"], false],
  ["wakes by its timer, so the holder may stay", [on("a"), on("b")], [], false],
  ["hears of another key than the one that it waits for", [on("a"), on("b")], ["a"], false],
])("a call for several keys that %s claims them all: %#", (_, steps, freed, isGathering) => {
  expect(gathering(after(...steps), freed)).toMatchObject({ isGathering, ms: isGathering ? 230 : 30 });
});

test("it claims them all for one attempt, so no reservation is renewed", () => {
  const claim = gathering(after(on("a"), on("b")), ["b"]);
  const denial = { why: "held", heldNodeKeys: ["a"], roundTripMs: 2 } as unknown as Denial;
  const loss = { tookMs: 2, isNotified: true, waitedMs: 1_000 };
  expect(claimAfter(claim, denial, loss, 1_000)).toMatchObject({ isGathering: false, ms: 30 });
});
