/** A master under Sentinel dies before its replica has the lock: single mode loses it without a guard, and keeps it with one. */
import { describe, expect, test } from "vitest";

import { afterEachTest } from "../harness/clean-up.ts";
import { type Proxy, startProxy } from "../../lab/chaos/network/proxy.ts";
import { waitFor, waitForValue } from "../../lab/chaos/machine/wait-for.ts";
import { type Cluster, startCluster } from "../../lab/chaos/servers/cluster.ts";
import type { ServerNode } from "../../lab/chaos/servers/server-node.ts";
import {
  createLocker,
  type HoldfastEvent,
  type Locker,
  QuorumUnreachableError,
  type SingleOptions,
} from "../../src/index.ts";
import { failure } from "../harness/failure.ts";
import { replicates } from "../harness/sentinel.ts";
import { PATIENT } from "../harness/patient.ts";
import { follow, startPassiveSentinel } from "../harness/replicas.ts";

const cleanUp = afterEachTest();

interface Site {
  readonly cluster: Cluster;
  readonly master: ServerNode;
  readonly replica: ServerNode;
  /** The replication link. */
  readonly way: Proxy;
  readonly client: (options?: Partial<SingleOptions>) => Promise<Locker>;
  /** The master dies, and the Sentinel promotes the replica. */
  readonly failOver: () => Promise<void>;
}

async function site(): Promise<Site> {
  const cluster = await startCluster(2);
  cleanUp(() => cluster.stop());
  const [master, replica] = cluster.nodes;
  if (master === undefined || replica === undefined) throw new Error("two servers were asked for");
  const way = await startProxy(master.port);
  cleanUp(() => way.close());
  await follow(replica, master, way.port);
  const sentinel = await startPassiveSentinel(master, replica);
  cleanUp(() => sentinel.stop());
  await waitFor(() => replicates(master, "state=online"), { what: "the master knows its replica" });
  return {
    cluster,
    master,
    replica,
    way,
    async client(options = {}) {
      const node = { sentinels: [{ host: "127.0.0.1", port: sentinel.port }], name: "locks" };
      const locker = createLocker({
        mode: "single",
        nodes: [node],
        ...PATIENT,
        waitMs: Infinity,
        ...options,
      });
      cleanUp(() => locker.close({ withinMs: 0 }));
      await locker.init();
      await locker.ready();
      return locker;
    },
    failOver: sentinel.failOver,
  };
}

/** What a second client gets as soon as it reaches the new master. */
async function contend(locker: Locker): Promise<"acquired" | "refused" | "quarantined"> {
  const finding = async () => {
    const { outcome } = await locker.attempt("account", { waitMs: 1 });
    if (outcome !== "unknown") return outcome === "held" ? "refused" : outcome;
    return locker.nodes()[0]?.state === "quarantined" ? "quarantined" : undefined;
  };
  return waitForValue(finding, { what: "it reaches the new master" });
}

describe("a failover that loses the lock", () => {
  test("with restartGuard trust, a failover that loses the lock admits a second holder with a larger fence", async () => {
    const { master, way, client, failOver } = await site();
    // A holder that reaches the new master puts its lock back there.
    const mine = await client({ restartGuard: "trust", nodes: [master.url] });
    const theirs = await client({ restartGuard: "trust" });
    way.hold("down");
    const lease = await mine.acquire("account");
    await failOver();
    expect(await contend(theirs)).toBe("acquired");
    expect(lease.isHeld()).toBe(true);
    const [second] = theirs.leases();
    expect(second?.fence).toBeGreaterThan(lease.fence);
  });

  test("by default, the new master is quarantined while a lock lost in the failover is still valid", async () => {
    const { way, client, failOver } = await site();
    const [mine, theirs] = [await client(), await client()];
    way.hold("down");
    const lease = await mine.acquire("account");
    await failOver();
    expect(await contend(theirs)).toBe("quarantined");
    expect(lease.isHeld()).toBe(true);
  });
});

describe("waitReplicas: 1", () => {
  test("with waitReplicas, an acquire fails and is undone if the replica doesn't confirm it", async () => {
    const { master, way, client } = await site();
    const locker = await client({ waitReplicas: 1, nodeTimeoutMs: 400 });
    await (await locker.acquire("account")).release();
    way.hold("down");
    const error = await failure(locker.tryAcquire("account", { waitMs: 1 }));
    expect(error).toBeInstanceOf(QuorumUnreachableError);
    expect(error.message).toMatch(/0 of 1 replicas acknowledge writes|no answer within/);
    await waitFor(async () => (await master.cli("EXISTS", "account")) === 0, { what: "nothing is left" });
    way.pass();
    await waitFor(async () => (await locker.attempt("account")).outcome === "acquired", {
      what: "it is acquired when the replica follows again",
    });
  });

  test("with waitReplicas, a lock survives a Sentinel failover", async () => {
    const { client, failOver } = await site();
    // A guarded rival would meet the quarantine, whether or not the lock is there.
    const [mine, theirs] = [await client({ waitReplicas: 1 }), await client({ restartGuard: "trust" })];
    const lease = await mine.acquire("account");
    await failOver();
    expect(await contend(theirs)).toBe("refused");
    expect(lease.isHeld()).toBe(true);
  });

  test("with waitReplicas, a lease on the old master expires once its replica is promoted", async () => {
    const { master, replica, client } = await site();
    const locker = await client({
      waitReplicas: 1,
      ttlMs: 2_000,
      nodeTimeoutMs: 400,
      restartGuard: "strict",
    });
    const lease = await locker.acquire("account", { autoExtend: true });
    await replica.cli("REPLICAOF", "NO", "ONE");
    await waitFor(() => !lease.isHeld(), { what: "the lease is lost" });
    expect(await master.cli("EXISTS", "account")).toBe(1);
    expect(await failure(lease.extend())).toMatchObject({ code: "LEASE_LOST", lossCause: "expired" });
  });

  test.each([
    ["deleted", ["DEL"]],
    ["replaced by another type", ["SADD", "member"]],
  ] as const)(
    "with waitReplicas, a batched extension fails without the replica, even if another key in the batch was %s",
    async (_, [command, ...args]) => {
      const { master, replica, client } = await site();
      const results = new Map<string, string>();
      const observer = (event: HoldfastEvent) => {
        if (event.type === "extended" || event.type === "extension-failed")
          results.set(event.keys[0] ?? "", event.type);
      };
      const locker = await client({
        waitReplicas: 1,
        ttlMs: 6_000,
        nodeTimeoutMs: 400,
        restartGuard: "strict",
        observer,
      });
      const keys = Array.from({ length: 12 }, (_each, index) => `account:${index}`);
      await Promise.all(keys.map((key) => locker.acquire(key, { autoExtend: true })));
      await replica.cli("REPLICAOF", "NO", "ONE");
      // Every second key, including the first one of a request.
      const gone = keys.filter((_key, index) => index % 2 === 0);
      await master.cli("DEL", ...gone);
      for (const key of gone) await master.cli(command, key, ...args);
      const others = keys.filter((key) => !gone.includes(key));
      await waitFor(() => others.every((key) => results.has(key)), { what: "they were to be extended" });
      expect(others.map((key) => results.get(key))).toEqual(others.map(() => "extension-failed"));
    },
  );
});
