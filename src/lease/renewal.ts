/** When a lease asks the servers. Extending, confirming and putting back a lock are one request, and a lease has one of them in flight. */
import type { Instant, Timer } from "../clock/clock.ts";
import { Latch } from "../clock/latch.ts";
import type { OpenCalls } from "../clock/open-calls.ts";
import { storedTtlMs, ttlThatLastsMs } from "../clock/validity.ts";
import { type LeaseLostError, QuorumUnreachableError } from "../errors.ts";
import { checkTtl } from "../options/settings.ts";
import type { HeldLock } from "../quorum/lock.ts";
import { verify } from "../quorum/reads.ts";
import { reportsOf } from "../quorum/reports.ts";
import type { Round } from "../quorum/round.ts";
import type { FleetContext } from "../quorum/shared.ts";
import type { Answer } from "../single/voter.ts";
import { quoted } from "../support/text.ts";
import { PATIENCE_MS, retryMs } from "../waiting/patience.ts";
import { noteWaiters, type ObservedLease } from "./lease-events.ts";
import type { DetectedLoss, LeaseRequest } from "./terms.ts";

/** The part of the ttl after which a lease is extended. */
export const BEAT_FRACTION: number = 1 / 3;
/** The part of the remaining validity for which a round waits for silent servers. A second request would only queue behind it. */
const SILENCE_FRACTION = 1 / 8;
/** Leases that are due within this part of their ttl, and within `GRID_MS_MAX`, share a call. */
const GRID_FRACTION = 1 / 200;
const GRID_MS_MAX = 50;
const REFRESH_INTERVAL_MS_MIN = 1_000;
/** A call gives up after so many rounds in which every server has answered, or has been read anew since. */
const REFUSALS_MAX = 3;

/** What a renewal needs of its `LeaseControl`. */
interface RenewedLease extends ObservedLease {
  readonly lock: HeldLock;
  readonly terms: {
    readonly call: LeaseRequest & { readonly askedTtlMs: number };
    readonly home: FleetContext & { readonly held: { readonly extending: OpenCalls } };
  };
  readonly endsAt: Instant;
  readonly grantedUntil: Instant;
  readonly isOpen: boolean;
  readonly isInDoubt: boolean;
  extensions: number;
  remainingMs(): number;
  isOpenAt(now: Instant): boolean;
  loss(): LeaseLostError | undefined;
  lose(cause: DetectedLoss): void;
  throwIfEnded(): void;
  prolongShort(ttlMs: number): void;
  share(): void;
  warnIfDropped(): void;
}

export class Renewal {
  /** Of automatic extensions; `extend` can only raise it. */
  ttlMs: number;
  /** No automatic round begins. */
  isPaused = false;
  /** The last round that has failed, unless one has won since. */
  failed: Round | undefined;
  /** How many calls of the holder are under way. */
  calls = 0;
  readonly #control: RenewedLease;
  #timer: Timer | undefined;
  #isBeating = false;
  /** A server may lack the lock, or its fence. */
  #isRestoreDue = false;
  /** The round that is waiting for its turn or its answers, and the ttl by which it extends the lock. */
  #asking: Promise<Round | undefined> | undefined;
  #askedMs = 0;
  /** Whether the observer hears of that round. */
  #isNews = false;
  /** How many rounds it has begun. */
  #rounds = 0;
  #waits: Set<Latch> | undefined;

  constructor(control: RenewedLease) {
    this.#control = control;
    this.ttlMs = control.terms.call.askedTtlMs;
    control.lock.renewer = this;
  }

  /** Call at the end of the lease's youth. On a quorum, the servers learn the fence only from a later request. */
  start(): void {
    const { lock } = this.#control;
    this.#isRestoreDue ||= lock.fleet.quorum > 1 && lock.round?.kind === "lock";
    lock.retireRound();
    this.#schedule();
  }

  /** Call when a server has returned. */
  restore(): void {
    this.#isRestoreDue = true;
    this.#endWaits();
    this.#schedule();
  }

  pause(isPaused: boolean): void {
    this.isPaused = isPaused;
    this.#schedule();
  }

  /** Call when the lease has ended. */
  stop(): void {
    this.#timer?.cancel();
    this.#endWaits();
  }

