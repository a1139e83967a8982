/**
 * The restart guard on real servers (T2, C9). A lease granted before a data loss never gets a second holder, and an
 * event that loses no data costs no lock.
 */
import { describe, expect, test } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { type Proxy, startProxy } from "../../lab/chaos/network/proxy.ts";
import type { Cluster } from "../../lab/chaos/servers/cluster.ts";
import { configure, evictionPolicy, replicaOfCycle } from "../../lab/chaos/servers/commands.ts";
import { clockShimUnavailable } from "../../lab/chaos/servers/node-clock.ts";
import type { ServerNode } from "../../lab/chaos/servers/server-node.ts";
import {
  createLocker,
  type HoldfastEvent,
  type Lease,
  type Locker,
  type LockerOptions,
  type QuorumOptions,
  type SingleOptions,
} from "../../src/index.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { failure } from "../harness/failure.ts";
import { statesSeenAnew, untilAllContacted, untilAllVote } from "../harness/fleet.ts";
import { replicates } from "../harness/sentinel.ts";
import { PATIENT } from "../harness/patient.ts";

const KEY = "account";

const cleanUp = afterEachTest();
const servers = serversFor(cleanUp);

function locker(options: LockerOptions): Locker {
  const made = createLocker(options);
  cleanUp(() => made.close({ withinMs: 0 }));
  return made;
}

function quorum(nodes: QuorumOptions["nodes"], more: Partial<QuorumOptions> = {}): Locker {
  return locker({ mode: "quorum", nodes, ...PATIENT, ...more });
}

function single(node: string, more: Partial<SingleOptions> = {}): Locker {
  return locker({ mode: "single", nodes: [node], ...PATIENT, restartGuard: "strict", ...more });
}

function nth(cluster: Cluster, index: number): ServerNode {
  const node = cluster.nodes[index];
  if (node === undefined) throw new Error(`the cluster has no node ${index}`);
  return node;
}

async function proxyTo({ port }: ServerNode): Promise<Proxy> {
  const proxy = await startProxy(port);
  cleanUp(() => proxy.close());
  return proxy;
}

function stateOf(client: Locker, index = 0): string | undefined {
  return client.nodes()[index]?.state;
}

function reaches(client: Locker, state: string, index = 0): Promise<void> {
  return waitFor(() => stateOf(client, index) === state, {
    what: `node ${index} is ${state}`,
  });
}

/** A lease on the first two of three nodes, and a strict client that sees all three again. */
async function onABareQuorum(cluster: Cluster): Promise<{ lease: Lease; contender: Locker }> {
  const contender = quorum(cluster.urls);
  await contender.init();
  await untilAllVote(contender);
  const third = nth(cluster, 2);
  const closed = await proxyTo(third);
  await closed.refuse(true);
  const lease = await quorum(cluster.urls.with(2, closed.url)).acquire(KEY);
  expect(await third.cli("GET", KEY)).toBe(null);
  return { lease, contender };
}

async function isShutOut(contender: Locker, lease: Lease): Promise<void> {
  const outcome = await contender.attempt(KEY, { waitMs: 1 });
  expect(outcome.outcome).not.toBe("acquired");
  expect(lease.isHeld()).toBe(true);
}

