/**
 * The solver proves formulas, and takes for granted that each value arrives where they use it. These tests check that from end to end:
 * what a lease claims, against how long the servers refuse a rival. Their formulas are those of the specification, not of the source.
 */
import { describe, expect, test } from "vitest";

import type { Lease } from "../../../src/index.ts";
import { Simulation } from "../../../lab/sim/index.ts";
import { commandThatEnds } from "../../kernel/end-lock.ts";

const [TTL_MS, MAX_TTL_MS, WINDOW_MS] = [10_000, 20_000, 100];
const REQUEST_MS = 1;
const BEAT_MS = TTL_MS / 3;

/** C1 */
const validityOf = (ttlMs: number) =>
  ttlMs - 2 - Math.max(Math.ceil(0.085 * ttlMs), Math.ceil(0.01 * ttlMs) + 3 * WINDOW_MS);

async function start() {
  const simulation = new Simulation({ seed: "as proved", nodes: 3 });
  const { clock, network, servers } = simulation;
  network.weather = { delayMsMin: REQUEST_MS, delayMsMax: REQUEST_MS, stormChance: 0, stormMs: 0 };
  const options = { ttlMs: TTL_MS, maxTtlMs: MAX_TTL_MS, quarantineTtlMs: MAX_TTL_MS };
  const holder = simulation.start("a", options);
  const { locker, process } = holder;
  await simulation.run(locker.init());
  const rival = simulation.start("b", options).locker;
  await simulation.pass(2 * WINDOW_MS);
  const delayReplies = (ms: number) => {
    for (const { name } of servers) network.path(name, "a").delayMs = ms;
  };
  const endOf = (lease: Lease) => clock.now() + lease.remainingMs();
  /** The holder dies. Its locks must outlast these leases by all that C1 deducts, to the millisecond. */
  const expectMargin = async (leases: readonly Lease[], ttlMs = TTL_MS) => {
    const lockEnd = Math.max(...leases.map(endOf)) + ttlMs - validityOf(ttlMs);
    const keys = leases.flatMap((lease) => lease.keys);
    holder.crash();
    // The first try leaves the rival nothing to do before the second.
    for (const beforeMs of [200, 2 * REQUEST_MS]) {
      await simulation.pass(lockEnd - beforeMs - clock.now());
      const attempts = await simulation.run(Promise.all(keys.map((key) => rival.attempt(key))));
      expect(attempts.map(({ outcome }) => outcome)).toEqual(keys.map(() => "held"));
    }
  };
  const acquire = (keys: readonly string[]) =>
    simulation.run(Promise.all(keys.map((key) => locker.acquire(key, { autoExtend: true }))));
  const restart = (name: string) => {
    const server = simulation.server(name);
    server.resetConnections();
    server.kill();
    server.start("everything");
  };
  return { simulation, locker, process, rival, delayReplies, endOf, expectMargin, acquire, restart };
}

type Stage = Awaited<ReturnType<typeof start>>;

const ROUNDS: Record<string, (stage: Stage, lease: Lease, ttlMs: number) => Promise<Lease>> = {
  "an acquire": ({ locker }, _, ttlMs) => locker.acquire("other", { ttlMs }),
  "a shared acquire of two keys": ({ locker }, _, ttlMs) =>
    locker.acquire(["x", "y"], { ttlMs, shared: true }),
  "an extension": (_, lease, ttlMs) => lease.extend(ttlMs).then(() => lease),
  "a downgrade": (_, lease) => lease.downgrade().then(() => lease),
  "an adoption": async ({ locker }, lease, ttlMs) => locker.adopt(await lease.detach(), { ttlMs }),
  "a handover": ({ locker }, lease, ttlMs) => {
    const next = locker.acquire(lease.key, { ttlMs });
    void lease.release();
    return next;
  },
};

describe.each([TTL_MS, MAX_TTL_MS])("with a ttl of %d ms", (ttlMs) => {
  test.each(Object.entries(ROUNDS))(
    "the validity of %s is that of the request which the servers granted",
    async (name, round) => {
      const stage = await start();
      const first = await stage.simulation.run(stage.locker.acquire("k", { autoExtend: false }));
      await stage.simulation.pass(50);
      stage.delayReplies(40);
      const calledAt = stage.simulation.clock.now();
      const lease = await stage.simulation.run(round(stage, first, ttlMs));
      const grantedMs = name === "a downgrade" ? TTL_MS : ttlMs;
      expect(stage.endOf(lease)).toBeGreaterThan(calledAt + validityOf(grantedMs) - 0.05);
      await stage.expectMargin([lease], grantedMs);
    },
  );
});

