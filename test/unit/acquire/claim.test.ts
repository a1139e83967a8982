/** When a waiting call claims its keys, and for how long (Q9). */
import { expect, test } from "vitest";

import { Claim, type Loss, RecentClaims } from "../../../src/acquire/claim.ts";
import type { Denial } from "../../../src/protocol/contract.ts";

type Step = Partial<Loss> & { why?: Denial["why"]; heldNodeKeys?: string[]; at?: number };

function after(...steps: Step[]): Claim {
  const claim = new Claim();
  for (const { why = "held", heldNodeKeys = [], at = 0, ...loss } of steps) {
    const usual = { tookMs: 2, wasQueued: false, wasNotified: false, isSpare: false };
    claim.noteDenial({ why, heldNodeKeys } as unknown as Denial, { ...usual, ...loss }, at);
  }
  return claim;
}

const queued = { wasQueued: true };
const far = { tookMs: 80 };
const stale = { ...far, why: "stale" } as const;
const overtaken = { isSpare: true, wasNotified: true };

test.each<[string, Step[], number]>([
  ["a near call that hasn't been queued", [{}, {}], 0],
  ["a queued near call that has lost one race", [{}, queued, queued, { ...queued, wasNotified: true }], 0],
  ["a queued near call that has lost two", [{ why: "split" }, { ...queued, wasNotified: true }], 30],
  ["a near call after three lost attempts", [{}, {}, {}], 30],
  ["a distant call, by its slowest attempt", [far, {}], 225],
  ["a distant spare bid that has lost no race", [{ ...far, isSpare: true }], 0],
  ["a distant spare bid that has lost one", [{ ...far, ...overtaken }], 225],
  ["a near spare bid that has lost two", [{ isSpare: true }, overtaken, overtaken], 0],
  ["a near spare bid that has lost three", [overtaken, overtaken, overtaken], 30],
  ["a call that found too few nodes", [far, { why: "unreachable" }, { at: 2_249 }], 0],
  ["the same call ten reservations later", [far, { why: "unreachable" }, { at: 2_250 }], 225],
  ["a call that was STALE three times", [stale, stale, stale], 225],
  ["a call that was STALE four times", [stale, stale, stale, stale, far], 0],
])("%s claims for the right time", (_, steps, ms) => {
  expect(after(...steps).ms).toBe(ms);
});

test("a call claims all its keys once it was blocked on different ones, each time for twice as long", () => {
  const on = (key: string, at: number) => ({ heldNodeKeys: [key], tookMs: 6, at });
  const first = [on("a", 0), on("b", 0)];
  const second = [...first, on("a", 1_000)];
  const runs = [[on("a", 0), on("a", 0)], first, [...first, on("b", 400)], [...second, on("a", 1_400)]];
  expect(runs.map((steps) => after(...steps).isGathering)).toEqual([false, true, false, true]);
  expect(after(...first).renewalMs).toBeCloseTo(128 / 3);
});

test("a distant locker's next calls claim from their start, for 5 s", () => {
  const recent = new RecentClaims();
  recent.note(["near"], 19, 0);
  recent.note(["far"], 80, 0);
  expect([recent.has(["near"]), recent.claimFor(["far"], 4_999)?.ms]).toEqual([false, 225]);
  expect([recent.claimFor(["far"], 5_000), recent.has(["far"])]).toEqual([undefined, false]);
});
