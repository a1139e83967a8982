/** A semaphore has one slot per permit, and each slot is an ordinary lock, so the nodes need no extra rule. */
import { controlOf } from "../../lease/lease-control.ts";
import {
  type AcquireCall,
  type CallKind,
  checkKey,
  isSingleTry,
  PERMITS_MAX,
  tryOf,
  withKeys,
} from "../../locker/call.ts";
import { type AcquireFailure, type Attempt, isByRivals, isFinal } from "../../waiting/failures.ts";
import { assert } from "../../support/assert.ts";
import { checkCalls } from "../../call-forms.ts";
import { sleep } from "../../clock/latch.ts";
import { type NodeReport, OptionRangeError } from "../../errors.ts";
import { Lease } from "../../lease/lease.ts";
import type { Inspection } from "../inspection.ts";
import { isSnapshot, readAll } from "../../quorum/reads.ts";
import { slotKey } from "../../table/names.ts";
import { CALL_OPTION_NAMES, KEYS_MAX } from "../../options/call-options.ts";
import { flag, integer, namedOptions } from "../../options/checks.ts";
import type { PermitOptions as SlotOptions, SemaphoreOptions } from "../../options/options.ts";
import type { Settings } from "../../options/settings.ts";
import type { LockerParts } from "../../locker/environment.ts";
import { SEMAPHORE_FORMS } from "../../locker/forms.ts";
import type { Shard } from "../../locker/shard.ts";
import { type RunResult, skipIfHeld, tryUsingArguments } from "../../locker/try-using.ts";
import { type Body, endingOf, usingArguments, workUnder } from "../../locker/using.ts";
import { Collector } from "./collector.ts";
import { rotated, Slots, slotsOf } from "./slots.ts";
import { WaitingCalls } from "./waiting-calls.ts";

/** Options for acquiring permits. The locker's `retry` does not apply. */
export interface PermitOptions extends SlotOptions {
  /** How many permits the call takes, all or none, as one lease. Integer, 1 … the semaphore's `permits`; default 1. */
  readonly permits?: number | undefined;
}

/** Options of a semaphore's `tryUsing`. */
export interface TryPermitOptions extends PermitOptions {
  /** The call does not wait for a permit. Only 0, the default. */
  readonly waitMs?: 0 | undefined;
  /** A nested call takes another permit. Only false, the default. */
  readonly reentrant?: false | undefined;
}

/** The lease of one or more permits. Its `keys` name the slots, so it can be detached and adopted. Fences are comparable only within a slot. */
export type Permit = Lease & {
  /** 0 … `permits` − 1, unique among current holders. The lowest one if the lease has several permits. */
  readonly slot: number;
  /** The slot of each permit of this lease, in ascending order. */
  readonly slots: readonly number[];
};

/** The outcome of one attempt. `held`: too few permits are free, and `owner` is one of their holders. */
export type PermitAttempt =
  | Exclude<Attempt, { readonly outcome: "acquired" }>
  | { readonly outcome: "acquired"; readonly owner: string; readonly lease: Permit };

/** The holders of a semaphore's permits. */
export interface SemaphoreInspection {
  /** The name of the semaphore. */
  readonly key: string;
  /** The number of permits configured in this process. */
  readonly permits: number;
  /** How many permits have a holder on a quorum of nodes. */
  readonly held: number;
  /** How many permits are free. */
  readonly free: number;
  /** How many permits got too few replies to tell. */
  readonly unknown: number;
  /** The holder of each slot, on each node. */
  readonly slots: readonly Inspection[];
}

/** How long a waiting call tries slots that appear free before it queues. A distant client finds each one taken when it gets there. */
const TRYING_MS = 50;
const PERMITS = { least: 1, most: PERMITS_MAX };
const { retry: _retry, within: _within, shared: _shared, ...ACQUIRE_OPTION_NAMES } = CALL_OPTION_NAMES;
const OPTION_NAMES = { ...ACQUIRE_OPTION_NAMES, all: true, permits: true };

export function permitsOf(key: string, options: SemaphoreOptions, { nodePrefixes }: Settings): number {
  const permits = integer("permits", namedOptions(options, { permits: true }).permits, NaN, PERMITS);
  checkKey(key, nodePrefixes);
  checkKey(slotKey(key, permits - 1), nodePrefixes);
  return permits;
}

