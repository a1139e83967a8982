/**
 * Quorum mode: asks independent nodes at once, and ends at the verdict, so a dead minority costs no time (L2).
 * The algorithm itself is in quorum/attempt.ts, and quorum/tally.ts counts the votes. This file only orders the requests and gives up
 * on slow nodes.
 */
import type { Clock, Instant } from "../clock/clock.ts";
import { deadline } from "../clock/deadline.ts";
import type { LockNode, Vote } from "../node/lock-node.ts";
import type { Poll, Voters } from "./context.ts";
import { valuesOn } from "./denial.ts";
import { isHeldVote } from "./report.ts";
import { Round } from "./round.ts";
import { NodePatience, type RoundTrips } from "./silence.ts";
import { quorumOf } from "../node/majority.ts";
import type { Tally } from "./tally.ts";

export class Quorum implements Voters {
  readonly nodes: readonly LockNode[];
  readonly quorum: number;
  readonly patience: NodePatience;
  readonly #clock: Clock;

  constructor(nodes: readonly LockNode[], clock: Clock, roundTrips: RoundTrips) {
    this.nodes = nodes;
    this.quorum = quorumOf(nodes.length);
    this.patience = new NodePatience(roundTrips);
    this.#clock = clock;
  }

  poll(tally: Tally, poll: Poll): Promise<void> {
    return new Promise((resolve) => {
      const round = new QuorumRound(this.#clock, tally, poll, resolve, this.patience);
      if (poll.breaksTie === true) round.breakTie(this.#tiebreakOrder());
      else tally.askAll(round.onVote);
    });
  }

  /** Responsive nodes by run id, an order that all clients share. */
  #tiebreakOrder(): number[] {
    const { nodes, patience } = this;
    const identity = (index: number) => nodes[index]?.identity ?? "";
    return [...nodes.keys()]
      .filter((index) => nodes[index]?.isHealthy === true && !patience.late.has(index))
      .sort((a, b) => (identity(a) < identity(b) ? -1 : 1));
  }
}

class QuorumRound extends Round<NodePatience> {
  /** When all nodes were asked, which a tiebreak delays. */
  #askedAt: Instant = this.tally.t0;
  #contested = 0;
  #quorumTookMs: number | undefined;

  readonly onVote = (vote: Vote, index: number): void => {
    if (this.tally.asked[index] === true) this.patience.late.delete(index);
    if (this.hasEnded) return;
    if (vote.kind === "refused" && isContention(vote)) this.#contested++;
    const isOver = this.tally.isClosed && !this.#mayShowHolder();
    if (this.#contested > 0 && !this.tally.won) this.#shortenWait(isOver);
    if (isOver) this.end();
  };

  /** A lost attempt still listens if the missing votes can tell a holder from a rival's attempt (C10). */
  #mayShowHolder(): boolean {
    const { votes, won } = this.tally;
    if (won || this.poll.isAttempt !== true || !votes.some(isHeldVote)) return false;
    return valuesOn(quorumOf(votes.length), votes).length === 0 && this.tally.silentNodes().length > 0;
  }

  /** Only the winner at the first node asks the others (C7). A node that is slow or cannot vote is skipped. */
  breakTie([index, ...others]: readonly number[]): void {
    const { clock, tally } = this;
    if (index === undefined) {
      this.#askedAt = clock.coarseNow();
      return tally.askAll(this.onVote);
    }
    if (tally.isClosed || tally.asked[index] === true) return;
    const patienceMs = Math.min(this.patience.patienceMs(index), this.poll.timeoutMs);
    const timer = deadline(clock, clock.coarseNow() + patienceMs, () => {
      if (tally.isClosed || tally.votes[index] !== undefined) return;
      this.patience.late.add(index);
      this.breakTie(others);
    });
    tally.breakTie(index, (vote) => {
      timer.cancel();
      this.onVote(vote, index);
      if (vote.kind === "refused" && (vote.reason === "held" || vote.reason === "stale")) this.end();
      else this.breakTie(vote.kind === "granted" ? [] : others);
    });
  }

  /** Once the silent nodes are not needed, an attempt gives them only a few round trips (C3). */
  #shortenWait(isOver: boolean): void {
    const { clock, tally } = this;
    if (!canDecideWithoutTheSilent(tally.grants(), this.#contested, quorumOf(tally.votes.length))) return;
    const tookMs = (this.#quorumTookMs ??= clock.coarseNow() - this.#askedAt);
    this.patience.quorumTookMs = tookMs;
    if (isOver || this.poll.isAttempt !== true) return;
    const waitMs = Math.max(
      0,
      ...tally.silentNodes().map((index) => this.patience.patienceMs(index, tookMs)),
    );
    if (waitMs === 0) this.giveUp();
    else this.giveUpAt(this.#askedAt + waitMs);
  }
}

/** A refusal because of the key or the proposal: the node may grant the next attempt. */
export function isContention(vote: Vote): boolean {
  return vote.kind === "refused" && ["held", "stale", "clock"].includes(vote.reason);
}

/** Whether a quorum has granted this attempt or may grant the next one. */
export function canDecideWithoutTheSilent(granted: number, contested: number, quorum: number): boolean {
  return contested > 0 && granted + contested >= quorum;
}
