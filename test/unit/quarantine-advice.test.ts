/** Advice on a quarantine promises an end only if one will come, and names `init` only for a whole new fleet. */
import { expect, test } from "vitest";

import { type NodeReport, QuorumUnreachableError } from "../../src/errors.ts";

const NODE = { node: "n", verdict: "faulted", detail: "", latencyMs: undefined } as const;
const NEW: NodeReport = { ...NODE, reason: "quarantined", quarantineCause: "new" };
const REPLICA: NodeReport = { ...NODE, reason: "excluded" };
const VOTER: NodeReport = { ...NODE, verdict: "granted", reason: "granted" };

test.each([
  ["holdfast init", [NEW, NEW, NEW]],
  ["return by themselves", [NEW, NEW, VOTER]],
  ["return by themselves", [NEW, NEW, REPLICA]],
  ["even after the quarantine", [NEW, REPLICA, REPLICA]],
])("says only %j (%#)", (advice, nodes) => {
  const { message } = new QuorumUnreachableError("no lock", 2, nodes);
  expect(message.match(/holdfast init|return by themselves|even after the quarantine/g)).toEqual([advice]);
});
