/** Stories about shared keys. */
import { expect } from "vitest";

import type { Lease } from "../../../src/index.ts";
import { type Role, SINGLE, type Stage, sweep, testStories } from "./stage.ts";

const ROLE: Role = { ...SINGLE, quarantineTtlMs: 3_000 };
const READER = { isShared: true };

const FATES = {
  "lets it expire": async () => {},
  "extends it": (lease) => lease.extend(),
  "releases it": (lease) => lease.release(),
} satisfies Record<string, (lease: Lease) => Promise<unknown>>;

/** A new client, which knows no earlier fence, asks when the clock is 3 s behind. */
async function askInThePast(stage: Stage, isShared: boolean): Promise<Lease | undefined> {
  stage.setClocks({ n2: -3_000 });
  return stage.run(stage.bid(await stage.start(ROLE), { isShared }));
}

testStories({
  // T3: the key is held until the latest end.
  ...sweep(
    "a reader with a short ttl joins a long one, and %",
    Object.keys(FATES) as (keyof typeof FATES)[],
    async (stage, fate) => {
      const [one, other] = await stage.pair(ROLE);
      const long = await stage.take(one, { ...READER, ttlMs: 3_000 });
      await stage.run<unknown>(FATES[fate](await stage.take(other, READER)));
      await stage.besiege(await stage.start(ROLE), long, 3_000);
    },
  ),

  // T3
  async "a reader dies, and another extends for longer and releases"(stage) {
    const [dead, living] = await stage.pair(ROLE);
    await stage.take(dead, READER);
    dead.crash();
    const lease = await stage.take(living, { ...READER, autoExtend: true });
    await stage.pass(1_500);
    await stage.run(lease.release());
    await stage.take(await stage.start(ROLE));
  },

  // T3
  ...sweep("an expired reader is released under a %", ["writer", "reader"], async (stage, successor) => {
    const [one, other] = await stage.pair(ROLE);
    const expired = await stage.take(one, READER);
    await stage.pass(1_100);
    const lease = await stage.take(other, { isShared: successor === "reader" });
    await stage.run(expired.release());
    await stage.besiege(one, lease, 1_000);
  }),

  // Only the reader's own part of the key counts as free.
  async "a reader releases to a writer of its own process, while another process reads"(stage) {
    const [one, other] = await stage.pair(ROLE);
    await stage.take(other, READER);
    const lease = await stage.take(one, READER);
    void one.locker.acquire("k").then(stage.referee.expect({ keys: ["k"] }), stage.tolerate);
    await stage.pass(5);
    await stage.run(lease.release());
    await stage.watch(100);
  },

  // A lock's other keys stay exclusive, in its acquire and in its extension.
  async "a lock shares one of its two keys"(stage) {
    const [holder, rival] = await stage.pair(ROLE);
    const lease = await stage.take(holder, { ...READER, beside: ["a"] });
    await stage.tryOnce(rival, { ...READER, key: "a" });
    await stage.pass(300);
    await stage.run(lease.extend());
    await stage.take(rival, READER);
    await stage.besiege(rival, lease, 400, { ...READER, key: "a" });
  },

  async "a reader follows a writer after the clock went back"(stage) {
    await stage.init(ROLE, 5_000);
    await stage.tryOnce(await stage.start(ROLE));
    await askInThePast(stage, true);
  },

  // The new reader still has to exceed the fence under which the holder wrote.
  async "a reader joins a downgraded writer after the clock went back"(stage) {
    await stage.init(ROLE, 5_000);
    const writer = await stage.take(await stage.start(ROLE));
    stage.referee.share(writer);
    await stage.run(writer.downgrade());
    expect((await askInThePast(stage, true))?.fence ?? Infinity).toBeGreaterThan(writer.fence);
  },

  // The late reader's smaller fence must not replace the other's.
  async "two readers arrive out of order, and a writer follows after the clock went back"(stage) {
    await stage.init(ROLE, 5_000);
    const [slow, quick] = [await stage.start({ ...ROLE, nodeTimeoutMs: 900 }), await stage.start(ROLE)];
    const arrive = stage.delay(slow, "n2");
    const bid = stage.bid(slow, READER);
    await stage.pass(500);
    const first = await stage.take(quick, READER);
    arrive();
    const second = await stage.run(bid);
    stage.setClocks({ n2: -3_000 });
    await stage.run(Promise.all([first.release(), second!.release()]));
    for (const client of [slow, quick]) client.crash();
    const writer = await stage.start(ROLE);
    for (let tries = 0; tries < 12; tries++) await stage.pass(250).then(() => stage.tryOnce(writer));
  },

  // The lock is never free in between, and the writer stays a reader when the others leave.
  async "a writer downgrades while another writer waits, and a reader comes and goes"(stage) {
    const [holder, rival] = await stage.pair(ROLE);
    const lease = await stage.take(holder);
    const granted = stage.referee.expect({ keys: ["k"] });
    void rival.locker.acquire("k", { waitMs: 100 }).then(granted, stage.tolerate);
    await stage.pass(10);
    stage.referee.share(lease);
    await stage.run(lease.downgrade());
    await stage.watch(200);
    await stage.run((await stage.take(rival, READER)).release());
    await stage.besiege(rival, lease, 1_000);
  },
});
