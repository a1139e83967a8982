/** The arguments of a routine of `using`. */
import { controlOf, type Lease } from "../../lease/lease.ts";
import type { Lock } from "./lock.ts";

/** A signal that aborts when the lock is about to be lost. `error` is then an `ExecutionError`, whose `cause` is the reason. */
export type RedlockAbortSignal = AbortSignal & { error?: Error };

/** The second argument of a routine, as in `@sesamecare-oss/redlock`. */
export interface RedlockUsingContext {
  /** The current lock: a new object after each extension. */
  readonly lock: Lock;
  /** How often the lock was extended. */
  readonly extensions: number;
  /** The fencing token, unchanged by extensions. */
  readonly fence: number;
}

export interface Routine<T> {
  (signal: RedlockAbortSignal, context: RedlockUsingContext): Promise<T>;
  /** Every function has this. Declaring it makes TypeScript accept a subclass whose `using` takes redlock 5's routine, without a context. */
  readonly length: number;
}

export function signalOf({ signal }: Lease, errorOf: (reason: Error) => Error): RedlockAbortSignal {
  let error: Error | undefined;
  return Object.defineProperty(signal, "error", {
    configurable: true,
    get: () => (error ??= signal.aborted ? errorOf(signal.reason as Error) : undefined),
    set: (own: Error) => {
      error = own;
    },
  });
}

export function contextOf(lease: Lease, make: () => Lock): RedlockUsingContext {
  let [lock, madeAt] = [make(), 0];
  return {
    fence: lease.fence,
    get extensions() {
      return controlOf(lease).extensions;
    },
    get lock() {
      if (madeAt !== controlOf(lease).extensions) lock = make();
      madeAt = controlOf(lease).extensions;
      return lock;
    },
  };
}
