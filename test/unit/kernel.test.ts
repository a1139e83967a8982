/** Lint enforces the kernel boundary of docs/audit.md, and random mutants outside it are harmless. */
import { spawnSync } from "node:child_process";
import { appendFileSync, cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";

import { expect, onTestFinished, test } from "vitest";

import { extent } from "../harness/extent.ts";

function run(cwd: string, program: string, ...args: string[]) {
  const { status, stdout, stderr } = spawnSync(process.execPath, [resolve(program), ...args], {
    cwd,
    encoding: "utf8",
  });
  return { status, output: stdout + stderr };
}

const lint = (folder: string) => run(folder, "scripts/import-directions.mjs", ".");
const mutate = (folder: string, args: string) =>
  run(folder, "build/test/mutants/random.js", ...args.split(" "));

/** Minutes of processor time, which a busy machine multiplies. The timeout only catches a hang. */
const COMPUTING = { timeout: 1_800_000 };

function copy(): string {
  const folder = mkdtempSync(join(tmpdir(), "holdfast-kernel-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  for (const path of ["src", "test/mutants", "docs/audit.md"])
    cpSync(path, join(folder, path), { recursive: true });
  return folder;
}

test("the kernel imports only itself", () => {
  expect(lint(".")).toEqual({ status: 0, output: expect.stringContaining("kernel: imports only itself") });
});

test("lint rejects an import or include from outside, and a missing file", () => {
  const folder = copy();
  appendFileSync(join(folder, "src/protocol/attempt.ts"), 'import type { Events } from "../events.ts";\n');
  appendFileSync(join(folder, "src/node/lua/vote.lua"), "-- include spent.lua\n");
  rmSync(join(folder, "src/assert.ts"));
  const { status, output } = lint(folder);
  expect(status).toBe(1);
  for (const text of ['events.ts": it is outside', 'spent.lua": it is outside', "not exist"])
    expect(output).toContain(text);
});

test(
  "the runs that find a sample of seeded bugs in the kernel find no unsafe mutant outside it",
  COMPUTING,
  () => {
    const count = extent(4, 24);
    const { status, output } = mutate(".", `--seeded ${count} --outside ${count}`);
    expect(output).toMatch(new RegExp(`seeded: ${count} of \\d+ tried: .* 0 missed`));
    expect(output).toMatch(new RegExp(`outside: ${count} of \\d+ tried: 0 unsafe`));
    expect(status).toBe(0);
  },
);

test("the same runs expose a file that is missing from the kernel", COMPUTING, () => {
  const folder = copy();
  const page = join(folder, "docs/audit.md");
  writeFileSync(page, readFileSync(page, "utf8").replace("`lock-keys.ts`", ""));
  const lines = readFileSync("src/lease/lock-keys.ts", "utf8").split("\n");
  const line = lines.findIndex((text) => text.includes("shared === true")) + 1;
  const { status, output } = mutate(folder, `--only lock-keys.ts:${line}:`);
  expect(output).toMatch(/unsafe src\/lease\/lock-keys\.ts.* S[123]/);
  expect(status).toBe(1);
});
