/** The pure parts of the comparison: its plan, its verdicts and its tables. */
import { readFileSync } from "node:fs";

import { expect, test } from "vitest";

import { CONTESTANTS } from "../../../benchmarks/chaos/contestants.ts";
import {
  entriesOf,
  type Played,
  SCRIPTS,
  describeVerdict,
  verdictsOn,
} from "../../../lab/chaos/compare/comparison.ts";
import type { Contestant } from "../../../lab/chaos/compare/contestant.ts";
import { majorityOf } from "../../../lab/chaos/compare/site.ts";
import { tablesOf } from "../../../lab/chaos/compare/table.ts";
import { obstacleToTrial, trialOf } from "../../../lab/chaos/compare/trial.ts";
import { pace } from "../../../lab/chaos/compare/turns.ts";
import { Counter } from "../../../lab/chaos/compare/updates.ts";
import type { ScenarioRecord } from "../../../lab/chaos/results/record.ts";

const lock = (name: string): Contestant => ({
  ...CONTESTANTS.find((each) => each.name === name)!,
  missing: undefined,
});
const script = (name: string) => SCRIPTS.find((each) => each.name === name)!;

function run(name: string, scenario: string, record: Partial<ScenarioRecord> = {}): Played {
  const [entry] = entriesOf([lock(name)], [script(scenario)], "7");
  return { ...entry!, record: { name: "", title: "", verdict: "passed", reasons: [], ...record } };
}

function pageOf(...played: Played[]): string {
  return tablesOf(played)[0]!.text;
}

test("a library passes only if every scenario has a verdict, and fails if any scenario fails", () => {
  const words = (...more: Played[]) =>
    verdictsOn([run("holdfast", "no-fault"), ...more])
      .map(describeVerdict)
      .join();
  const busy = run("holdfast", "herd", { verdict: "not judged", reasons: ["busy"] });
  expect(words(busy)).toBe("? holdfast: not judged: busy (1 passed; run again: herd)");
  expect(words(run("holdfast", "herd", { verdict: "not run", isCut: true, reasons: ["time"] }))).toContain(
    "not judged: time",
  );
  expect(words(busy, run("holdfast", "herd"))).toBe("✓ holdfast: one holder at a time, in 2 scenarios");
  expect(words(busy, run("holdfast", "herd", { verdict: "failed", reasons: ["two holders"] }))).toBe(
    "✗ holdfast: two holders (herd)",
  );
  const emptied = run("holdfast", "restart-empty", {
    breaks: "data",
    worst: "forgot: two holders for 3.9 s",
  });
  expect(words(emptied)).toMatch(/^✓ .*while its server keeps its data \(else two holders for 3.9 s\)/);
});

test("each library runs with the number of servers it was designed for", () => {
  const sizes = (servers: Contestant["servers"]) =>
    new Set(
      SCRIPTS.filter(({ failover }) => !failover).map(
        (each) => trialOf(each, { ...lock("redsync"), servers }, "7").cluster?.nodes,
      ),
    );
  expect([sizes(1), sizes(5), sizes("any")]).toEqual([new Set([1]), new Set([5]), new Set([2, 3, 4, 5])]);
});

test.each([
  [0, 0, 1],
  [7, 8, 0],
])("two overlapping holders with fences %i and %i lose %i updates", async (older, newer, lost) => {
  const counter = new Counter();
  const [first, second] = [await counter.read(older), await counter.read(newer)];
  await second();
  await first();
  expect(await counter.lost()).toBe(lost);
});

test("a wait counts in the interval in which it ended, even if it got no lock", () => {
  const waits = [
    { from: 0, to: 10, hasLock: true },
    { from: 10, to: 40, hasLock: true },
    { from: 50, to: 1_050, hasLock: true },
    { from: 1_000, to: 2_000, hasLock: false },
  ];
  expect(pace(waits, 0, 1_000)).toEqual({ turns: 2, median: 30, p99: 30, longest: 30 });
  expect(pace(waits, 1_000, 2_000)).toEqual({ turns: 1, median: 1_000, p99: 1_000, longest: 1_000 });
});

test("majorityOf returns a value only if a quorum agrees on it", () => {
  expect(majorityOf(["a", "b", "a"], 2)).toBe("a");
  expect(majorityOf(["a", "b"], 2)).toBeUndefined();
  expect(majorityOf([], 1)).toBeUndefined();
});

test.for([
  [{}, "5.5"],
  [{ verdict: "not judged" }, "5.5?"],
  [{ isStalled: true }, "5.5?"],
] as const)("with %j, a figure reads %s, and a missing one is a dash", ([record, text]) => {
  const page = pageOf(run("holdfast", "herd", { ...record, measured: { ms: 5.5, other: undefined } }));
  expect(page).toContain(`>${text}</a>`);
  expect(page).toContain(">–</a>");
});

test("computes ratios against the best numeric result", () => {
  const times = Object.entries({ holdfast: 2, "redlock 5": 30, "redlock 4": "hung" });
  const page = pageOf(...times.map(([name, ms]) => run(name, "herd", { measured: { "acquire ms": ms } })));
  expect(page).toMatch(/>2<.*>30 ×15<.*>hung</);
});

test("skips a library that can't run a scenario, and gives the reason", () => {
  const obstacle = (name: string, contestant: Contestant) =>
    obstacleToTrial(trialOf(script(name), contestant, "7"));
  expect(obstacle("minority-dead", lock("redsync"))).toBeUndefined();
  expect(obstacle("minority-dead", lock("redis-py"))).toBe("it uses one server");
  expect(obstacle("minority-dead", { ...lock("redsync"), missing: "no Go" })).toBe("no Go");
  const left = run("redis-py", "minority-dead", { verdict: "not run", reasons: ["it uses one server"] });
  expect(pageOf(left)).toContain("not run: it uses one server");
});

test("a result is HTML-escaped, and links to its timeline", () => {
  const page = pageOf(run("holdfast", "herd", { measured: { ms: 9, outcome: "<b>&" } }));
  expect(page).toContain('<a href="#s-holdfast-under-herd">9</a>');
  expect(page).not.toMatch(/<b>|https?:/);
});

test("the benchmark README lists and links every library's settings and guarantees", () => {
  const page = readFileSync(new URL("../../../benchmarks/README.md", import.meta.url), "utf8");
  const rows = page.replaceAll(/ +/g, " ");
  for (const contestant of CONTESTANTS) expect(rows).toContain(documentedRow(contestant));
});

/** The row of a library in benchmarks/README.md. */
function documentedRow(contestant: (typeof CONTESTANTS)[number]): string {
  const { name, language, settings, settingsFrom, promise, promiseFrom } = contestant;
  const link = (text = "", address = ""): string => `[${text}](${fromBenchmarks(address)})`;
  return `| ${name} | ${language} | ${link(settings, settingsFrom)} | ${link(promise, promiseFrom)} |`;
}

/** Makes a project path relative to benchmarks/. */
function fromBenchmarks(address: string): string {
  return address.startsWith("https:") ? address : `../${address}`;
}
