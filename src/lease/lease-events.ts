/** What a lease tells its locker's observer. */
import type { Clock, Instant } from "../clock/clock.ts";
import type { Events } from "../events.ts";
import type { ReleaseReport } from "../quorum/lock.ts";
import type { Lease } from "./lease.ts";
import type { DetectedLoss } from "./terms.ts";

/** What events need of a `LeaseControl`. */
export interface ObservedLease {
  readonly lease: Lease;
  readonly terms: { readonly home: { readonly events: Events } };
  readonly clock: Clock;
  readonly acquiredAt: Instant;
  isWanted: boolean;
}

export function noteWaiters(control: ObservedLease): void {
  const { keys, fence, waiters } = control.lease;
  if (waiters > 0 && !control.isWanted)
    control.terms.home.events.emit(() => ({ type: "wanted", keys, fence, waiters }));
  control.isWanted = waiters > 0;
}

export function emitLost({ lease, terms }: ObservedLease, cause: DetectedLoss): void {
  const { keys, fence } = lease;
  terms.home.events.emit(() => ({ type: "lost", keys, fence, cause, marginMs: lease.remainingMs() }));
}

export function emitReleased(
  { acquiredAt, clock, lease, terms }: ObservedLease,
  outcome: ReleaseReport["outcome"],
  beganAt: Instant,
  validUntil: Instant,
): void {
  const { keys, fence } = lease;
  const times = {
    heldMs: beganAt - acquiredAt,
    durationMs: clock.coarseNow() - beganAt,
    remainingMs: Math.max(0, validUntil - beganAt),
  };
  terms.home.events.emit(() => ({ type: "released", keys, fence, outcome, ...times }));
}
