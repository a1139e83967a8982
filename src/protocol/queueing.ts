/** What an attempt does for its call's place in the nodes' queues (Q1, Q2, Q9). It can only cost time: the nodes check every request. */
import { leadMs } from "../clock/validity.ts";
import { holderOf } from "../node/holder.ts";
import type { AcquireRequest, Vote, Waiter } from "../node/lock-node.ts";
import { scoreOf } from "../node/memory/claims.ts";
import type { AttemptRequest } from "./attempt.ts";
import type { ClientContext } from "./context.ts";
import type { AttemptOptions, QueuePlace } from "./contract.ts";
import { isHeldVote } from "./report.ts";
import type { Tally } from "./tally.ts";

/** The share of its round trip, and at most of B, by which a proposal after STALE is ahead. Half covers the way to the nodes; all of B risks CLOCK (N8). */
const AHEAD = 0.75;

export class Queueing {
  readonly waiter: Waiter;
  readonly #context: ClientContext;
  readonly #call: AttemptRequest;
  readonly #options: AttemptOptions | undefined;
  readonly #claims: boolean;

  constructor(context: ClientContext, call: AttemptRequest, place: QueuePlace, options?: AttemptOptions) {
    const sinceUs = scoreOf(context.nodeTime.estimateUs(place.since), place.claimMs);
    this.waiter = { id: place.id, sinceUs, leavesOthers: place.leavesOthers };
    this.#context = context;
    this.#call = call;
    this.#options = options;
    this.#claims = (place.claimMs ?? 0) > 0;
  }

  /** Q2: a node that refused has queued the winner, and would keep readers out for it (J5), or reserve the key (Q9). */
  onGranted(tally: Tally): void {
    const request = { op: "leave", keys: this.#call.nodeKeys, waiter: this.waiter.id } as const;
    const leave = (vote: Vote | undefined, index: number): void => {
      if (isHeldVote(vote) || (this.#claims && vote?.kind === "refused"))
        this.#context.voters.nodes[index]?.ask(request, () => {});
    };
    tally.votes.forEach(leave);
    tally.onLateVote(leave);
  }

  /** Q9: runs in the turn that queued the attempt's release, so that both go in one batch. */
  onUndone(tally: Tally): void {
    if (!this.#claims || this.#options?.hasEnded === true) return;
    if (tally.votes.some((vote) => vote?.kind === "refused" && vote.reason === "stale"))
      this.#proposeAhead(tally);
    this.#claimAgain(tally);
  }

  /** Others' failed attempts raise the fence (R2) while a distant proposal is on its way. */
  #proposeAhead({ t0 }: Tally): void {
    const { clock, nodeTime, proposals, rules } = this.#context;
    const now = clock.coarseNow();
    const aheadMs = AHEAD * Math.min(now - t0, leadMs(rules.clockWindowMs));
    proposals.learn(this.#call.nodeKeys, nodeTime.estimateUs(now) + Math.round(1_000 * aheadMs));
  }

  /** A grant took the waiter out of that node's queue (Q2). Proposal 0 is never granted (N7), and renews the claim. */
  #claimAgain({ asked, votes, tauUs }: Tally): void {
    const { entropy, voters } = this.#context;
    const { nodeKeys: keys, owner, sharedKeys: shared, ttlMs } = this.#call;
    const holder = holderOf(owner, 0, entropy.unique());
    const { waiter } = this;
    const request: AcquireRequest = {
      op: "acquire",
      keys,
      holder,
      proposal: 0,
      tauUs,
      ttlMs,
      waiter,
      shared,
    };
    // Once a quorum has queued the waiter, the silent nodes have most likely done so too.
    const isQueued = votes.filter(isHeldVote).length >= voters.quorum;
    votes.forEach((vote, index) => {
      const isSilent = asked[index] === true && (vote === undefined || vote.kind === "faulted");
      if (vote?.kind === "granted" || (isSilent && !isQueued)) voters.nodes[index]?.ask(request, () => {});
    });
  }
}
