/** Stories about fences. Fences follow the nodes' time, so most set a clock back as far as the promise allows. */
import { type Role, SINGLE, type Stage, testStories } from "./stage.ts";

/** A new client, which knows no earlier fence, asks when the clock of n2 is `backMs` behind. */
async function askInThePast(stage: Stage, backMs: number, role: Role = SINGLE, key = "k"): Promise<void> {
  stage.setClocks({ n2: -backMs });
  await stage.tryOnce(await stage.start(role), { key });
}

/** The tombstone is cut short, so only the grant has stored the fence. */
function releaseInThePast(isShared: boolean) {
  return async (stage: Stage) => {
    await stage.init(SINGLE, 5_000);
    const lease = await stage.take(await stage.start(SINGLE), { isShared });
    stage.setClocks({ n2: -3_000 });
    await stage.run(lease.release());
    await stage.pass(100);
    await askInThePast(stage, 3_000);
  };
}

testStories({
  "a writer releases after the clock went back": releaseInThePast(false),
  "a reader releases after the clock went back": releaseInThePast(true),

  async "two clients propose the first fence"(stage) {
    await stage.init(SINGLE, 0);
    const [first, second] = [await stage.start(SINGLE), await stage.start(SINGLE)];
    await stage.tryOnce(first);
    await stage.tryOnce(second);
  },

  async "a writer overtakes the request of a reader"(stage) {
    await stage.init(SINGLE);
    const reader = await stage.start({ ...SINGLE, nodeTimeoutMs: 500 });
    const arrive = stage.delay(reader, "n2");
    const bid = stage.bid(reader, { isShared: true });
    await stage.tryOnce(await stage.start(SINGLE));
    arrive();
    await stage.run(bid);
  },

  async "the clock goes back at a restart"(stage) {
    // A quarantine would outlast the step.
    const role = { ...SINGLE, restartGuard: "trust" } as const;
    await stage.init(role);
    await stage.tryOnce(await stage.start(role));
    stage.restart("n2");
    await askInThePast(stage, 900, role);
  },

  async "a client's clock jumps ahead before a restart"(stage) {
    await stage.init(SINGLE);
    const client = await stage.start(SINGLE);
    client.process.stepWall(5_000);
    await stage.tryOnce(client);
    stage.restart("n2");
    await askInThePast(stage, 0);
  },

  async "the clock goes back after records were dropped"(stage) {
    await stage.init(SINGLE);
    // Closing drops the records that were listed 3 ttls ago.
    for (const keys of [["k", "l"], ["l"]]) {
      await stage.pass(4_500);
      const client = await stage.start(SINGLE);
      for (const key of keys) await stage.tryOnce(client, { key });
      await stage.run(client.locker.close());
    }
    await askInThePast(stage, 1_000, SINGLE, "l");
    await askInThePast(stage, 5_000);
  },

  async "the clock goes back when a dead reader is long gone"(stage) {
    await stage.init(SINGLE);
    await stage.take(await stage.start(SINGLE), { isShared: true });
    await stage.pass(2_800);
    await stage.tryOnce(await stage.start(SINGLE), { isShared: true });
    await stage.pass(400);
    stage.node("n2").expire();
    await askInThePast(stage, 1_000);
  },

  async "a reader's token is adopted after a writer"(stage) {
    await stage.init(SINGLE);
    const client = await stage.start(SINGLE);
    const continues = await stage.take(client, { isShared: true });
    const token = await continues.detach();
    await stage.pass(1_100);
    await stage.tryOnce(client);
    await stage.take(client, { isShared: true });
    stage.setClocks({ n2: -600 });
    const granted = stage.referee.expect({ keys: ["k"], shared: ["k"], continues });
    await stage.run(client.locker.adopt(token, { autoExtend: false }).then(granted));
  },

  async "an expired token is adopted after another holder"(stage) {
    await stage.init(SINGLE);
    const client = await stage.start(SINGLE);
    const continues = await stage.take(client);
    const token = await continues.detach();
    await stage.pass(1_100);
    await stage.tryOnce(client);
    await stage.run(
      client.locker
        .adopt(token, { autoExtend: false })
        .then(stage.referee.expect({ keys: ["k"], continues })),
    );
  },
});
