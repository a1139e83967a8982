/** Distant servers vote, whatever the clock window and the node timeout are. */
import { expect, test } from "vitest";

import { Simulation, type SimLockerOptions } from "../../lab/sim/index.ts";

async function quorumAt(tripsMs: readonly number[], options: SimLockerOptions = {}) {
  const simulation = new Simulation({ seed: tripsMs.join(), nodes: tripsMs.length });
  const operator = simulation.start("operator").locker;
  await simulation.run(operator.init().then(() => operator.close()));
  tripsMs.forEach((ms, index) => simulation.network.distanceMs.set(`n${index + 1}`, ms / 2));
  const { locker } = simulation.start("client", options);
  const said = (call: Promise<unknown>) =>
    simulation.run(
      call.then(
        () => "works",
        (error: Error) => error.message,
      ),
    );
  const states = () => locker.nodes().map(({ state }) => state);
  return { simulation, locker, said, states };
}

test.each<[number[], SimLockerOptions]>([
  [[1, 70, 230], {}],
  [[1, 190, 195], {}],
  [[1, 220, 240], {}],
  [[205, 205, 205], {}],
  [[1, 2, 330, 350, 410], {}],
  [[1, 130, 140], { clockWindowMs: 50, ttlMs: 1_000, nodeTimeoutMs: 200 }],
  [[1, 400, 420], { clockWindowMs: 300, nodeTimeoutMs: 250 }],
])(
  "at %j ms with %j, every server may vote, and a lease lasts",
  { tags: ["slow"] },
  async (trips, options) => {
    const { simulation, locker, said, states } = await quorumAt(trips, options);
    expect([await said(locker.ready()), await said(locker.using("k", () => {}))]).toEqual(["works", "works"]);
    const lease = await simulation.run(locker.acquire("k", { autoExtend: true }));
    await simulation.pass(30_000);
    expect([lease.isHeld(), ...new Set(states())]).toEqual([true, "admitted"]);
  },
);

test("a server beyond only the default node timeout votes when a single try is repeated", async () => {
  const { locker, said } = await quorumAt([1, 400, 420], { clockWindowMs: 300 });
  expect(await said(locker.ready())).toBe("works");
  expect(await said(locker.using("k", { waitMs: 0 }, () => {}))).toBe("works");
});

test.each([
  { direction: "requests", ms: 130 },
  { direction: "requests", ms: 190 },
  { direction: "replies", ms: 130 },
  { direction: "replies", ms: 190 },
])(
  "a running client goes on when its $direction take $ms ms longer, and after that ends",
  { tags: ["slow"] },
  async ({ direction, ms }) => {
    const { simulation, locker, said } = await quorumAt([1, 1, 1]);
    const lease = await simulation.run(locker.acquire("held", { autoExtend: true }));
    for (const delayMs of [ms, 0]) {
      for (const { name } of simulation.servers) {
        const [from, to] = direction === "requests" ? ["client", name] : [name, "client"];
        simulation.network.path(from, to).delayMs = delayMs;
      }
      for (let second = 0; second < 60; second++) {
        expect(await said(locker.using("k", { waitMs: 3_000 }, () => {})), `at ${second} s`).toBe("works");
        await simulation.pass(1_000);
      }
      expect(lease.isHeld()).toBe(true);
    }
  },
);
