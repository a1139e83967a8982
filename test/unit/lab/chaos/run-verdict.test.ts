/** The verdict on a run: limits, JUnit, baselines and stalls. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { expect, test } from "vitest";

import { argumentsIn } from "../../../../lab/chaos/command/command-arguments.ts";
import { explainingStall, type Findings } from "../../../../lab/chaos/judge/interference.ts";
import { figuresOf } from "../../../../lab/chaos/results/figures.ts";
import { ClientHistory } from "../../../../lab/chaos/client/client-history.ts";
import { overlapsOf } from "../../../../lab/history/overlaps.ts";
import { limitIn, spanIn } from "../../../../lab/chaos/judge/limits.ts";
import type { ScenarioRecord } from "../../../../lab/chaos/results/record.ts";
import type { WorkerWorld } from "../../../../lab/chaos/client/worker.ts";
import type { HistoryEvent } from "../../../../lab/history/history.ts";
import { junitOf } from "../../../../lab/chaos/report/junit.ts";
import { sideBySide } from "../../../../lab/chaos/report/side-by-side.ts";
import { summaryIn } from "../../../../lab/chaos/results/stored-summary.ts";
import { type Criteria, runVerdictOf } from "../../../../lab/chaos/judge/run-verdict.ts";

function record(name: string, overlapMs: number, more: Partial<ScenarioRecord> = {}): ScenarioRecord {
  const figures = { ...figuresOf([]), leases: 2, overlapMs };
  return { name, title: "", verdict: "passed", reasons: [], seed: `7/${name}`, ms: 1_500, figures, ...more };
}

const OVERLAP = "<b>two</b>\u0007 holders";
const RECORDS = [
  record("one", 0),
  record("two", 12, { verdict: "failed", reasons: [OVERLAP], worst: OVERLAP }),
  record("on-purpose", 900, { breaks: "servers keep their data" }),
  record("spoilt", 50, { verdict: "not judged", reasons: ["this machine stalled for 480 ms"] }),
];

test("a --fail-if limit names the scenarios that exceed it, except those that deliberately break an assumption", () => {
  expect(limitIn("overlap > 0 ms").exceededIn(RECORDS)).toBe("two has 12 ms");
  expect(limitIn("overlap>0.01s").exceededIn(RECORDS)).toBe("two has 12 ms");
  expect(limitIn("overlap > 12 ms").exceededIn(RECORDS)).toBeUndefined();
  expect(limitIn("not judged > 0").exceededIn(RECORDS)).toBe("1 not judged");
  // There was nothing to measure.
  expect(limitIn("recovery > 0 s").exceededIn(RECORDS)).toBeUndefined();
});

test("a verdict names the overlap that failed, then every overlap with its excuse, and names the settings", () => {
  const used = { library: "holdfast", ttlsMs: [10_000], restartGuards: ["trust"] } as const;
  expect(runVerdictOf([...RECORDS, record("mine", 0, { used })], {})).toMatchObject({
    lead: "FAILED: two holders in two",
    details: [
      "two had two holders for 12 ms",
      "on-purpose had two holders for 900 ms, where an assumption is broken on purpose: servers keep their data",
      "spoilt had two holders for 50 ms, in a run that could not be judged",
      "3 passed, 1 failed, 1 not judged",
      "it locked with holdfast, TTL 10.0 s, restartGuard trust",
    ],
  });
  const other = record("theirs", 480, { used: { ...used, library: "other" } });
  expect(runVerdictOf([other], {}).details[0]).toContain("by the servers' replies, which is only a warning");
  expect(runVerdictOf(RECORDS.slice(2, 3), {}).lead).toBe(
    "Passed: the only overlaps, in on-purpose, were expected",
  );
  expect(runVerdictOf([other], {}).lead).toBe("Passed: the only overlaps, in theirs, were unproven");
  expect(runVerdictOf([record("idle", 0, { figures: figuresOf([]) })], {}).lead).toMatch(
    /: no lock was taken$/,
  );
});

const failing = (reason: string, overlapMs = 0, more: Partial<ScenarioRecord> = {}) =>
  record("bad", overlapMs, { verdict: "failed", reasons: [reason], ...more });

test.for<[string, ScenarioRecord, Criteria?]>([
  ["FAILED: the check a.mjs failed: sold twice (in bad)", failing("the check a.mjs failed:\n  sold twice")],
  [
    "FAILED: the check failed (in bad)",
    failing("the check failed", 5, { breaks: "servers keep their data" }),
  ],
  ["FAILED: two holders in bad; the check failed (in bad)", failing("the check failed", 5)],
  [`FAILED: ${"x".repeat(200)}… (in bad)`, failing("x".repeat(1_000))],
  [
    'FAILED: beyond the limit "leases > 2": many has 3',
    record("many", 0, { figures: { ...figuresOf([]), leases: 3 } }),
    { limits: [limitIn("leases > 2")] },
  ],
  ["FAILED: the report is incomplete: disk full", record("fine", 0), { trouble: "disk full" }],
  [
    "FAILED: time was over before 1 scenario had ended",
    record("late", 0, { verdict: "not run", reasons: ["time was over"], isCut: true }),
  ],
  [
    "NOT JUDGED: no verdict on calm: no rival",
    record("calm", 0, { verdict: "not judged", reasons: ["no rival"], isUntested: true }),
  ],
])("beside an expected overlap, the first line is: %s", ([lead, other, criteria = {}]) => {
  const expected = record("on-purpose", 900, { breaks: "servers keep their data" });
  expect(runVerdictOf([expected, other], criteria).lead).toBe(lead);
});

test("the limit on warnings counts the findings of every scenario, and no other remark", () => {
  const { exceededIn } = limitIn("warnings > 0");
  const records = [
    record("a", 0, { warning: "short" }),
    record("b", 9, { breaks: "data", warning: "two holders; short", finding: "two holders" }),
  ];
  expect(exceededIn(records)).toBe("1 with a warning, first b: two holders");
  expect(exceededIn(records.slice(0, 1))).toBeUndefined();
});

test.each([
  ["overlaps > 0 ms", "did you mean overlap?"],
  ["overlap", "a limit is a figure, a sign and a number"],
  ["failed > 0 ms", "a number without a unit"],
  ["constructor > 0", "there is no figure"],
  ["recovery > 5", "recovery is a time with a unit"],
])("rejects the invalid limit '%s'", (text, words) => {
  expect(() => limitIn(text)).toThrow(words);
});

test("parses durations with a unit, and rejects unitless or non-positive ones", () => {
  expect(["90s", "1.5m", "1.5 min", "1h"].map(spanIn)).toEqual([90_000, 90_000, 90_000, 3_600_000]);
  for (const wrong of ["90", "0s", "soon", "-1s"]) expect(() => spanIn(wrong)).toThrow("90s, 10m or 1h");
});

test.each([
  [["--simulated", "--nodes", "redis://a"], "--simulated has no effect with --nodes"],
  [["--only", "counter", "--minutes", "1"], "--only has no effect with --minutes"],
  [["--only", "restart-emty"], "did you mean restart-empty?"],
  [["--only", "minority-killed"], "needs your application (after --, or --worker) with --topology quorum"],
  [["--compare", "--only", "./nothing.mjs"], "there is no file"],
  [["--nodes", "http://redis.invalid"], "--nodes: nodes must be redis:// URLs, got http://redis.invalid"],
  [["--out", ""], "--out is empty"],
  [["--time-limit", "1000h"], "--time-limit: a time must be at most 500h"],
  [["--request", "/pay"], "--request needs your application"],
  [["--request", "pay now", "--", "node"], "--request must be a method, a URL-encoded path"],
  [["--header", "a: b", "--", "node"], "--header needs --request"],
  [["--request", "/", "--header", "secret", "--", "node"], "--header must be a name, a colon and a value"],
  [["--env", "REDIS_URL", "--", "node"], "--env must be NAME=VALUE"],
  [["--env", "A={rediss}", "--", "node"], "unknown placeholder {rediss}; did you mean redis?"],
  [["--load", "true", "--worker", "a.mjs"], "--load has no effect with --worker"],
  [["--adapter", "a"], "--adapter needs --compare"],
  [["--compare", "a"], "needs the folders of two runs"],
  [["--time-limit", "10"], "--time-limit: a time is written as"],
  [["counter"], 'unexpected "counter"; scenarios of your own come after --scenarios'],
  [["--scenario", "a.mjs"], "Unknown option '--scenario'; did you mean --scenarios?"],
  [["--compare", "--only", "holdfats"], "did you mean holdfast?"],
  [["--compare", "a", "b", "--only", "counter"], "--only has no effect with the folders"],
  [["--out", "a", "--out=b"], "--out is given twice"],
  [["--out", "a", "--list"], "--out has no effect with --list"],
  [["--only", "counter,counter"], '--only names "counter" twice'],
  [["--compare", "--list", "--only", "holdfast"], "--only holdfast has no effect with --list"],
  [["--round", "3", "--concurrency", "2"], "--concurrency has no effect with --round"],
  [["--compare", "a", "b", "--seed", "1"], "--seed has no effect with the folders"],
])("the chaos argument parser rejects %j", (args, words) => {
  expect(() => argumentsIn(args)).toThrow(words);
});

test("the JUnit report has each verdict with its escaped reason and seed", () => {
  const about = {
    title: "Chaos",
    startedAt: "2026-01-02T03:04:05.000Z",
    seed: "7",
    command: "holdfast chaos",
  };
  const xml = junitOf(RECORDS, about);
  expect(xml).toContain('tests="4" failures="1" skipped="1"');
  expect(xml).toContain('<failure message="&lt;b&gt;two&lt;/b&gt;\\x07 holders">');
  expect(xml).toContain("seed 7/two</failure>");
  expect(xml).toContain('<skipped message="not judged: this machine stalled for 480 ms">');
});

test("comparing two runs shows changed verdicts and figures", () => {
  const folder = mkdtempSync(join(tmpdir(), "holdfast-runs-"));
  try {
    writeFileSync(join(folder, "summary.json"), JSON.stringify({ seed: "7", scenarios: RECORDS }));
    const before = summaryIn(folder);
    const after = { seed: "8", scenarios: [record("two", 0), record("new", 0)] };
    const text = sideBySide(before, after);
    expect(text).toMatch(/two +failed → passed +12 → 0/);
    expect(text).toMatch(/new +– → passed/);
    expect(text).toContain("another verdict: 1 of 1 scenario\nin one run only: 4 scenarios");
    const long = (end: string) => ({
      scenarios: [record(`./a/path/of/a/lock/of/ones/own.mjs under ${end}`, 0)],
    });
    const lines = sideBySide(long("holder-sleeps"), long("holder-killed")).split("\n");
    expect(lines.find((line) => line.includes("holder-killed"))?.length).toBeLessThanOrEqual(80);
    expect(() => summaryIn(join(folder, "nothing"))).toThrow("is not the folder of a run");
  } finally {
    rmSync(folder, { recursive: true });
  }
});

test("a run fails against its baseline if a scenario no longer passes or unavailability grows sharply", () => {
  const headline = (more: Partial<ScenarioRecord>) =>
    runVerdictOf([record("one", 0, more), record("new", 0)], { baseline: RECORDS }).headline;
  expect(headline({})).toBe("Passed: no key had two holders; 2 passed, 0 failed");
  expect(headline({ verdict: "not judged" })).toMatch(/^Passed/);
  expect(headline({ verdict: "not run" })).toContain(
    "FAILED: worse than the earlier run: one: passed → not run",
  );
  expect(headline({ figures: { ...figuresOf([]), unavailableMs: 9_000 } })).toContain(
    "unavailable for 0 ms → 9.0 s",
  );
});

test("a lease that had already expired when it was granted causes no overlap", () => {
  const terms = { keys: ["a"], fence: 1, quorum: 0, remainingMs: 0, minValidityMs: 0 };
  const lock = (op: string, at: number, until: number): HistoryEvent => {
    return { at, client: op.slice(0, 2), op, type: "acquired", holder: op, until, ...terms };
  };
  const history = [lock("c1#w1", 10, 900), lock("c2#w1", 500, 499)];
  expect(overlapsOf(history)).toEqual([]);
  expect(overlapsOf([...history, lock("c2#w2", 600, 700)])).toMatchObject([{ from: 600, to: 700 }]);
});

test("a claimed lease is timed from its request, backdated by no more than an undetectable stall", () => {
  const told: HistoryEvent[] = [];
  let now = 0;
  const history = new ClientHistory({
    client: "c1",
    life: 1,
    now: () => now,
    record: (event) => told.push(event),
  });
  void history.timed(async () => {})({} as WorkerWorld);
  now = 15;
  history.holds({ forMs: 1_000 }, "a");
  expect(told).toMatchObject([
    { type: "acquiring", at: 0 },
    { type: "acquired", at: 15, until: 1_000 },
  ]);
  now = 5_000;
  history.holds({ forMs: 1_000 }, "a");
  expect(told[3]).toMatchObject({ at: 5_000, until: 5_850 });
});

const STALL = { who: "c1", from: 100, to: 580 };
const FINDINGS: Findings = {
  history: [],
  startedAt: 0,
  endedAt: 25_000,
  stalls: [STALL],
  violations: [],
  waits: [],
  defects: [],
};

test("a machine stall can excuse lateness, but not two holders, a program error or a deliberate pause", () => {
  const condition = { type: "condition", target: "c1", condition: "stopped" } as const;
  expect(explainingStall(FINDINGS)).toStrictEqual(STALL);
  expect(explainingStall({ ...FINDINGS, stalls: [] })).toBeUndefined();
  expect(explainingStall({ ...FINDINGS, startedAt: 600 })).toBeUndefined();
  expect(
    explainingStall({ ...FINDINGS, violations: [{ property: "S1", at: 1, detail: "" }] }),
  ).toBeUndefined();
  expect(explainingStall({ ...FINDINGS, defects: ["TypeError"] })).toBeUndefined();
  // Half a second of stalling does not explain a timeout of 10 s, however many processes it hits.
  const all = ["referee", "c1", "c2", "n1", "n2"].map((who) => ({ ...STALL, who }));
  expect(explainingStall({ ...FINDINGS, stalls: all, waits: ["waited 10000 ms"] })).toBeUndefined();
  expect(
    explainingStall({ ...FINDINGS, stalls: [{ ...STALL, to: 1_200 }], waits: ["waited 10000 ms"] }),
  ).toBeDefined();
  const long = [{ ...STALL, to: 2_000 }];
  const terms = { keys: ["a"], fence: 1, quorum: 0, remainingMs: 900, minValidityMs: 0, until: 1_000 };
  const starved: HistoryEvent[] = [
    { at: 100, client: "c1", op: "c1#w1", type: "acquired", holder: "c1#w1", ...terms },
  ];
  expect(
    explainingStall({ ...FINDINGS, stalls: long, waits: ["no lock"], history: starved }),
  ).toBeUndefined();
  const stopped = [
    { ...condition, at: 90, isOn: true },
    { ...condition, at: 570, isOn: false },
  ];
  expect(explainingStall({ ...FINDINGS, history: stopped })).toBeUndefined();
});

test("a stall between request and reply excuses an overlap only up to the stall's length", () => {
  const lock = (op: string, askedAt: number, at: number, until: number, endsAt: number): HistoryEvent[] => {
    const fact = { op, client: op.slice(0, 2) };
    const terms = {
      holder: op,
      keys: ["a"],
      fence: at,
      quorum: 0,
      remainingMs: until - at,
      minValidityMs: 0,
    };
    return [
      { ...fact, at: askedAt, type: "acquiring", keys: ["a"], mustSucceed: false },
      { ...fact, ...terms, at, until, type: "acquired" },
      { ...fact, at: endsAt, type: "releasing" },
    ];
  };
  const violations = [{ property: "S1", at: 1, detail: "" }] as const;
  const withNext = (at: number, askedAt = 50): Findings => {
    const first = lock("c1#w1", askedAt, 600, 5_600, 5_600);
    return { ...FINDINGS, history: [...first, ...lock("c2#w1", at, at, at + 5_000, at + 50)], violations };
  };
  expect(explainingStall(withNext(5_200))).toStrictEqual(STALL);
  // The next lock is as short, but came while the first one was surely held.
  expect(explainingStall(withNext(3_000))).toBeUndefined();
  // The stall came before the request.
  expect(explainingStall(withNext(5_200, 590))).toBeUndefined();
});

test("a run passes if the default time limit cuts only no-lock, and not if it cuts another scenario", () => {
  const cut = (name: string) =>
    record(name, 0, { verdict: "not run", reasons: ["time was over"], isCut: true });
  const verdictWith = (...more: ScenarioRecord[]) =>
    runVerdictOf([record("first", 0), ...more], { needsEveryVerdict: true, mayBeCut: "no-lock" }).headline;
  expect(verdictWith(cut("no-lock"))).toMatch(/^Passed: .*1 not run/);
  expect(verdictWith(cut("second"), cut("no-lock"))).toMatch(/^NOT JUDGED/);
});
