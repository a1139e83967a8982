/** Stories about one lease: late messages, partitions, and clocks at the limits of the assumptions. */
import type { Lease } from "../../../src/index.ts";
import type { Client } from "../../../lab/sim/index.ts";
import type { Wanted } from "./referee.ts";
import { type Bid, type Role, SINGLE, type Stage, testStories } from "./stage.ts";

const PATIENT: Role = { ...SINGLE, nodeTimeoutMs: 900 };
/** By default, a call would wait for silent servers until the lease of its story has ended. */
const HASTY: Role = { nodeTimeoutMs: 50 };

/** The quorums share only n2. Its clock is `skewMs` behind for the holder and as far ahead for the rival; the others stay within W / 2. */
function clocksAtTheLimit(skewMs: number, hasThirdClient = false, reader?: "holder" | "rivals") {
  return async (stage: Stage) => {
    await stage.init();
    const third = hasThirdClient ? await stage.start({ ...HASTY, cut: ["n1", "n3"] }, 1_100) : undefined;
    stage.setClocks({ n1: -48, n2: -skewMs, n3: -48 });
    const lease = await stage.run(
      stage.bid(await stage.start({ cut: ["n3"] }), { isShared: reader === "holder" }),
    );
    if (lease === undefined) return;
    const bid = { isShared: reader === "rivals" };
    if (third !== undefined) await grantAtTheEnd(stage, third, lease, bid);
    stage.setClocks({ n1: 48, n2: skewMs, n3: 48 });
    await stage.besiege(await stage.start({ cut: ["n1"] }), lease, 400, bid);
  };
}

/** Server n2 thinks that the lock has just ended, and gets a request that is nearly W old. */
async function grantAtTheEnd(stage: Stage, client: Client, lease: Lease, wanted: Bid): Promise<void> {
  // The validity is 312 ms shorter than the lock, which n2 counts from a time 144 ms behind.
  stage.setClocks({ n2: lease.remainingMs() + 312 - 144 - 90 });
  await stage.tryOnce(client, { key: "other" });
  const arrive = stage.delay(client, "n2");
  const bid = stage.bid(client, wanted);
  await stage.pass(95);
  arrive();
  await stage.run(bid);
  await stage.pass(5);
}

/** A long extension is confirmed late, after the node has executed a shorter request. */
function lateConfirmation(downgrades: boolean) {
  return async (stage: Stage) => {
    const [holder, rival] = await stage.pair({ ...SINGLE, ...HASTY, maxTtlMs: 3_000 });
    const wanted: Wanted = { keys: ["k"] };
    const lease = await stage.run(
      holder.locker.acquire("k", { autoExtend: false }).then(stage.referee.expect(wanted)),
    );
    if (lease === undefined) return;
    const arrive = stage.delay("n2", holder);
    await stage.run(lease.extend(3_000));
    if (downgrades) wanted.shared = wanted.keys;
    void (downgrades ? lease.downgrade() : lease.extend()).catch(stage.tolerate);
    await stage.pass(5);
    arrive();
    await stage.besiege(rival, lease);
  };
}

