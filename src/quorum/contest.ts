/** A round in which other clients may want the key. It can only cost time: tally.ts counts the votes. */
import type { Clock, Instant } from "../clock/clock.ts";
import { deadline } from "../clock/running-time.ts";
import type { Vote } from "../node/lock-node.ts";
import { quorumOf } from "../node/majority.ts";
import type { Poll } from "./context.ts";
import { valuesOn } from "./denial.ts";
import { isHeldVote } from "./report.ts";
import type { Round } from "./round.ts";
import type { Stragglers } from "./silence.ts";
import type { Tally } from "./tally.ts";

export class Contest {
  readonly #clock: Clock;
  readonly #round: Round;
  readonly #tally: Tally;
  readonly #poll: Poll;
  readonly #stragglers: Stragglers;
  /** When all nodes were asked, which a tiebreak delays. */
  #askedAt: Instant;
  #contested = 0;
  #quorumTookMs: number | undefined;

  constructor(clock: Clock, round: Round, tally: Tally, poll: Poll, stragglers: Stragglers) {
    this.#clock = clock;
    this.#round = round;
    this.#tally = tally;
    this.#poll = poll;
    this.#stragglers = stragglers;
    this.#askedAt = tally.t0;
  }

  onVote(vote: Vote): void {
    if (isContention(vote)) this.#contested++;
    const isOver = this.#tally.isClosed && !this.#mayShowHolder();
    if (this.#contested > 0 && !this.#tally.won) this.#shortenWait(isOver);
    if (isOver) this.#round.end();
  }

  /** Only the winner at the first node asks the others (C7). A node that is slow or cannot vote is skipped. */
  breakTie([index, ...others]: readonly number[], onVote: (vote: Vote, index: number) => void): void {
    const [clock, tally] = [this.#clock, this.#tally];
    if (index === undefined) {
      this.#askedAt = clock.coarseNow();
      return tally.askAll(onVote);
    }
    if (tally.isClosed || tally.asked[index] === true) return;
    const graceMs = Math.min(this.#stragglers.graceMs(index), this.#poll.timeoutMs);
    const timer = deadline(clock, clock.coarseNow() + graceMs, () => {
      if (tally.isClosed || tally.votes[index] !== undefined) return;
      this.#stragglers.late.add(index);
      this.breakTie(others, onVote);
    });
    tally.breakTie(index, (vote) => {
      timer.cancel();
      onVote(vote, index);
      if (vote.kind === "refused" && (vote.reason === "held" || vote.reason === "stale")) this.#round.end();
      else this.breakTie(vote.kind === "granted" ? [] : others, onVote);
    });
  }

  /** A lost attempt still listens if the missing votes can tell a holder from a rival's attempt (C10). */
  #mayShowHolder(): boolean {
    const { votes, won } = this.#tally;
    if (won || this.#poll.isAttempt !== true || !votes.some(isHeldVote)) return false;
    return valuesOn(quorumOf(votes.length), votes).length === 0 && this.#tally.silentNodes().length > 0;
  }

  /** Once the silent nodes are not needed, an attempt gives them only a few round trips (C3). */
  #shortenWait(isOver: boolean): void {
    const [tally, stragglers] = [this.#tally, this.#stragglers];
    if (!canDecideWithoutTheSilent(tally.grants(), this.#contested, quorumOf(tally.votes.length))) return;
    const tookMs = (this.#quorumTookMs ??= this.#clock.coarseNow() - this.#askedAt);
    stragglers.quorumTookMs = tookMs;
    if (isOver || this.#poll.isAttempt !== true) return;
    const waitMs = Math.max(0, ...tally.silentNodes().map((index) => stragglers.graceMs(index, tookMs)));
    const giveUp = (): void => {
      for (const index of tally.silentNodes()) stragglers.late.add(index);
      this.#round.end();
    };
    if (waitMs === 0) giveUp();
    else this.#round.waitUntil(this.#askedAt + waitMs, giveUp);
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
