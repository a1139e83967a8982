/** Helpers for tests of the protocol on in-memory nodes and a virtual clock. */
import { VirtualClock } from "../../../lab/sim/virtual-clock.ts";
import type { Denial, Grant, HeldLock } from "../../../src/quorum/contract.ts";
import { type TestNode, testNodes } from "./test-nodes.ts";

export const TTL_MS = 10_000;
export const REQUEST = { nodeKeys: ["k"], owner: "me", ttlMs: TTL_MS, minValidityMs: 1_000 };

export async function settle<T>(promise: Promise<T>, clock: VirtualClock, withinMs = 1_000): Promise<T> {
  let value: { readonly it: T } | undefined;
  void promise.then((it) => (value = { it }));
  for (let ms = 0; ms < withinMs && value === undefined; ms++) await clock.advance(1);
  if (value === undefined) throw new Error(`not settled within ${withinMs} ms`);
  return value.it;
}

export function setUp(size: number): { clock: VirtualClock; nodes: TestNode[] } {
  const clock = new VirtualClock(1_000);
  return { clock, nodes: testNodes(size, clock) };
}

export async function granted(outcome: Promise<Grant | Denial>, clock: VirtualClock): Promise<HeldLock> {
  const settled = await settle(outcome, clock);
  if (settled.kind !== "granted") throw new Error(`denied: ${settled.why}`);
  return settled.lock;
}

export function holders(nodes: readonly TestNode[]): (string | undefined)[] {
  return nodes.map((node) => node.holder("k"));
}
