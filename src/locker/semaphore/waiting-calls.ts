/**
 * The calls of this process that wait for a permit, in the order of their arrival. While one waits, the process stands in line for each slot, as
 * any acquire of a lock does. The first slot that is granted goes to the call that waits longest, whichever slot that is.
 *
 * The queues of the single slots do the rest: the slot of a lease of this process is handed over in one round trip, and other processes get
 * their turns.
 */
import { AsyncResource } from "node:async_hooks";

import type { AcquireCall } from "../../acquire/call.ts";
import type { AcquireFailure } from "../../acquire/failures.ts";
import { outside } from "../../callbacks.ts";
import { Latch, sleep } from "../../clock/latch.ts";
import { OpenCalls } from "../../clock/open-calls.ts";
import { LockerClosedError, QueueFullError } from "../../errors.ts";
import { Lease } from "../../lease/lease.ts";
import type { LockerParts } from "../environment.ts";

/** How many slots that other processes use are waited for at a time: each costs the nodes a few requests a second. */
const FOREIGN_SLOTS_MAX = 16;
/** Where a semaphore has more slots, a waiting process looks at all of them about this often. */
const LOOK_MS = 500;

interface WaitingCallsContext extends LockerParts {
  readonly slots: Slots;
  /** Acquires one slot. Never rejects. */
  readonly acquire: (call: AcquireCall, slot: number) => Promise<Lease | AcquireFailure>;
  /** The slots that seem to be free. */
  readonly look: () => Promise<readonly number[]>;
}

/** Without a reason, each abort would make an error with its stack. */
const NOT_WANTED = "no call waits for this slot any more";

interface Waiter {
  readonly call: AcquireCall;
  /** The async context of the call. */
  readonly context: AsyncResource;
  /** A slot was granted that this call will get. */
  isServed: boolean;
  readonly latch: Latch;
  outcome: Lease | AcquireFailure | undefined;
}

export class WaitingCalls {
  readonly #context: WaitingCallsContext;
  readonly #waiters = new Set<Waiter>();
  /** By slot: the acquire that stands in line for it. */
  readonly #pursuits = new Map<number, AbortController>();
  /** The call whose options the pursuits have. */
  #pursuedFor: AcquireCall | undefined;
  /** The pursuits that have not ended, those that were given up included. */
  readonly #running = new OpenCalls();
  #isPaused = false;
  #isLooking = false;

  constructor(context: WaitingCallsContext) {
    this.#context = context;
  }

  /** Runs the work while no call stands in line for a slot. Calls that wait go on waiting. */
  async paused<T>(work: () => Promise<T>): Promise<T> {
    this.#isPaused = true;
    this.#giveUpPursuits();
    await this.#running.allEnded();
    try {
      return await work();
    } finally {
      this.#isPaused = false;
      this.#pursue();
    }
  }

  get isEmpty(): boolean {
    return this.#waiters.size === 0;
  }

