/// <reference lib="esnext.disposable" preserve="true" />
/**
 * The lock as its user sees it.
 * Trusted: the kernel relies on this file to return the kernel's `isHeld()` and fence unchanged.
 */
import type { Instant } from "../clock/clock.ts";
import { assert } from "../support/assert.ts";
import { OwnAbort } from "../support/own-abort.ts";
import { checkCalls, NO_ARGUMENTS, warnOfUnknownOptions } from "../call-forms.ts";
import { LeaseLostError, OptionRangeError } from "../errors.ts";
import type { HeldLock, ReleaseReport } from "../quorum/lock.ts";
import type { LockKeys } from "./lock-keys.ts";
import type { LeaseRequest, LeaseToken, ReleaseOptions, Work } from "./terms.ts";

/** What a lease asks of its `LeaseControl`. */
interface Control {
  readonly asked: LockKeys;
  readonly lock: HeldLock;
  readonly terms: {
    readonly call: LeaseRequest;
    readonly home: { readonly lines: { waitingFor(terms: { readonly call: LeaseRequest }): number } };
  };
  readonly endsAt: Instant;
  readonly validUntil: Instant;
  readonly isInDoubt: boolean;
  readonly isReleased: boolean;
  isTold: boolean;
  handOut(): Lease;
  signal(Controller: typeof OwnAbort): AbortSignal;
  remainingMs(): number;
  isHeld(): boolean;
  loseIfInDoubt(): void;
  lossOfWork(): LeaseLostError | undefined;
  throwIfEnded(): void;
  resolveDoubt(): Promise<unknown> | undefined;
  verify(): Promise<"held" | "lost" | "unknown">;
  extend(ttlMs?: number): Promise<void>;
  downgrade(): Promise<void>;
  refresh(): Promise<"extended" | "verified">;
  detach(): Promise<LeaseToken>;
  release(said?: Work): Promise<ReleaseReport>;
}

/** @internal For `controlOf`. */
export let controlIn: (lease: Lease) => Control;

/** @internal Returns the caller's lease. It must be the one made for this call: two callers with one lease would both hold the lock. */
export function ownLease(lease: Lease, call: Pick<LeaseRequest, "asked">): Lease {
  assert(controlIn(lease).asked === call.asked, "a call would get the lease of another call");
  return controlIn(lease).handOut();
}

/**
 * A lock that was acquired. Made by `acquire`, `tryAcquire`, `using` and `tryUsing`.
 *
 * Unless its call named `ttlMs` or `autoExtend`, it is extended until its release.
 */
export class Lease implements AsyncDisposable {
  readonly #control: Control;

  static {
    controlIn = (lease) => lease.#control;
    checkCalls(this.prototype, {
      assertHeld: { takes: ["minMs"] },
      extend: { takes: ["ttlMs"] },
      release: { takes: ["options"] },
      remainingMs: NO_ARGUMENTS,
      isHeld: NO_ARGUMENTS,
      verify: NO_ARGUMENTS,
      downgrade: NO_ARGUMENTS,
      refresh: NO_ARGUMENTS,
      detach: NO_ARGUMENTS,
    });
  }

  /** @internal */
  constructor(control: Control) {
    this.#control = control;
    // For `const { release } = lease`. `bind` is slow for a method whose name was redefined.
    // V8 would make a function that is assigned directly in its old space, where it keeps the whole lock until a full garbage collection.
    const release: Lease["release"] = (...given) => Lease.prototype.release.apply(this, given);
    this.release = release;
  }

  /** The key, or the first of several. */
  get key(): string {
    return this.keys[0] ?? "";
  }

  /** All keys, as they were asked for, without prefix. */
  get keys(): readonly string[] {
    return this.#control.asked.keys;
  }

  /** Those of the keys that other readers may hold, too: the option `shared`. */
  get shared(): readonly string[] {
    const { asked, lock } = this.#control;
    return asked.keys.filter((_, index) => lock.sharedKeys?.includes(asked.nodeKeys[index] ?? ""));
  }

  /** The value of the lock key on the nodes: `<owner>#<unique>`. A key that is shared has this value among its readers. */
  get holder(): string {
    return this.#control.lock.holder;
  }

  /** The readable part of `holder`: the option `owner`. */
  get owner(): string {
    return this.#control.terms.call.owner;
  }

  /**
   * How many callers wait for a key of this lease: calls of this process, and other processes. A hint, so that a long job can yield. Other
   * processes are counted at each extension, so while the lease renews, the number is at most a third of the ttl old. The observer gets the event
   * `wanted` when the first one waits.
   *
   * @example
   * for (const page of ["a", "b", "c"]) {
   *   if (lease.waiters > 0) break; // Another caller waits: continue later.
   *   console.log(page);
   * }
   */
  get waiters(): number {
    const { lock, terms } = this.#control;
    return lock.waiters + terms.home.lines.waitingFor(terms);
  }

  /**
   * The fencing token: an integer in µs, larger than the fence of every earlier lease of these keys. The fence of a shared key is larger than those
   * of the earlier leases that did not share it. Send the fence with every write to a resource that rejects smaller fences; without such a check,
   * no lock can stop a paused holder's late write. Extensions never change it.
   *
   * @example
   * const sql = "UPDATE invoices SET fence = $2 WHERE id = $1 AND fence <= $2 RETURNING state";
   * console.log(sql, [42, lease.fence]); // Run this first. No row means that a later holder is at work.
   */
  get fence(): number {
    return this.#control.lock.fence;
  }

