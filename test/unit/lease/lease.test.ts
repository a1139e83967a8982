/** A lease on a virtual clock: validity, signal, extension, and that a loss is final (K1–K3). */
import { describe, expect, test, vi } from "vitest";

import type { Instant } from "../../../src/clock/clock.ts";
import { VirtualClock } from "../../../lab/sim/virtual-clock.ts";
import { LeaseLostError } from "../../../src/errors.ts";
import { Events } from "../../../src/events.ts";
import type { Question } from "../../../src/node/patience.ts";
import type { Grant, ReleaseReport } from "../../../src/quorum/contract.ts";
import type { Renewal } from "../../../src/quorum/extend.ts";
import { Beats } from "../../../src/lease/beats.ts";
import { controlOf, type Lease } from "../../../src/lease/lease.ts";
import { LeaseControl } from "../../../src/lease/lease-control.ts";
import { Restoration } from "../../../src/lease/restoration.ts";
import { LockKeys } from "../../../src/lease/lock-keys.ts";

const TTL_MS = 10_000;
/** The beat of beats.ts for this ttl. */
const BEAT_MS = 50;
/** 5 % of the ttl. */
const GUARD_MS = 500;

/** A held lock whose nodes answer as the test says, after a delay. Valid for its whole ttl. */
class TestLock {
  sharedKeys: readonly string[] | undefined;
  readonly waiting = 0;
  readonly nodes = [{ name: "n1" }];
  readonly nodeKeys = ["k"];
  readonly holder = "o#1";
  readonly fence = 7;
  readonly largestProposal = 7;
  readonly provenFence = 7;
  readonly ttlMs = TTL_MS;
  readonly horizonMs = TTL_MS;
  readonly clock: VirtualClock;
  extendedAt: Instant;
  answer: Renewal["kind"] | "gone" = "renewed";
  delayMs = 1;
  extensions = 0;
  releases = 0;
  extending = 0;

  attach(): void {}

  share(): void {
    this.sharedKeys = this.nodeKeys;
  }

  constructor(clock: VirtualClock) {
    this.clock = clock;
    this.extendedAt = clock.now();
  }

  get validUntil(): Instant {
    return this.extendedAt + TTL_MS;
  }

  get endsAt(): Instant {
    return this.validUntil;
  }

  get confirmedAt(): Instant {
    return this.extendedAt;
  }

  async extend(): Promise<Renewal> {
    const t0 = this.clock.now();
    this.extensions++;
    this.extending++;
    await new Promise<void>((resolve) => this.clock.at(t0 + this.delayMs, resolve));
    this.extending--;
    if (this.clock.now() >= this.validUntil) return { kind: "lost", cause: "expired" };
    if (this.answer === "gone") return { kind: "lost", cause: "gone" };
    if (this.answer === "renewed") this.extendedAt = t0;
    return this.answer === "renewed" ? { kind: "renewed" } : { kind: "unknown" };
  }

  release(): Promise<ReleaseReport> {
    expect(this.extending, "a release waits for the extension in flight (K5)").toBe(0);
    this.releases++;
    return Promise.resolve({ outcome: "released", uncertain: [] });
  }

  verify(): Promise<"held"> {
    return Promise.resolve("held");
  }
}

function leased(
  autoExtend: boolean,
  maxHoldMs = Infinity,
): { lease: Lease; lock: TestLock; clock: VirtualClock } {
  return leasedAt(new VirtualClock(1_000), autoExtend, maxHoldMs);
}

function leasedAt(
  clock: VirtualClock,
  autoExtend: boolean,
  maxHoldMs = Infinity,
): { lease: Lease; lock: TestLock; clock: VirtualClock } {
  const lock = new TestLock(clock);
  const call = {
    asked: new LockKeys("k", {}, { keyPrefix: "" }),
    owner: "o",
    autoExtend,
    maxHoldMs,
    lockDelayMs: 0,
    reserveMs: 0,
    maxBlockMs: 0,
    inThread: false,
  };
  const home = {
    clock,
    events: new Events(),
    beats: new Beats(clock, {}, 10_000),
    restoration: new Restoration(clock),
    settings: {
      nodeTimeoutMs: 250,
      connectTimeoutMs: 1_000,
      hasNodeTimeout: false,
      defaultWaitMs: 10_000,
      clockWindowMs: 0,
      driftFactor: 0,
    },
    fleet: { nodes: lock.nodes as never },
    quorum: 1,
    despitePauses: <T>({ ask }: Question<T>) => ask(),
    checkTtl: () => {},
    held: {
      release: async (_: unknown, control: LeaseControl) => {
        await control.lastRound();
        return lock.release();
      },
      remove: () => {},
    },
    queue: { leave: () => {}, share: () => {}, waitingFor: () => 0 },
  };
  return { clock, lock, lease: new LeaseControl({ lock } as unknown as Grant, { call, home }).lease };
}

