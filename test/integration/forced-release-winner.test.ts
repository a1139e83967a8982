/** M7 in a real cluster: `release --force` must not begin the quarantine of a winner that some primaries haven't heard of. */
import slotOf from "cluster-key-slot";
import { expect, test } from "vitest";

import { createLocker } from "../../src/index.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { startRedisCluster } from "../../lab/chaos/servers/redis-cluster.ts";
import { runCli } from "../harness/cli.ts";
import { relayBus } from "../harness/cluster-bus.ts";

const KEY = "b";
const OPTIONS = { mode: "cluster" } as const;
/** Another program's lock in the same slot, which the operator releases. */
const STUCK = "stuck:642";
/** Exceeds a new primary's quarantine. */
const WAIT_MS = 16_000;

test("after a forced release, a half-announced winner grants no lock beside the old primary", async () => {
  const { out, holders } = await afterForcedRelease({});
  expect(out).toMatch(/: (not released: "stuck:642" may not be released|unknown)/);
  expect(holders.length, holders.join(" and ")).toBeLessThanOrEqual(1);
});

test("nor does it after a forced release without the clients' guard, which dates nothing", async () => {
  const { out, holders } = await afterForcedRelease({ HOLDFAST_RESTART_GUARD: "trust" });
  expect(out).toMatch(/: released/);
  expect(holders.length, holders.join(" and ")).toBeLessThanOrEqual(1);
});

/** Returns what the command printed, and which of two strict clients then hold the key. */
async function afterForcedRelease(
  guard: Record<string, string>,
): Promise<{ out: string; holders: string[] }> {
  await using cluster = await startRedisCluster({ args: ["--cluster-node-timeout", "60000"] });
  const old = (await cluster.ownerOf(slotOf(KEY)))!;
  const winner = await cluster.replicaOf(old);
  const informed = cluster.nodes.slice(0, 3).find((node) => node !== old)!;
  const winnerId = String(await winner.cli("CLUSTER", "MYID"));
  using bus = await relayBus(cluster);
  await using alice = createLocker({ ...OPTIONS, nodes: [old.url], owner: "alice" });
  await alice.init();
  expect(await old.cli("SET", STUCK, "a dead holder", "PX", "600000")).toBe("OK");
  const hasCaughtUp = async () => (await winner.cli("DBSIZE")) === (await old.cli("DBSIZE"));
  await waitFor(hasCaughtUp, { what: "the replica has the lock" });

  bus.isolate(winner, informed);
  await winner.cli("CLUSTER", "FAILOVER", "TAKEOVER");
  await waitFor(
    async () => new RegExp(`${winnerId} \\S+ master`).test(String(await informed.cli("CLUSTER", "NODES"))),
    {
      what: "one other primary names the winner",
    },
  );
  const env = { HOLDFAST_MODE: "cluster", HOLDFAST_NODES: winner.url, ...guard };
  const { out } = await runCli(["release", STUCK, "--force", "--yes"], env);

  const nodes = [{ host: winner.host, port: winner.port, connectionName: "another process" }];
  await using bob = createLocker({ ...OPTIONS, nodes, owner: "bob" });
  const calls = [alice, bob].map((locker) => locker.acquire(KEY, { autoExtend: true, waitMs: WAIT_MS }));
  const leases = (await Promise.allSettled(calls)).flatMap((call) => ("value" in call ? call.value : []));
  const holders = leases.filter((lease) => lease.isHeld()).map(({ holder }) => holder);
  await Promise.all(leases.map((lease) => lease.release()));
  return { out, holders };
}
