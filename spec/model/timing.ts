/**
 * The timing proofs, for all times, TTLs, windows, drifts and numbers of servers. ../README.md has the notation.
 * Alice and Bob each have a round that has won. Server i has a vote in both, and serves Alice first.
 */
import type { Definitions } from "../solver/translate.ts";
import type { Claim } from "./terms.ts";

/** What the options accept. */
export const OPTIONS =
  "0 <= rho && rho <= 0.25 && W >= 0 && H > 0 && N >= 1 && implies(N < 2, N == 1 && W == 0)";

/** The assumptions about clocks. They don't come from the source, so a change there can't weaken them. */
const ASSUMED: Definitions = {
  "implies(a, b)": "!a || b",
  "isRight(now, at)": "Math.abs(now - at) <= W / 2",
  "keepsPace(fromAt, fromClock, toAt, toClock)":
    "implies(fromAt <= toAt, toClock - fromClock >= (1 - (W > 0 ? Math.min(rho, 0.01) : rho)) * (toAt - fromAt))",
  "keepsUp(fromAt, fromClock, toAt, toClock, slow)":
    "implies(fromAt <= toAt, toClock - fromClock >= (1 - slow) * (toAt - fromAt))",
  /** T3. The models check that the script refuses a rival until then, or raises its mark to it. */
  "relied(now, ttl)": "now + Math.min(ttl, H)",
};

/** The rules, with times in ms. */
export const DEFINITIONS: Definitions = {
  ...ASSUMED,
  terms: "{ servers: N, driftFactor: rho, clockWindowMs: W, horizonMs: H, isGuarded: true }",
  quorum: { in: "quorumOf(servers)", where: { servers: "N" } },
  leadUs: { in: "leadUs(given)", where: { given: "terms" } },
  "validity(ttl)": { in: "validityMs(ttlMs, given)", where: { ttlMs: "ttl", given: "terms" } },
  "fits(now, mark, earliest)": {
    in: "fits(nowUs, markUs, earliestUs, given)",
    where: { nowUs: "1000 * now", markUs: "1000 * mark", earliestUs: "1000 * earliest", given: "terms" },
  },
  "isYoung(now, date)": {
    in: "isQuarantined(nowUs, dateUs, given)",
    where: { nowUs: "1000 * now", dateUs: "1000 * date", given: "terms" },
  },
  mandate: { in: "mandateMs(given)", where: { given: "terms" } },
  briefMandate: { in: "briefMandateMs(given)", where: { given: "terms" } },
  briefHandOver: { in: "briefHandOverMs(given)", where: { given: "terms" } },
  "handOver(move)": { in: "handOverMs(moveMs, given)", where: { moveMs: "move", given: "terms" } },
  "isContested(until, valid)": {
    in: "isContested(contestedUntil, validUntil)",
    where: { contestedUntil: "until", validUntil: "valid" },
  },
  "fenceUs(earliest, mark)": {
    in: "fenceOf(earliestUs, markUs)",
    where: { earliestUs: "1000 * earliest", markUs: "1000 * mark" },
  },
};

/** Alice sends her round at `aSentAt`. It has i's vote of the time `aNow`, beside one from a right clock that was read at `gAt`. */
const ALICE = {
  "Alice's round has a vote from a right clock": "isRight(gNow, gAt)",
  "which follows her request": "aSentAt <= gAt",
  "that vote fits": "fits(gNow, gMark, aEarliest)",
  "and so does i's": "fits(aNow, aMark, aEarliest)",
};

/** Bob has his lease at `T`, with i's vote of the time `bNow` and the mark `bMark`. */
const BOB = {
  "Bob's round has a vote from a right clock": "isRight(hNow, hAt)",
  "which precedes his lease": "hAt <= T",
  "that vote fits his round": "fits(hNow, hMark, bEarliest)",
  "and i's does too": "fits(bNow, bMark, bEarliest)",
};

const ALICES_CLOCK = {
  "Alice's clock keeps pace": "keepsPace(aSentAt, aSentClock, T, TClock)",
  "her round gives her a lease": "validity(aTtl) > 0",
};

/** C7. Of q readings that were taken after the loss, one is right, and the date is the largest of them. */
const DATED = {
  "i loses its data after Alice's request": "aSentAt <= readAt",
  "a right clock is read after that": "isRight(readNow, readAt)",
  "the date is no earlier": "date >= readNow",
  "i votes for Bob after its quarantine": "!isYoung(bNow, date)",
};

const ONE_HOLDER = "aSentAt <= T && TClock >= aSentClock + validity(aTtl)";

