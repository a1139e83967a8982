/** An address moves to a new primary, while the old one keeps its connections and accepts their writes. */
import { describe, expect, test, vi } from "vitest";

import type { Lease } from "../../src/index.ts";
import type { Client } from "../../lab/sim/index.ts";
import { SimReplicaSet } from "../../lab/sim/replica-set.ts";
import type { SimServer } from "../../lab/sim/server.ts";
import { KEY, Site } from "./support/site.ts";
import { Traffic } from "./support/traffic.ts";

const OPTIONS = {
  mode: "single",
  knows: [SimReplicaSet.BY_ADDRESS],
  ttlMs: 2_000,
  quarantineTtlMs: 2_000,
} as const;

/** n1 is the primary. The replicas in `attached` acknowledge its writes every second, until they are promoted. */
function replicaSet(site: Site, attached: readonly SimServer[]): SimReplicaSet {
  const { clock } = site.simulation;
  const set = new SimReplicaSet(site.simulation);
  const acknowledge = (): void => {
    for (const { name, isReplica } of attached) if (isReplica) site.servers[0].acknowledge(name);
    clock.at(clock.now() + 1_000, acknowledge);
  };
  acknowledge();
  return set;
}

test(
  "a holder on a primary that has restarted, and shows no replica, stops when the address moves",
  { tags: ["slow"] },
  async () => {
    const site = new Site(2, OPTIONS);
    const [n1, n2] = site.servers;
    const set = replicaSet(site, []);
    (await site.open("tool")).crash();
    n1.start("everything");
    n1.hasBacklog = false;
    const lease = await site.take(site.start("alice"));
    site.cut("alice", n2);
    n2.promote();
    set.addressed = n2;
    void site.ask(site.start("bob"));
    await site.watch(12_000, lease);
    site.expectOneHolderAtATime();
  },
);

describe("a client that has missed the move still reaches the old primary, and not the new one", () => {
  /** Such an address has no probes until its server shows a replica. A balancer that rewrites no packet can still move it. */
  function seemingFixed(site: Site): SimReplicaSet {
    const [set, { names }] = [replicaSet(site, []), site.simulation];
    const nodeOf = names.get(SimReplicaSet.BY_ADDRESS)!;
    names.set(SimReplicaSet.BY_ADDRESS, (...parts) =>
      Object.assign(nodeOf(...parts), { route: "fixed" as const }),
    );
    return set;
  }

  /** Bob takes the key on n2. He knows that the address moves at once, so his quarantine ends before Alice's next check-up. */
  function moveToBob(site: Site, set: SimReplicaSet): Promise<Lease> {
    const [, n2] = site.servers;
    site.cut("alice", n2);
    n2.promote();
    set.addressed = n2;
    return site.take(site.start("bob", { addressMoveMs: 0 }));
  }

  /** Alice asks n1 while Bob holds the key, and n2 afterwards. Returns the number of locks that n1 granted her. */
  async function askBoth(site: Site, alice: Client, bobsLease: Lease): Promise<number> {
    const traffic = new Traffic([site.servers[0]]);
    void site.ask(alice);
    await site.watch(7_000, bobsLease);
    site.simulation.network.healAll();
    await site.watch(15_000);
    return traffic.grants(KEY, "alice").length;
  }

  test("the vote that shows a first replica needs a mandate itself", async () => {
    const site = new Site(2, { ...OPTIONS, ttlMs: 1_000, quarantineTtlMs: 1_000 });
    const [n1] = site.servers;
    const set = seemingFixed(site);
    n1.hasBacklog = false;
    const alice = await site.open("alice");
    await site.simulation.pass(600);
    n1.renewReplicationId();
    n1.hasBacklog = true;
    const execute = vi.spyOn(n1, "execute");
    const lease = await moveToBob(site, set);
    const checkups = execute.mock.calls.filter(([command]) => command === "INFO");
    const grants = await askBoth(site, alice, lease);
    site.expectOneHolderAtATime();
    expect(checkups, "no check-up may show the replica before the vote").toEqual([]);
    expect(grants).toBeGreaterThan(0);
  });

  test("a vote still needs a mandate after the old primary has freed its backlog", async () => {
    const site = new Site(2, { ...OPTIONS, ttlMs: 1_000, quarantineTtlMs: 1_000 });
    const [n1] = site.servers;
    const set = seemingFixed(site);
    const alice = await site.open("alice");
    const lease = await moveToBob(site, set);
    n1.renewReplicationId();
    n1.hasBacklog = false;
    const grants = await askBoth(site, alice, lease);
    site.expectOneHolderAtATime();
    expect(grants).toBeGreaterThan(0);
  });
});

test("with addressMoveMs, a new primary waits for the old one's mandates although a restart hides its promotion", async () => {
  const site = new Site(2, { ...OPTIONS, addressMoveMs: 1_000 });
  const [, n2] = site.servers;
  const set = replicaSet(site, [n2]);
  const lease = await site.take(await site.open("alice"));
  site.cut("alice", n2);
  n2.promote();
  n2.start("everything");
  n2.hasBacklog = false;
  set.addressed = n2;
  void site.ask(site.start("bob"));
  await site.watch(8_000, lease);
  site.expectOneHolderAtATime();
});

describe("the password has changed, and the holder has only her open connection to the old primary", () => {
  /** Her lease goes on for longer than a mandate and a TTL, so n1 confirms itself by refusing her. */
  async function holdThroughRotation(site: Site): Promise<Lease> {
    const lease = await site.take(await site.open("alice"));
    await site.watch(2_000, lease);
    for (const server of site.servers) server.password = "new";
    site.simulation.passwordOf = (process) => (process === "alice" ? "old" : "new");
    await site.watch(6_000, lease);
    expect(lease.isHeld(), "the lease must outlive the rotation").toBe(true);
    return lease;
  }

  async function moveToN2(site: Site, set: SimReplicaSet, lease: Lease): Promise<void> {
    const [, n2] = site.servers;
    n2.promote();
    set.addressed = n2;
    void site.ask(site.start("bob"));
    await site.watch(7_000, lease);
  }

  const rotating = () => new Site(3, { ...OPTIONS, addressMoveMs: 1_000 });

  test("a monitor's failed logins there don't hide a move to a replica that never attached", async () => {
    const site = rotating();
    const set = replicaSet(site, []);
    site.servers[0].hasNoisyLogins = true;
    await moveToN2(site, set, await holdThroughRotation(site));
    site.expectOneHolderAtATime();
  });

  test("another client's knocks there don't hide a move to a replica that has stopped acknowledging", async () => {
    const site = rotating();
    const [n1, n2] = site.servers;
    const set = replicaSet(site, [n2]);
    n1.hasNoisyKnocks = true;
    await moveToN2(site, set, await holdThroughRotation(site));
    site.expectOneHolderAtATime();
  });

  test("a replica that stays there doesn't hide a move to the one that left", async () => {
    const site = rotating();
    const [n1, n2, n3] = site.servers;
    const set = replicaSet(site, [n2, n3]);
    n1.hasNoisyKnocks = true;
    const lease = await holdThroughRotation(site);
    n1.acknowledged.delete(n2.name);
    await moveToN2(site, set, lease);
    site.expectOneHolderAtATime();
  });
});
