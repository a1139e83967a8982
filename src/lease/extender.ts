/** What the rounds of a held lease send, and what their results mean to its holder. round-step.ts decides when they run. */
import { assert } from "../support/assert.ts";
import type { Instant } from "../clock/clock.ts";
import { QuorumUnreachableError } from "../errors.ts";
import { votersOf } from "../node/fleet.ts";
import type { Renewal } from "../quorum/extend.ts";
import { reportsOfTally } from "../quorum/report.ts";
import type { Tally } from "../quorum/tally.ts";
import { quoted } from "../support/text.ts";
import type { Beat } from "./beats.ts";
import type { LeaseControl } from "./lease-control.ts";
import { prospectOfRestoring, prospectOfWinning } from "./prospect.ts";
import type { Goal, Job, Prospect } from "./round-step.ts";
import { Rounds } from "./rounds.ts";
import type { LeaseTerms } from "./terms.ts";

/** The part of the ttl after which a lease is extended. */
export const BEAT_FRACTION: number = 1 / 3;
const REFRESH_INTERVAL_MS_MIN = 1_000;

const BATCHED = { type: "batched" } as const;
const BATCH_REPLIED = { type: "replied" } as const;

/** Only a round that extends has a `kind`. */
type Result = Renewal | { readonly kind?: undefined; readonly tally?: Tally | undefined };

export class Extender extends Rounds<Result> {
  readonly control: LeaseControl;
  /** The ttl of automatic extensions; `extend` can only raise it. */
  ttlMs: number;
  /** The beat that it waits for, and its index there. */
  beat: Beat | undefined;
  index = 0;
  protected readonly home: LeaseTerms["home"];
  /** The last round that late replies have won. */
  #wonLate: Tally | undefined;
  /** Of the last round. */
  #beganAt: Instant = -Infinity;

  constructor(control: LeaseControl) {
    super();
    this.control = control;
    this.home = control.terms.home;
    this.ttlMs = control.terms.call.askedTtlMs ?? control.lock.ttlMs;
  }

  get remainingMs(): number {
    const { lock, terms } = this.control;
    return lock.validUntil - terms.call.reserveMs - this.now;
  }

  async extendBy(ttlMs: number = this.ttlMs): Promise<void> {
    const { control } = this;
    this.home.checkTtl(ttlMs);
    const result = await this.pursue("extend", ttlMs);
    if (!this.isDecided(result)) {
      control.throwIfEnded();
      const what = `extension of ${quoted(control.lease.keys)} not confirmed`;
      throw new QuorumUnreachableError(
        what,
        this.home.quorum,
        reportsOfTally(result?.tally, control.lock.nodeKeys),
      );
    }
    // A release in the meantime is no error: programs call both without awaiting either.
    if (control.loss() !== undefined) control.throwIfEnded();
    if (result?.tally?.won === true) control.grant.tally = result.tally;
    this.ttlMs = Math.max(this.ttlMs, ttlMs);
  }

  async downgrade(): Promise<void> {
    const result = await this.pursue("downgrade");
    this.control.lease.assertHeld();
    assert(this.isDecided(result), "a downgrade has given up under a valid lease");
  }

  /** A read changes nothing, so it needs no turn among the rounds. If it is undecided, an extension decides. */
  async refresh(): Promise<"extended" | "verified"> {
    const { control, home } = this;
    const ageMs = home.clock.now() - control.lock.extendedAt;
    if (ageMs < Math.max(this.ttlMs / 10, REFRESH_INTERVAL_MS_MIN)) {
      control.throwIfEnded();
      const finding = await control.lock.verify();
      if (finding === "lost" && control.isHeld()) control.lose("gone");
      control.throwIfEnded();
      if (finding === "held") return "verified";
      // The read may have taken all the time that the user allows.
      if (home.settings.hasNodeTimeout)
        throw new QuorumUnreachableError(`${quoted(control.lease.keys)} not verified`, home.quorum, []);
    }
    await this.extendBy();
    return "extended";
  }

  /** Plans the next automatic extension. */
  schedule(): void {
    const { lock, terms } = this.control;
    const ttlMs = lock.ttlMs - terms.call.lockDelayMs;
    if (!this.hasEnded) this.home.beats.add(this, lock.extendedAt + BEAT_FRACTION * ttlMs, ttlMs);
  }

  renewAlone(): void {
    void this.pursue("renew").then(() => this.schedule());
  }

  joinBatch(): void {
    this.on(BATCHED);
  }

  leaveBatch(beganAt: Instant): void {
    const { grant, isOpen, lock } = this.control;
    if (isOpen && lock.extendedAt >= beganAt) {
      grant.compact();
      this.#noteExtended(beganAt);
      this.schedule();
    } else this.renewAlone();
    this.on(BATCH_REPLIED);
  }

  noteWonLate(tally: Tally): void {
    this.#wonLate = tally;
    this.#noteExtended(tally.t0);
  }

  override end(): void {
    this.home.beats.remove(this);
    super.end();
  }

  prospectOf(goal: Goal, results: readonly Result[]): Prospect {
    const { lock } = this.control;
    const { nodes, outlook } = votersOf(this.home.fleet, lock.nodeKeys);
    const voting = { results, nodes, outlook, restores: lock.isRestorable ? "all" : "voters" } as const;
    return goal === "restore" ? prospectOfRestoring(voting) : prospectOfWinning(voting);
  }

  protected send({ goal, ttlMs }: Job<Result>): Promise<Result> {
    const { control } = this;
    this.#beganAt = this.home.clock.now();
    if (!control.isOpenAt(this.#beganAt)) return Promise.resolve({});
    if (goal === "restore") return control.lock.restore();
    if (goal === "downgrade") this.#share();
    const { maxHoldMs, lockDelayMs, reserveMs } = control.terms.call;
    const askedTtlMs = goal === "extend" ? ttlMs : this.ttlMs;
    return control.lock.extend(askedTtlMs + lockDelayMs, control.acquiredAt + maxHoldMs + reserveMs);
  }

  protected override onResult(result: Result): void {
    if (result.kind === undefined || !this.control.isOpen) return;
    if (result.kind === "renewed") this.#noteExtended(this.#beganAt);
    else this.#emitFailure(result.kind);
    if (result.kind === "lost") this.control.lose(result.cause);
  }

  protected override onReplies(): void {
    if (this.control.lock.isGone) this.control.lose("gone");
  }

  isDecided({ kind, tally }: Result = {}): boolean {
    return kind === "renewed" || (tally !== undefined && tally === this.#wonLate);
  }

  #share(): void {
    const { lock, onYield, terms } = this.control;
    if (lock.sharedKeys === lock.nodeKeys) return;
    onYield?.("downgrade");
    lock.share();
    this.home.queue.share(terms);
  }

  #noteExtended(beganAt: Instant): void {
    const { control, home } = this;
    control.extensions++;
    if (!home.events.isHeard) return;
    const { keys, fence } = control.lease;
    const durationMs = this.now - beganAt;
    home.events.emit(() => ({
      type: "extended",
      keys,
      fence,
      durationMs,
      remainingMs: control.remainingMs(),
    }));
    control.noteWaiters();
  }

  #emitFailure(outcome: "lost" | "unknown"): void {
    const { lease, lock } = this.control;
    const { keys, fence } = lease;
    this.home.events.emit(() => {
      const nodes = reportsOfTally(lock.failure, lock.nodeKeys);
      return { type: "extension-failed", keys, fence, outcome, remainingMs: lease.remainingMs(), nodes };
    });
  }
}
