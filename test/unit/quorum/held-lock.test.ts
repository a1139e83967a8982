/** The border of the kernel: whatever outside code does with a grant, it gets no second holder. */
import { describe, expect, test } from "vitest";

import { VirtualClock } from "../../../lab/sim/virtual-clock.ts";
import { type DetectedLoss, type LeaseLimits, LeaseState } from "../../../src/lease/lease-state.ts";
import { LockKeys } from "../../../src/lease/lock-keys.ts";
import { extendTogether } from "../../../src/quorum/extend-together.ts";
import { Grant, VotedLock } from "../../../src/quorum/held-lock.ts";
import { Tally } from "../../../src/quorum/tally.ts";
import { holders, REQUEST, settle, setUp, TTL_MS } from "../support/attempts.ts";
import { ScriptedNodes } from "../support/scripted-nodes.ts";
import { testProtocol } from "../support/test-nodes.ts";

class BareLease extends LeaseState<DetectedLoss> {
  onLateExtension(): void {}
  protected onWatched(): void {}
  protected onLost(): void {}
  protected onAborted(): void {}
  protected afterRunningFor(ms: number, run: () => void) {
    return this.clock.at(this.clock.now() + ms, run);
  }
  protected reasonFor(cause: DetectedLoss): DetectedLoss {
    return cause;
  }
}

const keysOf = (keys: string[], shared = false) => new LockKeys(keys, { shared }, { keyPrefix: "" });

async function acquire(request = REQUEST) {
  const { clock, nodes } = setUp(3);
  const protocol = testProtocol(nodes, clock);
  const grant = await settle(protocol.attempt(request), clock);
  if (grant.kind !== "granted") throw new Error(`denied: ${grant.why}`);
  const limits = { asked: keysOf(["k"]), maxHoldMs: Infinity, lockDelayMs: 0, reserveMs: 0 };
  const lease = (more: Partial<LeaseLimits> = {}) => new BareLease(grant, { ...limits, ...more }, clock);
  return { clock, nodes, protocol, grant, lock: grant.lock, lease };
}

test("the compiler rejects a hand-built grant and writes to the validity", async () => {
  const { grant, lock } = await acquire();
  // @ts-expect-error A grant has a private field.
  const copy: Grant = { kind: "granted", lock, tally: grant.tally, compact: () => {} };
  // @ts-expect-error The validity is read-only.
  copy.lock.validUntil += 0;
  // @ts-expect-error Only the kernel sees this method.
  expect(() => lock.setValidity(0, 0, 0)).toThrow("would shrink");
});

test("a grant yields only one lease, and no lease after its release", async () => {
  const [used, released] = [await acquire(), await acquire()];
  used.lease();
  expect(used.lease).toThrow("used twice");
  void released.lock.release();
  expect(released.lease).toThrow("used twice");
});

test.each([{ asked: keysOf(["k", "other"]) }, { asked: keysOf(["k"], true) }, { reserveMs: -1 }])(
  "throws if a lease differs from its grant by %j",
  async (more) => {
    const { lease } = await acquire();
    expect(() => lease(more)).toThrow("exceed its grant");
  },
);

test("a lock can't be released, handed over or detached while its lease is valid", async () => {
  const { clock, nodes, protocol, lock, lease } = await acquire();
  lease().lose("closed"); // The holder still has the rest of the validity.
  expect(() => lock.release()).toThrow("under a valid lease");
  await expect(protocol.handOver(lock, REQUEST)).rejects.toThrow("under a valid lease");
  expect(() => lock.end("detached")).toThrow("under a valid lease");
  await clock.advance(10);
  expect(holders(nodes)).toEqual([lock.holder, lock.holder, lock.holder]);
});

test("a detached lock can't be released or extended (H1)", async () => {
  const { nodes, lock } = await acquire();
  lock.end("detached");
  expect(() => lock.release()).toThrow("released and detached");
  expect(await lock.extend(TTL_MS)).toMatchObject({ kind: "lost" });
  expect(nodes[0]?.asked).toEqual(["acquire"]);
});

test("an extension does not revive a lease that expired before its lock (K8)", async () => {
  const { clock, lock, lease } = await acquire();
  const state = lease({ lockDelayMs: TTL_MS / 2, reserveMs: TTL_MS / 2 });
  const extension = lock.extend(10 * TTL_MS);
  await clock.advance(1);
  clock.skip(TTL_MS / 2); // The replies are read before the lease's timer runs.
  expect(state.isHeld()).toBe(false);
  expect(await settle(extension, clock)).toMatchObject({ kind: "renewed" });
  expect([state.isHeld(), state.loss()]).toEqual([false, "expired"]);
});

