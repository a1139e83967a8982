/// <reference lib="esnext.disposable" preserve="true" />
/**
 * The lock as its user sees it. The lease computes from the clock whether it is held, at the moment of asking (rule K1), and never remembers
 * the answer. A local timer aborts its signal before the validity ends, whatever the network does (K2). A lost lease stays lost.
 */
import { assert } from "../assert.ts";
import { OwnAbort } from "../callbacks.ts";
import type { Clock, Instant, Timer } from "../clock/clock.ts";
import { guardMs } from "../clock/validity.ts";
import { LeaseLostError, type LossCause, OptionRangeError } from "../errors.ts";
import type { Grant, NodeAnswers, ReleaseReport } from "../protocol/contract.ts";
import { Extender } from "./extender.ts";
import type { ExtendableLock, LeaseTerms, LeaseToken, ReleaseOptions } from "./terms.ts";

type State =
  | { readonly kind: "held" }
  /** `until`: the end of the validity at the loss; an extension that succeeds later does not restore the lease (K3). */
  | { readonly kind: "lost"; readonly error: LeaseLostError; readonly until: Instant }
  | { readonly kind: "released" };

type LeaseGrant = Pick<Grant, "reports" | "complete" | "settle"> & { readonly lock: ExtendableLock };

const HELD: State = { kind: "held" };
const RELEASED: State = { kind: "released" };

/** A lock that was acquired. Made by `acquire`, `tryAcquire` and `using`. */
export class Lease implements AsyncDisposable {
  readonly #lock: ExtendableLock;
  readonly #terms: LeaseTerms;
  readonly #clock: Clock;
  readonly #grant: LeaseGrant;
  /** When the lock was asked for. */
  readonly #acquiredAt: Instant;
  #state: State = HELD;
  /** Made when somebody asks for the signal: most holders do not. */
  #abort: OwnAbort | undefined;
  #endTimer: Timer;
  /** Made when the lease is to be extended: most are not. */
  #extender: Extender | undefined;
  #release: Promise<ReleaseReport> | undefined;
  /** Set where the locker closes: gets the release. */
  #onGivenBack: ((given: Promise<ReleaseReport>) => void) | undefined;
  #wasWanted = false;
  /** What the holder says of the work under the lease: see `hasToStay`. */
  #isDone = true;
  #isUnused = false;
  /** The library gave the lock back by itself, at the end of `maxHoldMs`. */
  #isFreed = false;

  /** @internal */
  constructor(grant: LeaseGrant, terms: LeaseTerms) {
    const { lock } = grant;
    this.#lock = lock;
    this.#terms = terms;
    this.#grant = grant;
    this.#clock = terms.home.clock;
    this.#acquiredAt = lock.extendedAt;
    this.#endTimer = this.#setEndTimer();
    if (terms.call.autoExtend) this.#extensions().start();
  }

  /** The key, or the first of several. */
  get key(): string {
    return this.keys[0] ?? "";
  }

  /** All keys, as they were asked for, without prefix. */
  get keys(): readonly string[] {
    return this.#terms.call.keys;
  }

