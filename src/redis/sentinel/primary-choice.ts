/**
 * Which primary a client connects to while its Sentinels disagree. No vote rests on this choice: under a guard, a majority must confirm the
 * primary (M4).
 */
import { isSamePrimary, type Primary, type SentinelView, type Tally } from "./witnesses.ts";

/** The reply at one address of a Sentinel. */
export interface Claim {
  readonly view: SentinelView;
  /** The address, if the user has listed it. It stands for a Sentinel that may not tell its id. */
  readonly listedAs: string | undefined;
}

export class PrimaryChoice {
  readonly #tally: (witnesses: readonly SentinelView[]) => Tally;
  /** The primaries that were unreachable or replicas, the latest last. */
  #failed: readonly Primary[] = [];

  constructor(tally: (witnesses: readonly SentinelView[]) => Tally) {
    this.#tally = tally;
  }

  noteFailure(primary: Primary): void {
    this.#failed = [...this.#failed.filter((each) => !isSamePrimary(each, primary)), primary];
  }

  hasFailed(primary: Primary): boolean {
    return this.#failureRank(primary) >= 0;
  }

  /** Call when a Sentinel names another primary than before. */
  forgetFailures(): void {
    this.#failed = [];
  }

  /**
   * The primary with the highest epoch, and among those the one that most Sentinels name. A lower epoch needs a majority: the set may have
   * been configured anew, but a single Sentinel is merely behind.
   *
   * Without SENTINEL MASTER all epochs are 0, and only a connection shows which Sentinel is stale. So unless a majority confirms the first
   * choice, those that fail take turns with the others.
   */
  choose(claims: readonly Claim[], present: Primary | undefined): Primary | undefined {
    const ranked = claims
      .map(({ view: { primary } }) => this.#candidate(primary, claims, present))
      .sort(
        (a, b) =>
          b.epoch - a.epoch || b.count - a.count || b.replies - a.replies || b.isPresent - a.isPresent,
      );
    const epoch = Math.max(present?.epoch ?? 0, ranked[0]?.epoch ?? 0);
    const eligible = ranked.filter((each) => each.epoch === epoch || each.hasMost);
    if (eligible[0]?.isMajority !== true)
      eligible.sort((a, b) => this.#failureRank(a.primary) - this.#failureRank(b.primary));
    return eligible[0]?.primary ?? present;
  }

  #candidate(primary: Primary, claims: readonly Claim[], present: Primary | undefined) {
    const own = claims.filter(({ view }) => isSamePrimary(view.primary, primary));
    return {
      primary,
      epoch: primary.epoch,
      ...this.#tally(own.map(({ view }) => view)),
      hasMost: this.#tally(own.map(({ view, listedAs }) => ({ ...view, id: view.id ?? listedAs })))
        .isMajority,
      replies: own.length,
      isPresent: Number(isSamePrimary(primary, present)),
    };
  }

  #failureRank(primary: Primary): number {
    return this.#failed.findIndex((each) => isSamePrimary(each, primary));
  }
}
