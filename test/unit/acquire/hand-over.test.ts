/**
 * Hand-overs within one process (X1–X3), with the real queue and a fake lock.
 */
import { describe, expect, test } from "vitest";

import { type AcquireParts, Acquisition } from "../../../src/acquire/acquirer.ts";
import { HandOver } from "../../../src/acquire/hand-over.ts";
import { LocalQueue, type Turn } from "../../../src/acquire/local-queue.ts";
import { AttemptPace } from "../../../src/acquire/pace.ts";
import { OpenCalls } from "../../../src/clock/open-calls.ts";
import { VirtualClock } from "../../../lab/sim/virtual-clock.ts";
import { LockKeys } from "../../../src/lease/lock-keys.ts";
import type {
  AttemptRequest,
  Denial,
  Grant,
  HandOver as HandedOver,
  HeldLock,
  LockProtocol,
  ReleaseReport,
} from "../../../src/quorum/contract.ts";
import { createShares } from "../../../src/redis/requests/limit.ts";

const HELD_MS_MAX = 100;
const HAND_OVERS_MAX = 32;

const RELEASED: ReleaseReport = { outcome: "released", uncertain: [] };
const HANDED: ReleaseReport = { outcome: "released", uncertain: ["n2"] };

function callFor(keys: readonly string[], home: AcquireParts): Acquisition {
  const call = {
    asked: new LockKeys(keys, {}, { keyPrefix: "" }),
    keys,
    nodeKeys: keys,
    sharedKeys: undefined,
    owner: "test",
    ttlMs: 10_000,
    minValidityMs: 0,
    waitMs: Infinity,
    isBounded: true,
    outageMs: 0,
    autoExtend: false,
    maxBlockMs: 0,
    inThread: false,
    maxHoldMs: Infinity,
    holdAtLeastMs: 0,
    lockDelayMs: 0,
    reserveMs: 0,
    once: false,
    signal: undefined,
    retry: undefined,
    began: home.clock.now(),
  };
  return new Acquisition(call, home);
}

/** Records its calls. */
class TestLock {
  readonly nodeKeys: readonly string[];
  readonly fence: number;
  hasNotifiedWaiter = false;
  readonly asked: string[] = [];
  request: AttemptRequest | undefined;
  /** What the nodes say to a hand-over. */
  answer: () => Promise<HandedOver>;

  constructor(nodeKeys: readonly string[], fence = 1) {
    this.nodeKeys = nodeKeys;
    this.fence = fence;
    this.answer = () => Promise.resolve(this.granted());
  }

