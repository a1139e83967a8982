/** An idle locker is quiet, and its next call is as safe as any other: the production code on a virtual clock. */
import { afterEach, describe, expect, test, vi } from "vitest";

import { type Client, Simulation, type SimLockerOptions } from "../../../lab/sim/index.ts";
import { Stream } from "../../../lab/sim/network.ts";
import { SimReplicaSet } from "../../../lab/sim/replica-set.ts";
import type { SimServer } from "../../../lab/sim/server.ts";

const ONE_WAY_MS = 5;
const TTL_MS = 2_000;
const [MINUTE_MS, HOUR_MS] = [60_000, 3_600_000];
const HOURS_PER_MONTH = 30 * 24;
const { BY_ADDRESS, BY_SENTINEL } = SimReplicaSet;

afterEach(() => void vi.restoreAllMocks());

/** A locker that has had one lock, and has then been idle for 30 s. With `name`, the three servers are a replica set. */
async function quietLocker(nodes: number, more: SimLockerOptions = {}, name?: string) {
  const simulation = new Simulation({ seed: "quiet", nodes: name === undefined ? nodes : 3 });
  simulation.network.weather = { delayMsMin: ONE_WAY_MS, delayMsMax: ONE_WAY_MS, stormChance: 0, stormMs: 0 };
  const set = name === undefined ? undefined : new SimReplicaSet(simulation);
  const dropConnections = droppingNat();
  const options = {
    mode: nodes === 1 ? "single" : "quorum",
    ttlMs: TTL_MS,
    quarantineTtlMs: TTL_MS,
    nodeTimeoutMs: 100,
  } as const;
  const start = (process: string): Client =>
    simulation.start(process, { ...options, knows: name === undefined ? undefined : [name], ...more });
  const { locker } = start("idle");
  await simulation.run(locker.init());
  await simulation.run(locker.using("k", () => {}));
  await simulation.pass(30_000);
  const { servers } = simulation;
  const commands = commandsTo([...servers, ...(set?.sentinels ?? [])]);
  const tryOnce = async (waitMs?: number) => (await simulation.run(locker.attempt("k", { waitMs }))).outcome;
  return { simulation, servers, set, locker, start, commands, tryOnce, dropConnections };
}

function commandsTo(servers: readonly SimServer[]): string[] {
  const commands: string[] = [];
  for (const server of servers) {
    const execute = server.execute.bind(server);
    server.execute = (command, args) => {
      commands.push(command);
      return execute(command, args);
    };
  }
  return commands;
}

/** The returned function makes all present connections lose their messages, and tells neither side. */
function droppingNat(): () => void {
  const [known, dropped] = [new Set<Stream>(), new Set<Stream>()];
  const send = Reflect.get(Stream.prototype, "send");
  vi.spyOn(Stream.prototype, "send").mockImplementation(function (this: Stream, ...args) {
    known.add(this);
    if (!dropped.has(this)) send.apply(this, args);
  });
  return () => known.forEach((stream) => dropped.add(stream));
}

const SITES = [
  ["one server", 1, {}, undefined],
  ["one server under strict", 1, { restartGuard: "strict" }, undefined],
  ["five servers", 5, {}, undefined],
  ["a primary behind Sentinel", 1, { restartGuard: "strict" }, BY_SENTINEL],
  ["a primary behind an address", 1, { restartGuard: "strict" }, BY_ADDRESS],
] as const;

describe.each(SITES)("a quiet locker on %s", (_, nodes, options, name) => {
  test("sends fewer than 50,000 commands a month, all of them INFO", { tags: "slow" }, async () => {
    const { simulation, commands } = await quietLocker(nodes, options, name);
    await simulation.pass(4 * MINUTE_MS);
    expect(commands).toEqual([]);
    await simulation.pass(HOUR_MS);
    commands.length = 0;
    await simulation.pass(10 * HOUR_MS);
    expect(new Set(commands)).toEqual(new Set(["INFO"]));
    expect((commands.length / 10) * HOURS_PER_MONTH).toBeLessThan(50_000);
  });

  test.each([0, 50])("gets a lock with waitMs %i after a NAT has dropped its connections", async (waitMs) => {
    const { simulation, locker, dropConnections } = await quietLocker(nodes, options, name);
    dropConnections();
    expect((await simulation.run(locker.acquire("k", { waitMs }))).isHeld()).toBe(true);
  });
});

