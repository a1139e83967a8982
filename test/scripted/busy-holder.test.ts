/** A process that works in synchronous steps reads every reply late. That delays its locks, and blames no server. */
import { expect, test } from "vitest";

import type { HoldfastEvent } from "../../src/index.ts";
import { type SimLockerOptions, Simulation } from "../../lab/sim/index.ts";
import { SimReplicaSet } from "../../lab/sim/replica-set.ts";
import type { Disk, SimServer } from "../../lab/sim/server.ts";

/** Less than a round trip. */
const YIELD_MS = 3;

const BLAME = /too far|clock is|from their median|no answer within/;

async function start(isDeclared = true, options: SimLockerOptions = {}) {
  const simulation = new Simulation({ seed: "busy", nodes: 3 });
  if (isDeclared) {
    const { locker } = simulation.start("operator");
    await simulation.run(locker.init().then(() => locker.close()));
  }
  simulation.network.distanceMs.set("busy", 5);
  const blames: HoldfastEvent[] = [];
  const observer = (event: HoldfastEvent) => {
    if (event.type === "node-clock" && Math.abs(event.skewMs) > 20) blames.push(event);
    if (event.type === "node" && BLAME.test(event.detail)) blames.push(event);
    if (event.type === "extension-failed" && event.nodes.some(({ detail }) => BLAME.test(detail)))
      blames.push(event);
  };
  const { locker, process } = simulation.start("busy", { ...options, observer });
  const work = ([ms = 0, ...later]: readonly number[]): void => {
    process.stop(ms);
    simulation.clock.at(simulation.clock.now() + ms + YIELD_MS, () => work([...later, ms]));
  };
  const hold = (ms: number) => locker.using("k", () => process.sleep(ms).then(() => "held"));
  return { simulation, locker, process, work, hold, blames };
}

type Started = Awaited<ReturnType<typeof start>>;

function restart(server: SimServer, disk: Disk): void {
  server.resetConnections();
  server.kill();
  server.start(disk);
}

/** Moments at which the work begins, which shift the steps against the extensions and the renewals of mandates. */
const PHASES_MS = [1_000, 1_600, 2_200, 2_700, 3_300];

test.each([[[150]], [[300]], [[1_000]], [[2_000]], [[40, 700, 260, 1_900]]])(
  "a process with steps of %j ms locks, and keeps its lease",
  async (steps) => {
    const { simulation, work, hold, blames } = await start();
    work(steps);
    expect([await simulation.run(hold(60_000)), blames]).toEqual(["held", []]);
  },
);

test(
  "a process that becomes busy keeps its lease after its prompt readings have aged",
  { tags: ["slow"] },
  async () => {
    const { simulation, work, hold, blames } = await start();
    const holding = hold(900_000).catch(String);
    await simulation.pass(1_000);
    work([300]);
    await simulation.pass(900_000);
    expect([await simulation.run(holding), blames]).toEqual(["held", []]);
  },
);

test.each([true, false])("a busy process admits new servers by itself (with init: %s)", async (declares) => {
  const { simulation, locker, work, hold, blames } = await start(false);
  work([300]);
  if (declares) await simulation.run(locker.init());
  const expected = declares ? "admitted" : "quarantined";
  await simulation.pass(3_000);
  expect(locker.nodes().map(({ state }) => state)).toEqual([expected, expected, expected]);
  expect([await simulation.run(hold(20_000)), blames]).toEqual(["held", []]);
});

test("a busy process that is the only client keeps its lease through paced restarts", async () => {
  const { simulation, work, hold, blames } = await start();
  work([300]);
  const holding = hold(60_000).catch(String);
  for (const server of simulation.servers) {
    await simulation.pass(15_000);
    restart(server, "nothing");
  }
  expect([await simulation.run(holding), blames]).toEqual(["held", []]);
});

test.each(PHASES_MS)("steps of 1 s from %i ms on cost no lease in paced restarts", async (phaseMs) => {
  const { simulation, work, hold, blames } = await start();
  const holding = hold(90_000).catch(String);
  await simulation.pass(phaseMs);
  work([1_000]);
  for (const server of simulation.servers) {
    await simulation.pass(25_000);
    restart(server, "nothing");
  }
  expect([await simulation.run(holding), blames]).toEqual(["held", []]);
});

test.each(PHASES_MS)("steps of 0.5 s from %i ms on cost no lease if all servers restart", async (phaseMs) => {
  const { simulation, work, hold, blames } = await start();
  const holding = hold(40_000).catch(String);
  await simulation.pass(phaseMs);
  work([500]);
  await simulation.pass(14_000 + phaseMs);
  for (const server of simulation.servers) restart(server, "everything");
  expect([await simulation.run(holding), blames]).toEqual(["held", []]);
});

/** A holder whose servers need mandates. */
async function holdUnderMandates(stepMs: number, phaseMs: number) {
  const { simulation, work, hold, blames } = await start();
  for (const server of simulation.servers) server.hasBacklog = true;
  const holding = hold(60_000).catch(String);
  await simulation.pass(phaseMs);
  work([stepMs]);
  return [await simulation.run(holding), blames];
}

