/** A config path that leads to something other than a config file gets a short, typed error. */
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import {
  closeSync,
  constants,
  mkdtempSync,
  openSync,
  rmSync,
  truncateSync,
  writeFileSync,
  writeSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { gzipSync } from "node:zlib";

import { afterAll, describe, expect, onTestFinished, test } from "vitest";

import { ConfigError, loadConfig } from "../../../src/index.ts";

const folder = mkdtempSync(join(tmpdir(), "holdfast-absurd-"));
afterAll(() => rmSync(folder, { recursive: true }));

function saved(bytes: string | Uint8Array): string {
  const path = join(folder, "holdfast.json");
  writeFileSync(path, bytes);
  return path;
}

function refusalOf(file: string): string {
  try {
    loadConfig({ file, env: {} });
  } catch (error) {
    expect(error).toBeInstanceOf(ConfigError);
    return (error as ConfigError).message;
  }
  throw new Error("the file was accepted");
}

const MANY = 200_000;

test.each<[string, string | Uint8Array, RegExp]>([
  ["deep lists", `{ "retry": ${"[".repeat(MANY)}${"]".repeat(MANY)} }`, /nested more than 32 levels/],
  ["deep objects", `{ "nodes": [${'{"a":'.repeat(5_000)}1${"}".repeat(5_000)}] }`, /nested more than 32/],
  ["lists that never close", "[".repeat(MANY), /column 200001: .* the file ends/],
  ["a slip after many lines", `[${"1,\n".repeat(MANY)}?]`, /line 200001, column 1/],
  ["a huge name", `{ "mode": "memory", "${"a".repeat(MANY)}": 1 }`, /unknown option a text of 200000/],
  ["a value of nothing but quotes", `{ "mode": "${"'".repeat(30_000)}" }`, /mode must be one of/],
  ["a huge address", `{ "nodes": ["a${" ".repeat(MANY)}b"] }`, /an address .* at most 32768 characters/],
  ["an archive", gzipSync("{}"), /it is binary/],
  ["zeros", new Uint8Array(1_000), /it is binary/],
])("a file with %s", (_, content, expected) => {
  const message = refusalOf(saved(content));
  expect(message).toMatch(expected);
  expect(message.length).toBeLessThan(1_000);
});

test("a file may have 1 MiB, and no more", () => {
  const file = saved('{ "mode": "memory" }'.padEnd(2 ** 20));
  expect(loadConfig({ file, env: {} })).toEqual({ mode: "memory" });
  truncateSync(file, 2 ** 33);
  expect(refusalOf(file)).toMatch(/it is larger than 1 MiB/);
});

test("a folder", () => {
  expect(refusalOf(folder)).toMatch(/it is a folder/);
});

describe.skipIf(process.platform === "win32")("on Unix", () => {
  function namedPipe(name: string): string {
    const path = join(folder, name);
    execFileSync("mkfifo", [path]);
    return path;
  }

  test("a device", () => {
    expect(refusalOf("/dev/zero")).toMatch(/it is a device/);
  });

  test("a pipe without a writer", () => {
    expect(refusalOf(namedPipe("unused"))).toMatch(/it is a pipe that no program writes to/);
  });

  test("a pipe that stays open", () => {
    const pipe = namedPipe("open");
    const writer = openSync(pipe, "r+");
    onTestFinished(() => closeSync(writer));
    writeSync(writer, "{");
    expect(refusalOf(pipe)).toMatch(/it is a pipe that did not end within 4 s/);
  });

  test("a pipe without an end", async () => {
    const pipe = namedPipe("endless");
    const script = 'exec 3<>"$0"; echo; exec yes >&3';
    const writer = spawn("sh", ["-c", script, pipe], { stdio: ["ignore", "pipe", "inherit"] });
    onTestFinished(() => void writer.kill());
    await once(writer.stdout, "data");
    expect(refusalOf(pipe)).toMatch(/larger than 1 MiB|did not end/);
  });

  test("a pipe that ends is read, as with <(…)", () => {
    const pipe = namedPipe("ending");
    // A pipe keeps its data only while it is open.
    const keeper = openSync(pipe, constants.O_RDONLY | constants.O_NONBLOCK);
    onTestFinished(() => closeSync(keeper));
    writeFileSync(pipe, '{ "mode": "memory" }');
    expect(loadConfig({ file: pipe, env: {} })).toEqual({ mode: "memory" });
  });
});