test("a batched extension skips a multi-key lock (K3)", async () => {
  const { clock, nodes, protocol, lock } = await acquire({ ...REQUEST, nodeKeys: ["k", "l"] });
  for (const node of nodes) Object.assign(node, { extendsTogether: true });
  const { validUntil } = lock;
  await settle(Promise.resolve(protocol.extendTogether?.(() => [lock], TTL_MS)), clock);
  expect(lock.validUntil).toBe(validUntil);
});

test("a lease on another clock than its lock is refused", async () => {
  const { grant } = await acquire();
  const limits = { asked: keysOf(["k"]), maxHoldMs: Infinity, lockDelayMs: 0, reserveMs: 0 };
  expect(() => new BareLease(grant, limits, new VirtualClock(0))).toThrow("another clock");
});

test("a lock under a lease is shared only after the holder has allowed it (J6)", async () => {
  const { lock, lease } = await acquire();
  const state = lease();
  expect(() => lock.share()).toThrow("still writes");
  state.allowReaders();
  lock.share();
  expect(lock.sharedKeys).toEqual(["k"]);
});

test("throws instead of sending a batched extension to a node that doesn't support it", async () => {
  const { clock, nodes, lock } = await acquire();
  await clock.advance(100);
  for (const node of nodes) Object.assign(node, { extendsTogether: false });
  await expect(extendTogether([lock as VotedLock], TTL_MS)).rejects.toThrow("only one lock");
});

describe("recorded votes", () => {
  test("a lock has no validity without a quorum", () => {
    const { context } = new ScriptedNodes();
    const lock = new VotedLock(context, { nodeKeys: ["k"] }, "me#1", 1);
    expect(() => new Grant(lock, new Tally(context, 0, 0), TTL_MS, TTL_MS)).toThrow("without a quorum");
    expect(lock).toMatchObject({ validUntil: -Infinity, ttlMs: 0, waiting: 0 });
  });

  test.each([
    ["g g g", false],
    ["g g h", true],
  ])("a grant with the votes '%s' keeps them for reports: %s", async (votes, isKept) => {
    const { grant } = await new ScriptedNodes().acquire(votes);
    grant.compact();
    expect(grant.tally !== undefined).toBe(isKept);
  });

  test("J6: a downgrade reaches the nodes with the next extension", async () => {
    const nodes = new ScriptedNodes();
    const { lock } = await nodes.acquire();
    lock.share();
    await nodes.round(lock.extend(TTL_MS), "g g g");
    expect(nodes.latest[0]).toMatchObject({ op: "extend", shared: ["k"] });
  });

  test("Q6: a release records whether any node notified a waiter", async () => {
    const nodes = new ScriptedNodes();
    const { lock } = await nodes.acquire();
    lock.releaseEverywhere(true);
    await nodes.reply("g f -");
    expect(lock.hasNotifiedWaiter).toBe(false);
    await nodes.reply([undefined, undefined, { kind: "granted", nowUs: 0, woke: true }]);
    expect(lock.hasNotifiedWaiter).toBe(true);
  });

  test("R2: a release is retried until even an unconfirmed extension has expired", async () => {
    const nodes = new ScriptedNodes();
    const { lock } = await nodes.acquire("g g g", { ttlMs: 100 });
    nodes.clock.skip(50);
    await nodes.round(lock.extend(500), "- - -");
    lock.releaseEverywhere(true);
    expect(nodes.releasesUntil).toBe(50 + 500 + 2);
  });

  test("K8: a release confirmed exactly at the end of the validity is uncertain", async () => {
    const nodes = new ScriptedNodes();
    const { lock } = await nodes.acquire();
    nodes.clock.skip(lock.validUntil);
    expect(lock.report(0, true).outcome).toBe("uncertain");
  });

  test("throws on releasing or handing over a lock under a valid lease, or releasing a detached lock", async () => {
    const nodes = new ScriptedNodes();
    const [leased, detached] = [await nodes.acquire(), await nodes.acquire()];
    leased.lease();
    detached.lock.end("detached");
    const bid = { op: "acquire", keys: ["k"], holder: "next", proposal: 1, tauUs: 0, ttlMs: 1 } as const;
    expect(() => leased.lock.exchangeFor(bid)).toThrow("under a valid lease");
    expect(() => leased.lock.releaseEverywhere(true)).toThrow("under a valid lease");
    expect(() => detached.lock.releaseEverywhere(true)).toThrow("released and detached");
  });
});
