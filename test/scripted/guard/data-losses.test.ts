/** One server loses a lock in a way that is hard to see. Its holder is cut off, so only the rival's guard can keep the two apart. */
import { expect, test } from "vitest";

import type { SimServer } from "../../../lab/sim/index.ts";
import { KEY } from "../support/site.ts";
import { behindAddress, failOver } from "./deployments.ts";
import { hide, type Options, pairs, range, Scene, story, storyBySteps, ttl } from "./scene.ts";

function single(options: Options = {}) {
  const scene = new Scene(1, { mode: "single", ...ttl(3_000), ...options });
  return { scene, server: scene.servers[0] };
}

async function silentHolder(scene: Scene, options?: Options): Promise<void> {
  await scene.take(scene.start("alice", options));
  scene.isolate("alice");
}

/** Behind a proxy, which keeps its clients' connections. The new process has the same keys, and has evicted none. */
function replaceProcess(server: SimServer): void {
  server.promote();
  Object.assign(server.facts, { runId: "e".repeat(40), evictedKeys: 0 });
}

const SERVICES: Record<string, { hides?: string[]; options?: Options }> = {
  "shows all": {},
  "refuses INFO in scripts": { options: { infoInScripts: false } },
  "hides its run ID": { hides: ["run_id"] },
};

// T1
for (const [service, { hides = [], options }] of Object.entries(SERVICES)) {
  story(
    `a server that ${service} restarts from a disk without the lock`,
    [true, false],
    async (isConnected) => {
      const { scene, server } = single(options);
      hide(server, hides);
      server.hasBacklog = hides.length > 0;
      await scene.declare();
      const bob = isConnected ? await scene.join("bob") : undefined;
      server.takeSnapshot();
      await silentHolder(scene);
      scene.restart(server, "old-snapshot");
      await scene.served(scene.seek(bob ?? scene.start("bob")));
    },
  );

  storyBySteps(
    `a server that ${service} goes back to older data at any step of a rival's first call`,
    async (step) => {
      const { scene, server } = single({ ...options, ...ttl(1_000) });
      hide(server, hides);
      server.hasBacklog = hides.length > 0;
      await scene.declare();
      // The older data differ in nothing but the lock.
      await scene.join("tool");
      const alice = await scene.join("alice");
      server.takeSnapshot();
      await scene.take(alice);
      scene.isolate("alice");
      const seeking = scene.seek(scene.start("bob"));
      const isEarly = await scene.atStep(step, "bob", [server], () => server.failOver("old-snapshot"));
      await scene.served(seeking);
      return isEarly;
    },
  );
}

// An extension needs the IDs too. The old data has Alice's lock, and lacks Bob's.
test("a server that refuses INFO in scripts brings back a lock whose key another process holds by now", async () => {
  const { scene, server } = single({ infoInScripts: false, ttlMs: 60_000, quarantineTtlMs: 1_000 });
  await scene.declare();
  const alice = scene.start("alice");
  const lease = await scene.take(alice);
  server.takeSnapshot();
  alice.process.stop(4_000);
  server.flush();
  await scene.take(scene.start("bob", ttl(1_000)), { autoExtend: true });
  await scene.pass(2_500);
  scene.isolate("bob");
  server.failOver("old-snapshot");
  alice.process.continue();
  await scene.run(lease.extend().catch(() => {}));
});

storyBySteps(
  "a server that hides its policy evicts a lock at any step of a rival's first call",
  async (step) => {
    const { scene, server } = single(ttl(1_000));
    hide(server, ["maxmemory_policy", "maxmemory"]);
    await scene.declare();
    await silentHolder(scene);
    const seeking = scene.seek(scene.start("bob"));
    const isEarly = await scene.atStep(step, "bob", [server], () => server.evict(KEY));
    await scene.served(seeking);
    return isEarly;
  },
);

// The count of another process says nothing.
storyBySteps(
  "a server evicts a lock, and is replaced behind its proxy at any step of a rival's call",
  async (step) => {
    const { scene, server } = single(ttl(1_000));
    server.mayEvict = true;
    await scene.declare();
    const bob = await scene.join("bob");
    await silentHolder(scene);
    server.evict(KEY);
    const seeking = scene.seek(bob);
    const isEarly = await scene.atStep(step, "bob", [server], () => replaceProcess(server));
    await scene.served(seeking);
    return isEarly;
  },
);

test("a server's statistics are reset between two evictions", async () => {
  const { scene, server } = single();
  server.mayEvict = true;
  Object.assign(server.facts, { evictedKeys: 1 });
  await scene.declare();
  const bob = await scene.join("bob");
  Object.assign(server.facts, { evictedKeys: 0 });
  await scene.pass(6_000);
  await silentHolder(scene);
  server.evict(KEY);
  await scene.served(scene.seek(bob));
});

