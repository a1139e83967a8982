/** What a locker says of a server that is too far for its options, and that its advice works. */
import { expect, test } from "vitest";

import { Simulation, type SimLockerOptions } from "../../lab/sim/index.ts";

async function quorumAt(tripsMs: readonly number[], options: SimLockerOptions = {}) {
  const simulation = new Simulation({ seed: tripsMs.join(), nodes: tripsMs.length });
  const operator = simulation.start("operator").locker;
  await simulation.run(operator.init().then(() => operator.close()));
  const move = (trips: readonly number[]) =>
    trips.forEach((ms, index) => simulation.network.distanceMs.set(`n${index + 1}`, ms / 2));
  move(tripsMs);
  const { locker } = simulation.start("client", options);
  const said = (call: Promise<unknown>) =>
    simulation.run(
      call.then(
        () => "works",
        (error: Error) => error.message,
      ),
    );
  const states = () => locker.nodes().map(({ state }) => state);
  return { simulation, locker, said, states, move };
}

function advisedIn(text: string): SimLockerOptions {
  const values = [...text.matchAll(/(\w+Ms) to (?:at least )?(\d+)/g)];
  return Object.fromEntries(values.map(([, name = "", value]) => [name, Number(value)]));
}

test.each<[number[], SimLockerOptions]>([
  [[1, 220, 240], {}],
  [[205, 205, 205], {}],
  [[1, 2, 330, 350, 410], {}],
  [[1, 130, 140], { clockWindowMs: 50, ttlMs: 1_000, nodeTimeoutMs: 200 }],
])(
  "at %j ms with %j, ready(), nodes() and a call name the far servers, and their advice works",
  async (trips, options) => {
    const { locker, said } = await quorumAt(trips, options);
    const texts = [await said(locker.ready()), await said(locker.using("k", () => {}))];
    const nodes = locker.nodes();
    for (const [index, { node, state, detail }] of nodes.entries()) {
      const tripMs = trips[index] ?? 0;
      expect(state).toBe(tripMs < 100 ? "admitted" : "excluded");
      if (tripMs < 100) continue;
      expect(Number(/round trip takes (\d+) ms/.exec(detail)?.[1]) - tripMs).toBeLessThan(5);
      for (const text of texts) expect(text).toMatch(new RegExp(`${node} +it is too far`));
    }
    expect(texts.join()).not.toContain("its clock");

    const advised = await quorumAt(trips, { ...options, ...advisedIn(nodes.at(-1)?.detail ?? "") });
    expect(await advised.said(advised.locker.ready())).toBe("works");
    const lease = await advised.simulation.run(advised.locker.acquire("k", { waitMs: 0, autoExtend: true }));
    await advised.simulation.pass(30_000);
    expect([lease.isHeld(), ...new Set(advised.locker.nodes().map(({ detail }) => detail))]).toEqual([
      true,
      "may vote",
    ]);
  },
);

test("whenever ready() gives up on far servers, its error says what each one lacks", async () => {
  const texts: string[] = [];
  for (let timeoutMs = 0; timeoutMs <= 2_000; timeoutMs += 100) {
    const { locker, said } = await quorumAt([230, 240, 250]);
    texts.push(await said(locker.ready({ timeoutMs })));
  }
  for (const text of texts) expect(text).not.toMatch(/may vote$|^works$/m);
  expect(texts.join()).toMatch(/after a check that is under way.*it is too far/s);
});

test("a quorum that works without a spare says which server is too far", async () => {
  const { simulation, locker, said, states } = await quorumAt([1, 70, 230]);
  expect([await said(locker.ready()), await said(locker.using("k", () => {}))]).toEqual(["works", "works"]);
  await simulation.pass(1_000);
  expect(states()).toEqual(["admitted", "admitted", "excluded"]);
});

test("a server just within the window is not named", async () => {
  const { simulation, locker, said } = await quorumAt([1, 190, 195]);
  expect(await said(locker.using("k", () => {}))).toBe("works");
  await simulation.pass(3_000);
  expect(locker.nodes().map(({ detail }) => detail)).toEqual(["may vote", "may vote", "may vote"]);
});

test("a server beyond only the default node timeout votes when a single try is repeated", async () => {
  const { locker, said } = await quorumAt([1, 400, 420], { clockWindowMs: 300 });
  expect(await said(locker.ready())).toBe("works");
  expect(await said(locker.using("k", { waitMs: 0 }, () => {}))).toBe("works");
});

test("a server beyond only the user's node timeout votes, but not in a single try", async () => {
  const options = { clockWindowMs: 300, nodeTimeoutMs: 250 };
  const { simulation, locker, said, states } = await quorumAt([1, 400, 420], options);
  expect([await said(locker.ready()), await said(locker.using("k", () => {}))]).toEqual(["works", "works"]);
  await simulation.pass(3_000);
  expect(states()).toEqual(["admitted", "admitted", "admitted"]);
  expect(await said(locker.using("k", { waitMs: 0 }, () => {}))).toMatch(
    /only a retry .* set nodeTimeoutMs to 850/,
  );
});

test("a near server is named only after 10 s of slow replies, and no longer after a fast one", async () => {
  const { simulation, locker, states, move } = await quorumAt([1, 1, 1]);
  await simulation.run(locker.acquire("k", { autoExtend: true }));
  move([1, 1, 240]);
  await simulation.pass(9_000);
  expect(states()[2]).toBe("admitted");
  await simulation.pass(7_000);
  expect(states()[2]).toBe("excluded");
  move([1, 1, 1]);
  await simulation.pass(5_100);
  expect(states()[2]).toBe("admitted");
});

test.each([
  { direction: "requests", ms: 130 },
  { direction: "requests", ms: 190 },
  { direction: "replies", ms: 130 },
  { direction: "replies", ms: 190 },
])(
  "a running client goes on when its $direction take $ms ms longer, and after that ends",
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
