/** Whether a locker is in use, or has been idle for so long that it may stop checking its servers (G13). No vote depends on it. */
import { outside } from "../callbacks.ts";
import type { Clock, Instant } from "../clock/clock.ts";
import type { FleetActivity } from "../node/fleet.ts";

/** Use is noticed at check-ups, which are 5 s apart. So two of them follow the last use, and renew the markers that it changed (N3). */
const IDLE_MS = 7_500;
/**
 * A quiet locker sends each server one command this often, or 9,100 in 30 days. That is below the 300 s after which many servers and
 * gateways close an idle connection.
 */
export const QUIET_CHECK_MS = 285_000;
/** How long after a quiet time a call may still meet what happened during it, such as a dropped connection. */
const WAKING_MS = 5_000;

export class Activity implements FleetActivity {
  readonly #clock: Clock;
  readonly #listeners = new Set<() => void>();
  #isBusy: () => boolean = () => false;
  #isQuiet = false;
  /** Since the last call of `becomesQuiet`. A flag spares each request a clock reading. */
  #wasUsed = true;
  #usedAt: Instant = -Infinity;
  #wokeAt: Instant = -Infinity;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get isQuiet(): boolean {
    return this.#isQuiet;
  }

  stayAwakeWhile(isBusy: () => boolean): void {
    this.#isBusy = isBusy;
  }

  wasWakingAt(instant: Instant): boolean {
    return instant <= this.#wokeAt + WAKING_MS;
  }

  /** Calls `listener` at the end of each quiet time, until the returned function is called. */
  onWake(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  use(): void {
    this.#wasUsed = true;
    if (!this.#isQuiet) return;
    this.#isQuiet = false;
    this.#wokeAt = this.#clock.coarseNow();
    // Check-ups must not keep the async context of the call that woke them.
    outside(() => this.#listeners.forEach((listener) => listener()));
  }

  /** Call before each regular check. True if the locker is quiet, from now on or already. */
  becomesQuiet(): boolean {
    const now = this.#clock.coarseNow();
    if (!this.#isQuiet && (this.#wasUsed || this.#isBusy())) this.#usedAt = now;
    this.#wasUsed = false;
    this.#isQuiet = now - this.#usedAt >= IDLE_MS;
    return this.#isQuiet;
  }
}
