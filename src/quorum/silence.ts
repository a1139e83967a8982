/** How long to wait for a node that has not replied (C3, C7, K5). No vote is counted or dropped here. */
import type { Instant } from "../clock/clock.ts";
import type { Poll } from "./context.ts";

/** More would be useless: a connection is dropped after four node timeouts of silence. */
const DOUBLINGS_MAX = 2;
/** With three, a node that takes twice its best time still counts. */
const ROUND_TRIPS = 3;
/** What schedulers and timers add to a round trip. */
const JITTER_MS = 1;

/**
 * When a request that began at `beganAt` stops waiting for a node. `heardAt` is the server's last reply to any request
 * (redis/session/health.ts), so a busy node is late, not dead.
 */
export function silenceEnds(heardAt: Instant | undefined = -Infinity, poll: Poll, beganAt: Instant): Instant {
  const { timeoutMs, longestMs = timeoutMs } = poll;
  return Math.min(Math.max(beganAt, heardAt) + timeoutMs, beganAt + Math.max(longestMs, timeoutMs));
}

/** Doubles with each attempt that got no reply at all: more requests would only slow a busy server down. */
export function attemptTimeoutMs(nodeTimeoutMs: number, timeoutsInARow: number): number {
  return nodeTimeoutMs * 2 ** Math.min(timeoutsInARow, DOUBLINGS_MAX);
}

export type RoundTrips = { roundTripMs(index: number): number | undefined };

/** The wait for a node in a contested round. A node that missed it is not waited for until it replies again. */
export class Stragglers {
  readonly late: Set<number> = new Set();
  /** How long a quorum took in the last contested round. */
  quorumTookMs: number = Infinity;
  readonly #roundTrips: RoundTrips;

  constructor(roundTrips: RoundTrips) {
    this.#roundTrips = roundTrips;
  }

  /** Counts from the request. The node's usual round trip is included, so a distant node is waited for. */
  graceMs(index: number, tookMs: number = this.quorumTookMs): number {
    if (this.late.has(index)) return 0;
    return ROUND_TRIPS * Math.max(tookMs, this.#roundTrips.roundTripMs(index) ?? 0) + JITTER_MS;
  }
}
