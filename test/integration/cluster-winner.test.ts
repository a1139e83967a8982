/** D1 in a real cluster: a new primary that the others haven't heard of gets no lock, and begins its quarantine only once they have. */
import slotOf from "cluster-key-slot";
import { expect, test } from "vitest";

import { createLocker, type Lease } from "../../src/index.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { startRedisCluster } from "../../lab/chaos/servers/redis-cluster.ts";
import { relayBus } from "../harness/cluster-bus.ts";

const KEY = "b";
const OPTIONS = { mode: "cluster", ttlMs: 6_000 } as const;
/** Longer than the quarantine of a new primary. */
const UNANNOUNCED_MS = 10_000;

test("a process that lists only an unannounced primary never holds a lock beside the old primary's holder", async () => {
  await using cluster = await startRedisCluster({ args: ["--cluster-node-timeout", "60000"] });
  const old = (await cluster.ownerOf(slotOf(KEY)))!;
  const winner = await cluster.replicaOf(old);
  using bus = await relayBus(cluster);
  await using running = createLocker({ ...OPTIONS, nodes: [old.url] });
  await running.init();
  const first = await running.acquire(KEY, { autoExtend: true, waitMs: Infinity });

  bus.isolate(winner);
  await winner.cli("CLUSTER", "FAILOVER", "TAKEOVER");
  const nodes = [{ host: winner.host, port: winner.port, connectionName: "another process" }];
  await using started = createLocker({ ...OPTIONS, nodes, owner: "started" });
  const heldAtGrant: boolean[] = [];
  const contend = async (waitMs: number): Promise<Lease> => {
    const lease = await started.acquire(KEY, { waitMs });
    heldAtGrant.push(first.isHeld());
    return lease;
  };
  // A stall of this process may end the first lease early. The key is then free on the old primary.
  await contend(UNANNOUNCED_MS).then(
    (lease) => lease.release(),
    () => {},
  );
  // Nor has the winner granted a lock that was then released: that would have left its holder's name in the slot.
  for (const key of (await winner.cli("CLUSTER", "GETKEYSINSLOT", slotOf(KEY), 100)) as string[]) {
    const type = await winner.cli("TYPE", key);
    if (type === "string" || type === "hash")
      expect(String(await winner.cli(type === "hash" ? "HVALS" : "GET", key))).not.toContain("started");
  }

  bus.heal();
  const waiting = contend(Infinity);
  waiting.catch(() => {}); // If an expectation fails, closing the locker ends it.
  // The first lease may outlive the failover, so it is released once the winner votes.
  const doesWinnerVote = async () =>
    (await started.inspect(KEY)).nodes.some(
      ({ node, state }) => node.endsWith(`:${winner.port}`) && state === "admitted",
    );
  await waitFor(doesWinnerVote, { what: "the winner's quarantine ends", pollMs: 250 });
  await first.release();
  await using second = await waiting;
  expect(heldAtGrant).not.toContain(true);
  expect([await winner.cli("GET", KEY), second.fence > first.fence]).toEqual([second.holder, true]);
});