test.each([1_000, 1_700])(
  "steps of %i ms cost no lease on servers that need mandates",
  { tags: ["slow"] },
  async (stepMs) => {
    for (const phaseMs of PHASES_MS) expect(await holdUnderMandates(stepMs, phaseMs)).toEqual(["held", []]);
  },
);

test("steps that leave no time for a mandate cost the lease, and blame no server", async () => {
  for (const phaseMs of PHASES_MS)
    expect(await holdUnderMandates(3_000, phaseMs)).toEqual([expect.stringContaining("LeaseLostError"), []]);
});

/** Restarts n1 this many times, and returns all that `nodes()` has said of it. */
async function detailsOfRestarts({ simulation, locker, process }: Started, times: number): Promise<string> {
  const details = new Set<string | undefined>();
  for (let time = 0; time < times; time++) {
    restart(simulation.server("n1"), "nothing");
    for (let ms = 0; ms < 10_000; ms += 50) {
      await simulation.pass(50);
      details.add(process.undisturbed(() => locker.nodes()[0]?.detail));
    }
  }
  return [...details].join("\n");
}

test("a server that restarts while the process pauses at random isn't blamed for its clock", async () => {
  const started = await start();
  const prng = started.simulation.prng.fork("pauses");
  await started.simulation.run(started.locker.ready());
  // Some of these pauses fall between reading the clock and writing the request.
  started.process.hesitate = () => (prng.chance(0.05) ? 300 : 0);
  const details = await detailsOfRestarts(started, 10);
  expect(details).toContain("may vote in");
  expect(details).not.toMatch(BLAME);
});

test.each([300, 1_500, 2_000])(
  "C7: with steps of %i ms, a lone process admits a restarted server",
  async (ms) => {
    const { simulation, locker, work, blames } = await start();
    await simulation.run(locker.ready());
    work([ms]);
    restart(simulation.server("n1"), "nothing");
    await simulation.pass(60_000);
    expect([locker.nodes()[0]?.state, blames]).toEqual(["admitted", []]);
  },
);

test.each([
  { ttlMs: 16_000, stepMs: 4_000 },
  { ttlMs: 60_000, stepMs: 8_000 },
  { ttlMs: 60_000, stepMs: 15_000 },
])("behind Sentinel, a lease of $ttlMs ms outlives steps of $stepMs ms", async ({ ttlMs, stepMs }) => {
  const simulation = new Simulation({ seed: "busy", nodes: 2 });
  simulation.network.distanceMs.set("busy", 5);
  new SimReplicaSet(simulation);
  const knows = [SimReplicaSet.BY_SENTINEL];
  const { locker, process } = simulation.start("busy", {
    mode: "single",
    restartGuard: "strict",
    ttlMs,
    knows,
  });
  await simulation.run(locker.init());
  const holding = locker.using("k", async () => {
    for (let step = 0; step < 40; step++) {
      await process.sleep(YIELD_MS);
      process.stop(stepMs);
    }
    return "held";
  });
  expect(await simulation.run(holding.catch(String))).toBe("held");
});

/** On a busy machine, a turn of the event loop can run the due timers, then the program's next step, and only then read a reply. */
test.each([
  { late: "Sentinels", calls: [{}] },
  { late: "Sentinels", calls: [{}, {}, {}] },
  { late: "servers", calls: [{}] },
  { late: "servers", calls: [{}, {}, { maxHoldMs: 600_000 }] },
])("leases of $calls outlive steps of a quarter TTL, if replies of the $late wait for two", async (row) => {
  const [ttlMs, stepMs] = [16_000, 4_000];
  const simulation = new Simulation({ seed: "busy", nodes: 2 });
  const { sentinels } = new SimReplicaSet(simulation);
  const failures: HoldfastEvent[] = [];
  const observer = (event: HoldfastEvent) => event.type === "extension-failed" && failures.push(event);
  const knows = [SimReplicaSet.BY_SENTINEL];
  const { locker, process } = simulation.start("busy", {
    mode: "single",
    ttlMs,
    quarantineTtlMs: ttlMs,
    knows,
    observer,
  });
  await simulation.run(locker.init());
  const leases = await simulation.run(
    Promise.all(row.calls.map((call, key) => locker.acquire(`k${key}`, { ...call, autoExtend: true }))),
  );
  const step = () => {
    process.stop(stepMs);
    for (const lease of leases) lease.assertHeld();
  };
  const work = async () => {
    step();
    for (const { name } of row.late === "servers" ? simulation.servers : sentinels)
      simulation.network.path(name, "busy").delayMs = stepMs - 20;
    for (let pair = 0; pair < 20; pair++) {
      await process.sleep(YIELD_MS);
      const aheadOfReplies = process.sleep(stepMs - 50);
      step();
      await aheadOfReplies;
      step();
    }
    return "held";
  };
  expect([await simulation.run(work().catch(String)), failures]).toEqual(["held", []]);
});
