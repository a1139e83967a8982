/** The release of one lock, on every server that may have it. */
import type { Instant } from "../clock/clock.ts";
import type { Receipt, Releaser } from "../single/voter.ts";
import type { Lock } from "../table/calls.ts";
import type { Fleet } from "./fleet.ts";

export class Releasing implements Releaser {
  readonly keys: readonly string[];
  readonly holder: string;
  readonly fence: number;
  readonly keeper: string;
  readonly from: string;
  readonly wakes: boolean;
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

  constructor(fleet: Fleet, lock: Lock, wakes: boolean, servers: number, until: Instant) {
    this.keys = lock.keys;
    this.holder = lock.holder;
    this.fence = lock.fence;
    this.keeper = lock.keeper;
    this.from = lock.from;
    this.wakes = wakes;
    this.until = until;
    this.decided = new Promise((resolve) => (this.#resolve = resolve));
    this.#fleet = fleet;
    this.#unconfirmed = this.#unanswered = servers;
    this.#send(servers);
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
    const due = servers & ~this.#repeated;
    this.#repeated |= due;
    if (due !== 0) this.#fleet.afterDeadline(this.#send.bind(this, due));
  }

  /** Call when an earlier request is answered. */
  repeatIfOvertaken(server: number): void {
    if ((this.#unconfirmed & (1 << server)) === 0) this.#send(1 << server);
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

  #send(servers: number): void {
    if (servers !== 0) this.#fleet.of(this.keys).outbox.give(this, servers);
  }
}
