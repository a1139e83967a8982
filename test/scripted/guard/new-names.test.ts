/** M2: a host name moves to a server that has no quarantine to serve, since it is declared or in use under another name. */
import { expect, test } from "vitest";

import type { SimServer } from "../../../lab/sim/index.ts";
import { pairs, range, Scene, story } from "./scene.ts";

/** `name` leads to the first half of the servers until it moves, and `alias` to the second. */
function behindNames(count: number) {
  const namesOf = (host: string) => range(count).map((index) => `${host}${index}.test:6379`);
  const [knows, alias] = [namesOf("name"), { knows: namesOf("alias") }];
  const scene = new Scene(2 * count, { mode: count === 1 ? "single" : "quorum", knows });
  const addressed = [...scene.servers];
  for (const server of scene.servers) server.hasBacklog = false;
  for (const [index, name] of [...knows, ...alias.knows].entries())
    scene.simulation.names.set(name, (adapterTo) => ({
      name,
      connectionName: "simulated",
      open: (terms) => adapterTo(addressed[index] as SimServer).open(terms),
    }));
  const moveBack = () => void addressed.splice(0, count, ...scene.servers.slice(0, count));
  return { scene, alias, move: () => void addressed.copyWithin(0, count), moveBack };
}

story(
  "a holder's key stays hers after her name has moved to such a server",
  pairs([1, 3], ["declared", "used"]),
  async ([count, past]) => {
    const { scene, alias, move } = behindNames(count);
    await (past === "used" ? scene.join("other", alias) : scene.declare(alias));
    const alice = await scene.open("alice");
    await scene.hold(alice);
    move();
    scene.isolate("alice");
    await scene.served(scene.seek(scene.start("bob")));
  },
);

test("the first client of a name waits one quarantine and is told why, and later ones don't wait", async () => {
  const { scene, alias, move } = behindNames(1);
  await scene.join("other", alias);
  move();
  const first = scene.start("first");
  await scene.pass(9_900);
  expect(first.locker.nodes()).toMatchObject([
    {
      detail: expect.stringContaining("no client has reached it by this name before"),
      quarantine: { cause: "new-name" },
    },
  ]);
  await scene.pass(200);
  expect([await scene.locks(first), await scene.locks(scene.start("second"))]).toEqual([true, true]);
});

test("init under a name lets its clients lock at once, also after init under another", async () => {
  const { scene, alias, move } = behindNames(1);
  move();
  await scene.declare(alias);
  await scene.declare();
  expect([await scene.locks(scene.start("a")), await scene.locks(scene.start("b", alias))]).toEqual([
    true,
    true,
  ]);
});

test("a client without a guard dates its name for those with one", async () => {
  const { scene } = behindNames(1);
  await scene.join("trusting", { restartGuard: "trust" });
  await scene.pass(11_000);
  expect(await scene.locks(scene.start("strict"))).toBe(true);
});

test("M5: an idle client learns that its server has no replica, and outlasts a time without new connections", async () => {
  const { scene, move } = behindNames(1);
  const alice = await scene.join("alice");
  await scene.pass(600_000);
  scene.servers[1]?.kill();
  move();
  expect(await scene.locks(alice, 5_000)).toBe(true);
});

story(
  "C12: a process that knows only the stand-in quarantines the server to which the name returns",
  [1, 3],
  async (count) => {
    const { scene, move, moveBack } = behindNames(count);
    (await scene.join("early")).crash();
    move();
    const [alice, bob] = [await scene.join("alice"), await scene.join("bob")];
    await scene.hold(alice);
    const seeking = scene.seek(bob);
    await scene.pass(3_000);
    moveBack();
    scene.isolate("alice");
    await scene.served(seeking);
  },
);
