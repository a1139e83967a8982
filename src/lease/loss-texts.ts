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

/** A server that seemed silent or late to a stalled process may have been neither. */
export function stalled(
  stallsMs: readonly number[],
  nodes: readonly NodeReport[],
  limit: string,
): Explanation {
  const times = stallsMs.length > 1 ? ` ${stallsMs.length} times, once` : "";
  const what =
    `lost: this process stood still${times} for at least ${Math.floor(Math.max(...stallsMs))} ms, and could not extend it. ` +
    `For synchronous work, set the call's maxBlockMs; for a process that is frozen or starved, raise ${limit}`;
  const isBlameless = ({ verdict, reason }: NodeReport) =>
    verdict === "granted" || verdict === "unanswered" || reason === "timeout" || reason === "clock";
  return { what, nodes: nodes.filter((report) => !isBlameless(report)) };
}
