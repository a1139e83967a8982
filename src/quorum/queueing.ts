/** What an attempt does for its call's place in the nodes' queues (Q1, Q2, Q9). It can only cost time: the nodes check every request. */
import type { Vote, Waiter } from "../node/lock-node.ts";
import { scoreOf } from "../node/format/claims.ts";
import type { AttemptRequest } from "./attempt.ts";
import type { ClientContext } from "./context.ts";
import type { QueuePlace } from "./contract.ts";
import { isHeldVote } from "./report.ts";
import type { Tally } from "./tally.ts";

export class Queueing {
  readonly waiter: Waiter;
  readonly #context: ClientContext;
  readonly #call: AttemptRequest;
  readonly #claims: boolean;

  constructor(context: ClientContext, call: AttemptRequest, place: QueuePlace) {
    const sinceUs = scoreOf(context.nodeTime.estimateUs(place.since), place.claimMs);
    this.waiter = { id: place.id, sinceUs, leavesOthers: place.leavesOthers };
    this.#context = context;
    this.#call = call;
    this.#claims = (place.claimMs ?? 0) > 0;
  }

  /**
   * Leaves the queues of the nodes that refused. They have queued the winner, and would keep readers out or reserve the key for
   * it (Q2, J5, Q9).
   */
  onGranted(tally: Tally): void {
    const request = { op: "leave", keys: this.#call.nodeKeys, waiter: this.waiter.id } as const;
    const leave = (vote: Vote | undefined, index: number): void => {
      if (isHeldVote(vote) || (this.#claims && vote?.kind === "refused"))
        this.#context.voters.nodes[index]?.ask(request, () => {});
    };
    tally.votes.forEach(leave);
    tally.onLateVote(leave);
  }
}
