/**
 * The releases that one node has not yet confirmed (rules C5, K5). Each is asked again when the node is back, until the node has executed it
 * for good or the lock has expired. Without this, a partitioned node would hold an orphan for the rest of a ttl. A release without a whole
 * tombstone is not final, since it cannot stop a late acquire: its proposal was too far ahead of the node's time (a client whose clock had
 * just jumped; found by simulation, seed 7175), or the node could not write the tombstone (R2).
 */
import { assert } from "../assert.ts";
import type { Clock, Instant, Timer } from "../clock/clock.ts";
import type { ReleaseRequest, Vote } from "../node/lock-node.ts";

interface PendingRelease {
  readonly request: ReleaseRequest;
  readonly until: Instant;
}

type Ask = (request: ReleaseRequest, reply: (vote: Vote) => void) => void;

/** Beyond this many, the oldest locks are left to expire. A process may hold 100,000, and lose its server. */
const RELEASES_MAX = 100_000;
const RETRY_MS = 250;
/** At most so many are asked again at a time: at maxmemory every attempt leaves a pending release, and retries must not overload the node. */
const RETRIES_MAX = 500;

export class PendingReleases {
  readonly #clock: Clock;
  readonly #ask: Ask;
  readonly #isReachable: () => boolean;
  #releases = new Set<PendingRelease>();
  #timer: Timer | undefined;
  #isClosed = false;

  constructor(clock: Clock, ask: Ask, isReachable: () => boolean) {
    this.#clock = clock;
    this.#ask = ask;
    this.#isReachable = isReachable;
  }

  get size(): number {
    return this.#releases.size;
  }

  /** Asks now, and again whenever the node may be back. `reply` gets the first vote only. */
  ensureReleased(request: ReleaseRequest, until: Instant, reply: (vote: Vote) => void): void {
    this.#ask(request, (vote) => {
      if (!isFinal(vote)) this.#keep({ request, until });
      reply(vote);
    });
  }

  /** The node is back: asks for the pending releases again, for the oldest `most` of them. */
  collect(most: number = Infinity): void {
    const now = this.#clock.now();
    let asked = 0;
    for (const release of this.#releases) {
      if (asked >= most) break;
      this.#releases.delete(release);
      asked++;
      // `until` may be over by a clock that was set forward, while the lock is still there: the release is asked once more, for the last time.
      if (now >= release.until) this.#ask(release.request, () => {});
      else this.ensureReleased(release.request, release.until, () => {});
    }
    if (this.#releases.size > 0) this.#planRetry();
  }

  /** Leaves the locks to their ends. */
  close(): void {
    this.#isClosed = true;
    this.#releases.clear();
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #keep(release: PendingRelease): void {
    if (this.#isClosed) return;
    const [oldest] = this.#releases;
    if (this.#releases.size >= RELEASES_MAX && oldest !== undefined) this.#releases.delete(oldest);
    this.#releases.add(release);
    assert(this.#releases.size <= RELEASES_MAX, "more pending releases than the limit");
    this.#planRetry();
  }

  #planRetry(): void {
    this.#timer ??= this.#clock.at(this.#clock.coarseNow() + RETRY_MS, () => {
      this.#timer = undefined;
      // Without a connection asking is useless; the next connection collects all releases.
      if (this.#isReachable()) this.collect(RETRIES_MAX);
    });
  }
}

function isFinal(vote: Vote): boolean {
  return vote.kind === "granted" && vote.owesTombstone !== true;
}
