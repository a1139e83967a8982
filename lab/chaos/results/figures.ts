/** The figures of a run, counted from its history. */
import { eventsOf, groupedBy, type History, type HistoryEvent } from "../../history/history.ts";
import { overlapsOf } from "../../history/overlaps.ts";
import { joined, lengthOf } from "../../history/spans.ts";
import { longestOutageMs, recoveryMs } from "../../history/waits.ts";
import { faultsOf } from "../../sim/summary.ts";
import { quantile } from "../report/columns.ts";
import { signalsOf } from "../report/signals.ts";
import type { Figures } from "./result.ts";

/** A call without an answer waits until `endedAt`. */
export function figuresOf(history: History, endedAt: number = history.at(-1)?.at ?? 0): Figures {
  const count = (type: HistoryEvent["type"]) => eventsOf(history, type).length;
  const late = staleWrites(history);
  const times = acquireTimes(history);
  return {
    acquires: count("acquiring"),
    leases: count("acquired"),
    extensions: count("extended"),
    losses: count("lost"),
    faults: faultsOf(history),
    overlapMs: lengthOf(...joined(overlapsOf(history))),
    signalMarginMs: signalMarginMs(history),
    writes: count("write"),
    staleWrites: late.length,
    staleWritesRefused: late.filter(({ isStored }) => !isStored).length,
    lostUpdates: lostUpdates(history),
    acquireMs: { p50: quantile(times, 0.5), p99: quantile(times, 0.99), max: quantile(times, 1) },
    unavailableMs: longestOutageMs(history, endedAt),
    recoveryMs: recoveryMs(history, endedAt),
  };
}

function signalMarginMs(history: History): number {
  const margins = signalsOf(history).flatMap(({ marginMs, hindrance }) =>
    hindrance === undefined ? [marginMs] : [],
  );
  return margins.length === 0 ? NaN : Math.min(...margins);
}

type WriteEvent = HistoryEvent & { type: "write" };

/** Writes that came after a larger fence was granted. */
function staleWrites(history: History): WriteEvent[] {
  const largest = new Map<string, number>();
  const fenceOf = (key: string) => largest.get(key) ?? -Infinity;
  return history.filter((event): event is WriteEvent => {
    if (event.type === "acquired")
      for (const key of event.keys) largest.set(key, Math.max(event.fence, fenceOf(key)));
    return event.type === "write" && fenceOf(event.key) > event.fence;
  });
}

/**
 * Two clients that counted from the same number have lost one update. If the last of them set the counter back, the updates
 * beyond its number are lost too.
 */
function lostUpdates(history: History): number {
  const counters = [...groupedBy(eventsOf(history, "counted"), ({ key }) => key).values()];
  return counters.reduce((lost, events) => {
    const reads = events.map(({ read }) => read);
    const last = reads.at(-1) ?? 0;
    // A client may report late, so the last place alone proves nothing.
    const setBack = reads.indexOf(last) < reads.length - 1 ? quantile(reads, 1) - last : 0;
    return lost + reads.length - new Set(reads).size + setBack;
  }, 0);
}

/** Without the calls by which chaos confirms the recovery. */
function acquireTimes(history: History): number[] {
  const askedAt = new Map<string, number>();
  return history.flatMap((event) => {
    if (event.type === "acquiring" && !event.mustSucceed) askedAt.set(event.op, event.at);
    const began = event.type === "acquired" ? askedAt.get(event.op) : undefined;
    return began === undefined ? [] : [event.at - began];
  });
}
