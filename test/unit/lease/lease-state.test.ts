import { describe, expect, test, vi } from "vitest";

import type { Clock } from "../../../src/clock/clock.ts";
import type { LeaseLimits } from "../../../src/lease/lease-state.ts";
import { OwnAbort } from "../../../src/support/callbacks.ts";
import { ScriptedNodes, TTL_MS, VALID_MS } from "../support/scripted-nodes.ts";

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

describe("E6: a lease whose lock outlasts its validity", () => {
  const LONG_MS = 50_000;
  /** One guard time before the validity ends. */
  const DUE_MS = VALID_MS - 500;

  async function long(limits: Partial<LeaseLimits> = {}) {
    const nodes = new ScriptedNodes({ horizonMs: TTL_MS });
    const { lock, lease: leaseOf } = await nodes.acquire("g g g", { ttlMs: LONG_MS });
    const lease = leaseOf(limits);
    /** Checks that its holder is told at exactly that time. */
    const expectLossAt = async (ms: number) => {
      await nodes.clock.advance(ms - 0.25 - nodes.clock.now());
      expect(lease.events).toEqual([]);
      await nodes.clock.advance(0.25);
      expect(lease.events).toEqual(["expired", "aborted"]);
    };
    return { nodes, lease, expectLossAt, confirm: (votes: string) => nodes.round(lock.extend(0), votes) };
  }

  test("gets half of its guard time for a confirmation", async () => {
    await (await long()).expectLossAt(DUE_MS + 250);
  });

  test.each([
    [0.5, VALID_MS - 0.25],
    [0, VALID_MS + 1_000],
    [-20_000, VALID_MS + 21_000],
  ])("after a pause that leaves %d ms of validity, is lost at %d ms", async (leftMs, lostAt) => {
    const { nodes, expectLossAt } = await long();
    nodes.clock.skip(VALID_MS - leftMs);
    await expectLossAt(lostAt);
  });

  test("is lost at once if a confirmation has failed", async () => {
    const { nodes, confirm, expectLossAt } = await long();
    await nodes.clock.advance(10);
    await confirm("g t t");
    await expectLossAt(DUE_MS);
  });

  test.each([10, DUE_MS - 10])("begins anew with a confirmation after %d ms", async (ms) => {
    const { nodes, confirm, expectLossAt } = await long();
    await nodes.clock.advance(ms);
    await confirm("g g g");
    await expectLossAt(ms + DUE_MS + 250);
  });

  test("stays in doubt after the warning of its end, but not after its release", async () => {
    const { nodes, lease } = await long({ maxHoldMs: 20_000 });
    const signal = lease.signal(OwnAbort);
    nodes.clock.skip(19_999);
    expect([signal.aborted, lease.isInDoubt]).toEqual([true, true]);
    lease.end();
    expect(lease.isInDoubt).toBe(false);
  });

  test("K13: goes on to its very end for a holder that can't be told", async () => {
    await (await long({ cannotBeTold: true })).expectLossAt(LONG_MS - 2);
  });

  test("K2: warns such a holder in time once it has a signal", async () => {
    const { lease, expectLossAt } = await long({ cannotBeTold: true });
    lease.signal(AbortController);
    await expectLossAt(DUE_MS + 250);
  });

  test("does so if the signal is first read after the lease's youth", async () => {
    const { nodes, lease, expectLossAt } = await long({ cannotBeTold: true });
    await nodes.clock.advance(DUE_MS / 2);
    lease.signal(AbortController);
    await expectLossAt(DUE_MS + 250);
  });
});

test("a lease's youth ends after an eighth of its validity, and once, although its guard timer is set again", async () => {
  const nodes = new ScriptedNodes();
  const lease = (await nodes.acquire()).lease({ cannotBeTold: true });
  const watched = vi.spyOn(lease as unknown as { onWatched(): void }, "onWatched");
  await nodes.clock.advance(VALID_MS / 8 - 1);
  expect(watched).not.toHaveBeenCalled();
  await nodes.clock.advance(1);
  expect(watched).toHaveBeenCalledOnce();
  lease.signal(AbortController);
  expect(watched).toHaveBeenCalledOnce();
});

test("a signal that is first read under a lease leaves one timer, and none after its end", async () => {
  const nodes = new ScriptedNodes();
  const [held, ended] = [await nodes.acquire(), await nodes.acquire()].map(({ lease }) =>
    lease({ cannotBeTold: true }),
  );
  ended?.end();
  const timers = nodes.clock.pending;
  for (const lease of [held, ended]) lease?.signal(AbortController);
  expect(nodes.clock.pending).toBe(timers);
});

test.each([true, false])(
  "K15: if a lease may be dropped (%s), only the timers before an extension keep the process alive",
  async (mayBeDropped) => {
    const nodes = new ScriptedNodes();
    const { lock, lease } = await nodes.acquire();
    const at = vi.spyOn(nodes.clock as Clock, "at");
    lease({ mayBeDropped });
    await nodes.clock.advance(TTL_MS / 4);
    const before = at.mock.calls.slice();
    await nodes.round(lock.extend(2 * TTL_MS), "g g g");
    at.mockClear(); // The round's own timer has ended with it.
    await nodes.clock.advance(TTL_MS);
    const unrefs = [...before, ...at.mock.calls].map(([, , unref = false]) => unref);
    expect(unrefs).toEqual([false, false, mayBeDropped]);
  },
);
