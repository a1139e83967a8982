/** `loadConfig` reads a pipe, as from `<(…)`. */
import { execFileSync, spawn } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { expect, onTestFinished, test } from "vitest";

import { loadConfig } from "../../src/index.ts";
import { notRun, onWindows } from "../harness/system.ts";

test.skipIf(onWindows)(`waits for the program that writes the config${notRun(onWindows)}`, () => {
  const folder = mkdtempSync(join(tmpdir(), "holdfast-pipe-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const pipe = join(folder, "config");
  execFileSync("mkfifo", [pipe]);
  spawn("sh", ["-c", `{ echo '{ "mode":'; sleep 1; echo '"memory" }'; } >"$0"`, pipe], { stdio: "ignore" });
  expect(loadConfig({ file: pipe, env: {} })).toEqual({ mode: "memory" });
});
