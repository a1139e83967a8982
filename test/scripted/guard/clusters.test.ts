/** A cluster's slot loses a lock, or changes hands while its primaries disagree. */
import { expect, test } from "vitest";

import { KEY } from "../support/site.ts";
import { failOver, inCluster } from "./deployments.ts";
import { type Options, pairs, story, ttl } from "./scene.ts";

type Cluster = Awaited<ReturnType<typeof held>>;

/** Bob may have used the key's slot, only its primary, or nothing. */
const RIVALS = ["used the slot", "is connected", "is new"] as const;

/** Alice holds the key, and hears no more from any server. */
async function held(rival: (typeof RIVALS)[number], options: Options = {}, mayEvict = false) {
  const cluster = inCluster({ ...ttl(2_000), ...options });
  const { scene, old } = cluster;
  old.mayEvict = mayEvict;
  const stream: (readonly string[])[] = [];
  old.onCommand = ({ calls }) => void stream.push(...calls);
  await scene.declare();
  const early = rival === "is new" ? undefined : scene.start("bob");
  if (early !== undefined) await scene.run(early.locker.ready());
  if (early !== undefined && rival === "used the slot") await scene.locks(early);
  old.takeSnapshot();
  old.onCommand = undefined;
  /** The data are those of a replica that has followed the stream so far. Unlike a snapshot, that keeps each key's encoding. */
  const failBack = () => {
    old.failOver("nothing");
    for (const [command = "", ...args] of stream) old.execute(command, args);
  };
  const lease = await scene.take(scene.start("alice"));
  scene.isolate("alice");
  return { ...cluster, lease, failBack, bob: () => early ?? scene.start("bob") };
}

const LOSSES: Record<string, (cluster: Cluster) => void> = {
  "its primary restarts from an older disk": ({ scene, old }) => scene.restart(old, "old-snapshot"),
  "its primary is flushed": ({ old }) => old.flush(),
  "its primary fails over and back behind open connections": ({ failBack }) => failBack(),
  "its primary fails over and back, and frees its backlog": ({ old, failBack }) => {
    failBack();
    old.renewReplicationId();
  },
  "it moves to a primary in use, without its keys": ({ moveSlot }) => moveSlot(true),
  "it moves to a primary in use, with keys from before the lock": ({ scene, old, moveSlot }) => {
    scene.restart(old, "old-snapshot");
    moveSlot();
  },
};
for (const [loss, happen] of Object.entries(LOSSES))
  story(
    `a slot loses a lock: ${loss}`,
    pairs(RIVALS, loss.includes("fails over") ? [true, false] : [true]),
    async ([rival, infoInScripts]) => {
      const cluster = await held(rival, { infoInScripts });
      happen(cluster);
      await cluster.scene.served(cluster.scene.seek(cluster.bob()));
    },
  );

story("a slot's lock is evicted", pairs(RIVALS, [false, true]), async ([rival, isNoticed]) => {
  const { scene, old, bob } = await held(rival, ttl(10_000), true);
  old.evict(KEY);
  if (isNoticed) await scene.pass(6_000);
  await scene.served(scene.seek(bob()));
});

story(
  "a primary's clock jumps ahead during the quarantine of a slot that came without its keys",
  [300, 1_500],
  async (ms) => {
    const { scene, moveSlot, bob } = await held("used the slot");
    moveSlot(true);
    const seeking = scene.seek(bob());
    await scene.pass(ms);
    scene.servers[1].stepClock(60_000);
    await scene.served(seeking);
  },
);

test("a flushed primary's clock jumps ahead before a connected process first uses the slot", async () => {
  const { scene, old, bob } = await held("is connected", ttl(20_000));
  old.flush();
  await scene.pass(7_000);
  old.stepClock(60_000);
  await scene.served(scene.seek(bob()));
});

test("a process with a short TTL meets a slot without its keys, which one with a long TTL has seen first", async () => {
  const { scene, moveSlot } = await held("is new", ttl(20_000));
  moveSlot(true);
  const sibling = scene.start("sibling");
  await scene.locks(sibling, 500);
  sibling.crash();
  await scene.served(scene.seek(scene.start("bob", ttl(1_000))));
});

test("a process with a short TTL has used a slot beside a long lock, and the slot moves without its keys", async () => {
  const { scene, moveSlot } = await held("is new", ttl(20_000));
  const bob = await scene.join("bob", ttl(1_000));
  moveSlot(true);
  await scene.served(scene.seek(bob));
});

// The winner and its predecessor each count themselves, so each has a majority.
story(
  "one of two other primaries hears of an election long before the other",
  ["n2", "n3"],
  async (first) => {
    const { scene, next, tell } = inCluster(ttl(1_000));
    const [, n2, n3] = scene.servers;
    const alice = await scene.open("alice");
    scene.cling(alice, await scene.take(alice));
    scene.cut("alice", next, scene.simulation.server(first));
    next.promote();
    tell([next, scene.simulation.server(first)], next);
    scene.cut("bob", scene.servers[0]);
    const seeking = scene.seek(scene.start("bob", { knows: ["n4:6379"] }));
    await scene.pass(5_000);
    scene.isolate("alice");
    scene.heal("alice", scene.servers[0]);
    tell([n2, n3], next);
    await scene.served(seeking);
  },
);

// Maps from before the reading may mean an earlier term.
test("a shard fails over and back, and a process still has the other primaries' first maps", async () => {
  const cluster = inCluster(ttl(1_000));
  const { scene, old, next, tell } = cluster;
  const [, n2, n3] = scene.servers;
  await scene.declare();
  const bob = await scene.join("bob");
  scene.cut("bob", n2, n3, next);
  failOver(cluster);
  old.demote(next);
  scene.cut("alice", old);
  const alice = scene.start("alice", { knows: ["n4:6379"] });
  const taken = scene.seek(alice);
  await scene.pass(100);
  old.promote();
  tell([old], old);
  const seeking = scene.seek(bob);
  scene.cling(alice, await scene.served(taken));
  await scene.pass(1_000);
  scene.cut("alice", n2, n3);
  tell([n2, n3], old);
  scene.heal("bob", n2, n3);
  await scene.served(seeking);
});

const UNDECLARED: Record<string, (cluster: Cluster) => void> = {
  "restarts empty": ({ scene, old }) => scene.restart(old),
  "is flushed": ({ old }) => old.flush(),
  "is replaced by a replica without the lock": (cluster) => {
    failOver(cluster);
    cluster.old.demote(cluster.next);
  },
};
for (const [loss, happen] of Object.entries(UNDECLARED))
  test(
    `init follows when a cluster's primary ${loss}, beside a silent holder`,
    { tags: ["slow"] },
    async () => {
      const cluster = await held("is new", ttl(20_000));
      const { scene, lease } = cluster;
      happen(cluster);
      await scene.pass(3_000);
      const bob = await scene.open("bob");
      expect(lease.isHeld(), "init came within the lease").toBe(true);
      await scene.served(scene.seek(bob));
    },
  );

test("a backup of a primary costs no pause, and a move of the slot no lease", async () => {
  const { scene, old, moveSlot } = inCluster(ttl(10_000));
  const alice = await scene.open("alice");
  const lease = await scene.hold(alice);
  old.renewReplicationId();
  expect(await scene.locks(scene.start("bob"), 1_000), "after the backup").toBe(true);
  moveSlot();
  await scene.pass(15_000);
  expect([lease.isHeld(), scene.servers[1].get(KEY)]).toEqual([true, lease.holder]);
});
