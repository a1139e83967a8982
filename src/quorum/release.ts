/** Releases a lock and counts the confirmations (K5). Nodes that miss it are retried in the background. */
import { assert } from "../support/assert.ts";
import type { Instant } from "../clock/clock.ts";
import type { Vote } from "../node/lock-node.ts";
import type { ClientContext } from "./context.ts";
import type { HeldLock, ReleaseReport } from "./held-lock.ts";
import { type Count, Round } from "./round.ts";

export class Release implements Count<ReleaseReport> {
  readonly t0: Instant;
  /** Never rejects. */
  readonly report: Promise<ReleaseReport>;
  missing: number;
  readonly #lock: HeldLock;
  readonly #beganAt: Instant;
  readonly #silent: number[];
  /** How many of the missing confirmations a quorum can do without. */
  readonly #spare: number;
  readonly #round: Round<ReleaseReport>;

  /** `beganAt`: when the lease ended. Waits for silent nodes until `endsAt`, and longer for busy ones. */
  constructor({ clock, rules, voters }: ClientContext, lock: HeldLock, beganAt?: Instant, endsAt?: Instant) {
    const silent = lock.releaseEverywhere(true, (vote, index) => this.#onVote(vote, index));
    const { nodes, quorum } = voters;
    const timeoutMs = rules.nodeTimeoutMs;
    this.t0 = endsAt === undefined ? clock.coarseNow() : endsAt - timeoutMs;
    this.#lock = lock;
    this.#beganAt = beganAt ?? clock.coarseNow();
    this.#silent = silent;
    // Nodes that never had the lock may be dead: they count for the outcome, but do not shorten the wait.
    this.missing = Math.min(quorum, silent.length);
    this.#spare = this.missing + (nodes.length - silent.length) - quorum;
    this.#round = new Round(clock, this);
    if (silent.length === 0) this.#round.end();
    this.report = this.#round.wait(nodes, { timeoutMs, longestMs: Infinity });
  }

  silentNodes(): number[] {
    return this.#silent;
  }

  close(): ReleaseReport {
    return this.#lock.report(this.#beganAt, this.missing <= this.#spare);
  }

  #onVote(vote: Vote, index: number): void {
    const silent = this.#silent;
    const place = silent.indexOf(index);
    assert(place >= 0, "a node replied twice to one release");
    // The order does not matter, so the last entry fills the gap.
    silent[place] = silent.at(-1) ?? index;
    silent.pop();
    if (vote.kind === "granted") this.missing--;
    if (this.missing === 0 || silent.length === 0) this.#round.end();
  }
}
