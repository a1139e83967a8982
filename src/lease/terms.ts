/** What a lease needs from the rest of the library, and its public types. */
import type { Stamp } from "../rules.ts";
import type { LockKeys } from "./lock-keys.ts";

export type DetectedLoss = "expired" | "gone" | "max-hold" | "closed";

/** The keys that the caller asked for, and the limits that end a lease before its lock. */
export interface LeaseRequest {
  readonly asked: LockKeys;
  /** Infinity for no limit. */
  readonly maxHoldMs: number;
  /** The part of the ttl that is reserved for the last writes of a lost holder. */
  readonly lockDelayMs: number;
  /** The same, as a part of the validity. */
  readonly reserveMs: number;
  /** The caller's ttl, if it is shorter than the lock's and nothing extends it by itself. */
  readonly shortTtlMs?: number | undefined;
  /** The holder of a plain lock of holdfast/redlock has no signal, and works on whatever happens. */
  readonly cannotBeTold?: boolean;
  /** The lease renews although its call didn't ask for that. */
  readonly mayBeDropped?: boolean;
  readonly owner: string;
  readonly autoExtend: boolean;
  /** How long the work may block the event loop; 0 if the call doesn't say. */
  readonly maxBlockMs: number;
  /** A thread renews the lease. */
  readonly inThread: boolean;
  /** The caller's ttl, before `maxHoldMs` and `lockDelayMs` changed it. */
  readonly askedTtlMs?: number | undefined;
}

/** What became of the work under a lease. `unused`: no caller ever got the lease. */
export type Work = "done" | "undone" | "unused";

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
  /** Who had the lock last. Default: the process that acquired it. */
  readonly keeper?: string | undefined;
  /** What its lease knew of the servers. Without them, the lock must still be where it was first granted. */
  readonly stamps?: readonly (Stamp | null)[] | undefined;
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

/** Marks the token of a lease that goes on, as in another thread. Its adoption leaves the lock to that lease too, unless the mark is "release". */
export const IN_USE: unique symbol = Symbol("holdfast.in-use");
