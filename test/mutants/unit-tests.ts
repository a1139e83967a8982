/** Runs the unit tests against a changed copy of the sources. */
import { spawn } from "node:child_process";
import { cpSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { diesWithUs } from "../../src/lab/chaos/machine/mortality.ts";
import { makeScratch } from "../../src/lab/chaos/machine/scratch.ts";
import type { Edit } from "./sandbox.ts";

const NOT_COPIED = new Set([".git", "build", "dist", "node_modules"]);
/** A timeout does not count as found: on a busy machine, correct code is slow, too. */
const PATIENCE_MS = 600_000;
const STORIES = ["attacks", "waiting", "hung", "pace"].map((name) => `test/unit/lab/sim/${name}.test.ts`);

/** The value of HOLDFAST_TESTS for each command, the quicker one first. */
const COMMANDS = { "npm test": "", "npm run test:all": "all" } as const;

export interface Finder {
  /** The path of a test file, without `test/` and `.test.ts`. */
  readonly test: string;
  readonly command: keyof typeof COMMANDS;
}

/** By command and test: whether it passes on unchanged sources. */
const verdicts = new Map<string, Promise<boolean>>();
let unchanged: string | undefined;

export function copyOfSources(): string {
  const { folder } = makeScratch("mutants");
  for (const name of readdirSync("."))
    if (!NOT_COPIED.has(name)) cpSync(name, join(folder, name), { recursive: true });
  symlinkSync(join(process.cwd(), "node_modules"), join(folder, "node_modules"));
  // That test looks for the patterns, so it would "find" every bug.
  rmSync(join(folder, "test", "unit", "mutants.test.ts"));
  return folder;
}

/** The first test that fails: tries `likely`, the tests of the file's folder, the simulated stories, then all. */
export async function finderOf(
  { file, source }: Edit,
  folder: string,
  likely?: string,
): Promise<Finder | undefined> {
  const original = readFileSync(join(folder, file));
  const room = file.replace(/^src(.*\/).*$/, "test/unit$1");
  const groups = [...(likely === undefined ? [] : [[fileOf(likely)]]), [room], STORIES, ["test/"]];
  writeFileSync(join(folder, file), source);
  try {
    for (const command of Object.keys(COMMANDS) as Finder["command"][]) {
      for (const tests of groups) {
        const test = await firstToFail(tests, folder, command);
        if (test !== undefined && (await passesWithoutBug({ test, command }))) return { test, command };
      }
    }
    return undefined;
  } finally {
    writeFileSync(join(folder, file), original);
  }
}

function passesWithoutBug({ test, command }: Finder): Promise<boolean> {
  const known = verdicts.get(command + test);
  if (known !== undefined) return known;
  unchanged ??= copyOfSources();
  const verdict = firstToFail([fileOf(test)], unchanged, command).then((failed) => {
    if (failed !== undefined) console.log(`${test} fails without a bug, too`);
    return failed === undefined;
  });
  verdicts.set(command + test, verdict);
  return verdict;
}

function fileOf(test: string): string {
  return `test/${test}.test.ts`;
}

/** `tests` are path prefixes. */
async function firstToFail(
  tests: readonly string[],
  folder: string,
  command: Finder["command"],
): Promise<string | undefined> {
  const args = ["run", "--project", "unit", "--bail", "1", "--testTimeout", "0", ...tests];
  const output = await outputOf(["node_modules/vitest/vitest.mjs", ...args], folder, COMMANDS[command]);
  return /(?:FAIL|originated in) .*?test\/([\w/-]+)\.test\.ts/.exec(output)?.[1];
}

function outputOf(args: readonly string[], folder: string, extent: string): Promise<string> {
  const [program, programArgs] = diesWithUs(process.execPath, args);
  // A process group: a worker in an endless loop would outlive vitest.
  const child = spawn(program, programArgs, {
    cwd: folder,
    env: { ...process.env, HOLDFAST_TESTS: extent },
    stdio: ["ignore", "pipe", "pipe"],
    detached: true,
  });
  const end = () => child.pid !== undefined && isAlive(child.pid) && process.kill(-child.pid, "SIGKILL");
  process.on("exit", end);
  const timeout = setTimeout(end, PATIENCE_MS);
  let output = "";
  child.stdout.on("data", (chunk) => (output += String(chunk)));
  child.stderr.on("data", (chunk) => (output += String(chunk)));
  return new Promise((resolve, reject) => {
    child.on("error", reject);
    child.on("close", () => {
      clearTimeout(timeout);
      process.off("exit", end);
      resolve(output);
    });
  });
}

function isAlive(group: number): boolean {
  try {
    return process.kill(-group, 0);
  } catch {
    return false;
  }
}
