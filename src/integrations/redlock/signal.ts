/** The signal that a routine of `using` gets. */
import type { Lease } from "../../lease/lease.ts";

/** A signal that aborts when the lock is about to be lost. `error` is then an `ExecutionError`, whose `cause` is the reason. */
export type RedlockAbortSignal = AbortSignal & { error?: Error };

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
