/** Runs whole simulations. A failure prints the command that replays it. */
import { beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";

import { SimAdapter } from "../../lab/sim/adapter.ts";
import { TRAITS } from "../../lab/sim/plan.ts";
import { runSeed } from "../../lab/sim/swarm.ts";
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

describe.each([
  ["fixed seeds", 1],
  ["seeds derived from HOLDFAST_SEED", (SEED + 1) * 1_000],
])("simulations with %s", (_, first) => {
  test.each(BATCHES)("violate no property in batch %i", async (batch) => {
    const from = first + (batch - 1) * RUNS;
    let leases = 0;
    for (let seed = from; seed < from + RUNS; seed++) {
      const { history, violations } = await runSeed(String(seed));
      expect(violations, `replay: npm run sim -- --seed ${seed}`).toEqual([]);
      leases += history.filter(({ type }) => type === "acquired").length;
    }
    // A run without leases would pass trivially.
    expect(leases).toBeGreaterThan(5 * RUNS);
  });
});

test("by default, simulated lockers of one process share their servers and contend for the same keys", async () => {
  const open = vi.spyOn(SimAdapter.prototype, "open");
  onTestFinished(() => open.mockRestore());
  // Without the rivals of S5, which are processes too.
  const calm = { faults: new Map(), traits: [], unchecked: ["S5"] } as const;
  const { plan, history } = await runSeed("2", [], calm);
  const connections = open.mock.calls.length;
  open.mockClear();
  await runSeed("2", [], { ...calm, lockersPerClient: 1 });
  expect(plan.lockersPerClient).toBeGreaterThan(1);
  expect(connections).toBeLessThan(1.5 * open.mock.calls.length);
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
