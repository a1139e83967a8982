/**
 * A client that polls keeps getting chances, and no waiter starves.
 *
 * @module-tag slow
 */
import { describe, expect, test } from "vitest";

import type { Client } from "../../lab/sim/index.ts";
import type { HoldfastEvent } from "../../src/index.ts";
import { chancesBeside, LOADS, play, SELDOM_HOLDS, workers } from "./support/pollers.ts";

/** Of about 10,000 looks. */
const CHANCES_MIN = 250;

test.each([
  { count: 3, holdMs: 20, turnsMin: 3 },
  { count: 7, holdMs: 20, turnsMin: 3 },
  { count: 15, holdMs: 20, turnsMin: 2 },
  { count: 3, holdMs: 500, turnsMin: 2 },
])(
  "$count distant workers that hold for $holdMs ms get turns, and leave a poller chances",
  async ({ count, holdMs, turnsMin }) => {
    const { chances, turns } = await chancesBeside([...workers(count, 80, ["a"], holdMs), SELDOM_HOLDS]);
    expect(chances).toBeGreaterThan(CHANCES_MIN);
    expect(Math.min(...turns)).toBeGreaterThanOrEqual(turnsMin);
  },
);

describe.each(LOADS)("beside %s", (_, load) => {
  test("a poller keeps getting chances, and no waiter starves", async () => {
    const { chances, turns } = await chancesBeside(load);
    expect(chances).toBeGreaterThan(CHANCES_MIN);
    expect(Math.min(...turns)).toBeGreaterThanOrEqual(5);
  });

  test("between two holders, a single try gets the key or names a holder", async () => {
    const [holders, named, outcomes] = [
      new Set<string | undefined>([undefined]),
      new Set<string | undefined>(),
      [] as string[],
    ];
    const observer = (event: HoldfastEvent) => {
      if (event.type === "acquired") holders.add(event.holder);
    };
    const poll = async (values: (string | undefined)[], { locker }: Client) => {
      if (values.some((value) => value !== undefined && holders.has(value))) return;
      const attempt = await locker.attempt("a");
      if (attempt.outcome === "acquired") await attempt.lease.release();
      if (attempt.outcome === "held") named.add(attempt.holder);
      outcomes.push(attempt.outcome);
    };
    await play(load, () => {}, poll, { observer });
    expect(outcomes.length).toBeGreaterThan(5);
    expect(outcomes.filter((outcome) => outcome !== "acquired" && outcome !== "held")).toEqual([]);
    expect([...named.difference(holders)]).toEqual([]);
  });
});