  async extend(ttlMs: number = this.ttlMs): Promise<void> {
    const control = this.#control;
    const { lease, lock } = control;
    const { held, settings } = control.terms.home;
    checkTtl(settings, ttlMs);
    const isWon = await held.extending.during(this.#call(() => this.#lockTtlMs(ttlMs)));
    // A release in the meantime is no error: programs call both without awaiting either.
    if (!isWon || control.loss() !== undefined) control.throwIfEnded();
    if (!isWon) {
      const nodes = reportsOf(lock.fleet, this.failed ?? lock.round, lock.claim());
      throw new QuorumUnreachableError(
        `extension of ${quoted(lease.keys)} not confirmed`,
        lock.fleet.quorum,
        nodes,
      );
    }
    this.ttlMs = Math.max(this.ttlMs, ttlMs);
    control.prolongShort(ttlMs);
  }

  /** Resolves to whether the servers have confirmed the lock. */
  confirm(): Promise<boolean> {
    return this.#call(() => 0);
  }

  async downgrade(): Promise<void> {
    const control = this.#control;
    control.throwIfEnded();
    control.share();
    await this.#pursue(
      () => this.#lockTtlMs(this.ttlMs),
      () => false,
    );
    control.lease.assertHeld();
  }

  /** A read changes nothing. Unless it finds the lock, an extension decides. */
  async refresh(): Promise<"extended" | "verified"> {
    const { clock, lock } = this.#control;
    this.#control.throwIfEnded();
    const isFresh =
      clock.now() - lock.extendedAt < Math.max(REFRESH_INTERVAL_MS_MIN, this.ttlMs / 10) &&
      !this.#control.isInDoubt;
    if (isFresh && (await verify(lock.fleet, lock.nodeKeys, lock.holder, "lease")) === "held") {
      this.#control.throwIfEnded();
      return "verified";
    }
    await this.extend();
    return "extended";
  }

