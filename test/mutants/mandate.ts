/** Seeded bugs of the mandate behind Sentinel or an address. */
import type { Mutant } from "./mutants.ts";

export const MANDATE_MUTANTS: readonly Mutant[] = [
  {
    name: "a vote counts without a mandate",
    rule: "P1",
    file: "src/fleet/guard/node-guard.ts",
    find: "if (isCovered()) return undefined;",
    replace: "if (now > 0) return undefined;",
  },
  {
    name: "a mandate never ends",
    rule: "P1",
    file: "src/mandate/mandate.ts",
    find: "repliedAt <= held.until;",
    replace: "held.until > -Infinity;",
  },
  {
    name: "a first replica is noticed only at the next check-up",
    rule: "P1",
    file: "src/fleet/guard/node-guard.ts",
    find: "return this.mandate.isNeeded(this.server, marker);",
    replace: "return false;",
  },
  {
    name: "a freed backlog ends the need for a mandate",
    rule: "P1",
    file: "src/mandate/history.ts",
    find: 'const hadBacklog = lineage === "doubtful" || ',
    replace: "const hadBacklog = ",
  },
  {
    name: "one Sentinel is a majority",
    rule: "P2",
    file: "src/mandate/sentinel.ts",
    find: "isMajority: count >= quorumOf(setSize)",
    replace: "isMajority: count >= Math.min(1, setSize)",
  },
  {
    name: "a Sentinel that has forgotten the others is believed",
    rule: "P2",
    file: "src/mandate/sentinel.ts",
    find: "Math.max(listed, ",
    replace: "Math.max(1, ",
  },
  {
    name: "the quarantine ignores how long an address takes to move",
    rule: "P3",
    file: "src/mandate/mandate.ts",
    find: 'source === "address" ? Math.ceil(terms.addressMoveMs / (1 - terms.driftFactor)) : 0',
    replace: "0",
  },
  {
    name: "the quarantine of a new primary ignores the old one's mandate",
    rule: "P4",
    file: "src/mandate/mandate.ts",
    find: "return MANDATE_MS + (source",
    replace: "return (source",
  },
  {
    name: "the quarantine counts from an admission without a mandate",
    rule: "P5",
    file: "src/mandate/mandate.ts",
    find: "return namedAfterMs + ",
    replace: "return ",
  },
  {
    name: "an init from before the failover ends the quarantine",
    rule: "P5",
    file: "src/mandate/mandate.ts",
    find: "(record.isFirst || marker.sinceUs >= record.sinceUs)",
    replace: "true",
  },
  {
    name: "a primary that is named again keeps its record",
    rule: "P5",
    file: "src/mandate/record.ts",
    find: "old.epoch === epoch && old.sinceUs <= nowUs) return old;",
    replace: "old.sinceUs <= nowUs) return { ...old, epoch };",
  },
];