// The server may be refused, or be safe to use.
test("a server that counts no evictions evicts a lock", async () => {
  const { scene, server } = single();
  server.mayEvict = true;
  hide(server, ["evicted_keys"]);
  const [alice, bob] = [scene.start("alice"), scene.start("bob")];
  await scene.locks(bob, 10_000);
  await scene.run(scene.seek(alice, { waitMs: 1_000 }));
  scene.isolate("alice");
  server.evict(KEY);
  await scene.run(scene.seek(bob, { waitMs: 1_000 }));
});

story(
  "a server gets an eviction policy while the rival is idle, and evicts the lock",
  [20_000, 400_000],
  async (idleMs) => {
    const { scene, server } = single(ttl(10_000));
    await scene.declare();
    const bob = await scene.join("bob");
    await scene.pass(idleMs);
    server.mayEvict = true;
    await scene.pass(6_500);
    await silentHolder(scene);
    server.evict(KEY);
    await scene.served(scene.seek(bob));
  },
);

// C3
story(
  "a restarted server's clock jumps ahead while the rival waits",
  pairs([100, 1_500], [2_000, 3_600_000]),
  async ([ms, jumpMs]) => {
    const { scene, server } = single(ttl(5_000));
    await scene.declare();
    await silentHolder(scene);
    scene.restart(server);
    const seeking = scene.seek(scene.start("bob"));
    await scene.pass(ms);
    server.stepClock(jumpMs);
    await scene.served(seeking);
  },
);

// C3: the first process corrects the server for later ones.
test("a restarted server's clock jumps ahead beside one process, and a rival starts later", async () => {
  const { scene, server } = single(ttl(20_000));
  await scene.declare();
  await silentHolder(scene);
  scene.restart(server);
  const witness = scene.start("witness");
  void witness.locker.ready().catch(() => {});
  await scene.pass(500);
  server.stepClock(3_600_000);
  await scene.pass(6_000);
  await scene.served(scene.seek(scene.start("bob")));
});

story(
  "a process that was idle through a data loss begins no second quarantine",
  ["flush", "swap"],
  async (loss) => {
    const { scene, server } = single();
    await scene.declare();
    const alice = await scene.join("alice");
    await scene.pass(20_000);
    if (loss === "flush") server.flush();
    else server.swapDatabases();
    const bob = await scene.join("bob");
    expect([await scene.locks(alice, 1_000), await scene.locks(bob)]).toEqual([true, true]);
  },
);

test("processes lock one quarantine after a restart, and after 20 idle seconds at once", async () => {
  const { scene, server } = single();
  await scene.declare();
  const clients = range(3).map((index) => {
    scene.simulation.network.distanceMs.set(`c${index}`, 5 * index);
    return scene.start(`c${index}`);
  });
  await scene.pass(1_000);
  scene.restart(server);
  await scene.pass(5_000);
  for (const client of clients) expect(await scene.locks(client), "after the restart").toBe(true);
  await scene.pass(20_000);
  for (const client of clients) expect(await scene.locks(client), "after the idle time").toBe(true);
});

test("without a guard, a primary's clock is 0.9 s ahead at its last lock, and a replica without that takes over", async () => {
  const scene = new Scene(1, { mode: "single", restartGuard: "trust" });
  const [server] = scene.servers;
  const bob = await scene.join("bob");
  await scene.pass(1_100);
  await scene.locks(bob);
  server.takeSnapshot();
  server.stepClock(900);
  await scene.run((await scene.take(scene.start("alice"))).release());
  server.failOver("old-snapshot");
  server.setClockRight();
  await scene.pass(110);
  await scene.take(bob);
});

story("without a guard, the replica that leases wait for is promoted", [1, 3], async (count) => {
  const deployment = behindAddress({ restartGuard: "trust", ttlMs: 1_000, waitReplicas: 1 });
  const { scene, old, next } = deployment;
  old.replicas = next.replicas = 1;
  old.acknowledge(next.name);
  const alice = await scene.join("alice");
  // Leases that begin together are extended together.
  const others = range(count - 1).map((index) => alice.locker.acquire(`k${index}`, { autoExtend: true }));
  await scene.run(Promise.all([scene.seek(alice), ...others]));
  next.copyFrom(old);
  old.replicas = 0;
  scene.cut("alice", next);
  failOver(deployment);
  await scene.served(scene.seek(scene.start("bob"), { waitMs: 5_000 }));
});

test("without a guard, one of two replicas is promoted, and the other stays with the old primary for a second", async () => {
  const deployment = behindAddress({ restartGuard: "trust", ttlMs: 3_000, waitReplicas: 1 }, 3);
  const { scene, old, next } = deployment;
  for (const name of ["n2", "n3"]) old.acknowledge(name);
  [old.replicas, next.replicas] = [2, 1];
  const alice = await scene.join("alice");
  old.acknowledged.delete(next.name);
  old.replicas = 1;
  scene.cut("alice", next);
  failOver(deployment);
  await scene.hold(scene.start("bob"));
  void scene.seek(alice);
  await scene.pass(1_000);
});
