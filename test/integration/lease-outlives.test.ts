/** Every kind of lease goes on through a failover or restart under `strict`, on real servers and with the manual's ACL users. */
import { fileURLToPath } from "node:url";

import { describe, test } from "vitest";

import { createLocker, type Lease, type Locker, type LockerOptions } from "../../src/index.ts";
import { type ClientProcess, spawnClient } from "../../lab/chaos/machine/processes.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { startProxy } from "../../lab/chaos/network/proxy.ts";
import { startCluster, startNode } from "../../lab/chaos/servers/cluster.ts";
import { startReplicaSet } from "../../lab/chaos/servers/replica-set.ts";
import type { ChaosNode } from "../../lab/chaos/servers/server-node.ts";
import * as users from "../../lab/chaos/servers/users.ts";
import { RunningCli } from "../harness/cli.ts";
import type { Rivalry } from "../harness/rivals.ts";
import { urlIn } from "../releases/release.ts";

/** Leaves a busy machine 10 s for the event. */
const TTL_MS = 15_000;
const OPTIONS = { mode: "single", restartGuard: "strict", ttlMs: TTL_MS } as const;

const FOR_READERS = "+zscore +zrange +zcount +zremrangebyscore +pubsub|numsub";
const USERS = {
  config: users.usersWith(`${users.SERVER_PERMISSIONS} ${FOR_READERS}`),
};
const LOGIN = `${users.RESTRICTED_USER}:${users.PASSWORD}`;

interface Topology {
  readonly url: string;
  /** The server that takes over has every lock when this begins. */
  readonly happen: () => Promise<unknown>;
}

type Start = (cleanUp: (action: () => Promise<void>) => void) => Promise<Topology>;

function behindSentinels(event: "planned" | "crash"): Start {
  return async (cleanUp) => {
    const set = await startReplicaSet(2, USERS, true, {
      config: users.usersWith(users.SENTINEL_PERMISSIONS),
    });
    cleanUp(() => set.stop());
    const [primary, replica] = set.nodes as unknown as [ChaosNode, ChaosNode];
    const { name, sentinels = [] } = set.sentinels?.options ?? {};
    const login = `sentinelUsername=${users.RESTRICTED_USER}&sentinelPassword=${users.PASSWORD}`;
    return {
      url: `redis+sentinel://${LOGIN}@${sentinels.map(({ host, port }) => `${host}:${port}`).join()}/${name}?${login}`,
      async happen() {
        await replicated(primary, replica);
        await (event === "planned" ? set.failOverTo(replica) : primary.kill());
        await set.untilPrimary(replica);
      },
    };
  };
}

/** The old primary is never demoted, so the locks expire there while it still accepts writes. */
const behindAnAddress: Start = async (cleanUp) => {
  const set = await startReplicaSet(2, USERS, false);
  cleanUp(() => set.stop());
  const [primary, replica] = set.nodes as unknown as [ChaosNode, ChaosNode];
  const address = await startProxy(primary.port);
  cleanUp(() => address.close());
  set.onMove.push(({ port }) => address.moveTo(port));
  return {
    url: `redis://${LOGIN}@127.0.0.1:${address.port}`,
    happen: () => replicated(primary, replica).then(() => set.failOverTo(replica)),
  };
};

const withItsData: Start = async (cleanUp) => {
  const node = await startNode({ ...USERS, aof: true });
  cleanUp(() => node.dispose());
  return { url: `redis://${LOGIN}@127.0.0.1:${node.port}`, happen: () => node.restart() };
};

async function replicated(primary: ChaosNode, replica: ChaosNode): Promise<void> {
  await primary.cli("SET", "replicated", 1);
  await waitFor(async () => (await replica.cli("EXISTS", "replicated")) === 1, {
    what: "the replica is current",
  });
}

/** Resolves to the signal and the fence of each kind of lease, and to a function that ends them all. */
async function holdEveryKind(locker: Locker) {
  const options = { autoExtend: true };
  const leases: Record<string, Lease> = {
    exclusive: await locker.acquire("exclusive", options),
    shared: await locker.acquire("shared", { ...options, shared: true }),
    "multi-key": await locker.acquire(["first", "second"], options),
    semaphore: await locker.semaphore("semaphore", { permits: 1 }).acquire(options),
  };
  const terms: { term: number; signal: AbortSignal }[] = [];
  let resign = (): void => {};
  const leading = locker.lead("leader", ({ term, signal }) => {
    terms.push({ term, signal });
    return new Promise<void>((resolve) => (resign = resolve));
  });
  leading.catch(() => {});
  await waitFor(() => terms.length > 0, { what: "the leader is elected" });
  return {
    state: () => ({
      ...Object.fromEntries(
        Object.entries(leases).map(([kind, lease]) => [
          kind,
          { fence: lease.fence, isHeld: lease.isHeld(), abort: lease.signal.reason as unknown },
        ]),
      ),
      leader: terms.map(({ term, signal }) => ({ term, abort: signal.reason as unknown })),
    }),
    async end() {
      resign();
      await Promise.all([leading, ...Object.values(leases).map((lease) => lease.release())]);
    },
  };
}

/** A process whose lockers, of this build and the last release, wait for every held key once they `join`. */
function spawnRivals(options: LockerOptions): ClientProcess {
  const rivalry: Rivalry = {
    options,
    released: urlIn("released", "dist/index.js"),
    keys: ["exclusive", "shared", "second", "leader", "job"],
    semaphore: "semaphore",
  };
  const script = fileURLToPath(new URL("../../build/test/harness/rivals.js", import.meta.url));
  return spawnClient(script, [JSON.stringify(rivalry)]);
}

