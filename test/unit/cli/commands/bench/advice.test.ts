/** The recommendation of `holdfast bench`, by forged measurements. */
import { expect, test } from "vitest";

import { recommendMode, renderBars } from "../../../../../cli/commands/bench/advice.ts";
import { parseLoad } from "../../../../../cli/commands/bench/load.ts";
import { type LoadMode, type LoadRun, summed } from "../../../../../lab/chaos/load/measure.ts";

const LOAD = { processes: 8, sectionMs: 20, keys: 4, distanceMs: 1 };

function runs(mode: LoadMode, ...costs: number[]): LoadRun[] {
  return costs.map((lockMs) => ({ mode, lockMs, waitsMs: [lockMs], failures: 0 }));
}

function measured(all: readonly LoadRun[], stalledMs = 0) {
  return { runs: all, tookMs: 20_000, stalledMs };
}

test("recommends a quorum if it costs little throughput, and states the cost", () => {
  const advice = recommendMode(LOAD, measured([...runs("single", 1, 1, 1.1), ...runs("quorum", 2, 2, 2.2)]));
  expect(advice?.mode).toBe("quorum");
  expect(advice?.reason).toContain("costs this load 5 % of its turns: 182 a second, and 190 on one server");
  expect(advice?.warning).toBeUndefined();
});

test("recommends a single server if a quorum is expensive, and warns about outages", () => {
  const load = { ...LOAD, sectionMs: 0 };
  const advice = recommendMode(load, measured([...runs("single", 1, 1, 1), ...runs("quorum", 3, 3, 3)]));
  expect(advice?.mode).toBe("single");
  expect(advice?.reason).toMatch(/would cost this load 67 % of its turns.*While that server is down/);
});

test("recommends memory mode for one process, and warns about adding a second", () => {
  const all = [...runs("memory", 0.01), ...runs("single", 1), ...runs("quorum", 2)];
  const advice = recommendMode({ ...LOAD, processes: 1 }, measured(all));
  expect(advice?.mode).toBe("memory");
  expect(advice?.reason).toContain("before a second process runs");
});

test("warns about a noisy machine, and gives no advice without enough measurements", () => {
  const all = [...runs("single", 1, 1, 1), ...runs("quorum", 1, 2, 30)];
  expect(recommendMode(LOAD, measured(all, 900))?.warning).toMatch(
    /^This machine is noisy: it stood still for 900 ms of 20 s, and gave "quorum" runs that differ by \d+ %/,
  );
  expect(recommendMode(LOAD, measured(runs("single", 1)))).toBeUndefined();
});

test("recommends nothing if noise could have decided the result", () => {
  const advice = (quorumMs: number, stalledMs: number) =>
    recommendMode(LOAD, measured([...runs("single", 1), ...runs("quorum", quorumMs)], stalledMs));
  expect(advice(30, 900)?.reason).toContain("too noisy to recommend");
  expect([advice(30, 900), advice(30, 0), advice(2, 900)].map((each) => each?.isTooNoisy)).toEqual([
    true,
    false,
    false,
  ]);
});

test("the chart draws one bar per mode, all to the same scale", () => {
  const advice = recommendMode(LOAD, measured([...runs("single", 1), ...runs("quorum", 20)]));
  if (advice === undefined) throw new Error("no advice");
  const [, single = "", quorum = ""] = renderBars(LOAD, advice);
  expect(single).toMatch(/^→ single {2}█{20}░ +1\.0 ms for the lock, 190 turns\/s$/);
  expect(quorum).toMatch(/^ {2}quorum {2}█{20}░{20} +20 ms for the lock, 100 turns\/s$/);
});

test("the cost of a lock is the key's idle time per turn", () => {
  const turns = (from: number, to: number, workedMs: number, waitsMs: number[]) => ({
    key: "a",
    from,
    to,
    workedMs,
    waitsMs,
    failures: 0,
  });
  expect(summed([turns(0, 90, 40, [1, 1]), turns(0, 100, 50, [1, 1, 1])]).lockMs).toBe(2);
  expect(summed([turns(0, 0, 0, [])]).lockMs).toBeNaN();
});

test.each([
  [{ processes: "0" }, "--processes must be a whole number"],
  [{ section: "20" }, "--section must be a duration such as 500ms"],
  [{ distance: "5s" }, "--distance must be at most 200 ms"],
])("bench rejects the flags %j", (words, error) => {
  expect(() => parseLoad(words)).toThrow(error);
});
