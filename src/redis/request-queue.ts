/** The queue of one server. A node's requests of one event-loop turn share a script call and keep their order; nodes take turns. */
import { nextMicrotask } from "../clock/clock.ts";
import type { Fifo } from "../clock/fifo.ts";
import { type Queued, type Send, sendBatch } from "../node/batch.ts";
import { LOCKS_PER_CALL_MAX } from "../node/commands.ts";
import { notAsked } from "../node/faults.ts";
import type { Vote } from "../node/lock-node.ts";
import type { EncodedRequest } from "../node/script-codec.ts";
import { UNWRITTEN_MAX, WRITTEN_MAX } from "./limit.ts";

/**
 * With a single node, a call leaves early once it is as large as what is under way, so that client and server work at the same time.
 * Smaller calls cost more: with six calls under way instead of two, ten locks at once took 1.25 times as long.
 */
const EARLY_CALL_MIN = 4;
/** Lua passes at most 8,000 values to a command, and a request has at most 128 keys. */
const KEYS_PER_CALL_MAX = 2_000;

const FULL = notAsked("backlog", "too many requests wait for this node");

/** A node. Calls of two nodes cannot be merged: each carries its locker's marker and quarantine. */
export interface Sender {
  readonly unwritten: Fifo<Queued>;
  /** Whether its locker has no other node. */
  readonly isOnly: boolean;
  readonly send: Send;
}

/** No literal: V8 pretenures those in a burst, and each then keeps its whole call alive (30 % more CPU for 100,000 acquires). */
class Entry implements Queued {
  readonly request: EncodedRequest;
  readonly reply: (vote: Vote) => void;

  constructor(request: EncodedRequest, reply: (vote: Vote) => void) {
    this.request = request;
    this.reply = reply;
  }
}

export class RequestQueue {
  /** Those with unwritten requests. */
  readonly #senders = new Set<Sender>();
  #written = 0;
  #isFlushPlanned = false;

  /** Whether another node's call follows in this turn, so that both can share a write. */
  get hasMore(): boolean {
    return this.#senders.size > 0;
  }

  put(sender: Sender, request: EncodedRequest, reply: (vote: Vote) => void): void {
    const { unwritten } = sender;
    if (unwritten.size >= UNWRITTEN_MAX) return nextMicrotask(() => reply(FULL));
    unwritten.push(new Entry(request, reply));
    this.#senders.add(sender);
    const isEarly = sender.isOnly && unwritten.size >= Math.max(EARLY_CALL_MIN, this.#written);
    if (isEarly && this.#written < WRITTEN_MAX) this.#sendCall(sender);
    this.#planFlush();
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

  readonly #onReply = (requests: number): void => {
    this.#written -= requests;
    this.#planFlush();
  };

  #sendCall(sender: Sender): void {
    this.#senders.delete(sender);
    const call = takeCall(sender.unwritten);
    if (call.length === 0) return; // A slot that moved has sent them to its new server.
    this.#written += call.length;
    sendBatch(call, sender.send, this.#onReply);
    if (sender.unwritten.size > 0) this.#senders.add(sender);
  }
}

/** Takes the first request whatever its size, and as many more as one script call can carry. */
function takeCall(unwritten: Fifo<Queued>): Queued[] {
  const call = Array.of<Queued>(); // No literal: see `Entry`.
  for (let locks = 0, keys = 0, next = unwritten.first; next !== undefined; next = unwritten.first) {
    locks += next.request.letter.length;
    keys += next.request.keyCount;
    if (call.length > 0 && (locks > LOCKS_PER_CALL_MAX || keys > KEYS_PER_CALL_MAX)) break;
    call.push(next);
    unwritten.shift();
  }
  return call;
}
