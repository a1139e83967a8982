/**
 * The library's side of a lease. It reads the clock whenever it is asked, aborts the signal before the validity ends, and never
 * revives a lease that is lost or released. A lease whose lock outlasts its validity is in doubt in between, unless its holder has
 * been told.
 * Kernel: one holder depends on this file, which decides `isHeld()`.
 */
import { type Clock, type Instant, ROUNDING_MS, type Timer } from "../clock/clock.ts";
import type { OpenCalls } from "../clock/open-calls.ts";
import { afterRunning } from "../clock/running-time.ts";
import type { SystemClock } from "../clock/system-clock.ts";
import { guardMs } from "../clock/validity.ts";
import { LeaseLostError } from "../errors.ts";
import type { Fleets } from "../quorum/fleet.ts";
import type { HeldLock, ReleaseReport } from "../quorum/lock.ts";
import { verify } from "../quorum/reads.ts";
import type { Round } from "../quorum/round.ts";
import type { FleetContext } from "../quorum/shared.ts";
import type { LineEntry, Lines } from "../waiting/lines.ts";
import type { Notices } from "../waiting/notices.ts";
import { despitePauses } from "../waiting/patience.ts";
import { Handle } from "./handle.ts";
import type { KeptLocks } from "./kept-locks.ts";
import { emitLost, emitReleased } from "./lease-events.ts";
import { controlIn, Lease } from "./lease.ts";
import type { LockKeys } from "./lock-keys.ts";
import { type Explanation, explanationOf } from "./loss-texts.ts";
import { Renewal } from "./renewal.ts";
import type { DetectedLoss, LeaseToken, Work } from "./terms.ts";

/** For `holdfast chaos`: the hidden property of an `acquired` event that leads to its lease. */
export const CONTROL: unique symbol = Symbol.for("holdfast.lease-control");

/**
 * How much running time a process gets to confirm a lease after a pause. A shorter time would not cover a new connection; a longer one
 * delays the signal of a holder that is cut off.
 */
const DOUBT_MS = 1_000;
/** Nothing is due in this part of a first validity, and most leases end in it. So they cost one timer, and no `Renewal`. */
const YOUNG_FRACTION = 1 / 8;
/** On a quorum, youth ends on this grid, and the servers then learn the fence. Sooner would cost more locks a third request. */
const ANNOUNCE_MS = 100;

/** What a lease needs of the `Acquisition` that has got it. */
export interface Holding extends LineEntry {
  readonly home: LeaseHome;
  readonly control: LeaseControl | undefined;
  readonly attempts: number;
  readonly handedOutAt: Instant;
  index: number;
  onReleaseWritten: (() => void) | undefined;
  doneUntil: Instant | undefined;
}

/** What the leases of one shard share. */
interface LeaseHome extends FleetContext {
  readonly clock: SystemClock;
  readonly fleets: Fleets;
  readonly lines: Lines;
  readonly notices: Notices | undefined;
  readonly open: OpenCalls;
  readonly ignoresGarbage?: boolean;
  readonly held: {
    readonly kept: KeptLocks;
    readonly extending: OpenCalls;
    remove(holding: Holding): void;
    release(control: LeaseControl, work: Work): Promise<ReleaseReport>;
  };
}

/** The library's side of a lease. Only a `LeaseControl` makes leases. */
export const controlOf = controlIn as (lease: Lease) => LeaseControl;

export class LeaseControl {
  readonly lease: Lease = new Lease(this);
  readonly terms: Holding;
  readonly lock: HeldLock;
  readonly clock: Clock;
  readonly acquiredAt: Instant;
  /** When its release began. */
  endedAt: Instant = Infinity;
  /** Released or detached; not set by the automatic release at the end of `maxHoldMs`. */
  isReleased = false;
  /** What the release said of the work. */
  work: Work | undefined;
  /** The loss that has left the work undone, if the holder knew of it and did not say that it is done. */
  stoppedBy: LeaseLostError | undefined;
  /** Whether the holder learns of a loss: it has taken the signal, or a call of the lease has shown it one. */
  isTold = false;
  /** Whether the observer knows of the present waiters. */
  isWanted = false;
  /** How many extensions have succeeded. */
  extensions = 0;
  /** The bodies of nested `using` calls that run under this lease. */
  nestedBodies: OpenCalls | undefined;
  /** Called before its lock is released, and when it is lost or detached. A call that begins then is the next holder. */
  onEnding: (() => void) | undefined;
  /** For `holdfast chaos`: called before any request that lets other clients in. Events come only after the replies. */
  onYield: ((step: "downgrade" | "release") => void) | undefined;
  /** For `holdfast chaos`: runs the body of `using` or `lead`, to see when it ends and what it leaves unfinished. */
  watchBody: (<T>(body: () => T) => T) | undefined;
  /** `until` freezes the validity, so that a later extension cannot restore the lease. */
  #loss:
    { readonly cause: DetectedLoss; readonly reason: LeaseLostError; readonly until: Instant } | undefined;
  #hasEnded = false;
  #endReason: LeaseLostError | undefined;
  #abort: AbortController | undefined;
  #timer: Timer;
  #isYoung = true;
  /** The end of a ttl that is shorter than any lock's. */
  #shortUntil: Instant;
  #renewal: Renewal | undefined;
  #handle: Handle | undefined;
  #report: Promise<ReleaseReport> | undefined;
  #onRelease: ((report: Promise<ReleaseReport>) => void) | undefined;

