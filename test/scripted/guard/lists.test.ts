/** C10: two lists of nodes whose majorities needn't overlap. */
import { expect, test } from "vitest";

import { type Options, pairs, range, Scene, story, ttl } from "./scene.ts";

/** The servers' numbers. All share n1. */
const RIVALS = [
  ["1", "123"],
  ["123", "1"],
  ["123", "124"],
  ["123", "145"],
  ["123", "12345"],
] as const;
const FEW = RIVALS.slice(0, 3);

function list(numbers: string): Options {
  return { mode: numbers.length === 1 ? "single" : "quorum", knows: numbers.split("").map((n) => `n${n}`) };
}

async function servers(): Promise<Scene> {
  const scene = new Scene(5, ttl(3_000));
  await scene.declare();
  return scene;
}

story("a rival list is refused, and the first goes on", RIVALS, async ([first, second]) => {
  const scene = await servers();
  const alice = await scene.join("alice", list(first));
  expect([await scene.locks(scene.start("bob", list(second))), await scene.locks(alice)]).toEqual([
    false,
    true,
  ]);
});

story(
  "a rival list stays refused while the first is in use, and is served once the first has gone",
  FEW.slice(0, 1),
  async ([first, second]) => {
    const scene = await servers();
    const alice = scene.start("alice", list(first));
    const lease = await scene.hold(alice);
    const bob = scene.start("bob", list(second));
    await scene.locks(bob);
    await scene.pass(20_000);
    expect(await scene.locks(bob), "the rival locks").toBe(false);
    const carol = scene.start("carol", list(first));
    expect([lease.isHeld(), await scene.locks(alice), await scene.locks(carol)]).toEqual([true, true, true]);
    for (const client of [alice, carol]) client.crash();
    await scene.pass(30_000);
    expect(await scene.locks(bob, 5_000), "the rival locks in the end").toBe(true);
  },
);

story(
  "lists whose majorities overlap, or whose keys differ, both lock",
  [
    ["123", "1234", ""],
    ["1234", "234", ""],
    ["1", "12", ""],
    ["1", "123", "shop:"],
  ] as const,
  async ([first, second, keyPrefix]) => {
    const scene = await servers();
    const alice = await scene.join("alice", list(first));
    const bob = scene.start("bob", { ...list(second), keyPrefix });
    expect([await scene.locks(bob), await scene.locks(alice)]).toEqual([true, true]);
  },
);

test("a list with other names for the same servers is no rival", async () => {
  const scene = await servers();
  for (const server of scene.servers)
    scene.simulation.names.set(`alias of ${server.name}`, (adapterTo) => ({
      name: `alias of ${server.name}`,
      connectionName: "simulated",
      open: (terms) => adapterTo(server).open(terms),
    }));
  await scene.join("alice", list("123"));
  const bob = scene.start("bob", { knows: ["n1", "n2", "n3"].map((name) => `alias of ${name}`) });
  expect(await scene.locks(bob)).toBe(true);
});

// The shared server is the farthest, so each list has a majority of grants before it replies.
story(
  "two rival lists start together",
  pairs(RIVALS.slice(0, 2), range(6, 3)),
  async ([[first, second], gapMs]) => {
    const scene = await servers();
    scene.simulation.network.distanceMs.set("n1", 2);
    const alice = scene.seek(scene.start("alice", list(first)), { waitMs: 50 });
    await scene.pass(gapMs);
    await scene.run(Promise.all([alice, scene.seek(scene.start("bob", list(second)), { waitMs: 50 })]));
  },
);

story("the first list's holder falls silent under a lock of a minute", FEW, async ([first, second]) => {
  const scene = await servers();
  const options = ttl(60_000);
  // Where both lists have n2, the lock must miss it.
  if (second === "124") scene.cut("alice", scene.servers[1]);
  await scene.take(scene.start("alice", { ...list(first), ...options }));
  await scene.pass(10);
  scene.isolate("alice");
  await scene.pass(20_000);
  for (const name of ["bob", "carol"]) {
    const client = scene.start(name, list(second));
    await scene.run(scene.seek(client, { waitMs: 100 }));
    client.crash();
    await scene.pass(30_000);
  }
});

story(
  "the shared server restarts empty while the rival list is refused",
  pairs(FEW.slice(0, 2), [true, false]),
  async ([[first, second], isSilent]) => {
    const scene = await servers();
    const alice = scene.start("alice", { ...list(first), ...ttl(10_000) });
    const lease = await scene.hold(alice);
    const bob = scene.start("bob", list(second));
    await scene.locks(bob);
    if (isSilent) scene.isolate("alice");
    scene.restart(scene.servers[0]);
    await scene.run(scene.seek(bob, { waitMs: 14_000 }));
    if (!isSilent) expect([lease.isHeld(), await scene.locks(alice, 5_000)]).toEqual([true, true]);
  },
);

story(
  "a list returns from a long pause, during which a rival list has taken over",
  FEW.slice(0, 2),
  async ([first, second]) => {
    const scene = await servers();
    const alice = await scene.join("alice", list(first));
    alice.process.stop(60_000);
    for (const server of scene.servers) server.resetConnections();
    await scene.pass(30_000);
    const lease = await scene.hold(scene.start("bob", list(second)));
    alice.process.continue();
    await scene.run(scene.seek(alice, { waitMs: 8_000 }));
    expect(lease.isHeld(), "the rival's lease goes on").toBe(true);
  },
);

test("a list that has locked without the shared server loses its lease once it reaches that", async () => {
  const scene = await servers();
  const first = await scene.hold(scene.start("alice", list("1")));
  scene.cut("bob", scene.servers[0]);
  const { locker } = scene.start("bob", list("123"));
  const second = await scene.run(locker.acquire("other", { autoExtend: true }));
  scene.simulation.network.healAll();
  await scene.pass(15_000);
  expect([first.isHeld(), second.isHeld()]).toEqual([true, false]);
});
