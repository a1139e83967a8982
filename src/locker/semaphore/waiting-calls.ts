/**
 * Local calls waiting for a permit. While any call waits, the process queues for each slot with an ordinary acquire (a bid). Whichever slot
 * is granted first goes to the oldest call.
 */
import type { AcquireCall } from "../../acquire/call.ts";
import { latchUntil } from "../../acquire/deadline.ts";
import type { AcquireFailure } from "../../acquire/failures.ts";
import { outside, SavedContext } from "../../support/callbacks.ts";
import type { Instant } from "../../clock/clock.ts";
import { type Latch, sleep } from "../../clock/latch.ts";
import { OpenCalls } from "../../clock/open-calls.ts";
import { LockerClosedError, QueueFullError } from "../../errors.ts";
import { controlOf, Lease } from "../../lease/lease.ts";
import type { LockerParts } from "../environment.ts";
import { rotated, type Slots } from "./slots.ts";

/** Limits bids for slots that other processes hold: each costs the nodes a few requests per second. */
export const FOREIGN_SLOTS_MAX = 16;
/** The mean interval between scans of the remaining slots. */
const SCAN_MS = 500;
/** Without a reason, every abort would build an error with a stack trace. */
const NOT_WANTED = "no call waits for this slot any more";

interface WaitingCallsContext extends LockerParts {
  readonly slots: Slots;
  /** Never rejects. */
  readonly acquire: (call: AcquireCall, slot: number) => Promise<Lease | AcquireFailure>;
  readonly deadlineOf: (call: AcquireCall) => Instant;
  readonly freeSlots: () => Promise<readonly number[]>;
}

interface Waiter {
  readonly call: AcquireCall;
  readonly context: SavedContext;
  /** A granted slot is on its way to this call. */
  isServed: boolean;
  readonly latch: Latch;
  outcome: Lease | AcquireFailure | undefined;
}

export class WaitingCalls {
  readonly #context: WaitingCallsContext;
  readonly #waiters = new Set<Waiter>();
  readonly #bids = new Map<number, AbortController>();
  /** The call whose options the bids use. */
  #biddingFor: AcquireCall | undefined;
  /** Includes cancelled bids until they settle. */
  readonly #unsettledBids = new OpenCalls();
  #isPaused = false;
  #isScanning = false;

  constructor(context: WaitingCallsContext) {
    this.#context = context;
  }

  /** Suspends all bids while `work` runs. Waiting calls keep their places. */
  async paused<T>(work: () => Promise<T>): Promise<T> {
    this.#isPaused = true;
    this.#cancelBids();
    await this.#unsettledBids.allEnded();
    try {
      return await work();
    } finally {
      this.#isPaused = false;
      this.#updateBids();
    }
  }

  get isEmpty(): boolean {
    return this.#waiters.size === 0;
  }

