/**
 * The library's side of a lease: errors, events and the release. lease-state.ts decides whether it is valid.
 * Trusted: the kernel relies on this file to put the lease's own holder and fence into the token of `detach()` (spec/audit.md).
 */
import { assert } from "../support/assert.ts";
import type { Instant, Timer } from "../clock/clock.ts";
import type { OpenCalls } from "../clock/open-calls.ts";
import { afterRunning } from "../clock/running-time.ts";
import { LeaseLostError, type NodeReport } from "../errors.ts";
import type { Grant, ReleaseReport } from "../quorum/held-lock.ts";
import { reportsForAll, reportsOfTally } from "../quorum/report.ts";
import type { Tally } from "../quorum/tally.ts";
import { BEAT_FRACTION, Extender } from "./extender.ts";
import { Handle } from "./handle.ts";
import { type DetectedLoss, LeaseState } from "./lease-state.ts";
import { Lease } from "./lease.ts";
import { type Explanation, unconfirmedFor, withStalls } from "./loss-texts.ts";
import type { LeaseTerms, LeaseToken, Work } from "./terms.ts";

const GRANTED = { verdict: "granted", reason: "granted", detail: "granted" } as const;

/** For `holdfast chaos`: the hidden property of an `acquired` event that leads to its lease. */
export const CONTROL: unique symbol = Symbol.for("holdfast.lease-control");

export class LeaseControl extends LeaseState<LeaseLostError> {
  readonly lease: Lease = new Lease(this);
  readonly terms: LeaseTerms;
  readonly grant: Grant;
  /** Released or detached; not set by the automatic release at the end of `maxHoldMs`. */
  isReleased = false;
  /** What the release said of the work. */
  work: Work | undefined;
  /** The loss that has left the work undone, if the holder knew of it and did not say that it is done (K10). */
  stoppedBy: LeaseLostError | undefined;
  /** Whether the holder learns of a loss: it has taken the signal, or a call of the lease has shown it one. */
  isTold = false;
  /** Whether the observer knows of the present waiters (Q7). */
  isWanted = false;
  /** How many extensions have succeeded. */
  extensions = 0;
  /** The bodies of nested `using` calls that run under this lease. */
  nestedBodies: OpenCalls | undefined;
  #extender: Extender | undefined;
  #handle: Handle | undefined;
  #report: Promise<ReleaseReport> | undefined;
  #onRelease: ((report: Promise<ReleaseReport>) => void) | undefined;
  /** Called before its lock is released, and when it is lost or detached. A call that begins then is the next holder. */
  onEnding: (() => void) | undefined;
  /** For `holdfast chaos`: called before any request that lets other clients in. Events come only after the replies. */
  onYield: ((step: "downgrade" | "release") => void) | undefined;
  /** For `holdfast chaos`: runs the body of `using` or `lead`, to see when it ends and what it leaves unfinished. */
  watchBody: (<T>(body: () => T) => T) | undefined;

  constructor(grant: Grant, terms: LeaseTerms) {
    super(grant, terms.call, terms.home.clock);
    this.terms = terms;
    this.grant = grant;
    assert(this.lease.fence === grant.lock.fence, "a lease would show another fence than its lock");
    // After a slow grant, the first extension must begin before the work can block the process (L12).
    if (this.clock.coarseNow() >= this.youngUntil) this.watch();
  }

