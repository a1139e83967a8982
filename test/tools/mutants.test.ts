/** `npm run mutants` on a tiny project: it tells found mutants from survivors, and no test and no delay can crash it or change its verdicts. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, resolve } from "node:path";

import { expect, onTestFinished, test } from "vitest";

import { EQUIVALENT } from "../mutants/equivalent.ts";
import { UNSAFE } from "../mutants/unsafe.ts";

/** Two mutants: the statement is removed, and the comparison negated. */
const SOURCE = "export function isLess(a: number, b: number) { return a < b; }";
const IN_KERNEL = "/**\n * Kernel: S1.\n */\n";
const IMPORTS = `import { expect, test } from "vitest"; import { isLess } from "../../../src/clock/less.ts";`;
const FINDER = `test("finder", () => expect(isLess(1, 2)).toBe(true));`;

function project(...tests: string[]): Record<string, string> {
  return {
    "src/clock/less.ts": IN_KERNEL + SOURCE,
    "test/unit/clock/less.test.ts": [IMPORTS, ...tests].join("\n"),
    "test/scripted/safety/none.test.ts": "",
  };
}

async function mutate(files: Record<string, string>, args = "--ask kernel --only src") {
  const cwd = mkdtempSync(join(tmpdir(), "holdfast-mutants-"));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(cwd, path)), { recursive: true });
    writeFileSync(join(cwd, path), text);
  }
  const program = [resolve("build/test/mutants/main.js"), "--verbose", "--jobs", "1", ...args.split(" ")];
  const child = spawn(process.execPath, program, { cwd });
  let output = "";
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (chunk) => (output += String(chunk)));
  const [status] = await once(child, "close");
  return { status, output };
}

/** One function, and a script that fails with this message unless it returns true. */
function scripted(
  header: string,
  name: string,
  message: string,
  title = "story",
  folder = "scripted/safety",
): Record<string, string> {
  return {
    "src/rule.ts": `${header}export function ${name}() { return true; }`,
    [`test/${folder}/rule.test.ts`]: `import { expect, test } from "vitest"; import { ${name} } from "../../../src/rule.ts";
      test("${title}, which fails first", () => expect(${name}()).toBe(true));
      test("${title}", () => expect(${name}(), "${message}").toBe(true));`,
  };
}

test("a test that asserts the result finds the mutants, and one that only calls the function doesn't", async () => {
  expect(await mutate(project(FINDER))).toEqual({ status: 0, output: expect.stringContaining("2 of 2") });
  expect(await mutate(project(`test("calls", () => isLess(1, 2));`))).toEqual({
    status: 1,
    output: expect.stringContaining("isLess: 2 survived"),
  });
});

test("a function that is listed with equivalent mutants fails the run if it has none", async () => {
  const [name = ""] = Object.keys(EQUIVALENT).filter((owner) => !owner.includes("."));
  expect(
    await mutate({ ...project(FINDER), ...scripted(IN_KERNEL, name, "", "story", "kernel/table") }),
  ).toEqual({
    status: 1,
    output: expect.stringContaining(`${name}: 0 survived`),
  });
});

test("--recount fails if a later test finds a mutant that is counted as equivalent", async () => {
  const [name = ""] = Object.keys(EQUIVALENT).filter(
    (owner) => !owner.includes(".") && EQUIVALENT[owner]?.reduce((sum, [count]) => sum + count, 0) === 1,
  );
  const files = {
    ...scripted(IN_KERNEL, name, "", "story", "kernel/table"),
    "test/kernel/rule.test.ts": `import { expect, test } from "vitest"; import { ${name} } from "../../src/rule.ts";
      test("finds one of two", () => expect(${name}()).toBeDefined());`,
  };
  expect(await mutate(files)).toEqual({ status: 0, output: expect.stringContaining(`${name}: 1 survived`) });
  expect(await mutate(files, "--ask kernel --only src --recount")).toEqual({
    status: 1,
    output: expect.stringContaining(`${name}: 0 survived`),
  });
});

test("an unsafe kind of bug is shown only by a script that reports a broken promise", async () => {
  const [name = ""] = Object.keys(UNSAFE).filter((owner) => !owner.includes("."));
  const ask = (message: string) =>
    mutate(scripted(IN_KERNEL, name, message, UNSAFE[name]?.[1]), "--ask unsafe --only src");
  expect(await ask("S1: two holders")).toEqual({
    status: 0,
    output: expect.stringContaining("1 of 1 kinds"),
  });
  expect(await ask("no lease")).toEqual({ status: 1, output: expect.stringContaining("0 of 1 kinds") });
});

test("a file that decides safety fails the run if its header doesn't put it in the kernel", async () => {
  const ask = (message: string) => mutate(scripted("", "decides", message), "--ask outside");
  expect(await ask("S2: a smaller fence")).toEqual({
    status: 1,
    output: expect.stringMatching(/unsafe outside the kernel.* src\/rule\.ts/),
  });
  expect(await ask("no lease")).toEqual({
    status: 0,
    output: expect.stringContaining("2 of 2 mutants keep"),
  });
});

test("a run without a mutant doesn't pass", async () => {
  expect(await mutate(project(FINDER), "--only nothing")).toMatchObject({ status: 2 });
});

test("tests that never end are left out, even if they catch every error", async () => {
  const files = project(
    `test("retries", async () => { for (;;) await Promise.resolve().then(() => isLess(1, 2)).catch(() => {}); });`,
    `test("ticks", () => new Promise(function tick() { process.nextTick(tick); }));`,
    `test("polls", () => new Promise(() => setInterval(() => {}, 1_000)));`,
    `test("spins", () => { for (;;); });`,
    FINDER,
  );
  const { status, output } = await mutate(files);
  expect(output).toMatch(/retries: .*too many steps\n.*ticks: .*too many steps\n.*polls: .*never happens\n/);
  expect(output).toMatch(/spins: .*too much CPU time\n[^]* 2 of 2 mutants/);
  expect(status).toBe(0);
});

test("a mutant that only stalls the process is not found, and a sleep takes no real time", async () => {
  const files = project(`test("is quick", async () => {
    const [wall, monotonic] = [Date.now(), performance.now()];
    if (!isLess(1, 2)) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 100);
    await new Promise((resolve) => setTimeout(resolve, 290_000));
    for (const ms of [Date.now() - wall, performance.now() - monotonic]) expect(ms).toBeCloseTo(290_000, -1);
  });`);
  expect(await mutate(files)).toEqual({ status: 1, output: expect.stringContaining("2 survived") });
});

test("a mutant whose process is killed has no verdict", async () => {
  const files = project(`test("finder", () => {
    if (isLess(1, 2) === false) process.kill(process.pid, "SIGKILL");
    expect(isLess(1, 2)).toBe(true);
  });`);
  const first = await mutate(files);
  expect(first.output).toContain("ended with SIGKILL");
  expect([first.status, first.output.includes("survived of")]).toEqual([1, false]);
});
