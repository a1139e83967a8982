/** A semaphore has one slot per permit, and each slot is an ordinary lock, so the nodes need no extra rule. */
import { type AcquireCall, type CallKind, checkKey, isSingleTry } from "../../acquire/call.ts";
import type { AcquireFailure, Attempt } from "../../acquire/failures.ts";
import { assert } from "../../assert.ts";
import { type NodeReport, OptionRangeError } from "../../errors.ts";
import { Lease } from "../../lease/lease.ts";
import { type Inspection, readAll } from "../../node/inspection.ts";
import type { NodeSnapshot } from "../../node/lock-node.ts";
import { gateKey, slotIn, slotKey } from "../../node/slot-names.ts";
import { CALL_OPTION_NAMES, KEYS_MAX } from "../../options/call-options.ts";
import { flag, integer, namedOptions } from "../../options/checks.ts";
import type { PermitOptions, SemaphoreOptions } from "../../options/options.ts";
import type { Settings } from "../../options/settings.ts";
import type { LockerParts } from "../environment.ts";
import type { Shard } from "../shard.ts";
import { type Body, usingArguments, workUnder } from "../using.ts";
import { rotated, Slots } from "./slots.ts";
import { WaitingCalls } from "./waiting-calls.ts";

/** The lease of one permit. Its `key` names the slot, so it can be detached and adopted. Fences are comparable only within a slot. */
export type Permit = Lease & {
  /** 0 … `permits` − 1, unique among current holders; 0 for a lease on all permits. */
  readonly slot: number;
};

/** The outcome of one attempt. `held`: all permits are taken, and `owner` is one of their holders. */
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

