/** C6: what a new primary may grant during its quarantine, after Sentinels have replaced a primary that keeps running. */
import { expect, test } from "vitest";

import { SimReplicaSet } from "../../lab/sim/replica-set.ts";
import { KEY, Site } from "./support/site.ts";

function behindSentinels(ttlMs: number) {
  const site = new Site(2, {
    mode: "single",
    knows: [SimReplicaSet.BY_SENTINEL],
    ttlMs,
    quarantineTtlMs: ttlMs,
  });
  const { sentinels } = new SimReplicaSet(site.simulation);
  const [n1, n2] = site.servers;
  const failOver = (): void => {
    n2.promote();
    for (const sentinel of sentinels) sentinel.switchTo(n2, 1);
  };
  return { site, sentinels, n1, n2, failOver };
}

test("it grants no new lock, even after the old primary's mandates have ended", async () => {
  const { site, sentinels, n2, failOver } = behindSentinels(6_000);
  await site.take(await site.open("alice"));
  site.cut("alice", n2, ...sentinels);
  failOver();
  const bob = site.start("bob");
  await site.watch(3_000);
  const stateAtCall = bob.locker.nodes()[0]?.state;
  void site.ask(bob);
  await site.watch(7_000);
  site.expectOneHolderAtATime();
  expect(stateAtCall).toBe("quarantined");
});

test("it extends no lease that ends while a rival still has a mandate for the old primary", async () => {
  const { site, sentinels, n1, n2, failOver } = behindSentinels(500);
  const alice = await site.open("alice");
  const lease = await site.take(alice);
  void site.ask(site.start("bob"));
  await site.watch(100, lease);
  site.cut("bob", n2, ...sentinels);
  n2.copyFrom(n1);
  failOver();
  await site.watch(100, lease);
  const [nodes, copiedHolder] = [alice.locker.nodes(), n2.get(KEY)];
  await site.watch(2_000, lease);
  site.expectOneHolderAtATime();
  expect(nodes).toMatchObject([{ address: "n2:6379", state: "quarantined" }]);
  expect(copiedHolder).toBe(lease.holder);
});

test("C6: a lease reclaims the lock that it lacks, and goes on", async () => {
  const { site, n2, failOver } = behindSentinels(6_000);
  const alice = await site.open("alice");
  const lease = await site.take(alice);
  failOver();
  void site.ask(site.start("bob"));
  await site.watch(12_000, lease);
  expect([lease.isHeld(), n2.get(KEY)]).toEqual([true, lease.holder]);
  await site.watch(7_000);
  site.expectOneHolderAtATime();
});
