/** Limits the rounds in flight. A burst would otherwise reach the servers at times so different that their votes don't fit one window. */
import { Fifo } from "../clock/fifo.ts";
import { outside } from "../support/callbacks.ts";

/** A server works this many off in about 10 ms. Fewer would limit the rate at a distance. */
const ROUNDS_MAX = 1_024;
/** So many new locks pass in any case. With more, a client that can hardly renew its leases would soon have too many. */
const LOCKS_MIN = 16;

type Kind = "renewal" | "lock";

export class Gate {
  /** How many rounds are in flight. */
  #load = 0;
  #locks = 0;
  /** Renewals go first, so that an overloaded client keeps the leases that it has. */
  readonly #renewals = new Fifo<() => void>();
  readonly #waitingLocks = new Fifo<() => void>();

  get isFull(): boolean {
    return this.#load >= ROUNDS_MAX;
  }

  /** Undefined if the round may begin at once. Call `leave` when it is decided. */
  enter(kind: Kind): Promise<void> | undefined {
    const waiting = kind === "lock" ? this.#waitingLocks : this.#renewals;
    if (this.isFull && (kind === "renewal" || this.#locks >= LOCKS_MIN))
      return new Promise((resolve) => waiting.push(() => resolve(this.#add(kind, 1))));
    this.#add(kind, 1);
    return undefined;
  }

  /** Runs `renew` when it can enter at once. Thousands of suspended functions would make a client that is behind twice as slow. */
  whenOpen(renew: () => void): void {
    if (this.isFull) this.#renewals.push(renew);
    else outside(renew);
  }

  leave(kind: Kind): void {
    this.#add(kind, -1);
    for (let next = this.#next(); next !== undefined; next = this.#next()) outside(next);
  }

  #next(): (() => void) | undefined {
    const lock = this.#locks < LOCKS_MIN ? this.#waitingLocks.shift() : undefined;
    return lock ?? (this.isFull ? undefined : (this.#renewals.shift() ?? this.#waitingLocks.shift()));
  }

  #add(kind: Kind, count: number): void {
    this.#load += count;
    if (kind === "lock") this.#locks += count;
  }
}