describe("T2: clients with different restart guards", () => {
  test.each(["trust", "first-use"] as const)(
    "a %s client that sees a restarted node first doesn't lift the quarantine for a strict client",
    async (restartGuard) => {
      const cluster = await servers(3);
      const { lease, contender } = await onABareQuorum(cluster);
      const first = nth(cluster, 0);
      const weak = single(first.url, { restartGuard, keyPrefix: "weak:" });
      await weak.ready();
      await first.kill();
      await first.restart();
      await waitFor(() => first.cli("DBSIZE").then((keys) => keys !== 0), {
        what: "a client admits it",
      });
      await reaches(contender, "quarantined");
      await isShutOut(contender, lease);
      // The client with the weaker guard behaves as configured.
      await reaches(weak, restartGuard === "trust" ? "admitted" : "quarantined");
      expect((await weak.attempt("other", { waitMs: 1 })).outcome).toBe(
        restartGuard === "trust" ? "acquired" : "unknown",
      );
    },
  );

  test("a read-only client writes nothing, and can't acquire or init", async () => {
    const cluster = await servers(1);
    const watcher = single(nth(cluster, 0).url, { readOnly: true });
    const seen = await watcher.inspect(KEY);
    expect(seen.nodes[0]).toMatchObject({ answered: true, state: "unadmitted" });
    expect(await nth(cluster, 0).cli("KEYS", "*")).toEqual([]);
    await expect(watcher.acquire(KEY)).rejects.toMatchObject({ code: "CONFIG_INVALID" });
    await expect(watcher.init()).rejects.toMatchObject({ code: "CONFIG_INVALID" });
  });

  test("init() ends the quarantine for all clients", async () => {
    const cluster = await servers(1);
    const waits = single(nth(cluster, 0).url);
    await reaches(waits, "quarantined");
    await single(nth(cluster, 0).url).init();
    await reaches(waits, "admitted");
    expect((await waits.attempt(KEY)).outcome).toBe("acquired");
  });

  test("emits mixed-options if another client uses a different restartGuard", async () => {
    const cluster = await servers(1);
    await single(nth(cluster, 0).url, { restartGuard: "trust" }).ready();
    const events: HoldfastEvent[] = [];
    const strict = single(nth(cluster, 0).url, { observer: (event) => void events.push(event) });
    await reaches(strict, "quarantined");
    expect(events.filter(({ type }) => type === "mixed-options")).toMatchObject([
      {
        own: expect.stringContaining("restartGuard=strict") as string,
        others: expect.stringContaining("restartGuard=trust") as string,
      },
    ]);
  });
});

describe("C9: the longest TTL in use", () => {
  test("after a data loss, a client can use a longer TTL than the first client recorded", async () => {
    const cluster = await servers(1);
    const [short, long] = [
      single(nth(cluster, 0).url, { restartGuard: "trust", ttlMs: 300_000 }),
      single(nth(cluster, 0).url, { restartGuard: "trust", ttlMs: 600_000 }),
    ];
    await Promise.all([short.ready(), long.ready()]);
    await nth(cluster, 0).cli("FLUSHALL");
    await short.using("short", () => {});
    expect(await long.using("long", (lease) => lease.remainingMs())).toBeGreaterThan(300_000);
  });

  test("a restarted node is quarantined for the longest TTL recorded on the other nodes", async () => {
    const cluster = await servers(3);
    const [usual, long] = [
      quorum(cluster.urls),
      quorum(cluster.urls, { maxTtlMs: 3_600_000, quarantineTtlMs: 3_600_000 }),
    ];
    await usual.init();
    await usual.ready();
    await long.using("warm", () => {});
    await long.acquire("long", { ttlMs: 3_600_000 });
    const [first] = cluster.nodes;
    await first?.kill();
    await first?.restart();
    await reaches(usual, "quarantined");
    await waitFor(() => Number(/in (\d+) ms/.exec(usual.nodes()[0]?.detail ?? "")?.[1]) > 3_000_000, {
      what: "the client has learnt of the long lock",
    });
  });
});

