/**
 * Batches the requests to one node: the requests of one turn of the event loop share a script call. A single request is sent at the end of
 * its turn and waits for no other. The queue is bounded: a node that does not answer costs a full queue, not memory.
 */
import { nextMicrotask } from "../clock/clock.ts";
import { Fifo } from "../clock/fifo.ts";
import { notAsked } from "../node/faults.ts";
import type { Vote } from "../node/lock-node.ts";
import { type EncodedRequest, LOCKS_PER_CALL_MAX } from "../node/script-codec.ts";

/**
 * With one node and one call, this process idles while the node works, and the node idles while this process reads. So a call leaves as soon
 * as it has its share of the requests that are on their way, and not only at the end of the turn: then both work at the same time. Several
 * nodes overlap with each other already, and more calls only cost more. Two calls are enough: with six, ten locks at once took 1.25 times as long,
 * since a write to a socket costs as much as several requests.
 */
const OVERLAPPING_CALLS = 2;
const OVERLAPPING_REQUESTS_MIN = 4;
/** The script hands all keys of a call to one command, and Lua passes at most 8,000 values at once. A request has at most 128. */
const KEYS_PER_CALL_MAX = 2_000;
/** Calls under way at once; a healthy node answers a call in a fraction of a ms. */
const CALLS_MAX = 32;
/**
 * Requests that wait for a call. Beyond this number the node does not keep up, and requests get a fault. The number leaves room for a process that
 * releases 100,000 locks at once. A full queue for a hung node takes some 150 MB.
 */
const WAITING_MAX = 250_000;

const FULL = notAsked("backlog", "too many requests wait for this node");

/** Gets one vote per request, in their order. */
export type Answer = (votes: readonly Vote[]) => void;
/** Sends requests in one script call, and calls `answer` once. */
type Send = (requests: readonly EncodedRequest[], answer: Answer) => void;

export class RequestBatcher {
  readonly #send: Send;
  readonly #overlaps: boolean;
  /** The requests that wait for a call, and the callbacks for their votes. */
  readonly #requests = new Fifo<EncodedRequest>();
  readonly #replies = new Fifo<(vote: Vote) => void>();
  #calls = 0;
  /** The requests of these calls. */
  #asked = 0;
  #isFlushPlanned = false;
  readonly #flush: () => void;

  /** `overlaps`: whether the node is the only one. */
  constructor(send: Send, overlaps = false) {
    this.#send = send;
    this.#overlaps = overlaps;
    this.#flush = () => {
      this.#isFlushPlanned = false;
      while (this.#waiting > 0 && this.#calls < CALLS_MAX) this.#deliver();
    };
  }

  get #waiting(): number {
    return this.#requests.size;
  }

  put(request: EncodedRequest, reply: (vote: Vote) => void): void {
    if (this.#waiting >= WAITING_MAX) return nextMicrotask(() => reply(FULL));
    this.#requests.push(request);
    this.#replies.push(reply);
    if (this.#overlaps && this.#isShareReady()) this.#deliver();
    else this.#planFlush();
  }

  #planFlush(): void {
    if (this.#isFlushPlanned) return;
    this.#isFlushPlanned = true;
    nextMicrotask(this.#flush);
  }

  /** Whether the waiting requests are enough for a call of their own. */
  #isShareReady(): boolean {
    const waiting = this.#waiting;
    const share = (this.#asked + waiting) / OVERLAPPING_CALLS;
    return waiting >= Math.max(OVERLAPPING_REQUESTS_MIN, share) && this.#calls < CALLS_MAX;
  }

  /** The requests of the next call: one at least, whatever its number of locks and keys. */
  #taken(): [EncodedRequest[], ((vote: Vote) => void)[]] {
    const [requests, replies]: [EncodedRequest[], ((vote: Vote) => void)[]] = [[], []];
    let [locks, keys] = [0, 0];
    for (let next = this.#requests.first; next !== undefined; next = this.#requests.first) {
      locks += next.letter.length;
      keys += next.keyCount;
      const reply = this.#replies.first;
      if (
        reply === undefined ||
        (requests.length > 0 && (locks > LOCKS_PER_CALL_MAX || keys > KEYS_PER_CALL_MAX))
      )
        break;
      requests.push(next);
      replies.push(reply);
      this.#requests.shift();
      this.#replies.shift();
    }
    return [requests, replies];
  }

  #deliver(): void {
    const [requests, replies] = this.#taken();
    const count = requests.length;
    this.#calls++;
    this.#asked += count;
    let isAnswered = false;
    this.#send(requests, (votes) => {
      if (isAnswered) throw new Error("bug: a script call was answered twice");
      if (votes.length !== count) throw new Error(`bug: ${votes.length} votes for ${count} requests`);
      isAnswered = true;
      this.#calls--;
      this.#asked -= count;
      if (this.#waiting > 0) this.#planFlush();
      votes.forEach((vote, index) => replies[index]?.(vote));
    });
  }
}
