/** Random mutants outside the kernel of docs/audit.md are harmless. */
import { spawnSync } from "node:child_process";
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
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
