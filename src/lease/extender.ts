/** What the rounds of a held lease send, and what their results mean to its holder. round-step.ts decides when they run. */
import { assert } from "../support/assert.ts";
import type { Instant } from "../clock/clock.ts";
import { storedTtlMs, validityMs } from "../clock/validity.ts";
import { QuorumUnreachableError } from "../errors.ts";
import { votersOf } from "../node/fleet.ts";
import type { Renewal } from "../quorum/extend.ts";
import { reportsOfTally } from "../quorum/report.ts";
import type { Tally } from "../quorum/tally.ts";
import { quoted } from "../support/text.ts";
import { AT_ONCE, type Beat } from "./beats.ts";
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
  /** No automatic round is planned (H4). */
  isPaused = false;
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
    const leftMs = lock.endsAt - terms.call.reserveMs - this.now;
    // In doubt there is no validity left to hurry for.
    return Math.min(leftMs, lock.validUntil > this.now ? lock.validUntil - this.now : lock.horizonMs);
  }

  /** Whether the next automatic round may be one that extends many locks by `ttlMs`, which leaves a later end alone (K3, K13). */
  isServedBy(ttlMs: number): boolean {
    const { lock, terms } = this.control;
    if (terms.call.autoExtend && this.#lockTtlMs(this.ttlMs) === ttlMs) return true;
    const renewsAt = terms.call.autoExtend ? lock.extendedAt + BEAT_FRACTION * lock.ttlMs : Infinity;
    const isFarFromItsEnd =
      this.now < renewsAt && this.now + 2 * validityMs(ttlMs, this.home.settings) < lock.endsAt;
    return ttlMs >= lock.horizonMs && isFarFromItsEnd && lock.ttlMs >= this.ttlMs;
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
    control.prolongShort(control.lock.extendedAt, ttlMs);
    if (this.beat === undefined && !control.terms.call.autoExtend) this.schedule();
  }

  async downgrade(): Promise<void> {
    const result = await this.pursue("downgrade");
    this.control.lease.assertHeld();
    assert(this.isDecided(result), "a downgrade has given up under a valid lease");
  }

  /** A read changes nothing, so it needs no turn among the rounds. Unless it finds the lock, an extension decides. */
  async refresh(): Promise<"extended" | "verified"> {
    const { control, home } = this;
    const ageMs = home.clock.now() - control.lock.extendedAt;
    if (ageMs < Math.max(this.ttlMs / 10, REFRESH_INTERVAL_MS_MIN)) {
      control.throwIfEnded();
      const finding = await control.lock.verify();
      control.throwIfEnded();
      // The lock alone doesn't show that no other client has had it meanwhile (E5, E6).
      if (finding === "held" && control.isHeld() && !control.lock.isExposed) return "verified";
      // The read may have taken all the time that the user allows.
      if (finding === "unknown" && home.settings.hasNodeTimeout)
        throw new QuorumUnreachableError(`${quoted(control.lease.keys)} not verified`, home.quorum, []);
    }
    await this.extendBy();
    return "extended";
  }

  /** Plans the next automatic extension, or the next confirmation of a lock that outlasts its validity (K13). */
  schedule(): void {
    const { endsAt, lock, terms } = this.control;
    if (this.hasEnded || this.isPaused || !(terms.call.autoExtend || lock.validUntil < endsAt)) return;
    this.control.warnIfDropped();
    const ttlMs = Math.min(lock.ttlMs - terms.call.lockDelayMs, lock.horizonMs);
    this.home.beats.remove(this);
    // After a slow round the next may be as slow, so it begins before a busy process can pause again (L12).
    const isSlow = 2 * (this.now - lock.confirmedAt) > BEAT_FRACTION * ttlMs;
    this.home.beats.add(this, isSlow ? AT_ONCE : lock.confirmedAt + BEAT_FRACTION * ttlMs, ttlMs);
  }

  pause(isPaused: boolean): void {
    this.isPaused = isPaused;
    this.home.beats.remove(this);
    this.schedule();
  }

  renewAlone(): void {
    void this.pursue("renew").then(() => this.schedule());
  }

  joinBatch(): void {
    this.on(BATCHED);
  }

  leaveBatch(beganAt: Instant): void {
    const { grant, isOpen, lock } = this.control;
    if (isOpen && lock.confirmedAt >= beganAt) {
      grant.compact();
      if (lock.needsRestoring) this.home.restoration.add(this);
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
    const voting = { results, nodes, outlook, restores: true };
    return goal === "restore" ? prospectOfRestoring(voting) : prospectOfWinning(voting);
  }

  protected send({ goal, ttlMs }: Job<Result>): Promise<Result> {
    const { control } = this;
    this.#beganAt = this.home.clock.now();
    if (!control.isOpenAt(this.#beganAt)) return Promise.resolve({});
    if (goal === "restore") return control.lock.restore();
    if (goal === "downgrade") control.share();
    const { autoExtend, maxHoldMs, reserveMs } = control.terms.call;
    if (goal === "confirm" || (goal === "renew" && !autoExtend)) return control.lock.extend(0);
    const askedTtlMs = goal === "extend" ? ttlMs : this.ttlMs;
    return control.lock.extend(this.#lockTtlMs(askedTtlMs), control.acquiredAt + maxHoldMs + reserveMs);
  }

  protected override onResult(result: Result): void {
    if (result.kind === undefined || !this.control.isOpen) return;
    if (result.kind === "renewed") this.#noteExtended(this.#beganAt);
    else this.#emitFailure(result.kind);
    if (result.kind === "lost") this.control.lose(result.cause);
  }

  protected override onReplies(): void {
    const { lock, terms } = this.control;
    // An exposed lock is put back first. One that nobody extends is put back until its end, for a holder that can't be told (E5).
    const isGivenUp = lock.isExposed && lock.isRestored && (terms.call.autoExtend || this.isExtending);
    if (lock.isGone || isGivenUp) this.control.lose("gone");
  }

  isDecided({ kind, tally }: Result = {}): boolean {
    return kind === "renewed" || (tally !== undefined && tally === this.#wonLate);
  }

  #lockTtlMs(askedTtlMs: number): number {
    return storedTtlMs(askedTtlMs, this.home.settings) + this.control.terms.call.lockDelayMs;
  }

  #noteExtended(beganAt: Instant): void {
    const { control, home } = this;
    if (control.lock.extendedAt === control.lock.confirmedAt) control.extensions++;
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
