/** The servers keep a lock for at least 500 ms, and never shorten it. Where redlock would end it sooner, this process releases it. */
import { outside } from "../callbacks.ts";
import type { Timer } from "../clock/clock.ts";
import { controlOf, type Lease } from "../lease/lease.ts";

const timers = new WeakMap<Lease, Timer>();

/** Compute the lock's `expiration` first, so that the release never comes before it. */
export function endAfter(lease: Lease, durationMs: number): void {
  cancelEnd(lease);
  const control = controlOf(lease);
  const { extensions, terms } = control;
  if (terms.call.autoExtend || lease.remainingMs() <= durationMs) return;
  const end = (): void => {
    // The holder may have extended `lock.lease` directly.
    if (control.extensions === extensions && control.extension === undefined) void lease.release();
  };
  const { clock } = terms.home;
  timers.set(
    lease,
    outside(() => clock.at(clock.now() + durationMs, end)),
  );
}

export function cancelEnd(lease: Lease): void {
  timers.get(lease)?.cancel();
}
