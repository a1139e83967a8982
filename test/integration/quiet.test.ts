/** Real servers are killed, flushed and failed over while a locker is quiet. The tests wait for that state side by side. */
import slotOf from "cluster-key-slot";
import { describe, type TestContext, test } from "vitest";

import { createLocker, type Locker, type LockerOptions } from "../../src/index.ts";
import { startRedisCluster } from "../../lab/chaos/servers/redis-cluster.ts";
import { type ServerNode, startCluster, waitFor } from "../harness/index.ts";
import { QUIET_S, untilIdleFor } from "../harness/server-facts.ts";

/** No request times out, no lease expires and no quarantine ends on a busy machine. */
const PATIENT = { nodeTimeoutMs: 20_000, connectTimeoutMs: 20_000, ttlMs: 600_000 };

function lockerFor({ onTestFinished }: TestContext, options: object): Locker {
  const locker = createLocker({ ...PATIENT, ...options } as LockerOptions);
  onTestFinished(() => locker.close({ withinMs: 0 }));
  return locker;
}

/** Under the guard, a cluster's locker goes on reading unused slots. That it is quiet shows in its polls of the topology. */
async function untilTopologyIsLeftAlone([node]: readonly ServerNode[]): Promise<void> {
  let [last, since] = ["", 0];
  const isLeftAlone = async () => {
    const polls = String(String(await node?.cli("INFO", "commandstats")).match(/^cmdstat_cluster.*/gm));
    if (polls !== last) [last, since] = [polls, performance.now()];
    return performance.now() - since > QUIET_S * 1_000;
  };
  await waitFor(isLeftAlone, { what: "the locker has stopped polling", pollMs: 250, timeoutMs: 120_000 });
}

/** A locker that has had a lock, and is quiet now. `states` lists its `node` events since then. */
async function quietLocker(context: TestContext, nodes: readonly ServerNode[], options: object) {
  const states: string[] = [];
  const observer = (event: { type: string; state: string }) =>
    event.type === "node" && states.push(event.state);
  const locker = lockerFor(context, { ...options, observer });
  await locker.init();
  await locker.using("k", () => {});
  const isCluster = "mode" in options && options.mode === "cluster";
  await (isCluster ? untilTopologyIsLeftAlone(nodes) : untilIdleFor(QUIET_S, nodes));
  states.length = 0;
  return { locker, states };
}

async function oneServer({ onTestFinished }: TestContext) {
  const cluster = await startCluster(1);
  onTestFinished(() => cluster.stop());
  const options = { mode: "single", nodes: cluster.urls, restartGuard: "strict" };
  return { node: cluster.nodes[0] as ServerNode, options };
}

describe.concurrent("a quiet locker", () => {
  test("reports a killed server without a call, and quarantines it when it returns empty", async (context) => {
    const { node, options } = await oneServer(context);
    const { locker, states } = await quietLocker(context, [node], options);
    await node.kill();
    await waitFor(() => states.length > 0, { what: "a dial has failed" });
    await node.restartEmpty();
    await waitFor(() => states.includes("quarantined"), { what: "the server is quarantined" });
    context.expect(states[0]).toBe("unreachable");
    context.expect((await locker.attempt("k", { waitMs: 1 })).outcome).toBe("unknown");
  });

  test("does not take a lock that a flush has deleted", async (context) => {
    const { node, options } = await oneServer(context);
    const { locker } = await quietLocker(context, [node], options);
    await lockerFor(context, options).acquire("k");
    await node.cli("FLUSHALL");
    context.expect((await locker.attempt("k", { waitMs: 1 })).outcome).toBe("unknown");
  });

  test("gives back a lock from a server that may evict by now, under trust", async (context) => {
    const { node, options } = await oneServer(context);
    const { locker } = await quietLocker(context, [node], { ...options, restartGuard: "trust" });
    await node.cli("CONFIG", "SET", "maxmemory", "100mb");
    await node.cli("CONFIG", "SET", "maxmemory-policy", "allkeys-lru");
    context.expect((await locker.attempt("k", { waitMs: 1 })).outcome).toBe("unknown");
    await waitFor(async () => (await node.cli("EXISTS", "k")) === 0, { what: "the lock is released" });
  });

  test.for(["trust", "strict"])(
    "gets a lock in a cluster with a single try under %s",
    async (restartGuard, context) => {
      const cluster = await startRedisCluster({ masters: 1, replicas: 0 });
      context.onTestFinished(() => cluster.stop());
      const { locker } = await quietLocker(context, cluster.nodes, {
        mode: "cluster",
        nodes: cluster.urls,
        restartGuard,
      });
      const attempts = await Promise.all(["k", "in a new slot"].map((key) => locker.attempt(key)));
      context.expect(attempts.map(({ outcome }) => outcome)).toEqual(["acquired", "acquired"]);
    },
  );

  test("follows a slot that has moved in a cluster", async (context) => {
    const cluster = await startRedisCluster({ masters: 2, replicas: 0 });
    context.onTestFinished(() => cluster.stop());
    // Under the guard, a slot that has moved is in quarantine.
    const { locker } = await quietLocker(context, cluster.nodes, {
      mode: "cluster",
      nodes: cluster.urls,
      restartGuard: "trust",
    });
    const owner = await cluster.ownerOf(slotOf("k"));
    const other = cluster.nodes.find((node) => node !== owner) as ServerNode;
    await cluster.moveSlot(slotOf("k"), other);
    const { holder } = await locker.acquire("k", { waitMs: 0 });
    context.expect(await other.cli("GET", "k")).toBe(holder);
  });
});
