/** An address moves to another server, or leads to several. The old primary keeps its connections, and accepts their writes. */
import { expect, test } from "vitest";

import type { Client, SimServer } from "../../../lab/sim/index.ts";
import { behindAddress, failOver, failOverAndRestart } from "./deployments.ts";
import { hide, range, Scene, story, ttl } from "./scene.ts";

/** The replicas in the set acknowledge the primary's writes every second. */
function replicate({ simulation: { clock } }: Scene, primary: SimServer, replicas: Set<SimServer>) {
  const acknowledge = (): void => {
    for (const { name } of replicas) primary.acknowledge(name);
    clock.at(clock.now() + 1_000, acknowledge);
  };
  acknowledge();
  return replicas;
}

/** For 3 s, Alice's new connections still reach the old primary. Only a successor's quarantine outlasts that. */
async function serveWhileStale({ scene, stale }: ReturnType<typeof behindAddress>, bob: Client) {
  stale.add("alice");
  const seeking = scene.seek(bob);
  await scene.pass(3_000);
  stale.clear();
  await scene.served(seeking);
}

test("the new primary has restarted, and only a process that saw the old one's replica knows of a failover", async () => {
  const deployment = behindAddress(ttl(1_000));
  const { scene, old, next } = deployment;
  old.acknowledge(next.name);
  await scene.declare();
  const [alice, bob] = [scene.start("alice"), await scene.join("bob")];
  scene.cling(alice, await scene.take(alice));
  await scene.pass(10);
  scene.cut("alice", next);
  failOverAndRestart(deployment);
  bob.disconnect(old.name);
  await serveWhileStale(deployment, bob);
});

story("a service that shows one ID and no promotion fails over", ["run_id", "master_replid"], async (id) => {
  const deployment = behindAddress(ttl(1_000));
  const { scene, next } = deployment;
  for (const server of scene.servers) hide(server, [id, "master_replid2", "repl_backlog_active"]);
  const alice = await scene.open("alice");
  scene.cling(alice, await scene.take(alice));
  await scene.pass(10);
  scene.cut("alice", next);
  failOver(deployment);
  await serveWhileStale(deployment, scene.start("bob"));
});

test("a DNS cache leads the holder to the old primary for all of addressMoveMs", async () => {
  const deployment = behindAddress({ ...ttl(1_000), addressMoveMs: 3_000 });
  const { scene, next } = deployment;
  const alice = await scene.open("alice");
  scene.cling(alice, await scene.take(alice));
  scene.cut("alice", next);
  failOver(deployment);
  await serveWhileStale(deployment, scene.start("bob"));
});

/** A server without replicas gets one, which replaces it. Afterwards it frees its backlog, and shows no sign of that. */
function unseenFailover() {
  const deployment = behindAddress(ttl(1_000));
  const { scene, old, next } = deployment;
  old.hasBacklog = false;
  const happen = () => {
    old.renewReplicationId();
    scene.cut("alice", next);
    failOver(deployment);
    return scene.hold(scene.start("bob", { addressMoveMs: 0 }));
  };
  return { scene, happen };
}

test("a first replica comes, takes over and is forgotten while a process is paused", async () => {
  const { scene, happen } = unseenFailover();
  await scene.declare();
  const alice = await scene.join("alice");
  await scene.pass(20_000);
  alice.process.stop(60_000);
  await happen();
  // This client notes the new replication ID on the old primary.
  await scene.join("tool", { knows: ["n1"] });
  alice.process.continue();
  void scene.seek(alice);
  await scene.pass(2_000);
});

test("a strict locker joins its process's old connection, to a primary that was replaced long ago", async () => {
  const { scene, happen } = unseenFailover();
  await scene.declare();
  const { createLocker, ...host } = scene.simulation.startHost("alice");
  const options = { mode: "single", knows: ["address"], ...ttl(1_000) } as const;
  await scene.run(createLocker({ ...options, restartGuard: "trust" }).ready());
  await scene.pass(70_000);
  await happen();
  void scene.seek({ ...host, locker: createLocker({ ...options, restartGuard: "strict" }) });
  await scene.pass(3_000);
});

/** Alice holds the key on n1, whose replicas are `attached`. No server will accept her password any more. */
async function beforeRotation(attached: readonly string[]) {
  const deployment = behindAddress({ ...ttl(1_000), addressMoveMs: 2_000 }, 3);
  const { scene, old } = deployment;
  const replicas = replicate(
    scene,
    old,
    new Set(scene.servers.filter(({ name }) => attached.includes(name))),
  );
  const alice = await scene.open("alice");
  const lease = await scene.hold(alice);
  await scene.pass(6_000);
  const rotate = () => {
    for (const server of scene.servers) server.password = "new";
    scene.simulation.passwordOf = (process) => (process === "alice" ? "old" : "new");
  };
  const leave = (replica: SimServer) => {
    replicas.delete(replica);
    old.acknowledged.delete(replica.name);
  };
  const outlive = async (ms: number) => {
    await scene.pass(ms);
    expect(lease.isHeld(), "the lease goes on until the address moves").toBe(true);
  };
  const serveBob = (bob: Client = scene.start("bob")) => scene.served(scene.seek(bob, { waitMs: 20_000 }));
  return { ...deployment, alice, replicas, rotate, leave, outlive, serveBob };
}

