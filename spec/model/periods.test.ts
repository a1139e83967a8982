/**
 * `oncePer`, with the real decision functions. The servers are a lock with an end and a stored schedule, and a run takes no time.
 * Each claim holds for every combination of its times, or for seeded random ones.
 */
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";

import { EARLY, refusalAt, runAt, type Schedule } from "../../src/recipes/periods/period-rule.ts";

/** The share of a period for which a run keeps its lock at least, and how many late periods move a schedule. */
const [LEAST_HOLD, PERIODS_REMEMBERED] = [0.04, 7];
const HOUR = 3_600_000;
const P = 24 * HOUR;
const START = Date.UTC(2027, 0, 1);
const RUNS = { seed: 1, numRuns: 2_000 };

/** `fails`: the job releases with `done: false`, or its process dies. `delay`: the servers answer this much later. */
type Call = number | { readonly at: number; readonly fails?: boolean; readonly delay?: number };

/** When the job was done. Times count from `START`. */
function runsOf(calls: readonly Call[], periodMs = P, lockEndsEarlyMs = 0): number[] {
  const full = calls.map((call) => ({ delay: 0, ...(typeof call === "number" ? { at: call } : call) }));
  let schedule: Schedule | undefined;
  let lockedUntil = -Infinity;
  const runs: number[] = [];
  for (const { at, delay, fails } of full.toSorted((a, b) => a.at + a.delay - (b.at + b.delay))) {
    const now = START + at + delay;
    if (now < lockedUntil) {
      schedule &&= refusalAt(schedule, now);
      continue;
    }
    const run = runAt(schedule, periodMs, START + at, now);
    schedule = run.schedule;
    if (fails === true) continue;
    lockedUntil = run.endsAtMs - lockEndsEarlyMs;
    runs.push(at + delay);
  }
  return runs;
}

const range = (count: number): number[] => Array.from({ length: count }, (_, index) => index);
const share = (min: number, max: number) => fc.integer({ min: Math.ceil(min * P), max: Math.floor(max * P) });
const sequences = <T>(of: readonly T[], length: number): T[][] =>
  length === 0 ? [[]] : sequences(of, length - 1).flatMap((head) => of.map((last) => [...head, last]));

describe("a late run or a retry costs no later period its run", () => {
  /** The calls of a period that is due at `due`. Each has a second call, which must find the job done. */
  const NIGHTS: readonly ((due: number) => { calls: Call[]; run?: number })[] = [
    (due) => ({ calls: [due, due + 0.6 * P], run: due }),
    () => ({ calls: [] }),
    (due) => ({ calls: [{ at: due, fails: true }] }),
    ...[0.02, 0.3, 0.88].flatMap((late) => {
      const after = (due: number) => [due + late * P, due + (late + 0.039) * P];
      return [
        (due: number) => ({ calls: after(due), run: due + late * P }),
        (due: number) => ({ calls: [{ at: due, fails: true }, ...after(due)], run: due + late * P }),
      ];
    }),
    (due) => ({
      calls: [
        { at: due, delay: 0.92 * P },
        { at: due + 1, delay: 0.94 * P },
      ],
      run: due + 0.92 * P,
    }),
  ];

  test("in every sequence of five periods, each on time, missed, failed, late, retried or delayed by the servers", () => {
    for (const sequence of sequences(NIGHTS, 5)) {
      const nights = sequence.map((night, index) => night((index + 1) * P));
      const runs = runsOf([0, ...nights.flatMap(({ calls }) => calls), 6 * P]);
      const wanted = [0, ...nights.flatMap(({ run }) => run ?? []), 6 * P];
      if (runs.join() !== wanted.join()) expect(runs.map((at) => at / P)).toEqual(wanted.map((at) => at / P));
    }
  });

  test("also if the first period ever has the retry", () => {
    for (const late of range(88))
      expect(runsOf([{ at: 0, fails: true }, (late * P) / 100, P])).toEqual([(late * P) / 100, P]);
  });

  test("until so many periods in a row were late that this is the new schedule", () => {
    const late = (periods: number) => [0, ...range(periods).map((index) => (index + 1.5) * P)];
    expect(runsOf([...late(PERIODS_REMEMBERED - 1), PERIODS_REMEMBERED * P]).at(-1)).toBe(
      PERIODS_REMEMBERED * P,
    );
    const moved = late(PERIODS_REMEMBERED);
    expect(runsOf([...moved, (PERIODS_REMEMBERED + 1.35) * P])).toEqual(moved);
  });
});

