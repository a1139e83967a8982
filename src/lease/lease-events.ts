/** What a lease tells its locker's observer. */
import type { Instant } from "../clock/clock.ts";
import type { ReleaseReport } from "../quorum/lock.ts";
import type { LeaseControl } from "./lease-control.ts";
import type { DetectedLoss } from "./terms.ts";

export function noteWaiters(control: LeaseControl): void {
  const { keys, fence, waiters } = control.lease;
  if (waiters > 0 && !control.isWanted)
    control.terms.home.events.emit(() => ({ type: "wanted", keys, fence, waiters }));
  control.isWanted = waiters > 0;
}

export function emitLost({ lease, terms }: LeaseControl, cause: DetectedLoss): void {
  const { keys, fence } = lease;
  terms.home.events.emit(() => ({ type: "lost", keys, fence, cause, marginMs: lease.remainingMs() }));
}

export function emitReleased(
  { acquiredAt, clock, lease, terms }: LeaseControl,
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
