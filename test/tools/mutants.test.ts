/** `npm run mutants:kernel` on a tiny project: no test and no delay can crash it or change its verdicts. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { appendFileSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, resolve } from "node:path";

import { expect, onTestFinished, test } from "vitest";

/** Two mutants: the statement is removed, and the comparison negated. */
const SOURCE = "export function isLess(a: number, b: number) { return a < b; }";
const IMPORTS = `import { expect, test } from "vitest"; import { isLess } from "../../../src/clock/less.ts";`;
const FINDER = `test("finder", () => expect(isLess(1, 2)).toBe(true));`;

function project(...tests: string[]): string {
  const folder = mkdtempSync(join(tmpdir(), "holdfast-mutants-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const files = {
    "docs/audit.md": "| `src/clock/` | `less.ts` |",
    "src/clock/less.ts": SOURCE,
    "test/unit/clock/less.test.ts": [IMPORTS, ...tests].join("\n"),
  };
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), text);
  }
  return folder;
}

async function mutate(cwd: string) {
  const program = [resolve("build/test/mutants/kernel.js"), "--verbose", "--jobs", "1"];
  const child = spawn(process.execPath, program, { cwd });
  let output = "";
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (chunk) => (output += String(chunk)));
  const [status] = await once(child, "close");
  return { status, output };
}

test("tests that never end are left out, even if they catch every error", async () => {
  const folder = project(
    `test("retries", async () => { for (;;) await Promise.resolve().then(() => isLess(1, 2)).catch(() => {}); });`,
    `test("ticks", () => new Promise(function tick() { process.nextTick(tick); }));`,
    `test("polls", () => new Promise(() => setInterval(() => {}, 1_000)));`,
    `test("spins", () => { for (;;); });`,
    FINDER,
  );
  const { status, output } = await mutate(folder);
  expect(output).toMatch(/retries: .*too many steps\n.*ticks: .*too many steps\n.*polls: .*never happens\n/);
  expect(output).toMatch(/spins: .*too much CPU time\n[^]* 2 found/);
  expect(status).toBe(0);
});

test("a mutant that only stalls the process is not found, and a sleep takes no real time", async () => {
  const folder = project(`test("is quick", async () => {
    const [wall, monotonic] = [Date.now(), performance.now()];
    if (!isLess(1, 2)) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 100);
    await new Promise((resolve) => setTimeout(resolve, 290_000));
    for (const ms of [Date.now() - wall, performance.now() - monotonic]) expect(ms).toBeCloseTo(290_000, -1);
  });`);
  expect(await mutate(folder)).toEqual({ status: 1, output: expect.stringContaining("2 survived") });
});

test("a mutant whose process is killed has no verdict, and only the same tree continues the run", async () => {
  const folder = project(`test("finder", () => {
    if (isLess(1, 2) === false) process.kill(process.pid, "SIGKILL");
    expect(isLess(1, 2)).toBe(true);
  });`);
  const first = await mutate(folder);
  expect(first.output).toMatch(/^found .* removed[^]*ended with SIGKILL/);
  expect([first.status, first.output.includes("negated")]).toEqual([1, false]);
  expect((await mutate(folder)).output).toContain("continuing a stopped run, which has 1 results");
  appendFileSync(join(folder, "src/clock/less.ts"), "\n");
  expect((await mutate(folder)).output).not.toContain("continuing");
});