  get extender(): Extender {
    this.#extender ??= new Extender(this);
    if (!this.isOpen && !this.#extender.hasEnded) this.#extender.end();
    return this.#extender;
  }

  extend(ttlMs?: number): Promise<void> {
    return this.extender.extendBy(ttlMs);
  }

  refresh(): Promise<"extended" | "verified"> {
    return this.extender.refresh();
  }

  downgrade(): Promise<void> {
    return this.extender.downgrade();
  }

  /** Call before the first request that admits readers (J6). */
  share(): void {
    const { lock, onYield, terms } = this;
    if (lock.sharedKeys === lock.nodeKeys) return;
    onYield?.("downgrade");
    lock.share();
    terms.home.queue.share(terms);
  }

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

  /** After the lease's end: settles once no round is in flight, which could put the lock back after its release (K5). */
  lastRound(): Promise<unknown> | undefined {
    return this.#extender?.isInFlight === true ? this.#extender.pursue("end") : undefined;
  }

  /** The votes on the acquire, or on the holder's last `extend`. */
  reports(tally: Grant["tally"] = this.grant.tally): NodeReport[] {
    return tally ? reportsOfTally(tally, this.lock.nodeKeys) : reportsForAll(this.lock.nodes, GRANTED);
  }

  /** The same, once all nodes have voted. */
  async allReports(): Promise<NodeReport[]> {
    const { tally } = this.grant;
    await tally?.complete();
    return this.reports(tally);
  }

  /** Throws if the lease is lost or released. */
  throwIfEnded(): void {
    const loss = this.loss();
    this.isTold ||= loss !== undefined;
    if (loss !== undefined) throw withCallersStack(loss);
    if (this.isReleased) throw new LeaseLostError(this.lease, "released");
  }

  /** Whether the lease is held, or may be again once it is confirmed (E6). */
  get isLive(): boolean {
    return this.isHeld() || this.isInDoubt;
  }

  /** The time until the lease ends if the servers keep their data. */
  lastsMs(): number {
    return this.isLive ? Math.max(0, this.endsAt - this.clock.now()) : 0;
  }

  /** For a lease in doubt: settles once the nodes have confirmed it, or have failed to (E6). Undefined for any other lease. */
  resolveDoubt(): Promise<unknown> | undefined {
    if (!this.isInDoubt) return undefined;
    return this.isOpen ? this.extender.pursue("confirm") : this.lock.extend(0);
  }

  /** Call before a check. It fails for a lease that another client may have interrupted, and a holder that is told keeps no lease (E5, E6). */
  loseIfInDoubt(): void {
    if (this.lock.isExposed) this.lose("gone");
    else if (this.isInDoubt) this.lose("expired");
  }

  /** The loss that invalidates work which ends now, if any. A closing locker is no such loss while validity is left (K10). */
  lossOfWork(): LeaseLostError | undefined {
    this.loseIfInDoubt();
    const loss = this.loss();
    return loss?.lossCause === "closed" && this.isHeld() && !this.lock.isExposed ? undefined : loss;
  }

  /**
   * Checks for a loss before the work starts, since the process may have paused after the grant (K8). The coarse clock is enough, since
   * `lossOfWork` checks again afterwards.
   */
  lossSinceGrant(): LeaseLostError | undefined {
    return this.isOpen && this.clock.coarseNow() < this.validUntil ? undefined : this.lossOfWork();
  }

  noteWaiters(): void {
    const { keys, fence, waiters } = this.lease;
    if (waiters > 0 && !this.isWanted)
      this.terms.home.events.emit(() => ({ type: "wanted", keys, fence, waiters }));
    this.isWanted = waiters > 0;
  }

  /** Without `said`, the work is done unless its holder was told to stop: it may then have returned early (K10). */
  release(said?: Work): Promise<ReleaseReport> {
    // This check also keeps a release from hiding an expiry from the signal (K2).
    const known = this.hasSignal || this.isTold ? this.loss() : undefined;
    if (this.#report !== undefined) return this.#report;
    if (this.isTold && said !== "done") this.stoppedBy = known;
    const work = (this.work = said ?? (this.stoppedBy === undefined ? "done" : "undone"));
    this.isReleased = true;
    this.#report = this.resolveDoubt()?.then(() => this.#endAndRelease(work)) ?? this.#endAndRelease(work);
    this.#stopNestedBodies();
    return this.#report;
  }

  async detach(): Promise<LeaseToken> {
    const { extender, terms } = this;
    if (this.isInDoubt) await this.resolveDoubt();
    // Waits for the round in flight: the adopter assumes that this client restores the lock nowhere once the token exists (H1).
    if (extender.isInFlight) await extender.pursue("end");
    extender.end();
    this.loseIfInDoubt();
    this.throwIfEnded();
    this.onYield?.("release");
    this.end();
    this.lock.end("detached");
    this.isReleased = true;
    this.#report = Promise.resolve({ outcome: "detached", uncertain: [] });
    this.#emitReleased("detached", terms.home.clock.coarseNow(), this.validUntil);
    this.#stopNestedBodies();
    this.onAborted();
    return this.token(extender.ttlMs);
  }

  protected token(ttlMs: number): LeaseToken {
    const { keys, holder, fence, shared } = this.lease;
    const proposal = Math.max(this.lock.largestProposal, this.lock.provenFence);
    const token = { keys, holder, fence, proposal, ttlMs };
    return shared.length > 0 ? { ...token, shared } : token;
  }

  /** Aborts the signal, and leaves the holder the rest of the validity (K7). Resolves after the release. */
  close(): Promise<unknown> {
    this.lose("closed");
    if (this.#report !== undefined) return this.#report; // A listener of the signal has released it.
    this.atExpiry(() => void this.release("undone"));
    return new Promise((resolve) => (this.#onRelease = resolve));
  }

  onLateExtension(tally: Tally): void {
    this.extender.noteWonLate(tally);
  }

  /** A stall is the cause if it has cost a renewing lease as much time as lies between two extensions. */
  explain(cause: DetectedLoss): Explanation {
    const { failure, nodeKeys, validUntil, confirmedAt, horizonMs, ttlMs } = this.lock;
    const nodes = reportsOfTally(failure, nodeKeys);
    if (cause !== "expired") return { nodes };
    const isUnconfirmed = validUntil < this.endsAt && this.clock.now() < this.endsAt;
    const renews = isUnconfirmed || this.terms.call.autoExtend;
    const stallsMs = renews ? (this.terms.home.clock.stallsAfter?.(confirmedAt) ?? []) : [];
    const what = isUnconfirmed ? unconfirmedFor(this.clock.now() - confirmedAt, horizonMs) : undefined;
    const isStalled = stallsMs.reduce((sum, ms) => sum + ms, 0) >= BEAT_FRACTION * Math.min(ttlMs, horizonMs);
    return isStalled ? withStalls({ nodes, what }, stallsMs) : { nodes, what };
  }

  protected reasonFor(cause: DetectedLoss | "released"): LeaseLostError {
    if (cause === "released") return new LeaseLostError(this.lease, cause);
    const { nodes, what } = this.explain(cause);
    return new LeaseLostError(this.lease, cause, nodes, undefined, what);
  }

  /** Never rejects. */
  protected releaseLock(work: Work): Promise<ReleaseReport> {
    return this.terms.home.held.release(this.terms, this, work);
  }

  protected onWatched(): void {
    const { call, home } = this.terms;
    if (call.inThread) return;
    if (call.autoExtend || this.lock.validUntil < this.endsAt) this.extender.schedule();
    // A grant leaves out the nodes in quarantine, and the next restart may come before an extension (K4).
    if (this.lock.needsRestoring && this.lock.nodes.some(({ isQuarantined }) => isQuarantined))
      home.restoration.add(this.extender);
  }

  protected onLost(cause: DetectedLoss): void {
    const { keys, fence } = this.lease;
    this.#extender?.end();
    // Releases at the limit, or a hung holder would block the key for the rest of the ttl (K9, K14).
    if (cause === "max-hold" || (cause === "expired" && this.isShort))
      this.atExpiry(() => void (this.#report ??= this.#endAndRelease("undone")));
    this.terms.home.events.emit(() => ({ type: "lost", keys, fence, cause, marginMs: this.remainingMs() }));
  }

  protected afterRunningFor(ms: number, run: () => void): Timer {
    return afterRunning(this.clock, ms, run);
  }

  protected onAborted(): void {
    this.terms.home.queue.leave(this.terms);
    this.terms.home.held.remove(this.terms);
    this.onEnding?.();
  }

  /** An explicit release does not wait for nested `using` bodies, since one of them may be its caller. */
  #stopNestedBodies(): void {
    if (this.nestedBodies?.count) this.abortSignal(new LeaseLostError(this.lease, "released"));
  }

  #endAndRelease(work: Work): Promise<ReleaseReport> {
    const { terms, validUntil } = this;
    const { clock, events } = terms.home;
    this.onEnding?.();
    this.onYield?.("release");
    const beganAt = events.isHeard ? clock.coarseNow() : undefined;
    const hasExpired = this.#hasExpiredBeforeLock(validUntil);
    this.end();
    this.#extender?.end();
    terms.home.held.remove(terms);
    const reply = this.releaseLock(work);
    const given = hasExpired || this.lock.isExposed ? reply.then(asExpired) : reply;
    this.#onRelease?.(given);
    if (beganAt !== undefined)
      void given.then(({ outcome }) => this.#emitReleased(outcome, beganAt, validUntil));
    return given;
  }

  /** The lock reports by its own validity, which may be longer than that of the lease (K8). */
  #hasExpiredBeforeLock(validUntil: Instant): boolean {
    const { maxHoldMs, shortTtlMs } = this.terms.call;
    const mayEndFirst = maxHoldMs < Infinity || shortTtlMs !== undefined || !this.isOpen;
    return mayEndFirst && validUntil > -Infinity && this.clock.now() >= validUntil;
  }

  #emitReleased(outcome: ReleaseReport["outcome"], beganAt: Instant, validUntil: Instant): void {
    const { clock, events } = this.terms.home;
    const { keys, fence } = this.lease;
    const heldMs = beganAt - this.acquiredAt;
    const durationMs = clock.coarseNow() - beganAt;
    const remainingMs = Math.max(0, validUntil - beganAt);
    events.emit(() => ({ type: "released", keys, fence, outcome, heldMs, durationMs, remainingMs }));
  }
}

/** A timer or a reply made the error, so its stack names no caller. It stays the same object, since programs compare it with `signal.reason`. */
export function withCallersStack(loss: LeaseLostError): LeaseLostError {
  if (Object.isExtensible(loss)) Error.captureStackTrace(loss, withCallersStack);
  return loss;
}

function asExpired(report: ReleaseReport): ReleaseReport {
  return report.outcome === "released" ? { ...report, outcome: "expired" } : report;
}
