/** When a node asks for its mandate: ahead of time while it is in use, so that no lock waits for one, and never while it is idle. */
import type { Timer } from "../clock/clock.ts";
import { MANDATE_MS, type SharedAuthority } from "../redis/mandate.ts";

/** Leaves nearly half of a mandate for the reply. Behind an address, each renewal is a new connection. */
const RENEW_MS = MANDATE_MS / 2;
/** How many renewals follow the last request. They span the time between two extensions of a lease with the default ttl. */
const RENEWALS_AFTER_USE = 5;
/** While a node has no mandate, every lock waits for the next question. */
const RETRY_MS = 250;

export class MandateRenewal {
  readonly #authority: SharedAuthority;
  readonly #renew: () => Promise<boolean>;
  #renewalsLeft = 0;
  #timer: Timer | undefined;
  #asking: Promise<void> | undefined;
  #isClosed = false;

  /** `renew` resolves to false as long as it must be called again, even for an idle node. */
  constructor(authority: SharedAuthority, renew: () => Promise<boolean>) {
    this.#authority = authority;
    this.#renew = renew;
  }

  /** Call with every request that needs the mandate. */
  used(): void {
    this.#renewalsLeft = RENEWALS_AFTER_USE;
    if (this.#timer === undefined && this.#asking === undefined) this.#plan(RENEW_MS);
  }

  /** Resolves when the question in flight, or else a new one, has its reply. */
  ask(): Promise<void> {
    this.#timer?.cancel();
    this.#timer = undefined;
    return (this.#asking ??= this.#renew().then((isDone) => {
      this.#asking = undefined;
      if (!isDone) this.#plan(RETRY_MS);
      else if (this.#renewalsLeft-- > 0) this.#plan(RENEW_MS);
    }));
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  #plan(periodMs: number): void {
    if (!this.#isClosed) this.#timer = this.#authority.atNextBeat(periodMs, () => void this.ask());
  }
}
