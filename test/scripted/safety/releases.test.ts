/** Stories about what a release, or a call that gave up, leaves on the nodes. Most end with a key that must be free. */
import { expect } from "vitest";

import type { Client } from "../../../lab/sim/index.ts";
import { type Bid, type Role, SINGLE, type Stage, sweep, testStories } from "./stage.ts";

const ROLE: Role = { ...SINGLE, quarantineTtlMs: 1_000 };
/** A lock that stays behind outlasts the story. */
const LONG = { ttlMs: 600_000 };
/** A request that was sent on a broken connection arrives in half of the cases, so each story has several. */
const KEYS = ["k0", "k1", "k2", "k3", "k4", "k5", "k6"];

const LOCKS = {
  "a writer": {},
  "a reader": { isShared: true },
  "a lock of two keys": { beside: ["a"] },
} satisfies Record<string, Bid>;
const KINDS = Object.keys(LOCKS) as (keyof typeof LOCKS)[];

/** What `send` sends to the node takes `ms`, and its connection breaks. The client's next connection is fast. */
async function overtake(
  stage: Stage,
  client: Client,
  node: string,
  ms: number,
  send: () => unknown,
): Promise<void> {
  const path = stage.world.network.path(client.process.name, node);
  path.delayMs = ms;
  void send();
  await stage.pass(5);
  path.delayMs = 0;
  client.disconnect(node);
}

/** For each key, a call gives up, and its release arrives before its acquire. */
async function giveUp(stage: Stage, client: Client, bid: Bid, lateMs: number): Promise<void> {
  for (const key of KEYS) {
    const abort = new AbortController();
    const shared = bid.isShared === true;
    const call = () => client.locker.acquire(key, { ...LONG, shared, signal: abort.signal }).catch(() => {});
    await overtake(stage, client, "n2", lateMs, call);
    abort.abort();
    await stage.pass(1_100);
  }
}

async function takeAll(stage: Stage, client: Client, bid: Bid = {}) {
  const leases = await stage.run(Promise.all(KEYS.map((key) => stage.bid(client, { ...bid, key }))));
  if (leases?.includes(undefined) !== false) throw new Error("a free lock was not granted");
  return leases.filter((lease) => lease !== undefined);
}

/** The keys have a reader throughout, so no fence refuses the late ones. */
async function lateReaders(
  stage: Stage,
  lateMs: number,
  between: (other: Client) => Promise<void>,
): Promise<void> {
  // Without a guard, a long lock needs no rounds.
  const [late, other] = await stage.pair({ ...ROLE, restartGuard: "trust" });
  const readers = await takeAll(stage, other, { ...LONG, isShared: true });
  await giveUp(stage, late, { isShared: true }, lateMs);
  await between(other);
  await stage.pass(lateMs + 2_000);
  await stage.run(Promise.all(readers.map((lease) => lease.release())));
  await takeAll(stage, other);
}

