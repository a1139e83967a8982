/** A primary gets its mandate and keeps its record, whatever a refusal, a new Sentinel or a late request did. */
import { expect, test } from "vitest";

import type { Locker } from "../../src/index.ts";
import { Simulation } from "../../lab/sim/index.ts";
import { sentinelDialler, SimReplicaSet } from "../../lab/sim/replica-set.ts";
import { ONE_WAY_MS } from "./support/sim-world.ts";
import { Traffic } from "./support/traffic.ts";

/** Longer than the quarantine of a new primary, and than the time between two check-ups. */
const SETTLE_MS = 10_000;

/** n1 is the primary, and n2 its replica. */
function replicaSet() {
  const simulation = new Simulation({ seed: 1, nodes: 2 });
  simulation.network.weather = { delayMsMin: ONE_WAY_MS, delayMsMax: ONE_WAY_MS, stormChance: 0, stormMs: 0 };
  const set = new SimReplicaSet(simulation);
  const options = { mode: "single", restartGuard: "strict", ttlMs: 2_000, quarantineTtlMs: 2_000 } as const;
  const start = (name: string, node: string = SimReplicaSet.BY_SENTINEL) =>
    simulation.start(name, { ...options, knows: [node] });
  /** Waits for 1 s, which is less than any quarantine. Resolves to "locked" or the error. */
  const lock = (locker: Locker) =>
    simulation.run(locker.using("k", { waitMs: 1_000 }, () => "locked").catch(String));
  return { simulation, set, start, lock };
}

/** The Sentinels have failed over to n2, at epoch 1. No client has seen it yet. */
function afterFailover() {
  const { set, ...site } = replicaSet();
  const primary = site.simulation.server("n2");
  primary.promote();
  for (const sentinel of set.sentinels) sentinel.switchTo(primary, 1);
  return { ...site, sentinels: set.sentinels, primary };
}

test(
  "L1: an idle locker asks again for a mandate that was refused before it admitted its server anew",
  { tags: ["slow"] },
  async () => {
    const { simulation, set, start, lock } = replicaSet();
    const [primary, dead] = [simulation.server("n1"), simulation.server("n2")];
    const { locker } = start("alice", SimReplicaSet.BY_ADDRESS);
    const detail = () => locker.nodes()[0]!.detail;
    await simulation.run(locker.init());

    // New connections fail, so Alice's check-up gets no mandate. She makes no call, which would start renewals.
    dead.kill();
    set.addressed = dead;
    await simulation.pass(SETTLE_MS);
    expect(detail()).toContain("no mandate");

    // She begins another incarnation, over slow round trips.
    const replies = simulation.network.path(primary.name, "alice");
    replies.delayMs = 400;
    primary.flush();
    await simulation.pass(SETTLE_MS);
    replies.delayMs = 0;
    expect(detail()).toContain("no mandate");

    set.addressed = primary;
    expect(await lock(locker)).toBe("locked");
  },
);

test.each([11_000, 12_000, 13_000, 14_000, 15_000])(
  "L5: a process that has had no mandate for its first %d ms locks within 4 s of the Sentinels' return",
  async (outageMs) => {
    const { simulation, set, start } = replicaSet();
    await simulation.run(start("operator").locker.init());
    const stopped = set.sentinels.slice(1);
    for (const sentinel of stopped) sentinel.kill();
    const { locker } = start("alice");
    await simulation.pass(outageMs);
    for (const sentinel of stopped) sentinel.start("everything");
    await simulation.pass(4_000);
    expect(locker.nodes()).toMatchObject([{ state: "admitted" }]);
  },
);

test("L6: a process that reaches only a Sentinel that has just started begins no quarantine for later processes", async () => {
  const { simulation, sentinels, primary, start, lock } = afterFailover();
  start("alice");
  await simulation.pass(SETTLE_MS);

  // Until its first hello message, s1 knows neither the other Sentinels nor their epoch.
  const [fresh, ...others] = sentinels;
  fresh!.resetConnections();
  fresh!.start("nothing");
  fresh!.know([]);
  fresh!.switchTo(primary, 0);
  // Bob lists one address for all Sentinels, which leads him to s1.
  simulation.names.set("service", (adapterTo) =>
    sentinelDialler(["service"], (role, _, terms) =>
      adapterTo(role === "sentinel" ? fresh! : primary).open(terms),
    ),
  );
  const bob = start("bob", "service");
  await simulation.pass(1_000);
  const bobsNodes = bob.locker.nodes();

  fresh!.know(others);
  fresh!.switchTo(primary, 1);
  expect(await lock(start("carol").locker)).toBe("locked");
  expect(bobsNodes, "only his own epoch has one").toMatchObject([{ state: "quarantined" }]);
});

test("L5: a request that arrives late, for an earlier incarnation, begins no quarantine for later processes", async () => {
  const { simulation, primary, start, lock } = afterFailover();
  // What follows Alice's first write is held up: the record of her mandate. She is paused, so her connection stays open.
  const traffic = new Traffic([primary]);
  const requests = simulation.network.path("alice", primary.name);
  const alice = start("alice");
  while (traffic.all.every(({ writes }) => writes.length === 0)) await simulation.clock.step(Infinity);
  requests.cut();
  await simulation.pass(10);
  alice.process.stop(10 * SETTLE_MS);

  // Bob records the next incarnation, and waits out its quarantine.
  primary.demote();
  primary.promote();
  const bob = start("bob");
  await simulation.pass(SETTLE_MS);
  expect(await lock(bob.locker)).toBe("locked");

  traffic.clear();
  requests.heal();
  await simulation.pass(10);
  expect(traffic.of("alice")).not.toEqual([]);
  expect(await lock(start("carol").locker)).toBe("locked");
});
