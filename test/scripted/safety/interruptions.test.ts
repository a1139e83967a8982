/** Stories in which a rival holds the key and releases it while the holder isn't looking, and the old lease must not go on. */
import { expect } from "vitest";

import type { Lease } from "../../../src/index.ts";
import type { Client } from "../../../lab/sim/index.ts";
import { type Role, SINGLE, type Stage, sweep, testStories } from "./stage.ts";

const HORIZON: Role = { quarantineTtlMs: 1_000, nodeTimeoutMs: 50 };
const LONG = { ttlMs: 60_000 };
/** Enough for a client to notice a data loss, and to see the quarantine end. */
const QUARANTINE_MS = 1_600;

type Roles = readonly [holder: Role, rival: Role];

const ONE_SERVER: Roles = [
  { ...HORIZON, ...SINGLE },
  { ...HORIZON, ...SINGLE },
];
/** The two quorums share only n2. */
const QUORUM: Roles = [
  { ...HORIZON, cut: ["n3"] },
  { ...HORIZON, cut: ["n1"] },
];

function restartFromDisk(stage: Stage, rival: Client): void {
  stage.node("n2").kill();
  stage.node("n2").start("old-snapshot");
  rival.disconnect("n2");
}

/** What becomes of n2 after the rival has left. */
const SEQUELS = {
  // C5: a top-up would bring the lock back.
  "stays as it is": async () => {},
  // C6, C5: so would a reclaim, which finds no trace of the rival.
  "is flushed again": async (stage) => stage.node("n2").flush(),
  // C6, C5: the lock is back, and every node that the holder asks has it.
  "restarts with the old lock": async (stage, rival) => restartFromDisk(stage, rival),
  // C5: and no quarantine shows that any more.
  "has long been back with the old lock": async (stage, rival) => {
    restartFromDisk(stage, rival);
    await stage.pass(QUARANTINE_MS);
  },
} satisfies Record<string, (stage: Stage, rival: Client) => Promise<void>>;

type Sequel = keyof typeof SEQUELS;

/** n2 loses the lock, and the rival has the key after the quarantine. */
async function interrupt(stage: Stage, rival: Client, sequel: Sequel): Promise<void> {
  stage.node("n2").takeSnapshot();
  stage.node("n2").flush();
  const granted = stage.referee.expect({ keys: ["k"] });
  const lease = await stage.run(rival.locker.acquire("k", { waitMs: 4_000 }).then(granted));
  await stage.run(lease!.release());
  await SEQUELS[sequel](stage, rival);
}

/** Extends again and again, until the quarantine of a new data loss has ended. */
async function insist(stage: Stage, lease: Lease): Promise<void> {
  for (let ms = 0; ms < QUARANTINE_MS; ms += 400) {
    void lease.extend().catch(stage.tolerate);
    await stage.watch(400);
  }
}

/** The holder stands still throughout, and has yet to resume. */
async function pauseAndInterrupt(stage: Stage, roles: Roles, sequel: Sequel): Promise<[Client, Lease]> {
  const [holder, rival] = await stage.pair(...roles);
  const lease = await stage.take(holder, LONG);
  await stage.pass(10);
  holder.process.stop(60_000);
  await interrupt(stage, rival, sequel);
  return [holder, lease];
}

const returns = (roles: Roles) => async (stage: Stage, sequel: Sequel) => {
  const [holder, lease] = await pauseAndInterrupt(stage, roles, sequel);
  holder.process.continue();
  await insist(stage, lease);
};

/** T6. The first adoption must leave nothing that a second one takes for proof. */
const adopts = (roles: Roles) => async (stage: Stage, sequel: Sequel) => {
  const [holder, rival] = await stage.pair(...roles);
  const lease = await stage.take(holder, LONG);
  const token = await stage.run(lease.detach());
  await interrupt(stage, rival, sequel);
  for (const waitMs of [0, QUARANTINE_MS]) {
    await stage.pass(waitMs);
    await stage.run(stage.adopt(holder, lease, token!));
  }
};

const WITH_LOCK: readonly Sequel[] = ["restarts with the old lock", "has long been back with the old lock"];

testStories({
  ...sweep(
    "on one server, a paused holder returns after a rival to a node that %",
    Object.keys(SEQUELS) as Sequel[],
    returns(ONE_SERVER),
  ),
  ...sweep(
    "on one server, a token is adopted after a rival, from a node that %",
    WITH_LOCK,
    adopts(ONE_SERVER),
  ),
  // In quarantine, n2 has no vote beside n1 anyway (C6).
  ...sweep<Sequel>(
    "on a quorum, a paused holder returns after a rival to a node that %",
    ["stays as it is", "has long been back with the old lock"],
    returns(QUORUM),
  ),
  ...sweep(
    "on a quorum, a token is adopted after a rival, from a node that %",
    WITH_LOCK.slice(1),
    adopts(QUORUM),
  ),

  // C5: a request whose reply was lost may have put the lock back, so "the lock is there" proves nothing.
  async "a paused holder returns after a rival, and loses every other reply"(stage) {
    const [holder, lease] = await pauseAndInterrupt(stage, ONE_SERVER, "is flushed again");
    let requests = 0;
    stage.node("n2").onCommand = ({ client, words }) => {
      if (client === holder.process.name && words.includes("k") && ++requests % 2 === 0)
        holder.disconnect("n2");
    };
    holder.process.continue();
    await insist(stage, lease);
  },

  // C5: the holder must not put the lock back, and then count those nodes.
  async "a majority releases a lock by force, and one of them says so late"(stage) {
    const [holder, operator] = await stage.pair(HORIZON, { ...HORIZON, cut: ["n3"] });
    const lease = await stage.take(holder, LONG);
    await stage.pass(10);
    await stage.run(operator.locker.forceRelease("k"));
    stage.world.network.path("n2", holder.process.name).delayMs = 40;
    for (let round = 0; round < 3; round++)
      expect(await stage.run(lease.extend().then(() => "extended"))).toBeUndefined();
    await stage.take(operator);
  },

  // T6
  async "a lease that renews is detached, and its server is flushed after the adopter's release"(stage) {
    const [holder, adopter] = await stage.pair({ ...SINGLE, ...HORIZON });
    const lease = await stage.take(holder, { ...LONG, autoExtend: true });
    await stage.pass(500);
    const adopted = await stage.run(lease.detach().then((token) => stage.adopt(adopter, lease, token)));
    // The old holder's own release must not end the adopter's lock.
    await stage.run(lease.release());
    await stage.tryOnce(holder);
    await stage.run(adopted!.release());
    stage.node("n2").flush();
    await stage.tryOnce(holder, { key: "other" });
    await stage.watch(QUARANTINE_MS);
    await stage.take(adopter);
  },

  async "a waiting call gets one node's vote, and another's after the rival has taken the first"(stage) {
    const [waiter, rival] = await stage.pair(HORIZON);
    const arrive = stage.delay(waiter, "n2");
    stage.delay(waiter, "n3");
    stage.delay(rival, "n2");
    const granted = stage.referee.expect({ keys: ["k"] });
    void waiter.locker.acquire("k", { waitMs: 4_000, autoExtend: false }).then(granted, stage.tolerate);
    await stage.pass(5);
    stage.delay(waiter, "n1");
    await stage.pass(1_010);
    await stage.take(rival, { autoExtend: true });
    arrive();
    await stage.watch(1_000);
  },
});