  #endWaits(): void {
    this.#waits?.forEach((wait) => wait.settle());
  }

  /** When an extension is due, and when a confirmation. */
  get #due(): { readonly extendsAt: Instant; readonly at: Instant } {
    const { lock, terms, endsAt, acquiredAt } = this.#control;
    const { autoExtend, lockDelayMs, maxHoldMs } = terms.call;
    const { horizonMs, isGuarded } = lock.fleet.terms;
    const ttlMs = Math.min(lock.ttlMs - lockDelayMs, isGuarded ? horizonMs : Infinity);
    const gridMs = Math.min(GRID_FRACTION * ttlMs, GRID_MS_MAX);
    const after = (t0: Instant) => gridMs * Math.floor((t0 + BEAT_FRACTION * ttlMs) / gridMs);
    const extendsAt = autoExtend && endsAt < acquiredAt + maxHoldMs ? after(lock.extendedAt) : Infinity;
    return {
      extendsAt,
      at: Math.min(extendsAt, lock.validUntil < endsAt ? after(lock.confirmedAt) : Infinity),
    };
  }

  #schedule(): void {
    const { clock, isOpen } = this.#control;
    this.#timer?.cancel();
    if (!isOpen || this.isPaused || this.#isBeating) return;
    const { at } = this.#due;
    if (this.#isRestoreDue || at <= clock.coarseNow()) this.#beat();
    else if (at < Infinity) this.#timer = clock.at(at, () => this.#beat(), true);
  }

  #beat(): void {
    this.#isBeating = true;
    this.#control.lock.fleet.shared.gate.whenOpen(() => void this.#renew());
  }

  async #renew(): Promise<void> {
    const { clock } = this.#control;
    this.#control.warnIfDropped();
    await this.#pursue(
      () => (clock.now() >= this.#due.extendsAt ? this.#lockTtlMs(this.ttlMs) : 0),
      () => this.isPaused,
    );
    this.#isBeating = false;
    this.#schedule();
  }

  /** A call of the holder goes on through a young outage, but not through one in which calls fail at once. */
  async #call(ttlOf: () => number): Promise<boolean> {
    const { clock, lock, terms } = this.#control;
    const until = clock.now() + PATIENCE_MS;
    let refusals = 0;
    const givesUp = (round: Round): boolean => {
      const { outlook } = lock.fleet;
      if (
        round.isMisfit ||
        round.answers.every((answer) => answer !== undefined && "nowUs" in answer) ||
        (outlook === "quarantined" && !round.isPending) ||
        (outlook === "votes" && round.answers.some(isByCheck))
      )
        return ++refusals >= REFUSALS_MAX;
      return (
        clock.now() >= until ||
        outlook === "out" ||
        (terms.home.settings.hasNodeTimeout &&
          outlook !== "recovering" &&
          lock.fleet.canLock === lock.fleet.canRenew)
      );
    };
    this.calls++;
    return this.#pursue(ttlOf, givesUp).finally(() => this.calls--);
  }

  /** Rounds until one wins, or the lease ends. */
  async #pursue(ttlOf: () => number, givesUp: (round: Round) => boolean): Promise<boolean> {
    const control = this.#control;
    const { clock, lock } = control;
    for (let repeats = 0; control.isOpenAt(clock.now()); repeats++) {
      const { change } = lock.fleet;
      const round = await this.#ask(ttlOf);
      if (round?.win !== undefined) return true;
      if (round === undefined || !control.isOpen || givesUp(round)) break;
      // A silent server may yet answer, and only the last round can win. So only a server's return is a reason to ask again.
      const wait = new Latch(clock, this.#delayMs(round, repeats), round.isPending ? [] : [change]);
      (this.#waits ??= new Set()).add(wait);
      await wait.settled;
      this.#waits.delete(wait);
      if (round.hasCounted) return true;
    }
    return false;
  }

  /** After a round that has not won. */
  #delayMs({ isPending, isMisfit }: Round, repeats: number): number {
    const { clock, lock, grantedUntil, endsAt } = this.#control;
    const leftMs = (lock.validUntil > clock.now() ? grantedUntil : endsAt) - clock.now();
    const patientMs = Math.max(retryMs(0), SILENCE_FRACTION * Math.min(leftMs, lock.fleet.terms.horizonMs));
    return (isPending && !isMisfit) || !lock.fleet.canRenew
      ? patientMs
      : Math.min(patientMs, retryMs(repeats));
  }

  /** Resolves to a decided round that began after this call, and shares it with other callers. Undefined if the lease has ended. */
  async #ask(ttlOf: () => number): Promise<Round | undefined> {
    const before = this.#rounds;
    let last: Round | undefined;
    while (this.#asking !== undefined) last = await this.#asking;
    const shared = this.#rounds === before ? undefined : last;
    if (shared !== undefined && this.#askedMs >= ttlOf()) return shared;
    return (await (this.#asking = this.#send(ttlOf))) ?? shared;
  }

  async #send(ttlOf: () => number): Promise<Round | undefined> {
    const control = this.#control;
    const { clock, lock } = control;
    const turn = lock.fleet.shared.gate.enter("renewal");
    if (turn !== undefined) await turn;
    let round: Round | undefined;
    if (control.isOpenAt(clock.now())) {
      this.#askedMs = ttlOf();
      this.#isNews = this.#askedMs > 0 || this.calls > 0 || clock.now() >= this.#due.at;
      this.#isRestoreDue = false;
      this.#rounds++;
      round = this.#isNews ? lock.renew(this.#askedMs) : lock.restore();
    }
    await round?.decided;
    lock.fleet.shared.gate.leave("renewal");
    this.#asking = undefined;
    if (round === undefined || round.win !== undefined || round.isGone || !control.isOpen) return round;
    this.failed = round;
    this.#emitFailure("unknown");
    return round;
  }

  beforeWin(): void {
    this.#control.isOpenAt(this.#control.clock.now());
  }

  /** Also for a round that late answers decide. */
  onRound(round: Round): void {
    const control = this.#control;
    const { clock, lease, terms } = control;
    this.#endWaits();
    if (!control.isOpen || (round.win === undefined && !round.isGone)) return;
    if (round.isGone && round.win === undefined) {
      this.#emitFailure("lost");
      return control.lose("gone");
    }
    this.failed = undefined;
    if (this.#askedMs > 0) control.extensions++;
    this.#schedule();
    if (!this.#isNews || !terms.home.events.isHeard) return;
    const [{ keys, fence }, durationMs] = [lease, clock.coarseNow() - round.t0];
    terms.home.events.emit(() => ({
      type: "extended",
      keys,
      fence,
      durationMs,
      remainingMs: control.remainingMs(),
    }));
    noteWaiters(control);
  }

  #emitFailure(outcome: "lost" | "unknown"): void {
    const { lease, lock, terms } = this.#control;
    const { keys, fence } = lease;
    terms.home.events.emit(() => {
      const nodes = reportsOf(lock.fleet, lock.evidence, lock.claim());
      return { type: "extension-failed", keys, fence, outcome, remainingMs: lease.remainingMs(), nodes };
    });
  }

  /** With `maxHoldMs`, the lock ends soon after a holder that has crashed. */
  #lockTtlMs(askedTtlMs: number): number {
    const { acquiredAt, clock, terms } = this.#control;
    const [{ lockDelayMs, maxHoldMs }, { settings }] = [terms.call, terms.home];
    const mostMs = ttlThatLastsMs(acquiredAt + maxHoldMs - clock.now(), settings);
    return storedTtlMs(Math.min(askedTtlMs, mostMs), settings) + lockDelayMs;
  }
}

/** A check of the server was due or under way. */
function isByCheck(answer: Answer | undefined): boolean {
  return (
    answer?.reason === "not-admitted" ||
    (answer?.reason === "withheld" && answer.standing?.kind === "recovering")
  );
}