/** A lock with a fixed number of holders at a time, made by `locker.semaphore`. */
export class Semaphore {
  /** The name, as given to `semaphore`. */
  readonly key: string;
  /** The number of permits configured in this process. */
  readonly permits: number;
  readonly #parts: LockerParts;
  readonly #shard: Shard;
  readonly #slots: Slots;
  /** Made for the first call that has to wait, or wants several permits. */
  #waiters: Waiters | undefined;

  static {
    checkCalls(this.prototype, SEMAPHORE_FORMS);
  }

  /** @internal */
  constructor(key: string, permits: number, parts: LockerParts) {
    this.key = key;
    this.permits = permits;
    this.#parts = parts;
    // Throws if the slots span shards.
    this.#shard = parts.shards.of(this.#nodeKeys(parts.shards.all.length > 1 ? this.#slotKeys() : [key]));
    this.#slots = new Slots(permits, parts.entropy.random());
  }

  /**
   * Acquires a permit, or `options.permits` of them at once, waiting while too few are free. A locker serves calls for one permit in arrival
   * order; they may overtake a call for several, but cannot starve it. Rejects like `locker.acquire`.
   *
   * @example
   * const permit = await locker.semaphore("gigabytes", { permits: 16 }).acquire({ permits: 4 });
   * console.log(permit.slots);
   * await permit.release();
   */
  async acquire(options: PermitOptions = {}): Promise<Permit> {
    return this.#acquireOrThrow(options, this.#parts.kinds.acquire);
  }

  /** Like `locker.tryAcquire`: resolves to a permit, or to undefined if too few are free. */
  async tryAcquire(options: PermitOptions = {}): Promise<Permit | undefined> {
    const attempt = await this.attempt(options);
    if (attempt.outcome === "unknown") throw attempt.error;
    return attempt.outcome === "acquired" ? attempt.lease : undefined;
  }

  /** As `tryAcquire`, but distinguishes the three outcomes. */
  async attempt(options: PermitOptions = {}): Promise<PermitAttempt> {
    const { count, call } = this.#checkCall(options, this.#parts.kinds.attempt);
    const result = await this.#takePermits(call, count);
    if (result instanceof Lease)
      return { outcome: "acquired", owner: result.owner, lease: permitOf(result, count) };
    return this.#shard.failures.attempt(result, call);
  }

  /** Like `locker.using`, under a permit: rejects with `LeaseLostError` if the permit was lost. A nested `using` takes another permit. */
  using<T>(body: (lease: Permit) => T | Promise<T>): Promise<T>;
  /** Like `locker.using` with options: rejects with `LeaseLostError` if the permit was lost. A nested `using` takes another permit. */
  using<T>(options: PermitOptions, body: (lease: Permit) => T | Promise<T>): Promise<T>;
  async using<T>(first: PermitOptions | Body<T, Permit>, second?: Body<T, Permit>): Promise<T> {
    const [options, body] = usingArguments<PermitOptions, Body<T, Permit>>(first, second);
    return this.#workUnder(await this.#acquireOrThrow(options, this.#parts.kinds.using), options, body);
  }

