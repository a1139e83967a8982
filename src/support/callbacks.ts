/**
 * How user code is called. Timers and sockets inherit the async context that created them, so each callback runs in its own call's context
 * or in none. Otherwise a `reentrant` call could share an unrelated request's lock, and that request would stay in memory.
 */
import { AsyncResource } from "node:async_hooks";

/** The async context in which it was created, for `runInAsyncScope`. */
export class SavedContext extends AsyncResource {
  /** Jest and Vitest report every resource as an open handle unless it says here that it keeps no process alive. */
  hasRef(): boolean {
    return false;
  }
}

/** Stripped of its context, because this module may be imported during a request. */
const EMPTY_CONTEXT = withoutContext(new SavedContext("HOLDFAST"));

/** Runs `run`, and the timers, sockets and promises it creates, without an async context. */
export function outside<T>(run: () => T): T {
  return EMPTY_CONTEXT.runInAsyncScope(run);
}

/** Passes a user function's exception or rejection to `onError`: an unhandled rejection would end the process. */
export function callGuarded<T>(call: () => T, onError: (error: unknown) => void): T | undefined {
  try {
    return syncResult(call(), onError);
  } catch (error) {
    onError(error);
    return undefined;
  }
}

/** Returns a synchronous value. For a promise, returns undefined and passes its rejection to `onError`. */
export function syncResult<T>(value: T, onError: (error: unknown) => void = () => {}): T | undefined {
  if (!isThenable(value)) return value;
  void Promise.resolve(value).catch(onError);
  return undefined;
}

function isThenable(value: unknown): value is PromiseLike<unknown> {
  return typeof value === "object" && value !== null && "then" in value && typeof value.then === "function";
}

/** A process warning, for problems that belong to no call. */
export function warn(message: string, code: string): void {
  outside(() => process.emitWarning(message, { code }));
}

/** Node stores a resource's context and its two ids under symbols. Deno has no `triggerAsyncId`. */
function withoutContext(resource: AsyncResource): AsyncResource {
  const kept: unknown[] = [resource.asyncId(), resource.triggerAsyncId?.()];
  const stores = resource as unknown as Record<symbol, unknown>;
  for (const name of Object.getOwnPropertySymbols(resource))
    if (!kept.includes(stores[name])) Reflect.deleteProperty(resource, name);
  return resource;
}
