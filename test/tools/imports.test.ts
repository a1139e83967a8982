/** `npm run lint` finds imports that form a cycle, or cross a layer or the kernel's border. */
import { spawnSync } from "node:child_process";
import { appendFileSync, cpSync, mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, resolve } from "node:path";

import { expect, onTestFinished, test } from "vitest";

const DEPCRUISE = ["node_modules/.bin/depcruise", "src", "lab", "test", "--output-type", "err"];

const IN_KERNEL = "/**\n * Kernel: one holder depends on this file.\n */\n";
/** A small tree that keeps every rule. */
const SOURCES = {
  "errors.ts": "export type Failure = 1;",
  "quorum/attempt.ts": `${IN_KERNEL}import "./tally.ts";`,
  "quorum/tally.ts": IN_KERNEL,
  "quorum/contract.ts": "export type Contract = 1;",
  "observe/log.ts": "export type Log = 1;",
  "redis/link.ts": 'import "../errors.ts";',
  "locker/locker.ts": 'import type { Contract } from "../quorum/contract.ts";',
  "index.ts": 'import "./locker/locker.ts";',
  "for-lab.ts": 'import "./locker/locker.ts";',
  "lab/sim/network.ts": 'import "../../src/for-lab.ts";',
  "test/scripted/lease.test.ts": 'import "../../src/index.ts";',
  "test/unit/tally.test.ts": 'import "../../src/quorum/tally.ts";',
  "lab/chaos/run.ts": 'import "../sim/network.ts";',
};

/** A repository with the real rules, the sources above, and these lines added to them. */
function repository(added: Readonly<Record<string, string>> = {}): string {
  const folder = mkdtempSync(join(tmpdir(), "holdfast-imports-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  for (const file of [
    ".dependency-cruiser.mjs",
    "scripts/entries.mjs",
    "scripts/kernel.mjs",
    "scripts/sources.mjs",
  ])
    cpSync(file, join(folder, file));
  for (const [name, line] of [...Object.entries(SOURCES), ...Object.entries(added)]) {
    const file = join(folder, /^(?:lab|test)\//.test(name) ? "" : "src", name);
    mkdirSync(dirname(file), { recursive: true });
    appendFileSync(file, `${line}\n`);
  }
  return folder;
}

function run(cwd: string, [program = "", ...args]: readonly string[]) {
  const { status, stdout, stderr } = spawnSync(process.execPath, [resolve(program), ...args], {
    cwd,
    env: { ...process.env, NO_COLOR: "1", FORCE_COLOR: undefined },
    encoding: "utf8",
  });
  return { hasFailed: status !== 0, output: stdout + stderr };
}

test("accepts imports from lower layers and within the kernel", () => {
  const folder = repository();
  expect(run(folder, DEPCRUISE)).toMatchObject({ hasFailed: false });
});

test("reports each forbidden import with its rule", () => {
  const folder = repository({
    "errors.ts": 'await import("./locker/locker.ts");',
    "redis/link.ts": 'export * from "../quorum/tally.ts";',
    "lab/sim/network.ts": 'import "../demo/show.ts";',
    "lab/demo/show.ts": "",
    "lab/history/a.ts": 'import type { B } from "./b.ts"; export type A = B[];',
    "lab/history/b.ts": 'import type { A } from "./a.ts"; export type B = A[];',
    "quorum/attempt.ts": 'import type { Log } from "../observe/log.ts";',
    "quorum/tally.ts": 'import "./missing.ts";',
    "locker/locker.ts": 'import "../../scripts/kernel.mjs";',
    "lab/chaos/run.ts": 'import "../../src/locker/locker.ts";',
    "test/scripted/lease.test.ts": 'import "../../src/for-lab.ts"; import "../unit/tally.test.ts";',
    "extras/new.ts": 'import "../errors.ts";',
  });
  const { hasFailed, output } = run(folder, DEPCRUISE);
  expect(hasFailed).toBe(true);
  expect([...output.matchAll(/^ *error (.*)$/gm)].map(([, violation = ""]) => violation).sort()).toEqual([
    "black-box: test/scripted/lease.test.ts → src/for-lab.ts",
    "black-box: test/scripted/lease.test.ts → test/unit/tally.test.ts",
    "cycle: lab/history/a.ts → ",
    "entry-lab: lab/chaos/run.ts → src/locker/locker.ts",
    "kernel: src/quorum/attempt.ts → src/observe/log.ts",
    "layers: lab/sim/network.ts → lab/demo/show.ts",
    "layers: src/errors.ts → src/locker/locker.ts",
    "layers: src/redis/link.ts → src/quorum/tally.ts",
    "no-layer: src/extras/new.ts → src/errors.ts",
    "outside-src: src/locker/locker.ts → scripts/kernel.mjs",
    "unresolved: src/quorum/tally.ts → ./missing.ts",
  ]);
});
