import { expect, onTestFinished, test, vi } from "vitest";

import type { LockNode, Request, Vote } from "../../../../src/node/lock-node.ts";
import { MemoryNode, memoryVoter } from "../../../../src/node/memory/memory-node.ts";
import { NodeState } from "../../../../src/node/memory/node-state.ts";

const START_US = 1_000_000_000;
const WAITER = { id: "w", sinceUs: 2, leavesOthers: false };

function setUp() {
  const time = { nowUs: START_US, seenUs: [] as number[] };
  const memory = new MemoryNode(() => time.nowUs, 60_000);
  const node: LockNode = memoryVoter(memory, (nowUs) => time.seenUs.push(nowUs));
  const ask = (request: Request) => new Promise<Vote>((resolve) => node.ask(request, resolve));
  const acquire = (holder: string, more = {}) =>
    ask({ op: "acquire", keys: ["k"], holder, proposal: time.nowUs, tauUs: 0, ttlMs: 1_000, ...more });
  const release = (holder: string, key = "k") =>
    ask({ op: "release", keys: [key], holder, proposal: START_US, wakes: true });
  return { time, memory, node, acquire, release };
}

test("grants without a quarantine or a clock window, and reports its time", async () => {
  const { time, node, acquire } = setUp();
  expect(await acquire("a")).toEqual({ kind: "granted", nowUs: START_US });
  expect(time.seenUs).toEqual([START_US]);
  expect(node).toMatchObject({ isMemory: true, isHealthy: true });
  const snapshot = await new Promise((resolve) => node.inspect(["k"], resolve));
  expect(snapshot).toMatchObject({ keys: [{ holder: "a", remainingMs: 1_000 }] });
});

test("votes from time 0, and deletes a lock as soon as it has expired (N10)", async () => {
  const { time, memory, acquire, release } = setUp();
  time.nowUs = 1;
  expect(await acquire("a", { proposal: 1_000_001 })).toMatchObject({ kind: "granted" });
  expect(memory.size).toBe(2);
  time.nowUs = 1_001_000;
  await release("none");
  expect(memory.size).toBe(1);
});

test("a proposal may be 1 s ahead of its clock, and no more (N8)", async () => {
  const { acquire } = setUp();
  expect(await acquire("a", { proposal: START_US + 1_000_001 })).toMatchObject({ reason: "clock" });
  expect(await acquire("a", { proposal: START_US + 1_000_000 })).toMatchObject({ kind: "granted" });
});

test.each([true, false])("a release notifies a waiter only while it listens: %s", async (isListening) => {
  const { memory, acquire, release } = setUp();
  const heard: string[] = [];
  await new Promise<void>((ready) => memory.listen(WAITER.id, (key) => heard.push(key), ready));
  await acquire("a");
  await acquire("b", { waiter: WAITER });
  if (!isListening) memory.deafen(WAITER.id);
  expect("woke" in (await release("a"))).toBe(isListening);
  expect(heard).toEqual(isListening ? ["k"] : []);
});

test("every 10,000th request starts a sweep that keeps 10,000 fences", async () => {
  onTestFinished(() => void vi.restoreAllMocks());
  // The mutant run leaves out long tests, such as the next, whose leftover votes would count against any test after it.
  // Without the votes, this one is short enough.
  vi.spyOn(NodeState.prototype, "apply").mockReturnValue({ kind: "granted", nowUs: START_US });
  const { release } = setUp();
  const votes: Promise<Vote>[] = [];
  const sweeps: unknown[] = [];
  vi.spyOn(NodeState.prototype, "sweep").mockImplementation((...args) => {
    sweeps.push([votes.length + 1, ...args]);
  });
  while (votes.length < 20_000 && sweeps.length <= 2) votes.push(release("none"));
  await Promise.all(votes);
  expect(sweeps).toEqual([
    [10_000, START_US, 10_000],
    [20_000, START_US, 10_000],
  ]);
});

test("expired keys are dropped after every 10,000 requests", async () => {
  const { time, memory, acquire, release } = setUp();
  const makeRequests = (count: number) =>
    Promise.all(Array.from({ length: count }, () => release("none", "other")));
  for (const sweep of [1, 2]) {
    await acquire("a");
    time.nowUs += 100_000_000;
    await makeRequests(9_998);
    expect(memory.size, `before sweep ${sweep}`).toBe(3);
    await makeRequests(1);
    expect(memory.size, `after sweep ${sweep}`).toBe(1);
  }
});
