/** Advice on a quarantine promises an end only if one will come, and what a test should do only if all nodes look new. It never names `init`. */
import { expect, test } from "vitest";

import { type NodeReport, QuorumUnreachableError } from "../../src/errors.ts";

const NODE = { node: "n", verdict: "faulted", detail: "", latencyMs: undefined } as const;
const NEW: NodeReport = { ...NODE, reason: "quarantined", quarantineCause: "new" };
const REPLICA: NodeReport = { ...NODE, reason: "excluded" };
const VOTER: NodeReport = { ...NODE, verdict: "granted", reason: "granted" };

test.each([
  ["In tests", [NEW, NEW, NEW]],
  ["return by themselves", [NEW, NEW, VOTER]],
  ["return by themselves", [NEW, NEW, REPLICA]],
  ["even after the quarantine", [NEW, REPLICA, REPLICA]],
])("says only %j (%#)", (advice, nodes) => {
  const { message } = new QuorumUnreachableError("no lock", 2, nodes);
  expect(
    message.match(/holdfast init|In tests|return by themselves(?!. In tests)|even after the quarantine/g),
  ).toEqual([advice]);
});
