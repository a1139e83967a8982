/** Random ordinary days, drawn from the run's seed. */
import { expect, test } from "vitest";

import { dayOf } from "../../lab/sim/days/day.ts";
import { runDay } from "../../lab/sim/days/run-day.ts";
import { extent } from "../harness/extent.ts";
import { SEED } from "../harness/seed.ts";

const days = Array.from({ length: extent(15, 100) }, (_, index) => dayOf(`${SEED}-${index}`));

test.each(days)("the ordinary day $seed has no finding: $layout, $work", async (day) => {
  const { findings, calls } = await runDay(day);
  expect(findings, `replay: npm run sim -- --days --seed ${day.seed}`).toEqual([]);
  expect(calls.filter(({ answer }) => answer === "granted").length).toBeGreaterThan(10);
});