describe("a lease that is not extended", () => {
  test("the signal aborts one guard time before the validity ends, and the lease is held until the end", async () => {
    const { lease, clock } = leased(false);
    await clock.advance(TTL_MS - GUARD_MS - 1);
    expect(lease.signal.aborted).toBe(false);
    await clock.advance(1);
    expect(lease.signal.aborted).toBe(true);
    expect(lease.remainingMs()).toBe(GUARD_MS);
    await clock.advance(GUARD_MS - 0.001);
    expect(lease.isHeld()).toBe(true);
    await clock.advance(0.001);
    expect(lease.isHeld()).toBe(false);
  });

  test("a lease reports its expiry after a blocked event loop, before any timer runs", () => {
    const { lease, clock } = leased(false);
    clock.skip(TTL_MS);
    expect(lease.isHeld()).toBe(false);
    expect(() => lease.assertHeld()).toThrow(LeaseLostError);
    expect(controlOf(lease).loss()).toMatchObject({ lossCause: "expired" });
  });

  test("assertHeld(ms) throws if less than that time remains", async () => {
    const { lease, clock } = leased(false);
    await clock.advance(8_000);
    expect(() => lease.assertHeld(2_000)).not.toThrow();
    expect(() => lease.assertHeld(2_001)).toThrow(LeaseLostError);
    expect(() => lease.assertHeld(-1)).toThrow(RangeError);
  });
});

describe("an auto-extended lease", () => {
  test("auto-extends a lease every third of its TTL until it is released", async () => {
    const { lease, lock, clock } = leased(true);
    const times = [clock.now()];
    for (let ms = 0; ms < 10 * TTL_MS; ms++) {
      const before = lock.extensions;
      await clock.advance(1);
      if (lock.extensions > before) times.push(clock.now());
    }
    const gaps = times.slice(1).map((time, index) => time - (times[index] ?? 0));
    expect(gaps.length).toBeGreaterThanOrEqual(29);
    // At most one test step late, and at most one beat early.
    for (const gap of gaps) {
      expect(gap).toBeLessThanOrEqual(TTL_MS / 3 + 1);
      expect(gap).toBeGreaterThan(TTL_MS / 3 - BEAT_MS - 1);
    }
    expect(lease.isHeld()).toBe(true);
    await lease.release();
    expect(clock.pending).toBe(0);
  });

  test("extends leases that are due at nearly the same time together", async () => {
    const clock = new VirtualClock(1_000);
    const leases = [leasedAt(clock, true)];
    await clock.advance(1);
    leases.push(leasedAt(clock, true));
    const extensions = () => leases.map(({ lock }) => lock.extensions);
    for (let ms = 0; ms < TTL_MS / 3 && extensions().join() === "0,0"; ms++) await clock.advance(1);
    expect(extensions()).toEqual([1, 1]);
  });

  test("retries unanswered extensions, aborts the signal in time, and stays lost when the nodes return", async () => {
    const { lease, lock, clock } = leased(true);
    lock.answer = "unknown";
    await clock.advance(TTL_MS - GUARD_MS - 1);
    expect(lease.signal.aborted).toBe(false);
    expect(lock.extensions).toBeGreaterThan(5);
    await clock.advance(1);
    expect(lease.signal.reason).toMatchObject({ lossCause: "expired" });
    lock.answer = "renewed";
    await expect(lease.extend()).rejects.toBe(lease.signal.reason);
    expect(lease.signal.aborted).toBe(true);
  });

  test("an auto-extended lease survives a transient failure", async () => {
    const { lease, lock, clock } = leased(true);
    lock.answer = "unknown";
    await clock.advance(6_000);
    lock.answer = "renewed";
    await clock.advance(5 * TTL_MS);
    expect(lease.isHeld()).toBe(true);
  });

  test("a lease is lost immediately if an extension finds the lock gone", async () => {
    const { lease, lock, clock } = leased(true);
    lock.answer = "gone";
    await clock.advance(TTL_MS / 3 + 2);
    expect(lease.signal.reason).toMatchObject({ lossCause: "gone" });
    expect(lease.isHeld()).toBe(false);
  });

  test("an extension reply delayed by a blocked event loop doesn't revive the lease", async () => {
    const { lease, lock, clock } = leased(true);
    lock.delayMs = 2 * BEAT_MS;
    await clock.advance(TTL_MS / 3);
    expect(lock.extending).toBe(1);
    clock.skip(TTL_MS);
    await clock.advance(1);
    expect(lease.signal.aborted).toBe(true);
    expect(lease.isHeld()).toBe(false);
  });

  test("an auto-extended lease ends at maxHoldMs", async () => {
    const { lease, clock } = leased(true, 15_000);
    await clock.advance(15_000 - GUARD_MS);
    expect(lease.signal.reason).toMatchObject({ lossCause: "max-hold" });
    await clock.advance(GUARD_MS);
    expect(lease.isHeld()).toBe(false);
  });
});

