/** Runs the comparison end to end on its two quickest scenarios, without asserting timings. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { afterAll, expect, test } from "vitest";

import type { ScenarioRecord } from "../../lab/chaos/results/record.ts";
import { runCli } from "../harness/cli.ts";

const template = fileURLToPath(new URL("../../docs/adapters/adapter.mjs", import.meta.url));
const folder = mkdtempSync(join(tmpdir(), "holdfast-compare-"));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

async function compare(locks: readonly string[], ...args: string[]) {
  const only = [...locks, "minority-dead", "failed-extend"].join();
  const { code, out } = await runCli([
    "chaos",
    "--compare",
    "--only",
    only,
    "--json",
    "--out",
    folder,
    ...args,
  ]);
  const { scenarios, environment } = JSON.parse(out) as { scenarios: ScenarioRecord[]; environment: object };
  const under = (script: string) =>
    scenarios.filter(({ name }) => name.endsWith(script)).sort((a, b) => (a.name < b.name ? -1 : 1));
  return { code, environment, dead: under("minority-dead"), extend: under("failed-extend") };
}

test("comparing libraries writes a page, and figures for every run", async () => {
  const { environment, dead, extend } = await compare([
    "holdfast",
    "holdfast single",
    "@sesamecare-oss/redlock",
  ]);
  expect(Object.keys(environment)).toEqual(expect.arrayContaining(["node", "redis", "holdfast"]));
  expect(extend).toHaveLength(3);
  expect(dead).toMatchObject([
    { name: expect.stringContaining("(enableOfflineQueue: false)") as string },
    { name: expect.stringContaining("@sesamecare-oss/redlock") as string },
    { name: "holdfast single under minority-dead", verdict: "not run" },
    { measured: { "acquire ms": expect.any(Number) as number, outcome: "acquired" } },
  ]);
  expect(readFileSync(join(folder, "report.html"), "utf8")).toContain("<svg");
});

test("the adapter template runs in single-server scenarios and skips quorum scenarios", async () => {
  const { dead, extend } = await compare([], "--adapter", `node ${template}`);
  expect(dead[0]?.reasons).toEqual(["it uses one server"]);
  expect(extend[0]?.measured).toHaveProperty("still there");
});

test("the comparison records a crashed adapter as failed, and still finishes", async () => {
  const weak = join(folder, "weak.mjs");
  writeFileSync(weak, WEAK);
  const { code, dead } = await compare([], "--adapter", `node ${weak}`);
  expect([code, dead[0]?.measured]).toEqual([
    1,
    { outcome: expect.stringContaining("failed: the adapter ended") as string },
  ]);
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
