/** Watches the work under one lease for what events do not show: a hold without work, and a body that outlives its lease. */
import { promiseHooks } from "node:v8";

import type { LossCause } from "../../../src/index.ts";
import type { WatchedLease } from "../../../src/for-lab.ts";
import { monotonicMs } from "../machine/monotonic.ts";
import type { UserCodeWatch } from "./user-code.ts";

/** A hold that awaits nothing but lasts longer has done synchronous work. */
const EMPTY_MS = 2;

export class WorkWatch {
  readonly #op: string;
  readonly #watch: UserCodeWatch;
  readonly #since = monotonicMs();
  /** The promises that the body created before its first `await`, and that have not settled. */
  readonly #pending = new Set<Promise<unknown>>();
  #stopWatching: (() => void) | undefined;
  /** The event loop has not turned since the grant, so the work has awaited no timer and no I/O. */
  #isFirstTurn = true;
  #isRunning = false;
  #isLost = false;

  constructor(op: string, lease: WatchedLease, watch: UserCodeWatch) {
    this.#op = op;
    this.#watch = watch;
    lease.aroundBody((body) => this.#run(body));
    setImmediate(() => {
      this.#isFirstTurn = false;
      this.#stopWatching?.();
    });
  }

  lost(cause: LossCause): void {
    if (cause !== "closed") this.#watch.failed("lost lease");
    this.#isLost = true;
    if (this.#isRunning) this.#watch.noted({ type: "outlives", op: this.#op });
  }

  releasing(): void {
    const leavesWork = this.#pending.size > 0;
    if (this.#isFirstTurn && !this.#isLost && (leavesWork || monotonicMs() < this.#since + EMPTY_MS))
      this.#watch.noted({ type: "empty", op: this.#op, leavesWork });
  }

  #run<T>(body: () => T): T {
    if (this.#isFirstTurn)
      this.#stopWatching = promiseHooks.onSettled(
        (promise) => void this.#pending.delete(promise),
      ) as () => void;
    const stopCounting = promiseHooks.onInit((promise) => void this.#pending.add(promise)) as () => void;
    let result: T;
    try {
      result = body();
    } finally {
      stopCounting();
    }
    if (result instanceof Promise) {
      const ended = (): void => {
        this.#isRunning = false;
        if (this.#isLost) this.#watch.noted({ type: "returned", op: this.#op });
      };
      this.#isRunning = true;
      result.then(ended, ended);
    }
    return result;
  }
}
