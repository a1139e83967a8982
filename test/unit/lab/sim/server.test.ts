/** How the library sees events of a simulated server, with and without data loss. */
import { describe, expect, test } from "vitest";

import { type Client, Simulation, type SimLockerOptions, type SimServer } from "../../../../lab/sim/index.ts";
import { TABLE } from "../../../../src/table/names.ts";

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
  const a = simulation.start("a", { ...strict, quarantineTtlMs: TTL_MS, ...options });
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
    expect(here.server.facts).toMatchObject({ wasReplica: false });
    expect(await stateSoon(here)).toBe("admitted");
    expect(here.server.get("k")).toBeDefined();
  });

  test("a simulated server loses its locks when demoted, and is quarantined after its promotion", async () => {
    const here = await holding("replica");
    here.server.demote(here.other);
    expect(here.server.get("k")).toBeUndefined();
    await here.simulation.pass(6_000);
    expect(stateOf(here)).toBe("excluded");
    here.server.promote();
    expect(here.server.facts).toMatchObject({ wasReplica: true });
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

  test("a simulated eviction removes any key, or one with a ttl, and increments evicted_keys", () => {
    const server = new Simulation({ seed: 1, nodes: 1 }).server("n1");
    server.execute("HSET", ["kept", "a", "b"]);
    server.execute("SET", ["cached", "a", "PX", 1_000]);
    const afterEviction = () => {
      server.evict();
      return [server.execute("KEYS", ["*"]), server.facts.evictedKeys];
    };
    server.evictionPolicy = "volatile-random";
    expect([afterEviction(), afterEviction()]).toEqual(Array(2).fill([{ value: ["kept"] }, 1]));
    server.evictionPolicy = "allkeys-random";
    expect(afterEviction()).toEqual([{ value: [] }, 2]);
  });

  test.each([
    ["XADD", "return redis.pcall('xadd', 's', '*', 'a', 'b')"],
    ["BYLEX", "return redis.pcall('ZRANGE', 'z', '-', '+', 'BYLEX')"],
    ["cjson.encode", "return pcall(cjson.encode, {})"],
  ])("a simulated server throws if a script needs %s, which it lacks", (name, script) => {
    const server = new Simulation({ seed: 1, nodes: 1 }).server("n1");
    expect(() => server.execute("EVAL", [script, 0])).toThrow(name);
  });

  test("a simulated server of a cluster refuses keys of several slots, and of other servers", () => {
    const server = new Simulation({ seed: 1, nodes: 1 }).server("n1");
    server.cluster = {
      describe: () => ({ value: "" }),
      refusalOf: (key) => (key === "far" ? "MOVED 1 n2:6379" : undefined),
    };
    const getBoth = "redis.call('GET', 'a') return redis.call('GET', 'b')";
    expect(
      [
        server.execute("MGET", ["{a}1", "{a}2"]),
        server.execute("MGET", ["a", "b"]),
        server.execute("EVAL", ["return 1", 2, "a", "b"]),
        server.execute("EVAL", ["return 1", 1, "far"]),
        server.execute("EVAL", ["return redis.call('GET', 'far')", 0]),
        server.execute("EVAL", [getBoth, 0]),
        server.execute("EVAL", [`#!lua\n${getBoth}`, 0]),
      ].map((reply) =>
        "error" in reply ? /CROSSSLOT|MOVED|non local|same slot/.exec(reply.error)?.[0] : "served",
      ),
    ).toEqual(["served", "CROSSSLOT", "CROSSSLOT", "MOVED", "non local", "served", "same slot"]);
  });

  test("a simulated server with an eviction policy votes until it evicts the table", async () => {
    const here = await holding("policy");
    here.server.mayEvict = true;
    await here.simulation.pass(6_000);
    expect(stateOf(here)).toBe("admitted");
    here.server.evict("k");
    await here.simulation.pass(TTL_MS / 2);
    expect([stateOf(here), here.server.get("k")]).toEqual(["admitted", expect.any(String)]);
    here.server.evict(TABLE);
    await here.simulation.pass(TTL_MS / 2);
    expect(stateOf(here)).toBe("quarantined");
  });

  test("a simulated SWAPDB hides the locks until it is swapped back, and a flush clears both databases", async () => {
    const here = await holding("swap");
    here.server.swapDatabases();
    expect(here.server.get("k")).toBeUndefined();
    here.server.swapDatabases();
    expect(here.server.get("k")).toBeDefined();
    here.server.flush();
    here.server.swapDatabases();
    expect(here.server.get("k")).toBeUndefined();
  });

  test("waitReplicas succeeds on a simulated server only if it has enough replicas", async () => {
    const here = await holding("wait", { waitReplicas: 1 });
    here.server.replicas = 0;
    const attempt = await here.simulation.run(here.a.locker.attempt("x", { waitMs: 1 }));
    expect(attempt).toMatchObject({ outcome: "unknown" });
    here.server.replicas = 2;
    await here.simulation.pass(100); // Until the client checks the replicas again.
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
  expect([server.get("x"), other.get("y")]).toEqual([undefined, undefined]);
  expect([other.get("x"), server.get("y")]).not.toContain(undefined);
});

test("a lone server whose clock steps back goes on counting its fences (C4)", async () => {
  const { simulation, server, a } = await holding("early", { restartGuard: "trust" });
  a.crash();
  server.stepClock(5_000);
  const b = simulation.start("b", { mode: "single", knows: ["n1"], ttlMs: TTL_MS });
  const nextFence = () => simulation.run(b.locker.using("k", ({ fence }) => fence));
  const early = await nextFence();
  server.setClockRight();
  expect(await nextFence()).toBeGreaterThan(early);
  expect(server.nowUs()).toBeLessThan(early);
});
