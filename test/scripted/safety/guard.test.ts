/** Stories about the restart guard. A node loses a lock, and a rival tries to get that node's vote too early. */
import type { Lease } from "../../../src/index.ts";
import { type Role, type Stage, STRICT_SINGLE, sweep, testStories } from "./stage.ts";

const LONG_MS = 4_000;
/** Assumes a long lock until it has read enough markers (C3). */
const CAUTIOUS: Role = { quarantineTtlMs: 1_000, maxTtlMs: LONG_MS };
const LONG: Role = { ttlMs: LONG_MS };

/** A long lock on n1 and n2, whose holder hears no more of them. n3 has never seen its ttl. */
async function longLock(stage: Stage, role: Role = {}): Promise<Lease> {
  const holder = await stage.start({ maxTtlMs: LONG_MS, cut: ["n3"], ...role });
  // C9: n1 has to note a second, longer ttl.
  await stage.tryOnce(holder, { key: "other" });
  const lease = await stage.take(holder, { ttlMs: LONG_MS });
  for (const { name } of stage.world.servers) stage.delay(holder, name);
  return lease;
}

/** The server keeps its connections and its marker, but loses the lock. */
function promotion(freesBacklog: boolean) {
  return async (stage: Stage) => {
    await stage.init(STRICT_SINGLE);
    const rival = await stage.start(STRICT_SINGLE);
    stage.node("n2").takeSnapshot();
    const lease = await stage.take(await stage.start(STRICT_SINGLE));
    // The rival has just seen the old incarnation vote.
    await stage.tryOnce(rival);
    stage.node("n2").failOver("old-snapshot");
    if (freesBacklog) stage.node("n2").renewReplicationId();
    await stage.besiege(rival, lease);
  };
}

/** n2 restarts after its grant, and the same request reaches n1 `lateMs` later. n2's clock hides that from C1. */
function voteInTransit(lateMs: number, aheadMs: number) {
  return async (stage: Stage) => {
    await stage.init();
    const holder = await stage.start({ ...LONG, nodeTimeoutMs: 2_000 });
    await stage.pass(100);
    stage.setClocks({ n2: aheadMs });
    stage.delay(holder, "n3");
    const arrive = stage.delay(holder, "n1");
    const bid = stage.bid(holder);
    await stage.pass(2);
    stage.delay(holder, "n2");
    stage.restart("n2");
    stage.setClocks({ n2: 0 });
    await stage.visit(CAUTIOUS, lateMs);
    arrive();
    const lease = await stage.run(bid);
    if (lease !== undefined) await stage.besiege(await stage.start(CAUTIOUS), lease);
  };
}

/** The other database is old enough to vote. With `commands`, the swap comes that far into the rival's next connection. */
async function swappedDatabase(stage: Stage, commands?: number): Promise<void> {
  for (let databases = 0; databases < 2; databases++) {
    await stage.init(STRICT_SINGLE);
    stage.node("n2").swapDatabases();
  }
  const rival = await stage.start(STRICT_SINGLE);
  const lease = await stage.take(await stage.start(STRICT_SINGLE));
  await stage.meet(rival, "n2");
  if (commands !== undefined) {
    rival.disconnect("n2");
    await stage.afterCommands(rival, "n2", commands);
  }
  stage.node("n2").swapDatabases();
  await stage.besiege(rival, lease, 100);
}

/** The late client stalls after so many commands to the flushed node, and another client gets there first. */
async function admitsSecond(stage: Stage, commands: number): Promise<void> {
  await stage.init();
  const late = await stage.start(CAUTIOUS);
  await stage.pass(300);
  // Reads n1 and n3 after n2 has settled, but before the lock. Votes then keep their clocks fresh.
  for (const node of ["n1", "n3"]) late.disconnect(node);
  await stage.pass(300);
  const lease = await longLock(stage);
  await stage.tryOnce(late);
  stage.node("n2").flush();
  late.disconnect("n2");
  await stage.afterCommands(late, "n2", commands);
  const arrive = stage.delay(late, "n2");
  await stage.visit(CAUTIOUS);
  arrive();
  await stage.pass(5);
  late.crash();
  await stage.besiege(await stage.start(CAUTIOUS), lease);
}

/** More than a client needs to connect to a server, read it and admit it. */
const COMMANDS = [1, 2, 3, 4, 5, 6, 7, 8];

