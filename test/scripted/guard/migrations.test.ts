/** M5: a name moves once to a new server, and neither has a replica. The old one goes on running, and keeps its connections. */
import { expect, test } from "vitest";

import type { SimServer } from "../../../lab/sim/index.ts";
import { type Options, pairs, range, Scene, story, ttl } from "./scene.ts";

/** The longest (M1). */
const MANDATE_MS = 2_000;

/** Each of the first `count` servers has a name, which can move to one of the others. */
function behindNames(count: number, options: Options = {}) {
  const knows = range(count).map((index) => `name${index}`);
  const scene = new Scene(2 * count, { mode: count === 1 ? "single" : "quorum", knows, ...options });
  const addressed = scene.servers.slice(0, count);
  const opened: string[] = [];
  for (const server of scene.servers) server.hasBacklog = false;
  for (const [index, name] of knows.entries())
    scene.simulation.names.set(name, (adapterTo) => ({
      name,
      connectionName: "simulated",
      open: (terms) => (opened.push(name), adapterTo(addressed[index] as SimServer).open(terms)),
    }));
  const fresh = scene.servers.slice(count);
  return {
    scene,
    old: [...addressed],
    fresh,
    move: () => void addressed.splice(0, count, ...fresh),
    addressed,
    opened,
  };
}

// The name moves just after a probe. If the next one hangs, only the end of the mandate stops the holder.
story(
  "a holder extends on the old servers for as long as she can, and is then cut off",
  pairs([1, 3], [false, true]),
  async ([count, hangs]) => {
    const { scene, move, fresh, opened } = behindNames(count, { connectTimeoutMs: 2 * MANDATE_MS });
    const alice = await scene.open("alice");
    scene.cling(alice, await scene.take(alice));
    await scene.pass(2_000);
    for (opened.length = 0; opened.length < count;) await scene.pass(1);
    if (hangs) scene.cut("alice", ...fresh);
    move();
    const seeking = scene.seek(scene.start("bob"));
    const session = () => alice.locker.nodes().filter(({ state }) => state === "admitted").length;
    for (let ms = 0; ms < MANDATE_MS && session() === count; ms += 10) await scene.pass(10);
    // A stopped process has the time at which it resumes, so its lease would seem to have ended.
    scene.isolate("alice");
    await scene.served(seeking);
  },
);

story(
  "a process that was idle during the move gets no lock on the old servers",
  pairs([1, 3], [{}, ttl(1_000)]),
  async ([count, options]) => {
    const { scene, move } = behindNames(count, options);
    await scene.declare();
    const alice = await scene.join("alice");
    await scene.pass(30_000);
    move();
    const lease = await scene.hold(scene.start("bob"));
    const seeking = scene.seek(alice);
    await scene.pass(3_000);
    await scene.run(lease.release());
    await scene.served(seeking);
  },
);

test("a lease follows its name, if its validity outlasts the move", async () => {
  const { scene, move, fresh } = behindNames(1, ttl(20_000));
  const lease = await scene.hold(await scene.open("alice"));
  move();
  void scene.seek(scene.start("bob"));
  await scene.pass(60_000);
  expect([lease.isHeld(), fresh[0]?.get(lease.key)]).toEqual([true, lease.holder]);
});

test.each(["refuses", "drops"])(
  "locks go on without a delay while the way to such a server %s new connections",
  async (fate) => {
    const { scene, addressed, fresh } = behindNames(1);
    const alice = await scene.open("alice");
    const lease = await scene.hold(alice);
    addressed[0] = fresh[0] as SimServer;
    if (fate === "refuses") addressed[0].kill();
    else scene.cut("alice", addressed[0]);
    await scene.locks(alice, 5_000);
    await scene.pass(4_000);
    for (const _ of range(100)) {
      const began = scene.simulation.clock.now();
      expect(await scene.locks(alice)).toBe(true);
      expect(scene.simulation.clock.now() - began).toBeLessThan(50);
      await scene.pass(200);
    }
    expect(lease.isHeld()).toBe(true);
  },
);
