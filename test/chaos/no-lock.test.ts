/** What `holdfast chaos -- COMMAND` shows of a program that gets no lock, and which alarms it must not raise. */
import { afterAll, expect, test } from "vitest";

import { chaos, LOCKER, project, removeProjects } from "./project.ts";

afterAll(removeProjects);

const STRICT = '--fail-if "warnings > 0"';
const FILES = 'import { appendFileSync } from "node:fs";';
const CHECK = `import { existsSync, readFileSync } from "node:fs";
  export default () => !existsSync("wrong") || readFileSync("wrong", "utf8");`;

/** The built-in scenario without its least times. */
const SHORT = JSON.stringify([
  {
    name: "short",
    title: "No call gets a lock.",
    steps: [
      {
        once: { holds: "any client" },
        fault: { do: "take the keys", nodes: [1] },
        untilFailure: { withinMs: 60_000 },
      },
      {
        once: { holds: "any client" },
        fault: { do: "refuse connections", nodes: [1] },
        untilFailure: { withinMs: 20_000, otherwise: { do: "forbid writes", nodes: [1] } },
      },
    ],
    expect: {},
  },
]);

function run(app: string, args: string) {
  const folder = project({ "app.js": `${FILES}\n${app}`, "check.mjs": CHECK, "short.json": SHORT });
  return chaos(folder, `${args} --env REDIS_URL={redis} --check ./check.mjs -- node app.js`);
}

const failsOpen = (options: string, code: string) => `${LOCKER}
  for (;; await sleep(50))
    await locker.using("a", ${options}, () => sleep(20)).catch(({ code }) => code === "${code}" && appendFileSync("wrong", "unlocked"));`;

test.concurrent(
  "no-lock outlasts the default wait, and a sound program with options of its own gets no warning",
  async () => {
    const app = `import { createLocker, loadConfig } from "holdfast";
    import { setTimeout as sleep } from "node:timers/promises";
    const observer = ({ type }) => type === "mixed-options" && appendFileSync("wrong", type);
    const locker = createLocker({ ...loadConfig(), restartGuard: "strict", quarantineTtlMs: 2_000, observer });
    for (;; await sleep(50)) await locker.using("a", () => sleep(20)).catch(() => {});`;
    const { code, said } = await run(app, `--only no-lock ${STRICT}`);
    expect([code, said]).toEqual([
      0,
      expect.stringMatching(
        /Passed: no key had two holders 1 passed, 0 failed the program had to handle a call that failed on a held key(,| and) a call that failed in an outage/,
      ),
    ]);
  },
);

test.concurrent.for([
  ["after a refusal", failsOpen("{ waitMs: 2_000 }", "ACQUIRE_TIMEOUT")],
  ["in an outage, despite an endless wait", failsOpen("{ waitMs: Infinity }", "QUORUM_UNREACHABLE")],
  [
    "when another library gives up",
    `import { Redis } from "ioredis";
    import Redlock from "redlock";
    import { setTimeout as sleep } from "node:timers/promises";
    const lock = new Redlock([new Redis(process.env.REDIS_URL, { retryStrategy: () => 100 }).on("error", () => {})]);
    for (;; await sleep(50)) {
      const held = await lock.acquire(["a"], 2_000, { retryCount: 15 }).catch(() => appendFileSync("wrong", "unlocked"));
      await sleep(20);
      await held?.release().catch(() => {});
    }`,
  ],
] as const)("the check finds a program that works without its lock %s", async ([, app]) => {
  const { code, said } = await run(app, "--scenarios short.json");
  expect([code, said]).toEqual([1, expect.stringContaining("failed: unlocked")]);
  expect(said).toMatch(/FAILED: .* likely remedy for short: .*worked without the lock/);
});

const leader = (condition: string) =>
  `${LOCKER}\nawait locker.lead("a", async ({ signal }) => { while (${condition}) await sleep(20); });`;

test.concurrent.for([
  ["ignores", "true", 1, /FAILED: .*beyond the limit "warnings > 0": .* ignores its signal/],
  ["obeys", "!signal.aborted", 0, /the program had to handle .*a lost lease/],
] as const)(
  "the limit on warnings judges a leader that %s its signal",
  async ([, condition, exit, words]) => {
    const { code, said } = await run(leader(condition), `--only holder-cut-off ${STRICT}`);
    expect([code, said]).toEqual([exit, expect.stringMatching(words)]);
  },
);

test.concurrent("a synchronous section with an unawaited metric passes by its check", async () => {
  const app = `${LOCKER}\nfor (;; await sleep(20)) await locker.using("a", () => void sleep(10)).catch(() => {});`;
  const { code, said } = await run(app, "--only holder-cut-off");
  expect([code, said]).toEqual([0, expect.stringContaining("start it after the function")]);
});

test.concurrent("a release with the server's newest command for it gives no second holder", async () => {
  const app = `import { Redis } from "ioredis";
    import { setTimeout as sleep } from "node:timers/promises";
    const redis = new Redis(process.env.REDIS_URL).on("error", () => {});
    const [delex, delifeq] = await redis.call("COMMAND", "INFO", "delex", "delifeq");
    const release = (token) => delex ? ["DELEX", "a", "IFEQ", token] : delifeq ? ["DELIFEQ", "a", token] : ["GETDEL", "a"];
    for (;; await sleep(50 * Math.random())) {
      const token = crypto.randomUUID();
      if (await redis.set("a", token, "NX", "PX", 3_000).catch(() => {})) await sleep(20), await redis.call(...release(token)).catch(() => {});
    }`;
  const { code, said } = await run(app, "--only holder-cut-off");
  expect([code, said]).toEqual([0, expect.stringContaining("Passed: no key had two holders")]);
  expect(said).not.toMatch(/(?<!no key had )two holders/);
});