describe("T1: detecting a data loss", () => {
  async function heldThroughout(cluster: Cluster, disturb: () => Promise<void>): Promise<void> {
    const mine = quorum(cluster.urls);
    await mine.init();
    const states: string[] = [];
    const other = quorum(cluster.urls, {
      observer: (event) => event.type === "node" && void states.push(event.state),
    });
    await other.ready();
    const lease = await mine.acquire(KEY);
    await waitFor(() => states.filter((state) => state === "admitted").length === cluster.nodes.length, {
      what: "every node is admitted",
    });
    states.length = 0;
    await disturb();
    await other.using("free", () => {});
    await lease.extend();
    await lease.extend();
    expect(await lease.verify()).toBe("held");
    expect(lease.isHeld()).toBe(true);

    await other.using("free", () => {});
    expect(states).toEqual([]);
  }

  const idOf = async (node: ServerNode) =>
    /master_replid:(\w+)/.exec(String(await node.cli("INFO", "replication")))?.[1];

  const changesId = async (node: ServerNode, act: () => Promise<unknown>): Promise<void> => {
    const before = await idOf(node);
    await act();
    await waitFor(async () => (await idOf(node)) !== before, {
      what: "another replication id",
    });
  };

  test("no node is quarantined when a first replica attaches, or when the backlog is later freed", async () => {
    const args = ["--repl-diskless-sync-delay", "0", "--repl-backlog-ttl", "1"];
    const cluster = await servers(3, { args });
    const [backup] = (await servers(1)).nodes;
    await heldThroughout(cluster, async () => {
      for (const node of cluster.nodes.slice(0, 2)) {
        await changesId(node, async () => backup?.cli("REPLICAOF", "127.0.0.1", node.port));
        await waitFor(() => replicates(node, "connected_slaves:1"), { what: "the replica is there" });
        await changesId(node, async () => backup?.cli("REPLICAOF", "NO", "ONE"));
      }
    });
  });

  test.each([false, true])(
    "quarantines a promoted replica even after its backlog is freed (stats reset: %s)",
    async (isReset) => {
      const [node, backup] = (await servers(2)).nodes as [ServerNode, ServerNode];
      await configure(node, { "repl-diskless-sync-delay": 0, "repl-backlog-ttl": 1 });
      await backup.cli("REPLICAOF", "127.0.0.1", node.port);
      await waitFor(() => replicates(node, "connected_slaves:1"), { what: "there is a backlog" });
      const client = single(node.url);
      await client.init();
      await client.ready();
      await backup.cli("REPLICAOF", "NO", "ONE");
      await replicaOfCycle(node);
      expect(await replicates(node, "master_replid2:0000")).toBe(false);
      if (isReset) await node.cli("CONFIG", "RESETSTAT");
      await waitFor(() => replicates(node, "master_replid2:0000"), {
        what: "it is freed",
      });
      expect((await client.attempt(KEY, { waitMs: 1 })).outcome).toBe("unknown");
      await reaches(client, "quarantined");
    },
  );

  test("with redlockClients, quarantines a node that evicted keys between two health checks", async () => {
    const cluster = await servers(1);
    const node = nth(cluster, 0);
    const client = single(node.url, { redlockClients: true });
    await client.init();
    await client.ready();
    await node.cli("DEBUG", "POPULATE", 2_000, "filler", 1_000);
    await evictionPolicy(node, "allkeys-random", 2_000_000);
    await node.cli("SET", "one-more", "x".repeat(1_000));
    await evictionPolicy(node, "noeviction", 0);
    expect(Number(/evicted_keys:(\d+)/.exec(String(await node.cli("INFO", "stats")))?.[1])).toBeGreaterThan(
      0,
    );
    await reaches(client, "quarantined");
  });
});

describe("one server, one vote", () => {
  test("excludes an address while it points to another listed node, and readmits it when it points back", async () => {
    const cluster = await servers(3);
    const proxy = await proxyTo(nth(cluster, 1));
    const mine = quorum([nth(cluster, 0).url, proxy.url, nth(cluster, 2).url], { nodeTimeoutMs: 100 });
    await mine.init();
    await mine.ready();
    proxy.leadTo(nth(cluster, 0).port);
    await reaches(mine, "excluded", 1);
    expect(mine.nodes()[1]?.detail).toContain("the same server as");
    nth(cluster, 2).pause();
    cleanUp(() => nth(cluster, 2).resume());
    const outcome = await mine.attempt("lone", { waitMs: 1 });
    expect(outcome.outcome).toBe("unknown");
    proxy.leadTo(nth(cluster, 1).port);
    await reaches(mine, "admitted", 1);
    expect((await mine.acquire("lone", { waitMs: 60_000 })).isHeld()).toBe(true);
  });

  test("excludes a duplicate address of a server that becomes reachable only after startup", async () => {
    const cluster = await servers(2);
    const alias = await proxyTo(nth(cluster, 0));
    await alias.refuse(true);
    const mine = quorum([...cluster.urls, alias.url]);
    await mine.init();
    await mine.ready();
    await mine.using(KEY, () => {});
    await alias.refuse(false);
    await reaches(mine, "excluded", 2);
    await mine.using(KEY, () => {});
  });

  test("acquire throws CONFIG_INVALID if two addresses lead to the same server from the start", async () => {
    const cluster = await servers(2);
    const alias = await proxyTo(nth(cluster, 0));
    const mine = quorum([...cluster.urls, alias.url]);
    await untilAllContacted(mine);
    expect(await failure(mine.acquire(KEY))).toMatchObject({
      code: "CONFIG_INVALID",
      message: expect.stringContaining("the same server as") as string,
    });
  });

  test("a new client's first acquire doesn't take two addresses of one server for a quorum", async () => {
    const cluster = await servers(2);
    const alias = await proxyTo(nth(cluster, 0));
    await nth(cluster, 1).kill();
    const mine = quorum([...cluster.urls, alias.url]);
    expect(await failure(mine.acquire(KEY))).toMatchObject({ code: "CONFIG_INVALID" });
  });
});

