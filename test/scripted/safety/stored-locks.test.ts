/** Stories about what a node keeps for a key: beside other libraries (T5), and when it makes room. */
import { expect } from "vitest";

import { type Role, SINGLE, type Stage, sweep, testStories } from "./stage.ts";

const HOUR_MS = 3_600_000;
const QUORUM: Role = { quarantineTtlMs: 8_000, nodeTimeoutMs: 50 };

/** A client asks for a key while n2 is far beyond its memory limit, stays for `ms`, and closes. */
async function makeRoom(stage: Stage, role: Role, ms: number): Promise<void> {
  Object.assign(stage.node("n2"), { refuses: "growth", maxMemory: 1_000 });
  const client = await stage.start(role);
  await stage.tryOnce(client, { key: "other" });
  await stage.pass(ms);
  await stage.run(client.locker.close());
  Object.assign(stage.node("n2"), { refuses: undefined, maxMemory: 0 });
}

testStories({
  // T5
  ...sweep("another library takes the key of an expired %", ["writer", "reader"], async (stage, kind) => {
    const [holder, rival] = await stage.pair(SINGLE);
    const lease = await stage.take(holder, { isShared: kind === "reader" });
    await stage.pass(1_100);
    stage.node("n2").execute("SET", ["k", "theirs", "PX", 3_000]);
    await stage.run(lease.release());
    expect(await stage.run(stage.bid(rival, { isShared: true }))).toBeUndefined();
    await stage.pass(2_900);
    await stage.expectHeld(rival);
    expect(stage.node("n2").get("k")).toBe("theirs");
    await stage.pass(200);
    await stage.take(rival);
  }),

  // T5: such as Redisson's hash.
  async "another library's lock is not a string"(stage) {
    const [client] = await stage.pair(SINGLE);
    const server = stage.node("n2");
    server.execute("ZADD", ["k", 1, "theirs"]);
    await stage.expectHeld(client);
    for (const bid of [{ isShared: true }, { beside: ["a"] }])
      expect(await stage.run(stage.bid(client, bid))).toBeUndefined();
    await stage.run(client.locker.close());
    expect(server.execute("ZSCORE", ["k", "theirs"])).toEqual({ value: "1" });
  },

  // T6: the end of the first lock must not end the second.
  async "another library's lock is adopted, and that library uses the same value again"(stage) {
    const [adopter, rival] = await stage.pair(SINGLE);
    const lock = (ms: number) => stage.node("n2").execute("SET", ["k", "theirs", "PX", ms]);
    lock(1_000);
    const token = { keys: ["k"], holder: "theirs", fence: 0, proposal: 0, ttlMs: 1_000 };
    expect((await stage.run(adopter.locker.adopt(token, { autoExtend: false })))?.isHeld()).toBe(true);
    adopter.crash();
    lock(10_000);
    await stage.pass(5_000);
    await stage.expectHeld(rival);
  },

  // Other libraries wait for Redis to delete the key.
  ...sweep("with redlockClients, a % dies after an extension", ["writer", "reader"], async (stage, kind) => {
    const [holder] = await stage.pair({ ...SINGLE, redlockClients: true });
    const lease = await stage.take(holder, { isShared: kind === "reader" });
    await stage.pass(300);
    await stage.run(lease.extend());
    holder.crash();
    await stage.pass(lease.remainingMs());
    expect(stage.node("n2").get("k")).toBeDefined();
    await stage.pass(100);
    expect(stage.node("n2").get("k")).toBeUndefined();
  }),

  // What says that the lock has ended must last as long as the lock's key.
  async "a client adopts a lock, and dies"(stage) {
    const [holder, adopter] = await stage.pair(SINGLE);
    const lease = await stage.take(holder);
    await stage.run(lease.detach().then((token) => stage.adopt(adopter, lease, token)));
    adopter.crash();
    await stage.pass(5_000);
    await stage.take(holder);
  },

  // Also for a reader, and after an extension.
  ...sweep("a clock jumps ahead and back under an extended %", ["writer", "reader"], async (stage, kind) => {
    const [holder, rival] = await stage.pair({ ...QUORUM, cut: ["n3"] }, { ...QUORUM, cut: ["n1"] });
    const lease = await stage.take(holder, { isShared: kind === "reader" });
    await stage.run(lease.extend(2_000));
    stage.setClocks({ n2: HOUR_MS });
    stage.node("n2").expire();
    stage.setClocks({ n2: 0 });
    await stage.besiege(rival, lease, 2_000);
  }),

  // C is the largest fence of all keys.
  ...sweep(
    "a lock of two keys follows one of its % key after the clock went back",
    ["first", "last"],
    async (stage, place) => {
      await stage.init(SINGLE, 5_000);
      await stage.tryOnce(await stage.start(SINGLE), { key: place === "first" ? "a" : "k" });
      stage.setClocks({ n2: -500 });
      await stage.tryOnce(await stage.start(SINGLE), { beside: ["a"] });
    },
  ),

  ...sweep("a full node makes room under a long %", ["writer", "reader"], async (stage, kind) => {
    const role = { ...SINGLE, quarantineTtlMs: 20_000 };
    const [holder, rival] = await stage.pair(role);
    const lease = await stage.take(holder, { ttlMs: 20_000, isShared: kind === "reader" });
    await makeRoom(stage, role, 3_000);
    await stage.besiege(rival, lease, 20_000);
  }),

  // The floor stands in for a lock that only the wrong clock has ended.
  async "a full node makes room while its clock is ahead"(stage) {
    const [holder, rival] = await stage.pair({ ...QUORUM, cut: ["n3"] }, { ...QUORUM, cut: ["n1"] });
    const lease = await stage.take(holder, { ttlMs: 8_000 });
    stage.isolate(holder);
    stage.setClocks({ n2: 20_000 });
    await makeRoom(stage, { ...QUORUM, cut: ["n1", "n3"] }, 2_000);
    stage.setClocks({ n2: 0 });
    await stage.besiege(rival, lease, 8_000);
  },

  // A floor from that clock would refuse every key for an hour.
  async "a node drops old records while its clock is an hour ahead, and is needed after the correction"(
    stage,
  ) {
    await stage.init(QUORUM);
    const earlier = await stage.start(QUORUM);
    await stage.tryOnce(earlier);
    earlier.crash();
    await stage.pass(10_000);
    const client = await stage.start(QUORUM);
    await stage.tryOnce(client, { key: "other" });
    stage.setClocks({ n2: HOUR_MS });
    await stage.run(client.locker.close());
    stage.setClocks({ n2: 0 });
    await stage.take(await stage.start({ ...QUORUM, cut: ["n1"] }), { key: "new" });
  },

  // A new incarnation keeps a floor that is ahead of its clock.
  async "a node drops old records, and restarts with its data and a clock that is behind"(stage) {
    const role = { ...SINGLE, restartGuard: "trust" } as const;
    await stage.init(role, 10_000);
    for (const key of ["k", "other"]) {
      const client = await stage.start(role);
      await stage.tryOnce(client, { key });
      await stage.run(client.locker.close());
      await stage.pass(4_500);
    }
    stage.node("n2").kill();
    stage.node("n2").start("everything");
    stage.setClocks({ n2: -15_000 });
    await stage.tryOnce(await stage.start(role));
  },

  // C9: n1 still has to tell of the lock that n2 has lost.
  async "one node of a long lock restarts with its data, and the other without"(stage) {
    const [holder] = await stage.pair({ quarantineTtlMs: 5_000, cut: ["n3"] }, {});
    const lease = await stage.take(holder, { ttlMs: 5_000 });
    stage.isolate(holder);
    stage.node("n1").kill();
    stage.node("n1").start("everything");
    await stage.visit();
    stage.restart("n2");
    await stage.besiege(await stage.start(), lease, 5_000);
  },
});
