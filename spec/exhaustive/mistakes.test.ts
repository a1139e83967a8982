/**
 * G15, G16: the production locker on simulated servers. Alice holds a lock, any set of servers restarts empty or is flushed, and Bob arrives with `init`
 * or with a shorter ttl. Each rule has a control, in which Bob must become a second holder.
 */
import { expect, test } from "vitest";

import type { Lease } from "../../src/index.ts";
import { Simulation } from "../../lab/sim/index.ts";
import { Recorder } from "../../lab/sim/recorder.ts";
import { planOf } from "../../lab/sim/swarm.ts";
import { ClusterDeployment } from "../../lab/sim/topologies/cluster.ts";

const KEY = "invoice";
const LONG = { ttlMs: 30_000 };
const SHORT = { ttlMs: 2_000 };

/** Sets of servers have one bit for each. */
interface Loss {
  readonly nodes: number;
  readonly granted: number;
  readonly restarted: number;
}

const setsOf = (nodes: number) => Array.from({ length: 2 ** nodes }, (_, set) => set);
const serversIn = ({ servers }: Simulation, set: number) => servers.filter((_, index) => (set >> index) & 1);
const isMajority = (set: number, nodes: number) => 2 * set.toString(2).replaceAll("0", "").length > nodes;

/** By symmetry, the lock is on the first servers. */
function lossesOf(nodes: number): Loss[] {
  return setsOf(nodes)
    .filter((set) => isMajority(set, nodes) && (set & (set + 1)) === 0)
    .flatMap((granted) => setsOf(nodes).map((restarted) => ({ nodes, granted, restarted })));
}

/** Leaves Alice cut off from all servers. */
async function afterLoss({ nodes, granted, restarted }: Loss, hasWitness = false) {
  const simulation = new Simulation({ seed: "mistakes", nodes });
  const { network, servers } = simulation;
  network.weather = { delayMsMin: 1, delayMsMax: 1, stormChance: 0, stormMs: 0 };
  const mode = nodes === 1 ? "single" : "quorum";
  const start = (name: string, ttl: typeof LONG) =>
    simulation.start(name, { mode, restartGuard: "strict", ...ttl }).locker;
  const alice = start("alice", LONG);
  await simulation.run(alice.init());
  for (const { name } of serversIn(simulation, ~granted)) network.cut("alice", name);
  const lease = await simulation.run(alice.acquire(KEY, { autoExtend: false }));
  for (const { name } of servers) network.cut("alice", name);
  if (hasWitness) start("witness", LONG);
  await simulation.pass(100);
  for (const server of serversIn(simulation, restarted)) {
    server.kill();
    server.start("nothing");
  }
  return { simulation, start, lease };
}

async function hasTwoAfterInit(
  loss: Loss,
  inTouch: "holder" | "witness" | "none",
  force: boolean,
): Promise<boolean> {
  const { simulation, start, lease } = await afterLoss(loss, inTouch === "witness");
  if (inTouch === "holder") for (const { name } of simulation.servers) simulation.network.heal("alice", name);
  await simulation.pass(6_000);
  const bob = start("bob", LONG);
  await simulation.run(bob.init({ force }));
  return (await simulation.run(bob.attempt(KEY))).outcome === "acquired" && lease.isHeld();
}

test.each([1, 2, 3, 5])(
  "G16: with %d servers, init is harmless if one has kept the lock or a client that knew of it is in touch",
  async (nodes) => {
    for (const loss of lossesOf(nodes)) {
      for (const inTouch of ["holder", "witness"] as const)
        expect(await hasTwoAfterInit(loss, inTouch, false), JSON.stringify(loss)).toBe(false);
      const isInvisible = (loss.granted & ~loss.restarted) === 0;
      expect(await hasTwoAfterInit(loss, "none", false), JSON.stringify(loss)).toBe(isInvisible);
    }
    // A holder that is in touch would have put its lock back (E5).
    const all = 2 ** nodes - 1;
    expect(await hasTwoAfterInit({ nodes, granted: all, restarted: all }, "witness", true), "forced").toBe(
      true,
    );
  },
);