  constructor(lock: HeldLock, terms: Holding) {
    const { clock } = terms.home;
    this.terms = terms;
    this.lock = lock;
    if (terms.call.cannotBeTold === true) lock.validKind = lock.fleet.terms.isGuarded ? "mend" : "confirm";
    this.clock = clock;
    this.acquiredAt = lock.extendedAt;
    this.#shortUntil = this.acquiredAt + (terms.call.shortTtlMs ?? Infinity);
    const youngMs = YOUNG_FRACTION * (this.grantedUntil - this.acquiredAt);
    const announceAt =
      lock.fleet.quorum > 1 ? ANNOUNCE_MS * Math.ceil(this.acquiredAt / ANNOUNCE_MS + 0.5) : Infinity;
    this.#timer = clock.at(Math.min(this.acquiredAt + youngMs, announceAt), () => this.#watch());
    // After a slow grant, the first extension must begin before the work can block the process.
    if (clock.coarseNow() >= this.acquiredAt + youngMs) this.#watch();
  }

  /** The keys of the call that this lease answers. */
  get asked(): LockKeys {
    return this.terms.call.asked;
  }

  // Validity

  /** Neither released nor lost, as far as was noticed: `loss` also reads the clock. */
  get isOpen(): boolean {
    return this.#loss === undefined && !this.#hasEnded;
  }

