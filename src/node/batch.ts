/** Matches the votes of one script call to its requests. */
import { assert } from "../assert.ts";
import type { Vote } from "./lock-node.ts";
import type { EncodedRequest } from "./script-codec.ts";

export interface Queued {
  readonly request: EncodedRequest;
  readonly reply: (vote: Vote) => void;
}

export type Answer = (votes: readonly Vote[]) => void;
export type Send = (requests: readonly EncodedRequest[], answer: Answer) => void;

export function sendBatch(call: readonly Queued[], send: Send, onReply: (requests: number) => void): void {
  let isAnswered = false;
  const requests = call.map(({ request }) => request);
  send(requests, (votes) => {
    assert(!isAnswered, "a script call was answered twice");
    if (votes.length !== call.length)
      throw new Error(`bug: ${votes.length} votes for ${call.length} requests`);
    isAnswered = true;
    onReply(call.length);
    votes.forEach((vote, index) => call[index]?.reply(vote));
  });
}