testStories({
  ...sweep("the acquire of % arrives after its release", KINDS.slice(0, 2), async (stage, kind) => {
    const [client, rival] = await stage.pair(ROLE);
    await giveUp(stage, client, LOCKS[kind], 900);
    await stage.pass(2_000);
    await takeAll(stage, rival);
  }),

  "the acquire of a reader arrives after its release, while another reads": (stage) =>
    lateReaders(stage, 900, async () => {}),

  "the acquire of a reader arrives 30 s after its release, and other readers have come and gone": (stage) =>
    lateReaders(stage, 30_000, async (other) => {
      await stage.pass(20_000);
      const passing = await takeAll(stage, other, { isShared: true });
      await stage.run(Promise.all(passing.map((lease) => lease.release())));
    }),

  // The release must also bar the request that puts the lock back on n3.
  async "a release overtakes an extension on a node that lacks the lock"(stage) {
    const role = { ttlMs: 10_000, clockWindowMs: 1_000, nodeTimeoutMs: 50 };
    const [holder, rival] = await stage.pair(role, { ...role, cut: ["n1"] });
    for (const key of KEYS) {
      stage.node("n3").execute("SET", [key, "another library's", "PX", 5]);
      const lease = await stage.take(holder, { ...LONG, key });
      await stage.pass(10);
      await overtake(stage, holder, "n3", 800, () => lease.extend().catch(stage.tolerate));
      await stage.run(lease.release());
      await stage.pass(1_100);
    }
    await stage.pass(11_000);
    await takeAll(stage, rival);
  },

  async "a release is lost with its connection"(stage) {
    const [holder, rival] = await stage.pair(ROLE);
    for (const lease of await takeAll(stage, holder, LONG)) {
      await overtake(stage, holder, "n2", 3_600_000, () => lease.release());
      await stage.pass(1_100);
    }
    await takeAll(stage, rival);
  },

  // A full server refuses a script whose first write needs memory.
  ...sweep("a full server extends and releases %", KINDS, async (stage, kind) => {
    const [holder, rival] = await stage.pair(ROLE);
    const lease = await stage.take(holder, LOCKS[kind]);
    stage.node("n2").refuses = "growth";
    await stage.pass(300);
    expect(await stage.run(lease.extend(60_000).then(() => "extended"))).toBe("extended");
    expect(await stage.run(lease.release())).toMatchObject({ outcome: "released" });
    holder.crash();
    stage.node("n2").refuses = undefined;
    await stage.take(rival, { beside: ["a"] });
  }),

  async "a server refuses all writes during a release"(stage) {
    const [holder, rival] = await stage.pair(ROLE);
    const lease = await stage.take(holder, LONG);
    stage.node("n2").refuses = "everything";
    expect(await stage.run(lease.release())).toMatchObject({ outcome: "uncertain" });
    stage.node("n2").refuses = undefined;
    await stage.pass(1_000);
    await stage.take(rival);
  },

  // Neither the proposal nor its tombstone may put the key's fence an hour ahead.
  async "a client whose clock has jumped an hour ahead gives up a call, and dies"(stage) {
    const [client, rival] = await stage.pair({ ...ROLE, nodeTimeoutMs: 50 });
    client.process.stepWall(3_600_000);
    stage.world.network.path("n2", client.process.name).delayMs = 100;
    await stage.tryOnce(client);
    await stage.pass(300);
    client.crash();
    await stage.pass(2_000);
    await stage.take(rival);
  },

  // A release that leaves a tombstone must keep the end of the other lock, and for as long as that lock stays.
  async "a client with a short timeout gives up a call for a dead holder's key"(stage) {
    await stage.init(ROLE);
    const holder = await stage.start(ROLE);
    const lease = await stage.take(holder);
    holder.crash();
    const brief = await stage.start({ ...ROLE, nodeTimeoutMs: 50 });
    stage.world.network.path("n2", brief.process.name).delayMs = 100;
    await stage.tryOnce(brief);
    await stage.pass(300);
    const rival = await stage.start(ROLE);
    await stage.besiege(rival, lease, 1_000);
    brief.crash();
    await stage.pass(5_000);
    await stage.take(rival);
  },

  // T3: as a client library does that resends its commands.
  ...sweep(
    "every command of % arrives again, under its own lease and under the rival's",
    KINDS,
    async (stage, kind) => {
      const [holder, rival] = await stage.pair({ ...ROLE, quarantineTtlMs: 3_000 });
      const server = stage.node("n2");
      const commands: (readonly string[])[] = [];
      server.onCommand = ({ client, words }) => {
        if (client === holder.process.name && words.includes("k")) commands.push(words);
      };
      const repeat = () => commands.forEach(([command = "", ...args]) => server.execute(command, args));
      const lease = await stage.take(holder, LOCKS[kind]);
      for (const ttlMs of [1_000, 3_000]) {
        repeat();
        await stage.run(lease.extend(ttlMs));
      }
      const [longest] = commands.splice(-1);
      repeat();
      commands.push(longest!);
      await stage.pass(1_500);
      await stage.tryOnce(rival);
      await stage.run(lease.release());
      const next = await stage.take(rival);
      repeat();
      await stage.besiege(holder, next, 1_000, { isShared: true });
    },
  ),

  // T5: all keys or none, wherever the held one stands.
  async "a call for three keys finds one of them held, and its process dies"(stage) {
    await stage.init(ROLE);
    const rival = await stage.start(ROLE);
    for (const held of [0, 1, 2]) {
      const [a = "", b = "", key = ""] = ["a", "b", "c"].map((name) => `${name}${held}`);
      const lease = await stage.take(rival, { key: [a, b, key][held]! });
      const client = await stage.start(ROLE);
      stage.node("n2").onCommand = ({ client: sender, words }) => {
        if (sender === client.process.name && words.includes(key)) stage.isolate(client);
      };
      void stage.bid(client, { ...LONG, key, beside: [a, b] });
      await stage.pass(10);
      client.crash();
      await stage.run(lease.release());
      await stage.take(rival, { key, beside: [a, b] });
    }
  },
});
