/** What a lease needs from the rest of the library, and its public types. */
import type { Clock, Instant } from "../clock/clock.ts";
import type { ValidityRules } from "../clock/validity.ts";
import type { Events } from "../events.ts";
import type { Fleet } from "../node/fleet.ts";
import type { Question, Timeouts } from "../node/patience.ts";
import type { ReleaseReport } from "../quorum/held-lock.ts";
import type { Beats } from "./beats.ts";
import type { LeaseControl } from "./lease-control.ts";
import type { LeaseLimits } from "./lease-state.ts";
import type { Restoration } from "./restoration.ts";

export interface LeaseRequest extends LeaseLimits {
  readonly owner: string;
  readonly autoExtend: boolean;
  /** How long the work may block the event loop; 0 if the call doesn't say. */
  readonly maxBlockMs: number;
  /** A thread renews the lease (H2). */
  readonly inThread: boolean;
  /** The caller's ttl, before `maxHoldMs` and `lockDelayMs` changed it. */
  readonly askedTtlMs?: number | undefined;
}

/** What became of the work under a lease (K10). `unused`: no caller ever got the lease. */
export type Work = "done" | "undone" | "unused";

/** The call that acquired a lease, and its locker. */
export interface LeaseTerms {
  readonly call: LeaseRequest;
  /** `holdfast chaos` reads `home.clock` in programs with another version of this package, so these names must stay. */
  readonly home: LeaseServices<this>;
  /** Set before the release by a caller that does not wait for its confirmation (K5). */
  onReleaseWritten?: (() => void) | undefined;
  /** Set before the release: if the work is done, the nodes keep the lock until then (O1). */
  doneUntil?: Instant | undefined;
}

export interface LeaseServices<Call> {
  readonly clock: Clock & { stallsAfter?(since: Instant): number[] };
  readonly settings: Timeouts & ValidityRules;
  readonly fleet: Pick<Fleet, "nodes" | "outlook" | "partFor">;
  readonly events: Events;
  readonly beats: Beats;
  readonly restoration: Restoration;
  readonly quorum: number;
  readonly ignoresGarbage?: boolean;
  readonly queue: { waitingFor(call: Call): number; share(call: Call): void; leave(call: Call): void };
  checkTtl(ttlMs: number): void;
  despitePauses<T>(question: Question<T>): Promise<T>;
  readonly held: {
    /** Never rejects. */
    release(call: Call, control: LeaseControl, work: Work): Promise<ReleaseReport>;
    /** From `locker.leases()`; idempotent. */
    remove(call: Call): void;
  };
}

/**
 * A lock on its way to another process: plain data, to be sent as JSON. Any process with the token can adopt the lock, so keep the token as
 * secret as the right to hold the lock.
 */
export interface LeaseToken {
  /** The keys as they were asked for, without prefix; the adopter needs the same `keyPrefix`. */
  readonly keys: readonly string[];
  /** The value of the lock on the nodes. */
  readonly holder: string;
  /** The fence, which the adopter gets, too. */
  readonly fence: number;
  /** The largest proposal made for this lock, a fence or more. */
  readonly proposal: number;
  /** The ttl of the lock, in ms; `adopt` extends the lock by it. */
  readonly ttlMs: number;
  /** Those of the keys that the lease shares; undefined if there are none. */
  readonly shared?: readonly string[] | undefined;
}

/** Options of `lease.release`. */
export interface ReleaseOptions {
  /**
   * Whether the work under the lease is done. With false, `oncePer` and `holdAtLeastMs` do not keep the lock: it is free at once, so that another
   * client can do the work. A permit stays in any case, since a rate limit counts calls, not their success. Default true, unless the holder was
   * told to stop, as by its signal. A lost lease keeps no lock.
   */
  readonly done?: boolean | undefined;
}

/** Marks the token of a lease that goes on in another thread (H2). */
export const IN_USE: unique symbol = Symbol("holdfast.in-use");
