/**
 * "Why a lease outlives a failover" (E4), on one server, whose clock is R. Alice's round at `aSentAt` has given her a validity. She then reads the new
 * primary, and extends there in its quarantine.
 *
 * It is one step of an induction. Steps 1, 3 and 4 of the proof are the claims of margin.ts and failover.ts: no other primary grants Bob
 * before her old lock ends, and the new validity is protected like any other. This is step 2: nor does one grant him afterwards.
 */
import { ACCEPT } from "./data-loss.ts";
import { AUTHORITY } from "./failover.ts";
import type { Model } from "./terms.ts";

const READING = {
  ...ACCEPT.where,
  server: "{ nodeUs: 1000 * readNow, askedAt: anyAskedClock, answeredAt: readClock }",
};
/** The client may have read this incarnation days ago, before a failover there and back. */
export const ACCEPTING = {
  in: "IncarnationWatch.accept(marker, nowUs, askedAt, readAt, extraMs)",
  where: {
    "this.#accepted": "earlierReading",
    "marker.incarnation": "1",
    "marker.sinceUs": "marker.sinceUs",
    nowUs: "acceptedNowUs",
    readAt: "acceptedReadAt",
    extraMs: "acceptedExtra(extra)",
  },
};

export const OUTLIVING: Model = {
  title: "A lease that outlives a failover",
  definitions: {
    /** M is `since + extra` by the node's clock. Alice read that clock as `readNow`, and had the reply at `readClock`. */
    outlastsMandates: "aUntil >= readClock + (since + extra - readNow)",
    earlierReading: `{
      incarnation: earlierIncarnation, sinceUs: 1000 * earlierSince, extraMs: earlierExtra, readAt: anyEarlierClock, ageMs: anyEarlierAge
    }`,
    /** The coarse clock may lag by any time, since it misses a suspend (K6). */
    readersClock: "{ now: () => readClock, coarseNow: () => anyLaggingClock }",
    readingsDate: {
      in: "readMarker(read, clock)",
      value: "{ reply: _, answeredAt: it }",
      where: { clock: "readersClock" },
    },
    acceptedNowUs: { ...ACCEPT, value: "node.watch.accept(_, it)", where: READING },
    acceptedReadAt: { ...ACCEPT, value: "node.watch.accept(_, _, _, it)", where: READING },
    "acceptedExtra(extra)": { ...ACCEPT, value: "node.watch.accept(_, _, _, _, it)" },
    takesNewReading: { ...ACCEPTING, reaches: "this.#accepted = _" },
    newReading: { ...ACCEPTING, value: "this.#accepted = it" },
    "oldEnoughAt(ageMs)": {
      in: "IncarnationWatch.oldEnoughAt(ageMs)",
      where: { "this.#accepted": "takesNewReading ? newReading : earlierReading", ageMs: "ageMs" },
    },
    "extendsFrom(extra, nodes, staleAfterMs)": "statusAmong(extra, nodes, staleAfterMs).extendsFrom",
    "statusAmong(extra, nodes, staleAfterMs)": {
      ...ACCEPT,
      where: {
        ...ACCEPT.where,
        "this.#context": "{ nodes: { length: nodes }, terms: { staleAfterMs } }",
        "node.watch": "{ oldEnoughAt }",
      },
    },
    "extendRequest(validUntil)": {
      in: "extendRequest(lock)",
      where: { lock: "{ validUntil }" },
    },
    "batchRequest(validUntil)": {
      in: "extendTogether(due)",
      value: "toHolders(it)",
      where: {
        "_.voters.nodes": "[]",
        "due.filter()": "[{ validUntil: anyOtherUntil }, { validUntil }]",
        "extendRequest()": "{ op: 'extend' }",
      },
    },
    "isSentInQuarantine(request, extendsFrom)": {
      in: "NodeGuard.extendInQuarantine(request)",
      reaches: "this.#call()",
      where: {
        request: "request",
        "this.status": "{ kind: 'admitted', marker: { incarnation: 1 }, extendsFrom }",
      },
    },
  },
  claims: [
    {
      title: "E4, K6: a reading is dated no earlier than its reply, also after a suspend",
      given: {},
      proves: "readingsDate >= readClock",
    },
    {
      title: "E4: an extension is sent in a quarantine only if M ≤ V, by the reading after the failover",
      given: {
        "an earlier reading was of another marker, or under another record":
          "earlierIncarnation != 1 || earlierSince != since || earlierExtra != extra",
        "the node's time isn't before its marker's": "since <= readNow",
        "it is sent, alone or in a batch": `isSentInQuarantine(
          isInBatch ? batchRequest(aUntil) : extendRequest(aUntil), extendsFrom(extra, 1, 0))`,
      },
      proves: "outlastsMandates",
    },
    {
      title:
        "S1, E4: once such an extension counts, no grant of another primary does after her old lock's end",
      given: {
        ...AUTHORITY,
        "the new primary records its first mandate no earlier than that is given": "recordedNow >= namedAt",
        "its quarantine waits for the other mandates": "outwaits(extra, recordedNow)",

        "Alice's old validity is from her round": "aUntil <= promisedUntil(aSentClock, aTtl)",
        "she reads the new primary after that round": "aSentAt <= readAt",
        "which read its clock before that reply": "readNow <= readAt",
        "the reply to her extension follows the reading": "readAt <= eRepliedAt",
        "her clock keeps pace until the reading": "keepsPace(aSentAt, aSentClock, readAt, readClock)",
        "and until that reply": "keepsPace(aSentAt, aSentClock, eRepliedAt, eRepliedClock)",
        "M ≤ V": "outlastsMandates",
        "the extension counts (K3)": "extensionCounts(true, aUntil, eSentClock, eRepliedClock, false)",

        "another primary grants Bob after her old lock's end": "lasts(bAt, aSentAt, aTtl)",
        "his reply follows that grant": "bAt <= bRepliedAt",
      },
      proves: "!isCovered(bRepliedAt)",
    },
    {
      title:
        "E4: only an extension or a top-up is sent in a quarantine, without staleAfterMs, to an odd list, and after a failover only to a lone server",
      given: {
        "a request is sent":
          "isSentInQuarantine({ op, isTopUp, validUntil: aUntil }, extendsFrom(extra, nodes, staleAfter))",
      },
      proves: `(op == 'extend' || (op == 'acquire' && isTopUp)) && staleAfter == 0 &&
        (nodes == 1 || (nodes % 2 == 1 && extra <= 0))`,
    },
  ],
};
