/** A replaced primary goes on granting locks to the clients that haven't heard of the failover. Whoever names it, they must stop in time. */
import { expect, test } from "vitest";

import { KEY } from "../support/site.ts";
import {
  behindAddress,
  behindSentinels,
  type Deployment,
  failOver,
  failOverAndRestart,
  inCluster,
} from "./deployments.ts";
import { type Options, story, storyBySteps, tolerate, ttl } from "./scene.ts";

const DEPLOYMENTS: Record<string, (options: Options) => Deployment> = {
  "behind Sentinel": behindSentinels,
  "behind an address": (options) => behindAddress({ addressMoveMs: 0, ...options }),
  "in a cluster": inCluster,
};

for (const [where, deploy] of Object.entries(DEPLOYMENTS)) {
  // The rate is just within `driftFactor`.
  story(
    `${where}, a holder with a slow clock extends on the old primary for as long as she can`,
    [0, 500],
    async (ms) => {
      const deployment = deploy(ttl(1_000));
      const { scene, informed } = deployment;
      await scene.declare();
      const alice = scene.start("alice", { clockRate: 0.92 });
      const lease = await scene.take(alice);
      scene.cling(alice, lease);
      await scene.pass(10 + ms);
      scene.cut("alice", ...informed);
      failOver(deployment);
      await scene.served(scene.seek(scene.start("bob")));
    },
  );

  // A mandate counts from its question.
  storyBySteps(
    `${where}, a process pauses with a confirmation of the old primary unread, until a rival holds the key`,
    async (step) => {
      const deployment = deploy(ttl(1_000));
      const { scene, old, informed } = deployment;
      await scene.declare();
      const alice = await scene.join("alice");
      await scene.pass(8_000);
      void alice.locker.tryAcquire(`{${KEY}}:other`).catch(tolerate);
      const isEarly = await scene.atStep(step, "alice", [old, ...informed], () => alice.process.stop(60_000));
      scene.cut("alice", ...informed);
      failOver(deployment);
      await scene.hold(scene.start("bob"));
      alice.process.continue();
      void scene.seek(alice);
      await scene.pass(1_000);
      return isEarly;
    },
    // A cluster's polls make many steps.
    deploy === inCluster ? ["slow"] : [],
  );

  // A new lock needs a mandate until its reply. The request's own reckoning spares the entry (C8), so another client removes that.
  test(`${where}, a request reaches the old primary once the lock has expired there, and its holder has moved on`, async () => {
    const deployment = deploy({ ...ttl(6_000), nodeTimeoutMs: 5_500 });
    const { scene, old, next, informed } = deployment;
    await scene.declare();
    const bob = await scene.join("bob", { connectTimeoutMs: 100 });
    const tool = await scene.join("tool", { restartGuard: "trust" });
    const lease = await scene.hold(scene.start("alice"));
    await scene.pass(1_500);
    await scene.locks(bob);
    await scene.pass(10);
    for (const name of ["bob", "tool"]) scene.cut(name, ...informed);
    const requests = scene.simulation.network.path("bob", old.name);
    requests.cut();
    const seeking = scene.seek(bob, { waitMs: 0, minValidityMs: 100 });
    next.copyFrom(old);
    failOver(deployment);
    scene.cut("alice", old);
    await scene.pass(4_600);
    expect(await scene.locks(tool, 100, KEY), "the lock has expired on the old primary").toBe(true);
    await scene.pass(10);
    requests.heal();
    await scene.run(seeking);
    expect(lease.isHeld(), "the lease outlives the failover").toBe(true);
  });

  test(`${where}, a short lease moves to the new primary while a rival can still get the key from the old one`, async () => {
    const deployment = deploy(ttl(600));
    const { scene, old, next, informed } = deployment;
    await scene.declare();
    const [alice, bob] = [await scene.join("alice"), await scene.join("bob")];
    const lease = await scene.take(alice);
    scene.cling(alice, lease);
    const seeking = scene.seek(bob);
    await scene.pass(50);
    scene.cut("bob", ...informed);
    next.copyFrom(old);
    failOver(deployment);
    scene.cut("alice", old);
    alice.disconnect(old.name);
    await scene.pass(2_500);
    scene.simulation.network.healAll();
    await scene.run(lease.release().catch(tolerate));
    await scene.served(seeking);
  });

  // The first request after a quiet time rests on no old reading.
  if (deploy !== inCluster)
    story(
      `${where}, a process that has long been idle misses a failover, and asks the old primary`,
      [20_000, 400_000],
      async (idleMs) => {
        const deployment = deploy(ttl(1_000));
        const { scene, informed } = deployment;
        await scene.declare();
        const alice = await scene.join("alice");
        await scene.pass(idleMs);
        scene.cut("alice", ...informed);
        failOver(deployment);
        const lease = await scene.hold(scene.start("bob"));
        const seeking = scene.seek(alice);
        await scene.pass(1_000);
        scene.simulation.network.healAll();
        await scene.run(lease.release());
        await scene.served(seeking);
      },
    );

  test(`${where}, a process that has slept through a failover begins no second quarantine`, async () => {
    const deployment = deploy(ttl(1_000));
    const { scene, old, next } = deployment;
    await scene.declare();
    const alice = await scene.join("alice");
    alice.process.stop(60_000);
    failOver(deployment);
    old.demote(next);
    const bob = await scene.join("bob");
    await scene.pass(5_000);
    alice.process.continue();
    expect(await scene.locks(alice, 2_500, KEY), "the sleeper locks").toBe(true);
    expect(await scene.locks(bob), "the other goes on").toBe(true);
  });

  // Only the epoch, the option or the cluster tells that it has replaced another.
  test(`${where}, the new primary restarts before any client has seen it`, async () => {
    const deployment = deploy(ttl(1_000));
    const { scene, informed } = deployment;
    const alice = await scene.open("alice");
    scene.cling(alice, await scene.take(alice));
    await scene.pass(10);
    scene.cut("alice", ...informed);
    failOverAndRestart(deployment);
    await scene.served(scene.seek(scene.start("bob")));
  });
}
