/** The models follow the source: each of these changes to it gives a counterexample, and one that they can't follow is an error. */
import { expect, test } from "vitest";

import { type Change, changedFile } from "../solver/source.ts";
import { CLAIMS, isRefuted, negationOf } from "./models.ts";

const UNCHANGED = CLAIMS.map((claim) => ({ claim, ...negationOf(claim) }));

async function isNoticed(...change: Change): Promise<boolean> {
  const changed = changedFile(change);
  for (const { claim, formula, files } of UNCHANGED) {
    const isAffected =
      files.has(changed.path) && negationOf(claim, { changed }).formula.text !== formula.text;
    if (isAffected && (await isRefuted(claim, { changed }))) return true;
  }
  return false;
}

test.each([
  ["MARGIN_WINDOWS", "2.99"],
  ["EXPIRY_GRID_MS", "0"],
  ["UNSLEWED", "0.009"],
  ["CONFIRMING_WINDOWS", "3"],
  ["CONFIRMING_MS", "2_000"],
  ["FORGOTTEN_LEAD_US", "900_000"],
  ["MANDATE_MS", "3_000"],
])("a claim fails if %s becomes %s", async (constant, value) => {
  expect(await isNoticed(constant, "it", value)).toBe(true);
});

test.each<Change>([
  ["validityMs", "Math.max", "Math.min"],
  ["quarantineMs", "2 * _window", "_window"],
  ["leadMs", "_ ? it : _", "2 * it"],
  ["agreeing", "_ <= _ + it", "2 * it"],
  ["NodeTime.observe(index, nodeUs, askedAt, answeredAt)", "_.askedAt = it", "answeredAt"],
  ["confirmsTau", "it ? _ : _", "true"],
  ["confirmsTau", "_age <= CONFIRMING_MS * _ + _", "true"],
  ["guessFrom", "Math.max", "Math.min"],
  ["IncarnationWatch.quarantineMs(wantedMs, provisionalMs)", "Math.max(_longest, provisionalMs)", "_longest"],
  ["quorumOf", "Math.floor(_half) + 1", "Math.ceil(_half)"],
  ["Tally.grants", "agreeing(this.#votes.map(), it)", "0"],
  ["Tally.grants", "agreeing(this.#votes.map().map(), it)", "0"],
  ["Tally.grants", "_all === this.#votes.length", "_all >= this.#votes.length - 1"],
  ["extendsInQuarantine", "_ % 2 === 1", "true"],
  ["extendsInQuarantine(nodes, terms, hasFailedOver)", "!hasFailedOver", "true"],
  ["NodeGuard.extendInQuarantine", "{ quarantine: it }", "undefined"],
  ["continuesLease", "_.isTopUp === true", "true"],
  ["attempt(context)", "it + reliableMs()", "context.clock.now()"],
  ["counts(lock, tally, now)", "now < lock.validUntil", "true"],
  ["reliableMs", "Math.min", "Math.max"],
  ["vouches", "_.quarantine === undefined", "true"],
  ["reclaimRequest", "_ ? it : 0", "0"],
  ["VoteChecks.#confirmed", "_.some(_.acquires) ? it : _", "0"],
  ["extend", "_.countsFromUs()", "undefined"],
  ["repeat", "new Tally(_, _, _, _, it)", "undefined"],
  ["repeat", "renewLate(_, _, it)", "2 * it"],
  ["extendTogether", "{ validUntil: it() }", "Math.max"],
  ["adopt", "_a.largestProposal > _b.fence", "_a.largestProposal < _b.fence"],
  ["Admission.#clockAgrees", "_.confirming(_, it)", "2 * it"],
  ["periodOf(watch, marker, ownMs)", "ownMs + it", "0"],
  ["periodOf", "extendsInQuarantine() ? _.oldEnoughAt(it) : _", "0"],
  ["periodOf", "_.declared === 'init'", "true"],
  ["quarantineOf", "Math.max(_own, _forgotten)", "_own"],
  ["IncarnationWatch.accept", "_.extraMs === _", "true"],
  ["NodeGuard.#outlastsOtherMandates", "it >= _.extendsFrom", "it + 500"],
  ["VoteChecks.#mandateFault", "_.covers(_, _, it)", "it - 100"],
  ["NodeGuard.#call(requests, head, fromUs)", "_nowUs < fromUs", "_nowUs < 0"],
  ["mandateEnd", "MANDATE_MS * it", "1"],
  ["Mandate.renew", "_.askedAt ?? it", "this.#clock.now()"],
  ["handOverMs", "_move / (1 - _.driftFactor)", "_move"],
  ["Mandate.extraQuarantineMs", "it + handOverMs()", "0"],
  ["readMarker(read, clock)", "{ reply: _, answeredAt: it }", "clock.coarseNow()"],
  ["SlotGuard.expectMarker", "{ answeredAt: it }", "this.#clock.coarseNow()"],
  ["isOver(period, nowUs, at)", "at >= _", "true"],
  ["isOver(period, nowUs, at)", "nowUs >= _ + _ * it", "1"],
  ["SlotGuard.vote", "isOver", "() => true"],
  ["SlotGuard.#call", "_.incarnation === _.incarnation", "true"],
  ["SlotGuard.#judge", "_.extraQuarantineMs()", "0"],
  ["SlotGuard.#judge", "recordedTtlMs()", "0"],
  ["SlotGuard.#accept", "_.forgotTtlMs ?? it", "0"],
  ["SlotGuard.#accept", "_.quarantineOf(it)", "0"],
  ["SlotGuard.#accept", "_.recordedQuarantineMs(it)", "true"],
  ["SlotGuard.#accept", "this.watch.accept(_, it)", "it + 1_000"],
  ["NodeGuard.anySlotHead", "_ + MANDATE_MS", "1"],
  ["SlotGuard.#checksOf", "_.some(_.acquires) ? it : _", "this.#clock.coarseNow()"],
  ["SlotGuard.#checksOf", "_.some(_.acquires) ? _ : it", "it - 100"],
  ["SlotGuard.#checksOf", "_ === _.session", "true"],
  ["SlotGuard.#checksOf", "_answer(it ? _ : withoutLocks())", "true"],
  ["SlotGuard.#covers", "mandateEnd(_, it)", "0"],
  ["outlastsMandates", "_ >= it", "it - 500"],
  ["SlotGuard.extendInQuarantine", "this.#call(_, _, _, it)", "() => true"],
  ["SlotGuard.extendInQuarantine", "continuesLease()", "true"],
  ["SlotGuard.extendInQuarantine", "{ quarantine: it }", "undefined"],
  ["SlotGuard.keyByKey", "outlastsMandates()", "true"],
  ["callHead", "{ silenceUs: _ * it }", "1"],
  ["lua:VOTE", "_now < _end and STATUS.quarantined", "false"],
  ["lua:VOTE", "ARGV[CALL.leadUs]", "2 * ARGV[CALL.leadUs]"],
  ["lua:holder_of", "_end >= _call.now_ms", "_end > _call.now_ms"],
  ["lua:examine_keys", "math.max(_, _ * it)", "1"],
  ["lua:grant", "_proposal <= _fence", "_proposal < _fence"],
  ["lua:grant", "_ > _.proposal_max", "false"],
  ["lua:grant", "_.floor", "0"],
  ["lua:prolong", "_old > _.now_ms + _ttl", "false"],
  ["lua:floor_for", "_end * 1000 + FORGOTTEN_LEAD_US", "_end * 1000"],
  ["lua:floor_for", "math.max", "math.min"],
  ["lua:floor_for", "_lock == _holder", "true"],
  ["lua:FORGET", "_ > math.max()", "false"],
  ["lua:FORGET", "_marker[MARKER.floor] = it", "0"],
  ["lua:ADMIT", "math.abs(_tau - _now)", "_now - _tau"],
  ["lua:MANDATE", "ARGV[1] == _", "false"],
  ["lua:MANDATE", "not _ or it ~= _ or _", "ARGV[1]"],
  ["lua:MANDATE", "_window > 0", "_window < 0"],
])("in %s, a claim fails if `%s` becomes `%s`", async (...change) => {
  expect(await isNoticed(...change)).toBe(true);
});

test("a stricter formula gives no counterexample", async () => {
  expect(await isNoticed("CONFIRMING_WINDOWS", "it", "1")).toBe(false);
});

test.each<readonly [...Change, RegExp]>([
  ["validityMs", "it - EXPIRY_GRID_MS", "it ** 1", /\.ts:\d+: .*the operator \*\* is unknown/],
  ["attempt(context)", "it + reliableMs()", "context.clock.coarseNow()", /\.ts:\d+: can't translate/],
  ["withTopUps", "_.noteTopUp()", "", /withTopUps has 0 places/],
  ["lua:acquire", "_.claim()", "while true do end", /\.lua:\d+: can't translate this statement/],
])("in %s, it is an error if `%s` becomes `%s`", async (signature, pattern, replacement, message) => {
  await expect(isNoticed(signature, pattern, replacement)).rejects.toThrow(message);
});
