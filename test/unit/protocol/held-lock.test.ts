/** The border of the kernel: whatever outside code does with a grant, it gets no second holder. */
import { expect, test } from "vitest";

import { type Cause, type LeaseLimits, LeaseState } from "../../../src/lease/lease-state.ts";
import { extendTogether } from "../../../src/protocol/extend-together.ts";
import type { Grant, VotedLock } from "../../../src/protocol/held-lock.ts";
import { holders, REQUEST, settle, setUp, TTL_MS } from "../support/attempts.ts";
import { testProtocol } from "../support/test-nodes.ts";

class BareLease extends LeaseState<Cause> {
  onLateExtension(): void {}
  protected onLost(): void {}
  protected onAborted(): void {}
  protected reasonFor(cause: Cause): Cause {
    return cause;
  }
}

async function acquire(request = REQUEST) {
  const { clock, nodes } = setUp(3);
  const protocol = testProtocol(nodes, clock);
  const grant = await settle(protocol.attempt(request), clock);
  if (grant.kind !== "granted") throw new Error(`denied: ${grant.why}`);
  const limits = { nodeKeys: ["k"], maxHoldMs: Infinity, lockDelayMs: 0, reserveMs: 0 };
  const lease = (more: Partial<LeaseLimits> = {}) => new BareLease(grant, { ...limits, ...more }, clock);
  return { clock, nodes, protocol, grant, lock: grant.lock, lease };
}

test("the compiler refuses a home-made grant, and access to the validity", async () => {
  const { grant, lock } = await acquire();
  // @ts-expect-error A grant has a private field.
  const copy: Grant = { kind: "granted", lock, tally: grant.tally, compact: () => {} };
  // @ts-expect-error The validity is read-only.
  copy.lock.validUntil += 0;
  // @ts-expect-error Only the kernel sees this method.
  expect(() => lock.setValidity(0, 0, 0)).toThrow("would shrink");
});

test("a grant gives one lease, and none after its release", async () => {
  const [used, released] = [await acquire(), await acquire()];
  used.lease();
  expect(used.lease).toThrow("used twice");
  void released.lock.release();
  expect(released.lease).toThrow("used twice");
});

test.each([{ nodeKeys: ["k", "other"] }, { sharedKeys: ["k"] }, { reserveMs: -1 }])(
  "a lease cannot differ from its grant by %j",
  async (more) => {
    const { lease } = await acquire();
    expect(() => lease(more)).toThrow("exceed its grant");
  },
);

test("a lock under a valid lease is not released, handed over or detached", async () => {
  const { clock, nodes, protocol, lock, lease } = await acquire();
  lease().lose("closed"); // The holder still has the rest of the validity.
  await expect(lock.release()).rejects.toThrow("under a valid lease");
  await expect(protocol.handOver(lock, REQUEST)).rejects.toThrow("under a valid lease");
  expect(() => lock.end("detached")).toThrow("under a valid lease");
  await clock.advance(10);
  expect(holders(nodes)).toEqual([lock.holder, lock.holder, lock.holder]);
});

test("a detached lock is neither released nor extended (H1)", async () => {
  const { nodes, lock } = await acquire();
  lock.end("detached");
  await expect(lock.release()).rejects.toThrow("released and detached");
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

test("a common extension, which names one key per lock, skips a lock of several (K3)", async () => {
  const { clock, nodes, protocol, lock } = await acquire({ ...REQUEST, nodeKeys: ["k", "l"] });
  for (const node of nodes) Object.assign(node, { extendsTogether: true });
  const { validUntil } = lock;
  await settle(Promise.resolve(protocol.extendTogether?.(() => [lock], TTL_MS)), clock);
  expect(lock.validUntil).toBe(validUntil);
});

test("no lease comes from a part of a fleet or from the wrong mode, or outlasts maxTtlMs", async () => {
  const local = await acquire();
  for (const node of local.nodes) Object.assign(node, { isMemory: true });
  expect(local.lease).toThrow("stand in for a server");
  const partial = await acquire();
  for (const node of partial.nodes) Object.assign(node, { fleetSize: 4 });
  expect(partial.lease).toThrow("part of a fleet");
  expect((await acquire({ ...REQUEST, ttlMs: 1e9 })).lease).toThrow("outlast");
});

test("no batch of extensions goes to a node that would extend only its first lock", async () => {
  const { clock, nodes, lock } = await acquire();
  await clock.advance(100);
  for (const node of nodes) Object.assign(node, { extendsTogether: false });
  await expect(extendTogether([lock as VotedLock], TTL_MS)).rejects.toThrow("only one lock");
});