describe("an address that switches servers and back", () => {
  test("quarantines a server when its address switches to another server and back", async () => {
    const cluster = await servers(2);
    const [a, b] = [nth(cluster, 0), nth(cluster, 1)];
    const name = await proxyTo(a);
    const [mine, theirs] = [single(name.url), single(name.url)];
    await mine.init();
    await theirs.ready();
    name.leadTo(b.port);
    await reaches(mine, "quarantined");
    await reaches(theirs, "quarantined");
    // Skips the quarantine. The test is about the lock that the other server never saw.
    await mine.init();
    const lease = await mine.acquire(KEY);
    await theirs.ready();
    name.leadTo(a.port);
    await reaches(theirs, "quarantined");
    await isShutOut(theirs, lease);
    // A new client sees an incarnation that began after that.
    const late = single(name.url);
    await reaches(late, "quarantined");
  });
});

describe.skipIf(clockShimUnavailable())("clock corrections", () => {
  const HOUR_MS = 3_600_000;

  test("correcting a restarted server's clock forward by an hour doesn't end its quarantine early (C3)", async () => {
    const cluster = await servers(1, { clockShim: true });
    const node = nth(cluster, 0);
    const [mine, theirs] = [single(node.url), single(node.url)];
    await mine.init();
    await theirs.ready();
    const lease = await mine.acquire(KEY);
    await node.kill();
    node.clock?.step(-HOUR_MS);
    await node.restart();
    await reaches(theirs, "quarantined");
    node.clock?.step(HOUR_MS);
    await isShutOut(theirs, lease);
    // Later clients see the same, since the running ones have recorded it on the node.
    const isKnown = async () =>
      (await statesSeenAnew({ mode: "single", nodes: [node.url], ...PATIENT, restartGuard: "strict" }))[0] ===
      "quarantined";
    await waitFor(isKnown, { what: "the node knows better" });
    await isShutOut(single(node.url), lease);
  });

  test("correcting a server's clock back by an hour doesn't prolong its quarantine by an hour", async () => {
    const cluster = await servers(1, { clockShim: true });
    const node = nth(cluster, 0);
    node.clock?.step(HOUR_MS);
    const states: string[] = [];
    const observer = (event: HoldfastEvent) => {
      if (event.type === "node") states.push(event.state);
    };
    const mine = single(node.url, { ttlMs: 1_000, quarantineTtlMs: 1_000, nodeTimeoutMs: 900, observer });
    await waitFor(() => states.includes("quarantined"), { what: "the quarantine has begun" });
    node.clock?.step(-HOUR_MS);
    await mine.ready({ timeoutMs: 60_000 });
  });

  test("fences from a lone clock that was an hour ahead go on rising until init({ resetFences: true })", async () => {
    const cluster = await servers(1, { clockShim: true });
    const node = nth(cluster, 0);
    const mine = single(node.url, { restartGuard: "trust" });
    await mine.ready();
    node.clock?.step(HOUR_MS);
    let ahead = 0;
    // The client learns of the step from the first answer.
    while (ahead < (Date.now() + HOUR_MS / 2) * 1_000) ahead = await mine.using(KEY, ({ fence }) => fence);
    node.clock?.step(-HOUR_MS);
    // Valkey 9 caches the wall clock, so a step shows with a delay.
    await waitFor(async () => Number(((await node.cli("TIME")) as string[])[0]) < Date.now() / 1_000 + 60, {
      what: "the server sees the right time",
    });
    expect(await mine.using(KEY, ({ fence }) => fence)).toBeGreaterThan(ahead);
    await mine.init();
    expect(await mine.using(KEY, ({ fence }) => fence)).toBeGreaterThan(ahead);
    await mine.init({ resetFences: true });
    const lease = await mine.acquire(KEY);
    expect(lease.fence).toBeLessThan(ahead);
  });
});
