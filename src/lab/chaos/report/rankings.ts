/** Ranks the scenarios of a run by unavailability, acquire time and signal margin. */
import type { PlayedScenario } from "../result.ts";
import { type Bar, barChart } from "./bars.ts";
import { type Content, type Markup, tag } from "./markup.ts";
import { ms, seconds } from "./words.ts";

/** Further bars are folded away. */
const SHOWN = 10;

interface Ranking {
  readonly title: string;
  readonly about: string;
  /** NaN if there was nothing to measure. */
  readonly valueOf: (result: PlayedScenario) => number;
  readonly barOf: (result: PlayedScenario) => Omit<Bar, "name" | "value">;
  /** The first bar is the worst. */
  readonly isWorse: (a: number, b: number) => number;
}

const more = (a: number, b: number): number => b - a;
const less = (a: number, b: number): number => a - b;

const RANKINGS: readonly Ranking[] = [
  {
    title: "No client could get the lock",
    about: "longest time, in seconds; lower is better",
    valueOf: ({ figures }) => figures.unavailableMs,
    barOf: ({ figures }) => ({ text: `${seconds(figures.unavailableMs)} s`, class: "unavailable" }),
    isWorse: more,
  },
  {
    title: "Waiting for a lock",
    about: "99 of 100 acquires are shorter, in milliseconds; lower is better",
    valueOf: ({ figures }) => figures.acquireMs.p99,
    barOf: ({ figures: { acquireMs } }) => ({
      text: `${ms(acquireMs.p99)} ms`,
      note: `median ${ms(acquireMs.p50)}`,
      class: "latency",
    }),
    isWorse: more,
  },
  {
    title: "Validity left when a loss was told",
    about: "in milliseconds; higher is better, 0 or less is too late",
    valueOf: ({ figures }) => figures.signalMarginMs,
    barOf: ({ figures: { signalMarginMs } }) => ({
      text: `${ms(signalMarginMs)} ms`,
      class: signalMarginMs > 0 ? "margin" : "margin late",
    }),
    isWorse: less,
  },
];

export function rankings(results: readonly PlayedScenario[], linkTo: (name: string) => Content): Markup {
  return tag(
    "div",
    { class: "charts" },
    RANKINGS.map(({ title, about, valueOf, barOf, isWorse }) => {
      const measured = results.filter((result) => Number.isFinite(valueOf(result)));
      if (measured.length === 0) return undefined;
      const bars = measured
        .toSorted((a, b) => isWorse(valueOf(a), valueOf(b)))
        .map((result) => ({ ...barOf(result), name: linkTo(result.scenario.name), value: valueOf(result) }));
      return barChart({ title, about, bars, shown: SHOWN });
    }),
  );
}
