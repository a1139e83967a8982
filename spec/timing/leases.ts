/** When a client has a lease, and until when (C1, C4, K1, K3, H1). The other models use `isValid` for all kinds of round. */
import type { Model } from "./terms.ts";

const ATTEMPT = { file: "protocol/attempt.ts", in: "attempt" };
const ADOPTION = { file: "protocol/adopt.ts", in: "adopt" };
const EXTENSION = { file: "protocol/extend.ts", in: "extend" };
const BATCH = { file: "protocol/extend-together.ts", in: "extendTogether" };
/** The code reads its clock before it awaits the votes, and afterwards. */
const CLOCK = { "clock.now()": ["sentClock", "repliedClock"] };

export const LEASES: Model = {
  title: "Leases",
  definitions: {
    "isHeld(clock, validUntil)": {
      file: "lease/lease-state.ts",
      in: "isHeld",
      where: {
        "this.clock.now()": "clock",
        "this.lock.validUntil": "validUntil",
        "this.acquiredAt": "anyAcquiredAt",
        "this.#limits": "{ maxHoldMs: anyMaxHold, reserveMs: Math.abs(anyReserve) }",
        "this.#loss": "undefined",
        "this.#hasEnded": "false",
      },
    },
    "acquiredUntil(sentClock, repliedClock, ttl)": {
      ...ATTEMPT,
      argument: ["Grant", 3],
      where: { ...CLOCK, "call.ttlMs": "ttl", rules: "options" },
    },
    "adoptedUntil(sentClock, repliedClock, ttl)": {
      ...ADOPTION,
      argument: ["Grant", 3],
      where: {
        "clock.now()": ["anyFirstClock", "anyEarlierClock", "sentClock", "repliedClock"],
        ttlMs: "ttl",
        rules: "options",
      },
    },
    "extensionT0(sentClock, repliedClock)": { ...EXTENSION, argument: ["Tally", 1], where: CLOCK },
    "batchT0(sentClock, repliedClock)": {
      ...BATCH,
      argument: ["Tally", 1],
      where: { ...CLOCK, "voters.nodes": "[]" },
    },
    "prolongedFrom(t0)": {
      file: "protocol/extend.ts",
      in: "renew",
      argument: ["prolong", 1],
      where: { "tally.votes": "[]", "tally.t0": "t0" },
    },
    "prolongedLateFrom(t0)": {
      file: "protocol/extend.ts",
      in: "renewLate",
      argument: ["prolong", 1],
      where: { "tally.t0": "t0" },
    },
    "countedFrom(t0)": "isLate ? prolongedLateFrom(t0) : prolongedFrom(t0)",
    /** Only what the extension adds: the old validity is that of an earlier round. */
    "prolongedUntil(t0, ttl)": {
      file: "protocol/extend.ts",
      in: "prolong",
      argument: ["lock.setValidity", 2],
      where: { t0: "t0", ttlMs: "ttl", "lock.validUntil": "-Infinity", "lock.context.rules": "options" },
    },
    /** The validity from an acquire, a handover, an adoption or an extension, alone or in a batch, whose votes come in time or late. */
    "validUntil(sentClock, repliedClock, ttl)": `
      isAcquire ? acquiredUntil(sentClock, repliedClock, ttl) :
      isAdoption ? adoptedUntil(sentClock, repliedClock, ttl) :
      prolongedUntil(countedFrom(isBatch ? batchT0(sentClock, repliedClock) : extensionT0(sentClock, repliedClock)), ttl)`,

    "acquireCounts(hasWon)": {
      ...ATTEMPT,
      reaches: "new Grant(",
      where: { tally: "{ won: hasWon }", "validUntil - clock.now() >= call.minValidityMs": "isLongEnough" },
    },
    "adoptionCounts(hasWon)": {
      ...ADOPTION,
      reaches: "new Grant(",
      where: { tally: "{ won: hasWon }", "leftMs > 0": "true", "leftMs >= minValidityMs": "isLongEnough" },
    },
    "extensionEnd(sentClock, repliedClock)": { ...EXTENSION, argument: ["renew", 3], where: CLOCK },
    "extensionCounts(hasWon, oldUntil, sentClock, repliedClock)": {
      file: "protocol/extend.ts",
      in: "renew",
      reaches: "prolong(",
      where: {
        "tally.votes": "[]",
        "tally.won": "hasWon",
        "lock.validUntil": "oldUntil",
        now: "extensionEnd(sentClock, repliedClock)",
      },
    },
    "lateExtensionCounts(grants, oldUntil, repliedClock)": {
      file: "protocol/extend.ts",
      in: "renewLate",
      reaches: "prolong(",
      where: {
        "tally.t0 <= lock.extendedAt": "false",
        "isGone(lock)": "false",
        "tally.grants()": "grants",
        "tally.votes.length": "N",
        "lock.context.clock.now()": "repliedClock",
        "lock.validUntil": "oldUntil",
        "lock.lease.isOpenAt(now) === false": "false",
      },
    },
    acquireTtl: { ...ATTEMPT, argument: ["Acquire", 2], where: { "call.ttlMs": "roundTtl" } },
    adoptionTtl: { ...ADOPTION, argument: ["extendRequest", 1], where: { ttlMs: "roundTtl" } },
    extensionTtl: { ...EXTENSION, argument: ["extendRequest", 1], where: { ttlMs: "roundTtl" } },
    renewedTtl: { ...EXTENSION, argument: ["renew", 2], where: { ttlMs: "roundTtl" } },
    defaultDrift: { file: "clock/validity.ts", assigns: "DRIFT_FACTOR" },
  },
  claims: [
    {
      title: "C3, H1: only a round that has won gives a lease or extends one",
      given: {
        "the round counts":
          "acquireCounts(hasWon) || adoptionCounts(hasWon) || extensionCounts(hasWon, oldUntil, sentClock, repliedClock)",
      },
      proves: "hasWon",
    },
    {
      title: "K3: an extension counts only if its replies come within the old validity",
      given: { "it counts": "extensionCounts(true, oldUntil, sentClock, repliedClock)" },
      proves: "repliedClock < oldUntil",
    },
    {
      title: "K3: late votes count only from a majority, and within the old validity",
      given: { "they count": "lateExtensionCounts(grants, oldUntil, repliedClock)" },
      proves: "2 * grants > N && repliedClock < oldUntil",
    },
    {
      title: "C4: a request has the TTL from which its validity is computed",
      given: {
        "it is the TTL of a round":
          "someTtl == acquireTtl || someTtl == adoptionTtl || someTtl == extensionTtl",
      },
      proves: "someTtl == roundTtl && renewedTtl == roundTtl",
    },
    {
      title: "K1: a lease isn't held once its validity has ended",
      given: { "it is held": "isHeld(clock, until)" },
      proves: "clock < until",
    },
    {
      title: "C4: the default of ρ covers chrony's fastest slew",
      given: { "chrony slews by at most a twelfth": "slew <= 1 / 12" },
      proves: "slew < defaultDrift",
    },
  ],
};