describe("downgrading a writer to a reader", () => {
  test("downgrade() retries until enough nodes confirm it", async () => {
    const { lease, lock, clock } = leased(false);
    lock.answer = "unknown";
    let isConfirmed = false;
    const downgraded = lease.downgrade().then(() => (isConfirmed = true));
    await clock.advance(TTL_MS / 2);
    expect([isConfirmed, lock.sharedKeys]).toEqual([false, lock.nodeKeys]);
    lock.answer = "renewed";
    await clock.advance(TTL_MS / 4);
    await downgraded;
    expect([lease.isHeld(), clock.pending]).toEqual([true, 1]);
  });

  test("downgrade() rejects if the lease is released or lost meanwhile", async () => {
    const [released, expired] = [leased(false), leased(false)];
    const failures = [released, expired].map(({ lease, lock }) => {
      lock.answer = "unknown";
      return lease.downgrade().catch((error: unknown) => error);
    });
    await released.clock.advance(TTL_MS / 2);
    await released.lease.release();
    await released.clock.advance(200);
    expect(await failures[0]).toMatchObject({ lossCause: "released" });
    expect(released.clock.pending).toBe(0);
    await expired.clock.advance(TTL_MS - GUARD_MS);
    expect(await failures[1]).toBe(expired.lease.signal.reason);
    expect(expired.clock.pending).toBe(0);
  });
});

test("a release waits for the extension in flight, runs only once and leaves no timer", async () => {
  const { lease, lock, clock } = leased(true);
  lock.delayMs = 100;
  await clock.advance(TTL_MS / 3 + 1);
  expect(lock.extending).toBe(1);
  const releases = [lease.release(), lease.release()];
  await clock.advance(100);
  await Promise.all(releases);
  expect(lock.releases).toBe(1);
  expect(clock.pending).toBe(0);
  expect(lease.isHeld()).toBe(false);
  expect(lease.signal.reason).toMatchObject({ lossCause: "released" });
});

describe("a lease whose locker closes", () => {
  test("close() aborts a lease's signal, stops extending it and releases it when its validity ends", async () => {
    const { lease, lock, clock } = leased(true);
    await clock.advance(TTL_MS);
    const extended = lock.extensions;
    const leftMs = lease.remainingMs();
    let isOver = false;
    void controlOf(lease)
      .close()
      .then(() => (isOver = true));
    expect(lease.signal.reason).toMatchObject({ lossCause: "closed" });
    await clock.advance(leftMs - 1);
    expect([lease.isHeld(), lock.releases, lock.extensions, isOver]).toEqual([true, 0, extended, false]);
    expect(controlOf(lease).lossOfWork()).toBeUndefined();
    await clock.advance(1);
    expect([lease.isHeld(), lock.releases, lock.extensions, isOver]).toEqual([false, 1, extended, true]);
    expect(controlOf(lease).lossOfWork()).toMatchObject({ lossCause: "closed" });
    expect(clock.pending).toBe(0);
  });

  test("work counts as done if its holder releases in time while the locker closes", async () => {
    const { lease, lock, clock } = leased(true);
    const closed = controlOf(lease).close();
    await clock.advance(TTL_MS / 2);
    expect(await lease.release()).toMatchObject({ outcome: "released" });
    await closed;
    expect([lock.releases, controlOf(lease).lossOfWork(), clock.pending]).toEqual([1, undefined, 0]);
  });

  test("an extension in flight doesn't prolong a lease after close()", async () => {
    const { lease, lock, clock } = leased(false);
    await clock.advance(TTL_MS / 2);
    lock.delayMs = 10;
    const extension = lease.extend().catch((error: unknown) => error);
    const closed = controlOf(lease).close();
    await clock.advance(TTL_MS / 2);
    await closed;
    expect(await extension).toMatchObject({ lossCause: "closed" });
    expect([lease.isHeld(), lock.releases]).toEqual([false, 1]);
  });
});

test("a failed assertion of the kernel rejects the extension, and the next one has its own round", async () => {
  const { lease, lock, clock } = leased(false);
  vi.spyOn(lock, "extend").mockRejectedValueOnce(new Error("bug: a promised validity would shrink"));
  await expect(lease.extend()).rejects.toThrow("would shrink");
  const next = expect(lease.extend()).resolves.toBeUndefined();
  await clock.advance(10);
  await next;
});
