/** redlock 4 returns bluebird's promises. These have the methods that its manual and its users rely on most. */
import { type Callback, nodeified } from "./callbacks.ts";

type ErrorClass = abstract new (...args: never[]) => unknown;
type Handler = ((value: never) => unknown) | null | undefined;

class PromiseOf4<T> extends Promise<T> {
  /** Also takes error classes before the handler, and then handles only their errors. */
  override catch<Caught = never>(...args: unknown[]): Promise<T | Caught> {
    const handler = args.pop() as (error: unknown) => Caught;
    if (args.length === 0) return super.catch(handler);
    return super.catch((error: unknown) => {
      if (args.some((errorClass) => error instanceof (errorClass as ErrorClass))) return handler(error);
      throw error;
    });
  }

  /** Ends a chain: an error that is left becomes an unhandled rejection. */
  done(onFulfilled?: Handler, onRejected?: Handler): void {
    void this.then(onFulfilled as never, onRejected as never);
  }

  tap(inspect: (value: T) => unknown): Promise<T> {
    return this.then(async (value) => {
      await inspect(value);
      return value;
    });
  }

  asCallback(callback?: Callback<T>): Promise<T> {
    return nodeified(this, callback);
  }

  nodeify(callback?: Callback<T>): Promise<T> {
    return this.asCallback(callback);
  }
}

/** The result of a call of redlock 4, which also reports to the callback, if any. */
export function resultOf4<T>(promise: Promise<T>, callback: unknown): Promise<T> {
  return nodeified(PromiseOf4.resolve(promise), callback);
}

/** A disposer for bluebird's `Promise.using`, built on the methods by which one copy of bluebird accepts those of another. */
export function disposerOf<T>(acquiring: Promise<T>, dispose: (resource: T) => Promise<unknown>): object {
  let hasListener = false;
  const thenable = {
    // bluebird listens a second time when it disposes, and would report that rejection as unhandled.
    // oxlint-disable-next-line unicorn/no-thenable
    then(onFulfilled: (resource: T) => void, onRejected: (error: unknown) => void): void {
      acquiring.then(onFulfilled, hasListener ? () => {} : onRejected);
      hasListener = true;
    },
    _setDisposable: () => {},
    _isDisposable: () => true,
    _getDisposer: () => disposer,
  };
  const disposer = {
    resource: () => undefined,
    promise: (): object => thenable,
    tryDispose: () => acquiring.then(dispose, () => {}),
  };
  return disposer;
}
