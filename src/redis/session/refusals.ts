/** For how long a refused dial shows that waiting will not help. It tried the credentials of its start, so it ages from then. */
import type { Clock, Instant } from "../../clock/clock.ts";
import { isReply, type Trouble } from "../trouble.ts";
import { REDIAL_MS_MAX } from "./dialled-connection.ts";

export class Refusals {
  readonly #clock: Clock;
  /** A backoff and two dials of 500 ms, or as long as one dial may take. */
  readonly #leastMs: number;
  /** How long the last dial took, if the server refused it. */
  #lastMs = 0;

  constructor(clock: Clock, connectTimeoutMs: number) {
    this.#clock = clock;
    this.#leastMs = 2 * Math.max(REDIAL_MS_MAX, connectTimeoutMs);
  }

  /** Call with every failure of the connection. */
  dated(trouble: Trouble, dialledAt: Instant): Trouble {
    const [clock, formerMs, isRefusal] = [this.#clock, this.#lastMs, isReply(trouble.cause)];
    this.#lastMs = isRefusal ? clock.coarseNow() - dialledAt : 0;
    if (!isRefusal) return trouble;
    // If dials are always slow, a refusal must last until the next one. Otherwise a wrong password would never fail a call.
    const untilNextMs = REDIAL_MS_MAX + 2 * Math.min(formerMs, this.#lastMs);
    const countsUntil = dialledAt + Math.max(this.#leastMs, untilNextMs);
    return { ...trouble, isOutdated: () => clock.coarseNow() > countsUntil };
  }
}
