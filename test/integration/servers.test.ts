/** Production setups: TLS, Sentinel, changing ACLs, servers that are loading, and a holder whose wall clock is stepped. */
import { join } from "node:path";

import { Redis } from "ioredis";
import { describe, expect, test } from "vitest";

import {
  type ClientAdapter,
  createLocker,
  type LockerOptions,
  QuorumUnreachableError,
} from "../../src/index.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { clientTls, tlsArguments } from "../harness/certificates.ts";
import type { Cluster } from "../../lab/chaos/servers/cluster.ts";
import { configure } from "../../lab/chaos/servers/commands.ts";
import { failure, isSignalledInTime } from "../harness/failure.ts";
import type { LeaseState } from "../harness/lock-client.ts";
import { clockShimEnv, clockShimUnavailable, NodeClock } from "../../lab/chaos/servers/node-clock.ts";
import { makeScratch } from "../../lab/chaos/machine/scratch.ts";
import { freePort } from "../../lab/chaos/machine/ports.ts";
import type { ClientProcess } from "../../lab/chaos/machine/processes.ts";
import type { ServerNode } from "../../lab/chaos/servers/server-node.ts";
import { sleep, waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { PATIENT } from "../harness/patient.ts";
import { follow, startPassiveSentinel } from "../harness/replicas.ts";
import { untilAllVote } from "../harness/fleet.ts";
import { startLockProcess } from "../harness/lock-process.ts";

const KEY = "wild";

const cleanUp = afterEachTest();
const servers = serversFor(cleanUp);

async function pioneer(options: LockerOptions) {
  const locker = createLocker({ ...PATIENT, waitMs: Infinity, ...options });
  cleanUp(() => locker.close({ withinMs: 0 }));
  await locker.init();
  await untilAllVote(locker);
  return locker;
}

describe("TLS with client certificates", () => {
  test("connects with a TLS client certificate from options or from a supplied client", async () => {
    const ports = await Promise.all([freePort(), freePort(), freePort()]);
    for (const port of ports) await servers(1, { args: tlsArguments(port) });
    const tls = clientTls();
    const theirs = new Redis(ports[2] ?? 0, "127.0.0.1", { tls, lazyConnect: true });
    cleanUp(() => theirs.disconnect());
    const locker = await pioneer({
      mode: "quorum",
      nodes: [
        { host: "127.0.0.1", port: ports[0] ?? 0, tls },
        { host: "localhost", family: 4, port: ports[1] ?? 0, tls },
        theirs,
      ],
    });

    await using lease = await locker.acquire(KEY);
    expect(await lease.verify()).toBe("held");
  });

  test("acquire reports a TLS error if no certificates are configured", async () => {
    const port = await freePort();
    await servers(1, { args: tlsArguments(port) });
    const locker = createLocker({ mode: "single", nodes: [`rediss://127.0.0.1:${port}`], ...PATIENT });
    cleanUp(() => locker.close({ withinMs: 0 }));
    const error = await failure(locker.acquire(KEY, { waitMs: 300 }));
    expect(error).toBeInstanceOf(QuorumUnreachableError);
    expect(error.nodes?.[0]?.detail).toMatch(/certificate|SSL|TLS/i);
  });
});

describe("a master behind a Sentinel", () => {
  test("finds the master through Sentinel, and follows a failover with increasing fences", async () => {
    const cluster = await servers(2);
    const [master, replica] = cluster.nodes;
    if (master === undefined || replica === undefined) throw new Error("two servers were asked for");
    await follow(replica, master);
    const sentinel = await startPassiveSentinel(master, replica);
    cleanUp(() => sentinel.stop());
    const locker = await pioneer({
      mode: "single",
      nodes: [{ sentinels: [{ host: "127.0.0.1", port: sentinel.port }], name: "locks" }],
      restartGuard: "trust", // The quarantine after the failover would last as long as the TTL.
    });
    expect(locker.nodes()[0]?.node).toBe("sentinel:locks");
    const before = await locker.acquire(KEY);
    await before.release();
    await sentinel.failOver();
    const after = await locker.acquire(KEY);
    expect(after.fence).toBeGreaterThan(before.fence);
  });
});

describe("ACL changes while a lock is held", () => {
  test("after the ACL revokes scripting, extend reports NOPERM and the holder is signalled before the lease expires", async () => {
    const cluster = await servers(3);
    const locker = await pioneer({ mode: "quorum", nodes: cluster.urls });
    const lease = await locker.acquire("long");
    const expiring = await locker.acquire(KEY, { ttlMs: 1_500 });
    const isInTime = isSignalledInTime(expiring);
    for (const node of cluster.nodes) await node.cli("ACL", "SETUSER", "default", "-@scripting");
    const error = await failure(lease.extend());
    expect(error).toBeInstanceOf(QuorumUnreachableError);
    expect(error.nodes?.map(({ detail }) => detail).join()).toContain("NOPERM");
    expect(lease.isHeld()).toBe(true);
    expect(await isInTime).toBe(true);
    const refused = await failure(locker.acquire("other", { waitMs: 200 }));
    expect(refused.message).toContain("NOPERM");
    expect(await commandsWithin(cluster, 1_000)).toBeLessThan(100);
    for (const node of cluster.nodes) await node.cli("ACL", "SETUSER", "default", "+@all");
    await untilAllVote(locker);
    await using again = await locker.acquire(KEY);
    expect(again.fence).toBeGreaterThan(expiring.fence);
  });
});

/** Counts all commands in the interval, including our own two per server. */
async function commandsWithin(cluster: Cluster, ms: number): Promise<number> {
  const count = async () => {
    const infos = await Promise.all(cluster.nodes.map((node) => node.cli("INFO", "stats")));
    return infos.reduce<number>(
      (sum, info) => sum + Number(/total_commands_processed:(\d+)/.exec(String(info))?.[1]),
      0,
    );
  };
  const before = await count();
  await sleep(ms);
  return (await count()) - before;
}

/** Resolves once the server replies LOADING, to a function that lets it finish. It would take a minute by itself. */
async function startLoading(node: ServerNode): Promise<() => Promise<void>> {
  await node.cli("DEBUG", "POPULATE", 6_000, "filler", 1_024);
  await configure(node, { "key-load-delay": 10_000, rdbcompression: "no" });
  // A loading server replies only when it processes events, so make it do that after every key.
  await node.cli("CONFIG", "SET", "loading-process-events-interval-bytes", 1_024);
  const admin = new Redis(node.port, node.host);
  cleanUp(() => admin.disconnect());
  const reloaded = admin.call("DEBUG", "RELOAD").catch(String);
  const isLoading = async () => /^loading:1/m.test(String(await node.cli("INFO", "persistence")));
  await waitFor(isLoading, { what: "the server loads its data" });
  return async () => {
    // Before Redis 7, a loading server refuses this.
    await configure(node, { "key-load-delay": 0 }).catch(() => {});
    expect(await reloaded).toBe("OK");
  };
}

test("verify() finds the lock if its session is replaced while a NOSCRIPT reply is on its way", async () => {
  const [node] = (await servers(1)).nodes as [ServerNode];
  let delayed = Promise.resolve();
  let isInUse = (): void => {};
  const adapter: ClientAdapter = {
    name: "replaced",
    open({ signal }) {
      const client = new Redis(node.port, node.host);
      signal.addEventListener("abort", () => client.disconnect());
      const send = async ([command = "", ...args]: readonly string[]) => {
        if (args[0] === "SETNAME") isInUse();
        try {
          return await client.call(command, ...args);
        } finally {
          if (args.some((arg) => arg.includes(KEY))) await delayed;
        }
      };
      return Promise.resolve({ send, subscribe: () => Promise.resolve() });
    },
  };
  const locker = await pioneer({ mode: "single", nodes: [adapter], ttlMs: 600_000, nodeTimeoutMs: 60_000 });
  const lease = await locker.acquire(KEY);
  delayed = new Promise((resolve) => (isInUse = resolve));
  const finding = lease.verify();
  // A locker replaces its session to a replica.
  await node.cli("REPLICAOF", node.host, await freePort());
  await failure(locker.acquire("other", { waitMs: 0 }));
  expect(await finding).toBe("held");
});

describe("servers in the LOADING state", () => {
  test("acquire succeeds with one node LOADING, fails with the reason if all are, and held locks survive", async () => {
    const cluster = await servers(3, { args: ["--save", "3600 1"] });
    // The lock will be on two nodes only, so one slow reply would leave `verify` without a finding.
    const locker = await pioneer({
      mode: "quorum",
      nodes: cluster.urls,
      ttlMs: 120_000,
      nodeTimeoutMs: 5_000,
    });
    const finishFirst = await startLoading(cluster.nodes[0]!);
    const lease = await locker.acquire(KEY, { autoExtend: true });

    const finishOthers = await Promise.all(cluster.nodes.slice(1).map(startLoading));
    const error = await failure(locker.acquire("other", { waitMs: 100 }));
    expect(error).toBeInstanceOf(QuorumUnreachableError);
    expect(error.nodes?.map(({ detail }) => detail).join()).toContain("LOADING");
    await Promise.all([finishFirst, ...finishOthers].map((finish) => finish()));
    await waitFor(() => locker.nodes().every(({ state }) => state === "admitted"), {
      what: "all nodes vote",
    });
    expect(await lease.verify()).toBe("held");
    expect((await lease.release()).outcome).toBe("released");
  });
});

describe.skipIf(clockShimUnavailable())("a client whose wall clock is stepped", () => {
  /** A client process with a wall clock of its own. */
  async function holder(cluster: Cluster): Promise<{ client: ClientProcess; clock: NodeClock }> {
    const { folder, remove } = makeScratch("clock");
    cleanUp(remove);
    const clock = new NodeClock(join(folder, "clock"));
    cleanUp(() => clock.close());
    const options = { mode: "quorum", nodes: cluster.urls, ...PATIENT, waitMs: 60_000 };
    const client = startLockProcess(options, clockShimEnv(clock.controlFile));
    cleanUp(() => client.kill());
    await client.call("ready");
    return { client, clock };
  }

  test.each([
    ["an hour", -3_600_000],
    ["half a TTL", -PATIENT.ttlMs / 2],
  ])("a lease is unaffected if the client's wall clock steps back by %s", async (_, stepMs) => {
    const cluster = await servers(3);
    await pioneer({ mode: "quorum", nodes: cluster.urls });
    const { client, clock } = await holder(cluster);
    const fence = Number(await client.call("acquire", KEY, { autoExtend: true }));
    const { remainingMs } = (await client.call("state")) as LeaseState;
    clock.step(stepMs);
    const before = Date.now();
    const wallMs = Number(await client.call("wallMs")) - stepMs;
    expect(wallMs).toBeGreaterThan(before - 100);
    expect(wallMs).toBeLessThan(Date.now() + 100);
    const state = (await client.call("state")) as LeaseState;
    expect(state).toMatchObject({ isHeld: true });
    expect(state.remainingMs).toBeLessThan(remainingMs);
    await client.call("extend");
    const extended = (await client.call("state")) as LeaseState;
    expect(extended).toMatchObject({ isHeld: true });
    expect(extended.remainingMs).toBeLessThan(PATIENT.ttlMs);
    expect(await client.call("release")).toBe("released");
    expect(Number(await client.call("acquire", KEY))).toBeGreaterThan(fence);
  });

  test("a lease expires early if the client's wall clock steps forward an hour, and the next acquire works", async () => {
    const cluster = await servers(3);
    await pioneer({ mode: "quorum", nodes: cluster.urls });
    const { client, clock } = await holder(cluster);
    const fence = Number(await client.call("acquire", KEY, { autoExtend: true }));
    clock.step(3_600_000);
    await waitFor(async () => ((await client.call("state")) as LeaseState).loss !== undefined, {
      what: "the loss is told",
    });
    expect(await client.call("state")).toMatchObject({ isHeld: false, loss: { cause: "expired" } });
    expect(Number(await client.call("jumpsMs"))).toBeGreaterThan(3_500_000);
    await client.call("release");
    expect(Number(await client.call("acquire", KEY))).toBeGreaterThan(fence);
    expect(await client.call("state")).toMatchObject({ isHeld: true });
  });
});
