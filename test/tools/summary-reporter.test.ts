/** The release check calls a run incomplete only if its summary says "not run". */
import { execFile } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { promisify } from "node:util";

import { expect, onTestFinished, test } from "vitest";

const SKIPPED = `
describe.skip("in containers (not run: no engine)", () => test("a kill", () => {}));
test("a template", ({ skip }) => skip("not run: no php"));
test("a scenario", ({ skip }) => skip("not judged: this machine stalled"));
`;

test("the summary names a missing tool, whether a test's name or its skip gives it", async () => {
  const cwd = mkdtempSync(join(tmpdir(), "holdfast-reporter-"));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  writeFileSync(join(cwd, "skipped.test.mjs"), SKIPPED);
  const reporter = `--reporter=${resolve("scripts/summary-reporter.mjs")}`;
  const args = [resolve("node_modules/vitest/vitest.mjs"), "run", "--globals", reporter];
  const { stdout } = await promisify(execFile)(process.execPath, args, { cwd });
  expect(stdout.match(/.*not run.*/g)).toEqual(["in containers (not run: no engine)", "not run: no php"]);
}, 60_000);
