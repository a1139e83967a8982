/** When a waiting call claims its keys, and for how long (Q9). */
import { expect, test } from "vitest";

import { type Claim, claimAfter, gathering, NO_CLAIM } from "../../../src/acquire/claim.ts";
import { READERS } from "../../../src/node/format/readers.ts";
import type { Denial } from "../../../src/quorum/contract.ts";

type Step = {
  why?: Denial["why"];
  heldNodeKeys?: string[];
  blocker?: string;
  at?: number;
  tookMs?: number;
  isNotified?: boolean;
  isRepeat?: boolean;
};

function after(...steps: Step[]): Claim {
  return steps.reduce((claim, { at = 1_000, tookMs = 2, isNotified = false, ...more }) => {
    const denial = { why: "held", heldNodeKeys: [], ...more } as unknown as Denial;
    return claimAfter(claim, denial, { tookMs, isNotified }, at);
  }, NO_CLAIM);
}

const overtaken = { isNotified: true };
const far = { tookMs: 80, isNotified: true };
const stale = { ...far, why: "stale" } as const;
const by = (blocker: string) => ({ ...overtaken, blocker });
const on = (keys: string) => keys.split("").map((key) => ({ ...overtaken, heldNodeKeys: [key] }));

test.each<[string, Step[], number]>([
  ["a near call that only waits for a holder", [{}, {}, {}], 0],
  ["a distant one", [{ tookMs: 80 }, { tookMs: 80 }], 0],
  ["one that sees holders come and go before its turn", [{ blocker: "a" }, { blocker: "b" }], 0],
  ["a call that was overtaken once", [by("a")], 0],
  ["one that three nodes notified of that release", [by("a"), by("a"), by("a")], 0],
  ["one that then met a reservation", [by("a"), by("eve#1++64")], 0],
  ["a call that was overtaken twice", [by("a"), by("b")], 30],
  ["one that readers overtook twice", [by(READERS), by(READERS)], 30],
  ["a reader that twice came after the other readers had left", [by("eve#1++"), by("eve#1++")], 30],
  ["one that lost two split votes", [{ why: "split" }, { why: "split" }, {}], 30],
  ["one whose second proposal was too old as well", [{ why: "stale", isRepeat: true }], 30],
  ["a distant call, by its slowest attempt", [far, overtaken], 225],
  ["a call that found too few nodes", [far, far, { why: "unreachable" }, { at: 3_249 }], 0],
  ["the same call ten reservations later", [far, far, { why: "unreachable" }, { at: 3_250 }], 225],
  ["a call that was STALE three times despite its claim", [stale, stale, stale, stale, stale], 225],
  ["a call that was STALE four times", [far, far, stale, stale, stale, stale, far], 0],
  ["a call for two busy keys, after five races", on("ababa"), 0],
  ["after six", on("ababab"), 30],
  ["after two more, despite its claim", on("abababab"), 0],
  ["after another six", on("ababababababab"), 30],
])("%s claims for the right time", (_, steps, ms) => {
  expect(after(...steps).ms).toBe(ms);
});

test.each<[string, Step[], string[], boolean]>([
  ["has waited for one key after another, and that one is released", on("ababab"), ["b"], true],
  ["has only ever waited for one key", on("aaaaaa"), ["a"], false],
  ["wakes by its timer, so the holder may stay", on("ababab"), [], false],
  ["hears of another key than the one that it waits for", on("ababab"), ["a"], false],
])("a call for several keys that %s claims them all: %#", (_, steps, freed, isGathering) => {
  expect(gathering(after(...steps), freed)).toMatchObject({ isGathering, ms: isGathering ? 230 : 30 });
});

test("it claims them all for one attempt, so no reservation is renewed", () => {
  const claim = gathering(after(...on("ababab")), ["b"]);
  const denial = { why: "held", heldNodeKeys: ["a"], roundTripMs: 2 } as unknown as Denial;
  const loss = { tookMs: 2, isNotified: true };
  expect(claimAfter(claim, denial, loss, 1_000)).toMatchObject({ isGathering: false, ms: 30 });
});
