/** Seeded bugs that reopen the holes of test/unit/timing-holes.test.ts, or weaken the conditions that closed them. */
import type { Mutant } from "./mutants.ts";

export const TIMING_MUTANTS: readonly Mutant[] = [
  {
    name: "a renewed quarantine counts from a reading that may be days old",
    rule: "E4",
    file: "src/fleet/guard/incarnation-watch.ts",
    find: "isSame && known.extraMs === extraMs",
    replace: "isSame",
  },
  {
    name: "a node's clock counts the move of an address without drift",
    rule: "P4",
    file: "src/mandate/mandate.ts",
    find: "terms.addressMoveMs / (1 - terms.driftFactor)",
    replace: "terms.addressMoveMs",
  },
  {
    name: "a node records its first mandate with an unchecked clock",
    rule: "P5",
    file: "src/mandate/record.ts",
    find: "isOutside(tauUs, nowUs, clockWindowMs)",
    replace: "isOutside(tauUs, nowUs, 0 * clockWindowMs)",
  },
  {
    name: "a mandate is recorded with a τ that no quorum has confirmed",
    rule: "P5",
    file: "src/fleet/guard/admission.ts",
    find: "this.#clockAgrees(node) ? nodeTime",
    replace: "node.index >= 0 ? nodeTime",
  },
  {
    name: "a vote that waits for its mandate skips a renewed quarantine",
    rule: "P5",
    file: "src/mandate/mandate.ts",
    find: "repliedAt >= this.#namedAgainAt",
    replace: "Infinity >= this.#namedAgainAt",
  },
  {
    name: "only the client's clock counts the renewed quarantine of a declared incarnation",
    rule: "P5",
    file: "src/fleet/guard/admission-rules.ts",
    find: "status.marker.sinceUs + status.silenceMs * 1_000",
    replace: "status.marker.sinceUs",
  },
  {
    name: "clocks are compared by the middles of their readings",
    rule: "G3",
    file: "src/fleet/guard/admission.ts",
    find: "nodeTime.confirming(",
    replace: "nodeTime.agreeing(",
  },
  {
    name: "a topped-up node counts before its time has reached the proposal",
    rule: "K4",
    file: "src/protocol/node-standings.ts",
    find: "this.#topUps[index] ?? 0, proposal)",
    replace: "this.#topUps[index] ?? 0, 0 * proposal)",
  },
  {
    name: "an adoption ignores the top-ups of the token",
    rule: "H1",
    file: "src/protocol/adopt.ts",
    find: "lock.largestProposal > lock.fence",
    replace: "lock.largestProposal < lock.fence",
  },
  {
    name: "a batch of extensions ignores top-ups",
    rule: "K4",
    file: "src/protocol/extend-together.ts",
    find: "request, countsFromUs);",
    replace: "request, countsFromUs.fill(0));",
  },
  {
    name: "a reservation forgets the end of the readers that it replaces",
    rule: "N4",
    file: "src/node/memory/stored-keys.ts",
    find: "this.fence < this.bound",
    replace: "this.fence > this.bound",
  },
];
