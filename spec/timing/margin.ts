/**
 * "Why the margin is 3 W" and "Why a top-up is safe", for any number of nodes. Alice and Bob each have a round that has won: an acquire,
 * a handover, an extension or an adoption. Both rounds include node i (quorums.ts), which serves Alice first.
 */
import type { Model } from "./terms.ts";

/** Alice sends her round at `aSentAt`. Node i grants at its time `aNow`, beside a right clock that is read at `gAt`. */
export const ALICE = {
  "Alice's round has a grant from a right clock": "isRight(gNow, gAt)",
  "which follows her request": "aSentAt <= gAt",
  "and is within W of node i's": "isBeside(aNow, gNow)",
  "her lock on i lasts its TTL": "lasts(aEnd, aNow, aTtl)",
};

/** Bob has his lease at `T`. Node i grants at its time `bNow`, beside a right clock that is read at `hAt`. */
export const BOB = {
  "Bob's round has a grant from a right clock": "isRight(hNow, hAt)",
  "which precedes his lease": "hAt <= T",
  "and is within W of node i's time": "isBeside(bNow, hNow)",
};

/** `aTtl` is as much of her TTL as she relies on. Her lock lasts at least that long. */
export const ALICES_CLOCK = {
  "Alice's clock keeps pace": "keepsPace(aSentAt, aSentClock, T, TClock)",
  "her round gives her a lease": "aSentClock < aUntil && aUntil <= promisedUntil(aSentClock, aTtl)",
};

/** T may be the moment of any grant to Bob by a right clock, and unanimous.ts relies on that. */
export const ONE_HOLDER = "aSentAt <= T && !isHeld(TClock, aUntil)";

const ADOPTION = {
  in: "adopt(context, detached)",
  where: {
    "new VotedLock()": "{ fence: 1000 * fence }",
    "detached.largestProposal": "1000 * largestProposal",
  },
};
const EXTENSION = { in: "extend", where: { "_.presence.countsFromUs()": "ownBounds" } };
const BATCH = {
  in: "extendTogether(due)",
  where: {
    "due.filter()":
      "[[anyOtherUs], ownBounds].map((bounds) => ({ presence: { countsFromUs: () => bounds } }))",
    "_.voters.nodes": "[0]",
  },
};

export const MARGIN: Model = {
  title: "The margin",
  definitions: {
    /** The node may have had other top-ups before and after. */
    "noted(earlierUs, proposalUs)": {
      in: "LockPresence.noteTopUp(index, proposal)",
      value: "this.#topUps[index] = it",
      where: { "this.#topUps": "[earlierUs]", index: "0", proposal: "proposalUs" },
    },
    "countsFromUs(isHolding, topUpUs)": {
      in: "LockPresence.countsFromUs",
      where: { "this.#nodes": "[isHolding ? 'holds' : 'unsure']", "this.#topUps": "[topUpUs]" },
    },
    sentTopUpUs: {
      in: "withTopUps",
      value: "_.noteTopUp(_, it)",
      where: { "topUpRequest()": "{ proposal: 1000 * proposal }" },
    },
    sentReclaimUs: {
      in: "reclaimRequest(lock, extension, index)",
      value: "_.noteTopUp(_, it)",
      where: { index: "0", "lock.context.voters.nodes": "[{ firstFloor: 1000 * proposal - 1 }, {}]" },
    },
    ownBounds: "countsFromUs(true, noted(noted(anyEarlierUs, sentTopUpUs), anyLaterUs))",
    extensionBounds: { ...EXTENSION, value: "new Tally(_, _, _, _, it)" },
    batchBounds: { ...BATCH, value: "new Tally(_, _, _, _, it)" },
    polledExtension: { ...EXTENSION, value: "pollExtension(_, _, _, it)" },
    polledBatch: { ...BATCH, value: "pollExtension(_, _, _, it)" },
    repeatBounds: {
      in: "repeat(context, extension)",
      value: "new Tally(_, _, _, _, it)",
      where: {
        "_.filter()": "[{}]",
        extension: "{ countsFromUs: isBatch ? polledBatch.countsFromUs : polledExtension.countsFromUs }",
      },
    },
    /** The token has the lease's fence, and the largest of its proposals. */
    adoptionNotes: {
      ...ADOPTION,
      reaches: "_.noteTopUp()",
    },
    adoptionNotedUs: {
      ...ADOPTION,
      value: "_.noteTopUp(_, it)",
    },
    adoptionBounds: {
      in: "adopt",
      value: "new Tally(_, _, _, _, it)",
      where: {
        "new VotedLock().presence.countsFromUs()":
          "countsFromUs(true, adoptionNotes ? noted(0, adoptionNotedUs) : undefined)",
      },
    },
    "grantsWith(bounds, now)": {
      in: "Tally.grants",
      where: {
        "this.#votes": "[voteOf(true, now)]",
        "this.#countsFromUs": "bounds",
        "this.context.rules": "options",
      },
    },
    largestAfterTopUpUs: {
      in: "topUpRequest(lock, extension, proposal)",
      value: "lock.largestProposal = it",
      where: { "lock.largestProposal": "anyEarlierUs", proposal: "1000 * proposal" },
    },
  },
  claims: [
    {
      title: "S1, C1, C4: Bob acquires only after Alice's validity, if node i still has her lock",
      given: {
        ...ALICE,
        ...BOB,
        ...ALICES_CLOCK,
        "node i respects her end": "respects(aEnd, true, bNow, proposal)",
      },
      proves: ONE_HOLDER,
    },
    {
      title: "S1, N4, N8, X1: nor earlier if a third client has replaced her lock, while i's clock was ahead",
      given: {
        ...ALICE,
        ...ALICES_CLOCK,
        "there is a window": "W > 0",
        "node i respects her end": "respects(aEnd, false, bNow, proposal)",
        "Bob's round has a grant from a right clock": "isRight(hNow, hAt)",
        "which precedes his lease": "hAt <= T",
        "and accepts his proposal": "isAcceptable(proposal, hNow)",
      },
      proves: ONE_HOLDER,
    },
    {
      title:
        "S1, K4: if Bob's top-up has replaced her lock, with any τ, his extensions count on i only after her validity",
      given: {
        ...ALICE,
        ...BOB,
        ...ALICES_CLOCK,
        "node i respected her end at the top-up": "respects(aEnd, false, anyNow, proposal)",
        "its grant counts, alone, in a batch or repeated":
          "[extensionBounds, batchBounds, repeatBounds].some((bounds) => grantsWith(bounds, bNow) > 0)",
      },
      proves: ONE_HOLDER,
    },
    {
      title: "S1, H1, K4: so does the adoption of that lock",
      given: {
        ...ALICE,
        ...BOB,
        ...ALICES_CLOCK,
        "node i respected her end at the top-up": "respects(aEnd, false, anyNow, proposal)",
        "the token has its proposal": "1000 * largestProposal >= largestAfterTopUpUs",
        "a right clock has accepted the token's fence (N8)": "fence <= T + 1.5 * W",
        "i's grant counts": "grantsWith(adoptionBounds, bNow) > 0",
      },
      proves: ONE_HOLDER,
    },
    {
      title: "E5, K4: on several nodes, a reclaim has the bound of any top-up",
      given: {},
      proves: "sentReclaimUs == sentTopUpUs",
    },
    {
      title: "E2: an extension doesn't count a node that hasn't confirmed the lock",
      given: { "the node hasn't": "!isHolding" },
      proves: "grantsWith(countsFromUs(isHolding, undefined), now) == 0",
    },
  ],
};
