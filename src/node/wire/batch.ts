/**
 * The requests of one script call. It hands each of them its own vote.
 * Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file (spec/audit.md).
 */
import { assert } from "../../support/assert.ts";
import type { Vote } from "../lock-node.ts";
import type { EncodedRequest } from "./script-codec.ts";

export type Answer = (votes: readonly Vote[]) => void;

export class Batch {
  // No literals: V8 pretenures those in a burst, and each then keeps its calls alive (30 % more CPU for 100,000 acquires).
  readonly requests: EncodedRequest[] = Array<EncodedRequest>();
  readonly #replies = Array<(vote: Vote) => void>();

  #locks = 0;
  #keys = 0;
  #isAnswered = false;

  /** The number of requests. */
  get size(): number {
    return this.requests.length;
  }

  /** A batched extension (K3) is one request for many locks. */
  get locks(): number {
    return this.#locks;
  }

  /** The number of Redis keys that the script reads in one command. */
  get keys(): number {
    return this.#keys;
  }

  add(request: EncodedRequest, reply: (vote: Vote) => void): void {
    this.#locks += request.letter.length;
    this.#keys += request.keyCount;
    this.requests.push(request);
    this.#replies.push(reply);
  }

  answer(votes: readonly Vote[]): void {
    const { length } = this.#replies;
    assert(!this.#isAnswered, "a script call was answered twice");
    if (votes.length !== length) throw new Error(`bug: ${votes.length} votes for ${length} requests`);
    this.#isAnswered = true;
    let index = 0;
    for (const vote of votes) this.#replies[index++]?.(vote);
  }
}
