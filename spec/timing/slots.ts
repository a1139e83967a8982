/**
 * A hash slot is judged from the marker in a reply (D4). These claims give its votes the facts that data-loss.ts, failover.ts and
 * outliving.ts take as given for a lone node. Nothing is assumed of the quarantine that the script applies.
 *
 * The first reply under a marker shows the node's time `readNow`, and is read at `readClock`. A grant, in that reply or a later one, shows
 * `now`, and is read at `repliedClock`.
 */
import { ACCEPTING } from "./outliving.ts";
import type { Model } from "./terms.ts";

const GUARD = {
  "this.#terms":
    "{ ...options, restartGuard: 'strict', quarantineTtlMs: quarantineTtl, staleAfterMs: staleAfter }",
};

/** A reply to VOTE. */
const REPLY = {
  in: "SlotGuard.#call(primary, requests, head, counts)",
  where: {
    "decodeVotes()": "{ nowUs: 1000 * now }",
    "this.#clock.coarseNow()": "coarseClock",
    "requests.some(_.acquiresOrExtends)": "true",
  },
};

/** `#judge` passes the first reading to `#accept`, and that to the watch. */
const WATCHED = {
  in: "SlotGuard.#accept(marker, reading, recordedMs, extraMs)",
  where: { reading: "judgedReading", extraMs: "judgedExtra" },
};
const SLOT_ACCEPTING = {
  ...ACCEPTING,
  where: { ...ACCEPTING.where, nowUs: "watchedNowUs", readAt: "watchedReadAt", extraMs: "watchedExtra" },
};

const JUDGE = {
  in: "SlotGuard.#judge(primary, server, reading)",
  where: {
    ...GUARD,
    primary: "{ guard: { mandate: { extraQuarantineMs: () => slotExtra } }, options: 1 }",
    reading: "{ ...firstReading, marker: { ...marker, options: markerOptions, forgotTtlMs: storedTtl } }",
    "recordedTtlMs()": "recordedTtl",
    "this.watch":
      "{ quarantineMs: runningQuarantine, formerTtlMs: () => formerTtl, oldEnoughAt: slotOldEnoughAt }",
  },
};

const FIRST_READING = {
  "an earlier reading was of another marker": "earlierIncarnation != 1 || earlierSince != since",
  "the node's time isn't before its marker's": "since <= readNow",
};

const CHECKS = {
  in: "SlotGuard.#checksOf(primary, requests)",
  where: {
    ...GUARD,
    "primary.guard.checksOfSlot()": "(votes, marker, answer) => answer(votes)",
    "this.watch.needsMandate": "true",
    "requests.some(_.acquiresOrExtends)": "true",
    "requests.some(_.acquires)": "isNewLock",
    "this.#clock.coarseNow()": "writtenClock",
    "this.#clock.now()": "repliedClock",
    "_ === primary.session": "isSameSession",
    "'fault' in _": "isDenied",
    "_.askedAt": "askedClock",
  },
};

const EXTENSION = {
  in: "SlotGuard.extendInQuarantine(primary, request, refusal)",
  where: { "this.knownAt()": "knownSlot", request: "slotRequest", refusal: "1" },
};

