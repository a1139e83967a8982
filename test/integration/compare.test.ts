/** Runs the comparison end to end on its two quickest scenarios, without asserting timings. */
import { execFile, spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

import { afterAll, expect, test } from "vitest";

const script = fileURLToPath(new URL("../../build/benchmarks/chaos/main.js", import.meta.url));
const template = fileURLToPath(new URL("../../docs/adapters/adapter.mjs", import.meta.url));
const LIBRARIES = ["holdfast", "@sesamecare-oss/redlock"];
const folder = mkdtempSync(join(tmpdir(), "holdfast-compare-"));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

test("comparing two libraries in two scenarios writes a table, an HTML page and figures for every run", async () => {
  const [json, html] = [join(folder, "compare.json"), join(folder, "compare.html")];
  const args = [
    "--only",
    "minority-dead,failed-extend",
    "--library",
    LIBRARIES.join(),
    "--repeat",
    "2",
    "--seed",
    "7",
    "--json",
    json,
    "--html",
    html,
  ];
  const { stdout } = await promisify(execFile)(process.execPath, [script, ...args]);
  expect(stdout).toContain("minority-dead: One of three nodes is dead");

  const { scenarios, seeds, environment } = JSON.parse(readFileSync(json, "utf8")) as {
    seeds: number[];
    environment: Record<string, string>;
    scenarios: { scenario: string; libraries: Record<string, Record<string, unknown>[]> }[];
  };
  expect(Object.keys(environment)).toEqual(expect.arrayContaining(["node", "redis", ...LIBRARIES]));
  expect(scenarios.map(({ scenario }) => scenario)).toEqual(["failed-extend", "minority-dead"]);
  const failFast = "@sesamecare-oss/redlock (enableOfflineQueue: false)";
  expect(scenarios.map(({ libraries }) => Object.keys(libraries))).toEqual([
    LIBRARIES,
    [...LIBRARIES, failFast],
  ]);
  expect(seeds).toEqual([7, 8]);
  const figures = { "acquire ms": expect.any(Number) as number, outcome: "acquired" };
  expect(scenarios[1]?.libraries["holdfast"]).toEqual([figures, figures]);
  expect(readFileSync(html, "utf8")).toContain("<svg");
});

interface Compared {
  readonly scenarios: readonly {
    readonly libraries: Record<string, readonly Record<string, unknown>[]>;
    readonly notRun: Record<string, string>;
  }[];
}

async function compareAdapter(command: string): Promise<Compared["scenarios"]> {
  const [json, html] = [join(folder, "adapter.json"), join(folder, "adapter.html")];
  const what = ["--only", "minority-dead,failed-extend", "--adapter", command, "--repeat", "1"];
  // A broken or unjudged adapter exits with 1.
  await promisify(execFile)(process.execPath, [script, ...what, "--json", json, "--html", html]).catch(
    (error: { readonly code: unknown }) => expect(error.code).toBe(1),
  );
  return (JSON.parse(readFileSync(json, "utf8")) as Compared).scenarios;
}

test("the adapter template runs in single-server scenarios and skips quorum scenarios", async () => {
  const [extend, dead] = await compareAdapter(`node ${template}`);
  expect(Object.values(dead?.notRun ?? {})).toEqual(["it uses one server"]);
  const [[figures] = []] = Object.values(extend?.libraries ?? {});
  expect(figures).toHaveProperty("still there");
});

test("the comparison records a crashed adapter as failed, and still finishes", async () => {
  const weak = join(folder, "weak.mjs");
  writeFileSync(weak, WEAK);
  const [, dead] = await compareAdapter(`node ${weak}`);
  expect(dead?.libraries).toEqual({
    weak: [{ outcome: expect.stringContaining("failed: the adapter ended") as string }],
  });
});

/** Supports only one server. */
const WEAK = `
import { createInterface } from "node:readline";
for await (const line of createInterface({ input: process.stdin })) {
  const { id, servers = [] } = JSON.parse(line);
  if (servers.length > 1) process.exit(3);
  const hello = { name: "weak", version: "1", can: ["quorum"] };
  console.log(JSON.stringify({ id, at: performance.now(), ok: true, ...hello }));
}`;

test.each([
  [["--only", "nothing"], '--only: there is no "nothing"'],
  [["--library", "mine"], '--library: there is no "mine"'],
  [["--repeat", "0"], '--repeat must be a whole number above 0, got "0"'],
  [["--seed", "1.5"], '--seed must be a whole number of at least 0, got "1.5"'],
  [["--adapter", "no-such-program"], "--adapter: the adapter"],
  [["--frobnicate"], "--frobnicate"],
])("the comparison rejects %j with an explanation and exit code 2", (args, words) => {
  const { status, stderr } = spawnSync(process.execPath, [script, ...args], { encoding: "utf8" });
  expect(status).toBe(2);
  expect(stderr).toContain(words);
});
