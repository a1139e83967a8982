/**
 * A round that has won has a majority of grants whose times are checked (C3, C4). Any two majorities share a node, and the other models
 * need only that one.
 */
import type { Claim, Model } from "./terms.ts";

/** The whole tally. `isGrant2` says that node 2 has granted, at its time `now2`, and `isYoung2` that it is in quarantine. */
function checkedMajority(size: number): Claim {
  const each = (fact: (node: number) => string) =>
    Array.from({ length: size }, (_, node) => `(${fact(node)})`);
  const most = (fact: (node: number) => string) =>
    `${each((node) => `${fact(node)} ? 1 : 0`).join(" + ")} > ${size} / 2`;
  const isChecked = (i: number) =>
    `isGrant${i} && (${each((g) => `isGrant${g} && isRight${g} && isBeside(now${i}, now${g})`).join(" || ")})`;
  return {
    title: `C3, C4, E4: with ${size} nodes, a round wins only with grants whose times are within W of a right clock's: from a majority outside quarantine, or from all`,
    given: {
      "there is a window": "W > 0",
      "the round has won": `wins([${each((i) => `grantOf(isGrant${i}, now${i}, isYoung${i})`).join(", ")}])`,
      "all but f clocks are right": most((i) => `isRight${i}`),
    },
    proves: `${most((i) => `!isYoung${i} && ${isChecked(i)}`)} || ${each(isChecked).join(" && ")}`,
  };
}

export const QUORUMS: Model = {
  title: "Quorums",
  definitions: {
    "voteOf(isGrant, now)":
      "{ kind: isGrant ? 'granted' : 'refused', nowUs: 1000 * now, quarantine: undefined }",
    "grantOf(isGrant, now, isYoung)": "{ ...voteOf(isGrant, now), quarantine: isYoung ? 1 : undefined }",
    "grantsAmong(votes)": {
      in: "Tally.grants",
      where: { "this.#votes": "votes", "this.#countsFromUs": "undefined", "this.context.rules": "options" },
    },
    "wins(votes)": {
      in: "Tally.#count",
      value: "this.#won = it",
      where: { "this.#lateListeners": "[]", "this.grants()": "grantsAmong(votes)", "this.#votes": "votes" },
    },
    "isWonWith(grants)": {
      in: "Tally.#count",
      value: "this.#won = it",
      where: { "this.#lateListeners": "[]", "this.grants()": "grants", "this.#votes.length": "N" },
    },
    /** K3: one lock of a batch. */
    "isPartWonWith(grants)": {
      in: "Tally.part",
      value: "_part.#won = it",
      where: { "new Tally().grants()": "grants", "this.#votes.length": "N" },
    },
    "timesThatAgree(one, other)": {
      in: "agreeing(timesUs, clockWindowMs)",
      where: { timesUs: "[1000 * one, 1000 * other]", clockWindowMs: "W" },
    },
  },
  claims: [
    {
      title: "C3: with any number of nodes, a round wins only with a majority",
      given: { "it has won": "isWonWith(grants) || isPartWonWith(grants)" },
      proves: "2 * grants > N",
    },
    {
      title: "C4: two grants count together only if their times are within W",
      given: { "there is a window": "W > 0", "both count": "timesThatAgree(now, otherNow) > 1" },
      proves: "isBeside(now, otherNow)",
    },
    ...[3, 5].map(checkedMajority),
  ],
};
