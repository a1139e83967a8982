/**
 * When to ask a node for its oldest records, and how many it may keep (N11). The node lists them itself, so any client sweeps for all. No
 * grant rests on this file: FORGET checks each key, and raises the floor.
 */
import type { Clock, Instant } from "../../clock/clock.ts";
import { within } from "../../clock/latch.ts";
import { LIST_SUFFIX } from "../../node/key-names.ts";
import type { AcquireRequest } from "../../node/lock-node.ts";
import type { ForgetRequest } from "../../node/format/terms.ts";
import {
  decodeSpent,
  DUE_KEYS_MAX,
  type DueEntries,
  type Entry,
  forgetCall,
  spentCall,
} from "../../node/wire/upkeep-codec.ts";
import type { Connection } from "../../redis/connection.ts";
import { troubleOf } from "../../redis/trouble.ts";
import type { NodeTerms } from "../guard/node-guard.ts";
import { FORGET, runScript, SPENT } from "../scripts/node-scripts.ts";
import type { ServerMemory } from "../server-memory.ts";

/** While there is room, a clock that steps back by less than this blocks only the keys used meanwhile. */
export const FORGET_AFTER_MS = 3_600_000;
/** The same when room is short. A longer time would not fit the budget at 1,000 new keys a second. */
const KEPT_IF_SHORT_MS = 10_000;
/** On a small or filling server. A floor that is closer to the clock would refuse requests that are merely slow (N7). */
const KEPT_MS_MIN = 1_000;
/** A key is due later than the floor could cover it, by this part. Otherwise each sweep of a busy server would change the marker. */
const FLOOR_STEP = 1 / 10;
const PERIOD_MS_MAX = 60_000;
/** A locker sweeps whenever it may have added this part of the budget, so 16 lockers in step exceed it by a quarter at most. */
const STEP = 1 / 64;
/** The keys of one FORGET, which keeps its server busy for about a ms. */
const KEYS_PER_CALL = 200;
export const CLOSE_MS_MAX = 250;
/** What Redis 7 needs for a key with an expiry, or for an entry of the list, besides its name and the holder. */
const ENTRY_BYTES = 150;
/** What Redis 7 needs for a hash slot's marker, and for its list of records while that is empty. */
const SLOT_BYTES = 700;
/** Until the locker has asked for a key of its own. */
const USUAL_KEY_BYTES = 700;

type Limits = Readonly<Record<"keysMax" | "keysPerList" | "keptUs" | "keptIfShortUs" | "floorLagUs", number>>;

export type Asked = Pick<AcquireRequest, "keys" | "holder" | "shared">;

/** The sweeps of a server that has one list. slot-records.ts has those of a cluster's primary. */
export class SpentRecords {
  readonly #memory: ServerMemory;
  readonly #sweeper: Sweeper;
  readonly #markerKey: string;
  readonly #clock: Clock;
  readonly #keptMs: number;
  #sweptAt: Instant = -Infinity;
  /** The last sweep that followed requests of this locker. */
  #addedAt: Instant = -Infinity;
  #isShort = false;
  #sweeping: Promise<void> | undefined;

  constructor(connection: Connection, memory: ServerMemory, terms: NodeTerms, clock: Clock) {
    this.#memory = memory;
    this.#sweeper = new Sweeper(connection, memory, terms, clock);
    this.#markerKey = terms.ownKeys.marker;
    this.#clock = clock;
    this.#keptMs = this.#sweeper.keptMs;
  }

  /** Whether the check-ups must go on without a call: the keys of a burst are not due before it has ended. */
  get needsCheckUps(): boolean {
    return this.#isShort && this.#sweptAt < this.#addedAt + PERIOD_MS_MAX;
  }

