/** A node's questions for its mandate, one at a time, and whether it needs another. fleet/schedule/next-step.ts says when that is asked. */
import type { Authority, MandateState } from "./authority.ts";

/** How many questions follow the last request. They span the time between two extensions of a lease with the default ttl. */
const RENEWALS_AFTER_USE = 6;

/**
 * `renewal`: the node is in use, so that no lock should have to wait for a mandate. `retry`: the last question was refused, which keeps even
 * an idle node from voting.
 */
export type MandateNeed = "none" | "renewal" | "retry";

export interface RenewedNode {
  mandateState(): MandateState;
  readonly needsMandate: boolean;
  readonly isMandateRefused: boolean;
  askAuthority(): Promise<void>;
}

export interface RenewalEvents {
  /** The node's standing, and `need`, may have changed. */
  readonly changed: () => void;
  /** Only `need` may have changed. */
  readonly needsChanged: () => void;
}

export class MandateRenewal {
  readonly #node: RenewedNode;
  readonly #source: Authority["kind"];
  readonly #events: RenewalEvents;
  #renewalsLeft = 0;
  #waitingVotes = 0;
  #asking: Promise<void> | undefined;

  constructor(node: RenewedNode, source: Authority["kind"], events: RenewalEvents) {
    this.#node = node;
    this.#source = source;
    this.#events = events;
  }

  get isAsking(): boolean {
    return this.#asking !== undefined;
  }

  get hasWaitingVotes(): boolean {
    return this.#waitingVotes > 0;
  }

  get need(): MandateNeed {
    if (this.isAsking) return "none";
    if (this.#node.isMandateRefused) return "retry";
    return this.#renewalsLeft > 0 ? "renewal" : "none";
  }

  /**
   * Call with every request for a lock or an extension. A missing mandate is asked for beside the request. Under `trust`, the same questions
   * find a failover whose announcement was lost. A cluster needs no renewals: its topology polls for all slots.
   */
  noteRequest(): void {
    this.askIfLapsed();
    if (this.#source === "cluster" || (this.#source === "address" && !this.#node.needsMandate)) return;
    const wasIdle = this.#renewalsLeft === 0;
    this.#renewalsLeft = RENEWALS_AFTER_USE;
    if (wasIdle) this.#events.needsChanged();
  }

  askIfLapsed(): void {
    if (this.#node.mandateState() === "lapsed") void this.ask();
  }

  /** For a vote that no mandate covers yet. */
  async askForVote(): Promise<void> {
    this.#waitingVotes++;
    await this.ask();
    this.#waitingVotes--;
  }

  /** Resolves when the question in flight, or else a new one, has its reply. */
  ask(): Promise<void> {
    return (this.#asking ??= this.#renew());
  }

  async #renew(): Promise<void> {
    const wasHeld = this.#node.mandateState() === "held";
    await this.#node.askAuthority();
    this.#asking = undefined;
    if (!this.#node.isMandateRefused && this.#renewalsLeft > 0) this.#renewalsLeft--;
    if (wasHeld && this.#node.mandateState() === "held") this.#events.needsChanged();
    else this.#events.changed();
  }
}
