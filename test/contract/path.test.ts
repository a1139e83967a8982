/** How much code an uncontended acquire runs: the least that a reader of the lock must follow. */
import { readFileSync } from "node:fs";
import type { Profiler } from "node:inspector";
import { Session } from "node:inspector/promises";

import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";

import { createLocker } from "../../src/index.ts";
import { controlOf } from "../../src/lease/lease.ts";
import { startServers } from "../harness/fleet.ts";

/** The budget. A change that adds to the path removes as much from it. */
const LINES_MAX = 1_000;
const FUNCTIONS_MAX = 120;

const session = new Session();

beforeAll(async () => {
  session.connect();
  await session.post("Profiler.enable");
  await session.post("Profiler.startPreciseCoverage", { callCount: true, detailed: false });
});
afterAll(() => session.disconnect());

/** The named functions of one module that ran, each with all its lines of code, whichever branch was taken. */
function functionsIn({ url, functions }: Profiler.ScriptCoverage): [string, string[]][] {
  const file = /\/src\/(?!lab\/)(.+)\.js/.exec(url)?.[1];
  if (file === undefined || url.includes("node_modules")) return [];
  const source = readFileSync(new URL(url), "utf8");
  return functions.flatMap(({ functionName, ranges: [range] }) => {
    // V8 reports the fields of a class as a function "<instance_members_initializer>".
    if (!range?.count || !/^[\w#]/.test(functionName)) return [];
    const first = source.slice(0, range.startOffset).split("\n").length;
    const lines = source.slice(range.startOffset, range.endOffset).split("\n");
    const code = lines.flatMap((line, at) =>
      /^\s*(\/?\*|\/\/|$)/.test(line) ? [] : `${file}:${first + at}`,
    );
    return [[`${file}:${first} ${functionName}`, code]];
  });
}

test.for([
  ["single", 1],
  ["quorum", 3],
] as const)("an acquire in mode %s runs a bounded amount of code", async ([mode, servers]) => {
  const fleet = await startServers(mode, servers);
  onTestFinished(() => fleet.stop());
  await using locker = createLocker({ mode, nodes: fleet.urls, restartGuard: "trust" });
  await using warm = await locker.acquire("warm");
  await controlOf(warm).allReports();
  const rounds: Map<string, string[]>[] = [];
  for (const key of "abcdefgh") {
    await session.post("Profiler.takePreciseCoverage");
    await using _lease = await locker.acquire(key);
    const { result } = await session.post("Profiler.takePreciseCoverage");
    rounds.push(new Map(result.flatMap(functionsIn)));
  }
  // Only what runs in every round counts: check-ups and late replies come in between.
  const path = [...(rounds[0] ?? [])].filter(([name]) => rounds.every((round) => round.has(name)));
  const listing = path.map(([name, lines]) => `${name} ${lines.length}`).join("\n");
  expect(listing).toMatch(/^protocol\/attempt:\d+ attempt /m);
  expect(new Set(path.flatMap(([, lines]) => lines)).size, listing).toBeLessThanOrEqual(LINES_MAX);
  expect(path.length, listing).toBeLessThanOrEqual(FUNCTIONS_MAX);
});