  /** Call before the request is sent. A process may exit on its first reply, and by then its first sweep has written FORGET. */
  note(request: Asked): void {
    if (this.#sweeper.add(request)) this.#sweep();
  }

  /** Called at each check-up. */
  collect(): void {
    const { hasAdded, wasCrowded } = this.#sweeper;
    // The check-ups of a quiet locker are rare, so the last turn may come long after its keys are due.
    const isWatched = hasAdded || this.#sweptAt < this.#addedAt + this.#keptMs + 2 * this.#periodMs;
    const isUnchecked = this.#memory.mayExceedBudget && (hasAdded || !wasCrowded);
    const isDue = isWatched && (isUnchecked || this.#clock.coarseNow() - this.#sweptAt >= this.#periodMs);
    if (isDue || this.#isShort || this.#memory.isFull) this.#sweep();
  }

  async close(): Promise<void> {
    if (this.#sweeper.hasAdded || this.#isShort) this.#sweep();
    if (this.#sweeping !== undefined) await within(this.#clock, CLOSE_MS_MAX, this.#sweeping);
  }

  get #periodMs(): number {
    return Math.min(PERIOD_MS_MAX, this.#keptMs);
  }

  #sweep(): void {
    if (this.#keptMs === Infinity || this.#sweeping !== undefined) return;
    const hasAdded = this.#sweeper.takeAdded();
    this.#sweptAt = this.#clock.coarseNow();
    if (hasAdded) this.#addedAt = this.#sweptAt;
    this.#sweeping = this.#sweeper
      .forgetDue(this.#markerKey, hasAdded)
      .then((isShort) => void (this.#isShort = isShort))
      .catch(() => {}) // The keys stay listed for the next sweep.
      .finally(() => (this.#sweeping = undefined));
  }
}

/** Counts what a locker adds to a server, and sweeps one list at a time. */
export class Sweeper {
  /** Infinity if this locker sweeps nothing. */
  readonly keptMs: number;
  /** Whether the server may have exceeded the budget at the last sweep. */
  wasCrowded = false;
  readonly #connection: Connection;
  readonly #memory: ServerMemory;
  readonly #terms: NodeTerms;
  readonly #clock: Clock;
  /** What this locker has asked for since its last sweep. */
  #added = { keys: 0, bytes: 0 };
  #keyBytes = USUAL_KEY_BYTES;

  constructor(connection: Connection, memory: ServerMemory, terms: NodeTerms, clock: Clock) {
    this.#connection = connection;
    this.#memory = memory;
    this.#terms = terms;
    this.#clock = clock;
    this.keptMs = terms.safety.access === "writer" ? (terms.forgetAfterMs ?? Infinity) : Infinity;
  }

  get hasAdded(): boolean {
    return this.#added.keys > 0;
  }

  /** Returns whether a sweep is due now. */
  add({ keys, holder, shared }: Asked): boolean {
    // The most that a key can leave: its entry in the list, its record, an expired lock, and its readers.
    const entries = shared === undefined ? 3 : 4;
    const bytes = entries * (ENTRY_BYTES + this.#connection.keyPrefix.length) + 2 * Buffer.byteLength(holder);
    for (const key of keys) this.#added.bytes += bytes + entries * Buffer.byteLength(key);
    this.#added.keys += keys.length;
    const isFirst = this.#memory.mayExceedBudget && !this.wasCrowded;
    return isFirst || this.#added.bytes >= STEP * this.#memory.budget;
  }

  /** Call with each sweep. Returns whether keys were added since the last one. */
  takeAdded(): boolean {
    const { keys, bytes } = this.#added;
    this.wasCrowded = this.#memory.mayExceedBudget;
    this.#added = { keys: 0, bytes: 0 };
    if (keys > 0) this.#keyBytes = bytes / keys;
    return keys > 0;
  }

  /** Sweeps the list of the node with this marker. Resolves with whether it was short of room. */
  async forgetDue(markerKey: string, hasAdded: boolean): Promise<boolean> {
    for (;;) {
      const request = { tauUs: this.tauUs(), ...this.limits() };
      const due = decodeSpent(
        await runScript(this.#connection, SPENT, spentCall(request, markerKey + LIST_SUFFIX)),
      );
      const { entries, isShort } = due;
      const floor = Math.min(overshoot(due, request.tauUs), request.tauUs - request.floorLagUs);
      const counts = await Promise.all(
        partsOf(entries).map((part) => this.#forget(markerKey, part, { floor, isShort })),
      );
      const isLast = entries.reduce((sum, { keys }) => sum + keys.length, 0) < DUE_KEYS_MAX;
      // Held leases are listed too, and a locker that adds no key needn't walk through them all.
      if (isLast || (!hasAdded && counts.every((count) => count === 0))) return isShort;
    }
  }

  tauUs(): number {
    return this.#terms.nodeTime.estimateUs(this.#clock.now());
  }

  limits(): Limits {
    const { budget, mayExceedBudget, isHalfFull, databases } = this.#memory;
    // No script sees the lists of other databases or hash slots, so they are limited once they may be too much together.
    const slots = mayExceedBudget ? (this.#connection.slotsOfServer?.count ?? 0) : 0;
    const lists = mayExceedBudget ? Math.max(slots, databases) : 1;
    const keysOfServer = Math.max(0, budget - slots * SLOT_BYTES) / this.#keyBytes;
    // The time in which 1,000 keys a second take half of the room. They may all be in one list, so several lists share only the other half.
    const fittingMs = isHalfFull ? 0 : Math.min(keysOfServer / 2, KEPT_IF_SHORT_MS, this.keptMs / 2);
    const keptIfShortMs = Math.max(fittingMs, KEPT_MS_MIN, 2 * this.#terms.safety.clockWindowMs);
    return {
      keysMax: Math.floor(lists === 1 ? keysOfServer : keysOfServer / 2 / lists),
      keysPerList: keysOfServer / lists,
      keptUs: 1_000 * Math.max(this.keptMs, Math.ceil(keptIfShortMs)),
      keptIfShortUs: 1_000 * Math.ceil((1 + FLOOR_STEP) * keptIfShortMs),
      floorLagUs: 1_000 * Math.ceil(keptIfShortMs),
    };
  }

  /** ACL users with different key patterns share the list, and one forbidden key fails a whole call. An entry has the keys of one user. */
  async #forget(
    markerKey: string,
    entries: readonly Entry[],
    terms: Omit<ForgetRequest, "keys">,
  ): Promise<unknown> {
    const run = (some: readonly Entry[]) => {
      const request = { ...terms, entries: some, keys: some.flatMap(({ keys }) => keys) };
      return runScript(this.#connection, FORGET, forgetCall(request, markerKey));
    };
    try {
      return await run(entries);
    } catch (error) {
      // The entries stay listed.
      if (troubleOf(error).cause !== "no-permission") return 0;
      return Promise.any(entries.map((entry) => run([entry]))).catch(() => 0);
    }
  }
}

/** The entries for each FORGET. */
function partsOf(entries: readonly Entry[]): Entry[][] {
  const parts: Entry[][] = [];
  let count = Infinity;
  for (const entry of entries) {
    if (count >= KEYS_PER_CALL) {
      parts.push([]);
      count = 0;
    }
    parts.at(-1)?.push(entry);
    count += entry.keys.length;
  }
  return parts;
}

/** A floor beyond the due keys, so that the marker changes rarely: each change takes every client off the fast path once. */
function overshoot({ atUs }: DueEntries, tauUs: number): number {
  return atUs + Math.min(1_000 * PERIOD_MS_MAX, Math.floor((tauUs - atUs) / 2));
}
