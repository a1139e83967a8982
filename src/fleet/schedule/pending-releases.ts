/**
 * Retries the releases that a node has not confirmed, until their locks expire (C5, K5).
 * A release without a complete tombstone is retried too, since it cannot stop a late acquire (R2).
 */
import { assert } from "../../support/assert.ts";
import type { Clock, Instant } from "../../clock/clock.ts";
import type { ReleaseRequest, Vote } from "../../node/lock-node.ts";

interface PendingRelease {
  readonly request: ReleaseRequest;
  readonly until: Instant;
}

interface Asked {
  ask(request: ReleaseRequest, reply: (vote: Vote) => void): void;
}

/** Beyond this many, the oldest locks are left to expire. A process may hold 100,000, and lose its server. */
const RELEASES_MAX = 100_000;
/** At maxmemory every attempt leaves a pending release; more retries at once would overload the node. */
export const RETRIES_MAX = 500;

export class PendingReleases {
  readonly #clock: Clock;
  readonly #node: Asked;
  readonly #onFirst: () => void;
  #releases = new Set<PendingRelease>();
  /** Set by `close`. */
  #leave: ((request: ReleaseRequest) => void) | undefined;

  /** Calls `onFirst` when a release is kept while no other is. next-step.ts says when they are repeated. */
  constructor(clock: Clock, node: Asked, onFirst: () => void) {
    this.#clock = clock;
    this.#node = node;
    this.#onFirst = onFirst;
  }

  get size(): number {
    return this.#releases.size;
  }

  /** `reply` gets only the first vote. */
  ensureReleased(request: ReleaseRequest, until: Instant, reply: (vote: Vote) => void): void {
    this.#node.ask(request, (vote) => {
      if (!isFinal(vote)) this.#keep({ request, until });
      reply(vote);
    });
  }

  /** Retries the oldest `most` releases. */
  collect(most: number = Infinity): void {
    const now = this.#clock.now();
    let asked = 0;
    for (const release of this.#releases) {
      if (asked >= most) break;
      this.#releases.delete(release);
      asked++;
      // One last try: the clock may have jumped past `until` while the lock still exists.
      if (now >= release.until) this.#node.ask(release.request, () => {});
      else this.ensureReleased(release.request, release.until, () => {});
    }
  }

  /** `leave` gets the releases that are unconfirmed now, and those that fail later. */
  close(leave: (request: ReleaseRequest) => void = () => {}): void {
    this.#leave ??= leave;
    for (const { request } of this.#releases) leave(request);
    this.#releases.clear();
  }

  #keep(release: PendingRelease): void {
    if (this.#leave !== undefined) return this.#leave(release.request);
    const [oldest] = this.#releases;
    if (this.#releases.size >= RELEASES_MAX && oldest !== undefined) this.#releases.delete(oldest);
    this.#releases.add(release);
    assert(this.#releases.size <= RELEASES_MAX, "more pending releases than the limit");
    if (oldest === undefined) this.#onFirst();
  }
}

function isFinal(vote: Vote): boolean {
  return vote.kind === "granted" && vote.owesTombstone !== true;
}
