/** What an attempt sends (C1, C5, C6, X1). */
import { expect, test } from "vitest";

import { ScriptedNodes, TTL_MS, WAITER } from "../support/scripted-nodes.ts";
import { NODE_US } from "../support/votes.ts";

test("the request carries τ, the waiter and the shared keys", async () => {
  const nodes = new ScriptedNodes();
  nodes.clock.skip(7);
  const { grant, lock } = await nodes.acquire("g g g", { sharedKeys: ["k"] });
  expect(nodes.latest[0]).toEqual({
    op: "acquire",
    keys: ["k"],
    holder: lock.holder,
    proposal: lock.fence,
    tauUs: 7_000,
    ttlMs: TTL_MS,
    waiter: WAITER,
    shared: ["k"],
  });
  expect(grant.tally).toMatchObject({ t0: 7, tauUs: 7_000 });
});

test.each([
  [5_000, { kind: "granted" }],
  [5_001, { why: "slow" }],
])("C4: after %d ms, exactly the least validity is still enough: %j", async (tookMs, outcome) => {
  const nodes = new ScriptedNodes();
  expect(await nodes.round(nodes.attempt({ minValidityMs: 4_998 }, "slow"), "g g g", tookMs)).toMatchObject(
    outcome,
  );
});

test.each([
  ["held", false],
  ["split", false],
  ["slow", true],
  ["unreachable", true],
] as const)("C5: the undo of an attempt that is %s notifies waiters: %s", async (why, wakes) => {
  const nodes = new ScriptedNodes();
  await nodes.round(nodes.attempt({}, why), "g h h");
  expect(nodes.latest).toMatchObject([{ op: "release", wakes }, { op: "acquire" }, { op: "acquire" }]);
});

test("C6: every fence in a refusal is learned, and a stale attempt is repeated once", async () => {
  const nodes = new ScriptedNodes();
  const outcome = nodes.attempt({}, "stale");
  await nodes.reply("s h c");
  await nodes.reply("c c c");
  expect(nodes.polls).toHaveLength(2);
  expect(await outcome).toEqual({ why: "stale" });
  expect(nodes.learned).toEqual([NODE_US + 1, NODE_US - 1]);
});

test.each([
  ["g", []],
  ["s", [2]],
])(
  "X1, X2: after an exchange with the late vote %s, the old lock needs a release on %j",
  async (late, remains) => {
    const nodes = new ScriptedNodes();
    const { lock } = await nodes.acquire();
    await nodes.round(nodes.attempt({}, "held", lock), "g g -");
    expect(nodes.latest[0]).toMatchObject({ op: "exchange", from: lock.holder, proposal: lock.fence + 1 });
    await nodes.reply(`- - ${late}`);
    expect(lock.releaseEverywhere(false)).toEqual(remains);
  },
);
