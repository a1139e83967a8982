/** Runs whole simulations. A failure prints the command that replays it. */
import { beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";

import { TRAITS } from "../../src/lab/sim/plan.ts";
import { runSeed } from "../../src/lab/sim/swarm.ts";
import { Server } from "../../src/redis/server.ts";
import { extent } from "../harness/extent.ts";
import { SEED } from "../harness/seed.ts";

// Some observers throw on purpose.
beforeEach(() => {
  const warning = vi.spyOn(process, "emitWarning").mockReturnValue();
  return () => warning.mockRestore();
});

/** `test:all` runs 50 seeds of each kind in batches of 10, because all 50 outlast a test's timeout on a busy machine. */
const RUNS = extent(4, 10);
const BATCHES = Array.from({ length: extent(1, 5) }, (_, index) => index + 1);

test.each(["1006291518455", "1006291518473"])(
  "L1: a locker asks again for a mandate that was refused before its server was admitted anew (seed %s)",
  async (seed) => {
    expect((await runSeed(seed, [])).violations).toEqual([]);
  },
);

test("S6 holds for all permits if the release of a collected slot is slow", async () => {
  expect((await runSeed("1663202492435", ["any"])).violations).toEqual([]);
});

test("the history tells apart two readers of one locker that have the same fence and validity", async () => {
  expect((await runSeed("326014216744", ["any"])).violations).toEqual([]);
});

test("L6 holds if a new process reaches only a Sentinel that has just started", async () => {
  expect((await runSeed("1939384609826", ["any"])).violations).toEqual([]);
});

test("a provider demotes a replaced primary that has restarted as a primary", async () => {
  expect((await runSeed("6243550811745", ["any"])).violations).toEqual([]);
});

test("L5 holds if a mandate for an earlier incarnation is recorded late", async () => {
  expect((await runSeed("4337671021620", ["any"])).violations).toEqual([]);
});

test("T1 holds if the dials before and after a new password both hang", async () => {
  expect((await runSeed("6243550819022", ["any"])).violations).toEqual([]);
});

test("T1 holds if a wait ends just as a later quarantine does", async () => {
  expect((await runSeed("4030753251190", ["any"])).violations).toEqual([]);
});

test("L1 holds if the clocks of a quorum's servers run ahead one after another", async () => {
  expect((await runSeed("877309375825", ["any"])).violations).toEqual([]);
});

describe.each([
  ["fixed seeds", 1, {}],
  // The client's clock catches up with the nodes, and thereby ends a lease.
  ["seeds that once found a bug", 41000406, { lockersPerClient: 1, traits: [] }],
  ["seeds derived from HOLDFAST_SEED", (SEED + 1) * 1_000, {}],
])("simulations with %s", (_, first, fixed) => {
  test.each(BATCHES)("violate no property in batch %i", async (batch) => {
    const from = first + (batch - 1) * RUNS;
    let leases = 0;
    for (let seed = from; seed < from + RUNS; seed++) {
      const { history, violations } = await runSeed(String(seed), [], fixed);
      expect(violations, `replay: npm run sim -- --seed ${seed}`).toEqual([]);
      leases += history.filter(({ type }) => type === "acquired").length;
    }
    // A run without leases would pass trivially.
    expect(leases).toBeGreaterThan(5 * RUNS);
  });
});

test("by default, simulated lockers of one process share their servers and contend for the same keys", async () => {
  const join = vi.spyOn(Server.prototype, "join");
  onTestFinished(() => join.mockRestore());
  const { plan, history } = await runSeed("2", [], { faults: new Map(), traits: [] });
  expect(join).toHaveBeenCalledTimes(plan.clients * plan.nodes * plan.lockersPerClient);
  expect(new Set(join.mock.contexts).size).toBe(plan.clients * plan.nodes);
  const leases = history.filter((event) => event.type === "acquired");
  const holders = leases.filter(({ keys }) => keys.includes("red")).map(({ client }) => client);
  expect(holders).toEqual(expect.arrayContaining(["c1", "c1b"]));
});

test("simulations with every locker trait violate no property", async () => {
  const listeners = TRAITS.filter((trait) => /observer|listener/.test(trait));
  const unseen = new Set(["app:red", "a locker joins late", "a locker closes early", ...listeners]);
  // Runs until each trait has left a trace: a signal listener runs only when a lease is lost.
  for (let seed = 1; seed <= (unseen.size > 0 ? 40 : extent(4, 12)); seed++) {
    const { history, violations } = await runSeed(String(seed), [], { lockersPerClient: 3, traits: TRAITS });
    expect(violations, `seed ${seed}`).toEqual([]);
    for (const event of history) {
      if (event.type === "fault") unseen.delete(event.fault);
      if (event.type === "acquired") unseen.delete(event.keys.join());
    }
  }
  expect([...unseen]).toEqual([]);
});
