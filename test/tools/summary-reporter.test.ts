/** The release check calls a run incomplete only if its summary says "not run". */
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";

import { expect, onTestFinished, test } from "vitest";

const SKIPPED = `
describe.skip("in containers (not run: no engine)", () => test("a kill", () => {}));
test("a template", ({ skip }) => skip("not run: no php"));
test("a scenario", ({ skip }) => skip("not judged: this machine stalled"));
`;

function vitestOn(tests: string, ...filters: string[]) {
  const cwd = mkdtempSync(join(tmpdir(), "holdfast-reporter-"));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  writeFileSync(join(cwd, "some.test.mjs"), `${tests}\ntest("a lock", () => {});`);
  const reporter = `--reporter=${resolve("scripts/summary-reporter.mjs")}`;
  const args = [resolve("node_modules/vitest/vitest.mjs"), "run", "--globals", reporter, ...filters];
  return spawnSync(process.execPath, args, { cwd, encoding: "utf8" });
}

test("the summary names a missing tool, whether a test's name or its skip gives it", () => {
  const { status, stdout } = vitestOn(SKIPPED);
  expect(stdout.match(/.*not run.*/g)).toEqual(["in containers (not run: no engine)", "not run: no php"]);
  expect(status).toBe(0);
});

test("a run fails if its filter matches no test", () => {
  const { status, stdout } = vitestOn("", "-t", "xyzzy");
  expect([status, stdout]).toEqual([1, expect.stringContaining("0 passed, 0 failed, 1 skipped")]);
});
