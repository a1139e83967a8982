/**
 * A semaphore: at most so many holders at once. It is as many slots as there are permits, and each slot is an ordinary lock. So the promises of
 * locks hold for each slot, and the semaphore needs no rule of its own on the nodes.
 */
import { type AcquireCall, type CallKind, checkKey, isSingleTry } from "../../acquire/call.ts";
import type { AcquireFailure, Attempt } from "../../acquire/failures.ts";
import { type NodeReport, OptionRangeError } from "../../errors.ts";
import { Lease } from "../../lease/lease.ts";
import { type Inspection, readAll } from "../../node/inspection.ts";
import type { NodeSnapshot } from "../../node/lock-node.ts";
import { gateKey, slotIn, slotKey } from "../../node/slot-names.ts";
import { checkPermitOptions, KEYS_MAX } from "../../options/call-options.ts";
import { integer, namedOptions, namesOf } from "../../options/checks.ts";
import type { PermitOptions, SemaphoreOptions } from "../../options/options.ts";
import type { Settings } from "../../options/settings.ts";
import type { LockerParts } from "../environment.ts";
import type { Shard } from "../shard.ts";
import { workUnder } from "../using.ts";
import { Slots, WaitingCalls } from "./waiting-calls.ts";

/**
 * The lease of one permit. Its `key` is the name of the slot, so that the lease can be detached and adopted like any other. The fences of one slot
 * grow; those of different slots are not comparable.
 */
export type Permit = Lease & {
  /** The number of the permit: 0 … `permits` − 1. No two holders have the same number at the same time. 0 for a lease on all permits. */
  readonly slot: number;
};

/** The outcome of one attempt. `held`: all permits are taken, and `owner` is one of their holders. */
export type PermitAttempt =
  | Exclude<Attempt, { readonly outcome: "acquired" }>
  | { readonly outcome: "acquired"; readonly owner: string; readonly lease: Permit };

/** The holders of the permits of a semaphore. */
export interface SemaphoreInspection {
  /** The name of the semaphore. */
  readonly key: string;
  /** How many permits this process counts. */
  readonly permits: number;
  /** How many permits have a holder on a quorum of nodes. */
  readonly held: number;
  /** How many permits are free. */
  readonly free: number;
  /** How many permits may be held or free, since too few nodes answered. */
  readonly unknown: number;
  /** The holder of each slot, on each node. */
  readonly slots: readonly Inspection[];
}

const OPTION_NAMES = namesOf<SemaphoreOptions>({ permits: true });
/** A look at all slots is one request: with more slots it would keep a node from other work. */
const PERMITS = { least: 1, most: 1_000 };

/** The number of permits in the options, if this can be a semaphore. Calls for one semaphore share its line, so all callers need the same object. */
export function permitsOf(key: string, options: SemaphoreOptions, { nodePrefixes }: Settings): number {
  const permits = integer("permits", namedOptions(options, OPTION_NAMES)["permits"], NaN, PERMITS);
  checkKey(key, nodePrefixes);
  checkKey(slotKey(key, permits - 1), nodePrefixes);
  return permits;
}

const NO_PERMIT_OPTIONS: PermitOptions = {};

