/** The figures of a run, counted from its history. */
import {
  eventsOf,
  type History,
  type HistoryEvent,
  type LeaseRecord,
  leasesOf,
} from "../../history/history.ts";
import { faultsOf, recoveryOf } from "../../sim/summary.ts";
import { overlapsOf } from "../../history/overlaps.ts";
import { signalsOf } from "../report/signals.ts";
import type { Figures } from "./result.ts";

export function figuresOf(history: History): Figures {
  const count = (type: HistoryEvent["type"]) => history.filter((event) => event.type === type).length;
  const leases = leasesOf(history);
  const late = staleWrites(history);
  return {
    acquires: count("acquiring"),
    leases: count("acquired"),
    extensions: count("extended"),
    losses: count("lost"),
    faults: faultsOf(history),
    overlapMs: overlapsOf(history).reduce((sum, { from, to }) => sum + to - from, 0),
    signalMarginMs: signalMarginMs(history),
    writes: count("write"),
    staleWrites: late.length,
    staleWritesRefused: late.filter(({ isStored }) => !isStored).length,
    lostUpdates: lostUpdates(history),
    acquireMs: distribution(acquireTimes(history)),
    unavailableMs: unavailableMs(history, leases),
    recoveryMs: recoveryOf(history),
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

/** Two clients that counted from the same number have lost one update. */
function lostUpdates(history: History): number {
  const reads = eventsOf(history, "counted").map(({ key, read }) => `${key} ${read}`);
  return reads.length - new Set(reads).size;
}

function acquireTimes(history: History): number[] {
  const askedAt = new Map<string, number>();
  return history.flatMap((event) => {
    if (event.type === "acquiring" && !event.mustSucceed) askedAt.set(event.op, event.at);
    const began = event.type === "acquired" ? askedAt.get(event.op) : undefined;
    return began === undefined ? [] : [event.at - began];
  });
}

function distribution(times: readonly number[]): Figures["acquireMs"] {
  const sorted = times.toSorted((a, b) => a - b);
  const at = (share: number) => sorted[Math.min(sorted.length - 1, Math.floor(share * sorted.length))] ?? NaN;
  return { p50: at(0.5), p99: at(0.99), max: at(1) };
}

/** The longest time in which a client waited while the lock had no holder. */
function unavailableMs(history: History, leases: readonly LeaseRecord[]): number {
  const ends = new Map(leases.map(({ op, endedAt }) => [op, endedAt]));
  let [worst, heldUntil, askedAt] = [0, -Infinity, Infinity];
  for (const event of history) {
    if (event.type === "acquiring") askedAt = Math.min(askedAt, Math.max(event.at, heldUntil));
    if (event.type !== "acquired") continue;
    worst = Math.max(worst, event.at - Math.max(askedAt, heldUntil));
    heldUntil = Math.max(heldUntil, ends.get(event.op) ?? event.at);
    askedAt = Infinity;
  }
  return worst;
}
