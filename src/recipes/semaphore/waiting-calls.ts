/**
 * Local calls waiting for a permit. While any call waits, the process queues with an ordinary acquire (a bid) for a sample of the
 * slots, and for each that it releases. Each attempt of a bid locks on the terms of the oldest call that no other attempt is under way for.
 */
import { controlOf } from "../../lease/lease-control.ts";
import { type AcquireCall, type Agent, LOCK_TERMS, type LockTerms } from "../../locker/call.ts";
import type { AcquireFailure } from "../../waiting/failures.ts";
import { outside, SavedContext } from "../../support/callbacks.ts";
import type { Instant } from "../../clock/clock.ts";
import { type Latch, latchUntil, sleep } from "../../clock/latch.ts";
import { OpenCalls } from "../../clock/open-calls.ts";
import { LockerClosedError, QueueFullError } from "../../errors.ts";
import { Lease } from "../../lease/lease.ts";
import type { LockerParts } from "../../locker/environment.ts";
import type { Slots } from "./slots.ts";

/** Each bid costs the nodes a few requests per second. */
const SAMPLE_SIZE = 16;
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
  /** How many attempts are under way on its terms. */
  attempts: number;
  readonly latch: Latch;
  outcome: Lease | AcquireFailure | undefined;
}

export class WaitingCalls {
  readonly #context: WaitingCallsContext;
  readonly #waiters = new Set<Waiter>();
  readonly #bids = new Map<number, AbortController>();
  /** Whether the bids were made for leases that a thread renews, which no attempt can change. */
  #areInThread = false;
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
    const waiter: Waiter = { call, context, latch, isServed: false, attempts: 0, outcome: undefined };
    this.#waiters.add(waiter);
    this.#updateBids();
    outside(() => void this.#scan());
    await latch.settled;
    this.#waiters.delete(waiter);
    const { outcome } = waiter;
    const isUnwanted = closing.aborted || call.signal?.aborted === true;
    if (isUnwanted && outcome instanceof Lease) this.#serve(outcome, waiter);
    this.#updateBids();
    if (!isUnwanted) return outcome;
    return { kind: "given-up", error: closing.aborted ? new LockerClosedError() : call.signal?.reason };
  }

  /** Call just before this process gives a slot up, so that it is handed over. */
  bidOn(slot: number): void {
    const [first] = this.#waiters;
    if (first === undefined || this.#isPaused || this.#bids.has(slot)) return;
    // A bid may serve any waiter, so it must not inherit one call's async context.
    void this.#unsettledBids.during(outside(() => this.#bidFor(slot, first)));
  }

  #updateBids(): void {
    const [first] = this.#waiters;
    if (first?.call.inThread !== this.#areInThread) this.#cancelBids();
    if (first === undefined || this.#isPaused) return;
    this.#areInThread = first.call.inThread;
    const { slots, entropy } = this.#context;
    const { permits } = slots;
    const wanted = Math.min(permits, SAMPLE_SIZE);
    if (this.#bids.size >= wanted) return;
    const from = permits <= SAMPLE_SIZE ? 0 : Math.floor(entropy.random() * permits);
    for (let step = 0; step < permits && this.#bids.size < wanted; step++)
      this.bidOn((from + step) % permits);
  }

  async #bidFor(slot: number, first: Waiter): Promise<void> {
    const { acquire, clock } = this.#context;
    const bid = new AbortController();
    const { signal } = bid;
    this.#bids.set(slot, bid);
    let [meant, isUnderWay] = [first, false];
    const endAttempt = (): void => {
      if (isUnderWay) meant.attempts--;
      isUnderWay = false;
    };
    const agent: Agent = {
      nextTerms: () => {
        endAttempt();
        meant =
          this.#oldest((each) => each.attempts === 0 && each.call.inThread === first.call.inThread) ?? meant;
        meant.attempts++;
        isUnderWay = true;
        return termsOf(meant.call);
      },
      onDenied: endAttempt,
      inCallerContext: (emit) => {
        const next = this.#takerOf(
          meant,
          this.#oldest(({ isServed }) => !isServed),
        );
        if (next === undefined) return emit();
        next.isServed = true;
        next.context.runInAsyncScope(emit);
      },
    };
    const wait = { began: clock.coarseNow(), waitMs: Infinity, isBounded: true, retry: undefined };
    const outcome = await acquire({ ...first.call, ...wait, signal, agent }, slot);
    endAttempt();
    if (this.#bids.get(slot) === bid) this.#bids.delete(slot);
    const isQueueFull = "error" in outcome && outcome.error instanceof QueueFullError;
    // The locker's queue is full, but the bids already in it are enough.
    if (isQueueFull && !signal.aborted && this.#bids.size > 0) return;
    if (outcome instanceof Lease || !signal.aborted) this.#serve(outcome, meant);
    this.#updateBids();
  }

  #oldest(isWanted: (waiter: Waiter) => boolean = () => true): Waiter | undefined {
    for (const each of this.#waiters) if (isWanted(each)) return each;
    return undefined;
  }

  /** The call that gets a lease on the terms of `meant`: the oldest, if they suit it. */
  #takerOf(meant: Waiter, oldest: Waiter | undefined): Waiter | undefined {
    if (LOCK_TERMS.every((term) => oldest?.call[term] === meant.call[term])) return oldest;
    return this.#waiters.has(meant) ? meant : undefined;
  }

  /** Finds free slots that have no bid. */
  async #scan(): Promise<void> {
    const { slots, clock, closing, entropy, freeSlots } = this.#context;
    if (this.#isScanning || slots.permits <= SAMPLE_SIZE) return;
    this.#isScanning = true;
    while (!this.isEmpty && !closing.aborted) {
      await sleep(clock, SCAN_MS * (0.5 + entropy.random()), [closing]);
      const free = this.isEmpty ? [] : await freeSlots();
      for (const slot of free.slice(0, this.#waiters.size)) this.bidOn(slot);
    }
    this.#isScanning = false;
  }

  #cancelBids(): void {
    for (const bid of this.#bids.values()) bid.abort(NOT_WANTED);
    this.#bids.clear();
  }

  /** Passes a lease or a final failure on. Releases a lease that no call can use. */
  #serve(outcome: Lease | AcquireFailure, meant: Waiter): void {
    const isLease = outcome instanceof Lease;
    const taker = isLease ? this.#takerOf(meant, this.#oldest()) : this.#oldest();
    if (taker === undefined) {
      if (isLease) void controlOf(outcome).release("unused");
      return;
    }
    this.#waiters.delete(taker);
    taker.outcome = outcome;
    taker.latch.settle();
  }
}

function termsOf(call: AcquireCall): LockTerms {
  return Object.fromEntries(LOCK_TERMS.map((term) => [term, call[term]])) as LockTerms;
}
