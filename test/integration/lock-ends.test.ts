/**
 * T3 on real servers: a clock that jumps ahead and back ends no lock. Other Redlock clients and ours exclude each other (T5).
 */
import { describe, expect, test } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import type { Cluster } from "../../lab/chaos/servers/cluster.ts";
import { clockShimUnavailable } from "../../lab/chaos/servers/node-clock.ts";
import {
  type AcquireOptions,
  createLocker,
  type Lease,
  type Locker,
  type QuorumOptions,
} from "../../src/index.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { PATIENT } from "../harness/patient.ts";
import { endLockOn } from "../harness/end-lock.ts";

const KEY = "account";
const MINUTE_MS = 60_000;

const cleanUp = afterEachTest();
const servers = serversFor(cleanUp);

/** A client that treats the servers as new. */
function client(cluster: Cluster, more: Partial<QuorumOptions> = {}): Locker {
  const nodes = cluster.urls;
  const made = createLocker({
    mode: "quorum",
    nodes,
    restartGuard: "first-use",
    ttlMs: 50_000,
    nodeTimeoutMs: 20_000,
    clockWindowMs: 5_000,
    ...more,
  });
  cleanUp(() => made.close({ withinMs: 0 }));
  return made;
}

/** Waits until every node has the lock: an acquire only guarantees a quorum. */
async function heldEverywhere(locker: Locker, options?: AcquireOptions): Promise<Lease> {
  for (;;) {
    const lease = await locker.acquire(KEY, options);
    // Its replies follow those to the acquire.
    const { nodes } = await locker.inspect(KEY);
    if (nodes.every(({ holder }) => holder === lease.holder)) return lease;
    await lease.release();
  }
}

/** Triggers Redis's lazy expiry, instead of waiting for its background cycle. */
async function touch(cluster: Cluster): Promise<void> {
  for (const node of cluster.nodes) await node.cli("GET", KEY).catch(() => {});
}

describe.skipIf(clockShimUnavailable())("a server clock that jumps a minute ahead and back", () => {
  test.each([
    { nodes: 3, wrong: [1], redlockClients: false },
    { nodes: 3, wrong: [1], redlockClients: true },
    { nodes: 5, wrong: [1, 2], redlockClients: false },
  ])(
    "a lock on a bare quorum survives a clock jump and correction on nodes $wrong of $nodes (redlockClients: $redlockClients)",
    async ({ nodes, wrong, redlockClients }) => {
      const cluster = await servers(nodes, { clockShim: true });
      const [mine, theirs] = [client(cluster, { redlockClients }), client(cluster, { redlockClients })];
      await theirs.ready();
      const spare = cluster.nodes.slice(Math.floor(nodes / 2) + 1);
      // An extension could meet the jump.
      const lease = await heldEverywhere(mine, { autoExtend: false });
      // The request that brings the servers the fence would put the lock back (C4).
      const knowFence = async () =>
        (await mine.inspect(KEY)).nodes.every(({ largestFence }) => largestFence >= lease.fence);
      await waitFor(knowFence, { what: "all servers know the fence" });
      // The other nodes lose the lock, so only those with the clock jump can still deny a contender.
      for (const node of spare) await endLockOn(node, KEY);
      for (const direction of [1, -1, 1, -1]) {
        for (const index of wrong) cluster.nodes[index]?.clock?.step(direction * MINUTE_MS);
        await touch(cluster);
        // Clocks that disagree can leave a single try undecided for 10 s.
        await expect(theirs.acquire(KEY, { waitMs: 1_000 })).rejects.toHaveProperty(
          "code",
          expect.stringMatching(/^(ACQUIRE_TIMEOUT|QUORUM_UNREACHABLE)$/),
        );
      }
      expect(lease.remainingMs()).toBeGreaterThan(0);
      expect(await lease.verify()).toBe("held");
    },
  );
});

describe("clients of other Redlock libraries on the same keys", () => {
  const TTL_MS = 1_000;
  const takenBySetNx = (cluster: Cluster) =>
    Promise.all(cluster.nodes.map((node) => node.cli("SET", KEY, "theirs", "NX", "PX", PATIENT.ttlMs)));

  test.each([true, false])(
    "with redlockClients: %s, a SET NX client gets the key as soon as a dead holder's TTL ends",
    async (redlockClients) => {
      const cluster = await servers(3);
      const mine = client(cluster, { redlockClients, ...PATIENT });
      const long = await heldEverywhere(mine);
      expect(await takenBySetNx(cluster)).toEqual([null, null, null]);
      await long.release();
      const lease = await heldEverywhere(mine, { ttlMs: TTL_MS });
      await waitFor(async () => (await mine.inspect(KEY)).state === "free", { what: "the lock ends" });
      expect(lease.isHeld()).toBe(false);
      for (const node of cluster.nodes) {
        expect(Number(await node.cli("PTTL", KEY))).toBeLessThanOrEqual(TTL_MS);
        await waitFor(async () => (await node.cli("EXISTS", KEY)) === 0, { what: "the plain key expires" });
      }
      expect(await takenBySetNx(cluster)).toEqual(["OK", "OK", "OK"]);
    },
  );

  test("respects a SET NX lock until Redis expires it", async () => {
    const cluster = await servers(3);
    const mine = client(cluster);
    await (await heldEverywhere(mine)).release();
    expect(await takenBySetNx(cluster)).toEqual(["OK", "OK", "OK"]);
    expect(await mine.attempt(KEY)).toMatchObject({ outcome: "held" });
    for (const node of cluster.nodes) await node.cli("PEXPIRE", KEY, 500);
    const lease = await mine.acquire(KEY, { waitMs: 60_000 });
    expect(lease.isHeld()).toBe(true);
  });
});
