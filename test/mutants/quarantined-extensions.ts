/** Seeded bugs of E4 in which an extension counts on a validity that its lock never had. */
import type { Mutant } from "./mutants.ts";

export const QUARANTINED_EXTENSION_MUTANTS: readonly Mutant[] = [
  {
    name: "a majority with nodes in quarantine extends a lock",
    rule: "E4",
    file: "src/protocol/tally.ts",
    find: "return agreeing(ofVotersUs, clockWindowMs);",
    replace: "return all;",
  },
  {
    name: "an adoption counts in quarantine",
    rule: "E4",
    file: "src/protocol/adopt.ts",
    find: "extendRequest(lock, ttlMs, t0);",
    replace: "{ ...extendRequest(lock, ttlMs, t0), validUntil: t0 + validityMs(ttlMs, rules) };",
  },
  {
    name: "an extension counts in quarantine by the validity that it asks for",
    rule: "E4",
    file: "src/protocol/extend.ts",
    find: "ttlMs, shared, validUntil };",
    replace: "ttlMs, shared, validUntil: Math.max(validUntil, t0 + ttlMs) };",
  },
  {
    name: "a batch of extensions counts in quarantine by its longest validity",
    rule: "E4",
    file: "src/protocol/extend-together.ts",
    find: "validUntil: Math.min(...ends)",
    replace: "validUntil: Math.max(...ends)",
  },
  {
    name: "a late reply counts in quarantine although another primary has had a mandate since the request",
    rule: "E4",
    file: "src/fleet/guard/node-guard.ts",
    find: "counts() ? { ...vote, quarantine: refusal } : UNCONFIRMED",
    replace: "{ ...vote, quarantine: refusal }",
  },
];