describe.each([1, 3])("after a quiet time on %i nodes", (nodes) => {
  const strict = { restartGuard: "strict" } as const;

  test("a lock takes one round trip", async () => {
    const { simulation, tryOnce } = await quietLocker(nodes, strict);
    const began = simulation.clock.now();
    expect(await tryOnce()).toBe("acquired");
    expect(simulation.clock.now() - began).toBeCloseTo(2 * ONE_WAY_MS, 0);
  });

  test.each([
    ["a flush", (server: SimServer) => server.flush()],
    ["a promotion", (server: SimServer) => server.failOver("nothing")],
  ])("a lock that was lost in %s is not granted again", async (_, lose) => {
    const { simulation, servers, start, tryOnce } = await quietLocker(nodes, strict);
    const held = await simulation.run(start("holder").locker.acquire("k"));
    await simulation.pass(20);
    servers.forEach(lose);
    expect(await tryOnce(1)).toBe("unknown");
    expect(held.isHeld()).toBe(true);
  });

  test("an incarnation that others have used meanwhile is not quarantined again", async () => {
    const { simulation, servers, start, tryOnce } = await quietLocker(nodes, strict);
    for (const server of servers) server.flush();
    const other = start("other").locker.acquire("other", { waitMs: MINUTE_MS, autoExtend: true });
    const held = await simulation.run(other);
    expect(await tryOnce()).toBe("acquired");
    await simulation.pass(3 * TTL_MS);
    expect(held.isHeld()).toBe(true);
  });

  test("a single try under trust gets its lock after a flush", async () => {
    const { servers, tryOnce } = await quietLocker(nodes, { restartGuard: "trust" });
    for (const server of servers) server.flush();
    expect(await tryOnce()).toBe("acquired");
  });

  test.each([-5_000, 5_000, HOUR_MS])(
    "a single try gets its lock after a clock step of %i ms",
    async (ms) => {
      const { servers, tryOnce } = await quietLocker(nodes, strict);
      for (const server of servers) server.stepClock(ms);
      expect(await tryOnce()).toBe("acquired");
    },
  );

  test("inspect and whenFree have an answer after a NAT has dropped the connections", async () => {
    const { simulation, locker, dropConnections } = await quietLocker(nodes);
    dropConnections();
    expect(await simulation.run(locker.leader("k"))).toBeUndefined();
    await simulation.pass(30_000);
    dropConnections();
    expect(await simulation.run(locker.whenFree("k", { waitMs: 0 }))).toBe(true);
  });

  test("ready checks the servers again", async () => {
    const { simulation, servers, locker } = await quietLocker(nodes);
    await simulation.run(locker.ready({ timeoutMs: 0 }));
    await simulation.pass(30_000);
    for (const server of servers) server.pause();
    await expect(simulation.run(locker.ready({ timeoutMs: 500 }))).rejects.toThrow("not ready");
  });

  test("nodes() starts a check", async () => {
    const { simulation, servers, locker } = await quietLocker(nodes, { restartGuard: "trust" });
    for (const server of servers) server.demote();
    locker.nodes();
    await simulation.pass(3 * ONE_WAY_MS);
    expect(locker.nodes().map(({ state }) => state)).toEqual(servers.map(() => "excluded"));
  });
});

test.each([BY_SENTINEL, BY_ADDRESS])(
  "M1: after a failover by %s, a quiet locker asks the new primary",
  async (name) => {
    const { simulation, set, start, tryOnce } = await quietLocker(1, { restartGuard: "strict" }, name);
    const promoted = simulation.server("n2");
    promoted.promote();
    if (set !== undefined) set.addressed = promoted;
    for (const sentinel of set?.sentinels ?? []) sentinel.switchTo(promoted, 1);
    await simulation.run(start("holder").locker.acquire("k", { waitMs: 2 * MINUTE_MS, autoExtend: true }));
    expect(await tryOnce()).toBe("held");
  },
);

describe("after the primary behind an address was demoted during a quiet time", () => {
  async function demoted() {
    const { simulation, set, locker } = await quietLocker(1, { restartGuard: "trust" }, BY_ADDRESS);
    if (set === undefined) throw new Error("there is no replica set");
    const promoted = simulation.server("n2");
    promoted.promote();
    simulation.server("n1").demote(promoted);
    return { simulation, set, locker, promoted };
  }

  test("a single attempt gets its lock from the new primary", async () => {
    const { simulation, set, locker, promoted } = await demoted();
    set.addressed = promoted;
    const { holder } = await simulation.run(locker.acquire("k", { waitMs: 0 }));
    expect(promoted.get("k")).toBe(holder);
  });

  test("a read gets its reply from the new primary", async () => {
    const { simulation, set, locker, promoted } = await demoted();
    set.addressed = promoted;
    const { nodes } = await simulation.run(locker.inspect("k"));
    expect(nodes.map(({ state }) => state)).toEqual(["admitted"]);
  });

  test.each(["the demoted server", "a dead server"])(
    "a single attempt fails after one new connection if the address leads to %s",
    async (target) => {
      const { simulation, set, locker, promoted } = await demoted();
      if (target === "a dead server") {
        promoted.kill();
        set.addressed = promoted;
      }
      const began = simulation.clock.now();
      expect((await simulation.run(locker.attempt("k"))).outcome).toBe("unknown");
      expect(simulation.clock.now() - began).toBeLessThan(250);
    },
  );
});

test("the rare check finds a demotion", async () => {
  const states: string[] = [];
  const { simulation } = await quietLocker(1, {
    observer: (event) => {
      if (event.type === "node") states.push(event.state);
    },
  });
  simulation.server("n1").demote();
  await simulation.pass(5 * MINUTE_MS);
  expect(states.at(-1)).toBe("excluded");
});

test("a lease that sends nothing keeps the check-ups going", { tags: ["slow"] }, async () => {
  const { simulation, locker, commands } = await quietLocker(1, { ttlMs: 10 * MINUTE_MS });
  await simulation.run(locker.acquire("k", { autoExtend: false }));
  await simulation.pass(MINUTE_MS);
  commands.length = 0;
  await simulation.pass(MINUTE_MS);
  expect(commands.filter((command) => command === "INFO")).toHaveLength(12);
});

test("a locker is quiet while one of its three servers is down", async () => {
  const { simulation, locker, commands } = await quietLocker(3);
  simulation.server("n3").kill();
  await simulation.run(locker.using("k", () => {}));
  await simulation.pass(30_000);
  commands.length = 0;
  await simulation.pass(MINUTE_MS);
  expect(commands).toEqual([]);
});