  readonly next = (): TestLock => (this.#next ??= new TestLock(this.nodeKeys, this.fence + 1));
  #next: TestLock | undefined;

  granted(): HandedOver {
    return { outcome: { kind: "granted", lock: this.next().held } as Grant, report: HANDED };
  }

  denied(): HandedOver {
    const denial: Denial = {
      reports: () => [],
      kind: "denied",
      why: "held",
      heldNodeKeys: [],
      freeInMs: undefined,
      isLasting: false,
      roundTripMs: 1,
      ahead: undefined,
    };
    return { outcome: denial, report: RELEASED };
  }

  handOver(request: AttemptRequest): Promise<HandedOver> {
    this.asked.push("hand over");
    this.request = request;
    return this.answer();
  }

  release(_beganAt?: number, _endsAt?: number): Promise<ReleaseReport> {
    this.asked.push("release");
    return Promise.resolve(RELEASED);
  }

  get held(): HeldLock {
    return this as unknown as HeldLock;
  }
}

/** One call holds `first`; calls for each of `others` wait, in this order. */
function setUp(first: readonly string[], ...others: readonly (readonly string[])[]) {
  const clock = new VirtualClock(1_000);
  const closing = new AbortController();
  const queue = new LocalQueue<Acquisition>(clock);
  const pace = new AttemptPace(clock);
  const settled: number[] = [];
  class Open extends OpenCalls {
    override end(): void {
      super.end();
      settled.push(clock.now());
    }
  }
  const protocol = { handOver: (_, request) => lock.handOver(request) } as LockProtocol;
  const parts = { queue, pace, open: new Open(), clock, protocol, closing: closing.signal };
  const { releaseLimit } = createShares(clock);
  const home = { ...parts, releaseLimit } as unknown as AcquireParts;
  const handOver = new HandOver();
  const holder = callFor(first, home);
  queue.join(holder);
  queue.noteLocked(holder);
  holder.heldSince = clock.now();
  const lock = new TestLock(first);
  const waiters = others.map((keys) => callFor(keys, home));
  for (const waiter of waiters) queue.join(waiter);
  const turns: (Turn | undefined)[] = waiters.map(() => undefined);
  const giveUps = waiters.map(() => new AbortController());
  waiters.forEach((waiter, index) => {
    const signal = giveUps[index]?.signal;
    const patience = { deadline: () => Infinity, signal, closing: closing.signal };
    queue.turn(waiter, patience).then(
      (turn) => (turns[index] = turn),
      () => queue.leave(waiter),
    );
  });
  const [next = holder] = waiters;
  return {
    clock,
    closing,
    queue,
    pace,
    home,
    handOver,
    releaseLimit,
    holder,
    lock,
    waiters,
    next,
    turns,
    giveUps,
    settled,
  };
}

describe("handover or release", () => {
  test.each<[number, number, string, string]>([
    [0, 0, "hand over", "a call is waiting"],
    [HAND_OVERS_MAX - 1, 0, "hand over", "this is the last handover allowed"],
    [HAND_OVERS_MAX, 0, "release", "the handover limit is reached (X3)"],
    [0, HELD_MS_MAX, "hand over", "the time limit is not yet exceeded"],
    [0, HELD_MS_MAX + 1, "release", "the time limit is exceeded (X3)"],
  ])("after %d handovers and %d ms, chooses to %s: %s", async (handOvers, heldMs, asked) => {
    const here = setUp(["k"], ["k"]);
    here.holder.handOvers = handOvers;
    here.clock.skip(heldMs);
    await here.handOver.releaseOrHandOver(here.holder, here.lock.held);
    expect(here.lock.asked).toEqual([asked]);
    await here.clock.advance(0);
    expect(here.turns).toEqual([asked === "release" ? "first" : "handed"]);
  });

  test.each<[string, readonly string[], readonly (readonly string[])[], string]>([
    ["no call waits", ["a"], [], "release"],
    ["the waiter wants the same keys in another order", ["a", "b"], [["b", "a"]], "hand over"],
    ["the waiter wants one key of two", ["a", "b"], [["a"]], "release"],
    ["the waiter wants one more key", ["a"], [["a", "b"]], "release"],
    ["only the second waiter wants the same keys", ["a", "b"], [["a"], ["a", "b"]], "release"],
  ])("if %s (held %s, waiting %j), chooses to %s", async (_, keys, others, asked) => {
    const here = setUp(keys, ...others);
    await here.handOver.releaseOrHandOver(here.holder, here.lock.held);
    expect(here.lock.asked).toEqual([asked]);
  });

  test("a closing locker releases the lock instead of handing it over", async () => {
    const here = setUp(["k"], ["k"]);
    here.closing.abort();
    await here.handOver.releaseOrHandOver(here.holder, here.lock.held);
    expect(here.lock.asked).toEqual(["release"]);
  });
});

describe("the receiver of a handover", () => {
  test("a handover passes on the new grant, the hold time and the handover count", async () => {
    const { clock, handOver, holder, lock, next, turns, settled } = setUp(["k"], ["k"]);
    const since = clock.now();
    holder.handOvers = 4;
    clock.skip(30);
    const report = await handOver.releaseOrHandOver(holder, lock.held);
    await clock.advance(0);
    expect(turns).toEqual(["handed"]);
    expect(report).toBe(HANDED);
    expect(next.grant?.lock).toBe(lock.next());
    expect([next.heldSince, next.handOvers]).toEqual([since, 5]);
    expect([next.hasLock, next.isInQueue, holder.isInQueue]).toEqual([true, true, false]);
    expect(settled).toHaveLength(1);
  });

  test("a handover requests the lock with the waiter's own keys and options", async () => {
    const here = setUp(["a", "b"], ["b", "a"]);
    await here.handOver.releaseOrHandOver(here.holder, here.lock.held);
    expect(here.lock.request).toMatchObject({ nodeKeys: ["b", "a"], owner: "test", ttlMs: 10_000 });
  });

  test("a handover goes to the call that has waited longest", async () => {
    const here = setUp(["k"], ["k"], ["k"]);
    await here.handOver.releaseOrHandOver(here.holder, here.lock.held);
    await here.clock.advance(0);
    expect(here.turns).toEqual(["handed", undefined]);
  });
});

describe("a denied handover", () => {
  test("a denied handover counts toward the rate limit, and the waiter makes its own attempt", async () => {
    const here = setUp(["k"], ["k"]);
    here.lock.answer = () => Promise.resolve(here.lock.denied());
    const noted: (readonly string[])[] = [];
    here.pace.noteFailure = (nodeKeys) => noted.push(nodeKeys);
    const report = await here.handOver.releaseOrHandOver(here.holder, here.lock.held);
    await here.clock.advance(0);
    expect([report, here.turns, here.next.grant]).toEqual([RELEASED, ["first"], undefined]);
    expect(noted).toEqual([["k"]]);
    expect(here.settled).toHaveLength(1);
  });
});

/** It gives up while the nodes are asked on its behalf. */
test("releases a lock handed to an aborted call before the next waiter gets its turn", async () => {
  const { clock, handOver, holder, lock, next, giveUps, turns } = setUp(["k"], ["k"], ["k"]);
  let answer: () => void = () => {};
  const asked = new Promise<void>((resolve) => (answer = resolve));
  lock.answer = () => asked.then(() => lock.granted());
  const given = handOver.releaseOrHandOver(holder, lock.held);
  giveUps[0]?.abort();
  await clock.advance(0);
  expect([next.isInQueue, turns]).toEqual([false, [undefined, undefined]]);
  answer();
  expect(await given).toBe(HANDED);
  expect(lock.next().asked).toEqual(["release"]);
  expect(next.grant).toBeUndefined();
  await clock.advance(0);
  expect(turns).toEqual([undefined, "first"]);
});

/** For one microtask after the abort, the wait has ended and the ticket is still queued. */
test("a grant that races with an abort is either delivered or released, at every step", async () => {
  const ends = new Set<string>();
  for (let steps = 0; steps < 12; steps++) {
    const { clock, handOver, holder, lock, giveUps, turns } = setUp(["k"], ["k"]);
    const microtasks = async (count: number): Promise<void> => {
      for (let step = 0; step < count; step++) await Promise.resolve();
    };
    lock.answer = async () => {
      void microtasks(4).then(() => giveUps[0]?.abort());
      await microtasks(steps);
      return lock.granted();
    };
    await handOver.releaseOrHandOver(holder, lock.held);
    await clock.advance(0);
    const end = `${turns[0] ?? "gave up"}, lock ${lock.next().asked.join()}`;
    expect(["handed, lock ", "gave up, lock release"], `after ${steps} steps`).toContain(end);
    ends.add(end);
  }
  // The test proves nothing unless both outcomes occur.
  expect(ends.size).toBe(2);
});

describe("many releases at once (K5)", () => {
  const AT_A_TIME = 1_024;
  const SILENT: ReleaseReport = { outcome: "uncertain", uncertain: ["node"] };

  async function giveBack(locks: number) {
    const { home, clock, queue, handOver, releaseLimit } = setUp(["k"]);
    const asked: { readonly answer: (report: ReleaseReport) => void; readonly endsAt: number | undefined }[] =
      [];
    const reports: ReleaseReport[] = [];
    for (let each = 0; each < locks; each++) {
      const holder = callFor([`k${each}`], home);
      const lock = new TestLock(holder.nodeKeys);
      lock.release = (_beganAt?: number, endsAt?: number) =>
        new Promise((answer) => asked.push({ answer, endsAt }));
      queue.join(holder);
      void handOver.releaseOrHandOver(holder, lock.held).then((report) => reports.push(report));
    }
    const answer = async (from: number, to: number, report: ReleaseReport): Promise<void> => {
      for (const each of asked.slice(from, to)) each.answer(report);
      await clock.advance(0);
    };
    await clock.advance(0);
    return { clock, releaseLimit, asked, reports, answer };
  }

  test("sends 1,024 releases at a time, and another after each reply", async () => {
    const { asked, reports, answer } = await giveBack(AT_A_TIME + 3);
    expect(asked).toHaveLength(AT_A_TIME);
    await answer(0, 2, RELEASED);
    expect(asked).toHaveLength(AT_A_TIME + 2);
    // A node that refuses is not silent, nor is a single release without an answer.
    await answer(2, 3, SILENT);
    await answer(3, AT_A_TIME + 3, RELEASED);
    expect(asked).toHaveLength(AT_A_TIME + 3);
    expect(reports).toHaveLength(AT_A_TIME + 3);
  });

  test("sends all queued releases at once if the nodes don't reply", async () => {
    const { clock, asked, answer } = await giveBack(3 * AT_A_TIME);
    await answer(0, AT_A_TIME - 1, SILENT);
    expect(asked).toHaveLength(2 * AT_A_TIME - 1);
    await answer(AT_A_TIME - 1, AT_A_TIME, SILENT);
    expect(asked).toHaveLength(3 * AT_A_TIME);
    expect(asked.at(-1)?.endsAt).toBe(clock.now());
  });

  test("sends all queued releases with their usual timeout when the locker runs out of time", async () => {
    const { clock, releaseLimit, asked } = await giveBack(2 * AT_A_TIME);
    releaseLimit.admitAll();
    await clock.advance(0);
    expect(asked).toHaveLength(2 * AT_A_TIME);
    expect(asked.at(-1)?.endsAt).toBe(undefined);
  });
});

describe("yielding after a release that notified another process (Q6)", () => {
  test.each<[boolean, number, number, string]>([
    [true, 4, 13, "three times as long, plus 1 ms"],
    [true, 0, 1, "the minimum"],
    [false, 4, 0, "no other process is waiting"],
  ])(
    "after a release (waiter notified: %s) that took %d ms, yields for %d ms: %s",
    async (hasNotifiedWaiter, tookMs, delayMs) => {
      const { clock, handOver, holder, lock, pace } = setUp(["k"]);
      lock.release = async () => {
        clock.skip(tookMs);
        lock.hasNotifiedWaiter = hasNotifiedWaiter;
        return RELEASED;
      };
      await handOver.releaseOrHandOver(holder, lock.held);
      expect(pace.holdBackMs(["k"])).toBe(delayMs);
    },
  );
});

test("the next call gets its turn only after the nodes have replied to the release", async () => {
  const { clock, handOver, holder, lock, queue, turns, settled } = setUp(["k"], ["k"]);
  holder.handOvers = HAND_OVERS_MAX;
  let answer: (report: ReleaseReport) => void = () => {};
  lock.release = () => new Promise((resolve) => (answer = resolve));
  const given = handOver.releaseOrHandOver(holder, lock.held);
  await clock.advance(10);
  expect([turns, holder.isInQueue, settled]).toEqual([[undefined], true, []]);
  answer(RELEASED);
  await given;
  await clock.advance(0);
  expect([turns, holder.isInQueue, settled.length, queue.isInUse("k")]).toEqual([["first"], false, 1, true]);
});
