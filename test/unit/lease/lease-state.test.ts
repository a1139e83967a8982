import { expect, test } from "vitest";

import { ScriptedNodes, VALID_MS } from "../support/scripted-nodes.ts";

test("a lease is lost once, and keeps its first cause", async () => {
  const lease = (await new ScriptedNodes().acquire()).lease();
  lease.lose("gone");
  lease.lose("closed");
  expect([lease.events, lease.loss(), lease.isHeld()]).toEqual([["gone", "aborted"], "gone", false]);
});

test("K1: a lease is no longer held at the exact end of its validity", async () => {
  const nodes = new ScriptedNodes();
  const lease = (await nodes.acquire()).lease();
  nodes.clock.skip(VALID_MS - 0.5);
  expect([lease.isHeld(), lease.loss()]).toEqual([true, undefined]);
  nodes.clock.skip(0.5);
  expect([lease.isHeld(), lease.loss()]).toEqual([false, "expired"]);
});

test("K2: the signal for a short maxHoldMs fires a quarter of the time early", async () => {
  const nodes = new ScriptedNodes();
  const lease = (await nodes.acquire()).lease({ maxHoldMs: 400 });
  await nodes.clock.advance(299);
  expect(lease.events).toEqual([]);
  await nodes.clock.advance(1);
  expect(lease.events).toEqual(["max-hold", "aborted"]);
});

test("K2: the time reserved for lockDelayMs doesn't enlarge the signal's guard time", async () => {
  const nodes = new ScriptedNodes();
  const lease = (await nodes.acquire()).lease({ lockDelayMs: 4_000, reserveMs: 4_000 });
  await nodes.clock.advance(VALID_MS - 4_000 - 301);
  expect(lease.events).toEqual([]);
  await nodes.clock.advance(1);
  expect(lease.events).toEqual(["expired", "aborted"]);
});

test("a released lease ignores a later loss", async () => {
  const lease = (await new ScriptedNodes().acquire()).lease();
  lease.end();
  lease.lose("gone");
  expect([lease.isOpen, lease.events]).toEqual([false, []]);
});

test.each([
  ["closed", undefined],
  ["expired", "expired"],
] as const)("K10: a timely release after the loss cause '%s' leaves the cause as %s", async (cause, loss) => {
  const lease = (await new ScriptedNodes().acquire()).lease();
  lease.lose(cause);
  lease.end();
  expect([lease.loss(), lease.remainingMs()]).toEqual([loss, 0]);
});

test("a lost lease has 0 ms left, never less", async () => {
  const lease = (await new ScriptedNodes().acquire()).lease();
  lease.lose("gone");
  expect(lease.remainingMs()).toBe(0);
});

test("a loss aborts the signal immediately, before the validity ends", async () => {
  const nodes = new ScriptedNodes();
  const lease = (await nodes.acquire()).lease();
  const signal = lease.signal(AbortController);
  lease.lose("closed");
  lease.atExpiry(() => lease.events.push(`over at ${nodes.clock.now()}`));
  expect(signal.reason).toBe("closed");
  await nodes.clock.advance(VALID_MS);
  expect(lease.events.at(-1)).toBe(`over at ${VALID_MS}`);
});

test.each(["before", "after"])("the signal is aborted even if first read %s the abort", async (when) => {
  const lease = (await new ScriptedNodes().acquire()).lease();
  const early = when === "before" ? lease.signal(AbortController) : undefined;
  lease.abortSignal("gone");
  expect((early ?? lease.signal(AbortController)).reason).toBe("gone");
});
