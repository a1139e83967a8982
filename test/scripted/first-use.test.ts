/** `restartGuard: "first-use"`: a new fleet votes at once, and a node that lost its data later does not. */
import { describe, expect, test } from "vitest";

import { Simulation, type SimLockerOptions } from "../../lab/sim/index.ts";
import { Traffic } from "./support/traffic.ts";

const TTL_MS = 2_000;
/** After this time, a marker is no longer that of a client which starts together with the next. */
const STARTED_MS = 4_500;
const OPTIONS: SimLockerOptions = { ttlMs: TTL_MS, restartGuard: "first-use" };

function states(client: ReturnType<Simulation["start"]>): Record<string, string> {
  return Object.fromEntries(client.locker.nodes().map(({ node, state }) => [node, state]));
}

/** Alice takes the lock. Then the servers restart empty, cut off from her and open to Bob. */
async function forgottenLease(
  simulation: Simulation,
  servers: Simulation["servers"],
  options: SimLockerOptions,
) {
  const lease = await simulation.run(simulation.start("alice", options).locker.acquire("k"));
  await simulation.pass(20);
  for (const server of servers) {
    simulation.network.cut("alice", server.name);
    server.kill();
    server.start("nothing");
    simulation.network.heal("bob", server.name);
  }
  return lease;
}

describe("first-use on nodes that were never admitted", () => {
  test("with first-use, never-used nodes grant locks at once, without init", async () => {
    const simulation = new Simulation({ seed: "new", nodes: 3 });
    const client = simulation.start("a", OPTIONS);
    const lease = await simulation.run(client.locker.acquire("k", { waitMs: 100 }));
    expect(lease.isHeld()).toBe(true);
    expect(states(client)).toEqual({ n1: "admitted", n2: "admitted", n3: "admitted" });
  });

  test("with first-use, a single try waits for the init", async () => {
    const simulation = new Simulation({ seed: "single try", nodes: 3 });
    const { locker } = simulation.start("a", OPTIONS);
    expect((await simulation.run(locker.attempt("k"))).outcome).toBe("acquired");
  });

  test(
    "with first-use, several clients can start on new nodes at the same time",
    { tags: "slow" },
    async () => {
      for (let seed = 0; seed < 50; seed++) {
        const simulation = new Simulation({ seed: `together ${seed}`, nodes: 5 });
        const clients = ["a", "b", "c"].map((name) => simulation.start(name, OPTIONS));
        const tries = clients.map(({ locker, process }) => locker.attempt(process.name));
        const outcomes = (await simulation.run(Promise.all(tries))).map(({ outcome }) => outcome);
        expect([outcomes, simulation.clock.now() < TTL_MS / 2]).toEqual([Array(3).fill("acquired"), true]);
      }
    },
  );

  test("first-use doesn't skip the quarantine while a node is unreachable", async () => {
    const simulation = new Simulation({ seed: "one dead", nodes: 3 });
    simulation.servers[2]?.kill();
    const client = simulation.start("a", OPTIONS);
    await expect(simulation.run(client.locker.acquire("k", { waitMs: 100 }))).rejects.toMatchObject({
      code: "QUORUM_UNREACHABLE",
    });
    expect(states(client)).toMatchObject({ n1: "quarantined", n2: "quarantined" });
    const began = simulation.clock.now();
    await simulation.run(client.locker.ready());
    expect(simulation.clock.now() - began).toBeGreaterThan(TTL_MS - 200);
  });

  test("with first-use, a client that reaches all nodes declares them new, even if an earlier client couldn't", async () => {
    const simulation = new Simulation({ seed: "busy", nodes: 3 });
    simulation.servers[2]?.kill();
    const hasty = simulation.start("a", OPTIONS);
    await simulation.pass(500);
    simulation.servers[2]?.start("nothing");
    const other = simulation.start("b", OPTIONS);
    await simulation.run(other.locker.acquire("k", { waitMs: 200 }));
    await simulation.run(hasty.locker.acquire("another", { waitMs: 3_000 }));
  });

  test.each([
    [2_500, "acquired"],
    [3_500, "unknown"],
  ])("a marker that another client wrote %i ms before the start: %s", async (ageMs, outcome) => {
    const simulation = new Simulation({ seed: "marked", nodes: 3 });
    simulation.start("strict", { restartGuard: "strict" });
    await simulation.pass(ageMs);
    const { locker } = simulation.start("a", { restartGuard: "first-use" });
    expect((await simulation.run(locker.attempt("k", { waitMs: 1 }))).outcome).toBe(outcome);
  });

  test.each([500, 21_000])(
    "a client that has waited %i ms for two servers doesn't go by its old reading of the third",
    { tags: ["slow"] },
    async (waitedMs) => {
      const simulation = new Simulation({ seed: 1, nodes: 3 });
      const [late, options] = [
        simulation.servers.slice(1),
        { ...OPTIONS, ttlMs: 30_000, quarantineTtlMs: 30_000 },
      ];
      for (const server of late) server.kill();
      const bob = simulation.start("bob", options).locker;
      await simulation.run(bob.attempt("warm"));
      await simulation.pass(waitedMs);
      for (const server of late) server.start("nothing");
      for (const { name } of simulation.servers) simulation.network.cut("bob", name);
      const lease = await forgottenLease(simulation, late, options);
      await expect(simulation.run(bob.acquire("k", { waitMs: 15_000 }))).rejects.toThrow();
      expect(lease.isHeld()).toBe(true);
    },
  );

  test.each([20, 900])("nor does a client whose connections to those two hung for %i ms", async (hungMs) => {
    const simulation = new Simulation({ seed: 1, nodes: 3 });
    const [late, options] = [
      simulation.servers.slice(1),
      { ...OPTIONS, ttlMs: 30_000, quarantineTtlMs: 30_000 },
    ];
    for (const { name } of late) simulation.network.cut("bob", name);
    const asked = simulation.start("bob", options).locker.attempt("k", { waitMs: 15_000 });
    await simulation.pass(hungMs);
    const lease = await forgottenLease(simulation, late, options);
    expect((await simulation.run(asked)).outcome).not.toBe("acquired");
    expect(lease.isHeld()).toBe(true);
  });

  test("init declares the servers that a first-use client has reached", async () => {
    const simulation = new Simulation({ seed: "init", nodes: 3 });
    simulation.servers[2]?.kill();
    const { locker } = simulation.start("a", { ...OPTIONS, ttlMs: 60_000 });
    await simulation.run(locker.init());
    await simulation.run(locker.acquire("k", { waitMs: 0 }));
  });

  test("first-use still skips the quarantine if busy nodes answer the first admission late", async () => {
    const simulation = new Simulation({ seed: "late", nodes: 3 });
    const client = simulation.start("a", OPTIONS);
    while (Object.values(states(client)).some((state) => state !== "unadmitted")) await simulation.pass(0.01);
    for (const server of simulation.servers) server.pause();
    await simulation.pass(200);
    for (const server of simulation.servers) server.resume();
    const began = simulation.clock.now();
    await simulation.run(client.locker.acquire("k"));
    expect(simulation.clock.now() - began).toBeLessThan(1_000);
  });

  test("with first-use, a later data loss is quarantined even if the node's first admission reply was lost", async () => {
    const simulation = new Simulation({ seed: "lost answer", nodes: 3 });
    const client = simulation.start("a", OPTIONS);
    const [server] = simulation.servers;
    const traffic = new Traffic([simulation.server("n1")]);
    while (traffic.all.every(({ writes }) => writes.length === 0)) await simulation.pass(0.01);
    const answers = simulation.network.path("n1", "a");
    answers.cut();
    await simulation.run(client.locker.acquire("k", { autoExtend: true }));
    expect(states(client)["n1"]).not.toBe("admitted");
    server?.flush();
    await simulation.pass(TTL_MS);
    answers.heal();
    await simulation.pass(TTL_MS / 2);
    expect(states(client)["n1"]).toBe("quarantined");
  });
});

