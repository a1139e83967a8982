/** The models follow the source: each of these changes to its text gives a counterexample, and one that they can't follow is an error. */
import { expect, test } from "vitest";

import { CLAIMS, isRefuted, negationOf } from "./models.ts";

const UNCHANGED = CLAIMS.map((claim) => ({ claim, ...negationOf(claim) }));

async function isNoticed(file: string, find: string, replace: string): Promise<boolean> {
  const change = { file, find, replace };
  for (const { claim, formula, files } of UNCHANGED) {
    const isAffected = files.has(file) && negationOf(claim, { change }).formula.text !== formula.text;
    if (isAffected && (await isRefuted(claim, { change }))) return true;
  }
  return false;
}

test.each([
  ["clock/validity.ts", "MARGIN_WINDOWS = 3", "MARGIN_WINDOWS = 2.99"],
  ["clock/validity.ts", "EXPIRY_GRID_MS = 2", "EXPIRY_GRID_MS = 0"],
  ["clock/validity.ts", "UNSLEWED = 0.01", "UNSLEWED = 0.009"],
  ["clock/validity.ts", "Math.max(slew, steps)", "Math.min(slew, steps)"],
  ["clock/validity.ts", "+ 2 * rules.clockWindowMs", "+ rules.clockWindowMs"],
  [
    "clock/validity.ts",
    "clockWindowMs > 0 ? clockWindowMs : 1_000",
    "clockWindowMs > 0 ? 2 * clockWindowMs : 1_000",
  ],
  ["clock/validity.ts", "us <= first + windowUs", "us <= first + 2 * windowUs"],
  ["clock/node-time.ts", "WITNESS_WINDOWS = 2", "WITNESS_WINDOWS = 3"],
  ["clock/node-time.ts", "WITNESS_MS = 1_000", "WITNESS_MS = 2_000"],
  ["clock/node-time.ts", "node.askedAt = askedAt", "node.askedAt = answeredAt"],
  ["clock/node-time.ts", "(now - heardAt)", "(now - askedAt)"],
  [
    "fleet/guard/incarnation-watch.ts",
    "Math.max(this.#longestWantedMs, provisionalMs)",
    "this.#longestWantedMs",
  ],
  ["node/quorum.ts", "Math.floor(size / 2) + 1", "Math.ceil(size / 2)"],
  ["protocol/tally.ts", "agreeing(timesUs, clockWindowMs)", "agreeing(timesUs, 0)"],
  ["protocol/tally.ts", "agreeing(ofVotersUs, clockWindowMs)", "agreeing(ofVotersUs, 0)"],
  ["protocol/tally.ts", "all === this.votes.length", "all >= this.votes.length - 1"],
  ["fleet/guard/admission-rules.ts", "nodes % 2 === 1 && ", ""],
  ["fleet/guard/admission-rules.ts", " && !hasFailedOver", ""],
  ["fleet/guard/node-guard.ts", "{ ...vote, quarantine: refusal }", "{ ...vote, quarantine: undefined }"],
  ["fleet/guard/node-guard.ts", " && request.isTopUp === true", ""],
  ["protocol/attempt.ts", "t0 + validityMs(", "clock.now() + validityMs("],
  ["protocol/extend.ts", "if (!tally.won || now >= lock.validUntil)", "if (!tally.won)"],
  [
    "protocol/extend.ts",
    "standings.countsFromUs());\n  await voters.poll(tally, extensionPoll(rules.nodeTimeoutMs, remainingMs));\n  lock.follow(tally, ttlMs);\n  const",
    "undefined);\n  await voters.poll(tally);\n  const",
  ],
  ["protocol/extend-together.ts", "validUntil: Math.min(...ends)", "validUntil: Math.max(...ends)"],
  ["protocol/adopt.ts", "lock.largestProposal > lock.fence", "lock.largestProposal < lock.fence"],
  [
    "fleet/guard/admission.ts",
    "nodeTime.confirming(index, clockWindowMs,",
    "nodeTime.confirming(index, 2 * clockWindowMs,",
  ],
  ["fleet/guard/admission.ts", "provisionalMs) + extraMs", "provisionalMs)"],
  ["fleet/guard/admission.ts", "watch.oldEnoughAt(extraMs)", "watch.oldEnoughAt(0)"],
  ["fleet/guard/admission-rules.ts", "Math.max(quarantineTtlMs, forgotTtlMs)", "quarantineTtlMs"],
  ["fleet/guard/incarnation-watch.ts", "isSame && known.extraMs === extraMs", "isSame"],
  ["fleet/guard/node-guard.ts", "validUntil >= status.extendsFrom", "validUntil + 500 >= status.extendsFrom"],
  ["fleet/guard/node-guard.ts", "covers(runId, session, now)", "covers(runId, session, now - 100)"],
  ["fleet/guard/node-guard.ts", "nowUs < fromUs", "nowUs < 0"],
  ["mandate/authority.ts", "MANDATE_MS * (1 - driftFactor)", "MANDATE_MS"],
  ["mandate/authority.ts", "MANDATE_MS = 2_000", "MANDATE_MS = 3_000"],
  ["mandate/mandate.ts", "askedAt = calledAt", "askedAt = this.#clock.now()"],
  ["mandate/mandate.ts", "terms.addressMoveMs / (1 - terms.driftFactor)", "terms.addressMoveMs"],
  ["mandate/mandate.ts", "return namedAfterMs + handOverMs", "return handOverMs"],
  ["node/wire/script-codec.ts", "silenceUs: terms.silenceMs * 1_000", "silenceUs: terms.silenceMs"],
  [
    "node/lua/vote.lua",
    "call.now_us < call.admission.votes_from_us",
    "call.now_ms > call.admission.votes_from_us",
  ],
  ["node/lua/vote.lua", "now_us + ARGV[CALL.leadUs]", "now_us + 2 * ARGV[CALL.leadUs]"],
  ["node/lua/store.lua", "end_ms >= call.now_ms and", "end_ms > call.now_ms and"],
  ["node/lua/acquire.lua", "math.max(fence, end_ms * 1000)", "math.max(fence, end_ms)"],
  ["node/lua/acquire.lua", "proposal <= largest_fence", "proposal < largest_fence"],
  ["node/lua/acquire.lua", " or proposal > call.proposal_max", ""],
  ["node/lua/fast-acquire.lua", "not is_plain or values[index]", "not is_plain"],
  ["node/lua/fast-extend.lua", " or old_end_text > end_text", ""],
  [
    "node/lua/admit.lua",
    "math.abs(ARGV[ADMIT.tauUs] - now_us) > window_us",
    "now_us - ARGV[ADMIT.tauUs] > window_us",
  ],
  ["node/lua/mandate.lua", " or incarnation == present", ""],
  ["node/lua/mandate.lua", "old_incarnation ~= present", "incarnation ~= present"],
  ["node/lua/mandate.lua", "window_us > 0 and", "window_us < 0 and"],
])("in %s, a claim fails if `%s` becomes `%s`", async (file, find, replace) => {
  expect(await isNoticed(file, find, replace)).toBe(true);
});

test("a stricter formula gives no counterexample", async () => {
  expect(await isNoticed("clock/node-time.ts", "WITNESS_WINDOWS = 2", "WITNESS_WINDOWS = 1")).toBe(false);
});

test.each([
  [
    "clock/validity.ts",
    "ttlMs - EXPIRY_GRID_MS",
    "ttlMs ** 1 - EXPIRY_GRID_MS",
    /validity.ts:\d+: .*the operator \*\* is unknown/,
  ],
  [
    "protocol/attempt.ts",
    "const t0 = clock.now()",
    "const t0 = clock.coarseNow()",
    /attempt.ts:\d+: can't translate/,
  ],
  ["protocol/extend.ts", "standings.noteTopUp(index, topUp.proposal);", "", /extend.ts has 0 places/],
  [
    "node/lua/acquire.lua",
    "-- N7: fences only grow.",
    "while true do end",
    /acquire.lua:\d+: can't translate this statement/,
  ],
])("in %s, it is an error if `%s` becomes `%s`", async (file, find, replace, message) => {
  await expect(isNoticed(file, find, replace)).rejects.toThrow(message);
});
