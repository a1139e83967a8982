/** What a locker and the thread that renews its leases tell each other. */
import type { Instant } from "../../clock/clock.ts";
import type { NodeReport } from "../../errors.ts";
import type { HoldfastEvent } from "../../events.ts";
import type { Explanation } from "../../lease/loss-texts.ts";
import type { DetectedLoss, LeaseToken, Work } from "../../lease/terms.ts";
import type { AcquireOptions } from "../../options/options.ts";
import type { LockTimes } from "../../quorum/lock.ts";

/** How often the main thread shows that its event loop turns. */
export const PULSE_MS = 250;

interface Loss {
  readonly cause: DetectedLoss;
  readonly isWarning: boolean;
}

/** What the main thread can ask of a lease. Each has a reply. */
export type Request =
  | { readonly op: "extend"; readonly ttlMs: number | undefined }
  | { readonly op: "release"; readonly work: Work; readonly doneForMs: number | undefined }
  | { readonly op: "lose"; readonly loss: Loss }
  | { readonly op: "confirm" | "refresh" | "downgrade" | "detach" };

/** Its reply says whether the thread has extended the lock. */
export interface Keep {
  readonly type: "keep";
  /** Of the reply, and from then on of the lease. */
  readonly id: number;
  readonly token: LeaseToken;
  readonly options: Pick<AcquireOptions, "maxHoldMs" | "holdAtLeastMs" | "lockDelayMs" | "minValidityMs">;
  readonly maxBlockMs: number;
  readonly nodeKeys: readonly string[];
  /** The time that the thread has for its reply. */
  readonly withinMs: number;
  /** Whether the locker has an observer. */
  readonly isHeard: boolean;
}

export type ToThread =
  | Keep
  | { readonly type: "open"; readonly id: number }
  | { readonly type: "pulse"; readonly now: Instant }
  | { readonly type: "request"; readonly lease: number; readonly id: number; readonly request: Request }
  | { readonly type: "close"; readonly id: number; readonly withinMs: number };

/** A lease as its thread sees it, with times on the main thread's clock. */
export interface Standing extends LockTimes {
  readonly extensions: number;
  /** It ends by `maxHoldMs`. */
  readonly isAtLimit: boolean;
  readonly loss: Loss | undefined;
  /** Why it would expire, if the thread knows. */
  readonly explanation: Explanation | undefined;
}

export interface Reply {
  readonly type: "reply";
  readonly id: number;
  readonly value?: unknown;
  /** Set if the request has failed. */
  readonly nodes?: readonly NodeReport[];
  /** The reason for a failure that the nodes don't explain. */
  readonly why?: string | undefined;
}

export type FromThread =
  | Reply
  | { readonly type: "standing"; readonly lease: number; readonly standing: Partial<Standing> }
  | { readonly type: "event"; readonly event: HoldfastEvent };

/** A locker's end of its channel to the thread. */
export interface ThreadPort {
  /** Call before each lock. Passes on the present options of the clients and the process, and throws if a thread can't have them. */
  prepare(): void;
  post(message: ToThread): void;
  /** The next message, without waiting for the event loop. */
  take(): FromThread | undefined;
  listen(heard: (message: FromThread) => void, ended: (why: string) => void): void;
  /** Whether the port keeps the process alive. */
  hold(isNeeded: boolean): void;
  /** Runs `run` in the next turn of the event loop, and causes none. Does nothing where that is impossible. */
  inNextTurn(run: () => void): void;
  close(): Promise<void>;
}
