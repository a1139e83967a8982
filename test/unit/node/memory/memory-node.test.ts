import { expect, onTestFinished, test, vi } from "vitest";

import type { LockNode, Request, Vote } from "../../../../src/node/lock-node.ts";
import { LockTable } from "../../../../src/node/memory/lock-table.ts";
import { MemoryNode, memoryVoter } from "../../../../src/node/memory/memory-node.ts";

const START_US = 1_000_000_000;
const WAITER = { id: "w", sinceUs: 2, leavesOthers: false };

function setUp() {
  const time = { nowUs: START_US, seenUs: [] as number[] };
  const memory = new MemoryNode(() => time.nowUs);
  const node: LockNode = memoryVoter(memory, (nowUs) => time.seenUs.push(nowUs));
  const ask = (request: Request) => new Promise<Vote>((resolve) => node.ask(request, resolve));
  const acquire = (holder: string, more = {}) =>
    ask({ op: "acquire", keys: ["k"], holder, proposal: time.nowUs, tauUs: 0, ttlMs: 1_000, ...more });
  const release = (holder: string) =>
    ask({ op: "release", keys: ["k"], holder, proposal: START_US, wakes: true });
  return { time, memory, node, acquire, release };
}

test("grants without a quarantine or a clock window, and reports its time", async () => {
  const { time, memory, node, acquire } = setUp();
  expect(await acquire("a")).toEqual({ kind: "granted", nowUs: START_US });
  expect([time.seenUs, memory.size]).toEqual([[START_US], 1]);
  expect(node).toMatchObject({ isMemory: true, isHealthy: true });
  const snapshot = await new Promise((resolve) => node.inspect(["k"], resolve));
  expect(snapshot).toMatchObject({ keys: [{ holder: "a", remainingMs: 1_000 }] });
});

test("S2: refuses a fence from before its start", async () => {
  expect(await setUp().acquire("a", { proposal: START_US - 1 })).toMatchObject({ reason: "stale" });
});

test.each(["acquire", "exchange"])(
  "N8: refuses an %s whose fence is more than a second ahead",
  async (op) => {
    const { acquire } = setUp();
    const bid = (aheadUs: number) => acquire("a", { op, from: "b", proposal: START_US + aheadUs });
    expect(await bid(1_000_001)).toEqual({ kind: "refused", nowUs: START_US, reason: "clock" });
    expect(await bid(1_000_000)).toMatchObject({ kind: "granted" });
  },
);

test.each([true, false])("a release notifies a waiter only while it listens: %s", async (isListening) => {
  const { memory, acquire, release } = setUp();
  const heard: string[] = [];
  await new Promise<void>((ready) => memory.listen(WAITER.id, (key) => heard.push(key), ready));
  await acquire("a");
  await acquire("b", { waiter: WAITER });
  expect(memory.list()).toMatchObject({ keys: [{ name: "k", queue: [["w", 2]] }], listeners: ["w"] });
  if (!isListening) memory.deafen(WAITER.id);
  expect("woke" in (await release("a"))).toBe(isListening);
  expect(heard).toEqual(isListening ? ["k"] : []);
});

test("every 10,000th request starts a sweep that keeps 10,000 fences", async () => {
  onTestFinished(() => void vi.restoreAllMocks());
  // Without the votes, this test is short enough for the mutant run.
  vi.spyOn(LockTable.prototype, "apply").mockReturnValue({ kind: "granted", nowUs: START_US });
  const { release } = setUp();
  const votes: Promise<Vote>[] = [];
  const sweeps: unknown[] = [];
  vi.spyOn(LockTable.prototype, "sweep").mockImplementation((...args) => {
    sweeps.push([votes.length + 1, ...args]);
  });
  while (votes.length < 20_000 && sweeps.length <= 2) votes.push(release("none"));
  await Promise.all(votes);
  expect(sweeps).toEqual([
    [10_000, START_US, 10_000],
    [20_000, START_US, 10_000],
  ]);
});