describe.each([
  ["alone", ["a"]],
  ["in a batch", ["a", "b"]],
])("an automatic extension %s", (_, keys) => {
  test.each([40, 400])("whose replies take %d ms gives the validity of its request", async (ms) => {
    const { simulation, acquire, delayReplies, endOf, expectMargin } = await start();
    const leases = await acquire(keys);
    const before = endOf(leases[0]!);
    const requests: number[] = [];
    simulation.server("n1").onCommand = ({ words }) => {
      if (words.includes("a")) requests.push(simulation.clock.now() - REQUEST_MS);
    };
    delayReplies(ms);
    await simulation.pass(BEAT_MS + 1_000);
    for (const lease of leases) {
      expect(endOf(lease)).toBeGreaterThan(before + BEAT_MS / 2);
      expect(requests).toContainEqual(expect.closeTo(endOf(lease) - validityOf(TTL_MS), 1));
    }
    await expectMargin(leases);
  });

  test("doesn't count if its replies are read after the old validity", async () => {
    const { simulation, process, acquire, endOf } = await start();
    const leases = await acquire(keys);
    const before = endOf(leases[0]!);
    await simulation.pass(BEAT_MS / 2);
    const server = simulation.server("n1");
    server.onCommand = ({ words }) => {
      if (!words.includes("a")) return;
      server.onCommand = undefined;
      process.stop(before + 1 - simulation.clock.now());
    };
    await simulation.pass(before + 100 - simulation.clock.now());
    expect(leases.filter((lease) => lease.isHeld())).toEqual([]);
  });

  const REFUSALS = keys.flatMap((key) => [[key, 0] as const, [key, 400] as const]);

  describe.each([
    ["has lost its lock", commandThatEnds],
    ["has another library's value", (key: string) => ["SET", key, "another", "PX", String(TTL_MS)]],
  ])("if its key %s", (__, commandFor) => {
    test.each(REFUSALS)(
      "doesn't count for %s if two servers refuse that lock after %d ms",
      async (key, ms) => {
        const { simulation, acquire, delayReplies } = await start();
        const leases = await acquire(keys);
        const [command = "", ...args] = commandFor(key);
        for (const server of simulation.servers.slice(0, 2)) server.execute(command, args);
        delayReplies(ms);
        await simulation.pass(BEAT_MS + 1_000);
        expect(leases.filter((lease) => !lease.isHeld()).map((lease) => lease.key)).toEqual([key]);
      },
    );
  });

  test.each(REFUSALS)(
    "doesn't count for %s if one server is dead, and another refuses that lock after %d ms",
    async (key, ms) => {
      const { simulation, acquire, delayReplies, endOf, expectMargin } = await start();
      const leases = await acquire(keys);
      const refused = leases[keys.indexOf(key)]!;
      const before = endOf(refused);
      simulation.server("n1").execute("SET", [key, "another", "PX", TTL_MS]);
      simulation.server("n2").kill();
      delayReplies(ms);
      await simulation.pass(BEAT_MS + 1_500);
      expect(endOf(refused)).toBeCloseTo(before, 1);
      const others = leases.filter((lease) => lease !== refused);
      for (const lease of others) expect(endOf(lease)).toBeGreaterThan(before + BEAT_MS / 2);
      if (others.length > 0) await expectMargin(others);
    },
  );

  test("doesn't count a grant in quarantine toward a mere majority", async () => {
    const { simulation, acquire, endOf, restart } = await start();
    const leases = await acquire(keys);
    const before = endOf(leases[0]!);
    restart("n1");
    await simulation.pass(1_000);
    simulation.server("n2").kill();
    await simulation.pass(BEAT_MS);
    for (const lease of leases) expect(endOf(lease)).toBeCloseTo(before, 1);
    // Both running servers have the lock, so only the quarantine is in the way.
    const holders = ["n1", "n3"].map((name) => simulation.server(name).get("a"));
    expect(holders).toEqual([leases[0]!.holder, leases[0]!.holder]);
  });
});

test("a restarted server has no vote for H (C3), and has one soon after", async () => {
  const { simulation, rival, restart } = await start();
  const votesAt = simulation.clock.now() + MAX_TTL_MS;
  restart("n1");
  await simulation.pass(MAX_TTL_MS - 1_000);
  simulation.server("n2").kill();
  await simulation.run(rival.acquire("k", { waitMs: Infinity }), 3_000);
  expect(simulation.clock.now()).toBeGreaterThan(votesAt);
});
