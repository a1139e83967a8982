/**
 * L11: what reservations cost a client that polls. Another library's try succeeds if a quorum of servers has no value under the key, so
 * its chance is the share of the time in which that is so. The control's servers never reserve a key.
 *
 * @module-tag slow
 */
import { describe, expect, test } from "vitest";

import { REDLOCK } from "../../../lab/history/answers.ts";
import { CONTROL_PREFIX } from "../../../lab/sim/days/caller.ts";
import type { Day } from "../../../lab/sim/days/day.ts";
import { runDay } from "../../../lab/sim/days/run-day.ts";
import type { SimServer } from "../../../lab/sim/index.ts";
import { chancesBeside, LOADS, play, SELDOM_HOLDS, workers } from "../../scripted/support/pollers.ts";
import { ignoreClaims } from "../support/claims.ts";
import { isReservation } from "../../../src/node/format/claims.ts";

const neverReserve = (server: SimServer) => ignoreClaims(server, () => true);

// Without reservations these workers starve, so the control's key is free for three quarters of the time (Q10).
test.each([
  { count: 3, holdMs: 20, turnsMin: 3 },
  { count: 7, holdMs: 20, turnsMin: 3 },
  { count: 15, holdMs: 20, turnsMin: 2 },
  { count: 3, holdMs: 500, turnsMin: 2 },
])(
  "$count distant workers that hold for $holdMs ms leave a poller half its chances of a mostly free key",
  async ({ count, holdMs, turnsMin }) => {
    const load = [...workers(count, 80, ["a"], holdMs), SELDOM_HOLDS];
    const [run, control] = [await chancesBeside(load), await chancesBeside(load, neverReserve)];
    expect(run.chances / control.chances).toBeGreaterThanOrEqual(0.5);
    expect(Math.min(...run.turns)).toBeGreaterThanOrEqual(turnsMin);
  },
);

describe.each(LOADS)("beside %s", (_, load) => {
  test("a poller keeps half its chances, and no waiter starves", async () => {
    const [run, control] = [await chancesBeside(load), await chancesBeside(load, neverReserve)];
    expect(control.chances).toBeGreaterThan(500);
    expect(run.chances / control.chances).toBeGreaterThanOrEqual(0.5);
    expect(Math.min(...run.turns)).toBeGreaterThanOrEqual(5);
  });

  test("while the key is reserved, a single try gets it or names the next holder", async () => {
    const answers: string[] = [];
    await play(
      load,
      () => {},
      async (values, { locker }) => {
        if (!values.every((value) => isReservation(value ?? ""))) return;
        const attempt = await locker.attempt("a");
        if (attempt.outcome === "acquired") await attempt.lease.release();
        const isMisled = attempt.outcome === "held" && isReservation(attempt.holder ?? "");
        answers.push(isMisled ? "reserved" : attempt.outcome);
      },
    );
    expect(answers.length).toBeGreaterThan(5);
    expect(answers.filter((answer) => answer !== "acquired" && answer !== "held")).toEqual([]);
  });
});

test.each<[Day["work"], form: string, durationMs: number]>([
  ["tryAcquire polls", "tryAcquire", 10_000],
  ["Redlock polls", REDLOCK, 10_000],
  ["notify false polls", "using, notify false", 60_000],
])("a poller keeps half its turns beside two distant workers: %s", async (work, form, durationMs) => {
  const day: Day = { seed: "1", layout: "single", work, zonesMs: 15, troubles: [], durationMs };
  const { findings, controls } = await runDay(day, ({ servers }) => {
    for (const server of servers) ignoreClaims(server, (key) => key.startsWith(CONTROL_PREFIX));
  });
  // A control that starves too would excuse anything.
  expect(controls.filter((call) => call.form === form && call.answer === "granted").length).toBeGreaterThan(
    30,
  );
  expect(findings).toEqual([]);
});
