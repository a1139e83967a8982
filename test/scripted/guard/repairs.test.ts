/** T10, C12: a slot's keys leave its primary, the move is called off, and a repair later puts them over the newer ones. */
import slotOf from "cluster-key-slot";
import { expect, test } from "vitest";

import { Keyspace } from "../../../lab/sim/redis/keyspace.ts";
import type { SimServer } from "../../../lab/sim/index.ts";
import { KEY } from "../support/site.ts";
import { inCluster } from "./deployments.ts";
import { tolerate } from "./scene.ts";

const HORIZON_MS = 2_000;

/** The keys of the slot leave. The result brings them back. */
function moveAway(server: SimServer): () => void {
  const away = new Keyspace();
  away.take(server.data, (name) => slotOf(name) === slotOf(KEY));
  return () => server.data.take(away, () => true);
}

/** From now on, scripts read that the server has restored keys. */
function countRestores(server: SimServer): void {
  const { surroundings } = server;
  const info = (...sections: string[]) =>
    surroundings.info(...sections) + (sections[0] === "commandstats" ? "cmdstat_restore-asking:calls=2" : "");
  Object.defineProperty(server, "surroundings", { value: { ...surroundings, info } });
}

/** Alice's lock leaves with the keys, and Bob gets the key after the quarantine. Neither hears from a server again. */
async function overtaken(ttlMs: number, releases = false) {
  const { scene, old } = inCluster({ ttlMs: 20_000, quarantineTtlMs: HORIZON_MS });
  const alice = await scene.open("alice");
  const first = await scene.take(alice, { ttlMs });
  scene.isolate("alice");
  if (releases) void first.release().catch(tolerate);
  const repair = moveAway(old);
  const second = await scene.take(scene.start("bob"));
  scene.isolate("bob");
  return { scene, old, second, repair };
}

test("a repair hides a holder behind an entry that is about to end", async () => {
  const { scene, old, second, repair } = await overtaken(2 * HORIZON_MS + 500);
  repair();
  countRestores(old);
  await scene.pass(600);
  expect([old.get(KEY), second.isHeld()], "no plain key protects the holder").toEqual([undefined, true]);
  await scene.served(scene.seek(scene.start("carol")));
});

test("a repair hides a holder behind an entry whose release arrives late, but within its TTL", async () => {
  const { scene, old, second, repair } = await overtaken(60_000, true);
  repair();
  countRestores(old);
  scene.heal("alice", ...scene.servers);
  while (old.get(KEY) !== undefined && second.isHeld()) await scene.pass(10);
  expect(second.isHeld(), "the release came within the later lease").toBe(true);
  await scene.served(scene.seek(scene.start("carol"), { waitMs: 2 * HORIZON_MS }));
});

test("an older table returns on a primary that counts no restores, and a process has seen the newer one", async () => {
  const { scene, old } = inCluster({ ttlMs: HORIZON_MS, quarantineTtlMs: HORIZON_MS });
  await scene.declare();
  const bob = await scene.join("bob");
  const copy = old.data.copy();
  await scene.locks(bob);
  await scene.take(scene.start("alice"));
  await scene.locks(bob);
  scene.isolate("alice");
  moveAway(old);
  old.data.take(copy, (name) => slotOf(name) === slotOf(KEY));
  await scene.served(scene.seek(bob));
});