/** A command that runs until its standard input ends. */
const JOB = [process.execPath, "-e", "console.log('started'); process.stdin.resume()"];

// The two groups run side by side, each one case at a time: with their rivals, four cases need more than half of a core.
describe.concurrent("a lease goes on with its fence, and no rival gets its key", () => {
  test.for<[string, Start]>([
    ["through a planned Sentinel failover", behindSentinels("planned")],
    ["through a crash that the Sentinels repair", behindSentinels("crash")],
    ["while an address moves", behindAnAddress],
    ["through a restart with an append-only file", withItsData],
  ])("%s", { concurrent: false }, async ([, start], { expect, onTestFinished }) => {
    const { url, happen } = await start(onTestFinished);
    const options = { ...OPTIONS, nodes: [url], addressMoveMs: 0 };
    const rivals = spawnRivals(options);
    onTestFinished(() => rivals.kill());
    const holder = createLocker(options);
    onTestFinished(() => holder.close({ withinMs: 0 }));
    await holder.init();
    const env = {
      HOLDFAST_MODE: "single",
      HOLDFAST_RESTART_GUARD: "strict",
      HOLDFAST_TTL_MS: String(TTL_MS),
      HOLDFAST_ADDRESS_MOVE_MS: "0",
      HOLDFAST_NODES: url,
    };
    const run = new RunningCli(["run", "--key", "job", "--grace", "1s", "--", ...JOB], env, "pipe");
    onTestFinished(() => void run.child.kill("SIGKILL"));
    await waitFor(() => run.out.includes("started") || run.child.exitCode !== null, { what: "the job runs" });
    const held = await holdEveryKind(holder);
    const before = held.state();
    await rivals.call("join");

    await happen();
    await rivals.call("join");
    // A grant in the new incarnation comes after its quarantine, and so after every validity from before the event.
    await waitFor(async () => holder.nodes()[0]?.state === "quarantined", {
      what: "the holder sees the quarantine",
    });
    await holder.using("free", { waitMs: Infinity }, () => {});

    const won = await rivals.call("won");
    expect({ ...held.state(), won, job: run.child.exitCode ?? "runs" }).toEqual({
      ...before,
      won: [],
      job: "runs",
    });
    run.child.stdin?.end();
    expect(await run.end()).toMatchObject({ code: 0 });
    await held.end();
    await rivals.call("untilAllHaveWon");
  });
});

/** The next restart waits only for one round that all servers grant, which is long before the last one votes. */
function inARow(restart: (node: ChaosNode) => Promise<void>) {
  return async (nodes: readonly ChaosNode[], confirm: (node: ChaosNode) => Promise<unknown>) => {
    for (const node of nodes) await restart(node).then(() => confirm(node));
  };
}

describe.concurrent("a quorum's lease goes on with its fence, and no rival gets its key", () => {
  test.for<[string, number, ReturnType<typeof inARow>]>([
    [
      "all restart at once",
      3,
      async (nodes) => {
        await Promise.all(nodes.map((node) => node.restart()));
      },
    ],
    ["they restart in a row without their data", 3, inARow((node) => node.restartEmpty())],
    ["they restart in a row with their data", 5, inARow((node) => node.restart())],
  ])("%s, on %i servers", { concurrent: false }, async ([, size, happen], { expect, onTestFinished }) => {
    const cluster = await startCluster(size, { ...USERS, aof: true });
    onTestFinished(() => cluster.stop());
    const nodes = cluster.nodes.map(({ port }) => `redis://${LOGIN}@127.0.0.1:${port}`);
    const options = { mode: "quorum", ttlMs: TTL_MS, nodes } as const;
    const rivals = spawnRivals(options);
    onTestFinished(() => rivals.kill());
    const holder = createLocker(options);
    onTestFinished(() => holder.close({ withinMs: 0 }));
    await holder.init();
    const held = await holdEveryKind(holder);
    const job = await holder.acquire("job", { autoExtend: true });
    const before = held.state();
    await rivals.call("join");
    const keys = holder.leases().flatMap((lease) => lease.keys);

    await happen(cluster.nodes, async (node) => {
      const isBack = () =>
        holder.nodes()[cluster.nodes.findIndex((each) => each === node)]?.state === "quarantined";
      await waitFor(async () => (await node.cli("EXISTS", ...keys)) === keys.length && isBack(), {
        what: "the server has the locks",
      });
      await Promise.all(holder.leases().map((lease) => lease.extend()));
    });
    // On a slow machine, the first quarantines of a row end before the last one begins.
    const quarantineAll = async () => {
      const voters = cluster.nodes.filter((_, index) => holder.nodes()[index]?.state === "admitted");
      await Promise.all(voters.map((node) => node.restart()));
      return holder.nodes().every(({ state }) => state === "quarantined");
    };
    await waitFor(quarantineAll, { what: "no server votes" });
    await job.extend();
    await holder.using("free", { waitMs: Infinity }, () => {});

    const won = await rivals.call("won");
    expect({ ...held.state(), won }).toEqual({ ...before, won: [] });
    await Promise.all([held.end(), job.release()]);
    await rivals.call("untilAllHaveWon");
  });
});
