/** Whether a lock can be acquired now, as `doctor`, `serve` and `top` say it. */
import { expect, test } from "vitest";

import { fleetVerdict, type NodeHealth, lockVerdict } from "../../../src/operator/verdict.ts";

const STATES: Readonly<Record<string, Omit<NodeHealth, "node">>> = {
  "+": { state: "admitted", detail: "", votes: true },
  // As soon as a client has admitted it.
  t: { state: "unadmitted", detail: "waits for its admission", votes: true },
  q: { state: "quarantined", detail: "", votes: false, quarantine: { cause: "new", remainingMs: 10 } },
  f: {
    state: "quarantined",
    detail: "",
    votes: false,
    quarantine: { cause: "failover", remainingMs: 9_000 },
  },
  m: { state: "unadmitted", detail: "no mandate: 1 of 3 Sentinels name it", votes: false },
  "-": { state: "unreachable", detail: "connect ECONNREFUSED 10.0.0.1:6379", votes: false },
  O: { state: "excluded", detail: "OOM command not allowed when used memory > 'maxmemory'.", votes: false },
  D: {
    state: "unreachable",
    cause: "protected-mode",
    detail: "DENIED Redis is in protected mode. Do this, or that.",
    votes: false,
  },
};

/** A space begins the next shard. */
function nodes(signs: string): (NodeHealth & { readonly shard: string })[] {
  return signs.split(" ").flatMap((shard, index) =>
    shard.split("").flatMap((sign) => {
      const health = STATES[sign];
      return health ? [{ node: sign, shard: signs.includes(" ") ? `s${index + 1}` : "", ...health }] : [];
    }),
  );
}

const OOM = "OOM command not allowed when used memory > 'maxmemory'";

test.each([
  ["+++", "good", "Locks work."],
  ["+", "good", "Locks work."],
  ["t", "good", "Locks work."],
  ["+ + +", "good", "Locks work."],
  ["++-", "warning", "Locks work. One more failure stops them."],
  ["++q", "warning", "Locks work. One more failure stops them."],
  ["++O", "warning", "Locks work. One more failure stops them."],
  ["++++-", "warning", "Locks work. One node does not vote; one more may fail."],
  ["+++++ ++-", "warning", "Locks work. One more failure stops them."],
  ["+--", "bad", "No lock can be acquired: too few nodes answer."],
  ["-", "bad", "No lock can be acquired: too few nodes answer."],
  ["+++ +--", "bad", "No lock can be acquired on s2: too few nodes answer."],
  ["qqq", "warning", "No lock can be acquired yet: new or restarted servers are in quarantine."],
  ["+q-", "warning", "No lock can be acquired yet: new or restarted servers are in quarantine."],
  [
    "f",
    "warning",
    "No lock can be acquired yet: a failover has made f the primary, and its locks return in 9.0 s.",
  ],
  ["m", "bad", "No lock can be acquired: no mandate: 1 of 3 Sentinels name it."],
  ["qO-", "bad", `No lock can be acquired: ${OOM}.`],
  ["OO+", "bad", `No lock can be acquired: ${OOM}.`],
  ["OD", "bad", `No lock can be acquired: ${OOM}; DENIED Redis is in protected mode.`],
])("the node states '%s' give the verdict %s: %s", (signs, level, text) => {
  const all = nodes(signs);
  const canLock = text.startsWith("Locks work.");
  expect(fleetVerdict(all)).toEqual({ canLock, level, text });
  if (!signs.includes(" ")) expect(lockVerdict(all).canLock).toBe(canLock);
});

test("a quarantine that no client has begun is not called one", () => {
  const quarantine = { cause: "data-loss", remainingMs: 10_000 } as const;
  const { text } = fleetVerdict([{ node: "n", shard: "", state: "unadmitted", detail: "", quarantine }]);
  expect(text).toContain("begins when the next client uses them");
});
