/**
 * The queue of one server. A node's requests of one event-loop turn share a script call and keep their order; nodes take turns.
 * Trusted: the kernel relies on this file to give each request its own reply (spec/audit.md).
 */
import { nextMicrotask } from "../../clock/clock.ts";
import { type Answer, Batch } from "../../node/wire/batch.ts";
import { LOCKS_PER_CALL_MAX } from "../../node/wire/commands.ts";
import { notAsked } from "../../node/faults.ts";
import type { Vote } from "../../node/lock-node.ts";
import type { EncodedRequest } from "../../node/wire/script-codec.ts";
import { PLAINLY, type Sending } from "../connection.ts";
import { UNWRITTEN_MAX, WRITTEN_MAX } from "./limit.ts";

/** Keeps a call within the 8,000 values that Lua passes to one command. A larger request gets a call of its own. */
const KEYS_PER_CALL_MAX = 2_000;

const FULL = notAsked("backlog", "too many requests wait for this node");

/** A node. Calls of two nodes cannot be merged: each carries its locker's marker and quarantine. */
export interface Sender {
  /** The last one may still grow. */
  readonly batches: Batch[];
  /** The requests in them. */
  unwritten: number;
  /** Whether its locker has no other node. */
  readonly isOnly: boolean;
  send(requests: readonly EncodedRequest[], answer: Answer): void;
}

export class RequestQueue {
  /** Describes the present call. */
  sending: Sending = PLAINLY;
  /** Those with unwritten requests. */
  readonly #senders = new Set<Sender>();
  #written = 0;
  #isFlushPlanned = false;

  put(sender: Sender, request: EncodedRequest, reply: (vote: Vote) => void): void {
    if (sender.unwritten >= UNWRITTEN_MAX) return nextMicrotask(() => reply(FULL));
    let batch = sender.batches.at(-1);
    const isFull =
      batch !== undefined &&
      (batch.locks + request.letter.length > LOCKS_PER_CALL_MAX ||
        batch.keys + request.keyCount > KEYS_PER_CALL_MAX);
    if (batch === undefined || isFull) {
      batch = new Batch();
      sender.batches.push(batch);
    }
    batch.add(request, reply);
    sender.unwritten++;
    // With a single node, a call leaves once it is as large as what is under way, so that client and server work at the same time.
    const isEarly = sender.isOnly && sender.unwritten >= this.#written;
    if (isEarly && this.#written < WRITTEN_MAX) this.#sendCall(sender);
    else this.#senders.add(sender);
    this.#planFlush();
  }

  /** For a locker that closes: its releases must reach the socket, even behind other lockers' requests to a stalled server. */
  drain(sender: Sender): void {
    while (sender.batches.length > 0) this.#sendCall(sender);
  }

  #planFlush(): void {
    if (this.#isFlushPlanned || this.#senders.size === 0) return;
    this.#isFlushPlanned = true;
    nextMicrotask(this.#flush);
  }

  readonly #flush = (): void => {
    this.#isFlushPlanned = false;
    for (const sender of this.#senders) {
      if (this.#written >= WRITTEN_MAX) return;
      this.#sendCall(sender);
    }
  };

  #sendCall(sender: Sender): void {
    this.#senders.delete(sender);
    const batch = sender.batches.shift();
    if (batch === undefined) return; // A slot that moved has sent it to its new server.
    const { size } = batch;
    sender.unwritten -= size;
    this.#written += size;
    this.sending = { mayWait: this.#senders.size > 0, isOnly: sender.isOnly };
    if (sender.unwritten > 0) this.#senders.add(sender);
    sender.send(batch.requests, (votes) => {
      this.#written -= size;
      this.#planFlush();
      batch.answer(votes);
    });
  }
}
