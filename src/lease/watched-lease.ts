/**
 * What `holdfast chaos` learns from an event beyond its public fields. The event may come from another copy of the package, of 0.8.0 or
 * later, so the members that this file reads keep their names.
 */
import type { HoldfastEvent } from "../events.ts";
import { CONTROL, type LeaseControl } from "./lease-control.ts";
import type { Lease } from "./lease.ts";
import { NODE_KEYS } from "../waiting/failures.ts";

export interface WatchedLease {
  readonly lease: Pick<Lease, "isHeld" | "remainingMs">;
  /** Its keys, and those that it shares with other readers, with their prefix. */
  readonly keys: readonly string[];
  readonly shared: readonly string[] | undefined;
  /** As they apply to its call. */
  readonly ttlMs: number;
  readonly restartGuard: string;
  /** 0 for a single try. Undefined if only a signal ends the wait: that may be a timeout, as it is in a semaphore. */
  readonly waitMs: number | undefined;
  /** The time since the grant. */
  ageMs(): number;
  /** Whether it is released, or known to be lost. */
  hasEnded(): boolean;
  /** Calls `heard` before any request that lets other clients in. Events come only after the replies. */
  onYield(heard: (step: "downgrade" | "release") => void): void;
  /** Lets `run` call the body of `using` or `lead`. */
  aroundBody(run: <T>(body: () => T) => T): void;
}

/** Call it while the event is delivered, before the holder gets its lease. Undefined if that copy of the package is too old. */
export function watchLease(event: HoldfastEvent & { type: "acquired" }): WatchedLease | undefined {
  const control = Reflect.get(event, CONTROL) as LeaseControl | undefined;
  if (control === undefined) return undefined;
  const { lease, lock, acquiredAt } = control;
  const { call, home } = control.terms;
  const waitMs = call.waitMs === Infinity && call.signal !== undefined ? undefined : call.waitMs;
  return {
    lease,
    keys: lock.nodeKeys,
    shared: lock.sharedKeys,
    ttlMs: call.askedTtlMs,
    restartGuard: home.settings.restartGuard,
    waitMs: call.once ? 0 : waitMs,
    ageMs: () => home.clock.now() - acquiredAt,
    hasEnded: () => !control.isOpen,
    onYield: (heard) => void (control.onYield = heard),
    aroundBody: (run) => void (control.watchBody = run),
  };
}

/** The keys of a failed call, with their prefix. */
export function refusedKeys(event: HoldfastEvent & { type: "acquire-failed" }): readonly string[] {
  return (Reflect.get(event, NODE_KEYS) as readonly string[] | undefined) ?? event.keys;
}
