/** D1 in a real cluster: `release --force` must not begin the quarantine of a winner that some primaries haven't heard of. */
import { expect, test } from "vitest";

import { slotOf } from "../../src/cluster/slots.ts";
import { createLocker } from "../../src/index.ts";
import { waitFor } from "../../src/lab/chaos/machine/wait-for.ts";
import { startRedisCluster } from "../../src/lab/chaos/servers/redis-cluster.ts";
import type { ServerNode } from "../../src/lab/chaos/servers/server-node.ts";
import { runCli } from "../harness/cli.ts";

const KEY = "b";
const OPTIONS = { mode: "cluster", restartGuard: "strict" } as const;
/** Longer than the quarantine of a new primary. */
const WAIT_MS = 16_000;

test.each([
  ["the clients' guard", { HOLDFAST_RESTART_GUARD: "strict" }],
  ["only the nodes", {}],
])(
  "after a forced release with %s, a half-announced winner grants no lock beside the old primary",
  async (_, guard) => {
    await using cluster = await startRedisCluster({ args: ["--cluster-node-timeout", "60000"] });
    const old = (await cluster.ownerOf(slotOf(KEY)))!;
    const winner = await cluster.replicaOf(old);
    const informed = cluster.nodes.slice(0, 3).find((node) => node !== old)!;
    const winnerId = String(await winner.cli("CLUSTER", "MYID"));
    const viewOf = async (node: ServerNode) => String(await node.cli("CLUSTER", "NODES"));
    const knowsAll = (view: string) => view.trim().split("\n").length === 6 && !view.includes("handshake");
    await waitFor(async () => (await Promise.all(cluster.nodes.map(viewOf))).every(knowsAll), {
      what: "all know each other",
    });
    await using alice = createLocker({ ...OPTIONS, nodes: [old.url], owner: "alice" });
    await alice.init();
    // The lock of a dead holder: no lease is valid at the release.
    await (await alice.acquire(KEY, { waitMs: Infinity })).detach();
    const hasCaughtUp = async () => (await winner.cli("DBSIZE")) === (await old.cli("DBSIZE"));
    await waitFor(hasCaughtUp, { what: "the replica has the lock" });

    // The others ignore a server that they have forgotten, as if its messages were lost.
    for (const node of cluster.nodes)
      if (node !== winner && node !== informed) await node.cli("CLUSTER", "FORGET", winnerId);
    await winner.cli("CLUSTER", "FAILOVER", "TAKEOVER");
    await waitFor(async () => new RegExp(`${winnerId} \\S+ master`).test(await viewOf(informed)), {
      what: "one other primary names the winner",
    });
    const env = { HOLDFAST_MODE: "cluster", HOLDFAST_NODES: winner.url, ...guard };
    const { out } = await runCli(["release", KEY, "--force", "--yes"], env);
    // On a busy machine, the lock may have expired.
    expect(out).toMatch(/^b: (not released: adoption not confirmed|free already|unknown)/);

    const nodes = [{ host: winner.host, port: winner.port, connectionName: "another process" }];
    await using bob = createLocker({ ...OPTIONS, nodes, owner: "bob" });
    const calls = [alice, bob].map((locker) => locker.acquire(KEY, { autoExtend: true, waitMs: WAIT_MS }));
    const leases = (await Promise.allSettled(calls)).flatMap((call) => ("value" in call ? call.value : []));
    const holders = leases.filter((lease) => lease.isHeld()).map(({ holder }) => holder);
    await Promise.all(leases.map((lease) => lease.release()));
    expect(holders.length, holders.join(" and ")).toBeLessThanOrEqual(1);
  },
);
