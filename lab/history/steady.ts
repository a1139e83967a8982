/** The times in which the servers did not change. Progress and truth can be judged only there. */
import type { History, SteadyFact } from "./history.ts";
import type { Span } from "./spans.ts";

export interface Steady extends Span, Pick<SteadyFact, "isFit" | "settleMs" | "hidesFailovers"> {
  /** From here on, every process has had the time to notice how the servers are. */
  readonly settledAt: number;
  /** From here on, locks must be back; Infinity while the servers are unfit. */
  readonly returnAt: number;
}

export function steadyTimesOf(history: History): Steady[] {
  const changes = history
    .filter((event) => event.type === "steady" || (event.type === "fault" && event.isHarmless !== true))
    .sort((a, b) => a.at - b.at);
  return changes.flatMap((event, index) => {
    if (event.type !== "steady") return [];
    const { at, isFit, settleMs, returnMs, hidesFailovers = false } = event;
    const span = { from: at, to: changes[index + 1]?.at ?? Infinity };
    return {
      ...span,
      isFit,
      settleMs,
      hidesFailovers,
      settledAt: at + settleMs,
      returnAt: isFit ? at + returnMs : Infinity,
    };
  });
}

export function steadyAt(times: readonly Steady[], at: number): Steady | undefined {
  return times.find(({ from, to }) => from <= at && at < to);
}
