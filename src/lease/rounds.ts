/** Takes the steps of round-step.ts for one lease, and decides nothing itself. A subclass says what a round sends. */
import type { Instant, Timer } from "../clock/clock.ts";
import { leadMs } from "../clock/validity.ts";
import type { Tally } from "../quorum/tally.ts";
import {
  type Goal,
  IDLE,
  type Job,
  nextRoundStep,
  type Prospect,
  type RoundsEvent,
  type RoundsFacts,
  type RoundsState,
} from "./round-step.ts";
import type { LeaseServices } from "./terms.ts";

export type Home = Pick<LeaseServices<never>, "clock" | "settings" | "fleet">;

interface Call<Result> extends Job<Result> {
  /** The result of its last round. Copies of the job share this box. */
  readonly last: { result: Result | undefined };
  readonly resolve: (result: Result | undefined) => void;
  readonly reject: (error: unknown) => void;
}

const WOKE = { type: "woke" } as const;
const ENDED = { type: "ended" } as const;

export abstract class Rounds<
  Result extends { readonly tally?: Tally | undefined },
> implements RoundsFacts<Result> {
  protected abstract readonly home: Home;
  #state: RoundsState<Call<Result>> = IDLE;
  #timer: Timer | undefined;

  abstract readonly remainingMs: number;
  abstract isDecided(result: Result): boolean;
  abstract prospectOf(goal: Goal, results: readonly Result[]): Prospect;
  protected abstract send(job: Job<Result>): Promise<Result>;

  get now(): Instant {
    return this.home.clock.coarseNow();
  }

  get leadMs(): number {
    return leadMs(this.home.settings.clockWindowMs);
  }

  get bearsSilenceMs(): number {
    const { hasNodeTimeout, nodeTimeoutMs } = this.home.settings;
    return hasNodeTimeout ? nodeTimeoutMs : Infinity;
  }

  get isInFlight(): boolean {
    return this.#state.inFlight !== undefined;
  }

  /** Whether a call of `extend` has yet to settle. */
  get isExtending(): boolean {
    const { inFlight, waiting } = this.#state;
    return [...(inFlight?.jobs ?? []), ...waiting].some(({ goal }) => goal === "extend");
  }

  get hasEnded(): boolean {
    return this.#state.hasEnded;
  }

  /** Resolves to the result of the goal's last round; undefined if the rounds ended before it had one. */
  pursue(goal: Goal, ttlMs: number = 0): Promise<Result | undefined> {
    return new Promise((resolve, reject) =>
      this.on({ type: "asked", job: { goal, ttlMs, last: { result: undefined }, resolve, reject } }),
    );
  }

  /** No further round begins. */
  end(): void {
    this.on(ENDED);
  }

  /** Called at the end of each round, before the next step. */
  protected onResult(_result: Result): void {}

  /** Called after an undecided round and each of its late replies, before the next step. */
  protected onReplies(): void {}

  protected on(event: RoundsEvent<Call<Result>, Result>): void {
    const next = nextRoundStep(this.#state, event, this);
    const { step } = next;
    this.#state = next;
    this.#timer?.cancel();
    this.#timer = undefined;
    if (step.do === "send") {
      this.send(step.job).then(
        (result) => this.#onEnd(result),
        (error: unknown) => this.#onBug(error),
      );
    } else if (step.do === "settle") {
      for (const { resolve, last } of step.jobs) resolve(last.result);
      this.on(WOKE);
    } else if (step.until < Infinity) {
      this.#timer = this.home.clock.at(step.until, () => this.on(WOKE));
    }
  }

  #onEnd(result: Result): void {
    try {
      this.onResult(result);
    } catch (error) {
      return this.#onBug(error);
    }
    for (const { last } of this.#state.inFlight?.jobs ?? []) last.result = result;
    if (!this.isDecided(result)) {
      result.tally?.onLateVote(() => {
        this.onReplies();
        this.on(WOKE);
      });
      this.onReplies();
    }
    this.on({ type: "replied", result });
  }

  /** A round rejects only if an assertion fails. */
  #onBug(error: unknown): void {
    for (const { reject } of this.#state.inFlight?.jobs ?? []) reject(error);
    this.on({ type: "replied" });
  }
}
