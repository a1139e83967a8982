/** A user's own worker under real faults, in JavaScript and by the JSON lines of an adapter, and real servers in a user's own test. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { afterAll, expect, test } from "vitest";

import { createLocker } from "../../src/index.ts";
import { runScenarios, type OwnScenario, type RunOptions, startNodes } from "../../lab/chaos/index.ts";
import { SEED } from "../harness/seed.ts";

const folder = mkdtempSync(join(tmpdir(), "holdfast-worker-"));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

function moduleOf(name: string, code: string): string {
  const file = join(folder, `${name}.mjs`);
  writeFileSync(file, code);
  return file;
}

function run(scenarios: readonly OwnScenario[], options: RunOptions = {}) {
  return runScenarios(scenarios, { seed: String(SEED), ...options });
}

const PAY = moduleOf(
  "pay",
  `export default ({ locker, key, sleep, write }) =>
  locker.using(key, { waitMs: 2_000 }, async (lease) => {
    await sleep(20);
    if (lease.isHeld()) await write(lease.fence);
  });`,
);

/** Claims the lock without taking one. */
const BROKEN = moduleOf(
  "broken",
  `let free = true;
export default async ({ holds, sleep }) => {
  await sleep(5);
  const over = holds();
  await sleep(200);
  over();
};`,
);

/** A busy machine may prevent a verdict. */
const notFailed: unknown = expect.stringMatching(/^(passed|not run)$/);

const EMPTIED: Omit<OwnScenario, "work"> = {
  name: "emptied",
  title: "One of three servers restarts empty, and another one is killed.",
  steps: [
    { once: { client: 1, has: "acquired" }, fault: { do: "restart empty", nodes: [1] } },
    { afterMs: 300, fault: { do: "kill", nodes: [2] }, forMs: 300 },
  ],
  expect: { outcomes: [{ is: "leases", atLeast: 3 }] },
};

test.each([{ simulated: true }, { simulated: false }])(
  "a correct worker survives an empty restart and a killed server, %j",
  async (options) => {
    const [result] = await run([{ ...EMPTIED, work: { module: PAY } }], options);
    expect(result).toMatchObject({ verdict: notFailed });
    if (result?.verdict === "passed") expect(result.figures.writes).toBeGreaterThan(0);
  },
);

test("a scenario fails if two workers claim the lock at the same time", async () => {
  const [result] = await run([{ ...EMPTIED, work: { module: BROKEN } }], { simulated: true });
  expect(result).toMatchObject({ verdict: "failed" });
  expect(JSON.stringify(result)).toContain("S1");
});

const PAUSED: Omit<OwnScenario, "work"> = {
  name: "paused",
  title: "The holder is stopped for two TTLs.",
  steps: [{ once: { client: 1, has: "acquired" }, fault: { do: "stop", clients: [1] }, forMs: 2_000 }],
  expect: {},
};

test.each([
  ["lease.isHeld()", "passed"],
  ["!lease.signal.aborted", "passed"],
  ["true", "failed"],
])("a paused worker that loops while %s is reported as %s", async (condition, verdict) => {
  const module = moduleOf(
    `steps-${condition.length}`,
    `export default ({ locker, key, sleep }) => locker.using(key, async (lease) => {
      for (let step = 0; step < 4 && ${condition}; step++) await sleep(60);
    });`,
  );
  const [result] = await run([{ ...PAUSED, work: { module } }], { simulated: true, seed: "7" });
  expect(result?.verdict).toBe(verdict);
  expect(/went on without its lock for \d+ ms/.test(JSON.stringify(result))).toBe(verdict === "failed");
});

test.each([
  [moduleOf("content", "export default ({ history }) => history.length > 0;"), []],
  [moduleOf("throws", "export default () => { throw new Error('paid twice'); };"), ["paid twice"]],
  [moduleOf("denies", "export default async () => false;"), ["it returned false"]],
  [["sh", "-c", "echo paid $((1+1)) times; exit 1"], ["paid 2 times"]],
])("a custom check decides whether the scenario passes (%#)", async (check, words) => {
  const [result] = await run([{ ...PAUSED, work: { module: PAY }, expect: { check } }], {
    simulated: true,
  });
  const failures = words.map((text): unknown => expect.stringContaining(text));
  expect(result).toMatchObject({ verdict: words.length === 0 ? "passed" : "failed", failures });
});

test("a scenario fails if an external worker keeps working after its lock expires", async () => {
  const program = moduleOf(
    "program",
    `import { createInterface } from "node:readline";
    const say = (fields) => console.log(JSON.stringify({ at: performance.now(), ...fields }));
    for await (const line of createInterface({ input: process.stdin })) {
      const request = JSON.parse(line);
      if (request.do === "work") {
        say({ event: "holds", until: performance.now() + 100 });
        await new Promise((resolve) => setTimeout(resolve, 3_000));
        say({ event: "done" });
      }
      say({ id: request.id, ok: true, name: "slow", version: "1", can: ["work"] });
    }`,
  );
  const [result] = await run([
    { ...PAUSED, steps: [], work: { command: [process.execPath, program], clients: 1 } },
  ]);
  expect(JSON.stringify(result)).toMatch(/went on without its lock for [\d.]+ s|not judged: this machine/);
});

test("a scenario fails with the source line if the worker throws a TypeError", async () => {
  const module = moduleOf("wrong", "export default async ({ locker }) => locker.nothing();");
  const [result] = await run([{ ...EMPTIED, work: { module } }], { simulated: true });
  expect(result).toMatchObject({ verdict: "failed" });
  expect(JSON.stringify(result)).toMatch(/the worker of c1 failed: TypeError: .*wrong\.mjs:1/);
});

test("reports the last error of a worker that never acquires a lock", async () => {
  const module = moduleOf("refused", "export default async () => { throw new Error('WRONGPASS'); };");
  const [result] = await run([{ ...EMPTIED, work: { module } }], { simulated: true });
  expect(JSON.stringify(result)).toContain(
    "took no lock on the servers of this scenario; its last error: WRONGPASS",
  );
});

test("runs a scenario against an external lock through its adapter", async () => {
  const adapter = fileURLToPath(new URL("../../docs/adapters/adapter.mjs", import.meta.url));
  const [result] = await run([
    {
      ...EMPTIED,
      work: { command: [process.execPath, adapter], extend: false, sectionMs: [10, 50] },
      steps: [{ once: { client: 2, has: "acquired" }, fault: { do: "pause", nodes: [3] }, forMs: 200 }],
    },
  ]);
  expect(result).toMatchObject({ verdict: notFailed });
});

test("servers from startNodes can be killed, partitioned and restarted", async () => {
  await using nodes = await startNodes(3);
  await using locker = createLocker({ mode: "quorum", nodes: nodes.urls, ttlMs: 2_000 });
  await locker.init();
  await nodes[1]?.kill();
  expect(nodes.map(({ state }) => state)).toEqual(["up", "dead", "up"]);
  const lease = await locker.acquire("invoice", { waitMs: Infinity });
  await lease.release();
  nodes[0]?.cutOff();
  await expect(locker.acquire("invoice", { waitMs: 100 })).rejects.toThrow();
  nodes[0]?.heal();
  await nodes[1]?.restart();
  const again = await locker.acquire("invoice", { waitMs: Infinity });
  expect(again.fence).toBeGreaterThan(lease.fence);
  await again.release();
});
