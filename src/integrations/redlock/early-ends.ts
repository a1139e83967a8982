/** The servers keep a lock for at least 500 ms, and never shorten it. Where redlock would end it sooner, this process releases it. */
import { controlOf } from "../../lease/lease-control.ts";
import { outside } from "../../support/callbacks.ts";
import type { Timer } from "../../clock/clock.ts";
import { fakeableTimer } from "../../clock/machine-clocks.ts";
import type { Lease } from "../../lease/lease.ts";

const timers = new WeakMap<Lease, Timer>();
/** Those whose value the program has read. Another process may have rebuilt and extended such a lock, so no timer releases it. */
const passedOn = new WeakSet<Lease>();

export function noteValueRead(lease: Lease): void {
  passedOn.add(lease);
}

/** Compute the lock's `expiration` first, so that the release never comes before it. */
export function endAfter(lease: Lease, durationMs: number, isMock: boolean): void {
  cancelEnd(lease);
  const control = controlOf(lease);
  const { extensions, terms } = control;
  if (terms.call.autoExtend || (!isMock && control.lastsMs() <= durationMs)) return;
  const end = (): void => {
    if (passedOn.has(lease) && !isMock) return;
    // The holder may have extended `lock.lease` directly.
    if (control.extensions === extensions && control.renewal.calls === 0) void lease.release();
  };
  const { clock } = terms.home;
  // The keys of ioredis-mock expire by a test's fake timers, so its locks must too.
  const start = () => (isMock ? fakeableTimer(durationMs, end) : clock.at(clock.now() + durationMs, end));
  timers.set(lease, outside(start));
}

export function cancelEnd(lease: Lease): void {
  timers.get(lease)?.cancel();
}