test.each([1, 3])(
  "G16: with %d servers, init is harmless however soon it follows their restart",
  async (nodes) => {
    for (const downMs of [0, 5_000, 20_000])
      for (const gapMs of [0, 300, 900, 2_000]) {
        const { simulation, start, lease } = await afterLoss({
          nodes,
          granted: 2 ** nodes - 1,
          restarted: 0,
        });
        for (const server of simulation.servers) {
          simulation.network.heal("alice", server.name);
          server.resetConnections();
          server.kill();
        }
        await simulation.pass(downMs);
        for (const server of simulation.servers) server.start("nothing");
        await simulation.pass(gapMs);
        const states = await simulation.run(start("bob", LONG).init());
        expect(lease.isHeld()).toBe(true);
        expect(
          states.map(({ state }) => state),
          `down ${downMs}, gap ${gapMs}`,
        ).not.toContain("admitted");
      }
  },
);

test.each([1, 2, 3, 5])(
  "G16: with %d servers, init is harmless after a flush, even beside a holder that is cut off",
  async (nodes) => {
    for (const { granted, restarted: flushed } of lossesOf(nodes))
      for (const force of [false, true]) {
        const { simulation, start, lease } = await afterLoss({ nodes, granted, restarted: 0 });
        for (const server of serversIn(simulation, flushed)) server.flush();
        const bob = start("bob", LONG);
        await simulation.run(bob.init({ force }));
        const hasTwo = (await simulation.run(bob.attempt(KEY))).outcome === "acquired" && lease.isHeld();
        const isFree = isMajority((~granted | flushed) & (2 ** nodes - 1), nodes);
        expect(hasTwo, JSON.stringify({ granted, flushed, force })).toBe(force && isFree);
      }
  },
);

test.each(["restart", "flush", "failover"] as const)(
  "G16: in a cluster, init is harmless after a %s of any primaries",
  async (loss) => {
    const key = "{red}";
    // The first primary has the key. A failover needs a majority of the primaries.
    for (const set of loss === "failover" ? [1] : [1, 3, 5, 7])
      for (const force of [false, true]) {
        const simulation = new Simulation({ seed: "mistakes", nodes: 6 });
        const plan = planOf("modes", ["cluster"]);
        const run = { plan, simulation, recorder: new Recorder(simulation) };
        const cluster = new ClusterDeployment(plan.topology!, run, simulation.prng);
        cluster.begin();
        const options = { mode: "cluster", restartGuard: "strict", knows: ["n2:6379"], ...LONG } as const;
        const alice = simulation.startHost("alice").createLocker(options);
        await simulation.run(alice.init());
        await simulation.pass(1_000);
        if (loss === "failover") simulation.network.cut("n1", "n4");
        const lease = await simulation.run(alice.acquire(key, { autoExtend: false }));
        for (const { name } of simulation.servers) simulation.network.cut("alice", name);
        for (const server of serversIn(simulation, set)) {
          if (loss === "flush") server.flush();
          else server.kill();
          if (loss === "restart") cluster.restart(server, "nothing");
        }
        await simulation.pass(10_000);
        const bob = simulation.startHost("bob").createLocker(options);
        await simulation.run(bob.init({ force }));
        const hasTwo = (await simulation.run(bob.attempt(key))).outcome === "acquired" && lease.isHeld();
        expect(hasTwo, JSON.stringify({ set, force })).toBe(force);
      }
  },
);

/** The clients start 1 s apart, and "wait" outlasts Bob's own quarantine. A sibling has Alice's options, and a peer has Bob's. */
async function hasTwoWithShortTtl(loss: Loss, order: string): Promise<boolean> {
  const { simulation, start, lease } = await afterLoss(loss);
  let second: Lease | undefined;
  for (const name of order.split(" ")) {
    const client = name === "wait" ? undefined : start(name, name === "sibling" ? LONG : SHORT);
    if (client && name === "bob")
      void client.acquire(KEY, { waitMs: Infinity }).then((got) => (second = got));
    await simulation.pass(client ? 1_000 : 3_000);
  }
  await simulation.pass(4_000);
  return second !== undefined && lease.isHeld();
}

test.each([1, 2, 3, 5])(
  "G15: with %d servers, a client with a short ttl waits for a recorded one",
  async (nodes) => {
    for (const loss of lossesOf(nodes))
      for (const order of ["sibling bob", "bob sibling", "peer sibling wait bob"])
        expect(await hasTwoWithShortTtl(loss, order), `${JSON.stringify(loss)} ${order}`).toBe(false);
    const all = 2 ** nodes - 1;
    expect(await hasTwoWithShortTtl({ nodes, granted: all, restarted: all }, "bob"), "unrecorded").toBe(true);
  },
);
