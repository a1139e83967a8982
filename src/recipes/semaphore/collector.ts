/**
 * Locks several slots at once. Under load they are rarely free together, so a waiting call collects them one by one, then swaps them for a
 * single lock, and starts over if another client wins the swap. The gate admits one collector at a time: two would deadlock.
 *
 * The limit on permits depends on none of this. The caller gets only the single lock, which the nodes grant for all its slots or for
 * none.
 */
import { type AcquireCall, isSingleTry, tryOf } from "../../locker/call.ts";
import { type AcquireFailure, isByRivals, isFinal } from "../../waiting/failures.ts";
import { Latch } from "../../clock/latch.ts";
import { Lease } from "../../lease/lease.ts";
import { gateKey, slotKey } from "../../table/names.ts";
import type { Instant } from "../../clock/clock.ts";
import { KEYS_MAX } from "../../options/call-options.ts";
import type { LockerParts } from "../../locker/environment.ts";
import { rotated, type Slots, slotsOf } from "./slots.ts";
import type { WaitingCalls } from "./waiting-calls.ts";

type Outcome = Lease | AcquireFailure;

interface CollectorContext extends LockerParts {
  readonly key: string;
  readonly slots: Slots;
  readonly waiting: WaitingCalls;
  /** Never rejects. */
  readonly acquire: (call: AcquireCall, keys: readonly string[]) => Promise<Outcome>;
  readonly deadlineOf: (call: AcquireCall) => Instant;
  readonly freeSlots: () => Promise<readonly number[]>;
}

/**
 * Collects slots and swaps them, once. `wait` is the call that acquires the temporary leases, and `stop` aborts it.
 * Resolves to undefined if another round is needed.
 */
type Round = (wait: AcquireCall, stop: () => void) => Promise<Outcome | undefined>;

/** How often a single try reads the slots and asks for free ones. More would keep `tryAcquire` waiting under contention. */
const READS_MAX = 3;
/** The reason with which a round stops its own acquires. */
const COLLECTING_STOPPED = "the call no longer collects slots";

export class Collector {
  readonly #context: CollectorContext;

  constructor(context: CollectorContext) {
    this.#context = context;
  }

  /** Takes every slot. */
  async takeAll(call: AcquireCall): Promise<Outcome> {
    const { acquire, settings, slots } = this.#context;
    const first = await this.#tryAll(call);
    if (first instanceof Lease || isSingleTry(call) || isFinal(first)) return first;
    // Slots beyond our own count are added only after they cause a denial.
    const wanted = new Set(this.#slotKeys(slots.permits));
    return this.#collectUnderGate(call, async (wait) => {
      const taken = await Promise.all([...wanted].map((slot) => acquire(wait, [slot])));
      const failure = taken.find((each) => !(each instanceof Lease));
      if (failure !== undefined) {
        await releaseAll(taken);
        return failure;
      }
      const outcome = await this.#swap(taken, () => this.#tryAll(call));
      const held = ("denial" in outcome && outcome.denial?.heldNodeKeys) || [];
      for (const slot of this.#slotKeys(KEYS_MAX))
        if (held.includes(settings.keyPrefix + slot)) wanted.add(slot);
      return this.#isLastRound(outcome, call) ? outcome : undefined;
    });
  }

  /** Takes any `count` slots. A call that may wait does not overtake this locker's waiting calls. */
  async take(call: AcquireCall, count: number): Promise<Outcome> {
    if (isSingleTry(call) || this.#context.waiting.isEmpty) {
      const first = await this.#tryFreeSlots(call, count);
      if (first instanceof Lease || isSingleTry(call) || isFinal(first)) return first;
    }
    return this.#collectUnderGate(call, async (wait, stop) => {
      const taken = await this.#collect(wait, count, stop);
      const failure = taken.find((each) => !(each instanceof Lease));
      if (failure !== undefined) {
        await releaseAll(taken);
        return failure;
      }
      // A slot is collected twice if its first lease was lost meanwhile.
      const slots = [...new Set(taken.flatMap((each) => (each instanceof Lease ? slotsOf(each.keys) : [])))];
      const outcome = await (slots.length === count
        ? this.#swap(taken, () => this.#trySlots(call, slots))
        : releaseAll(taken).then(() => this.#tryFreeSlots(call, count)));
      return this.#isLastRound(outcome, call) ? outcome : undefined;
    });
  }

