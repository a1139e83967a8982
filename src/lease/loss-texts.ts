/** Why a lease has expired, where its process or its horizon is the cause, and which option helps. */
import type { Clock, Instant } from "../clock/clock.ts";
import type { SystemClock } from "../clock/system-clock.ts";
import type { NodeReport } from "../errors.ts";
import type { HeldLock } from "../quorum/lock.ts";
import { reportsOf } from "../quorum/reports.ts";
import { BEAT_FRACTION } from "./renewal.ts";
import type { DetectedLoss, LeaseRequest } from "./terms.ts";

/** What a `LeaseLostError` says beyond its cause. */
export interface Explanation {
  readonly nodes: readonly NodeReport[];
  readonly what?: string | undefined;
}

/** What an explanation needs of a `LeaseControl`. */
interface LostLease {
  readonly clock: Clock;
  readonly endsAt: Instant;
  readonly lock: HeldLock;
  readonly terms: { readonly call: LeaseRequest; readonly home: { readonly clock: SystemClock } };
}

/** A stall is the cause if it has cost a renewing lease as much time as lies between two extensions. */
export function explanationOf({ clock, endsAt, lock, terms }: LostLease, cause: DetectedLoss): Explanation {
  const { fleet, evidence, validUntil, confirmedAt, ttlMs } = lock;
  const { horizonMs } = fleet.terms;
  const nodes = evidence?.win === undefined ? reportsOf(fleet, evidence, lock.claim()) : [];
  if (cause !== "expired") return { nodes };
  const isUnconfirmed = validUntil < endsAt && clock.now() < endsAt;
  const renews = isUnconfirmed || terms.call.autoExtend;
  const stallsMs = renews ? terms.home.clock.stallsAfter(confirmedAt) : [];
  const what = isUnconfirmed ? unconfirmedFor(clock.now() - confirmedAt, horizonMs) : undefined;
  const isStalled = stallsMs.reduce((sum, ms) => sum + ms, 0) >= BEAT_FRACTION * Math.min(ttlMs, horizonMs);
  return isStalled ? withStalls({ nodes, what }, stallsMs) : { nodes, what };
}

function unconfirmedFor(ageMs: number, horizonMs: number): string {
  return (
    `lost: the servers last confirmed it ${Math.round(ageMs)} ms ago, and one that loses its data grants the key again after ${horizonMs} ms. ` +
    "To outlast a longer pause or outage, raise quarantineTtlMs in all clients"
  );
}

/** Adds the stalls to an explanation. A server that seemed silent or late to a stalled process may have been neither. */
function withStalls({ nodes, what }: Explanation, stallsMs: readonly number[]): Explanation {
  const times = stallsMs.length > 1 ? ` ${stallsMs.length} times, once` : "";
  const stall = `stood still${times} for at least ${Math.floor(Math.max(...stallsMs))} ms`;
  const advice = "For synchronous work, set the call's maxBlockMs";
  const isBlameless = ({ verdict, reason }: NodeReport) =>
    verdict === "granted" || verdict === "unanswered" || reason === "timeout" || reason === "clock";
  return {
    nodes: nodes.filter((report) => !isBlameless(report)),
    what:
      what === undefined
        ? `lost: it was not extended in time, since this process ${stall}. ${advice}; for a process that is frozen or starved, raise the locker's ttlMs`
        : `${what}. This process ${stall}. ${advice}`,
  };
}
