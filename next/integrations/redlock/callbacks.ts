/** Calls redlock's callbacks and listeners. Their errors become warnings, because the process may hold other locks. */
import type { EventEmitter } from "node:events";

import { callGuarded, warn } from "../../support/callbacks.ts";
import { textOf } from "../../support/text.ts";

/** The callbacks of redlock 4. */
// oxlint-disable-next-line typescript/no-explicit-any -- As in its declarations.
export type Callback<T> = (error: any, result?: T) => void;

/** Returns the promise, and reports its outcome to the callback, if any. */
export function nodeified<T>(promise: Promise<T>, callback: unknown): Promise<T> {
  if (typeof callback !== "function") return promise;
  const report = (...outcome: Parameters<Callback<T>>): void =>
    void callGuarded<unknown>(() => (callback as Callback<T>)(...outcome), warnOfFailure);
  promise.then((result) => report(null, result), report);
  return promise;
}

/** Like `emit`, but a listener that throws affects neither the others nor the caller. */
export function emitTo(emitter: EventEmitter, event: string, ...values: readonly unknown[]): void {
  for (const listener of emitter.rawListeners(event))
    callGuarded<unknown>(() => Reflect.apply(listener, emitter, values), warnOfFailure);
}

function warnOfFailure(error: unknown): void {
  warn(`a callback given to holdfast/redlock failed: ${textOf(error)}`, "HOLDFAST_CALLBACK");
}