export const SLOTS: Model = {
  title: "A hash slot",
  definitions: {
    slotExtra: "extraQuarantine('cluster', since)",
    "shownReading(now)": { ...REPLY, value: "{ nodeUs: _, askedAt: _ }" },
    datedReading: {
      in: "SlotGuard.expectMarker",
      value: "this.#judge(_, _, it)",
      where: { "this.#clock": "readersClock" },
    },
    firstReading: "{ ...shownReading(readNow), answeredAt: datedReading.answeredAt }",
    judgedReading: { ...JUDGE, value: "this.#accept(_, it)" },
    judgedExtra: { ...JUDGE, value: "this.#accept(_, _, _, it)" },
    watchedNowUs: { ...WATCHED, value: "this.watch.accept(_, it)" },
    watchedReadAt: { ...WATCHED, value: "this.watch.accept(_, _, _, it)" },
    watchedExtra: { ...WATCHED, value: "this.watch.accept(_, _, _, _, it)" },
    slotTakesReading: { ...SLOT_ACCEPTING, reaches: "this.#accepted = _" },
    slotNewReading: { ...SLOT_ACCEPTING, value: "this.#accepted = it" },
    "slotOldEnoughAt(ageMs)": {
      in: "IncarnationWatch.oldEnoughAt(ageMs)",
      where: { "this.#accepted": "slotTakesReading ? slotNewReading : earlierReading", ageMs: "ageMs" },
    },
    /** The marker may store the forgotten TTL. Otherwise the client has what it noted of former incarnations (G3). */
    "judgedSlot(storedTtl, formerTtl)": { ...JUDGE, value: "{ quarantineMs: _, isDue: _ }" },
    knownSlot: "judgedSlot(hasStoredTtl && anyStoredTtl, anyFormerTtl)",
    anySlotQuarantine: {
      in: "NodeGuard.anySlotHead",
      value: "this.headFor(_, it)",
      where: { "this.terms": GUARD["this.#terms"] },
    },

    /** Whether the votes keep their grants. */
    "slotKeepsGrant(counts, now)": {
      ...REPLY,
      value: "_answer(it ? _ : withoutLocks())",
      where: {
        ...REPLY.where,
        counts: "counts",
        "this.expectMarker()": "() => ({ ...knownSlot, marker: { ...knownSlot.marker, incarnation: 1 } })",
        "this.knownAt()": "{ marker: { incarnation: laterIncarnation } }",
      },
    },
    countsAsVote: { in: "SlotGuard.vote", value: "this.#call(_, _, _, it)" },

    slotChecks: CHECKS,
    isConfirmedLater: { ...CHECKS, value: "_answer(it ? _ : withoutLocks())" },
    hasSlotMandate: "slotChecks(true, marker, (votes) => votes) || isConfirmedLater",

    slotRequest: "{ op, isTopUp, validUntil: aUntil }",
    isSentToSlot: { ...EXTENSION, reaches: "this.#call()" },
    countsAsExtension: { ...EXTENSION, value: "this.#call(_, _, _, it)" },
    countedInSlot: { ...EXTENSION, value: "withEach(_, it)" },
    isSentKeyByKey: {
      in: "SlotGuard.keyByKey(primary, request)",
      reaches: "runKeyByKey()",
      where: {
        "this.knownAt()": "{ ...knownSlot, marker: { replicationId: 1 } }",
        "isSealed()": "true",
        primary: "{ guard: { status: { kind: 'admitted' }, server: { replicationId: 1 } } }",
        request: "extendRequest(aUntil)",
      },
    },
  },
  claims: [
    {
      title:
        "D4, N2: a slot's grant counts only after its quarantine, by the node's clock and by the client's",
      given: {
        ...FIRST_READING,
        "the incarnation isn't declared": "!isDeclared",
        "the client has a TTL": "quarantineTtl > 0",
        "a grant counts": "slotKeepsGrant(countsAsVote, now)",
        "the coarse clock isn't ahead": "coarseClock <= repliedClock",
      },
      proves: `now >= since + knownSlot.quarantineMs &&
        repliedClock >= readClock + (since + knownSlot.quarantineMs - readNow) && laterIncarnation == 1`,
    },
    {
      title: "D4, G3, P4: that quarantine is as long as a lone node's, with the former primary's mandate",
      given: {
        "a lone node has no provisional quarantine (G3)": "anyProvisional == 0",
        "the client has a TTL": "quarantineTtl > 0",
      },
      proves: `Math.min(judgedSlot(forgottenTtl, anyFormerTtl).quarantineMs, judgedSlot(undefined, forgottenTtl).quarantineMs) >=
        quarantineWith(slotExtra)`,
    },
    {
      title: "D4, G15: it also outlasts the TTL of the client that wrote the marker, and that mandate",
      given: { "that client has other options": "markerOptions != 1" },
      proves: "knownSlot.quarantineMs >= recordedTtl * (1 + rho0) + 2 * W + slotExtra",
    },
    {
      title: "D4, N2: under an unknown marker, the node waits for the client's own Z and that mandate",
      given: { "the client has a TTL": "quarantineTtl > 0" },
      proves: "anySlotQuarantine >= quarantineTtl * (1 + rho0) + 2 * W + slotExtra",
    },
    {
      title: "D4, P1: a slot's new lock counts only if its reply comes within 2 s of the mandate's date",
      given: {
        "it is a new lock": "isNewLock",
        "a mandate covers it": "hasSlotMandate",
        "the client's clock keeps pace": "keepsPace(askedAt, askedClock, repliedAt, repliedClock)",
      },
      proves: "isCovered(repliedAt)",
    },
    {
      title: "D4, P1: any of its votes counts only on the same session, and if its round began by then",
      given: {
        "a mandate covers it": "hasSlotMandate",
        "the round began before its request was written, and before its reply":
          "sentClock <= Math.min(writtenClock, repliedClock)",
        "the client's clock keeps pace": "keepsPace(askedAt, askedClock, sentAt, sentClock)",
      },
      proves: "isCovered(sentAt) && isSameSession && !isDenied",
    },
    {
      title:
        "D4, D5, E4: a slot's extension is sent or counts in a quarantine, or goes key by key, only if M ≤ V",
      given: {
        ...FIRST_READING,
        "M is the end of the former primary's mandate": "extra == slotExtra",
        "one of these happens": "isSentToSlot || slotKeepsGrant(countsAsExtension, now) || isSentKeyByKey",
      },
      proves: "outlastsMandates && staleAfter == 0",
    },
    {
      title: "D4, E4: only an extension or a top-up is sent in a slot's quarantine, and its grant is marked",
      given: { "a request is sent": "isSentToSlot" },
      proves:
        "(op == 'extend' || (op == 'acquire' && isTopUp)) && countedInSlot(voteOf(true, now)).quarantine == 1",
    },
  ],
};
