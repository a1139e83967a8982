/** Looks for a test that finds a seeded bug, by running vitest on a changed copy of the sources. */
import { spawn } from "node:child_process";
import { cpSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { diesWithUs } from "../../src/lab/chaos/machine/mortality.ts";
import { makeScratch } from "../../src/lab/chaos/machine/scratch.ts";
import type { Finder } from "./found-by.ts";
import type { Edit } from "./mutants.ts";

const NOT_COPIED = new Set([".git", "build", "dist", "node_modules", "reports"]);
/** A run that takes longer decides nothing: on a busy machine, correct code is slow, too. */
const PATIENCE_MS = 1_800_000;
const NO_TIMEOUTS = ["--testTimeout", "0", "--hookTimeout", "0"];

/** By file and title: whether the test passes on unchanged sources. */
const verdicts = new Map<string, boolean>();

/** One run at a time, in a copy that is made on first use. */
export class Vitest {
  /** How many runs did not end, or failed in a way that says nothing about the bug. */
  inconclusive = 0;
  #folder: string | undefined;

  /**
   * The first test that fails with the edit, passes without it, and fails with it again: these tests see real time, so a busy machine
   * may fail one once. Without a candidate it tries all tests that need no server. `extent` is the value of HOLDFAST_TESTS.
   */
  async finderOf(edit: Edit, candidate?: Finder, extent = ""): Promise<Finder | undefined> {
    const failed = await this.#firstToFail(candidate, extent, edit);
    if (failed === undefined) return undefined;
    const key = JSON.stringify([failed, extent]);
    const before = this.inconclusive;
    const passes = verdicts.get(key) ?? (await this.#firstToFail(failed, extent)) === undefined;
    if (passes && this.inconclusive === before) {
      verdicts.set(key, true);
      if ((await this.#firstToFail(failed, extent, edit)) !== undefined) return failed;
    }
    console.log(`${failed.file} > ${failed.title ?? ""}: its failure does not depend on the bug`);
    this.inconclusive++;
    return undefined;
  }

  async #firstToFail(tests: Finder | undefined, extent: string, edit?: Edit): Promise<Finder | undefined> {
    const folder = (this.#folder ??= copyOfSources());
    const args = ["run", "--bail", "1", "--maxWorkers", "1", ...NO_TIMEOUTS, ...filterOf(tests)];
    const undo = edit && apply(edit, folder);
    const output = await outputOf(["node_modules/vitest/vitest.mjs", ...args], folder, extent).finally(undo);
    // Some tests have a timeout of their own.
    if (output === undefined || /(?:Test|Hook) timed out in/.test(output)) return void this.inconclusive++;
    const [, file, title] =
      /(?:FAIL|originated in) .*?test\/([\w/-]+)\.test\.ts(?: > (.*))?/.exec(output) ?? [];
    return file === undefined ? undefined : { file, title: title?.split(" > ").at(-1) };
  }
}

function filterOf(tests: Finder | undefined): string[] {
  if (tests === undefined) return ["--project", "unit"];
  const pattern = tests.title?.replaceAll(/[\\^$.*+?()[\]{}|]/g, "\\$&") ?? "";
  return [`test/${tests.file}.test.ts`, `--testNamePattern=${pattern}$`];
}

/** Returns a function that restores the file. */
function apply({ file, source }: Edit, folder: string): () => void {
  const original = readFileSync(join(folder, file));
  writeFileSync(join(folder, file), source);
  return () => writeFileSync(join(folder, file), original);
}

function copyOfSources(): string {
  const { folder } = makeScratch("mutants");
  for (const name of readdirSync("."))
    if (!NOT_COPIED.has(name)) cpSync(name, join(folder, name), { recursive: true });
  symlinkSync(join(process.cwd(), "node_modules"), join(folder, "node_modules"));
  // These tests quote the sources, so they would "find" bugs that change no behaviour.
  for (const name of ["mutants", "kernel-mutants", "kernel"])
    rmSync(join(folder, `test/unit/${name}.test.ts`));
  return folder;
}

/** Undefined if the run does not end. */
function outputOf(args: readonly string[], folder: string, extent: string): Promise<string | undefined> {
  const [program, programArgs] = diesWithUs(process.execPath, args);
  // A process group: a worker in an endless loop would outlive vitest.
  const child = spawn(program, programArgs, {
    cwd: folder,
    env: { ...process.env, HOLDFAST_TESTS: extent, NO_COLOR: "1" },
    stdio: ["ignore", "pipe", "pipe"],
    detached: true,
  });
  const end = () => child.pid !== undefined && isAlive(child.pid) && process.kill(-child.pid, "SIGKILL");
  // Before the copy is removed, in which the run may still write.
  process.prependListener("exit", end);
  const timeout = setTimeout(end, PATIENCE_MS);
  let output = "";
  child.stdout.on("data", (chunk) => (output += String(chunk)));
  child.stderr.on("data", (chunk) => (output += String(chunk)));
  return new Promise((resolve, reject) => {
    child.on("error", reject);
    child.on("close", (status) => {
      clearTimeout(timeout);
      process.off("exit", end);
      resolve(status === null ? undefined : output);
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