testStories({
  // Code that mixes up the two clocks works only while they are close.
  async "wall clocks start in 1970, and the holder's goes back"(stage) {
    const start = (name: string) => {
      const host = stage.world.startHost(name);
      const clocks = host.process.clocks();
      host.process.stepWall(clocks.monotonicMs() - clocks.wallMs());
      return { ...host, locker: host.createLocker({ ...SINGLE, ttlMs: 1_000, quarantineTtlMs: 1_000 }) };
    };
    const [holder, rival] = [start("holder"), start("rival")];
    await stage.pass(1_100);
    const lease = await stage.take(holder);
    holder.process.stepWall(-3_000);
    holder.process.stop(2_000);
    await stage.besiege(rival, lease);
  },

  "clocks are at the limit": clocksAtTheLimit(144),
  "one clock is beyond the limit": clocksAtTheLimit(240),
  "a third client asks while a clock is ahead": clocksAtTheLimit(144, true),
  // T3
  "a third client asks for a reader's key while a clock is ahead": clocksAtTheLimit(144, true, "holder"),
  "a third client asks to read while a clock is ahead": clocksAtTheLimit(144, true, "rivals"),
  "a short extension follows a long one": lateConfirmation(false),
  "a downgrade follows a long extension": lateConfirmation(true),

  async "a clock jumps ahead and back"(stage) {
    const [holder, rival] = await stage.pair({ cut: ["n3"] }, { cut: ["n1"] });
    const lease = await stage.take(holder);
    stage.setClocks({ n2: 5_000 });
    stage.node("n2").expire();
    stage.setClocks({ n2: 0 });
    await stage.besiege(rival, lease);
  },

  async "four nodes are split in half"(stage) {
    const knows = ["n1", "n2", "n3", "n4"];
    await stage.init({ knows });
    const [one, other] = [await stage.start({ knows }), await stage.start({ knows })];
    await stage.tryOnce(one);
    knows.forEach((node, index) => stage.delay(index < 2 ? one : other, node));
    await stage.run(Promise.all([stage.bid(one), stage.bid(other)]));
  },

  async "the holder's clock is slewed"(stage) {
    const [holder, rival] = await stage.pair({ ...SINGLE, clockRate: 0.92 }, SINGLE);
    await stage.besiege(rival, await stage.take(holder));
  },

  async "the wall clock hides most of two suspends"(stage) {
    const [holder, rival] = await stage.pair(SINGLE);
    const { process } = holder;
    await stage.take(holder);
    // The boot clock has steps of 10 ms, so the lease is asked at every phase.
    const poll = async () => {
      for (let phase = 0; phase < 20; phase++) await stage.pass(10.5).then(() => stage.referee.check());
    };
    await poll();
    process.suspend(4);
    process.stepWall(-4);
    await poll();
    process.suspend(1_000);
    process.stepWall(-900);
    await stage.pass(1_001);
    await stage.tryOnce(rival);
  },

  async "a grant is confirmed late"(stage) {
    const [holder, rival] = await stage.pair(PATIENT);
    const arrive = stage.delay("n2", holder);
    const bid = stage.bid(holder);
    await stage.pass(300);
    arrive();
    const lease = await stage.run(bid);
    if (lease !== undefined) await stage.besiege(rival, lease);
  },

  async "an extension is confirmed late"(stage) {
    const [holder, rival] = await stage.pair(PATIENT);
    const lease = await stage.take(holder);
    const arrive = stage.delay("n2", holder);
    const extension = lease.extend().catch(stage.tolerate);
    await stage.pass(300);
    arrive();
    await stage.run(extension);
    await stage.besiege(rival, lease);
  },

  async "a long lock is extended, and its server restarts behind a partition"(stage) {
    const [holder, rival] = await stage.pair(SINGLE);
    const lease = await stage.take(holder, { ttlMs: 8_000 });
    await stage.pass(100);
    await stage.run(lease.extend());
    stage.delay(holder, "n2");
    stage.restart("n2");
    await stage.besiege(rival, lease);
  },

  async "an expired lease is released under its successor"(stage) {
    const [holder, rival] = await stage.pair(SINGLE);
    const expired = await stage.take(holder);
    await stage.pass(1_100);
    const lease = await stage.take(holder);
    await stage.run(expired.release());
    await stage.besiege(rival, lease);
  },

  async "a hand-over arrives when the rival has the lock"(stage) {
    const [holder, rival] = await stage.pair({ ...SINGLE, maxTtlMs: 4_000, nodeTimeoutMs: 900 });
    const lease = await stage.take(holder, { ttlMs: 500 });
    void holder.locker
      .acquire("k", { ttlMs: 4_000 })
      .then(stage.referee.expect({ keys: ["k"] }), stage.tolerate);
    await stage.pass(5);
    const arrive = stage.delay(holder, "n2");
    void lease.release();
    await stage.pass(550);
    await stage.take(rival);
    arrive();
    await stage.pass(50);
  },

  async "the holder returns to a node on which its lock has expired"(stage) {
    const [holder, rival] = await stage.pair({}, { cut: ["n1"] });
    await stage.take(holder, { autoExtend: true });
    await stage.pass(5);
    const arrive = stage.delay(holder, "n2");
    await stage.pass(1_100);
    await stage.tryOnce(rival);
    arrive();
    stage.delay(holder, "n3");
    for (let tries = 0; tries < 8; tries++) await stage.pass(200).then(() => stage.tryOnce(rival));
  },

  async "only one node extends a batch of leases"(stage) {
    const [holder, rival] = await stage.pair({});
    const bids = ["k", "l"].map((key) => stage.bid(holder, { key, autoExtend: true }));
    await stage.run(Promise.all(bids));
    await stage.pass(5);
    for (const node of ["n2", "n3"]) stage.delay(holder, node);
    // With a waiter, n1 replies for each lease.
    void rival.locker
      .acquire("k", { autoExtend: false })
      .then(stage.referee.expect({ keys: ["k"] }), stage.tolerate);
    await stage.pass(1_500);
  },

  async "one call has a free key and a held one"(stage) {
    const [holder, rival] = await stage.pair(SINGLE);
    await stage.take(holder);
    // The first requests of a burst may leave alone, so the held key takes every place in turn.
    const places = [0, 1, 2, 3, 4, 5];
    for (const held of places) {
      const keys = places.map((place) => (place === held ? "k" : `free ${held} ${place}`));
      await stage.run(Promise.all(keys.map((key) => stage.bid(rival, { key }))));
    }
  },

  async "readers and writers take turns"(stage) {
    const [one, other] = await stage.pair(SINGLE);
    const reader = await stage.take(one, { isShared: true });
    await stage.tryOnce(other, { isShared: true });
    await stage.tryOnce(other);
    await stage.run(reader.release());
    await stage.take(one);
    await stage.tryOnce(other, { isShared: true });
  },
});
