/**
 * The solver proves formulas, and takes for granted that each value arrives where they use it. These tests check that from end to end:
 * what a lease claims, against the bytes that the servers got. Their formulas are those of the specification, not of the source.
 */
import { describe, expect, test } from "vitest";

import type { Lease } from "../../../src/index.ts";
import { Simulation } from "../../../lab/sim/index.ts";
import type { Execution } from "../../../lab/sim/server.ts";

const [TTL_MS, MAX_TTL_MS, WINDOW_MS] = [10_000, 20_000, 100];
const REQUEST_MS = 1;
const BEAT_MS = TTL_MS / 3;

/** C4 */
const validityOf = (ttlMs: number) =>
  ttlMs - 2 - Math.max(Math.ceil(0.085 * ttlMs), Math.ceil(0.01 * ttlMs) + 3 * WINDOW_MS);

async function start() {
  const simulation = new Simulation({ seed: "as proved", nodes: 3 });
  const { clock, network, servers } = simulation;
  network.weather = { delayMsMin: REQUEST_MS, delayMsMax: REQUEST_MS, stormChance: 0, stormMs: 0 };
  const { locker, process } = simulation.start("a", {
    ttlMs: TTL_MS,
    maxTtlMs: MAX_TTL_MS,
    quarantineTtlMs: MAX_TTL_MS,
  });
  await simulation.run(locker.init());
  await simulation.pass(2 * WINDOW_MS);
  const executions: (Execution & { sentAt: number })[] = [];
  for (const server of servers)
    server.executed = (execution) => void executions.push({ ...execution, sentAt: clock.now() - REQUEST_MS });
  const delayReplies = (ms: number) => {
    for (const { name } of servers) network.path(name, "a").delayMs = ms;
  };
  const endOf = (lease: Lease) => clock.now() + lease.remainingMs();
  /** The latest end that the grants of two servers allow. */
  const grantedEndOf = ({ holder }: Lease) => {
    const endsOn = (name: string) =>
      executions.flatMap(({ server, request, vote, sentAt }) =>
        server === name && request.holder === holder && vote.kind === "granted" && "ttlMs" in request
          ? [sentAt + validityOf(request.ttlMs)]
          : [],
      );
    return servers.map(({ name }) => Math.max(...endsOn(name))).sort((a, b) => b - a)[1]!;
  };
  const acquire = (keys: readonly string[]) =>
    simulation.run(Promise.all(keys.map((key) => locker.acquire(key, { autoExtend: true }))));
  const restart = (name: string) => {
    const server = simulation.server(name);
    server.resetConnections();
    server.kill();
    server.start("everything");
  };
  return { simulation, locker, process, executions, delayReplies, endOf, grantedEndOf, acquire, restart };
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
    async (_, round) => {
      const stage = await start();
      const first = await stage.simulation.run(stage.locker.acquire("k", { autoExtend: false }));
      await stage.simulation.pass(50);
      stage.delayReplies(40);
      const lease = await stage.simulation.run(round(stage, first, ttlMs));
      expect(stage.endOf(lease)).toBeCloseTo(stage.grantedEndOf(lease), 1);
    },
  );
});

describe.each([
  ["alone", ["a"]],
  ["in a batch", ["a", "b"]],
])("an automatic extension %s", (_, keys) => {
  test.each([40, 400])("whose replies take %d ms gives the validity of its request", async (ms) => {
    const { simulation, acquire, delayReplies, endOf, grantedEndOf } = await start();
    const leases = await acquire(keys);
    const before = endOf(leases[0]!);
    delayReplies(ms);
    await simulation.pass(BEAT_MS + 1_000);
    for (const lease of leases) expect(endOf(lease)).toBeCloseTo(grantedEndOf(lease), 1);
    expect(endOf(leases[0]!)).toBeGreaterThan(before + BEAT_MS / 2);
  });

  test("doesn't count if its replies are read after the old validity", async () => {
    const { simulation, process, acquire, endOf } = await start();
    const leases = await acquire(keys);
    const before = endOf(leases[0]!);
    simulation.server("n1").executed = () => {
      simulation.server("n1").executed = () => {};
      process.stop(before + 1 - simulation.clock.now());
    };
    await simulation.pass(before + 100 - simulation.clock.now());
    expect(leases.filter((lease) => lease.isHeld())).toEqual([]);
  });

  test.each(keys.flatMap((key) => [[key, 0] as const, [key, 400] as const]))(
    "doesn't count for %s if two servers refuse that lock after %d ms",
    async (key, ms) => {
      const { simulation, acquire, delayReplies } = await start();
      const leases = await acquire(keys);
      for (const server of simulation.servers.slice(0, 2)) server.deleteIfEqual(key, server.holderOf(key)!);
      delayReplies(ms);
      await simulation.pass(BEAT_MS + 1_000);
      expect(leases.filter((lease) => !lease.isHeld()).map((lease) => lease.key)).toEqual([key]);
    },
  );

  test.each(keys.flatMap((key) => [[key, 0] as const, [key, 400] as const]))(
    "doesn't count for %s if one server is dead, and another refuses that lock after %d ms",
    async (key, ms) => {
      const { simulation, acquire, delayReplies, endOf, grantedEndOf } = await start();
      const leases = await acquire(keys);
      const refuser = simulation.server("n1");
      refuser.deleteIfEqual(key, refuser.holderOf(key)!);
      refuser.setIfAbsent(key, "another", TTL_MS);
      simulation.server("n2").kill();
      delayReplies(ms);
      await simulation.pass(BEAT_MS + 1_500);
      for (const lease of leases) expect(endOf(lease)).toBeCloseTo(grantedEndOf(lease), 1);
    },
  );

  test("doesn't count a grant in quarantine toward a mere majority", async () => {
    const { simulation, acquire, endOf, grantedEndOf, restart } = await start();
    const leases = await acquire(keys);
    const before = endOf(leases[0]!);
    restart("n1");
    await simulation.pass(1_000);
    simulation.server("n2").kill();
    await simulation.pass(BEAT_MS);
    for (const lease of leases) expect(endOf(lease)).toBeCloseTo(before, 1);
    expect(grantedEndOf(leases[0]!)).toBeGreaterThan(before + BEAT_MS / 2);
  });
});

test("every acquire tells a restarted server the quarantine, the window and the lead that it must check", async () => {
  const { simulation, locker, executions, restart } = await start();
  const quarantineMs = 1.01 * MAX_TTL_MS + 2 * WINDOW_MS; // G3
  restart("n1");
  await simulation.pass(quarantineMs + 1_000);
  // The reply to the first brings a new marker, and with it a new head for the calls.
  for (const key of ["a", "b"]) await simulation.run(locker.acquire(key, { autoExtend: false }));
  const terms = { quarantineMs, clockWindowMs: WINDOW_MS, leadMs: WINDOW_MS };
  expect(executions.filter(({ server }) => server === "n1")).toMatchObject([{ terms }, { terms }]);
});
