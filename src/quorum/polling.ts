/**
 * Quorum mode: asks independent nodes at once, and ends at the verdict, so a dead minority costs no time (L2).
 * The algorithm itself is in quorum/attempt.ts, and quorum/tally.ts counts the votes. A round is plain until a node
 * refuses: see contest.ts.
 */
import type { Clock } from "../clock/clock.ts";
import type { Faulted, LockNode, Vote } from "../node/lock-node.ts";
import { quorumOf } from "../node/majority.ts";
import { Contest } from "./contest.ts";
import type { Poll, Voters } from "./context.ts";
import { Round } from "./round.ts";
import { Stragglers, type RoundTrips } from "./silence.ts";
import type { Tally } from "./tally.ts";

export class Quorum implements Voters {
  readonly nodes: readonly LockNode[];
  readonly quorum: number;
  readonly stragglers: Stragglers;
  readonly #clock: Clock;

  constructor(nodes: readonly LockNode[], clock: Clock, roundTrips: RoundTrips) {
    this.nodes = nodes;
    this.quorum = quorumOf(nodes.length);
    this.stragglers = new Stragglers(roundTrips);
    this.#clock = clock;
  }

  poll(tally: Tally, poll: Poll): Promise<void> {
    const round = new QuorumRound(this.#clock, tally, poll, this.stragglers);
    if (poll.breaksTie === true) round.contest.breakTie(this.#tiebreakOrder(), round.onVote);
    else tally.askAll(round.onVote);
    return round.wait(this.nodes, poll);
  }

  /** Responsive nodes by run id, an order that all clients share. */
  #tiebreakOrder(): number[] {
    const { nodes, stragglers } = this;
    const identity = (index: number) => nodes[index]?.identity ?? "";
    return [...nodes.keys()]
      .filter((index) => nodes[index]?.isHealthy === true && !stragglers.late.has(index))
      .sort((a, b) => (identity(a) < identity(b) ? -1 : 1));
  }
}

class QuorumRound extends Round {
  readonly #tally: Tally;
  readonly #poll: Poll;
  readonly #stragglers: Stragglers;
  #contest: Contest | undefined;

  constructor(clock: Clock, tally: Tally, poll: Poll, stragglers: Stragglers) {
    super(clock, tally);
    this.#tally = tally;
    this.#poll = poll;
    this.#stragglers = stragglers;
  }

  get contest(): Contest {
    return (this.#contest ??= new Contest(this.clock, this, this.#tally, this.#poll, this.#stragglers));
  }

  readonly onVote = (vote: Vote, index: number): void => {
    const { late } = this.#stragglers;
    if (late.size > 0 && this.#tally.asked[index] === true) late.delete(index);
    if (this.hasEnded) return;
    if (this.#contest !== undefined || vote.kind === "refused") this.contest.onVote(vote);
    else if (this.#tally.isClosed) this.end();
  };

  override end(timeout?: Faulted): void {
    if (timeout !== undefined)
      for (const index of this.#tally.silentNodes()) this.#stragglers.late.add(index);
    super.end(timeout);
  }
}
