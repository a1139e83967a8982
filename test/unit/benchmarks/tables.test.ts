/** Benchmark tables put holdfast first, show better results as ratios above 1, and fit in 80 columns. */
import { readFileSync } from "node:fs";

import { format } from "prettier";
import { expect, test } from "vitest";

import { type Case } from "../../../benchmarks/growth/measure.ts";
import { growthTable } from "../../../benchmarks/growth/table.ts";
import type { Timing } from "../../../benchmarks/round-trips/latency.ts";
import { ROUND_TRIPS_LEGEND, roundTripsTable } from "../../../benchmarks/round-trips/table.ts";
import { librariesFor, PEERS, PIPELINED } from "../../../benchmarks/speed/contestants.ts";
import {
  firstLockTable,
  oneServerTable,
  throughputTable,
  withTable,
} from "../../../benchmarks/speed/manual.ts";
import type { Row } from "../../../benchmarks/speed/suites.ts";
import { LEGEND, smallCurve, summaryOf } from "../../../benchmarks/speed/summary.ts";

const names = [...librariesFor(1), ...PIPELINED];

/** The figures start at `first` and grow by 10 % of it per library. */
function rowsOf(suite: string, nodes: number, at: string, first: Row["figures"]): Row[] {
  return names.map((name, index) => {
    const figures = Object.entries(first).map(([figure, value]) => [figure, value * (1 + index / 10)]);
    return { suite, nodes, name, at, figures: Object.fromEntries(figures) as Row["figures"] };
  });
}

const LOAD = { "pairs/s": 123_456, "client CPU µs": 100, "server CPU µs": 1_234 };
const rows = [
  ...[1, 2, 3, 5, 10, 50, 200].flatMap((at) => rowsOf("throughput", 1, String(at), LOAD)),
  ...[3, 5].flatMap((nodes) => [1, 10, 200].flatMap((at) => rowsOf("throughput", nodes, String(at), LOAD))),
  ...rowsOf("first", 1, "1", { "p99 µs": 12_345 }),
  ...rowsOf("processes", 1, "5", { "turns/s": 150, "slowest process": 0.5 }),
];

test("ratios compare with the best other library, and above 1 always means better", () => {
  const table = summaryOf(rows);
  expect(table).toMatch(/\n1 node, 1 at once +123 456\/s +0\.67 +0\.73 +0\.80 +0\.87 +0\.93 +1\.00\n/);
  expect(table).toMatch(/\nclient CPU, 200 +100 µs +1\.10 +1\.00 +0\.92 +0\.85 +0\.79 +0\.73\n/);
  expect(table).toMatch(/\n {2}others pipelined +123 456\/s +0\.50 +0\.80 +0\.85 +0\.90 +0\.95 +1\.00\n/);
  expect(table).not.toMatch(/–|NaN/);
  expect(widest(`${table}\n${LEGEND}\n${smallCurve(rows)}`)).toBeLessThanOrEqual(80);
});

test("shows a dash for missing measurements", () => {
  expect(summaryOf([])).toMatch(/\n1 node, 1 at once +–(?: +–){6}\n/);
});

test("the growth table fits two libraries in 80 columns", () => {
  const cases: Case[] = [
    {
      title: "lockers in 10 processes, one key",
      figures: ["CPU %", "KB each", "failed"],
      measure: () => Promise.resolve([0, 0, 0]),
    },
  ];
  const found = ["holdfast", "redis-semaphore"].map((library) => ({
    title: cases[0]?.title ?? "",
    library,
    number: 100_000,
    figures: [99.96, 0.123, 100_000],
  }));
  const table = growthTable(cases, ["holdfast", "redis-semaphore"], found);
  expect(table).toMatch(/\n +100 000 +100 +0\.12 100 000 +100 +0\.12 100 000$/);
  expect(widest(table)).toBeLessThanOrEqual(80);
});

function widest(text: string): number {
  return Math.max(...text.split("\n").map(({ length }) => length));
}

test("the table of round trips shows each library's best round, divided by the round trip", () => {
  const timingsOf = (step: Timing["step"], libraries: Timing["name"][], ms: number): Timing[] =>
    libraries.flatMap((name, index) =>
      [3, 1].map((noise) => ({ step, nodes: 1, roundTripMs: 50, name, ms: noise * (ms + 50 * index) })),
    );
  const timings = [
    ...timingsOf("first lock", librariesFor(1), 100),
    ...timingsOf("first lock, no handshake", [...PEERS], 50),
  ];
  const counts = librariesFor(3).map(
    (name, index) => ({ step: "first lock", nodes: 3, name, roundTrips: 2 + index }) as const,
  );
  const idle = librariesFor(1).map((name, index) => {
    const counted = index === 0 ? 12 : 0;
    return { name, counted, watchedMs: 240_000, perMonth: 100_000 * counted };
  });

  const table = roundTripsTable({ counts, timings }, idle);

  expect(table).toMatch(/\nfirst lock, 3 nodes +2 +1\.50 +3 +4 +5 +6 +7\n/);
  expect(table).toMatch(/50 ms\nfirst lock, 1 node +2\.0 +1\.50 +3\.0 +4\.0 +5\.0 +6\.0 +7\.0\n/);
  expect(table).toMatch(/\n others no handshake +2\.0 +0\.50 +1\.0 +2\.0 +3\.0 +4\.0 +5\.0\n/);
  expect(table).toMatch(/ 1 ms\nfirst lock, 1 node(?: +–){7}\n/);
  expect(table).toMatch(/\nits first 240 s +12 +0\.00(?: +0){5}\na month +1 200 000 +0\.00(?: +0){5}$/);
  expect(widest(`${table}\n${ROUND_TRIPS_LEGEND}`)).toBeLessThanOrEqual(80);
});

test("renewing the manual's tables keeps its prose and Prettier's layout", async () => {
  const page = readFileSync(new URL("../../../docs/performance.md", import.meta.url), "utf8");
  const timing = { step: "using", nodes: 1, roundTripMs: 1, name: "holdfast single" } as const;
  const tables = {
    "First lock": firstLockTable([{ name: "redlock 5", nodes: 3, ms: 120.4, cpuMs: 99 }]),
    "Round trips": oneServerTable({ counts: [], timings: [7, 2.54].map((ms) => ({ ...timing, ms })) }, []),
    Throughput: throughputTable(rows),
  };

  const renewed = Object.entries(tables).reduce(
    (text, [heading, table]) => withTable(text, heading, table),
    page,
  );

  expect(renewed).toMatch(/\| Time, 3 servers +\| – +\| 120 ms +\| – +\|/);
  expect(renewed).toMatch(/\| `using`, 1 ms away +\| 2\.5 ms +\| – /);
  expect(renewed).toMatch(/\| 1 +\| 2 +\| 123,500 +\| 0\.67 +\| 0\.50 +\|/);
  expect(renewed.match(/^\| -/gm)).toHaveLength(page.match(/^\| -/gm)?.length ?? 0);
  const proseOf = (text: string) => text.split("\n").filter((line) => /^[^|]/.test(line));
  expect(proseOf(renewed)).toEqual(proseOf(page));
  expect(await format(renewed, { parser: "markdown" })).toBe(renewed);
});
