/** One request to the nodes, from its sending until its verdict, or until the nodes that could change that have timed out (C3, K5). */
import type { Clock, Instant, Timer } from "../clock/clock.ts";
import { deadline } from "../clock/running-time.ts";
import type { Faulted, LockNode } from "../node/lock-node.ts";
import type { Poll } from "./context.ts";
import { silenceEnds } from "./silence.ts";

/** The votes on an acquire or extension (tally.ts), or the confirmations of a release (release.ts). */
export interface Count<Result> {
  /** When the nodes were asked. */
  readonly t0: Instant;
  /** How many more votes it takes to be worth the wait. Default 1. */
  readonly missing?: number;
  silentNodes(): number[];
  /** Called once. `timeout`: what the silent nodes count as, if the round has timed out. */
  close(timeout?: Faulted): Result;
}

export class Round<Result = void> {
  hasEnded = false;
  protected readonly clock: Clock;
  readonly #count: Count<Result>;
  #resolve!: (result: Result) => void;
  readonly #result = new Promise<Result>((resolve) => (this.#resolve = resolve));
  #timer: Timer | undefined;
  #endsAt: Instant = Infinity;

  constructor(clock: Clock, count: Count<Result>) {
    this.clock = clock;
    this.#count = count;
  }

  /** Call once the request is on its way, so that the nodes work meanwhile. Never rejects. */
  wait(nodes: readonly LockNode[], poll: Poll): Promise<Result> {
    this.waitUntil(this.#count.t0 + poll.timeoutMs, () => {
      // A timer this late means that the process was paused, and may only just have written its request.
      const now = this.clock.coarseNow();
      this.#waitForBusy(nodes, poll, now - this.#endsAt > poll.timeoutMs / 4 ? now : -Infinity);
    });
    return this.#result;
  }

  /** Can only bring the end forward. */
  waitUntil(instant: Instant, onTimeout: () => void): void {
    if (this.hasEnded || instant >= this.#endsAt) return;
    this.#endsAt = instant;
    this.#timer?.cancel();
    this.#timer = deadline(this.clock, instant, onTimeout);
  }

  end(timeout?: Faulted): void {
    if (this.hasEnded) return;
    this.hasEnded = true;
    this.#timer?.cancel();
    this.#resolve(this.#count.close(timeout));
  }

  /** A node that replies to other requests is busy, not dead. Waits while enough of them are left to supply the missing votes. */
  #waitForBusy(nodes: readonly LockNode[], poll: Poll, writtenAt: Instant): void {
    const { t0, missing = 1 } = this.#count;
    const now = this.clock.coarseNow();
    const heard = this.#count.silentNodes().map((index) => nodes[index]?.heardAt ?? -Infinity);
    const ends = heard.map((at) => silenceEnds(Math.max(at, writtenAt), poll, t0));
    const endsAt = ends.sort((a, b) => b - a)[missing - 1] ?? -Infinity;
    this.#endsAt = Infinity;
    if (endsAt > now) this.waitUntil(endsAt, () => this.#waitForBusy(nodes, poll, -Infinity));
    else this.end(timedOut(poll.timeoutMs, Math.min(...heard) > now - poll.timeoutMs));
  }
}

/** The node may have executed the request, or may still do so. `isReplying`: to other requests, or its vote waits for a mandate. */
function timedOut(timeoutMs: number, isReplying: boolean): Faulted {
  const detail = isReplying
    ? "no vote in time, although it is replying: this process or the server is busy, or its mandate is slow"
    : `no answer within ${Math.round(timeoutMs)} ms`;
  return { kind: "faulted", reason: "timeout", detail, sent: true };
}
