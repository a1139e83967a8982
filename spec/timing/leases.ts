/** When a client has a lease, and until when (C1, C4, K1, K3, K13, E6, H1). The other models use `promisedUntil` for all kinds of round. */
import type { Model } from "./terms.ts";

const ATTEMPT = { in: "attempt(context, call)" };
const ADOPTION = { in: "adopt(context, detached, ttlMs, minValidityMs)" };
const EXTENSION = { in: "extend" };
const BATCH = { in: "extendTogether" };
/** The code reads its clock before it awaits the votes, and afterwards. */
const CLOCK = { "_.clock.now()": ["sentClock", "repliedClock"] };
/** The lock before the round. `isVouched`: a quorum vouches for it (E6). */
const OLD_LOCK = {
  lock: "{ validUntil: oldUntil, endsAt: oldEnd, doubtedAt: doubtedClock, isExposed }",
  tally: "{ t0: roundClock }",
  isVouchedFor: "() => isVouched",
};
/** Only a lock that no lease relies on may exceed the cap (O1). */
const CAPPED_TTL = { "Math.min(_wanted, _.maxTtlMs)": "roundTtl", "_.hasNoLease": "false" };
const REPEAT = {
  in: "repeat(context, extension)",
  where: {
    ...CLOCK,
    "_.filter()": "[{}]",
    extension: "{ request: {}, countsFromUs: [], ttlAt: () => roundTtl }",
  },
};

export const LEASES: Model = {
  title: "Leases",
  definitions: {
    "isHeld(clock, validUntil)": {
      in: "LeaseState.isHeld",
      where: {
        "this.clock.now()": "clock",
        "this.lock.validUntil": "validUntil",
        "this.lock.endsAt": "anyEndsAt",
        "this.#shortUntil": "anyShortUntil",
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
    "repeatT0(sentClock, repliedClock)": { ...REPEAT, value: "new Tally(_, it)" },
    "roundT0(sentClock, repliedClock)": `
      isRepeat ? repeatT0(sentClock, repliedClock) :
      isBatch ? batchT0(sentClock, repliedClock) : extensionT0(sentClock, repliedClock)`,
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
      in: "prolong(lock, t0, ttlMs, endsBy)",
      value: "lock.setValidity(_, _, it)",
      where: {
        t0: "t0",
        ttlMs: "ttl",
        endsBy: "anyEndsBy",
        "lock.validUntil": "-Infinity",
        "lock.context.rules": "options",
      },
    },
    /** The validity from an acquire, a handover, an adoption or an extension, alone, in a batch or repeated, whose votes come in time or late. */
    "validUntil(sentClock, repliedClock, ttl)": `
      isAcquire ? acquiredUntil(sentClock, repliedClock, ttl) :
      isAdoption ? adoptedUntil(sentClock, repliedClock, ttl) :
      prolongedUntil(countedFrom(roundT0(sentClock, repliedClock)), ttl)`,
    "validity(ttl)": { in: "validityMs(ttlMs, rules)", where: { ttlMs: "ttl", rules: "options" } },
    "promisedUntil(sentClock, ttl)": "sentClock + validity(ttl)",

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
        "new VotedLock().horizonMs < Infinity": "hasHorizon",
        "isVouchedFor()": "isVouched",
        "_validUntil - _.clock.now() > 0": "true",
        "_leftMs >= minValidityMs": "isLongEnough",
      },
    },
    "extensionEnd(sentClock, repliedClock)": { ...EXTENSION, value: "renew(_, _, _, it)", where: CLOCK },
    "extensionCounts(hasWon, oldUntil, sentClock, repliedClock, isVouched)": {
      in: "renew(lock, tally, ttlMs, now)",
      reaches: "prolong()",
      where: {
        "tally.votes": "[]",
        "tally.won": "hasWon",
        ...OLD_LOCK,
        now: "extensionEnd(sentClock, repliedClock)",
      },
    },
    "lateExtensionCounts(grants, oldUntil, repliedClock, isVouched)": {
      in: "renewLate(lock, tally)",
      reaches: "prolong()",
      where: {
        "tally.t0 <= lock.confirmedAt": "false",
        "isGone(lock)": "false",
        "tally.grants()": "grants",
        "tally.votes.length": "N",
        "lock.context.clock.now()": "repliedClock",
        ...OLD_LOCK,
        "lock.lease.isOpenAt(_now) === false": "false",
      },
    },
    "vouches(vote, firstFloor)": {
      in: "vouches(lock, vote, index)",
      where: {
        vote: "vote",
        index: "0",
        "lock.context.voters.nodes": "[{ firstFloor }]",
        "lock.provenFence": "provenFence",
        "lock.presence.isProven()": "isProven",
      },
    },
    acquireTtl: { ...ATTEMPT, value: "new Acquire(_, _, it)", where: { "call.ttlMs": "roundTtl" } },
    adoptionTtl: { ...ADOPTION, value: "extendRequest(_, it)", where: { ttlMs: "roundTtl" } },
    extensionTtl: { ...EXTENSION, value: "extendRequest(_, it)", where: CAPPED_TTL },
    renewedTtl: { ...EXTENSION, value: "renew(_, _, it)", where: CAPPED_TTL },
    repeatedRequest: { ...REPEAT, value: "toHolders(it)" },
    renewedByRepeatTtl: { ...REPEAT, value: "renewLate(_, _, it)" },
    defaultDrift: { in: "DRIFT_FACTOR" },
  },
  claims: [
    {
      title: "C3, H1: only a round that has won gives a lease or extends one",
      given: {
        "the round counts":
          "acquireCounts(hasWon) || adoptionCounts(hasWon) || extensionCounts(hasWon, oldUntil, sentClock, repliedClock, isVouched)",
      },
      proves: "hasWon",
    },
    {
      title:
        "K3, E6: an extension counts only before the lock's end, and only if a quorum vouches or the lease was valid throughout",
      given: {
        "it counts, in time or late": `extensionCounts(true, oldUntil, sentClock, repliedClock, isVouched) ||
          lateExtensionCounts(grants, oldUntil, repliedClock, isVouched)`,
      },
      proves:
        "repliedClock < oldEnd && !isExposed && (isVouched || (repliedClock < oldUntil && roundClock > doubtedClock))",
    },
    {
      title: "K3: late votes count only from a majority",
      given: { "they count": "lateExtensionCounts(grants, oldUntil, repliedClock, isVouched)" },
      proves: "2 * grants > N",
    },
    {
      title: "H1, E6: under a horizon, an adoption counts only if a quorum vouches",
      given: { "it counts": "adoptionCounts(true)", "the client has a horizon": "hasHorizon" },
      proves: "isVouched",
    },
    {
      title:
        "E6: only a grant outside quarantine vouches, from an incarnation that the lease has known, and after no unproven top-up",
      given: { "it vouches": "vouches(grantOf(isGrant, now, isYoung), firstFloor)" },
      proves: "isGrant && !isYoung && firstFloor < provenFence && isProven",
    },
    {
      title:
        "C1, C4, K13: every round's validity counts from its request, and from no more of its TTL than the horizon",
      given: {},
      proves: "validUntil(sentClock, repliedClock, ttl) <= promisedUntil(sentClock, relied(ttl))",
    },
    {
      title: "C4: a request has the TTL from which its validity is computed",
      given: {
        "it is the TTL of a round":
          "someTtl == acquireTtl || someTtl == adoptionTtl || someTtl == extensionTtl || someTtl == repeatedRequest.ttlMs",
      },
      proves: "someTtl == roundTtl && renewedTtl == roundTtl && renewedByRepeatTtl == roundTtl",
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