  /** Waits for a permit. Answers with undefined when the time of the call is over. Never rejects. */
  async wait(call: AcquireCall): Promise<Lease | AcquireFailure | undefined> {
    const { clock, closing, settings } = this.#context;
    if (this.#waiters.size >= settings.queueLengthMax)
      return { kind: "given-up", error: new QueueFullError(settings.queueLengthMax) };
    const restMs = Math.max(0, call.began + call.waitMs - clock.coarseNow());
    const latch = new Latch(clock, restMs, [call.signal, closing]);
    const context = new AsyncResource("HOLDFAST_PERMIT");
    const waiter: Waiter = { call, context, latch, isServed: false, outcome: undefined };
    this.#waiters.add(waiter);
    this.#pursue();
    outside(() => void this.#lookAround());
    await latch.settled;
    this.#waiters.delete(waiter);
    const { outcome } = waiter;
    const isUnwanted = closing.aborted || call.signal?.aborted === true;
    if (isUnwanted && outcome instanceof Lease) this.#give(outcome, call);
    this.#pursue();
    if (!isUnwanted) return outcome;
    return { kind: "given-up", error: closing.aborted ? new LockerClosedError() : call.signal?.reason };
  }

  /** Stands in line for the slots while a call waits, and for none otherwise. */
  #pursue(): void {
    const [first] = this.#waiters;
    if (first === undefined || !hasSameTerms(first.call, this.#pursuedFor)) this.#giveUpPursuits();
    if (first === undefined || this.#isPaused) return;
    this.#pursuedFor = first.call;
    for (const slot of this.#wanted()) if (!this.#pursuits.has(slot)) this.#begin(slot, first.call);
  }

  #begin(slot: number, wanted: AcquireCall): void {
    // Any call may cause a pursuit for the others, and its slot may go to any of them.
    void this.#running.during(outside(() => this.#pursueSlot(slot, wanted)));
  }

  /** The slots of this process, whose releases cost nothing to wait for, and some slots of others. */
  #wanted(): readonly number[] {
    const { slots, entropy } = this.#context;
    const all = Array.from({ length: slots.permits }, (_, slot) => slot);
    if (slots.permits <= FOREIGN_SLOTS_MAX) return all;
    const own = all.filter((slot) => slots.isHeld(slot));
    const foreign = all.filter((slot) => !slots.isHeld(slot));
    const missing = FOREIGN_SLOTS_MAX - foreign.filter((slot) => this.#pursuits.has(slot)).length;
    const from = Math.floor(entropy.random() * foreign.length);
    const others = [...foreign.slice(from), ...foreign.slice(0, from)].filter(
      (slot) => !this.#pursuits.has(slot),
    );
    return [...own, ...others.slice(0, Math.max(0, missing))];
  }

  async #pursueSlot(slot: number, wanted: AcquireCall): Promise<void> {
    const { acquire, clock } = this.#context;
    const pursuit = new AbortController();
    this.#pursuits.set(slot, pursuit);
    const tell = (send: () => void): void => this.#tellNext(send, wanted);
    const [began, { signal }] = [clock.coarseNow(), pursuit];
    const call = { ...wanted, began, waitMs: Infinity, signal, retry: undefined, tell };
    const outcome = await acquire(call, slot);
    if (this.#pursuits.get(slot) === pursuit) this.#pursuits.delete(slot);
    const isQueueFull = "error" in outcome && outcome.error instanceof QueueFullError;
    // The locker's queue has no room for so many slots: those that are in line are enough.
    if (isQueueFull && !signal.aborted && this.#pursuits.size > 0) return;
    if (outcome instanceof Lease || !signal.aborted) this.#give(outcome, wanted);
    this.#pursue();
  }

  /** Sends the event of a slot that was granted in the context of the call that gets the slot. Slots are given in the order of their grants. */
  #tellNext(send: () => void, wanted: AcquireCall): void {
    const next = [...this.#waiters].find(({ isServed }) => !isServed);
    if (next === undefined || !hasSameTerms(next.call, wanted)) return send();
    next.isServed = true;
    next.context.runInAsyncScope(send);
  }

  /** Finds free slots among those that nobody stands in line for. */
  async #lookAround(): Promise<void> {
    const { slots, clock, closing, entropy, look } = this.#context;
    if (this.#isLooking || slots.permits <= FOREIGN_SLOTS_MAX) return;
    this.#isLooking = true;
    while (!this.isEmpty && !closing.aborted) {
      await sleep(clock, LOOK_MS * (0.5 + entropy.random()), [closing]);
      const free = this.isEmpty ? [] : await look();
      const [first] = this.#waiters;
      if (first === undefined) break;
      if (this.#isPaused) continue;
      for (const slot of free.slice(0, this.#waiters.size))
        if (!this.#pursuits.has(slot)) this.#begin(slot, this.#pursuedFor ?? first.call);
    }
    this.#isLooking = false;
  }

  #giveUpPursuits(): void {
    for (const pursuit of this.#pursuits.values()) pursuit.abort(NOT_WANTED);
    this.#pursuits.clear();
    this.#pursuedFor = undefined;
  }

  /**
   * Gives the first call its lease, or the failure after which no wait will bring it a permit. Gives the slot back where nobody waits, or the first call
   * wants a lease with other terms.
   */
  #give(outcome: Lease | AcquireFailure, wanted: AcquireCall): void {
    const [first] = this.#waiters;
    const isLease = outcome instanceof Lease;
    if (first === undefined || (isLease && !hasSameTerms(first.call, wanted))) {
      if (isLease) outcome.discard();
      return;
    }
    this.#waiters.delete(first);
    first.outcome = outcome;
    first.latch.settle();
  }
}

/** Whether a lease that was acquired for one call is what the other call asked for. */
function hasSameTerms(one: AcquireCall, other: AcquireCall | undefined): boolean {
  return (
    one === other ||
    (one.owner === other?.owner &&
      one.note === other.note &&
      one.ttlMs === other.ttlMs &&
      one.lockDelayMs === other.lockDelayMs &&
      one.minValidityMs === other.minValidityMs &&
      one.autoExtend === other.autoExtend &&
      one.maxHoldMs === other.maxHoldMs &&
      one.holdAtLeastMs === other.holdAtLeastMs)
  );
}

/**
 * The slots of one semaphore, as far as this process uses them. A call asks for the slot that this process used last, since that one is
 * probably free: an uncontended permit then costs one round trip. Never asks for a slot that another call of this process has.
 */
export class Slots {
  readonly #leases: (Lease | undefined)[];
  readonly #asked = new Set<number>();
  #last: number;

  /** `chance`: uniform in [0, 1), so that processes begin at different slots. */
  constructor(permits: number, chance: number) {
    this.#leases = Array.from({ length: permits }, () => undefined);
    this.#last = Math.floor(chance * permits);
  }

  get permits(): number {
    return this.#leases.length;
  }

  /** The slot to ask for first; undefined where this process uses all of them. */
  next(): number | undefined {
    for (let step = 0; step < this.permits; step++) {
      const slot = (this.#last + step) % this.permits;
      if (!this.isInUse(slot)) return slot;
    }
    return undefined;
  }

  /** Whether a call of this process has the slot, or asks for it. */
  isInUse(slot: number): boolean {
    return this.isHeld(slot) || this.#asked.has(slot);
  }

  /** Whether a lease of this process has the slot: its release hands the slot over. */
  isHeld(slot: number): boolean {
    const lease = this.#leases[slot];
    return lease !== undefined && !lease.isOver && lease.isHeld();
  }

  /** A call asks for the slot; `false` when it has its answer. */
  noteAsked(slot: number, isAsked: boolean): void {
    if (isAsked) this.#asked.add(slot);
    else this.#asked.delete(slot);
  }

  noteLease(slot: number, lease: Lease): void {
    this.#leases[slot] = lease;
    this.#last = slot;
  }
}
