/** The requests of one script call. It hands each of them its own vote. */
import { assert } from "../../assert.ts";
import type { Vote } from "../lock-node.ts";
import type { EncodedRequest } from "./script-codec.ts";

export type Answer = (votes: readonly Vote[]) => void;
export type Send = (requests: readonly EncodedRequest[], answer: Answer) => void;

export class Batch {
  size = 0;
  locks = 0;
  keys = 0;
  // No literals: V8 pretenures those in a burst, and each then keeps its calls alive (30 % more CPU for 100,000 acquires).
  readonly #requests = Array<EncodedRequest>();
  readonly #replies = Array<(vote: Vote) => void>();

  add(request: EncodedRequest, reply: (vote: Vote) => void): void {
    this.locks += request.letter.length;
    this.keys += request.keyCount;
    this.size = this.#requests.push(request);
    this.#replies.push(reply);
  }

  send(send: Send, onReply: () => void): void {
    const { length } = this.#requests;
    let isAnswered = false;
    send(this.#requests, (votes) => {
      assert(!isAnswered, "a script call was answered twice");
      if (votes.length !== length) throw new Error(`bug: ${votes.length} votes for ${length} requests`);
      isAnswered = true;
      onReply();
      votes.forEach((vote, index) => this.#replies[index]?.(vote));
    });
  }
}
