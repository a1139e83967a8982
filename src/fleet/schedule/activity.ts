/** Whether a locker is active, quiet or waking (G13), and so which checks of its servers are due. No vote depends on it. */
import { outside } from "../../support/callbacks.ts";
import type { Clock, Instant } from "../../clock/clock.ts";
import type { ActivityPhase, FleetActivity } from "../../node/fleet.ts";

/** Use is noticed at check-ups, which are 5 s apart. So two of them follow the last use, and renew the markers that it changed (N3). */
const IDLE_MS = 7_500;
/**
 * A quiet locker sends each server one command this often, or 9,100 in 30 days. That is below the 300 s after which many servers and
 * gateways close an idle connection.
 */
export const QUIET_CHECK_MS = 285_000;
/** How long after a quiet time a call may still meet what happened during it, such as a dropped connection. */
const WAKING_MS = 5_000;
/** Prometheus gives a series up after five minutes without a sample, so no useful scrape interval is longer. */
const WATCHED_MS = 300_000;

export class Activity implements FleetActivity {
  readonly #clock: Clock;
  readonly #listeners = new Set<() => void>();
  #isBusy: () => boolean = () => false;
  /** Since the last call of `dueCheck`. A flag spares each request a clock reading. */
  #wasUsed = true;
  #activeUntil: Instant = -Infinity;
  /** Undefined unless it is quiet. */
  #quietSince: Instant | undefined;
  #wokeAt: Instant = -Infinity;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get phase(): ActivityPhase {
    if (this.#quietSince !== undefined) return "quiet";
    return this.wasWakingAt(this.#clock.coarseNow()) ? "waking" : "active";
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
    if (this.#quietSince === undefined) return;
    this.#quietSince = undefined;
    this.#wokeAt = this.#clock.coarseNow();
    // Check-ups must not keep the async context of the call that woke them.
    outside(() => this.#listeners.forEach((listener) => listener()));
  }

  watch(): void {
    this.#activeUntil = this.#clock.coarseNow() + WATCHED_MS;
    this.use();
  }

  /** Call at each regular check. Unless it is `full`, the locker is quiet, and the next one is due after `QUIET_CHECK_MS`. */
  dueCheck(): "full" | "rare" | "none" {
    const now = this.#clock.coarseNow();
    if (this.#quietSince === undefined && (this.#wasUsed || this.#isBusy()))
      this.#activeUntil = Math.max(this.#activeUntil, now + IDLE_MS);
    this.#wasUsed = false;
    if (now < this.#activeUntil) return "full";
    this.#quietSince ??= now;
    return now - this.#quietSince > QUIET_CHECK_MS / 2 ? "rare" : "none";
  }
}
