/** When a client has a lease, and until when (C1, C4, K1, K3, H1). The other models use `isValid` for all kinds of round. */
import type { Model } from "./terms.ts";

const ATTEMPT = { in: "attempt(context, call)" };
const ADOPTION = { in: "adopt(context, detached, ttlMs, minValidityMs)" };
const EXTENSION = { in: "extend" };
const BATCH = { in: "extendTogether" };
/** The code reads its clock before it awaits the votes, and afterwards. */
const CLOCK = { "_.clock.now()": ["sentClock", "repliedClock"] };
const CAPPED_TTL = { "Math.min(_wanted, _.maxTtlMs)": "roundTtl" };

export const LEASES: Model = {
  title: "Leases",
  definitions: {
    "isHeld(clock, validUntil)": {
      in: "LeaseState.isHeld",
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
      value: "new Grant(_, _, _, it)",
      where: { ...CLOCK, "call.ttlMs": "ttl", "context.rules": "options" },
    },
    "adoptedUntil(sentClock, repliedClock, ttl)": {
      ...ADOPTION,
      value: "new Grant(_, _, _, it)",
      where: {
        "_.clock.now()": ["anyFirstClock", "anyEarlierClock", "sentClock", "repliedClock"],
        ttlMs: "ttl",
        "context.rules": "options",
      },
    },
    "extensionT0(sentClock, repliedClock)": { ...EXTENSION, value: "new Tally(_, it)", where: CLOCK },
    "batchT0(sentClock, repliedClock)": {
      ...BATCH,
      value: "new Tally(_, it)",
      where: { ...CLOCK, "_.voters.nodes": "[]" },
    },
    "prolongedFrom(t0)": {
      in: "renew(lock, tally, ttlMs, now)",
      value: "prolong(_, it)",
      where: { "tally.votes": "[]", "tally.t0": "t0" },
    },
    "prolongedLateFrom(t0)": {
      in: "renewLate(lock, tally)",
      value: "prolong(_, it)",
      where: { "tally.t0": "t0" },
    },
    "countedFrom(t0)": "isLate ? prolongedLateFrom(t0) : prolongedFrom(t0)",
    /** Only what the extension adds: the old validity is that of an earlier round. */
    "prolongedUntil(t0, ttl)": {
      in: "prolong(lock, t0, ttlMs)",
      value: "lock.setValidity(_, _, it)",
      where: { t0: "t0", ttlMs: "ttl", "lock.validUntil": "-Infinity", "lock.context.rules": "options" },
    },
    /** The validity from an acquire, a handover, an adoption or an extension, alone or in a batch, whose votes come in time or late. */
    "validUntil(sentClock, repliedClock, ttl)": `
      isAcquire ? acquiredUntil(sentClock, repliedClock, ttl) :
      isAdoption ? adoptedUntil(sentClock, repliedClock, ttl) :
      prolongedUntil(countedFrom(isBatch ? batchT0(sentClock, repliedClock) : extensionT0(sentClock, repliedClock)), ttl)`,

    "acquireCounts(hasWon)": {
      ...ATTEMPT,
      reaches: "new Grant()",
      where: {
        "new Tally()": "{ won: hasWon }",
        "_validUntil - _.clock.now() >= call.minValidityMs": "isLongEnough",
      },
    },
    "adoptionCounts(hasWon)": {
      ...ADOPTION,
      reaches: "new Grant()",
      where: {
        "new Tally()": "{ won: hasWon }",
        "_validUntil - _.clock.now() > 0": "true",
        "_leftMs >= minValidityMs": "isLongEnough",
      },
    },
    "extensionEnd(sentClock, repliedClock)": { ...EXTENSION, value: "renew(_, _, _, it)", where: CLOCK },
    "extensionCounts(hasWon, oldUntil, sentClock, repliedClock)": {
      in: "renew(lock, tally, ttlMs, now)",
      reaches: "prolong()",
      where: {
        "tally.votes": "[]",
        "tally.won": "hasWon",
        "lock.validUntil": "oldUntil",
        now: "extensionEnd(sentClock, repliedClock)",
      },
    },
    "lateExtensionCounts(grants, oldUntil, repliedClock)": {
      in: "renewLate(lock, tally)",
      reaches: "prolong()",
      where: {
        "tally.t0 <= lock.extendedAt": "false",
        "isGone(lock)": "false",
        "tally.grants()": "grants",
        "tally.votes.length": "N",
        "lock.context.clock.now()": "repliedClock",
        "lock.validUntil": "oldUntil",
        "lock.lease.isOpenAt(_now) === false": "false",
      },
    },
    acquireTtl: { ...ATTEMPT, value: "new Acquire(_, _, it)", where: { "call.ttlMs": "roundTtl" } },
    adoptionTtl: { ...ADOPTION, value: "extendRequest(_, it)", where: { ttlMs: "roundTtl" } },
    extensionTtl: { ...EXTENSION, value: "extendRequest(_, it)", where: CAPPED_TTL },
    renewedTtl: { ...EXTENSION, value: "renew(_, _, it)", where: CAPPED_TTL },
    defaultDrift: { in: "DRIFT_FACTOR" },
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
