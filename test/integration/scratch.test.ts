/** Nothing stays in the system's temporary folder, however a run ends. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, globSync, mkdirSync, mkdtempSync, readdirSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { expect, test } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { makeScratch } from "../../lab/chaos/machine/scratch.ts";
import { afterEachTest } from "../harness/clean-up.ts";

const cleanUp = afterEachTest();
const root = fileURLToPath(new URL("../..", import.meta.url));

/** Starts a process with its own temporary folder and process group. */
function started(args: readonly string[]): {
  readonly child: ChildProcess;
  readonly folder: string;
  out: string;
} {
  const folder = mkdtempSync(join(tmpdir(), "system-"));
  const child = spawn(process.execPath, args, {
    cwd: root,
    // A nested vitest must not inherit this run's choice of tests.
    env: { ...process.env, TMPDIR: folder, HOLDFAST_TESTS: "" },
    stdio: ["pipe", "pipe", "ignore"],
    detached: true,
  });
  const run = { child, folder, out: "" };
  child.stdout?.on("data", (bytes: Buffer) => (run.out += bytes.toString()));
  cleanUp(() => child.kill("SIGKILL"));
  return run;
}

function program(): ReturnType<typeof started> {
  return started([join(root, "build", "test", "harness", "scratch-user.js")]);
}

const isEmpty = (folder: string) => (): boolean => readdirSync(folder).length === 0;

test.for([
  ["a normal exit", ({ stdin }: ChildProcess): unknown => stdin?.write("end\n")],
  ["an uncaught error", ({ stdin }: ChildProcess): unknown => stdin?.write("throw\n")],
  ["SIGINT", (child: ChildProcess): unknown => child.kill("SIGINT")],
  ["SIGTERM", (child: ChildProcess): unknown => child.kill("SIGTERM")],
  ["SIGKILL", (child: ChildProcess): unknown => child.kill("SIGKILL")],
  ["SIGKILL to its process group", ({ pid = 0 }: ChildProcess): unknown => process.kill(-pid, "SIGKILL")],
] as const)("a program with test servers leaves no temp folder after %s", async ([, end]) => {
  const run = program();
  await waitFor(() => run.out.includes("up"), { what: "it has its folders" });
  expect(readdirSync(run.folder)).toHaveLength(1);
  const gone = once(run.child, "exit");
  end(run.child);
  await gone;
  await waitFor(isEmpty(run.folder), { what: "nothing is left" });
});

test("the next run removes the temp folder of a dead run, but keeps those of live runs", async () => {
  const [dead, living] = [program(), program()];
  for (const run of [dead, living])
    await waitFor(() => run.out.includes("up"), { what: "they have their folders" });
  const [left = ""] = readdirSync(dead.folder);
  const [kept = ""] = readdirSync(living.folder);
  const gone = once(dead.child, "exit");
  dead.child.kill("SIGKILL");
  await gone;
  await waitFor(isEmpty(dead.folder), { what: "its watcher has done its work" });
  // Recreates what would be left if the watcher had died too.
  const system = mkdtempSync(join(tmpdir(), "system-"));
  for (const name of [left, kept]) mkdirSync(join(system, name, "redis-x"), { recursive: true });
  writeFileSync(join(system, left, "redis-x", "data"), "x");
  mkdirSync(join(system, "holdfast-run-of-another-user-1-x"));
  const next = spawn(process.execPath, [join(root, "build", "test", "harness", "scratch-user.js")], {
    env: { ...process.env, TMPDIR: system },
    stdio: ["pipe", "ignore", "ignore"],
  });
  cleanUp(() => next.kill("SIGKILL"));
  await waitFor(() => !existsSync(join(system, left)), { what: "it was swept" });
  expect(readdirSync(system)).toEqual(expect.arrayContaining([kept, "holdfast-run-of-another-user-1-x"]));
});

test("removing the last scratch folder also removes the run's parent folder", () => {
  const [one, two] = [makeScratch("one"), makeScratch("two")];
  const parent = join(one.folder, "..");
  one.remove();
  one.remove();
  expect([existsSync(one.folder), existsSync(two.folder)]).toEqual([false, true]);
  two.remove();
  expect(existsSync(parent)).toBe(false);
  const three = makeScratch("three");
  expect(existsSync(three.folder)).toBe(true);
  three.remove();
});

test.for(["SIGKILL", "SIGTERM", undefined] as const)(
  "a vitest run leaves no temp folder when it ends (signal: %s)",
  async (signal) => {
    const vitest = join(root, "node_modules", "vitest", "vitest.mjs");
    const run = started([vitest, "run", "--project", "unit", "test/unit/clock/system-clock.test.ts"]);
    const gone = once(run.child, "exit");
    // This folder is made once the watcher runs.
    const isUnderWay = (): boolean => globSync("holdfast-run-*/tests-*", { cwd: run.folder }).length > 0;
    // A short run may finish before the first poll.
    const isOver = (): boolean => signal === undefined && run.child.exitCode !== null;
    await waitFor(() => isUnderWay() || isOver(), { what: "it has begun" });
    if (signal !== undefined) run.child.kill(signal);
    await gone;
    if (signal === undefined) expect(run.child.exitCode, run.out).toBe(0);
    await waitFor(isEmpty(run.folder), { what: "nothing is left" });
  },
);
