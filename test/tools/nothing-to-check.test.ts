/** A check that had nothing to check does not pass. */
import { spawnSync } from "node:child_process";
import { cpSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { afterAll, expect, test } from "vitest";

import { makeScratch } from "../../lab/chaos/machine/scratch.ts";

const root = fileURLToPath(new URL("../..", import.meta.url));
const { folder, remove } = makeScratch("nothing");
afterAll(remove);

/** With no program on the PATH. */
function run(program: string, ...args: string[]) {
  const { status, stdout, stderr } = spawnSync(process.execPath, [program, ...args], {
    cwd: root,
    env: { PATH: folder },
    encoding: "utf8",
  });
  return [status, stdout + stderr];
}

const CLI = "build/cli/main.js";
const CHAOS = [CLI, "chaos", "--simulated", "--out", join(folder, "report")] as const;

test.each<[string, [string, ...string[]], number, string]>([
  ["test:kubernetes without its programs", ["build/test/kubernetes/main.js"], 2, "not run"],
  [
    "matrix without a server",
    ["scripts/matrix.mjs"],
    2,
    'no server at "redis-server", "newest-redis-server"',
  ],
  [
    "matrix with a folder without servers",
    ["scripts/matrix.mjs", "--server", "demo"],
    2,
    'no server at "demo"',
  ],
  ["matrix with no version of Node", ["scripts/matrix.mjs", "--node", ""], 2, "--node needs versions"],
  ["matrix with an unknown ioredis", ["scripts/matrix.mjs", "--ioredis", "4"], 2, "--ioredis needs 5, 6"],
  ["projects with an unknown name", ["build/test/projects/main.js", "constructor"], 1, "there is no project"],
  ["sim with no seeds", [CLI, "sim", "--seeds", "0"], 2, "must be a positive integer"],
  ["chaos with an empty filter", [...CHAOS, "--only", ""], 2, "--only is empty"],
  ["chaos with a filter that matches nothing", [...CHAOS, "--only", "xyzzy"], 2, "there is no scenario"],
  ["chaos with no time for a scenario", [...CHAOS, "--minutes", "1e-20"], 1, "no scenario could be judged"],
])("%s fails", (_, command, code, words) => {
  expect(run(...command)).toEqual([code, expect.stringContaining(words)]);
});

test("the check of the manual's examples fails if it finds none", () => {
  const script = join(folder, "scripts", "examples.mjs");
  cpSync(join(root, "scripts", "examples.mjs"), script);
  mkdirSync(join(folder, "docs"));
  writeFileSync(join(folder, "docs", "page.md"), "```ts\n```\n");
  expect(run(script, "--check")).toEqual([1, expect.stringContaining("nothing was compared")]);
});
