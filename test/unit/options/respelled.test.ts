import { expect, test } from "vitest";

import { asVariable, respelled } from "../../../src/options/respelled.ts";

test.each([
  ['Set restartGuard: "strict" to prevent that', "Set HOLDFAST_RESTART_GUARD=strict to prevent that"],
  ['With restartGuard "first-use", neither', "With HOLDFAST_RESTART_GUARD=first-use, neither"],
  ["allowEviction: true ends this warning", "HOLDFAST_ALLOW_EVICTION=true ends this warning"],
  ["set noeviction (or allowEviction)", "set noeviction (or HOLDFAST_ALLOW_EVICTION)"],
  ["waitReplicas is 1", "HOLDFAST_WAIT_REPLICAS is 1"],
  ["2 nodes: /run/ttlMs, ttlMs.example:1", "2 nodes: /run/ttlMs, ttlMs.example:1"],
])("a command line is advised %j as %j", (message, expected) => {
  expect(respelled(message, asVariable)).toBe(expected);
});
