/** The benchmark's tables have the figures that its runs imply, and so do the manual and the README once it renews them. */
import { readFileSync } from "node:fs";

import { format } from "prettier";
import { expect, test } from "vitest";

import { type Case } from "../../../benchmarks/growth/measure.ts";
import { growthTable, numbersTable, sizesTable } from "../../../benchmarks/growth/table.ts";
import { type Name, PEERS, PIPELINED } from "../../../benchmarks/speed/contestants.ts";
import { speedClaims, withLine, withTable } from "../../../benchmarks/speed/manual.ts";
import { DATA_CENTERS, type ServiceCosts } from "../../../benchmarks/speed/service.ts";
import {
  cpuTable,
  doubtsAbout,
  heatsTable,
  roundTripsTable,
  serviceTable,
  throughputTable,
  wholeProcessTable,
} from "../../../benchmarks/speed/tables.ts";
import type { Run, Throughput } from "../../../benchmarks/speed/throughput.ts";

const read = (file: string): string => readFileSync(new URL(`../../../${file}`, import.meta.url), "utf8");

function run(name: Name, perSecond: number, failed = 0): Run {
  const done = 2 * perSecond;
  return { name, done, failed, tookMs: 2_000, cpuUs: 30 * done, serverCpuUs: 20 * done };
}

/** redlock 5 has the fastest single run, but redis-semaphore is faster over both: 10,000 a second. */
function load(atOnce: number, ours: number): Throughput {
  const semaphore = "redis-semaphore, pipelined";
  return {
    nodes: 1,
    atOnce,
    ours: run("holdfast", ours),
    heats: [...PEERS, ...PIPELINED].map((name) => run(name, name === semaphore ? 8_000 : 4_000)),
    finals: [
      run("redlock 5", 12_000),
      run(semaphore, 9_000),
      run("redlock 5", 6_000),
      run(semaphore, 11_000),
    ],
  };
}

test("the ratio is to the library that is fastest over both of its runs, not at its best moment", () => {
  const loads = [load(10, 16_000)];
  expect(throughputTable(loads)[1]).toEqual([
    "1",
    "10",
    "16,000",
    "10,000",
    "redis-semaphore, pipelined",
    "1.60",
  ]);
  expect(cpuTable(loads)[1]).toEqual(["1", "10", "30 µs", "20 µs", "30 µs", "20 µs"]);
  expect(heatsTable(loads)).toContainEqual(["redis-semaphore", "2.00*"]);
  expect(heatsTable(loads)).toContainEqual(["redlock 4", "4.00 "]);
});

test("a failed call, or a machine whose speed changed, puts a load in doubt", () => {
  expect(doubtsAbout(load(1, 5_000))).toEqual([]);
  const finals = [run("redlock 4", 1_000), run("redlock 4", 2_000)];
  expect(doubtsAbout({ ...load(1, 0), ours: run("holdfast", 5_000, 3), finals })).toEqual([
    "1 server, 1 in flight: 3 calls of holdfast failed",
    "1 server, 1 in flight: the two runs of redlock 4 differ by a factor of 2.00",
  ]);
});

test(
  "renewing the manual keeps its prose and Prettier's layout, and the README follows the tables",
  { tags: ["slow"] },
  async () => {
    const page = read("benchmarks/results.md");
    const services = DATA_CENTERS.map((place, index): ServiceCosts => ({
      place,
      libraries: [3 + index, 4, 2].map((ms) => ({
        usingMs: ms,
        firstLockMs: 50,
        wholeMs: 100 + 10 * ms,
        cpuMs: 9 * ms,
      })),
    }));
    const first = { roundTrips: [2, 3, 3], withoutHandshake: [2, 1, 1], timed: [] };
    const tables = {
      Throughput: throughputTable([load(1, 9_000), load(10, 16_000), load(200, 31_000), load(200, 22_000)]),
      "A service": serviceTable(services),
      "First lock": wholeProcessTable(services),
      "Round trips": roundTripsTable(first, [9_090, 0, 0]),
    };

    const renewed = Object.entries(tables).reduce(
      (text, [heading, table]) => withTable(text, heading, table),
      page,
    );
    const readme = speedClaims(renewed).reduce(withLine, read("README.md"));

    const proseOf = (text: string) => text.split("\n").filter((line) => /^[^|]/.test(line));
    expect(proseOf(renewed)).toEqual(proseOf(page));
    expect(await format(renewed, { parser: "markdown" })).toBe(renewed);
    expect(readme.split("\n")).toHaveLength(read("README.md").split("\n").length);
    expect(readme).toMatch(
      / 0\.9 to 3\.1 times .*: 0\.9 with one in flight, 1\.6 with ten, and 2\.2 to 3\.1 with 200/,
    );
    expect(readme).toContain("1.5 to 2.0 times as long on loopback, and 2.5 times at");
    expect(readme).toContain("needs 1.1 to 1.2 times as long");
    expect(withLine(page, "**Measured** today.")).toContain("\n**Measured** today.\n");
  },
);

test("a page that has lost its table or its sentence is not renewed in silence", () => {
  expect(() => withTable("## Throughput\n", "Throughput", [["a"]])).toThrow('no table under "Throughput"');
  expect(() => withLine("Text.\n", "- **Speed** is high.")).toThrow('no line that begins with "- **Speed**"');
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

test("the growth tables have a place on their page, with the peer's figures in parentheses", () => {
  const found = ["holdfast", "peer"].map((library) => ({
    title: "held",
    library,
    number: 1_000,
    figures: [1_234, 2],
  }));
  const cases = [{ title: "held", figures: ["CPU %", "s", "failed"] }] as unknown as Case[];
  const page = withLine(readFileSync("benchmarks/costs.md", "utf8"), "**Measured** anew.");
  expect(withTable(page, "Sizes", sizesTable(found))).toMatch(
    /\| held \| 1,000 \| 1,234 \(1,234\) \| 2 \(2\) .* peer \|/,
  );
  expect(withTable(page, "Many locks and calls", numbersTable(cases, found))).toContain(
    "| CPU %: 1,234 (1,234) |",
  );
});

function widest(text: string): number {
  return Math.max(...text.split("\n").map(({ length }) => length));
}
