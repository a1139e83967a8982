/**
 * What a client knows of the nodes' clocks (C2, G3). The witness is a node whose clock was right when it answered. The client asked it at
 * `askedAt`, it read its clock at `readAt`, and the client judges the reply at `checkAt`. τ may be anything: wrong clocks can move a median.
 */
import type { Model } from "./terms.ts";

const OBSERVE = {
  in: "NodeTime.observe(index, nodeUs, askedAt, answeredAt)",
  where: { nodeUs: "1000 * readNow", askedAt: "askedClock", answeredAt: "answeredClock" },
};
const ADMISSION = {
  where: {
    node: "{ index: 0 }",
    "this.#context": "{ terms: options, quorum: f + 1, clock: { now: () => checkClock }, nodeTime }",
  },
};

/** All but f clocks are right in the 1 s + 4 W before the check, so any earlier reading may be of a wrong one. */
const WITNESS = {
  "there is a window": "W > 0",
  "the witness's clock was right, if it answered within the last second, to a request of the last 1 s + 4 W":
    "implies(answeredClock >= checkClock - 1000 && askedClock >= checkClock - 1000 - 4 * W, isRight(readNow, readAt))",
  "at most f wrong clocks confirm": "wrongClocks <= f",
};

export const NODE_CLOCKS: Model = {
  title: "The nodes' clocks",
  definitions: {
    offset: { ...OBSERVE, value: "_.sample = it" },
    lastNodeUs: { ...OBSERVE, value: "_.nodeUs = it" },
    lastAskedAt: { ...OBSERVE, value: "_.askedAt = it" },
    lastHeardAt: { ...OBSERVE, value: "_.heardAt = it" },
    /** The client may have kept an older sample, from when that clock was wrong. */
    witness: `{
      nodeUs: lastNodeUs, askedAt: lastAskedAt, heardAt: lastHeardAt, tripUs: 1000 * Math.abs(anyTrip),
      sample: hasOlderSample ? { low: olderLowUs, high: olderHighUs } : offset
    }`,
    "confirming(windowMs, now, mayBeAhead)": {
      in: "NodeTime.confirming(index, windowMs, now, mayBeAhead)",
      where: {
        "this.#nodes": "[witness]",
        "guessOf()":
          "{ middleUs: 1000 * (estimate - now), likelyUs: 1000 * (estimate + Math.abs(anyUnread) - now) }",
        "this.estimateUs": "() => 1000 * tau",
        windowMs: "windowMs",
        now: "now",
        mayBeAhead: "mayBeAhead",
      },
    },
    /** If no right clock confirms, only wrong ones are counted. */
    nodeTime: `{
      confirming: (index, windowMs, now, mayBeAhead) => (confirming(windowMs, now, mayBeAhead ?? false) > 0 ? anyCount : wrongClocks),
      estimateUs: () => 1000 * tau
    }`,
    sendsAdmit: {
      ...ADMISSION,
      in: "Admission.admit(node, init)",
      reaches: "this.#writeMarker()",
      where: {
        ...ADMISSION.where,
        "node.status": "{ kind: 'unadmitted' }",
        "this.#isClosed || this.#context.terms.access === 'reader'": "false",
        "this.#beginsOrDeclares()": "isBeginning",
        "node.isAdmitting": "false",
        "init ? undefined : askForAdmission()": "undefined",
      },
    },
    /** What a sample says of the node's time when the client's clock shows 0. */
    guess: { in: "guessFrom(sample, tripUs)", where: { sample: "offset", tripUs: "1000 * trip" } },
    recordTauUs: { ...ADMISSION, in: "Admission.#confirmedTauUs(node)" },
  },
  claims: [
    {
      title: "C2: a reply bounds the offset between the node's clock and the client's",
      given: {
        "the node reads its clock after the request": "askedClock <= readClock",
        "and before the reply": "readClock <= answeredClock",
      },
      proves: "offset.low <= 1000 * (readNow - readClock) && 1000 * (readNow - readClock) <= offset.high",
    },
    {
      title:
        "C2: however late the client reads a reply, its estimate is at most half a round trip before the request's arrival",
      given: {
        "a round trip takes time": "trip >= 0",
        "the reply follows the request": "askedClock <= answeredClock",
      },
      proves:
        "guess.likelyUs / 1000 + askedClock >= readNow - trip / 2 && guess.likelyUs / 1000 + askedClock <= readNow",
    },
    {
      title:
        "G3, P5: however slow the replies, a client lets a node record its time only with a τ that is at most 2.5 W behind",
      given: {
        ...WITNESS,
        "the witness reads its clock after the request": "askedAt <= readAt",
        "the check follows the request": "askedAt <= checkAt",
        "the client's clock keeps pace": "keepsPace(askedAt, askedClock, checkAt, checkClock)",
        "the client sends ADMIT, or MANDATE with a τ": "sendsAdmit || recordTauUs != 0",
      },
      proves: "isConfirmed(tau, checkAt)",
    },
    {
      title:
        "G3: such a τ is at most 2.5 W ahead, or one round trip more if an incarnation begins or is declared with it",
      given: {
        ...WITNESS,
        "the client's clock isn't fast since the witness's reading":
          "checkClock - answeredClock <= checkAt - readAt",
        "the client sends ADMIT": "sendsAdmit",
      },
      proves:
        "tau <= checkAt + 2.5 * W + (isBeginning ? answeredClock - askedClock : 0) && checkClock - askedClock <= 1000 + 4 * W",
    },
    {
      title: "G3: the node's clock is estimated at most 3 W ahead of such a τ",
      given: {
        "there is a window": "W > 0",
        "at most f wrong clocks confirm": "wrongClocks <= f",
        "the sample is of the last reply": "!hasOlderSample",
        "the client's clock doesn't run back": "askedClock <= answeredClock && askedClock <= checkClock",
        "the client sends ADMIT": "sendsAdmit",
      },
      proves: "estimate <= tau + 3 * W",
    },
  ],
};