export const CLAIMS: readonly Claim[] = [
  { title: "C2: two quorums share a server", given: {}, proves: "2 * quorum > N" },
  {
    title: "C1, C2: while i keeps its data, Bob's lease begins after Alice's validity",
    given: {
      "there is a window": "W > 0",
      ...ALICE,
      ...BOB,
      ...ALICES_CLOCK,
      "her entry has ended by i's clock, or has raised i's mark":
        "Math.max(bNow, bMark) >= relied(aNow, aTtl)",
    },
    proves: ONE_HOLDER,
  },
  {
    title:
      "C1: so it does without a window, where the clocks are right and the plain key may expire on its grid",
    given: {
      "i votes after her request": "aSentAt <= aNow",
      "and for Bob before his lease": "bNow <= T",
      ...ALICES_CLOCK,
      "her lock has ended": "bNow >= relied(aNow, aTtl) - 1",
    },
    proves: ONE_HOLDER,
  },
  {
    title: "C3, C7: after a data loss, Bob's lease begins after Alice's validity",
    given: { "there is a window": "W > 0", ...DATED, ...BOB, ...ALICES_CLOCK },
    proves: ONE_HOLDER,
  },
  {
    title: "C3: so it does without a window",
    given: {
      "i loses its data after Alice's request": "aSentAt <= date",
      "i votes for Bob after its quarantine": "!isYoung(bNow, date)",
      "and before his lease": "bNow <= T",
      "Alice's clock keeps pace": ALICES_CLOCK["Alice's clock keeps pace"],
    },
    proves: ONE_HOLDER,
  },
  {
    title: "M1, M2: a round that counts on the old primary begins within its successor's hand-over",
    given: {
      "her question is early enough to be confirmed": "askedAt <= namedAt + move && move >= 0",
      "her mandate covers her request": "aSentClock <= askedClock + mandate",
      "her clock keeps up until then":
        "keepsUp(askedAt, askedClock, lateAt, lateClock, rho) && lateAt == Math.max(namedAt + handOver(move), askedAt)",
    },
    proves: "aSentClock <= lateClock",
  },
  {
    title: "M2: a quarantine from the end of the hand-over covers a round that began by then",
    given: {
      "there is a window": "W > 0",
      "a right clock is read after the mandate": "isRight(readNow, readAt) && namedAt <= readAt",
      "the date is no earlier": "date >= readNow",
      "her round begins within the hand-over": "aSentAt <= namedAt + handOver(move)",
      "i votes for Bob after its quarantine": "!isYoung(bNow, date + handOver(move))",
      ...BOB,
      ...ALICES_CLOCK,
    },
    proves: ONE_HOLDER,
  },
  {
    title: "M5: after a move that the new server can't see, Bob's lease begins after Alice's validity",
    given: {
      "her question comes before the new server is read": "askedAt <= readAt",
      "her mandate covers her request": "aSentClock <= askedClock + briefMandate",
      "her clock isn't being slewed": "keepsUp(askedAt, askedClock, T, TClock, Math.min(rho, 0.01))",
      "the date is no earlier than a right clock": "isRight(readNow, readAt) && date >= readNow",
      "i votes for Bob after its quarantine": "!isYoung(bNow, date + briefHandOver)",
      "his round has an earlier vote from a right clock": "isRight(hNow, hAt) && hAt <= T",
      "her round gives her a lease": "validity(aTtl) > 0",
      "the two votes lie within a window": "bNow <= hNow + W",
    },
    proves: "TClock >= aSentClock + validity(aTtl)",
  },
  {
    title: "M5: a brief mandate is no longer than one that a successor waits out",
    given: {},
    proves: "briefMandate <= mandate",
  },
  {
    title:
      "M3: a lease that goes on at a successor has its lock on the old primary until the last mandate there ends",
    given: {
      "the old primary grants her after her request": "aSentAt <= aNow && aSentAt <= seenAt",
      "it keeps her lock for its TTL": "freeAt >= aNow + aTtl && aTtl > 0",
      "her clock keeps up": "keepsUp(aSentAt, aSentClock, seenAt, seenClock, rho)",
      "that much of the hand-over is left when she sees the successor": "left >= 0",
      "her vote there counts": "!isContested(seenClock + left, aSentClock + validity(aTtl))",
    },
    proves: "seenAt + left <= freeAt",
  },
  {
    title:
      "C2: without a window, a mark that counts is at most 1 s ahead, and with one at most that window, rounded up to 1 µs",
    given: { "it is a quorum": "N > 1", "the vote fits": "fits(now, mark, earliest)" },
    proves: "W > 0 ? 1000 * mark < 1000 * (now + W) + 1 : mark <= now + 1000",
  },
  {
    title: "C2: a lone server's vote always fits, so no step of its clock stops it",
    given: { "it is alone": "N == 1" },
    proves: "fits(now, mark, now)",
  },
  {
    title: "C2: a mark that is no further ahead fits, so clocks within the window stop no lock",
    given: { "it is that close": "mark <= now + (W > 0 ? W : 1000)" },
    proves: "fits(now, mark, now)",
  },
  {
    title: "C4, T4: Bob's fence exceeds that of every lock that has left i",
    given: {
      "the mark is at least her fence": "1000 * bMark >= aFenceUs",
      "it is one of his marks": "largestMark >= bMark",
    },
    proves: "fenceUs(bEarliest, largestMark) > aFenceUs",
  },
  {
    title: "C4, T7: on a quorum, no fence exceeds the bound in its entries",
    given: {
      "it is a quorum": "N > 1",
      "i's vote fits": "fits(aNow, aMark, aEarliest)",
      "and so does the one with the largest mark": "fits(otherNow, largestMark, aEarliest)",
    },
    proves: "fenceUs(aEarliest, largestMark) <= 1000 * aNow + leadUs + 1",
  },
  {
    title: "C4, C7: after a data loss, Bob's fence exceeds Alice's",
    given: {
      "there is a window": "W > 0",
      "Alice's round has a vote from a right clock": "isRight(gNow, gAt)",
      "that vote fits": "fits(gNow, gMark, aEarliest)",
      "and so does the one with the largest mark": "fits(otherNow, aLargestMark, aEarliest)",
      "she reads it within her validity": "gClock < aSentClock + validity(aTtl) && validity(aTtl) > 0",
      "her clock keeps pace": "keepsPace(aSentAt, aSentClock, gAt, gClock) && aSentAt <= gAt",
      ...DATED,
      "that vote fits his round": "fits(bNow, bMark, bEarliest)",
    },
    proves: "fenceUs(bEarliest, bLargestMark) > fenceUs(aEarliest, aLargestMark)",
  },
];
