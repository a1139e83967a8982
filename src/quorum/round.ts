/** The timer of one poll: ends it at the verdict, or when the remaining nodes have timed out (C3). */
import type { Clock, Instant, Timer } from "../clock/clock.ts";
import { deadline } from "../clock/deadline.ts";
import type { Faulted } from "../node/lock-node.ts";
import type { Poll } from "./context.ts";
import { type NodePatience, silenceEnds } from "./silence.ts";
import type { Tally } from "./tally.ts";

export class Round<Patience extends NodePatience | undefined> {
  protected readonly clock: Clock;
  protected readonly tally: Tally;
  protected readonly poll: Poll;
  protected readonly patience: Patience;
  readonly #resolve: () => void;
  protected hasEnded = false;
  #timer: Timer;
  #endsAt: Instant;

  constructor(clock: Clock, tally: Tally, poll: Poll, resolve: () => void, patience: Patience) {
    this.clock = clock;
    this.tally = tally;
    this.poll = poll;
    this.patience = patience;
    this.#resolve = resolve;
    this.#endsAt = tally.t0 + poll.timeoutMs;
    this.#timer = deadline(clock, this.#endsAt, () => this.#timeOut());
  }

  end(timeout?: Faulted): void {
    if (this.hasEnded) return;
    this.hasEnded = true;
    this.#timer.cancel();
    this.tally.close(timeout);
    this.#resolve();
  }

  protected giveUp(timeout?: Faulted): void {
    for (const index of this.tally.silentNodes()) this.patience?.late.add(index);
    this.end(timeout);
  }

  /** Can only bring the end forward. */
  protected giveUpAt(instant: Instant): void {
    if (instant >= this.#endsAt) return;
    this.#endsAt = instant;
    this.#timer.cancel();
    this.#timer = deadline(this.clock, instant, () => this.giveUp());
  }

  #timeOut(): void {
    const { clock, tally, poll } = this;
    const { nodes } = tally.context.voters;
    const heard = tally.silentNodes().map((index) => nodes[index]?.heardAt ?? -Infinity);
    const now = clock.coarseNow();
    this.#endsAt = Math.max(...heard.map((at) => silenceEnds(at, poll, tally.t0)));
    if (this.#endsAt > now) this.#timer = deadline(clock, this.#endsAt, () => this.#timeOut());
    else this.giveUp(timedOut(poll.timeoutMs, Math.min(...heard) > now - poll.timeoutMs));
  }
}

/** The node may have executed the request, or may still do so. `isReplying`: to other requests, or its vote waits for a mandate. */
function timedOut(timeoutMs: number, isReplying: boolean): Faulted {
  const detail = isReplying
    ? "no vote in time, although it is replying: this process or the server is busy, or its mandate is slow"
    : `no answer within ${Math.round(timeoutMs)} ms`;
  return { kind: "faulted", reason: "timeout", detail, sent: true };
}
