/**
 * The four Redis keys of a lock, with their expiries: lock, record, readers and queue (N9, N10, E3, R1, R2, J1 to J4).
 * Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file in memory mode (spec/audit.md).
 */
import { assert } from "../../support/assert.ts";
import type { AcquireRequest, ExtendRequest, NodeSnapshot, Waiter } from "../lock-node.ts";
import { type Claimant, claimantIn, isReservation, type Reservation } from "../format/claims.ts";
import { type KeyState, keyStateOf, type LockRecord, OTHER_TYPE } from "../format/lock-record.ts";
import { FORGOTTEN_LEAD_US, type KeptTerms } from "../format/terms.ts";
import { Readers } from "./readers.ts";
import { READERS } from "../format/readers.ts";
import { QUEUE_TTL_MS } from "../format/queue.ts";
import { WaitQueue } from "./wait-queue.ts";

type NewLock = Pick<AcquireRequest, "holder" | "proposal" | "ttlMs">;

interface Expiring<T> {
  readonly value: T;
  /** The last ms in which the entry exists. */
  readonly expiresMs: number;
}

/** A lock's keys at one instant, without those that have expired. */
export class StoredKey {
  readonly name: string;
  readonly #nowUs: number;
  #lock: Expiring<string> | undefined;
  #record: Expiring<LockRecord> | undefined;
  #readers: Expiring<Readers> | undefined;
  #queue: Expiring<WaitQueue> | undefined;

  constructor(name: string, nowUs: number, earlier?: StoredKey) {
    this.name = name;
    this.#nowUs = nowUs;
    if (earlier === undefined) return;
    this.#lock = this.#unexpired(earlier.#lock);
    this.#record = this.#unexpired(earlier.#record);
    this.#readers = this.#unexpired(earlier.#readers);
    this.#queue = this.#unexpired(earlier.#queue);
  }

  get #nowMs(): number {
    return Math.floor(this.#nowUs / 1_000);
  }