  /**
   * Aborts with a `LeaseLostError` when the lease is about to end and was not extended: `max(50 ms, 5 % of the ttl)` (at most a quarter of the ttl)
   * before the validity ends. Aborts at once when a quorum of nodes reports that the lock is gone, or the locker closes. Listeners run in
   * the async context in which the signal was first read.
   *
   * `aborted` and `throwIfAborted()` read the clock, so they also stop a loop that gives timers no turn. After the release they fail too,
   * although a release runs listeners only while a nested `using` still runs. A signal that `AbortSignal.any` has derived from this one
   * earlier does neither.
   *
   * @example
   * await locker.using("report", async ({ signal }) => {
   *   const answer = await fetch("data:,pages", { signal }); // Ends when the lock does.
   *   console.log(await answer.text());
   * });
   */
  get signal(): AbortSignal {
    this.#control.isTold = true;
    return this.#control.signal(OwnAbort);
  }

  /**
   * Milliseconds of validity left, by the client's elapsed clock; 0 after its end, a proven loss, or the release. No other client gets the
   * keys in that time, even if servers lose their data. So it is less than `quarantineTtlMs`, and grows again as a longer lock is confirmed.
   */
  remainingMs(): number {
    return this.#control.remainingMs();
  }

  /** True while validity is left. After a pause beyond `quarantineTtlMs`, false until the servers have confirmed a longer lock. After the signal has aborted, the holder must stop within the rest of the validity. */
  isHeld(): boolean {
    return this.#control.isHeld();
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
    this.#control.loseIfInDoubt();
    this.#control.throwIfEnded();
    const remainingMs = this.remainingMs();
    if (remainingMs <= 0) throw new LeaseLostError(this, "expired");
    if (remainingMs >= minMs) return;
    const { endsAt, validUntil } = this.#control;
    const advice =
      validUntil < endsAt
        ? ". A lease is valid for less than quarantineTtlMs at a time, whatever its ttl"
        : "";
    const shortfall = `is valid for ${Math.floor(remainingMs)} ms more, and ${minMs} ms were required${advice}`;
    throw new LeaseLostError(this, "expired", [], undefined, shortfall);
  }

  /** Asks the nodes: a quorum of them (or the clock) proves `held` and `lost`; any other outcome is `unknown`. Changes nothing. */
  verify(): Promise<"held" | "lost" | "unknown"> {
    return this.#control.verify();
  }

  /**
   * Makes the lease valid for about `ttlMs` from now (in ms; default: its current ttl; 1 … `maxTtlMs`); never shortens the validity. A longer ttl
   * also applies to later extensions, automatic ones included; a shorter one applies to this call only. Rejects with `LeaseLostError` if the
   * lease is lost or released, and with `QuorumUnreachableError` if too few nodes answered: the old validity then stands.
   */
  extend(ttlMs?: number): Promise<void> {
    return this.#control.extend(ttlMs);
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
    return this.#control.downgrade();
  }

  /**
   * For frequent callers: extends if the last extension is older than a tenth of the ttl and than one second, and otherwise only asks the nodes
   * whether they hold the lock, and extends if that stays undecided.
   * Rejects with `LeaseLostError` if the lease is lost, or a quorum of nodes no longer has the lock, and with
   * `QuorumUnreachableError` if too few nodes answered.
   */
  refresh(): Promise<"extended" | "verified"> {
    return this.#control.refresh();
  }

  /**
   * Ends this lease without releasing the lock, so that another process can adopt the lock (`locker.adopt`), with the same fence. A lock that is
   * not adopted expires with its ttl. Rejects with `LeaseLostError` if the lease is not held any more.
   *
   * @example
   * const message = JSON.stringify(await lease.detach()); // For another process:
   * const adopted = await locker.adopt(JSON.parse(message));
   * await adopted.release();
   */
  detach(): Promise<LeaseToken> {
    return this.#control.detach();
  }

  /**
   * Releases the lock. Never rejects, and waits for silent nodes no longer than the node timeout; every later call resolves to the same report. Nodes
   * that did not confirm are retried in the background until the ttl expires. With `holdAtLeastMs`, `done: false` frees the lock at once, so that another client
   * can do the work.
   */
  release(options?: ReleaseOptions): Promise<ReleaseReport> {
    warnOfUnknownOptions("release", options, ["done"]);
    const done = options?.done ?? undefined;
    return this.#control.release(done === undefined ? undefined : done ? "done" : "undone");
  }

  /**
   * For `await using`: releases the lock, then throws `LeaseLostError` if the lease was lost, as `using` does. If the block has thrown too,
   * JavaScript wraps both errors in a `SuppressedError`. Throws nothing after an explicit `release` or `detach`.
   */
  async [Symbol.asyncDispose](): Promise<void> {
    const control = this.#control;
    if (control.isInDoubt) await control.resolveDoubt();
    const isLost = !control.isReleased && control.lossOfWork() !== undefined;
    await this.release();
    if (isLost) control.throwIfEnded();
  }
}
