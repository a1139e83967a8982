/** `loadConfig` waits for a pipe on the real clock. */
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, constants, mkdtempSync, openSync, rmSync, writeFileSync, writeSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { describe, expect, onTestFinished, test } from "vitest";

import { loadConfig } from "../../src/options/load-config.ts";
import { refusalOf } from "../harness/config-file.ts";
import { notRun, onWindows } from "../harness/system.ts";

function namedPipe(name: string): string {
  const folder = mkdtempSync(join(tmpdir(), "holdfast-pipe-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const path = join(folder, name);
  execFileSync("mkfifo", [path]);
  return path;
}

describe.skipIf(onWindows)(`on Unix${notRun(onWindows)}`, () => {
  test("rejects a config pipe without a writer", () => {
    expect(refusalOf(namedPipe("unused"))).toMatch(/it is a pipe that no program writes to/);
  });

  test("times out on a config pipe that stays open", () => {
    const pipe = namedPipe("open");
    const writer = openSync(pipe, "r+");
    onTestFinished(() => closeSync(writer));
    writeSync(writer, "{");
    expect(refusalOf(pipe)).toMatch(/it is a pipe that did not end within 4 s/);
  });

  test("rejects a config pipe with endless output", async () => {
    const pipe = namedPipe("endless");
    const script = 'exec 3<>"$0"; echo; exec yes >&3';
    const writer = spawn("sh", ["-c", script, pipe], { stdio: ["ignore", "pipe", "inherit"] });
    onTestFinished(() => void writer.kill());
    await once(writer.stdout, "data");
    expect(refusalOf(pipe)).toMatch(/larger than 64 MiB|did not end/);
  });

  test("waits for a program that takes 5 s to write the config", async () => {
    const pipe = namedPipe("slow");
    const script = `exec 3<>"$0"; echo; sleep 5; echo '{ "mode": "memory" }' >&3`;
    const writer = spawn("sh", ["-c", script, pipe], { stdio: ["ignore", "pipe", "inherit"] });
    onTestFinished(() => void writer.kill());
    // A pipe keeps its data only while it is open.
    const keeper = openSync(pipe, constants.O_RDONLY | constants.O_NONBLOCK);
    onTestFinished(() => closeSync(keeper));
    await once(writer.stdout, "data");
    expect(loadConfig({ file: pipe, env: {} })).toEqual({ mode: "memory" });
  });

  test("reads the config from a pipe that ends, as with <(…)", () => {
    const pipe = namedPipe("ending");
    // A pipe keeps its data only while it is open.
    const keeper = openSync(pipe, constants.O_RDONLY | constants.O_NONBLOCK);
    onTestFinished(() => closeSync(keeper));
    writeFileSync(pipe, '{ "mode": "memory" }');
    expect(loadConfig({ file: pipe, env: {} })).toEqual({ mode: "memory" });
  });
});
