/** How the library sees events of a simulated server, with and without data loss. */
import { describe, expect, test } from "vitest";

import { type Client, Simulation, type SimLockerOptions, type SimServer } from "../../../../lab/sim/index.ts";

const TTL_MS = 2_000;

interface Here {
  readonly simulation: Simulation;
  readonly server: SimServer;
  readonly other: SimServer;
  readonly a: Client;
}

/** A strict client of one server, which was declared new and holds `k`. */
async function holding(seed: string, options: SimLockerOptions = {}): Promise<Here> {
  const simulation = new Simulation({ seed, nodes: 2 });
  const strict = { mode: "single", knows: ["n1"], restartGuard: "strict", ttlMs: TTL_MS } as const;
  const a = simulation.start("a", { ...strict, ...options });
  const [server, other] = [simulation.server("n1"), simulation.server("n2")];
  server.replicas = 1;
  await simulation.run(a.locker.init());
  await simulation.run(a.locker.acquire("k", { autoExtend: true }));
  return { simulation, server, other, a };
}

function stateOf({ a }: Here): string | undefined {
  return a.locker.nodes()[0]?.state;
}

/** The state that the server last reported. */
async function stateSoon(here: Here): Promise<string | undefined> {
  await here.simulation.run(here.a.locker.tryAcquire("other").catch(() => undefined));
  await here.simulation.pass(100);
  return stateOf(here);
}

describe("a simulated server", () => {
  test("shows who sent each command, what its script ran, and the value of a key", async () => {
    const { simulation, server, a } = await holding("observed");
    const writers: string[] = [];
    server.onCommand = ({ client, calls }) => {
      if (calls.some(([name, key]) => name === "SET" && key === "j")) writers.push(client);
    };
    const lease = await simulation.run(a.locker.acquire("j"));
    expect(writers).toEqual(["a"]);
    expect(server.get("j")).toBe(lease.holder);
  });

  test("a simulated server stays admitted and keeps its locks when only its replication ID changes", async () => {
    const here = await holding("attach");
    here.server.renewReplicationId();
    expect(here.server.facts).toMatchObject({ wasReplica: false, history: "0" });
    expect(await stateSoon(here)).toBe("admitted");
    expect(here.server.holderOf("k")).toBeDefined();
  });

  test("a simulated server loses its locks when demoted, and is quarantined after its promotion", async () => {
    const here = await holding("replica");
    here.server.demote(here.other);
    expect(here.server.holderOf("k")).toBeUndefined();
    await here.simulation.pass(6_000);
    expect(stateOf(here)).toBe("excluded");
    here.server.promote();
    expect(here.server.facts).toMatchObject({ wasReplica: true, history: "2" });
    // The next reconnect comes within 1 s.
    await here.simulation.pass(1_500);
    expect(stateOf(here)).toBe("quarantined");
    await here.simulation.pass(2 * TTL_MS);
    expect(stateOf(here)).toBe("admitted");
  });

  test("a simulated server refuses writes as a replica, and accepts them after its promotion", async () => {
    const here = await holding("writes");
    here.server.demote();
    expect(await here.simulation.run(here.a.locker.tryAcquire("x").catch(() => "failed"))).toBe("failed");
    here.server.promote();
    expect(here.server.refuses).toBeUndefined();
  });

  test("a simulated server that is out of memory stays so after a failover", async () => {
    const { server } = await holding("full");
    server.refuses = "growth";
    server.failOver("everything");
    expect(server.refuses).toBe("growth");
  });

  test("a simulated eviction removes one lock and increments evicted_keys", async () => {
    const here = await holding("evicted");
    here.server.evict();
    expect(here.server.holderOf("k")).toBeUndefined();
    expect(here.server.facts.evictedKeys).toBe(1);
    here.server.evict();
    expect(here.server.facts.evictedKeys).toBe(1);
  });

  test("a simulated server with an eviction policy votes until it evicts", async () => {
    const here = await holding("policy");
    here.server.mayEvict = true;
    await here.simulation.pass(6_000);
    expect(stateOf(here)).toBe("admitted");
    here.server.evict();
    await here.simulation.pass(TTL_MS / 2);
    expect(stateOf(here)).toBe("quarantined");
  });

  test("a simulated SWAPDB hides the locks until it is swapped back, and a flush clears both databases", async () => {
    const here = await holding("swap");
    here.server.swapDatabases();
    expect(here.server.holderOf("k")).toBeUndefined();
    here.server.swapDatabases();
    expect(here.server.holderOf("k")).toBeDefined();
    here.server.flush();
    here.server.swapDatabases();
    expect(here.server.holderOf("k")).toBeUndefined();
  });

  test("waitReplicas succeeds on a simulated server only if it has enough replicas", async () => {
    const here = await holding("wait", { waitReplicas: 1 });
    here.server.replicas = 0;
    const attempt = await here.simulation.run(here.a.locker.attempt("x", { waitMs: 1 }));
    expect(attempt).toMatchObject({ outcome: "unknown" });
    here.server.replicas = 2;
    await here.simulation.pass(100); // G10: until the client checks the replicas again.
    expect(await here.simulation.run(here.a.locker.tryAcquire("y"))).toHaveProperty("fence");
  });
});

test("a simulated address redirect affects only the process it was set for", async () => {
  const { simulation, server, other, a } = await holding("redirect", { restartGuard: "trust" });
  const b = simulation.start("b", { mode: "single", knows: ["n1"], ttlMs: TTL_MS });
  await simulation.run(b.locker.ready());
  b.redirect("n1", "n2");
  await simulation.pass(200);
  await simulation.run(b.locker.acquire("x"));
  await simulation.run(a.locker.acquire("y"));
  expect([server.holderOf("x"), other.holderOf("y")]).toEqual([undefined, undefined]);
  expect([other.holderOf("x"), server.holderOf("y")]).not.toContain(undefined);
});

test("S5: a server that has granted a key early is open to others only once its clock nears that fence", async () => {
  const { simulation, server, a } = await holding("early", { restartGuard: "trust" });
  const isOpen = () => server.isOpenTo(["k"], "a holder", { clockWindowMs: 0, silenceMs: 0 });
  a.crash();
  server.stepClock(5_000);
  const b = simulation.start("b", { mode: "single", knows: ["n1"], ttlMs: TTL_MS });
  await simulation.run(b.locker.using("k", () => {}));
  server.setClockRight();
  await simulation.pass(3_900);
  expect(isOpen()).toBe(false);
  await simulation.pass(2_000);
  expect(isOpen()).toBe(true);
});