describe("each tick of one schedule has one run, however many machines call", () => {
  /** Every machine calls at each tick, with its own lag. */
  const onMachines = (ticks: readonly number[], lags: readonly number[]) =>
    ticks.flatMap((tick) => [0, ...lags].map((lag) => tick + lag));

  test("if the ticks are at least 90% of a period apart, however they drift", async () => {
    const gaps = fc.array(fc.oneof(share(1 - EARLY, 1.1), share(1 - EARLY, 4)), {
      maxLength: 40,
      size: "max",
    });
    await fc.assert(
      fc.property(gaps, fc.array(share(0, LEAST_HOLD - 0.001)), (each, lags) => {
        const ticks = each.reduce((all, gap) => [...all, (all.at(-1) ?? 0) + gap + 1], [0]);
        expect(runsOf(onMachines(ticks, lags))).toEqual(ticks);
      }),
      RUNS,
    );
  });

  test("if machines lag by up to 80% of a period, and each tick is up to 4% early or late", async () => {
    await fc.assert(
      fc.property(
        fc.array(share(-0.04, 0.04), { minLength: 20 }),
        fc.array(share(0, 0.8)),
        (errors, lags) => {
          const ticks = errors.map((error, index) => index * P + error);
          expect(runsOf(onMachines(ticks, lags))).toEqual(ticks);
        },
      ),
      RUNS,
    );
  });

  test("daily through both changes of daylight saving time, at whatever time the first call was", () => {
    for (const first of range(96).map((quarter) => (quarter * HOUR) / 4))
      for (const change of range(10))
        for (const shift of [-HOUR, HOUR]) {
          const ticks = range(24).map(
            (day) => (day + 1) * P + (day >= change && day < change + 10 ? shift : 0),
          );
          const runs = runsOf([first, ...onMachines(ticks, [1, 60_000])]);
          // The first tick may fall into the period of the first call, or on its end.
          expect(runs.filter((at) => at > 1.5 * P)).toEqual(ticks.slice(1));
        }
  });

  test.each([30, 31])("monthly for 40 years, with a period of %d days", (days) => {
    const ticks = range(480).map((month) => Date.UTC(2027, month, 1) - START);
    expect(runsOf(onMachines(ticks, [HOUR, 12 * HOUR]), days * P)).toEqual(ticks);
  });
});

describe("timers out of phase have one run a period", () => {
  const PERIODS = 50;
  const expectOneEach = (runs: readonly number[]): void => {
    // The first period may be up to 10% short, which makes room for the start of one more.
    expect([PERIODS, PERIODS + 1]).toContain(runs.length);
    for (const [index, at] of runs.entries())
      expect(Math.abs(at - (runs[0] ?? 0) - index * P)).toBeLessThanOrEqual(2 * EARLY * P);
  };
  const timers = (phases: readonly number[]) =>
    range(PERIODS).flatMap((period) => phases.map((phase) => period * P + phase));
  const even = (count: number) => range(count).map((index) => Math.floor((index * P) / count));

  test("1 to 100 evenly spread timers", () => {
    for (const count of range(100)) expectOneEach(runsOf(timers(even(count + 1))));
  });

  test("any phases", async () => {
    const phases = fc.array(share(0, 0.999), { minLength: 1, maxLength: 40, size: "max" });
    await fc.assert(
      fc.property(phases, (each) => expectOneEach(runsOf(timers(each)))),
      RUNS,
    );
  });

  test("a poll, if the lock ends a little early by its nodes' clocks, or the grant takes a while", () => {
    expectOneEach(runsOf(timers(even(1_000)), P, 0.005 * P));
    expectOneEach(runsOf(timers(even(1_000)).map((at) => ({ at, delay: 0.02 * P }))));
  });
});
