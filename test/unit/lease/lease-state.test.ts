import { expect, test } from "vitest";

import { ScriptedNodes, VALID_MS } from "../support/scripted-nodes.ts";

test("a lease is lost once, and keeps its first cause", async () => {
  const lease = (await new ScriptedNodes().acquire()).lease();
  lease.lose("gone");
  lease.lose("closed");
  expect([lease.events, lease.loss(), lease.isHeld()]).toEqual([["gone", "aborted"], "gone", false]);
});

test("K1: a lease is not held at the instant of its end", async () => {
  const nodes = new ScriptedNodes();
  const lease = (await nodes.acquire()).lease();
  nodes.clock.skip(VALID_MS - 0.5);
  expect([lease.isHeld(), lease.loss()]).toEqual([true, undefined]);
  nodes.clock.skip(0.5);
  expect([lease.isHeld(), lease.loss()]).toEqual([false, "expired"]);
});

test("K2: a short maxHoldMs is signalled a quarter early", async () => {
  const nodes = new ScriptedNodes();
  const lease = (await nodes.acquire()).lease({ maxHoldMs: 400 });
  await nodes.clock.advance(299);
  expect(lease.events).toEqual([]);
  await nodes.clock.advance(1);
  expect(lease.events).toEqual(["max-hold", "aborted"]);
});