  /** One lock on KEYS_MAX slots, since other processes may count more permits. Its fence is ordered against every permit's. */
  #tryAll(call: AcquireCall): Promise<Outcome> {
    return this.#context.acquire(tryOf(call), this.#slotKeys(KEYS_MAX));
  }

  /** Tries the most likely slots, then slots that appear free. */
  async #tryFreeSlots(call: AcquireCall, count: number): Promise<Outcome> {
    const { entropy, freeSlots, slots } = this.#context;
    let outcome = await this.#trySlots(call, slots.likeliest(count));
    for (let reads = 0; reads < READS_MAX && isByRivals(outcome); reads++) {
      const free = (await freeSlots()).filter((slot) => !slots.isInUse(slot));
      if (free.length < count) break;
      outcome = await this.#trySlots(call, rotated(free, entropy.random()).slice(0, count));
    }
    return outcome;
  }

  async #trySlots(call: AcquireCall, wanted: readonly number[]): Promise<Outcome> {
    const { acquire, key, slots } = this.#context;
    const keys = wanted.toSorted((a, b) => a - b).map((slot) => slotKey(key, slot));
    for (const slot of wanted) slots.requested.add(slot);
    const outcome = await acquire(tryOf(call), keys);
    for (const slot of wanted) slots.requested.delete(slot);
    return outcome;
  }

  /** Locks the free slots together, and waits for each missing one like a call for one permit. Returns too few if `waitMs` runs out. */
  async #collect(wait: AcquireCall, count: number, stop: () => void): Promise<Outcome[]> {
    const { freeSlots, waiting } = this.#context;
    const free = waiting.isEmpty ? (await freeSlots()).slice(0, count) : [];
    const first = free.length > 0 ? await this.#trySlots(wait, free) : undefined;
    const taken: Outcome[] = first instanceof Lease ? [first] : [];
    const waitForOne = async (): Promise<void> => {
      const outcome = await waiting.wait(wait);
      if (outcome === undefined) return;
      taken.push(outcome);
      if (!(outcome instanceof Lease)) stop();
    };
    const missing = first instanceof Lease ? count - free.length : count;
    await Promise.all(Array.from({ length: missing }, waitForOne));
    return taken;
  }

  #swap(taken: readonly Outcome[], tryTogether: () => Promise<Outcome>): Promise<Outcome> {
    // Bids are paused, because a released slot would otherwise be handed over to a local waiter.
    return this.#context.waiting.paused(async () => {
      // Sent together, so each node runs the acquire right after the releases.
      const releases = releaseAll(taken);
      const outcome = await tryTogether();
      // A release may wait for a slow node, which would use up the new lease's validity.
      if (outcome instanceof Lease) return outcome;
      await releases;
      // A release may have waited for an extension or for the limit, so that our own slots denied the acquire.
      const holders = new Set(taken.flatMap((each) => (each instanceof Lease ? each.holder : [])));
      const wasDeniedByOwnSlots =
        "denial" in outcome && outcome.denial?.reports().some(({ holder = "" }) => holders.has(holder));
      return wasDeniedByOwnSlots ? tryTogether() : outcome;
    });
  }

  /** Runs rounds while it holds the gate. If that lock is lost, another collector may have started, so this one releases its slots. */
  async #collectUnderGate(call: AcquireCall, round: Round): Promise<Outcome> {
    const { acquire, clock, key } = this.#context;
    const wait = { ...call, autoExtend: true, maxHoldMs: Infinity, holdAtLeastMs: 0, once: false };
    for (;;) {
      const gate = await acquire(wait, [gateKey(key)]);
      if (!(gate instanceof Lease)) return gate;
      const stop = new AbortController();
      const over = new Latch(clock, Infinity, [call.signal, gate.signal]);
      void over.settled.then(() =>
        stop.abort(call.signal?.aborted === true ? call.signal.reason : COLLECTING_STOPPED),
      );
      let outcome: Outcome | undefined;
      try {
        while (outcome === undefined)
          outcome = await round({ ...wait, signal: stop.signal }, () => over.settle());
      } finally {
        over.settle();
        void gate.release();
      }
      if (!("error" in outcome && outcome.error === COLLECTING_STOPPED)) return outcome;
    }
  }

  #isLastRound(outcome: Outcome, call: AcquireCall): boolean {
    const { clock, deadlineOf } = this.#context;
    return outcome instanceof Lease || isFinal(outcome) || clock.now() >= deadlineOf(call);
  }

  #slotKeys(count: number): string[] {
    return Array.from({ length: count }, (_, slot) => slotKey(this.#context.key, slot));
  }
}

function releaseAll(taken: readonly Outcome[]): Promise<unknown> {
  return Promise.all(taken.filter((each) => each instanceof Lease).map((lease) => lease.release()));
}