// In the next five stories, other clients' refusals on the old primary look like Alice's own.
test("new connections are refused, and another replica takes the place of the one that is promoted", async () => {
  const { scene, old, next, replicas, rotate, leave, outlive, serveBob, name } = await beforeRotation(["n2"]);
  old.hasNoisyKnocks = true;
  rotate();
  await outlive(3_000);
  leave(next);
  replicas.add(scene.servers[2]);
  next.promote();
  name(next);
  await serveBob();
});

story(
  "a promoted replica is replaced, a stale address still leads to the old primary, and then connections are refused",
  range(5, 1_000),
  async (ms) => {
    const { scene, old, next, replicas, rotate, leave, serveBob, name, stale } = await beforeRotation(["n2"]);
    old.hasNoisyKnocks = true;
    await scene.pass(ms);
    leave(next);
    replicas.add(scene.servers[2]);
    old.acknowledge("n3");
    stale.add("alice");
    next.promote();
    name(next);
    const bob = scene.start("bob");
    await scene.pass(1_990);
    stale.clear();
    rotate();
    await serveBob(bob);
  },
);

test("a replica is promoted long before the address moves to it, and then connections are refused", async () => {
  const { old, next, rotate, leave, outlive, serveBob, name } = await beforeRotation(["n2"]);
  old.hasNoisyKnocks = true;
  leave(next);
  next.promote();
  await outlive(12_000);
  rotate();
  name(next);
  await serveBob();
});

test("new connections are refused, and one of two replicas is promoted behind a partition", async () => {
  const { old, next, replicas, rotate, outlive, serveBob, name } = await beforeRotation(["n2", "n3"]);
  old.hasNoisyKnocks = true;
  rotate();
  await outlive(3_000);
  replicas.delete(next);
  next.promote();
  name(next);
  await serveBob();
});

test("the old primary restarts without its promoted replica, and new connections are then refused", async () => {
  const { scene, old, next, alice, rotate, leave, name, stale } = await beforeRotation(["n2"]);
  old.hasNoisyKnocks = true;
  leave(next);
  stale.add("alice");
  next.promote();
  name(next);
  scene.restart(old, "everything");
  const bob = scene.seek(scene.start("bob"));
  await scene.pass(1_900);
  stale.clear();
  rotate();
  await scene.served(bob);
  void scene.seek(alice);
  await scene.pass(3_000);
});

test("the address has moved to a server that refuses the holder, and the old primary later refuses others", async () => {
  const { scene, old, next, alice, rotate, outlive, serveBob, name } = await beforeRotation([]);
  rotate();
  await outlive(3_000);
  next.promote();
  name(next);
  await serveBob();
  old.hasNoisyKnocks = true;
  void scene.seek(alice);
  await scene.pass(4_000);
});

test("the address moves to a full server, while a monitor's logins fail on the old primary", async () => {
  const { scene, old, next, serveBob, name } = await beforeRotation([]);
  old.hasNoisyLogins = true;
  next.promote();
  name(next);
  scene.cut("alice", next);
  const bob = scene.start("bob");
  await scene.pass(100);
  next.isFull = true;
  scene.heal("alice", next);
  await serveBob(bob);
});

/** n1 and n2 are independent and in use. `route` chooses the server for each connection of a process, by their number. */
async function behindBalancer(route: (process: string, count: number) => number) {
  const scene = new Scene(2, { mode: "single", knows: ["balancer"], ...ttl(1_000) });
  scene.simulation.names.set("balancer", (adapterTo, { name }) => {
    let count = 0;
    return {
      name: "balancer",
      connectionName: "simulated",
      open: (terms) => adapterTo(scene.servers[route(name, count++)]!).open(terms),
    };
  });
  for (const { name } of scene.servers) await scene.declare({ knows: [name] });
  return scene;
}

const firstOf = (process: string) => Number(process === "bob");

// After its first two connections, each process stays on a server for `run` of them.
story("a balancer spreads connections over two servers, until it is repaired", [1, 2, 5], async (run) => {
  let isRepaired = false;
  const scene = await behindBalancer((process, count) =>
    isRepaired ? 0 : (firstOf(process) + (count < 2 ? count : Math.floor((count - 2) / run))) % 2,
  );
  const clients = [scene.start("alice"), scene.start("bob")];
  for (let tries = 0; tries < 4; tries++) {
    for (const client of clients) void scene.seek(client, { waitMs: 1_000 });
    await scene.pass(1_000);
  }
  for (const client of clients) expect(await scene.locks(client), "a process is served").toBe(false);
  isRepaired = true;
  await scene.pass(5_000);
  for (const client of clients) expect(await scene.locks(client, 5_000), "after the repair").toBe(true);
});

test("a second server joins a balancer, and a running process reconnects to it", async () => {
  let turn: number | undefined;
  const turns = [1, 0, 0, 0, 1, 1, 1, 1, 1, 1, 1, 1];
  const scene = await behindBalancer((process) =>
    process === "bob" && turn !== undefined ? turns[turn++ % turns.length]! : 0,
  );
  const bob = await scene.join("bob");
  await scene.hold(scene.start("alice"));
  turn = 0;
  bob.disconnect("n1");
  void scene.seek(bob);
  await scene.pass(5_000);
});

story(
  "an address that moves between a new process's first connections is no balancer",
  range(4),
  async (before) => {
    const scene = await behindBalancer((_, count) => Number(count > before));
    expect(await scene.locks(scene.start("alice"), 5_000)).toBe(true);
  },
);