  /** Resolves to undefined after `waitMs`. Never rejects. */
  async wait(call: AcquireCall): Promise<Lease | AcquireFailure | undefined> {
    const { clock, closing, deadlineOf, settings } = this.#context;
    if (this.#waiters.size >= settings.queueLengthMax)
      return { kind: "given-up", error: new QueueFullError(settings.queueLengthMax) };
    const latch = latchUntil(clock, () => deadlineOf(call), [call.signal, closing]);
    const context = new SavedContext("HOLDFAST_PERMIT");
    const waiter: Waiter = { call, context, latch, isServed: false, outcome: undefined };
    this.#waiters.add(waiter);
    this.#updateBids();
    outside(() => void this.#scan());
    await latch.settled;
    this.#waiters.delete(waiter);
    const { outcome } = waiter;
    const isUnwanted = closing.aborted || call.signal?.aborted === true;
    if (isUnwanted && outcome instanceof Lease) this.#serveOldestCall(outcome, call);
    this.#updateBids();
    if (!isUnwanted) return outcome;
    return { kind: "given-up", error: closing.aborted ? new LockerClosedError() : call.signal?.reason };
  }

  #updateBids(): void {
    const [first] = this.#waiters;
    if (first === undefined || !hasSameTerms(first.call, this.#biddingFor)) this.#cancelBids();
    if (first === undefined || this.#isPaused) return;
    this.#biddingFor = first.call;
    for (const slot of this.#slotsToBidOn()) if (!this.#bids.has(slot)) this.#startBid(slot, first.call);
  }

  #startBid(slot: number, wanted: AcquireCall): void {
    // A bid may serve any waiter, so it must not inherit one call's async context.
    void this.#unsettledBids.during(outside(() => this.#bidFor(slot, wanted)));
  }

  /** Slots held locally, which cost nothing to wait for, plus a sample of the others. */
  #slotsToBidOn(): readonly number[] {
    const { slots, entropy } = this.#context;
    const all = Array.from({ length: slots.permits }, (_, slot) => slot);
    if (slots.permits <= FOREIGN_SLOTS_MAX) return all;
    const own = all.filter((slot) => slots.isHeld(slot));
    const foreign = all.filter((slot) => !slots.isHeld(slot));
    const missing = FOREIGN_SLOTS_MAX - foreign.filter((slot) => this.#bids.has(slot)).length;
    const others = rotated(foreign, entropy.random()).filter((slot) => !this.#bids.has(slot));
    return [...own, ...others.slice(0, Math.max(0, missing))];
  }

  async #bidFor(slot: number, wanted: AcquireCall): Promise<void> {
    const { acquire, clock } = this.#context;
    const bid = new AbortController();
    this.#bids.set(slot, bid);
    const inCallerContext = (send: () => void): void => this.#emitInContextOfNextCall(send, wanted);
    const { signal } = bid;
    const call = {
      ...wanted,
      began: clock.coarseNow(),
      waitMs: Infinity,
      isBounded: true,
      signal,
      retry: undefined,
      inCallerContext,
    };
    const outcome = await acquire(call, slot);
    if (this.#bids.get(slot) === bid) this.#bids.delete(slot);
    const isQueueFull = "error" in outcome && outcome.error instanceof QueueFullError;
    // The locker's queue is full, but the bids already in it are enough.
    if (isQueueFull && !signal.aborted && this.#bids.size > 0) return;
    if (outcome instanceof Lease || !signal.aborted) this.#serveOldestCall(outcome, wanted);
    this.#updateBids();
  }

  /** Emits `acquired` in the async context of the call that will get the slot. */
  #emitInContextOfNextCall(send: () => void, wanted: AcquireCall): void {
    const next = [...this.#waiters].find(({ isServed }) => !isServed);
    if (next === undefined || !hasSameTerms(next.call, wanted)) return send();
    next.isServed = true;
    next.context.runInAsyncScope(send);
  }

  /** Finds free slots that have no bid. */
  async #scan(): Promise<void> {
    const { slots, clock, closing, entropy, freeSlots } = this.#context;
    if (this.#isScanning || slots.permits <= FOREIGN_SLOTS_MAX) return;
    this.#isScanning = true;
    while (!this.isEmpty && !closing.aborted) {
      await sleep(clock, SCAN_MS * (0.5 + entropy.random()), [closing]);
      const free = this.isEmpty ? [] : await freeSlots();
      const [first] = this.#waiters;
      if (first === undefined) break;
      if (this.#isPaused) continue;
      for (const slot of free.slice(0, this.#waiters.size))
        if (!this.#bids.has(slot)) this.#startBid(slot, this.#biddingFor ?? first.call);
    }
    this.#isScanning = false;
  }

  #cancelBids(): void {
    for (const bid of this.#bids.values()) bid.abort(NOT_WANTED);
    this.#bids.clear();
    this.#biddingFor = undefined;
  }

  /** Passes a lease or a final failure to the oldest call. Releases a lease that this call cannot use. */
  #serveOldestCall(outcome: Lease | AcquireFailure, wanted: AcquireCall): void {
    const [first] = this.#waiters;
    const isLease = outcome instanceof Lease;
    if (first === undefined || (isLease && !hasSameTerms(first.call, wanted))) {
      if (isLease) void controlOf(outcome).release("unused");
      return;
    }
    this.#waiters.delete(first);
    first.outcome = outcome;
    first.latch.settle();
  }
}

/** Whether a lease acquired for one call also suits the other. */
function hasSameTerms(one: AcquireCall, other: AcquireCall | undefined): boolean {
  return (
    one === other ||
    (one.owner === other?.owner &&
      one.note === other.note &&
      one.ttlMs === other.ttlMs &&
      one.lockDelayMs === other.lockDelayMs &&
      one.minValidityMs === other.minValidityMs &&
      one.autoExtend === other.autoExtend &&
      one.mayBeDropped === other.mayBeDropped &&
      one.maxBlockMs === other.maxBlockMs &&
      one.maxHoldMs === other.maxHoldMs &&
      one.holdAtLeastMs === other.holdAtLeastMs)
  );
}
