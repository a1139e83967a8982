/** The release of one lock, on every server that may have it. */
import type { Instant } from "../clock/clock.ts";
import type { Receipt, Releaser } from "../single/voter.ts";
import type { Release } from "../table/calls.ts";
import type { Fleet } from "./fleet.ts";

export class Releasing implements Releaser {
  readonly request: Release;
  readonly until: Instant;
  /** Resolves once a quorum has confirmed it, or every server has answered or is silent. The others are asked again later. */
  readonly decided: Promise<void>;
  /** Whether a waiter has heard of it. */
  hasTold = false;
  readonly #fleet: Fleet;
  /** One bit for each server. */
  #unconfirmed: number;
  #unanswered: number;
  #confirmations = 0;
  #repeated = 0;
  #resolve: (() => void) | undefined;

  constructor(fleet: Fleet, request: Release, servers: number, until: Instant) {
    this.request = request;
    this.until = until;
    this.decided = new Promise((resolve) => (this.#resolve = resolve));
    this.#fleet = fleet;
    this.#unconfirmed = this.#unanswered = servers;
    fleet.voters.forEach((voter, server) => servers & (1 << server) && voter.give(this));
    if (servers === 0) this.#resolve?.();
  }

  get isConfirmed(): boolean {
    return this.#unconfirmed === 0 || this.#confirmations >= this.#fleet.quorum;
  }

  /** The names of the servers that may still have the lock. */
  get uncertain(): string[] {
    return this.#unconfirmed === 0 ? [] : this.#fleet.namesOf(this.#unconfirmed);
  }

  /** A request that has died with its connection may yet arrive, until its deadline. So these servers are asked again then. */
  repeatOn(servers: number): void {
    const fleet = this.#fleet;
    const due = servers & ~this.#repeated;
    this.#repeated |= due;
    if (due !== 0)
      fleet.afterDeadline(() =>
        fleet.voters.forEach((voter, server) => due & (1 << server) && voter.give(this)),
      );
  }

  hear(server: number, receipt: Receipt): void {
    if (typeof receipt === "object" && receipt.reason === "unreachable") this.repeatOn(1 << server);
    this.#unanswered &= ~(1 << server);
    if (typeof receipt !== "object" && this.#unconfirmed & (1 << server)) {
      this.#unconfirmed &= ~(1 << server);
      this.#confirmations++;
      this.hasTold ||= receipt === "told";
    }
    if (this.#unanswered === 0 || this.isConfirmed) this.#resolve?.();
  }
}