  /** Those of the keys that other readers may hold, too: the option `shared`. */
  get shared(): readonly string[] {
    const { sharedKeys } = this.#lock;
    if (sharedKeys === undefined) return [];
    return this.keys.filter((_, index) => sharedKeys.includes(this.#terms.call.nodeKeys[index] ?? ""));
  }

  /** The value of the lock key on the nodes: `<owner>#<fence>.<unique>`. A key that is shared has this value among its readers. */
  get holder(): string {
    return this.#lock.holder;
  }

  /** The readable part of `holder`: the option `owner`. */
  get owner(): string {
    return this.#terms.call.owner;
  }

  /**
   * How many callers wait for a key of this lease: calls of this process, and other processes. A hint, so that a long job can yield. Other
   * processes are counted at each extension, so with `autoExtend` the number is at most a third of the ttl old. The observer gets the event
   * `wanted` when the first one waits.
   *
   * @example
   * for (const page of ["a", "b", "c"]) {
   *   if (lease.waiters > 0) break; // Another caller waits: continue later.
   *   console.log(page);
   * }
   */
  get waiters(): number {
    return this.#lock.waiting + this.#terms.home.waitingFor(this.#terms);
  }

  /**
   * The fencing token: an integer in µs, larger than the fence of every earlier lease of these keys. The fence of a shared key is larger than those
   * of the earlier leases that did not share it. Send the fence with every write to a resource that rejects smaller fences; without such a check,
   * no lock can stop a paused holder's late write. Extensions never change it.
   *
   * @example
   * const sql = "UPDATE invoices SET fence = $2 WHERE id = $1 AND fence <= $2 RETURNING state";
   * console.log(sql, [42, lease.fence]); // Before you charge: no row, a later holder is at work; else look whether it is paid.
   */
  get fence(): number {
    return this.#lock.fence;
  }

  /**
   * Aborts with a `LeaseLostError` when the lease is about to end and was not extended: `max(50 ms, 5 % of the ttl)` (at most a quarter of the ttl)
   * before the validity ends. Aborts at once when a quorum of nodes reports that the lock is gone, or the locker closes. Not aborted by
   * `release()`. Listeners run in the async context in which the signal was first read.
   *
   * @example
   * await locker.using("report", async ({ signal }) => {
   *   const answer = await fetch("data:,pages", { signal }); // Ends when the lock does.
   *   console.log(await answer.text());
   * });
   */
  get signal(): AbortSignal {
    this.#abort ??= new OwnAbort();
    if (this.#state.kind === "lost") this.#abort.abort(this.#state.error);
    return this.#abort.signal;
  }

  /** Milliseconds of validity left, by the client's elapsed clock; 0 after its end, a proven loss, or the release. */
  remainingMs(): number {
    if (this.#release !== undefined) return 0;
    return Math.max(0, this.#until() - this.#clock.now());
  }

  /** True while validity is left. After the signal has aborted, the holder must stop within the rest of the validity. */
  isHeld(): boolean {
    return this.remainingMs() > 0;
  }

  /**
   * Throws a `LeaseLostError` unless at least `minMs` of validity is left (in ms; default 0: any validity), and an `OptionRangeError` for a
   * negative `minMs`. Call this right before a step that must not be taken without the lock.
   *
   * @example
   * lease.assertHeld(500); // Half a second is enough for the next step.
   */
  assertHeld(minMs = 0): void {
    if (!(minMs >= 0)) throw new OptionRangeError("minMs", "be a number of at least 0", minMs);
    this.refuseEnded();
    const remainingMs = this.remainingMs();
    if (remainingMs <= 0) throw new LeaseLostError(this, "expired");
    if (remainingMs >= minMs) return;
    const shortfall = `is valid for ${Math.floor(remainingMs)} ms more, and ${minMs} ms were required`;
    throw new LeaseLostError(this, "expired", [], undefined, shortfall);
  }

  /** Asks the nodes: a quorum of them (or the clock) proves `held` and `lost`; any other outcome is `unknown`. Changes nothing. */
  async verify(): Promise<"held" | "lost" | "unknown"> {
    if (!this.#isHeldStill()) return "lost";
    const answer = await this.#lock.verify();
    return this.#isHeldStill() ? answer : "lost"; // K8
  }

  /**
   * Makes the lease valid for about `ttlMs` from now (in ms; default: its present ttl; 1 … `maxTtlMs`); never shortens the validity. A longer ttl
   * is the present one from then on, also for automatic extensions; a shorter one counts for this call only. Rejects with `LeaseLostError` if the
   * lease is lost or released, and with `QuorumUnreachableError` if too few nodes answered: the old validity then stands.
   */
  extend(ttlMs?: number): Promise<void> {
    return this.#extensions().extendBy(ttlMs);
  }

  /**
   * Turns the lease into a shared one: from this call on, other readers may share all its keys, and its holder must not write any more. No client
   * can write before the release. Resolves when a quorum of nodes admits readers, and retries until then; rejects with `LeaseLostError` if the
   * lease is lost or released before. There is no upgrade, since two readers that upgrade would deadlock: release the lease, and acquire the keys
   * again.
   *
   * @example
   * await lease.downgrade(); // The index is written, and readers may share it now.
   */
  downgrade(): Promise<void> {
    return this.#extensions().downgrade();
  }

  /**
   * For frequent callers: extends if the last extension is older than a tenth of the ttl and than one second, and otherwise only asks the nodes
   * whether they hold the lock. Rejects with `LeaseLostError` if the lease is lost, or a quorum of nodes no longer has the lock, and with
   * `QuorumUnreachableError` if too few nodes answered.
   */
  refresh(): Promise<"extended" | "verified"> {
    return this.#extensions().refresh();
  }

  /**
   * Ends this lease without releasing the lock, so that another process can adopt the lock (`locker.adopt`), with the same fence. A lock that is
   * not adopted expires with its ttl. Rejects with `LeaseLostError` if the lease is not held any more.
   *
   * @example
   * const message = JSON.stringify(await lease.detach()); // For another process:
   * const adopted = await locker.adopt(JSON.parse(message), { autoExtend: true });
   * await adopted.release();
   */
  async detach(): Promise<LeaseToken> {
    const extender = this.#extensions();
    extender.stop();
    // H1: after the detachment no request of this process may put the lock back on a node.
    while (extender.underWay !== undefined) await extender.underWay;
    this.refuseEnded();
    const { holder, fence, largestProposal: proposal } = this.#lock;
    const report: ReleaseReport = { outcome: "detached", uncertain: [] };
    this.#tellReleased(report, this.#clock.coarseNow(), this.#validUntil());
    this.#release = Promise.resolve(report);
    this.#end();
    this.#terms.home.leaveQueue(this.#terms);
    const shared = this.shared.length > 0 && { shared: this.shared };
    return { keys: this.keys, holder, fence, proposal, ttlMs: extender.ttlMs, ...shared };
  }

  /**
   * Releases the lock. Never rejects, and waits for silent nodes no longer than the node timeout; every later call resolves to the same report. Nodes
   * that did not confirm are retried in the background until the ttl is over. With `holdAtLeastMs`, `done: false` frees the lock at once, so that another client
   * can do the work.
   */
  release(options?: ReleaseOptions): Promise<ReleaseReport> {
    this.#release ??= this.#giveBack(options?.done ?? (this.isOpen || this.lossOfWork() === undefined));
    return this.#release;
  }

  /** @internal Gives the lock back that nobody wants any more: it does not have to stay. */
  discard(): void {
    this.#isUnused = true;
    void this.release({ done: false });
  }

  /** For `await using`: as `release`. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.release();
  }

  /** @internal The nodes' answers to the acquire, or to the last extension that the holder asked for. */
  get answers(): NodeAnswers {
    return this.#extender?.answers ?? this.#grant;
  }

  /** @internal All nodes may have the lock now: see `Grant.settle`. */
  settle(): void {
    this.#grant.settle();
  }

  /** @internal How many extensions have succeeded. */
  get extensions(): number {
    return this.#extender?.count ?? 0;
  }

  /** @internal A call of this locker begins to wait for a key of the lease. */
  noteWaiter(): void {
    if (!this.#wasWanted) this.noteWaiters();
  }

  /** @internal Tells the observer when somebody begins to wait. */
  noteWaiters(): void {
    const { waiters } = this;
    if (waiters > 0 && !this.#wasWanted)
      this.#terms.home.events.emit(() => ({ type: "wanted", ...this.#who(), waiters }));
    this.#wasWanted = waiters > 0;
  }

  /** @internal For a release that begins: when the lease ended, if that was before, so that the last writes may still be on their way. */
  get endedAt(): Instant | undefined {
    const until = this.#validUntil();
    return this.#state.kind === "lost" || this.#clock.now() >= until ? until : undefined;
  }

  /**
   * @internal K10, for a release that begins: whether `holdAtLeastMs` keeps the lock on the nodes. A lock stays for work that was done under it, and a
   * permit for a call that was made, however that ended.
   */
  hasToStay(isPermit: boolean): boolean {
    return isPermit ? !this.#isUnused : this.#isDone && this.endedAt === undefined;
  }

  /** @internal True once its holder has begun to release it, or it was detached. */
  get isOver(): boolean {
    return this.#release !== undefined && !this.#isFreed;
  }

  /** @internal True until it is lost or given back, as far as was noticed: see `loss`. */
  get isOpen(): boolean {
    return this.#state.kind === "held";
  }

  /** @internal The loss, if there is one: noticed now, even where a blocked event loop delayed the timer. */
  loss(): LeaseLostError | undefined {
    if (this.#state.kind === "held" && this.#clock.now() >= this.#validUntil()) this.lose(this.#endCause());
    return this.#state.kind === "lost" ? this.#state.error : undefined;
  }

  /** @internal Throws where the lease is lost, or its holder has let go of it. */
  refuseEnded(): void {
    const loss = this.loss();
    if (loss !== undefined) throw loss;
    if (this.isOver) throw new LeaseLostError(this, "released");
  }

  /**
   * @internal The loss that makes the work under this lease worthless, if the work ends now. A closing locker is no such loss while the lock
   * is still held: a caller that hears of lost work does the work again.
   */
  lossOfWork(): LeaseLostError | undefined {
    const loss = this.loss();
    return loss?.lossCause === "closed" && this.isHeld() ? undefined : loss;
  }

  /**
   * @internal The loss of a lease that was granted a moment ago. The cheaper clock is enough for a process that was stopped or busy since then; what it
   * misses, `lossOfWork` finds when the work has ended.
   */
  lossSinceGrant(): LeaseLostError | undefined {
    const isOver = this.#state.kind === "lost" || this.#clock.coarseNow() >= this.#validUntil();
    return isOver ? this.lossOfWork() : undefined;
  }

  /** @internal Whether `home` acquired this lease. */
  isOf(home: object): boolean {
    return this.#terms.home === home;
  }

  /** @internal The lock on the nodes. */
  get lock(): ExtendableLock {
    return this.#lock;
  }

  /**
   * @internal The locker closes. The signal tells the holder at once; the holder has the rest of the validity to stop in: an earlier release
   * would let the next holder in beside this one. The lease is extended no more, so it ends even where the holder does not stop. Settles when
   * the lock was given back, by the holder or at the end of the validity.
   */
  close(): Promise<unknown> {
    this.lose("closed");
    // A listener of the signal may have released the lease on the spot.
    if (this.#release !== undefined) return this.#release;
    this.#endTimer = this.#clock.at(this.#until(), () => void this.release());
    return new Promise((resolve) => (this.#onGivenBack = resolve));
  }

  #giveBack(isDone: boolean): Promise<ReleaseReport> {
    this.#isDone = isDone;
    this.#extender?.stop();
    const beganAt = this.#clock.coarseNow();
    const validUntil = this.#until();
    // K8: the lock on the nodes may outlive the lease. Without a limit and a loss, the lock itself knows whether it was over.
    // A lock that somebody deleted has no such end: its release is one of what was left.
    const loss = this.#state.kind === "lost" ? this.#state.error.lossCause : undefined;
    const mayOutlive = this.#terms.call.maxHoldMs < Infinity || loss !== undefined;
    const hasEnded = mayOutlive && loss !== "gone" && this.#clock.now() >= validUntil;
    this.#endTimer.cancel();
    if (this.#state.kind === "held") this.#end();
    else if (this.lossOfWork() === undefined) this.#state = RELEASED;
    // K5: an extension in flight would put the lock back behind our release.
    const answer = this.#terms.home.giveBack(this.#terms, this.#extender?.underWay);
    const given = hasEnded ? answer.then(asExpired) : answer;
    this.#onGivenBack?.(given);
    if (!this.#terms.home.events.isHeard) return given;
    return given.then((report) => {
      this.#tellReleased(report, beganAt, validUntil);
      return report;
    });
  }

  #end(): void {
    assert(this.#state.kind === "held", "a lease would end twice");
    this.#state = RELEASED;
    this.#endTimer.cancel();
    this.#terms.home.ended(this.#terms);
  }

  #tellReleased({ outcome }: ReleaseReport, beganAt: Instant, validUntil: Instant): void {
    const heldMs = beganAt - this.#acquiredAt;
    const remainingMs = Math.max(0, validUntil - beganAt);
    const durationMs = this.#clock.coarseNow() - beganAt;
    this.#terms.home.events.emit(() => ({
      type: "released",
      ...this.#who(),
      outcome,
      heldMs,
      durationMs,
      remainingMs,
    }));
  }

  #extensions(): Extender {
    return (this.#extender ??= new Extender(this, this.#terms));
  }

  /** @internal */
  lose(cause: LossCause): void {
    if (this.#state.kind !== "held") return;
    const until = cause === "gone" ? -Infinity : this.#validUntil();
    const error = new LeaseLostError(this, cause, this.#extender?.lastFailure());
    this.#state = { kind: "lost", error, until };
    const marginMs = this.remainingMs();
    this.#extender?.stop();
    this.#endTimer.cancel();
    // K9: a holder that hangs would keep others out until the ttl is over. Set before the holder is told, who may release the lease on the spot.
    if (cause === "max-hold") this.#endTimer = this.#clock.at(until, () => this.#free());
    this.#terms.home.events.emit(() => ({ type: "lost", ...this.#who(), cause, marginMs }));
    this.#abort?.abort(error);
    this.#terms.home.leaveQueue(this.#terms);
    this.#terms.home.ended(this.#terms);
  }

  #free(): void {
    this.#isFreed = this.#release === undefined;
    void this.release();
  }

  #isHeldStill(): boolean {
    return this.#state.kind === "held" && this.isHeld();
  }

  /** The end of the validity; for a lost lease, the end that the validity had at the loss. */
  #until(): Instant {
    return this.#state.kind === "lost" ? this.#state.until : this.#validUntil();
  }

  #validUntil(): Instant {
    const { maxHoldMs, reserveMs } = this.#terms.call;
    return Math.min(this.#lock.validUntil - reserveMs, this.#acquiredAt + maxHoldMs);
  }

  #endCause(): LossCause {
    return this.#lock.validUntil - this.#terms.call.reserveMs > this.#validUntil() ? "max-hold" : "expired";
  }

  /** An extension leaves this timer alone; the timer is set again when it fires: once in a ttl, not with every extension. */
  #setEndTimer(): Timer {
    const { maxHoldMs, lockDelayMs } = this.#terms.call;
    const guard = Math.min(guardMs(this.#lock.ttlMs - lockDelayMs), maxHoldMs / 4);
    const end = this.#validUntil();
    return this.#clock.at(end - guard, () => {
      if (this.#validUntil() > end) this.#endTimer = this.#setEndTimer();
      else this.lose(this.#endCause());
    });
  }

  #who(): { keys: readonly string[]; fence: number } {
    return { keys: this.keys, fence: this.fence };
  }
}

function asExpired(report: ReleaseReport): ReleaseReport {
  return report.outcome === "released" ? { ...report, outcome: "expired" } : report;
}
