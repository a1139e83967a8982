/// <reference lib="esnext.disposable" preserve="true" />
/** A real locker over a private in-memory node, with fault injection for users' tests. */
import { controlOf } from "../../lease/lease-control.ts";
import type { TryUsingOptions, UsingOptions } from "../../options/call-options.ts";
import type { Attempt } from "../../waiting/failures.ts";
import { checkCalls, warnOfSurplus } from "../../call-forms.ts";
import { processMicros } from "../../clock/machine-time.ts";
import {
  AcquireTimeoutError,
  ConfigError,
  LeaseLostError,
  type NodeReport,
  QuorumUnreachableError,
} from "../../errors.ts";
import type { Lease } from "../../lease/lease.ts";
import { type Environment, machine } from "../../locker/environment.ts";
import { LOCKER_FORMS } from "../../locker/forms.ts";
import { Locker } from "../../locker/locker.ts";
import type { OncePer, OncePerOptions } from "../../recipes/periods/once-per.ts";
import type { RunResult } from "../../locker/try-using.ts";
import type { Keys } from "../../locker/workspace.ts";
import { holderOf } from "../../table/holder.ts";
import { scheduleKey, slotIn } from "../../table/names.ts";
import { Memory } from "../../single/memory.ts";
import { oneOf } from "../../options/checks.ts";
import type { AcquireOptions, CloseOptions, MemoryOptions, Period } from "../../options/options.ts";
import { quoted, shownName } from "../../support/text.ts";

/** The options of a locker in memory mode. */
export type TestLockerOptions = Omit<MemoryOptions, "mode">;

/** Why a test refuses a call: another owner has the lock, or too few servers can vote. */
export type Refusal = "held" | "unreachable";

/**
 * Creates an isolated locker that needs no server. Close it after the test. Throws like `createLocker`.
 *
 * @example
 * import { createTestLocker } from "holdfast/testing";
 *
 * const locker = createTestLocker();
 * const other = await locker.hold("invoice:42"); // Another owner has the lock.
 * console.log(await locker.tryAcquire("invoice:42")); // undefined
 * await other.release();
 *
 * const lease = await locker.acquire("invoice:42");
 * await locker.lose("invoice:42"); // The lock is gone, and the signal of its lease aborts.
 * console.log(lease.signal.aborted); // true
 * await locker.close();
 */
export function createTestLocker(options: TestLockerOptions = {}): TestLocker {
  warnOfSurplus("createTestLocker", ["options"], arguments);
  return new TestLocker(options);
}

/** A locker whose locks a test can disturb. Made by `createTestLocker`. */
export class TestLocker extends Locker {
  readonly #memory: Memory;
  readonly #rival: Locker;
  readonly #refusals: Refusal[] = [];
  readonly #keyPrefix: string;
  /** The keys of `oncePer`. */
  readonly #jobs = new Set<string>();

  static {
    const own = {
      hold: LOCKER_FORMS.acquire,
      lose: { takes: ["key"] },
      refuseNext: { takes: ["as"] },
      nextPeriod: { takes: ["key"] },
    };
    checkCalls<Omit<TestLocker, "lock">>(this.prototype, { ...LOCKER_FORMS, ...own });
  }

  /** @internal */
  constructor(options: TestLockerOptions) {
    const memory = new Memory(processMicros);
    const environment: Environment = { ...machine, memory: () => memory };
    super({ ...options, mode: "memory" }, environment);
    this.#memory = memory;
    const { keyPrefix } = options;
    this.#keyPrefix = keyPrefix ?? "";
    this.#rival = new Locker({ mode: "memory", owner: RIVAL, keyPrefix }, environment);
  }

  /** Holds keys as another owner until the lease is released or this locker closes. Like `acquire`, but also extends a lease that the test drops or gives a `ttlMs`. */
  hold(keys: Keys, options: AcquireOptions = {}): Promise<Lease> {
    return this.#rival.acquire(keys, { autoExtend: true, ...options });
  }

  /**
   * Deletes a lock as if the servers had lost it: its lease fails with `LeaseLostError` (`gone`). Also works for semaphores and leaders.
   * Rejects with `ConfigError` unless this locker holds the key.
   */
  async lose(key: string): Promise<void> {
    const matchesKey = (each: string) => each === key || slotIn(each)?.key === key;
    const lease = this.leases().find((each) => each.keys.some(matchesKey));
    if (lease === undefined)
      throw new ConfigError(`key must be held by a lease of this locker to be lost, got ${shownName(key)}`);
    const { nodeKeys: keys, holder } = controlOf(lease).lock;
    this.#memory.order({ op: "revoke", keys, holder }, "");
    await lease.refresh().catch((error: unknown) => {
      if (!(error instanceof LeaseLostError)) throw error;
    });
  }

  /**
   * Makes the next `acquire`, `tryAcquire`, `attempt`, `using`, `tryUsing` or `oncePer` fail immediately, as it would if another owner held
   * the lock for all of `waitMs` (`held`, the default) or if there were no quorum (`unreachable`). Repeat it to refuse several calls.
   */
  refuseNext(as: Refusal = "held"): void {
    this.#refusals.push(oneOf("as", as, ["held", "unreachable"]));
  }

