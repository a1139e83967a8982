/** Ranks the scenarios of a run by unavailability, acquire time and signal margin. */
import type { PlayedScenario } from "../results/result.ts";
import { type Bar, barChart } from "./bars.ts";
import { type Content, type Markup, tag } from "./markup.ts";
import { marked, unservedIn } from "./table.ts";
import { ms, seconds } from "./words.ts";

/** Further bars are folded away. */
const SHOWN = 10;

interface Ranking {
  readonly title: string;
  readonly about: string;
  /** NaN if there was nothing to measure. */
  readonly valueOf: (result: PlayedScenario) => number;
  readonly barOf: (result: PlayedScenario) => Omit<Bar, "name" | "value">;
  /** 1 if lower values are worse. The worst bar comes first. */
  readonly order: 1 | -1;
}

const RANKINGS: readonly Ranking[] = [
  {
    title: "No client could get the lock",
    about: "longest time, in seconds; lower is better",
    valueOf: ({ figures }) => figures.unavailableMs,
    barOf: ({ figures }) => ({ text: `${seconds(figures.unavailableMs)} s`, class: "unavailable" }),
    order: -1,
  },
  {
    title: "Waiting for a lock",
    about:
      "99th percentile of the calls that got it, without refused calls, in milliseconds; lower is better",
    valueOf: ({ figures }) => figures.acquireMs.p99,
    barOf: ({ figures }) => ({
      text: `${ms(figures.acquireMs.p99)} ms`,
      note: `${unservedIn(figures)} got none; median ${ms(figures.acquireMs.p50)}`,
      class: "latency",
    }),
    order: -1,
  },
  {
    title: "Validity left at the loss signal",
    about: "in milliseconds; higher is better, 0 or less is too late",
    valueOf: ({ figures }) => figures.signalMarginMs,
    barOf: ({ figures: { signalMarginMs } }) => ({
      text: `${ms(signalMarginMs)} ms`,
      class: signalMarginMs > 0 ? "margin" : "margin late",
    }),
    order: 1,
  },
];

export function rankings(results: readonly PlayedScenario[], linkTo: (name: string) => Content): Markup {
  const charts = RANKINGS.map(({ title, about, valueOf, barOf, order }) => {
    const measured = results.filter((result) => Number.isFinite(valueOf(result)));
    if (measured.length === 0) return undefined;
    const bars = measured
      .toSorted((a, b) => order * (valueOf(a) - valueOf(b)))
      .map((result) => {
        const bar = barOf(result);
        return {
          ...bar,
          text: marked(bar.text, result),
          name: linkTo(result.scenario.name),
          value: valueOf(result),
        };
      });
    return barChart({ title, about, bars, shown: SHOWN });
  });
  return tag("div", { class: "charts" }, charts);
}