testStories({
  promotion: promotion(false),
  "promotion, and the backlog is freed": promotion(true),
  "a vote is in transit at a restart": voteInTransit(70, 0),
  "a vote is long in transit at a restart": voteInTransit(900, 900),
  "databases are swapped": swappedDatabase,
  ...sweep("databases are swapped during a renewal, after command %", COMMANDS, swappedDatabase),
  ...sweep(
    "a client with old readings admits a flushed node second, after command %",
    COMMANDS,
    admitsSecond,
  ),

  async "a lock is evicted before the rival starts"(stage) {
    await stage.init(STRICT_SINGLE);
    const lease = await stage.take(await stage.start(STRICT_SINGLE));
    stage.node("n2").evict("k");
    await stage.besiege(await stage.start(STRICT_SINGLE), lease);
  },

  async "a first-use client declares a restarted node new"(stage) {
    await stage.init(STRICT_SINGLE);
    const lease = await stage.take(await stage.start(STRICT_SINGLE));
    stage.restart("n2");
    // It asks for no vote.
    await stage.visit({ ...STRICT_SINGLE, restartGuard: "first-use" }, 300);
    // The rival misjudges the node's age by less than 1 s, so only T2 is left.
    stage.setClocks({ n2: 900 });
    const rival = await stage.start(STRICT_SINGLE);
    stage.setClocks({ n2: 0 });
    await stage.besiege(rival, lease);
  },

  async "a name leads to another server and back"(stage) {
    await stage.init(STRICT_SINGLE);
    await stage.init({ ...STRICT_SINGLE, knows: ["n3"] }, 0);
    const [holder, rival] = [await stage.start(STRICT_SINGLE), await stage.start(STRICT_SINGLE)];
    for (const client of [holder, rival]) client.redirect("n2", "n3");
    // They quarantine it, since it was declared before their name led there (C12).
    await stage.pass(15_000);
    const lease = await stage.take(holder);
    await stage.meet(rival, "n3");
    for (const client of [holder, rival]) client.redirect("n2", "n2");
    await stage.besiege(rival, lease, 200);
  },

  async "a long lock is known from another node"(stage) {
    await stage.init();
    const lease = await longLock(stage);
    // C9: the ttl moves to the earlier generation.
    await stage.visit();
    stage.restart("n2");
    await stage.besiege(await stage.start(CAUTIOUS), lease);
  },

  async "the node that knows a long lock is out of reach"(stage) {
    await stage.init();
    const lease = await longLock(stage);
    stage.restart("n2");
    await stage.besiege(await stage.start({ ...CAUTIOUS, cut: ["n1"] }), lease);
  },

  async "a long lock is known from the new marker only"(stage) {
    // A younger n3 would pass the ttl on as one that it may have forgotten.
    await stage.init({}, LONG_MS);
    const lease = await longLock(stage);
    stage.restart("n2");
    await stage.visit(CAUTIOUS, 900);
    await stage.besiege(await stage.start({ ...CAUTIOUS, cut: ["n1"] }), lease);
  },

  async "the node that knows a long lock has a clock ahead"(stage) {
    await stage.init();
    // With `forgot` set, the marker of n1 counts whatever its clock says (C3). The first client's check-ups set it on two nodes, and
    // the second client's on the third.
    await stage.visit({}, 10_100);
    await stage.visit({}, 5_100);
    const lease = await longLock(stage);
    await stage.visit();
    stage.restart("n2");
    stage.setClocks({ n1: 2 * LONG_MS });
    await stage.besiege(await stage.start(CAUTIOUS), lease);
  },

  async "both nodes of a long lock restart"(stage) {
    await stage.init();
    const lease = await longLock(stage);
    for (const node of ["n1", "n2"]) stage.restart(node);
    await stage.besiege(await stage.start(CAUTIOUS), lease);
  },

  async "both nodes restart after the rival has read them"(stage) {
    await stage.init();
    const lease = await longLock(stage);
    // Its own maxTtlMs is too short for the lock, so it relies on what it has read.
    const rival = await stage.start();
    await stage.meet(rival, "n1");
    for (const node of ["n1", "n2"]) {
      stage.restart(node);
      rival.disconnect(node);
    }
    await stage.besiege(rival, lease);
  },

  async "the rival first reads a restarted node while its clock is ahead"(stage) {
    await stage.init();
    const lease = await longLock(stage);
    stage.restart("n2");
    await stage.visit();
    stage.setClocks({ n2: 2 * LONG_MS });
    const rival = await stage.start({ ...CAUTIOUS, cut: ["n1"] });
    stage.setClocks({ n2: 0 });
    rival.disconnect("n2");
    await stage.besiege(rival, lease);
  },

  async "both nodes of a long lock restart, and one is first read with its clock ahead"(stage) {
    await stage.init();
    const lease = await longLock(stage);
    for (const node of ["n1", "n2"]) stage.restart(node);
    await stage.visit(CAUTIOUS);
    stage.setClocks({ n1: 2 * LONG_MS });
    const rival = await stage.start(CAUTIOUS);
    stage.setClocks({ n1: 0 });
    // C3: had n1 left its quarantine, its empty marker and that of n3 would now say what n2 has forgotten.
    await stage.pass(300);
    for (const node of ["n1", "n3"]) rival.disconnect(node);
    await stage.pass(300);
    rival.disconnect("n2");
    await stage.besiege(rival, lease);
  },

  async "a node restarts with a clock that is behind, as another was before"(stage) {
    await stage.init();
    stage.setClocks({ n1: -2 * LONG_MS });
    const bystander = await stage.start(LONG);
    for (const node of ["n1", "n3"]) stage.delay(bystander, node);
    stage.setClocks({ n1: 0 });
    await stage.pass(1_100);
    const lease = await longLock(stage);
    stage.restart("n2");
    stage.setClocks({ n2: -2 * LONG_MS });
    bystander.disconnect("n2");
    await stage.pass(300);
    bystander.crash();
    stage.setClocks({ n2: 0 });
    await stage.besiege(await stage.start(LONG), lease, 1_000);
  },

  async "the clock of a quarantined node is behind for a while"(stage) {
    await stage.init();
    const lease = await longLock(stage);
    stage.restart("n2");
    await stage.visit(LONG);
    const bystander = await stage.start({ ...LONG, cut: ["n1", "n3"] });
    stage.setClocks({ n2: -2 * LONG_MS });
    await stage.pass(1_100);
    bystander.crash();
    stage.setClocks({ n2: 0 });
    await stage.besiege(await stage.start(LONG), lease, 1_000);
  },
});
