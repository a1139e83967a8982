/** A cluster of the primaries n1 to n3 and their replicas n4 to n6, in which n4 replaces n1. */
import { expect, test } from "vitest";

import { Recorder } from "../../lab/sim/recorder.ts";
import { planOf } from "../../lab/sim/swarm.ts";
import { ClusterDeployment } from "../../lab/sim/topologies/cluster.ts";
import type { Topology } from "../../lab/sim/topologies/kinds.ts";
import { KEY, Site } from "./support/site.ts";

/** A routine election takes a fixed time, and no server starts one by itself within a script. */
const TOPOLOGY: Topology = {
  kind: "cluster",
  isRoutine: true,
  downAfterMs: 60_000,
  hasService: false,
  hasOneReplicaAddress: false,
  movesReplicasLate: false,
  serverDrift: 0,
  faults: new Map(),
  series: [],
  hasProbes: false,
  options: {},
};

function startCluster() {
  const site = new Site(6, { mode: "cluster", knows: ["n1:6379"], ttlMs: 2_000, quarantineTtlMs: 2_000 });
  const { simulation } = site;
  const run = { plan: planOf("any seed", ["cluster"]), simulation, recorder: new Recorder(simulation) };
  const cluster = new ClusterDeployment(TOPOLOGY, run, simulation.prng);
  cluster.begin();
  return { site, simulation, cluster };
}

test(
  "the winner of an election grants no lock while no other primary has heard of its win",
  { tags: ["slow"] },
  async () => {
    const { site, simulation, cluster } = startCluster();
    const [n1, n2, n3, n4] = site.servers;
    const lease = await site.take(await site.open("alice"));
    cluster.failOver(n1, () => site.cut("n4", ...site.servers.filter((server) => server !== n4)));
    await site.watch(10, lease);
    // Bob reaches only n4, whose copy of Alice's lock expires.
    site.cut("bob", n1, n2, n3);
    void site.ask(site.start("bob", { knows: ["n4:6379"] }));
    await site.watch(6_000, lease);
    const meanwhile = {
      primaries: [n1, n4].filter(({ isReplica }) => !isReplica).length,
      isHeld: lease.isHeld(),
    };
    simulation.network.healAll();
    await site.watch(6_000);
    site.expectOneHolderAtATime();
    expect(meanwhile).toEqual({ primaries: 2, isHeld: true });
  },
);

test("a lease outlives the failover of its slot, beside a rival", { tags: ["slow"] }, async () => {
  const { site, cluster } = startCluster();
  const alice = await site.open("alice", { ttlMs: 10_000, quarantineTtlMs: 10_000 });
  const lease = await site.take(alice, { autoExtend: true });
  void site.ask(site.start("bob", { ttlMs: 10_000, quarantineTtlMs: 10_000 }));
  await site.watch(3_000);
  cluster.failOver(site.servers[0]);
  await site.watch(30_000);
  expect([lease.isHeld(), site.servers[3].get(KEY), site.leases.length]).toEqual([true, lease.holder, 1]);
});

test("T1: a new process waits for a failover if the primary refuses its login, and the replica accepts it", async () => {
  const { site, simulation, cluster } = startCluster();
  const [n1] = site.servers;
  (await site.open("tool")).crash();
  n1.password = "rotated";
  const alice = site.start("alice", { knows: ["n4:6379"] });
  const refusal = await simulation.run(alice.locker.acquire(KEY, { waitMs: 3_000 }).catch(String));
  expect(refusal).toContain("WRONGPASS");
  expect(refusal).not.toContain("waiting will not help");
  const waiting = site.ask(alice);
  await simulation.pass(1_000);
  cluster.failOver(n1);
  const lease = await simulation.run(waiting);
  expect(simulation.server("n4").get(KEY)).toBe(lease.holder);
});

test("a slot's first call waits out a young outage of its primary, and only a dial in an old one", async () => {
  const firstCall = async (afterMs: number, downMs: number) => {
    const { site, simulation } = startCluster();
    const { locker } = await site.open("alice");
    for (const server of site.servers) server.resetConnections();
    site.cut("alice", ...site.servers);
    simulation.clock.at(simulation.clock.now() + downMs, () => simulation.network.healAll());
    void locker.ready({ timeoutMs: afterMs }).catch(() => {});
    await simulation.pass(afterMs);
    const began = simulation.clock.now();
    const { outcome } = await simulation.run(locker.attempt(KEY));
    return { outcome, ms: simulation.clock.now() - began };
  };
  expect(await firstCall(500, 6_000)).toMatchObject({ outcome: "acquired" });
  const { outcome, ms } = await firstCall(20_000, 60_000);
  expect([outcome, ms <= 2_000]).toEqual(["unknown", true]);
});