/** One request reads all slots; more would block the node for too long. */
const PERMITS = { least: 1, most: 1_000 };
const { retry: _retry, within: _within, shared: _shared, ...ACQUIRE_OPTION_NAMES } = CALL_OPTION_NAMES;
const OPTION_NAMES = { ...ACQUIRE_OPTION_NAMES, all: true };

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
  readonly #waiting: WaitingCalls;

  /** @internal */
  constructor(key: string, permits: number, parts: LockerParts) {
    this.key = key;
    this.permits = permits;
    this.#parts = parts;
    this.#shard = parts.shards.of(this.#nodeKeys(this.#keys())); // Throws if the slots span shards.
    this.#slots = new Slots(permits, parts.entropy.random());
    this.#waiting = new WaitingCalls({
      ...parts,
      slots: this.#slots,
      acquire: (call, slot) => this.#acquireSlot(call, slot),
      freeSlots: () => this.#freeSlots(),
    });
  }

  /** Acquires a permit, waiting while all are taken. A locker serves its calls in arrival order. Rejects like `locker.acquire`. */
  async acquire(options: PermitOptions = {}): Promise<Permit> {
    return this.#acquired(options, this.#parts.kinds.acquire);
  }

  /** Like `locker.tryAcquire`: resolves to a permit, or to undefined if all are taken. */
  async tryAcquire(options: PermitOptions = {}): Promise<Permit | undefined> {
    const attempt = await this.attempt(options);
    if (attempt.outcome === "unknown") throw attempt.error;
    return attempt.outcome === "acquired" ? attempt.lease : undefined;
  }

  /** As `tryAcquire`, but distinguishes the three outcomes. */
  async attempt(options: PermitOptions = {}): Promise<PermitAttempt> {
    const { all, call } = this.#checked(options, this.#parts.kinds.attempt);
    const result = await (all ? this.#tryAll(call) : this.#try(call));
    if (result instanceof Lease) return { outcome: "acquired", owner: result.owner, lease: result as Permit };
    return this.#shard.failures.attempt(result, call);
  }

  /** Like `locker.using`, under a permit: rejects with `LeaseLostError` if the permit was lost. A nested `using` takes another permit. */
  using<T>(body: (lease: Permit) => T | Promise<T>): Promise<T>;
  /** Like `locker.using` with options: rejects with `LeaseLostError` if the permit was lost. A nested `using` takes another permit. */
  using<T>(options: PermitOptions, body: (lease: Permit) => T | Promise<T>): Promise<T>;
  async using<T>(first: PermitOptions | Body<T, Permit>, second?: Body<T, Permit>): Promise<T> {
    const [options, body] = usingArguments<PermitOptions, Body<T, Permit>>(first, second);
    const lease = await this.#acquired(options, this.#parts.kinds.using);
    return workUnder(lease, this.#nodeKeys(lease.keys), () => body(lease));
  }

  /** The holders of the permits on each node. For diagnosis, never for decisions. */
  async inspect(): Promise<SemaphoreInspection> {
    const { key, permits } = this;
    const slots = await Promise.all(this.#keys().map((name) => this.#parts.shards.inspect(name)));
    const count = (state: Inspection["state"]) => slots.filter((slot) => slot.state === state).length;
    return { key, permits, held: count("held"), free: count("free"), unknown: count("unknown"), slots };
  }

  #checked(given: Omit<PermitOptions, "retry" | "shared">, kind: CallKind) {
    const { all, ...options } = namedOptions(given, OPTION_NAMES);
    if (flag("all", all, false) && this.permits > KEYS_MAX)
      throw new OptionRangeError("all", `be false with more than ${KEYS_MAX} permits`, this.permits);
    return { all, call: kind(this.key, "all" in given ? options : given) };
  }

  async #acquired(options: PermitOptions, kind: CallKind): Promise<Permit> {
    const { all, call } = this.#checked(options, kind);
    const result = await (all ? this.#takeAll(call) : this.#take(call));
    if (!(result instanceof Lease)) throw await this.#shard.failures.error(result, call);
    assert(slotIn(result.key) !== undefined, "a permit would hold no slot");
    return result as Permit;
  }

  async #take(call: AcquireCall): Promise<Lease | AcquireFailure> {
    const mayWait = !isSingleTry(call);
    const mustWait = mayWait && (!this.#waiting.isEmpty || this.#slots.next() === undefined);
    const first = mustWait ? undefined : await this.#try(call);
    if (first !== undefined && (first instanceof Lease || !mayWait || isFinal(first))) return first;
    return (await this.#waiting.wait(call)) ?? this.#try(call);
  }

  /** One lock on KEYS_MAX slots, since other processes may count more permits. Its fence is ordered against every permit's. */
  #tryAll(call: AcquireCall): Promise<Lease | AcquireFailure> {
    return this.#acquire({ ...call, once: true }, this.#keys(KEYS_MAX));
  }

  /**
   * Under load, all slots are rarely free together. So this collects them one by one, then swaps them for a single lock, and starts over if
   * another client wins the swap. The gate admits one collector at a time: two would deadlock.
   */
  async #takeAll(call: AcquireCall): Promise<Lease | AcquireFailure> {
    const first = await this.#tryAll(call);
    if (first instanceof Lease || isSingleTry(call) || isFinal(first)) return first;
    const { clock, settings } = this.#parts;
    const wait = { ...call, autoExtend: true, maxHoldMs: Infinity, holdAtLeastMs: 0, once: false };
    const turn = await this.#acquire(wait, [gateKey(this.key)]);
    if (!(turn instanceof Lease)) return turn;
    // Slots beyond our own count are added only after they cause a denial.
    const wanted = new Set(this.#keys());
    try {
      for (;;) {
        const taken = await Promise.all([...wanted].map((slot) => this.#acquire(wait, [slot])));
        const leases = taken.filter((each) => each instanceof Lease);
        const release = () => Promise.all(leases.map((lease) => lease.release()));
        const failure = taken.find((each) => !(each instanceof Lease));
        if (failure !== undefined) {
          await release();
          return failure;
        }
        // Paused, or a released slot would be handed over to a local waiter.
        const outcome = await this.#waiting.paused(async () => {
          // Sent together, so each node runs the acquire right after the releases.
          const released = release();
          const acquired = await this.#tryAll(call);
          await released;
          return acquired;
        });
        const hasTimedOut = clock.now() >= call.began + call.waitMs;
        if (outcome instanceof Lease || outcome.kind !== "denied" || hasTimedOut) return outcome;
        const held = outcome.denial.heldNodeKeys;
        const refused = this.#keys(KEYS_MAX).filter((slot) => held.includes(settings.keyPrefix + slot));
        refused.forEach((slot) => wanted.add(slot));
      }
    } finally {
      void turn.release();
    }
  }

  /** Tries the most likely slot, then every slot that appears free. */
  async #try(call: AcquireCall): Promise<Lease | AcquireFailure> {
    const first = this.#slots.next() ?? 0;
    let outcome = await this.#tryOne(call, first);
    if (!(await this.#isTaken(outcome)) || this.permits === 1) return outcome;
    const free = (await this.#freeSlots()).filter((slot) => slot !== first);
    for (const slot of rotated(free, this.#parts.entropy.random())) {
      if (this.#slots.isInUse(slot)) continue;
      outcome = await this.#tryOne(call, slot);
      if (!(await this.#isTaken(outcome))) break;
    }
    return outcome;
  }

  async #isTaken(outcome: Lease | AcquireFailure): Promise<boolean> {
    if (outcome instanceof Lease || outcome.kind !== "denied") return false;
    return (await this.#shard.failures.meaningOf(outcome.denial)) === "held";
  }

  async #tryOne(call: AcquireCall, slot: number): Promise<Lease | AcquireFailure> {
    this.#slots.requested.add(slot);
    const outcome = await this.#acquireSlot({ ...call, once: true }, slot);
    this.#slots.requested.delete(slot);
    return outcome;
  }

  async #acquireSlot(call: AcquireCall, slot: number): Promise<Lease | AcquireFailure> {
    assert(slot >= 0 && slot < this.permits, "a semaphore would exceed its permits");
    const outcome = await this.#acquire(call, [slotKey(this.key, slot)]);
    if (outcome instanceof Lease || outcome.kind !== "denied") return outcome;
    const named = (report: NodeReport): NodeReport =>
      report.reason === "held" ? { ...report, detail: `permit ${slot} ${report.detail}` } : report;
    return { ...outcome, denial: { ...outcome.denial, reports: () => outcome.denial.reports().map(named) } };
  }

  /** Never rejects. */
  async #acquire(call: AcquireCall, keys: readonly string[]): Promise<Lease | AcquireFailure> {
    try {
      const outcome = await this.#parts.shards.acquire({ ...call, keys, nodeKeys: this.#nodeKeys(keys) });
      if (!(outcome instanceof Lease)) return outcome;
      const slots = keys.flatMap((key) => slotIn(key)?.slot ?? []).filter((slot) => slot < this.permits);
      for (const slot of slots) this.#slots.noteLease(slot, outcome);
      return Object.assign(outcome, { slot: slots[0] ?? 0 });
    } catch (error) {
      return { kind: "given-up", error };
    }
  }

  #nodeKeys(keys: readonly string[]): string[] {
    return keys.map((key) => this.#parts.settings.keyPrefix + key);
  }

  /** A hint only: the slots that are free in most of the first quorum of replies. */
  async #freeSlots(): Promise<number[]> {
    const { settings, clock } = this.#parts;
    const nodeKeys = this.#nodeKeys(this.#keys());
    const { quorum, homeOf } = this.#shard.deciders;
    const { nodes } = await homeOf(nodeKeys[0] ?? "");
    const snapshots: NodeSnapshot[] = [];
    await readAll(nodes, nodeKeys, clock, settings.nodeTimeoutMs, (answer) => {
      if (!("kind" in answer)) snapshots.push(answer);
      return snapshots.length >= quorum;
    });
    const isFree = (slot: number) =>
      2 * snapshots.filter(({ keys }) => keys[slot]?.holder === undefined).length > snapshots.length;
    return [...nodeKeys.keys()].filter(isFree);
  }

  #keys(count = this.permits): string[] {
    return Array.from({ length: count }, (_, slot) => slotKey(this.key, slot));
  }
}

/** Whether waiting cannot help. */
function isFinal(failure: AcquireFailure): boolean {
  return failure.kind !== "denied" || failure.denial.isLasting;
}