describe("first-use on nodes that are in use", () => {
  async function inUse(seed: string, nodes = 3) {
    const simulation = new Simulation({ seed, nodes });
    const client = simulation.start("a", OPTIONS);
    await simulation.run(client.locker.acquire("k", { autoExtend: true }));
    await simulation.pass(STARTED_MS);
    return { simulation, client };
  }

  test("a first-use client that has seen the nodes in use quarantines them after a later flush", async () => {
    const { simulation } = await inUse("found in use", 1);
    const late = simulation.start("late", OPTIONS);
    await simulation.run(late.locker.acquire("another"));
    simulation.servers[0]?.flush();
    expect((await simulation.run(late.locker.attempt("k", { waitMs: 50 }))).outcome).toBe("unknown");
    await simulation.pass(100);
    expect(states(late)).toEqual({ n1: "quarantined" });
  });

  test("with first-use, old and new clients both quarantine a node that restarts empty", async () => {
    const { simulation, client } = await inUse("restart");
    simulation.servers[0]?.kill();
    simulation.servers[0]?.start("nothing");
    const other = simulation.start("b", OPTIONS);
    await simulation.pass(500);
    expect(states(client)["n1"]).toBe("quarantined");
    expect(states(other)["n1"]).toBe("quarantined");
    expect(await simulation.run(other.locker.tryAcquire("k"))).toBeUndefined();
  });

  test("first-use quarantines a node that was flushed without a restart", async () => {
    const { simulation, client } = await inUse("flush");
    simulation.servers[0]?.flush();
    await simulation.run(client.locker.tryAcquire("other"));
    await simulation.pass(500);
    expect(states(client)["n1"]).toBe("quarantined");
  });

  test("first-use doesn't treat the nodes as new if only a majority was flushed", async () => {
    const { simulation } = await inUse("majority");
    for (const server of simulation.servers.slice(0, 2)) server.flush();
    const other = simulation.start("b", OPTIONS);
    await expect(simulation.run(other.locker.acquire("k", { waitMs: 300 }))).rejects.toMatchObject({
      code: "QUORUM_UNREACHABLE",
      message: expect.stringContaining("in quarantine") as string,
    });
    expect(states(other)).toEqual({ n1: "quarantined", n2: "quarantined", n3: "admitted" });
  });
});

test("with default options, the first acquire on new nodes outwaits the quarantine and succeeds", async () => {
  const simulation = new Simulation({ seed: "first minute", nodes: 3 });
  const client = simulation.start("a", {});
  const began = simulation.clock.now();
  await simulation.run(client.locker.using("a", () => {}));
  expect(simulation.clock.now() - began).toBeGreaterThan(10_000);
});
