/** Sentinels that disagree, forget or change their mind. */
import { test } from "vitest";

import type { SimServer } from "../../../lab/sim/index.ts";
import { sentinelDialler, type SimSentinel } from "../../../lab/sim/replica-set.ts";
import { behindSentinels, failOver } from "./deployments.ts";
import { range, type Scene, story, ttl } from "./scene.ts";

/** The options of a client that lists these Sentinels. `leadsTo` has the addresses that aren't their host's own name. */
function listing(
  { simulation }: Scene,
  sentinels: readonly SimSentinel[],
  listed: readonly string[],
  leadsTo: Record<string, string> = {},
) {
  const hostAt = (address: string): SimServer =>
    [...sentinels, ...simulation.servers].find(({ name }) => name === (leadsTo[address] ?? address))!;
  simulation.names.set(listed.join(), (adapterTo) =>
    sentinelDialler(listed, (_role, { host }, terms) => adapterTo(hostAt(host)).open(terms)),
  );
  return { knows: [listed.join()] };
}

interface Minority {
  readonly sentinels: number;
  readonly listed: readonly string[];
  /** For each Sentinel that still names the old primary: how many others it knows. */
  readonly knows: readonly number[];
}

const MINORITIES: Record<string, Minority> = {
  "one Sentinel under two addresses": { sentinels: 3, listed: ["s1", "alias"], knows: [2] },
  "the only listed Sentinel of three": { sentinels: 3, listed: ["s1"], knows: [2] },
  "two of five Sentinels, of which one was reset": { sentinels: 5, listed: ["s1", "s2"], knows: [0, 4] },
  "two of five listed Sentinels, which know only each other": {
    sentinels: 5,
    listed: ["s1", "s2", "s3", "s4", "s5"],
    knows: [1, 1],
  },
};

for (const [who, { sentinels: count, listed, knows }] of Object.entries(MINORITIES))
  test(`a new process is cut off with the old primary and ${who}`, async () => {
    const { scene, next, sentinels } = behindSentinels(ttl(1_000), count);
    await scene.declare();
    const rest = sentinels.slice(knows.length);
    for (const [index, others] of knows.entries())
      sentinels[index]!.know(sentinels.filter((_, each) => each !== index).slice(0, others));
    next.promote();
    for (const sentinel of rest) sentinel.switchTo(next, 1);
    const lease = await scene.hold(scene.start("bob"));
    scene.cut("alice", next, ...rest);
    const seeking = scene.seek(scene.start("alice", listing(scene, sentinels, listed, { alias: "s1" })));
    await scene.pass(4_000);

    scene.simulation.network.healAll();
    for (const sentinel of sentinels) sentinel.switchTo(next, 1);
    await scene.run(lease.release());
    await scene.served(seeking);
  });

test("the only Sentinel that a process still reaches is reset, and counts no other for 2 s", async () => {
  const { scene, next, sentinels } = behindSentinels(ttl(1_000));
  const [s1, ...rest] = sentinels;
  await scene.declare();
  const alice = await scene.join("alice", listing(scene, sentinels, ["s1"]));
  scene.cut("alice", next, ...rest);
  next.promote();
  for (const sentinel of rest) sentinel.switchTo(next, 1);
  const lease = await scene.hold(scene.start("bob"));
  const seeking = scene.seek(alice);
  await scene.pass(8_000);
  s1!.know([]);
  await scene.pass(2_000);

  s1!.know(rest);
  s1!.switchTo(next, 1);
  scene.simulation.network.healAll();
  await scene.run(lease.release());
  await scene.served(seeking);
});

test("two Sentinels name one server at different epochs, and one of them then learns of the primary in between", async () => {
  const { scene, old, next, sentinels } = behindSentinels(ttl(1_000));
  const [s1, s2, s3] = sentinels as [SimSentinel, SimSentinel, SimSentinel];
  next.promote();
  s3.switchTo(next, 1);
  s2.switchTo(old, 2);
  for (const sentinel of [s1, s2]) sentinel.primaryRunId = old.facts.runId;
  scene.cut("alice", s3);
  const alice = scene.start("alice");
  await scene.pass(5_000);

  s1.switchTo(next, 1);
  scene.cut("bob", s2);
  const bob = scene.start("bob");
  scene.cling(bob, await scene.take(bob));
  scene.cut("bob", s1);
  s1.switchTo(old, 2);
  await scene.served(scene.seek(alice));
});

test("without a guard, a process that has followed a failover is left with a Sentinel that missed it", async () => {
  const { scene, next, sentinels } = behindSentinels({ restartGuard: "trust", ttlMs: 1_000 });
  const rest = sentinels.slice(1);
  next.promote();
  for (const sentinel of rest) sentinel.switchTo(next, 1);
  const alice = await scene.join("alice");
  const lease = await scene.hold(scene.start("bob"));
  scene.cut("alice", next, ...rest);
  for (const { name } of [next, ...rest]) alice.disconnect(name);
  const seeking = scene.seek(alice);
  await scene.pass(8_000);
  scene.simulation.network.healAll();
  await scene.run(lease.release());
  await scene.served(seeking);
});

test("the address that the Sentinels monitor moves to a promoted replica, and they notice at once", async () => {
  const { scene, old, next, sentinels } = behindSentinels(ttl(1_000));
  const leadsTo: Record<string, string> = {};
  const options = listing(scene, sentinels, ["s1", "s2", "s3"], leadsTo);
  for (const sentinel of sentinels) sentinel.primaryRunId = old.facts.runId;
  const alice = await scene.open("alice", options);
  scene.cling(alice, await scene.take(alice));
  await scene.pass(10);
  next.promote();
  leadsTo[old.name] = next.name;
  for (const sentinel of sentinels) sentinel.primaryRunId = next.facts.runId;
  scene.cut("alice", next);
  await scene.served(scene.seek(scene.start("bob", options), { waitMs: 10_000 }));
});

story(
  "the Sentinels switch away and back while a process on the first primary can't reach them",
  range(4, 300),
  async (ms) => {
    const deployment = behindSentinels(ttl(1_000));
    const { scene, old, informed, sentinels, name } = deployment;
    await scene.declare();
    const alice = await scene.join("alice");
    scene.cut("alice", ...informed);
    failOver(deployment);
    const bob = scene.start("bob");
    scene.cling(bob, await scene.take(bob));
    const seeking = scene.seek(alice);
    await scene.pass(10 + ms);
    scene.cut("bob", ...sentinels);
    name(old);
    scene.heal("alice", ...informed);
    await scene.served(seeking);
  },
);

test("a strict tool uses the promoted replica by its own name, long before the Sentinels name it", async () => {
  const { scene, next, informed, name } = behindSentinels(ttl(1_000));
  const alice = await scene.open("alice");
  next.promote();
  (await scene.join("tool", { knows: [next.name], addressMoveMs: 0 })).crash();
  scene.cling(alice, await scene.take(alice));
  await scene.pass(10);
  scene.cut("alice", ...informed);
  name(next);
  await scene.served(scene.seek(scene.start("bob")));
});
