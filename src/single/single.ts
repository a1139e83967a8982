/** Single mode: one node, one request, one vote. The same contract as a quorum, with nothing to count. */
import { assert } from "../assert.ts";
import { type Clock, deadline, type Instant, type Timer } from "../clock/clock.ts";
import { timedOut } from "../node/faults.ts";
import type { LockNode, Request, Vote } from "../node/lock-node.ts";
import { silenceEnds } from "../protocol/silence.ts";
import type { Ballot, Voters, Poll } from "../protocol/voters.ts";

const DONE = Promise.resolve();
const ASKED = [true] as const;
const UNASKED: Ballot = { won: false, votes: [undefined], asked: [false], complete: () => DONE };

export class Single implements Voters {
  readonly nodes: readonly [LockNode];
  readonly quorum = 1;
  readonly #clock: Clock;

  constructor(node: LockNode, clock: Clock) {
    this.nodes = [node];
    this.#clock = clock;
  }

  poll(poll: Poll): Promise<Ballot> {
    const request = poll.request(0);
    if (request === undefined) return Promise.resolve(UNASKED);
    return new Promise((settle) => new Question(this.nodes[0], this.#clock, poll, settle).ask(request));
  }
}

/** One request and its vote. */
class Question {
  readonly #node: LockNode;
  readonly #clock: Clock;
  readonly #poll: Poll;
  readonly #settle: (ballot: Ballot) => void;
  readonly #beganAt: Instant;
  #timer: Timer;
  #hasAnswered = false;
  #isOver = false;

  constructor(node: LockNode, clock: Clock, poll: Poll, settle: (ballot: Ballot) => void) {
    this.#node = node;
    this.#clock = clock;
    this.#poll = poll;
    this.#settle = settle;
    this.#beganAt = clock.coarseNow();
    this.#timer = this.#timeOutAt(this.#beganAt + poll.timeoutMs);
  }

  ask(request: Request): void {
    this.#node.ask(request, (vote) => {
      assert(!this.#hasAnswered, "a node answered a request twice");
      this.#hasAnswered = true;
      if (this.#isOver) this.#poll.late(0, vote);
      else this.#finish(vote);
    });
  }

  #timeOutAt(instant: Instant): Timer {
    return deadline(this.#clock, instant, () => {
      const end = silenceEnds(this.#node.heardAt, this.#poll, this.#beganAt);
      if (end > this.#clock.coarseNow()) this.#timer = this.#timeOutAt(end);
      else this.#finish(timedOut(this.#poll.timeoutMs));
    });
  }

  #finish(vote: Vote): void {
    this.#isOver = true;
    this.#timer.cancel();
    const won = vote.kind === "granted" && (this.#poll.counts?.(0) ?? true);
    this.#settle(new Answer(won, vote));
  }
}

/** A lease may keep it for long: it refers to nothing else. */
class Answer implements Ballot {
  readonly won: boolean;
  readonly votes: readonly [Vote];
  readonly asked = ASKED;

  constructor(won: boolean, vote: Vote) {
    this.won = won;
    this.votes = [vote];
  }

  complete(): Promise<void> {
    return DONE;
  }
}
