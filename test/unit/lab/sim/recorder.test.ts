/** The history must have the true end of each lease, or the checkers report violations that did not happen. */
import { expect, test } from "vitest";

import type { Lease } from "../../../../src/index.ts";
import { eventsOf } from "../../../../lab/history/history.ts";
import { Simulation, type SimLockerOptions } from "../../../../lab/sim/index.ts";
import { LockerRecorder, Recorder } from "../../../../lab/sim/recorder.ts";
import { planOf } from "../../../../lab/sim/swarm.ts";
import { ONE_WAY_MS, ROUND_TRIP_MS } from "../../support/sim-world.ts";

/** Alice's locker on three servers, with a recorder for the leases that are passed to `record`. */
async function recorded(options: SimLockerOptions = {}) {
  const simulation = new Simulation({ seed: 1, nodes: 3 });
  simulation.network.weather = { delayMsMin: ONE_WAY_MS, delayMsMax: ONE_WAY_MS, stormChance: 0, stormMs: 0 };
  const recorder = new Recorder(simulation);
  const run = { plan: planOf("recorder", [], { nodes: 3, shards: 1 }), simulation, recorder };
  const { process, locker } = simulation.start("alice", {
    ...options,
    observer: (event) => log.observe(event),
  });
  const log = new LockerRecorder({ name: "alice", process, locker, keyPrefix: "" }, run);
  const record = (lease: Lease) => {
    const op = log.acquiring(lease.keys);
    log.acquired(op, lease, 0);
    return op;
  };
  await simulation.run(locker.init());
  return { simulation, locker, history: recorder.events, record };
}

test("two readers of one locker that have the same fence and validity each get their own extension", async () => {
  const { simulation, locker, history, record } = await recorded();
  // Two processes propose one fence if they ask at the same instant.
  const others = ["bob", "carol"].map((name) => simulation.start(name).locker);
  await simulation.run(Promise.all(others.map((other) => other.ready())));
  const adopted = others.map(async (other) => {
    const lease = await other.acquire("k", { shared: true });
    return locker.adopt(await lease.detach());
  });
  const readers = await simulation.run(Promise.all(adopted));
  const ops = readers.map(record);
  await simulation.pass(100);
  await simulation.run(Promise.all(readers.map((reader) => reader.extend())));

  const [one, other] = readers.map((reader) => [reader.fence, reader.remainingMs()]);
  expect(one).toEqual(other);
  expect(eventsOf(history, "extended").map(({ op }) => op)).toEqual(ops);
});

test("a lease that ends because its locker's clock catches up with the servers is recorded as ended then", async () => {
  const { simulation, locker, history, record } = await recorded({ clockRate: 0.92, ttlMs: 2_000 });
  const lease = await simulation.run(locker.acquire("k", { autoExtend: false }));
  const op = record(lease);
  while (lease.remainingMs() > 50) await simulation.pass(10);
  expect(lease.isHeld()).toBe(true);

  // The replies to this call show that the locker's clock has lost more than the lease has left.
  const askedAt = simulation.clock.now();
  await simulation.run(locker.acquire("another key"));
  expect(lease.isHeld()).toBe(false);
  expect(eventsOf(history, "shortened")).toMatchObject([
    { op, until: expect.closeTo(askedAt + ROUND_TRIP_MS) },
  ]);
});
