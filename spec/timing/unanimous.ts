/**
 * "Why a lease outlives restarts" (E4), for a quorum. Bob's round is the one that begins his lease, while Alice has hers. The proof is an
 * induction over her rounds, and shows for each: every right clock in his round granted after that round's validity.
 *
 * A round that a majority outside quarantine has granted needs no earlier one: margin.ts, data-loss.ts and failover.ts prove that statement
 * for it, from the node that both rounds share. Her acquire or adoption is such a round (outliving.ts). Any other was granted by all her
 * nodes (quorums.ts). The claims here find one of them that served her first, to which the same three models then apply.
 */
import type { Claim, Model } from "./terms.ts";

/** Alice lists the first `nodes` servers, and Bob the first `bobs`: as many, one more or one fewer. */
function sharesRightClock(sizes: readonly number[]): Claim {
  const count = (most: number, fact: (node: number) => string) =>
    Array.from({ length: most }, (_, node) => `((${fact(node)}) ? 1 : 0)`).join(" + ");
  const servers = Math.max(...sizes) + 1;
  const isMajority = (name: string) => `2 * (${count(servers, (i) => `${i} < bobs && ${name}${i}`)}) > bobs`;
  return {
    title: `E4: with up to ${servers - 1} nodes, one of Alice's has a right clock in Bob's round, even if his list differs by one node`,
    given: {
      "her list has such a size, and she asks in a quarantine": sizes
        .map((nodes) => `(nodes == ${nodes} && extendsFrom(0, ${nodes}, 0) < Infinity)`)
        .join(" || "),
      "his differs by one node at most":
        "bobs == nodes || bobs == nodes + 1 || (bobs == nodes - 1 && bobs > 0)",
      "a majority of his has granted": isMajority("isGrant"),
      "all but f of their clocks are right": isMajority("isRight"),
    },
    proves: `${count(servers, (i) => `${i} < nodes && isGrant${i} && isRight${i}`)} > 0`,
  };
}

export const UNANIMOUS: Model = {
  title: "A lease that outlives restarts",
  definitions: {
    /** What the client makes of a grant that a node gave in its quarantine. */
    quarantinedGrant: "countedInQuarantine(voteOf(true, now))",
    countedInQuarantine: {
      in: "NodeGuard.extendInQuarantine(request, refusal)",
      value: "withEach(_, it)",
      where: { refusal: "1", "this.#outlastsOtherMandates()": "isStillAllowed" },
    },
  },
  claims: [
    {
      title: "E4: a grant in a quarantine is marked as one",
      given: { "it stays a grant": "quarantinedGrant.kind == 'granted'" },
      proves: "quarantinedGrant.quarantine == 1",
    },
    sharesRightClock([1, 2, 3, 4, 5, 6, 7, 8, 9]),
    {
      title: "S1, E4, K3: that node granted her extension before it granted him",
      given: {
        "by induction, it granted him after her old validity": "oldUntil <= hClock",
        "her extension counts, in time or late, and no quorum outside quarantine vouches for it": `extensionCounts(true, oldUntil, eSentClock, eRepliedClock, false) ||
          lateExtensionCounts(grants, oldUntil, eRepliedClock, false)`,
        "the node granted it before her reply": "eAt <= eRepliedAt",
        "her clock keeps pace": "keepsPace(hAt, hClock, eRepliedAt, eRepliedClock)",
      },
      proves: "eAt < hAt",
    },
  ],
};
