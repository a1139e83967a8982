/** A node's open questions for its mandate, and whether it needs another. fleet/schedule/next-step.ts says when that is asked. */
import type { Instant } from "../../clock/clock.ts";
import type { Authority, MandateState } from "./authority.ts";

/** How many questions follow the last request. They span the time between two extensions of a lease with the default ttl. */
const RENEWALS_AFTER_USE = 6;
/** A question takes a busy process about three of its pauses. More open ones would only pile up on a server that hangs. */
const OPEN_QUESTIONS_MAX = 4;

/**
 * `renewal`: the node is in use, so that no lock should have to wait for a mandate. `retry`: the last question was refused, which keeps even
 * an idle node from voting.
 */
export type MandateNeed = "none" | "renewal" | "retry";

export interface RenewedNode {
  mandateState(): MandateState;
  readonly needsMandate: boolean;
  readonly isMandateRefused: boolean;
  /** How long a mandate lasts from its question. */
  readonly mandateMs: number;
  readonly now: Instant;
  askAuthority(): Promise<void>;
}

interface Question {
  readonly askedAt: Instant;
  readonly replied: Promise<void>;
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
  /** Oldest first. */
  #open: readonly Question[] = [];

  constructor(node: RenewedNode, source: Authority["kind"], events: RenewalEvents) {
    this.#node = node;
    this.#source = source;
    this.#events = events;
  }

  get isAsking(): boolean {
    return this.#open.length > 0;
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

  /** For a vote that needs a mandate until `neededAt`, and has none yet. */
  async askForVote(neededAt: Instant): Promise<void> {
    this.#waitingVotes++;
    await this.ask(this.#node.mandateMs + Math.max(0, this.#node.now - neededAt));
    this.#waitingVotes--;
  }

  /**
   * Resolves when a question of the last `withinMs` has its reply, or else a new one. A mandate counts from its question, so waiting for an
   * older one would only cost a busy process more of its pauses (L12). The default leaves half of the mandate for a request's reply.
   */
  ask(withinMs: number = this.#node.mandateMs / 2): Promise<void> {
    const { now } = this.#node;
    const recent = this.#open.find(({ askedAt }) => now - askedAt <= withinMs);
    return (recent ?? this.#open[OPEN_QUESTIONS_MAX - 1] ?? this.#begin(now)).replied;
  }

  #begin(askedAt: Instant): Question {
    const wasHeld = this.#node.mandateState() === "held";
    const replied = this.#node.askAuthority().then(() => this.#end(question, wasHeld));
    const question: Question = { askedAt, replied };
    this.#open = [...this.#open, question];
    return question;
  }

  #end(question: Question, wasHeld: boolean): void {
    this.#open = this.#open.filter((other) => other !== question);
    if (!this.#node.isMandateRefused && this.#renewalsLeft > 0) this.#renewalsLeft--;
    if (wasHeld && this.#node.mandateState() === "held") this.#events.needsChanged();
    else this.#events.changed();
  }
}