  /** When the lease ends unless it is extended. Until then, a confirmation is enough to move the validity. */
  get endsAt(): Instant {
    const { maxHoldMs, reserveMs } = this.terms.call;
    return Math.min(this.lock.endsAt - reserveMs, this.acquiredAt + maxHoldMs, this.#shortUntil);
  }

  get validUntil(): Instant {
    return Math.min(this.#loss?.until ?? this.endsAt, this.lock.validUntil);
  }

  /** The end of the validity, ignoring a loss. */
  get grantedUntil(): Instant {
    return Math.min(this.endsAt, this.lock.validUntil);
  }

  /** Whether the validity has ended, but a confirmation can still continue it. */
  get isInDoubt(): boolean {
    const { validUntil } = this.lock;
    const endsAt = this.#loss?.until ?? this.endsAt;
    if (validUntil >= endsAt || this.#hasEnded) return false;
    const now = this.clock.now();
    return now >= validUntil && now < endsAt;
  }

  /** Whether the lease is held, or may be again once it is confirmed. */
  get isLive(): boolean {
    return this.isHeld() || this.isInDoubt;
  }

  remainingMs(): number {
    return this.#hasEnded ? 0 : Math.max(0, this.validUntil - this.clock.now());
  }

  isHeld(): boolean {
    return this.remainingMs() > 0;
  }

  /** The time until the lease ends if the servers keep their data. */
  lastsMs(): number {
    return this.isLive ? Math.max(0, this.endsAt - this.clock.now()) : 0;
  }

  isOpenAt(now: Instant): boolean {
    if (now >= this.endsAt) this.#expire();
    return this.isOpen;
  }

  /** Call after an extension by `ttlMs`. */
  prolongShort(ttlMs: number): void {
    if (this.isOpen) this.#shortUntil = Math.max(this.#shortUntil, this.lock.extendedAt + ttlMs);
  }

  // Losses

  /** Detects an expiry even if a blocked event loop has delayed the timer. */
  loss(): LeaseLostError | undefined {
    if (this.isOpen) this.isOpenAt(this.clock.now());
    return this.#loss?.reason;
  }

  /** Throws if the lease is lost or released. */
  throwIfEnded(): void {
    const loss = this.loss();
    this.isTold ||= loss !== undefined;
    if (loss !== undefined) throw withCallersStack(loss);
    if (this.isReleased) throw new LeaseLostError(this.lease, "released");
  }

  /** Call before a check: a holder that is told keeps no lease. */
  loseIfInDoubt(): void {
    if (this.isInDoubt) this.lose("expired");
  }

  /** The loss that invalidates work which ends now, if any. A closing locker is no such loss while validity is left. */
  lossOfWork(): LeaseLostError | undefined {
    this.loseIfInDoubt();
    const loss = this.loss();
    return loss?.lossCause === "closed" && this.isHeld() ? undefined : loss;
  }

  /** Before the work starts, since the process may have paused after the grant. `lossOfWork` checks again, so the coarse clock will do. */
  lossSinceGrant(): LeaseLostError | undefined {
    return this.isOpen && this.clock.coarseNow() < this.validUntil ? undefined : this.lossOfWork();
  }

  /** `isWarning`: the holder may finish its work until the lease ends, and a confirmation then still counts. */
  lose(cause: DetectedLoss, isWarning: boolean = cause === "closed"): void {
    if (!this.isOpen) return;
    const { nodes, what } = this.explain(cause);
    const reason = new LeaseLostError(this.lease, cause, nodes, undefined, what);
    this.#loss = {
      cause,
      reason,
      until: cause === "gone" ? -Infinity : isWarning ? this.endsAt : this.grantedUntil,
    };
    this.#timer.cancel();
    this.#renewal?.stop();
    this.#freeAfter(cause);
    emitLost(this, cause);
    this.#abort?.abort(reason);
    this.#leave();
  }

  /** A hung holder would otherwise block the key for the rest of the ttl, and so would a lock that the last round has put back. */
  #freeAfter(cause: DetectedLoss): void {
    const { cannotBeTold, inThread, lockDelayMs } = this.terms.call;
    const isGone = cause === "gone" && !inThread && lockDelayMs === 0;
    if (cause === "max-hold" || (cause === "expired" && this.#shortUntil === this.endsAt))
      this.#atExpiry(() => void (this.#report ??= this.#endAndRelease("undone")));
    else if (isGone && this.lock.isLostWithData) this.terms.home.held.kept.protect(this.lock);
    // The holder of a facade's lock may have passed it to a process that can still vouch for it.
    else if (isGone && (cannotBeTold !== true || this.lock.isRefused)) this.lock.release();
  }

  explain(cause: DetectedLoss): Explanation {
    return explanationOf(this, cause);
  }

  #expire(): void {
    const { maxHoldMs, reserveMs } = this.terms.call;
    const lockEndsAt = Math.min(this.lock.endsAt - reserveMs, this.#shortUntil);
    this.lose(this.acquiredAt + maxHoldMs < lockEndsAt ? "max-hold" : "expired", true);
  }

  /** For a lost lease: runs `run` when no confirmation can continue its validity, unless it is released first. */
  #atExpiry(run: () => void): void {
    this.#timer = this.clock.at(this.#loss?.until ?? this.endsAt, run);
  }

  // The signal

  /** The controller is made on demand, since most holders never read the signal. */
  signal(Controller: new (check: () => LeaseLostError | undefined) => AbortController): AbortSignal {
    const wasUnheard = this.#isUnheard;
    this.#abort ??= new Controller(() => this.#checkSignal());
    if (wasUnheard && this.isOpen) this.#watch();
    if (this.#loss !== undefined) this.#abort.abort(this.#loss.reason);
    return this.#abort.signal;
  }

  /** For a released lease whose work still runs. */
  abortSignal(reason: LeaseLostError): void {
    (this.#abort ??= new AbortController()).abort(reason);
  }

  /** Runs at each check of the signal, since a busy process runs no timer. After a release, the check fails although the signal has not fired. */
  #checkSignal(): LeaseLostError | undefined {
    if (this.#hasEnded) return (this.#endReason ??= new LeaseLostError(this.lease, "released"));
    if (this.clock.now() >= this.endsAt - this.#warningMs) this.#expire();
    else if (!this.isHeld()) this.lose("expired");
    return undefined;
  }

  get #warningMs(): number {
    const { maxHoldMs, lockDelayMs, shortTtlMs = Infinity } = this.terms.call;
    return Math.min(guardMs(this.lock.ttlMs - lockDelayMs), maxHoldMs / 4, shortTtlMs / 4);
  }

  get #isUnheard(): boolean {
    return this.terms.call.cannotBeTold === true && this.#abort === undefined;
  }

  /** Sets the guard timer anew, which ends the lease's youth. */
  #watch(): void {
    this.#timer.cancel();
    this.#timer = this.#guard();
    if (this.#isYoung && !this.terms.call.inThread) this.renewal.start();
    this.#isYoung = false;
  }

  /**
   * Aborts the signal shortly before the validity ends. The timer is set again when it fires, so that an extension costs no timer. It
   * also keeps the process alive, but for a lease that renews unasked only until its first extension.
   */
  #guard(): Timer {
    const unref = this.terms.call.mayBeDropped === true && this.extensions > 0;
    const [{ endsAt }, { validUntil, fleet }] = [this, this.lock];
    // A warning ends the confirmations, and a holder that can't hear it needs them until its end.
    const abortsAt = this.#isUnheard ? endsAt : endsAt - this.#warningMs;
    const lapsesAt =
      validUntil < endsAt && !this.#isUnheard ? validUntil - guardMs(fleet.terms.horizonMs) : Infinity;
    if (lapsesAt < abortsAt) return this.clock.at(lapsesAt, () => this.#onUnconfirmed(validUntil), unref);
    return this.clock.at(
      this.#isUnheard ? abortsAt : abortsAt - ROUNDING_MS,
      () => (this.endsAt > endsAt ? this.#watch() : this.#expire()),
      unref,
    );
  }

  /** Tells the holder at once if a confirmation has failed. Otherwise the process may have stood still, and gets the time for one. */
  #onUnconfirmed(validUntil: Instant): void {
    const { clock, lock } = this;
    const decide = (): void => (lock.validUntil > validUntil ? this.#watch() : this.lose("expired"));
    if (lock.validUntil > validUntil || this.#renewal?.failed !== undefined) return decide();
    const leftMs = validUntil - clock.now();
    this.#timer = afterRunning(clock, leftMs > 0 ? leftMs / 2 : DOUBT_MS, decide);
  }

  // Calls that ask the servers

  get renewal(): Renewal {
    return (this.#renewal ??= new Renewal(this));
  }

  extend(ttlMs?: number): Promise<void> {
    return this.renewal.extend(ttlMs);
  }

  refresh(): Promise<"extended" | "verified"> {
    return this.renewal.refresh();
  }

  downgrade(): Promise<void> {
    return this.renewal.downgrade();
  }

  /** For a lease in doubt: settles once the nodes have confirmed it, or have failed to. Undefined for any other lease. */
  resolveDoubt(): Promise<unknown> | undefined {
    if (!this.isInDoubt) return undefined;
    return this.isOpen ? this.renewal.confirm() : this.lock.renew(0).decided;
  }

  async verify(): Promise<"held" | "lost" | "unknown"> {
    const { clock, lock, terms } = this;
    const isValid = () => {
      this.isTold ||= !this.isOpen;
      return this.isOpen && this.isHeld();
    };
    if (this.isOpen) await this.resolveDoubt();
    if (!isValid()) return "lost";
    const found = await despitePauses(terms.home, () => lock.fleet, {
      withinMs: this.grantedUntil - clock.now(),
      ask: () => verify(lock.fleet, lock.nodeKeys, lock.holder, "lease"),
      isDecided: (each) => each !== "unknown" || !isValid(),
    });
    // The lease may have expired while the nodes replied.
    return found === "gone" || !isValid() ? "lost" : found;
  }

  /** Call before the first request that admits readers. */
  share(): void {
    const { lock, onYield, terms } = this;
    if (lock.sharedKeys === lock.nodeKeys) return;
    onYield?.("downgrade");
    lock.share();
    terms.home.lines.share(terms);
  }

  // The holder

  /** The lease for a caller that must release it. */
  handOut(): Lease {
    const { call, home } = this.terms;
    if (call.mayBeDropped !== true || home.ignoresGarbage === true) return this.lease;
    const lease = new Lease(this);
    this.#handle = new Handle(lease);
    return lease;
  }

  /** The object that the caller got, while it exists. */
  get callersLease(): Lease {
    return this.#handle?.lease ?? this.lease;
  }

  warnIfDropped(): void {
    this.#handle?.warnIfDropped(this.asked.keys, this.terms.home);
  }

  // The end

  /** Without `said`, the work is done unless its holder was told to stop: it may then have returned early. */
  release(said?: Work): Promise<ReleaseReport> {
    // This check also keeps a release from hiding an expiry from the signal.
    const known = this.#abort !== undefined || this.isTold ? this.loss() : undefined;
    if (this.#report !== undefined) return this.#report;
    if (this.isTold && said !== "done") this.stoppedBy = known;
    const work = (this.work = said ?? (this.stoppedBy === undefined ? "done" : "undone"));
    this.isReleased = true;
    this.#report =
      this.resolveDoubt()?.then(this.#endAndRelease.bind(this, work)) ?? this.#endAndRelease(work);
    this.#stopNestedBodies();
    return this.#report;
  }

  async detach(): Promise<LeaseToken> {
    const { lock, terms } = this;
    await this.resolveDoubt();
    // An extension on its way could put the lock back after the adopter's release.
    for (let round: Round | undefined; lock.round !== undefined && lock.round !== round;) {
      round = lock.round;
      if (round.kind !== "lock") await round.complete();
    }
    this.loseIfInDoubt();
    this.throwIfEnded();
    this.onYield?.("release");
    this.#end();
    this.isReleased = true;
    this.#report = Promise.resolve({ outcome: "detached", uncertain: [] });
    emitReleased(this, "detached", this.clock.coarseNow(), this.validUntil);
    this.#stopNestedBodies();
    this.#leave();
    return tokenOf(lock, terms.call.asked, this.renewal.ttlMs);
  }

  /** Aborts the signal, and leaves the holder the rest of the validity. Resolves after the release. */
  close(): Promise<unknown> {
    this.lose("closed");
    if (this.#report !== undefined) return this.#report; // A listener of the signal has released it.
    return new Promise((resolve) => {
      this.#onRelease = resolve;
      this.#atExpiry(() =>
        this.terms.call.cannotBeTold === true ? resolve(undefined) : void this.release("undone"),
      );
    });
  }

  /** Never rejects. */
  protected releaseLock(work: Work): Promise<ReleaseReport> {
    return this.terms.home.held.release(this, work);
  }

  /** If it is still valid, a closing locker no longer counts as a loss. */
  #end(): void {
    if (this.#loss?.cause === "closed" && this.isHeld()) this.#loss = undefined;
    this.#hasEnded = true;
    this.#timer.cancel();
    this.#renewal?.stop();
  }

  #leave(): void {
    this.terms.home.lines.leave(this.terms);
    this.terms.home.held.remove(this.terms);
    this.onEnding?.();
  }

  /** An explicit release does not wait for nested `using` bodies, since one of them may be its caller. */
  #stopNestedBodies(): void {
    if (this.nestedBodies?.count) this.abortSignal(new LeaseLostError(this.lease, "released"));
  }

  #endAndRelease(work: Work): Promise<ReleaseReport> {
    const { clock, terms, validUntil } = this;
    this.onEnding?.();
    this.onYield?.("release");
    const beganAt = (this.endedAt = clock.now());
    this.#end();
    terms.home.held.remove(terms);
    const reply = this.releaseLock(work);
    const given = reply.then((report): ReleaseReport => {
      if (report.outcome === "detached" || report.outcome === "expired") return report;
      if (beganAt >= validUntil) return { ...report, outcome: "expired" };
      return clock.coarseNow() < validUntil ? report : { ...report, outcome: "uncertain" };
    });
    this.#onRelease?.(given);
    if (terms.home.events.isHeard)
      void given.then(({ outcome }) => emitReleased(this, outcome, beganAt, validUntil));
    return given;
  }
}

export function tokenOf(lock: HeldLock, { keys, nodeKeys }: LockKeys, ttlMs: number): LeaseToken {
  const { holder, fence, keeper, sharedKeys } = lock;
  const token = {
    keys,
    holder,
    fence,
    ttlMs,
    keeper,
    stamps: Array.from(lock.stamps, (stamp) => stamp ?? null),
  };
  const shared = keys.filter((_, index) => sharedKeys?.includes(nodeKeys[index] ?? ""));
  return shared.length > 0 ? { ...token, shared } : token;
}

/** A timer or a reply made the error, so its stack names no caller. It stays the same object, since programs compare it with `signal.reason`. */
export function withCallersStack(loss: LeaseLostError): LeaseLostError {
  if (Object.isExtensible(loss)) Error.captureStackTrace(loss, withCallersStack);
  return loss;
}
