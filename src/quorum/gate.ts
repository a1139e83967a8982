/** Limits the rounds in flight. A burst would otherwise reach the servers at times so different that their votes don't fit one window. */
import { Fifo } from "../clock/fifo.ts";

/** A server works this many off in about 10 ms. Fewer would limit the rate at a distance. */
const ROUNDS_MAX = 1_024;

export class Gate {
  /** How many rounds are in flight. */
  #load = 0;
  /** Renewals go first, so that an overloaded client keeps the leases that it has. */
  readonly #waiting = { renewal: new Fifo<() => void>(), lock: new Fifo<() => void>() };

  /** Undefined if the round may begin at once. Call `leave` when it is decided. */
  enter(kind: "renewal" | "lock"): Promise<void> | undefined {
    if (this.#load >= ROUNDS_MAX) return new Promise((resolve) => this.#waiting[kind].push(resolve));
    this.#load++;
    return undefined;
  }

  leave(): void {
    const next = this.#waiting.renewal.shift() ?? this.#waiting.lock.shift();
    if (next === undefined) this.#load--;
    else next();
  }
}