  /** Like `locker.tryUsing`, under a permit: skips `body` if none is free. A nested call takes another permit. */
  tryUsing<T>(body: (lease: Permit) => T | Promise<T>): Promise<RunResult<T>>;
  /** Like `locker.tryUsing` with options: skips `body` if too few permits are free. A nested call takes another permit. */
  tryUsing<T>(options: TryPermitOptions, body: (lease: Permit) => T | Promise<T>): Promise<RunResult<T>>;
  async tryUsing<T>(...given: readonly unknown[]): Promise<RunResult<T>> {
    const [options, body] = tryUsingArguments<PermitOptions, Body<T, Permit>>(given);
    const { count, call } = this.#checkCall(options, this.#parts.kinds.work);
    if (options.reentrant === true)
      throw new OptionRangeError(
        "reentrant",
        "be false or omitted (a nested call takes another permit)",
        true,
      );
    const result = await this.#takePermits(call, count);
    if (!(result instanceof Lease)) return skipIfHeld(this.#shard, result, call);
    return { ran: true, value: await this.#workUnder(permitOf(result, count), options, body) };
  }

  /** The holders of the permits on each node. For diagnosis, never for decisions. */
  async inspect(): Promise<SemaphoreInspection> {
    const { key, permits } = this;
    const slots = await Promise.all(this.#slotKeys().map((name) => this.#parts.shards.inspect(name)));
    const count = (state: Inspection["state"]) => slots.filter((slot) => slot.state === state).length;
    return { key, permits, held: count("held"), free: count("free"), unknown: count("unknown"), slots };
  }

  #startWaiters(): Waiters {
    const [parts, slots] = [this.#parts, this.#slots];
    // In a cluster, the slots may be on another master than the semaphore's own key.
    const nodeKeys = this.#nodeKeys([slotKey(this.key, 0)]);
    const deadlineOf = (call: AcquireCall) => parts.shards.deadlineOf({ ...call, nodeKeys });
    const shared = { ...parts, deadlineOf, slots, freeSlots: () => this.#freeSlots() };
    const waiting = new WaitingCalls({ ...shared, acquire: (call, slot) => this.#acquireSlot(call, slot) });
    const collector = new Collector({
      ...shared,
      key: this.key,
      waiting,
      acquire: (call, keys) => this.#acquire(call, keys),
    });
    return { waiting, collector };
  }

  #workUnder<T>(lease: Permit, options: PermitOptions, body: Body<T, Permit>): Promise<T> {
    return workUnder(lease, this.#nodeKeys(lease.keys), body, endingOf(options, this.#parts.settings));
  }

  #checkCall(given: Omit<PermitOptions, "retry" | "shared">, kind: CallKind) {
    const { all, permits, ...options } = namedOptions(given, OPTION_NAMES);
    const isAll = flag("all", all, false);
    if (isAll && this.permits > KEYS_MAX)
      throw new OptionRangeError("all", `be false with more than ${KEYS_MAX} permits`, this.permits);
    if (isAll && permits !== undefined)
      throw new OptionRangeError("permits", "be omitted with all: true", permits);
    const count = isAll ? "all" : integer("permits", permits, 1, { least: 1, most: this.permits });
    return { count, call: kind(this.key, "all" in given || "permits" in given ? options : given) } as const;
  }

  async #acquireOrThrow(options: PermitOptions, kind: CallKind): Promise<Permit> {
    const { count, call } = this.#checkCall(options, kind);
    const result = await this.#takePermits(call, count);
    if (!(result instanceof Lease)) throw await this.#shard.failures.error(result, call);
    return permitOf(result, count);
  }

  /** A call that has waited has lost to other clients all that time, whether or not its last try shows a holder. */
  async #takePermits(call: AcquireCall, count: number | "all"): Promise<Lease | AcquireFailure> {
    const outcome = await this.#take(call, count);
    return isByRivals(outcome) && !isSingleTry(call) ? { ...outcome, isHeld: true } : outcome;
  }

  #take(call: AcquireCall, count: number | "all"): Promise<Lease | AcquireFailure> {
    if (count === 1) return this.#takeOne(call);
    const { collector } = (this.#waiters ??= this.#startWaiters());
    return count === "all" ? collector.takeAll(call) : collector.take(call, count);
  }

  async #takeOne(call: AcquireCall): Promise<Lease | AcquireFailure> {
    const mayWait = !isSingleTry(call);
    const yieldMs = mayWait ? Math.min(this.#yieldMs(), call.waitMs) : 0;
    if (yieldMs > 0) await sleep(this.#parts.clock, yieldMs, [call.signal, this.#parts.closing]);
    const first = mayWait && this.#mustQueue() ? undefined : await this.#tryFreeSlots(call, mayWait);
    if (first !== undefined && (first instanceof Lease || !mayWait || isFinal(first))) return first;
    const { waiting } = (this.#waiters ??= this.#startWaiters());
    return (await waiting.wait(call)) ?? this.#tryFreeSlots(call);
  }

  #mustQueue(): boolean {
    return this.#waiters?.waiting.isEmpty === false || this.#slots.next() === undefined;
  }

  /** A locker whose release has told a waiter leaves it every slot for a moment: a try stands in no line, and would overtake it. */
  #yieldMs(): number {
    const { lines, settings } = this.#shard.acquirer.home;
    return lines.heldBackMs(settings.keyPrefix + slotKey(this.key, this.#slots.last));
  }

  /** Tries the most likely slot, then every slot that appears free. A call that `mayWait` stops after `TRYING_MS`. */
  async #tryFreeSlots(call: AcquireCall, mayWait = false): Promise<Lease | AcquireFailure> {
    const first = this.#slots.next() ?? 0;
    const tried = await this.#trySlot(call, first);
    if (!isByRivals(tried)) return tried;
    let failure = tried;
    for (const sample of this.#slots.samples(first)) {
      for (const slot of rotated(await this.#freeSlots(sample), this.#parts.entropy.random())) {
        if (this.#slots.isInUse(slot)) continue;
        const outcome = await this.#trySlot(call, slot);
        if (!isByRivals(outcome)) return outcome;
        // One undecided slot leaves the whole call undecided.
        if (failure.isHeld) failure = outcome;
        if (mayWait && this.#parts.clock.coarseNow() - call.began > TRYING_MS) return failure;
      }
    }
    return failure;
  }

  async #trySlot(call: AcquireCall, slot: number): Promise<Lease | AcquireFailure> {
    this.#slots.requested.add(slot);
    const outcome = await this.#acquireSlot(tryOf(call), slot);
    this.#slots.requested.delete(slot);
    return outcome;
  }

  async #acquireSlot(call: AcquireCall, slot: number): Promise<Lease | AcquireFailure> {
    assert(slot >= 0 && slot < this.permits, "a semaphore would exceed its permits");
    const outcome = await this.#acquire(call, [slotKey(this.key, slot)]);
    if (outcome instanceof Lease || outcome.kind !== "denied" || outcome.denial === undefined) return outcome;
    const { denial } = outcome;
    const named = (report: NodeReport): NodeReport =>
      report.reason === "held" ? { ...report, detail: `permit ${slot} ${report.detail}` } : report;
    return { ...outcome, denial: { ...denial, reports: () => denial.reports().map(named) } };
  }

  /** Never rejects. */
  async #acquire(call: AcquireCall, keys: readonly string[]): Promise<Lease | AcquireFailure> {
    try {
      const outcome = await this.#parts.shards.acquire(withKeys(call, keys, this.#parts.settings));
      if (!(outcome instanceof Lease)) return outcome;
      const slots = slotsOf(keys).filter((slot) => slot < this.permits);
      for (const slot of slots) this.#slots.noteLease(slot, outcome);
      controlOf(outcome).onEnding = () => slots.forEach((slot) => this.#waiters?.waiting.bidOn(slot));
      return Object.assign(outcome, { slot: slots[0] ?? 0, slots });
    } catch (error) {
      return { kind: "given-up", error };
    }
  }

  #nodeKeys(keys: readonly string[]): string[] {
    return keys.map((key) => this.#parts.settings.keyPrefix + key);
  }

  /** A hint only: the slots that are free in most of the first quorum of replies. Without a quorum, any slot may be. */
  async #freeSlots(among: readonly number[] = this.#slots.all): Promise<number[]> {
    const fleet = this.#shard.fleets.of(this.#nodeKeys([slotKey(this.key, 0)]));
    const { quorum } = fleet;
    const nodeKeys = this.#nodeKeys(among.map((slot) => slotKey(this.key, slot)));
    const snapshots = (
      await readAll(fleet, nodeKeys, (some) => some.filter(isSnapshot).length >= quorum)
    ).filter(isSnapshot);
    const isFree = (index: number) =>
      snapshots.length < quorum ||
      2 * snapshots.filter(({ keys }) => keys[index]?.holder === undefined).length > snapshots.length;
    return among.filter((_, index) => isFree(index));
  }

  #slotKeys(): string[] {
    return Array.from({ length: this.permits }, (_, slot) => slotKey(this.key, slot));
  }
}

function permitOf(lease: Lease, count: number | "all"): Permit {
  const slots = new Set(slotsOf(lease.keys));
  assert(count === "all" ? slots.size > 0 : slots.size === count, "a lease would hold too few slots");
  const { slot, slots: own } = lease as Permit;
  return Object.assign(controlOf(lease).handOut(), { slot, slots: own });
}

interface Waiters {
  readonly waiting: WaitingCalls;
  readonly collector: Collector;
}