  /**
   * Begins the next period for the `oncePer` job with this key, or for all jobs, so that the next call runs it. A job that is still running,
   * and a key taken with `hold`, stay locked. Rejects with `ConfigError` if `oncePer` was never called with the key.
   *
   * @example
   * import { createTestLocker } from "holdfast/testing";
   *
   * const locker = createTestLocker();
   * await locker.oncePer("day", "report", () => console.log("Monday's report"));
   * await locker.nextPeriod();
   * await locker.oncePer("day", "report", () => console.log("Tuesday's report"));
   * await locker.close();
   */
  async nextPeriod(key?: string): Promise<void> {
    if (key !== undefined && !this.#jobs.has(key))
      throw new ConfigError(`key must be that of a oncePer call of this locker, got ${shownName(key)}`);
    const nodeKeys = (key === undefined ? [...this.#jobs] : [key]).map((each) => this.#keyPrefix + each);
    const leases = [...this.leases(), ...this.#rival.leases()];
    // The period of a job that is still running ends now.
    for (const { lock, terms } of leases.map(controlOf))
      if (nodeKeys.includes(lock.nodeKeys[0] ?? "")) terms.doneUntil = undefined;
    const names = [...nodeKeys, ...nodeKeys.map(scheduleKey)];
    for (const [index, { holder }] of this.#memory.read(names).keys.entries())
      if (holder !== undefined && !leases.some((lease) => lease.holder === holder))
        this.#memory.order({ op: "revoke", keys: names.slice(index, index + 1), holder }, "");
  }

  override async acquire(keys: Keys, options?: AcquireOptions): Promise<Lease> {
    this.#throwIfRefused(keys);
    return super.acquire(keys, options);
  }

  override async attempt(keys: Keys, options?: AcquireOptions): Promise<Attempt> {
    const refusal = this.#refusals.shift();
    if (refusal === undefined) return super.attempt(keys, options);
    if (refusal === "unreachable") return { outcome: "unknown", error: unreachableError(keys) };
    const { holder, remainingMs = 0 } = REPORTS.held;
    return { outcome: "held", owner: RIVAL, holder, remainingMs };
  }

  override using<T>(keys: Keys, body: (lease: Lease) => T | Promise<T>): Promise<T>;
  override using<T>(keys: Keys, options: UsingOptions, body: (lease: Lease) => T | Promise<T>): Promise<T>;
  override async using<T>(keys: Keys, ...call: readonly unknown[]): Promise<T> {
    this.#throwIfRefused(keys);
    return super.using(keys, ...(call as [UsingOptions, (lease: Lease) => T | Promise<T>]));
  }

  override tryUsing<T>(keys: Keys, body: (lease: Lease) => T | Promise<T>): Promise<RunResult<T>>;
  override tryUsing<T>(
    keys: Keys,
    options: TryUsingOptions,
    body: (lease: Lease) => T | Promise<T>,
  ): Promise<RunResult<T>>;
  override async tryUsing<T>(keys: Keys, ...call: readonly unknown[]): Promise<RunResult<T>> {
    return (
      this.#skipIfRefused(keys) ??
      super.tryUsing(keys, ...(call as [TryUsingOptions, (lease: Lease) => T | Promise<T>]))
    );
  }

  override oncePer<T>(
    period: Period,
    key: string,
    job: (lease: Lease) => T | Promise<T>,
  ): Promise<OncePer<T>>;
  override oncePer<T>(
    period: Period,
    key: string,
    options: OncePerOptions | undefined,
    job: (lease: Lease) => T | Promise<T>,
  ): Promise<OncePer<T>>;
  override async oncePer<T>(period: Period, key: string, ...call: readonly unknown[]): Promise<OncePer<T>> {
    if (typeof key === "string") this.#jobs.add(key);
    return (
      this.#skipIfRefused(key) ??
      super.oncePer(period, key, ...(call as [OncePerOptions, (lease: Lease) => T | Promise<T>]))
    );
  }

  override async close(options?: CloseOptions): Promise<void> {
    await Promise.all([super.close(options), this.#rival.close({ withinMs: 0 })]);
  }

  #skipIfRefused(keys: Keys): RunResult<never> | undefined {
    const refusal = this.#refusals.shift();
    if (refusal === "unreachable") throw unreachableError(keys);
    return refusal === "held" ? { ran: false } : undefined;
  }

  #throwIfRefused(keys: Keys): void {
    const refusal = this.#refusals.shift();
    if (refusal === "unreachable") throw unreachableError(keys);
    if (refusal === "held")
      throw new AcquireTimeoutError({ keys: [keys].flat(), nodes: [REPORTS.held], attempts: 1, waitedMs: 0 });
  }
}

const RIVAL = "somebody else";
const REMAINING_MS = 10_000;

/** The simulated replies to a refused call. */
const REPORTS: Readonly<Record<Refusal, NodeReport>> = {
  held: {
    node: "memory",
    verdict: "refused",
    reason: "held",
    detail: `held by ${RIVAL} for ${REMAINING_MS} ms more (refuseNext)`,
    latencyMs: undefined,
    holder: holderOf(RIVAL, "refused"),
    remainingMs: REMAINING_MS,
  },
  unreachable: {
    node: "memory",
    verdict: "faulted",
    reason: "unreachable",
    detail: "not connected (refuseNext)",
    latencyMs: undefined,
  },
};

function unreachableError(keys: Keys): QuorumUnreachableError {
  const what = `${quoted([keys].flat())} could not be acquired`;
  return new QuorumUnreachableError(what, 1, [REPORTS.unreachable]);
}
