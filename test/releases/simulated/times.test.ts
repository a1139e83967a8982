/** Timing promises between the last release and today's code, on a virtual clock. */
import { expect, test } from "vitest";

import type { Simulation } from "../../../lab/sim/simulation.ts";
import { type Client, fleetOf } from "./fleet.ts";

const BUILDS = ["released", "today"] as const;
const PATIENT = { waitMs: 60_000 };
const SIZES = [1, 3];

/** Half the polling interval of a waiter that gets no notice. */
const NOTIFIED_MS = 125;
const ROUNDS = 5;

test.each(SIZES)("each build notifies the waiters of both, on %i servers", async (nodes) => {
  const { simulation, start } = fleetOf("hand-over", nodes);
  await simulation.run(start("operator", {}).locker.init());
  const waiters = BUILDS.map((build) => start(`${build} waiter`, PATIENT));
  for (const holder of BUILDS.map((build) => start(`${build} holder`, PATIENT)))
    for (const waiter of waiters) {
      const delays: number[] = [];
      for (let round = 0; round < ROUNDS; round++) delays.push(await handOverMs(simulation, holder, waiter));
      const median = delays.toSorted((a, b) => a - b)[Math.floor(ROUNDS / 2)];
      expect(median, `from ${holder.name} to ${waiter.name}`).toBeLessThan(NOTIFIED_MS);
    }
});

const isReleased = ({ name }: Client) => name.startsWith("released");

async function handOverMs(simulation: Simulation, holder: Client, waiter: Client): Promise<number> {
  const lease = await simulation.run(holder.locker.acquire("job", { autoExtend: true }));
  const waiting = waiter.locker.acquire("job");
  await simulation.pass(1_000);
  await simulation.run(lease.extend());
  // Only the release's line has the waiters of both builds.
  expect(lease.waiters).toBe(Number(isReleased(holder) || !isReleased(waiter)));
  const before = simulation.clock.now();
  const released = lease.release();
  const next = await simulation.run(waiting);
  const took = simulation.clock.now() - before;
  await simulation.run(Promise.all([released, next.release()]));
  return took;
}

const HOLD_MS = 100;

test.each([
  [1, ["released", "released", "today"]],
  [3, ["released", "today", "today"]],
] as const)("on %i servers, %j take turns at a key that is never free", async (nodes, builds) => {
  const { simulation, start } = fleetOf("turns", nodes);
  await simulation.run(start("released operator", {}).locker.init());
  await simulation.run(start("operator", {}).locker.init({ force: true }));
  const waitsMs: number[] = [];
  const work = async ({ locker, process }: Client) => {
    for (let turn = 0; turn < 12; turn++) {
      const asked = simulation.clock.now();
      await locker.using("job", PATIENT, async () => {
        waitsMs.push(simulation.clock.now() - asked);
        await process.sleep(HOLD_MS);
      });
    }
  };
  await simulation.run(Promise.all(builds.map((build, at) => work(start(`${build} ${at}`, {})))));
  expect(Math.max(...waitsMs)).toBeLessThan(7 * HOLD_MS);
});

/** Long enough for a client to drop records, which would raise the floor to the wrong time and block all keys. */
const WORK_MS = 150_000;
const AHEAD_MS = 600_000;
/** The simulation lets a locker forget records after three ttls. This makes that the hour of a real one. */
const KEEPS_RECORDS = { ...PATIENT, ttlMs: 1_200_000, quarantineTtlMs: 10_000 };

test.each(SIZES)(
  "new keys can still be locked after a clock jump on %i servers is corrected",
  async (nodes) => {
    const { simulation, servers, start } = fleetOf("clocks", nodes);
    const using = (client: Client, key: string) =>
      simulation.run(client.locker.using(`${key} of ${client.name}`, () => "locked"));
    const workers = BUILDS.map((build) => start(`${build} worker`, KEEPS_RECORDS));
    for (const worker of workers) await using(worker, "first");
    // In its first minute, a client would take the jump for a new incarnation and raise all fences.
    await simulation.pass(60_000);
    for (const server of servers) server.stepClock(AHEAD_MS);
    for (const ends = simulation.clock.now() + WORK_MS; simulation.clock.now() < ends;) {
      for (const worker of workers) await using(worker, `order ${simulation.clock.now()}`);
      await simulation.pass(10_000);
    }
    for (const server of servers) server.setClockRight();
    const clients = [...workers, ...BUILDS.map((build) => start(`${build} later`, KEEPS_RECORDS))];
    // On a quorum, today's locks wait until the clocks have caught up. That must not hold up the release.
    const waits = ({ name }: Client) => nodes > 1 && name.startsWith("today");
    for (const client of clients.filter(waits))
      await simulation.run(client.locker.attempt("never used before of released later").catch(() => {}));
    for (const client of clients.filter((each) => !waits(each)))
      expect(await using(client, "never used before").catch(String)).toBe("locked");
  },
);