  #unexpired<T>(entry: Expiring<T> | undefined): Expiring<T> | undefined {
    return entry !== undefined && entry.expiresMs >= this.#nowMs ? entry : undefined;
  }

  copy(): StoredKey {
    const copy = new StoredKey(this.name, this.#nowUs, this);
    const [readers, queue] = [this.#readers, this.#queue];
    copy.#readers = readers && { ...readers, value: readers.value.copy() };
    copy.#queue = queue && { ...queue, value: new WaitQueue(queue.value) };
    return copy;
  }

  get size(): number {
    const entries = [this.#lock, this.#record, this.#readers, this.#queue];
    return entries.filter((entry) => entry !== undefined).length;
  }

  /** The stored value, even if the lock has ended. */
  get value(): string | undefined {
    return this.#lock?.value;
  }

  /** Who holds the key now. A lock ends by its record, although Redis may keep its value longer (N10). */
  get state(): KeyState {
    const pttlMs = (this.#lock?.expiresMs ?? 0) - this.#nowMs;
    return keyStateOf(this.value, pttlMs, this.#record?.value, this.#nowMs);
  }

  get snapshot(): NodeSnapshot["keys"][number] {
    const { state, fence } = this;
    if (isReservation(this.value ?? "")) return { holder: undefined, remainingMs: 0, fence };
    if (state.holder !== READERS) return { ...state, fence };
    return { ...state, fence, readers: this.readers?.unexpired(this.#nowMs) ?? [] };
  }

  get fence(): number {
    return this.#record?.value.fence ?? 0;
  }

  get readers(): Readers | undefined {
    return this.#readers?.value;
  }

  get queue(): WaitQueue | undefined {
    return this.#queue?.value;
  }

  /** The fence, or the end of a lock that ended without a release (N4). */
  get bound(): number {
    const hasEnded = this.value !== undefined && this.state.holder === undefined;
    return Math.max(this.fence, hasEnded ? (this.#record?.value.lock?.untilMs ?? 0) * 1_000 : 0);
  }

  /** An upper bound on the fences of earlier writers (J2). */
  get boundOfReaders(): number {
    if (!this.#isReadersRecord || this.readers === undefined) return this.bound;
    return Math.min(this.readers.bound, this.fence);
  }

  /** False for locks of other libraries, which write no record. */
  get isRecorded(): boolean {
    return this.value !== undefined && this.#record?.value.lock?.holder === this.value;
  }

  /** The waiter for whose claim the key is reserved (Q9). */
  get claimant(): Claimant | undefined {
    return this.value === undefined || this.isRecorded ? undefined : claimantIn(this.value);
  }

  get #isReadersRecord(): boolean {
    return this.#record?.value.lock?.holder === READERS;
  }

  hasReader(holder: string): boolean {
    return this.state.holder === READERS && this.readers?.has(holder, this.#nowMs) === true;
  }

  /** Includes a lock that has ended. */
  belongsTo(holder: string, isShared: boolean): boolean {
    if (this.value !== READERS) return this.value === holder;
    return isShared && this.readers?.has(holder) === true;
  }

  /** Writes a lock without a record. */
  setValue(value: string, ttlMs: number): void {
    this.#lock = { value, expiresMs: this.#nowMs + ttlMs };
  }

  /** Reserves the key for a waiter (J7, Q9). That may replace readers that ended without a release, so their end becomes the fence (N4). */
  reserve({ value, ttlMs }: Reservation, terms: KeptTerms): void {
    if (this.fence < this.bound) this.#raiseFence(this.bound, terms);
    this.setValue(value, ttlMs);
  }

  /** Writes the lock, and a record with its end and the proposal as the new fence (N9). */
  grant({ holder, proposal, ttlMs }: NewLock, { fenceTtlMs, lingerMs }: KeptTerms): void {
    const untilMs = this.#nowMs + ttlMs;
    const record = { fence: proposal, lock: { holder, untilMs } };
    this.#record = { value: record, expiresMs: untilMs + fenceTtlMs };
    this.#lock = { value: holder, expiresMs: untilMs + lingerMs };
  }

  /** Each reader has its own end, so that the others' extensions don't keep a dead one alive (J3). */
  addReader({ holder, proposal, ttlMs }: NewLock, terms: KeptTerms): void {
    const readers = this.#readersWith(this.boundOfReaders);
    readers.forgetEnded(this.#nowMs - terms.lingerMs);
    readers.keep(holder, this.#nowMs + ttlMs);
    this.#writeReaders(readers, Math.max(this.fence, proposal), terms);
  }

  /** Never shortens a lock (E3). The lock of another library gets no record (N10). */
  extend(ttlMs: number, { lingerMs, fenceTtlMs }: KeptTerms): void {
    const [lock, record] = [this.#lock, this.#record?.value];
    if (lock === undefined) return;
    const untilMs = this.#nowMs + ttlMs;
    const isNamed = record?.lock?.holder === lock.value;
    const expiresMs = Math.max(lock.expiresMs, untilMs + (isNamed ? lingerMs : 0));
    this.#lock = { value: lock.value, expiresMs };
    if (!isNamed) return;
    const endsMs = Math.max(record.lock.untilMs, untilMs);
    const value = { ...record, lock: { ...record.lock, untilMs: endsMs } };
    this.#record = { value, expiresMs: Math.max(endsMs + fenceTtlMs, expiresMs) };
  }

  /** Never shortens the reader's lock (E3). Returns true if the holder was a writer, and is now downgraded (J6). */
  extendReader({ holder, ttlMs }: Pick<ExtendRequest, "holder" | "ttlMs">, terms: KeptTerms): boolean {
    const wasWriter = this.value !== READERS;
    const record = this.#record?.value.lock;
    const readers = this.#readersWith(this.fence);
    if (wasWriter && record?.holder === holder) readers.keep(holder, record.untilMs);
    readers.keep(holder, this.#nowMs + ttlMs);
    this.#writeReaders(readers, this.fence, terms);
    return wasWriter;
  }

  /** Removes this holder, and returns whether that freed the key (R1, J3). Ended readers stay, since the clock may be wrong (N10). */
  release(holder: string, terms: KeptTerms): boolean {
    const readers = this.value === READERS ? this.readers : undefined;
    readers?.remove(holder);
    if (readers?.lastEndMs === undefined) this.free();
    else this.#writeReaders(readers, this.fence, terms);
    return this.state.holder === undefined;
  }

  free(): void {
    this.#lock = undefined;
  }

  /** Makes the node refuse an acquire that arrives after its own release (R2, J4). Returns false if a needed write was rejected. */
  writeTombstone(
    tombstone: number,
    reader: string | undefined,
    isWritten: boolean,
    terms: KeptTerms,
  ): boolean {
    if (this.fence < tombstone) {
      if (!isWritten) return false;
      this.#raiseFence(tombstone, terms);
    }
    const { readers } = this;
    // Unless readers had the key last, the fence is the tombstone for readers, too.
    if (reader === undefined || readers === undefined || !this.#isReadersRecord) return true;
    if (tombstone <= readers.bound || readers.isReleased(reader)) return true;
    if (isWritten) readers.noteReleased(reader, tombstone, this.fence, this.#nowUs);
    return isWritten;
  }

  /** The record keeps naming another holder's lock, and outlives it (N10). */
  #raiseFence(fence: number, { fenceTtlMs }: KeptTerms): void {
    const recorded = this.#record?.value.lock;
    const lock = recorded?.holder === this.value ? recorded : undefined;
    const usedUntilMs = Math.max(this.#nowMs, lock?.untilMs ?? 0);
    const expiresMs = Math.max(usedUntilMs + fenceTtlMs, (lock && this.#lock?.expiresMs) ?? 0);
    this.#record = { value: { fence, lock }, expiresMs };
  }

  join(waiter: Pick<Waiter, "id" | "sinceUs">, isReader: boolean): number | undefined {
    const queue = this.queue ?? new WaitQueue();
    const ahead = queue.join(waiter, isReader);
    if (ahead !== undefined) this.#queue = { value: queue, expiresMs: this.#nowMs + QUEUE_TTL_MS };
    return ahead;
  }

  /** A queue expires unless a waiter checks on it (Q5). */
  renewQueue(): void {
    this.#queue &&= { ...this.#queue, expiresMs: this.#nowMs + QUEUE_TTL_MS };
  }

  /** The lowest floor that can stand in for this key (N11). None can for another library's lock, or a reservation. */
  get neededFloor(): number {
    if (this.value === undefined || this.value === OTHER_TYPE) return this.fence;
    const lock = this.#record?.value.lock;
    if (lock?.holder !== this.value) return Infinity;
    return Math.max(this.fence, lock.untilMs * 1_000 + FORGOTTEN_LEAD_US);
  }

  /** Deletes the record if the floor can replace it. Returns the floor that the deleted record needs, or 0 (N11). */
  forgetSpent(floor: number, isShort: boolean): number {
    const { neededFloor, isRecorded } = this;
    if (neededFloor > floor) return 0;
    if (!isShort && (isRecorded || this.#isReadersRecord)) return 0;
    if (isRecorded) this.free();
    this.#record = this.#readers = undefined;
    return neededFloor;
  }

  /** After a writer, resets the bound and drops earlier readers. */
  #readersWith(bound: number): Readers {
    const readers = this.readers ?? new Readers(bound);
    if (!this.#isReadersRecord) readers.setBound(bound);
    if (this.value !== READERS) readers.forgetEnded(Infinity);
    return readers;
  }

  /** The record ends with the last reader (J3). */
  #writeReaders(readers: Readers, fence: number, { fenceTtlMs, lingerMs }: KeptTerms): void {
    const untilMs = readers.lastEndMs;
    assert(untilMs !== undefined, "a shared key has no readers");
    const lockExpiresMs = Math.max(untilMs + lingerMs, this.#nowMs + 1);
    // The last end may be long past while the fence is recent.
    const expiresMs = Math.max(lockExpiresMs, Math.max(untilMs, this.#nowMs) + fenceTtlMs);
    this.#readers = { value: readers, expiresMs };
    this.#record = { value: { fence, lock: { holder: READERS, untilMs } }, expiresMs };
    this.#lock = { value: READERS, expiresMs: lockExpiresMs };
  }
}