/** A lock with a fixed number of holders at a time, made by `locker.semaphore`. */
export class Semaphore {
  /** The name, as given to `semaphore`. */
  readonly key: string;
  /** How many holders the semaphore may have at a time, as this process counts. */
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
    this.#shard = parts.shards.of(this.#nodeKeys(this.#keys())); // Throws where the slots would live on several shards.
    this.#slots = new Slots(permits, parts.entropy.random());
    this.#waiting = new WaitingCalls({
      ...parts,
      slots: this.#slots,
      acquire: (call, slot) => this.#acquireSlot(call, slot),
      look: () => this.#freeSlots(),
    });
  }

  /**
   * Acquires one permit, and waits while all are taken. Rejects as `locker.acquire`. Calls of one locker are served in the order of their
   * arrival.
   */
  async acquire(options: PermitOptions = NO_PERMIT_OPTIONS): Promise<Permit> {
    return this.#acquired(options, this.#parts.kinds.acquire);
  }

  /**
   * Makes one attempt, past all waiting calls of this locker: resolves to the lease, or to undefined if all permits are taken. Rejects as
   * `locker.tryAcquire`.
   */
  async tryAcquire(options: PermitOptions = NO_PERMIT_OPTIONS): Promise<Permit | undefined> {
    const attempt = await this.attempt(options);
    if (attempt.outcome === "unknown") throw attempt.error;
    return attempt.outcome === "acquired" ? attempt.lease : undefined;
  }

  /** As `tryAcquire`, but distinguishes the three outcomes. */
  async attempt(options: PermitOptions = NO_PERMIT_OPTIONS): Promise<PermitAttempt> {
    const { all, options: given } = checkPermitOptions(options, this.permits);
    const call = this.#parts.kinds.attempt(this.key, given);
    const result = await (all ? this.#tryAll(call) : this.#try(call));
    if (result instanceof Lease) return { outcome: "acquired", owner: result.owner, lease: result as Permit };
    return this.#shard.failures.attempt(result, call);
  }

  /**
   * Acquires a permit, runs `body` while the lease is extended automatically, and releases it. Resolves and rejects as `locker.using`. A `using`
   * inside the body takes a permit of its own.
   */
  using<T>(body: (lease: Permit) => T | Promise<T>): Promise<T>;
  using<T>(options: PermitOptions, body: (lease: Permit) => T | Promise<T>): Promise<T>;
  async using<T>(
    optionsOrBody: PermitOptions | ((lease: Permit) => T | Promise<T>),
    maybeBody?: (lease: Permit) => T | Promise<T>,
  ): Promise<T> {
    const body = typeof optionsOrBody === "function" ? optionsOrBody : maybeBody;
    if (typeof body !== "function") throw new OptionRangeError("body", "be a function", body);
    const options = typeof optionsOrBody === "function" ? NO_PERMIT_OPTIONS : optionsOrBody;
    const lease = await this.#acquired(options, this.#parts.kinds.using);
    return workUnder(lease, this.#nodeKeys(lease.keys), () => body(lease));
  }

  /** The holders of the permits, on each node: for operators, never for decisions. */
  async inspect(): Promise<SemaphoreInspection> {
    const { key, permits } = this;
    const slots = await Promise.all(this.#keys().map((name) => this.#parts.shards.inspect(name)));
    const count = (state: Inspection["state"]) => slots.filter((slot) => slot.state === state).length;
    return { key, permits, held: count("held"), free: count("free"), unknown: count("unknown"), slots };
  }

  async #acquired(given: PermitOptions, kind: CallKind): Promise<Permit> {
    const { all, options } = checkPermitOptions(given, this.permits);
    const call = kind(this.key, options);
    const result = await (all ? this.#takeAll(call) : this.#take(call));
    if (result instanceof Lease) return result as Permit;
    throw await this.#shard.failures.error(result, call);
  }

  async #take(call: AcquireCall): Promise<Lease | AcquireFailure> {
    const mayWait = !isSingleTry(call);
    // Others of this process wait, or use all permits: nothing can be free for this call.
    const mustWait = mayWait && (!this.#waiting.isEmpty || this.#slots.next() === undefined);
    const first = mustWait ? undefined : await this.#try(call);
    if (first !== undefined && (first instanceof Lease || !mayWait || isFinal(first))) return first;
    return (await this.#waiting.wait(call)) ?? this.#try(call);
  }

  /** One lock on all slots: its fence is larger than that of every earlier holder, and smaller than that of every later one. */
  #tryAll(call: AcquireCall): Promise<Lease | AcquireFailure> {
    return this.#acquire({ ...call, once: true }, this.#keys(KEYS_MAX));
  }

  /**
   * While others come and go, all slots are hardly ever free at the same moment. So a call that was refused takes one slot after the other out of
   * use, as they become free. When it has all of them, it changes them for the one lock: it releases them and asks for the lock in the same
   * moment. Where somebody comes between, nothing is lost but time, and the call begins again. Only one call at a time does this, behind the
   * gate, or two calls would wait for each other's slots.
   */
  async #takeAll(call: AcquireCall): Promise<Lease | AcquireFailure> {
    const first = await this.#tryAll(call);
    if (first instanceof Lease || isSingleTry(call) || isFinal(first)) return first;
    const { clock, settings } = this.#parts;
    const wait = { ...call, autoExtend: true, maxHoldMs: Infinity, holdAtLeastMs: 0, once: false };
    const turn = await this.#acquire(wait, [gateKey(this.key)]);
    if (!(turn instanceof Lease)) return turn;
    // The slots that only others count are free, as a rule, and one that is not shows in the attempt.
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
        // A waiting call of this process that stood in line for a slot would be handed it.
        const outcome = await this.#waiting.paused(async () => {
          // In the same moment: each node has the releases and the acquire next to each other.
          const released = release();
          const acquired = await this.#tryAll(call);
          await released;
          return acquired;
        });
        const isOver = clock.now() >= call.began + call.waitMs;
        if (outcome instanceof Lease || outcome.kind !== "denied" || isOver) return outcome;
        const held = outcome.denial.heldNodeKeys;
        const refused = this.#keys(KEYS_MAX).filter((slot) => held.includes(settings.keyPrefix + slot));
        refused.forEach((slot) => wanted.add(slot));
      }
    } finally {
      void turn.release();
    }
  }

  /** Asks for the slot that is probably free, and after a refusal for each slot that seems to be free. */
  async #try(call: AcquireCall): Promise<Lease | AcquireFailure> {
    const first = this.#slots.next() ?? 0;
    let outcome = await this.#tryOne(call, first);
    if (!(await this.#isTaken(outcome)) || this.permits === 1) return outcome;
    const free = (await this.#freeSlots()).filter((slot) => slot !== first);
    const from = Math.floor(this.#parts.entropy.random() * free.length);
    for (const slot of [...free.slice(from), ...free.slice(0, from)]) {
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
    this.#slots.noteAsked(slot, true);
    const outcome = await this.#acquireSlot({ ...call, once: true }, slot);
    this.#slots.noteAsked(slot, false);
    return outcome;
  }

  async #acquireSlot(call: AcquireCall, slot: number): Promise<Lease | AcquireFailure> {
    const outcome = await this.#acquire(call, [slotKey(this.key, slot)]);
    return outcome instanceof Lease ? outcome : ofSlot(outcome, slot);
  }

  /** Acquires one lock on these names. Never rejects. */
  async #acquire(call: AcquireCall, keys: readonly string[]): Promise<Lease | AcquireFailure> {
    try {
      const outcome = await this.#parts.shards.acquire({ ...call, keys, nodeKeys: this.#nodeKeys(keys) });
      return outcome instanceof Lease ? this.#permit(outcome) : outcome;
    } catch (error) {
      return { kind: "given-up", error };
    }
  }

  #permit(lease: Lease): Permit {
    const slots = lease.keys.flatMap((key) => slotIn(key)?.slot ?? []).filter((slot) => slot < this.permits);
    for (const slot of slots) this.#slots.noteLease(slot, lease);
    return Object.assign(lease, { slot: slots[0] ?? 0 });
  }

  #nodeKeys(keys: readonly string[]): string[] {
    return keys.map((key) => this.#parts.settings.keyPrefix + key);
  }

  /** The slots that most of the first q answers call free: a hint, since only an attempt decides whether a slot is free. */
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

  /**
   * The names of the slots. A call for all permits wants as many as a lock can have, since other processes may count more permits than this one. They
   * cannot take all permits where they count more than that.
   */
  #keys(count = this.permits): string[] {
    return Array.from({ length: count }, (_, slot) => slotKey(this.key, slot));
  }
}

/** No wait can change this failure. */
function isFinal(failure: AcquireFailure): boolean {
  return failure.kind !== "denied" || failure.denial.isLasting;
}

/** The reports of the nodes, with the number of the permit that they are about. */
function ofSlot(failure: AcquireFailure, slot: number): AcquireFailure {
  if (failure.kind !== "denied") return failure;
  const { denial } = failure;
  const named = (report: NodeReport): NodeReport =>
    report.reason === "held" ? { ...report, detail: `permit ${slot} ${report.detail}` } : report;
  return { ...failure, denial: { ...denial, reports: () => denial.reports().map(named) } };
}
