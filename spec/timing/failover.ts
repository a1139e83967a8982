/**
 * "Why a failover is safe", for any number of nodes. The name of node i leads Alice to the old primary, and Bob to the new one. A client gets
 * the first mandate for the new primary at `namedAt`. Alice asks for her last mandate at `askedAt`.
 */
import { checkedStart, KNOWN_TTL } from "./data-loss.ts";
import { ALICES_CLOCK, BOB, ONE_HOLDER } from "./margin.ts";
import type { Model } from "./terms.ts";

/** What P2, P3 and D1 promise. `move` is the time by R that an address takes to move, and otherwise 0. */
export const AUTHORITY = { "nobody names the old primary later": "askedAt <= namedAt + move" };

export const FAILOVER: Model = {
  title: "A failover",
  definitions: {
    /** The authority answers after an `await`. */
    "heldMandate(askedClock)": {
      in: "Mandate.renew(runId)",
      value: "this.#held = it",
      where: {
        "this.#clock.now()": ["askedClock", "anyAnsweredClock"],
        "this.#ask()": "{ epoch: 1, askedAt: undefined }",
        "this.#connection.session": "1",
        runId: "1",
        "this.#terms": "options",
      },
    },
    "covers(askedClock, clock)": {
      in: "Mandate.covers(runId, session, instant)",
      where: {
        "this.#held": "heldMandate(askedClock)",
        session: "1",
        runId: "1",
        "this.#record": "{ epoch: recordedEpoch }",
        "this.#namedAgainAt": "namedAgainClock",
        instant: "clock",
      },
    },
    /** Both are called with the reply, from a server that needs a mandate. */
    skipsMandate: {
      in: "VoteChecks.#afterConfirmation(votes, answer)",
      reaches: "answer(votes)",
      where: {
        "this.mandated": "true",
        "this.#guard.terms.waitReplicas": "0",
        "this.#requests.some(_.acquiresOrExtends)": "true",
      },
    },
    "keepsVotes(askedClock, repliedClock)": {
      in: "VoteChecks.#confirmed(votes)",
      where: {
        "this.mandated": "{ runId: 1 }",
        "this.askedAt": "writtenClock",
        "this.#requests.some(_.acquires)": "isNewLock",
        votes: "true",
        withoutLocks: "() => false",
        "this.#guard.terms.waitReplicas": "0",
        "Promise.all": "(results) => results",
        "this.#guard.clock.now()": ["repliedClock", "anyLaterClock"],
        "this.#guard.mandate.covers": "(runId, session, clock) => covers(askedClock, clock)",
      },
    },
    "hasMandate(askedClock, repliedClock)": "skipsMandate || keepsVotes(askedClock, repliedClock)",
    "extraQuarantine(source, recordedNow)": {
      in: "Mandate.extraQuarantineMs(marker)",
      where: {
        "this.#source": "source",
        "this.#terms": "{ ...options, restartGuard: 'strict' }",
        "this.#record": "{ incarnation: 1, epoch: 1, sinceUs: 1000 * recordedNow, isFirst: isFirstRecord }",
        marker: "{ ...marker, incarnation: 1 }",
      },
    },
    "admittedStatus(extra)": `{ kind: 'admitted', marker, quarantineMs: quarantineWith(extra), votesFrom: votesFrom(extra) }`,
    "votesFrom(extra)": {
      in: "periodOf(watch, marker, ownMs, extraMs)",
      value: "{ votesFrom: it }",
      where: {
        "ownMs + extraMs === 0": "false",
        extraMs: "extra",
        "marker.declared === 'init'": "isDeclared",
        "watch.oldEnoughAt": "() => anyClock",
      },
    },
    "countsFromUsOf(status)": {
      in: "NodeGuard.vote",
      value: "this.#call(_, _, it)",
      where: { "this.status": "status" },
    },
    "keepsGrant(status, now)": {
      in: "NodeGuard.#call(requests, head, fromUs)",
      value: "_.apply(it)",
      where: {
        fromUs: "countsFromUsOf(status)",
        "decodeVotes()": "{ nowUs: 1000 * now, votes: true }",
        withoutLocks: "() => false",
      },
    },
  },
  claims: [
    {
      title: "P1: a new lock counts only if its reply comes within 2 s of the question for a mandate",
      given: {
        "it is a new lock": "isNewLock",
        "a mandate covers it": "hasMandate(askedClock, repliedClock)",
        "the client's clock keeps pace": "keepsPace(askedAt, askedClock, repliedAt, repliedClock)",
      },
      proves: "isCovered(repliedAt)",
    },
    {
      title: "P1: any vote counts only if its round began within 2 s of that question",
      given: {
        "a mandate covers it": "hasMandate(askedClock, repliedClock)",
        "the round began before its request was written, and before its reply":
          "sentClock <= Math.min(writtenClock, repliedClock)",
        "the client's clock keeps pace": "keepsPace(askedAt, askedClock, sentAt, sentClock)",
      },
      proves: "isCovered(sentAt)",
    },
    {
      title:
        "P3, P4, P5: behind Sentinel or an address, a quarantine waits for the other mandates, counted from the record",
      given: {
        "an address moves in real time, and R may be faster by ρ":
          "move * (1 - rho) <= (isAddress ? addressMove : 0)",
        "no declaration has ended the quarantine (G4)":
          "!isDeclared || (!isFirstRecord && since < recordedNow)",
      },
      proves: "outwaits(extraQuarantine(isAddress ? 'address' : 'sentinel', recordedNow), recordedNow)",
    },
    {
      title: "P4: in a cluster, it does so from the start of the incarnation",
      given: {
        "there is no address": "move == 0",
        "no declaration has ended the quarantine (G4)": "!isDeclared",
      },
      proves: "outwaits(extraQuarantine('cluster', since), since)",
    },
    {
      title: "S1, P4: Bob's round counts on the new primary only after Alice's validity",
      given: {
        ...AUTHORITY,
        ...BOB,
        ...ALICES_CLOCK,
        ...KNOWN_TTL,
        ...checkedStart("recordedNow"),
        "Alice's mandate covers her request": "isCovered(aSentAt)",
        "the check of τ follows the first mandate": "namedAt <= checkAt",
        "the quarantine waits for the other mandates": "outwaits(extra, recordedNow)",
        "the new primary grants Bob after its quarantine (N2)": "bNow >= since + quarantineWith(extra)",
      },
      proves: ONE_HOLDER,
    },
    {
      title:
        "N2, P5: the client checks the quarantine that a failover has begun for a declared incarnation, which the node exempts",
      given: {
        "init has declared it": "isDeclared",
        "a failover has followed": "extra > 0",
        "a grant counts": "keepsGrant(admittedStatus(extra), now)",
      },
      proves: "now >= since + quarantineWith(extra)",
    },
    {
      title:
        "P5: a mandate covers a vote only under the record of its epoch, and none from before that record",
      given: {
        "a mandate covers a reply": "hasMandate(askedClock, repliedClock)",
        "which follows its request": "writtenClock <= repliedClock",
      },
      proves: "recordedEpoch == heldMandate(askedClock).epoch && repliedClock >= namedAgainClock",
    },
  ],
};
