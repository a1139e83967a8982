/** With default options and no disaster, a call says only what it knows, none fails, and fairness costs nobody their lock. */
import { describe, expect, test } from "vitest";

import { type AnsweredCall, REDLOCK } from "../../lab/history/answers.ts";
import type { Day } from "../../lab/sim/days/day.ts";
import { type DayRun, runDay } from "../../lab/sim/days/run-day.ts";

/** Nine rounds, one for each form of call. */
const CALM_DAY: Day = {
  seed: "1",
  layout: "three",
  work: "rounds",
  zonesMs: 1,
  troubles: [],
  durationMs: 3_600,
};
const SLOW = { tags: ["slow"] };

function play(day: Partial<Day>): Promise<DayRun> {
  return runDay({ ...CALM_DAY, ...day });
}

function turnsOf(calls: readonly AnsweredCall[], form: string): number {
  return calls.filter((call) => call.form === form && call.answer === "granted").length;
}

/** The slowest call of the plain Redlock shows that the day's troubles met the calls. */
async function expectWinners(day: Partial<Day>, slowestMsMin = 0): Promise<void> {
  const { findings, controls } = await play(day);
  expect(turnsOf(controls, REDLOCK)).toBeGreaterThan(0);
  expect(Math.max(...controls.map(({ began, ended }) => ended - began))).toBeGreaterThan(slowestMsMin);
  expect(findings).toEqual([]);
}

describe("timers fire together, and one caller of a free key wins", () => {
  test("in three zones", () => expectWinners({ zonesMs: 5 }));
  test("while one server refuses connections", () => expectWinners({ troubles: ["one server refuses"] }));
  test("while the only server stalls", () =>
    expectWinners({ layout: "single", troubles: ["all servers stall"], durationMs: 7_200 }, 250));

  test.each<[Day["layout"], Day["troubles"], slowestMsMin: number]>([
    ["three", ["all servers stall"], 1_000],
    ["three", ["servers stall independently", "one server hangs"], 1_000],
    ["three", ["late packets", "one server refuses"], 250],
    ["three", ["new processes", "all servers stall"], 1_000],
    ["five", ["clients pause"], 250],
    ["sentinel", ["all servers stall"], 1_000],
    ["cluster", ["all servers stall"], 1_000],
  ])("on the layout %s, with %j", SLOW, (layout, troubles, slowestMsMin) =>
    expectWinners({ layout, troubles, durationMs: 20_000 }, slowestMsMin),
  );
});

test("free keys stay usable while a call waits for them and for a long job's key", SLOW, async () => {
  const { findings, calls, controls } = await play({ work: "idle keys", durationMs: 8_000 });
  expect(turnsOf(controls, "using")).toBeGreaterThan(100);
  const asked = calls.filter(({ client, keys }) => client === "asker" && keys.includes("c"));
  expect(new Set(asked.map(({ form }) => form))).toEqual(new Set(["tryAcquire", "whenFree", "inspect"]));
  expect(findings).toEqual([]);
});

test.each<[Day["work"], form: string, durationMs: number]>([
  ["tryAcquire polls", "tryAcquire", 10_000],
  ["Redlock polls", REDLOCK, 10_000],
  ["notify false polls", "using, notify false", 60_000],
])("a poller keeps getting turns beside two distant workers: %s", SLOW, async (work, form, durationMs) => {
  const { findings, calls } = await play({ layout: "single", work, zonesMs: 15, durationMs });
  expect(turnsOf(calls, form)).toBeGreaterThan(15);
  expect(findings).toEqual([]);
});

test("a seed decides the whole day", async () => {
  const day = { layout: "single", troubles: ["late packets", "clients pause"], durationMs: 2_000 } as const;
  const first = await play(day);
  expect(await play(day)).toEqual(first);
  expect(await play({ ...day, seed: "2" })).not.toEqual(first);
});
