/** Why a lease has expired, where its process or its horizon is the cause, and which option helps. */
import type { NodeReport } from "../errors.ts";

/** What a `LeaseLostError` says beyond its cause. */
export interface Explanation {
  readonly nodes: readonly NodeReport[];
  readonly what?: string | undefined;
}

export function unconfirmedFor(ageMs: number, horizonMs: number): string {
  return (
    `lost: the servers last confirmed it ${Math.round(ageMs)} ms ago, and one that loses its data grants the key again after ${horizonMs} ms. ` +
    "To outlast a longer pause or outage, raise quarantineTtlMs in all clients"
  );
}

/** Adds the stalls to an explanation. A server that seemed silent or late to a stalled process may have been neither. */
export function withStalls({ nodes, what }: Explanation, stallsMs: readonly number[]): Explanation {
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
