/**
 * What a node stores for a lock: its holder, record, readers and line, each until Redis deletes it (rules N9, N10, E3, R1, R2, J1 to J4). Part of
 * node-state.ts, which decides about requests.
 */
import { assert } from "../assert.ts";
import type { AcquireRequest, ExtendRequest, NodeSnapshot, Waiter } from "./lock-node.ts";
import { type KeyState, keyStateOf, type LockRecord } from "./lock-record.ts";
import { Readers, READERS } from "./readers.ts";
import { LINE_TTL_MS, WaitingLine } from "./waiting-lines.ts";

/** For how long keys stay. */
export interface KeptTerms {
  readonly fenceTtlMs: number;
  /**
   * N10: how long Redis keeps a lock beyond its end, in ms: a clock of the node that leaps ahead by less, and is set right, ends no lock. 0
   * where clients of other libraries use the same keys, since they wait until Redis deletes a lock.
   */
  readonly lingerMs: number;
}

type Bid = Pick<AcquireRequest, "holder" | "proposal" | "ttlMs">;

interface Expiring<T> {
  readonly value: T;
  /** When Redis deletes the entry: as soon as its clock, in whole ms, has gone past this. */
  readonly expiresMs: number;
}

/** The key of a lock at one time of its node: without whatever has expired by then. */
export class StoredKey {
  readonly name: string;
  readonly #nowUs: number;
  #lock: Expiring<string> | undefined;
  #record: Expiring<LockRecord> | undefined;
  #readers: Expiring<Readers> | undefined;
  #line: Expiring<WaitingLine> | undefined;

  constructor(name: string, nowUs: number, earlier?: StoredKey) {
    this.name = name;
    this.#nowUs = nowUs;
    if (earlier === undefined) return;
    this.#lock = this.#living(earlier.#lock);
    this.#record = this.#living(earlier.#record);
    this.#readers = this.#living(earlier.#readers);
    this.#line = this.#living(earlier.#line);
  }

  get #nowMs(): number {
    return Math.floor(this.#nowUs / 1_000);
  }

  #living<T>(entry: Expiring<T> | undefined): Expiring<T> | undefined {
    return entry !== undefined && entry.expiresMs >= this.#nowMs ? entry : undefined;
  }

  copy(): StoredKey {
    const copy = new StoredKey(this.name, this.#nowUs, this);
    const [readers, line] = [this.#readers, this.#line];
    copy.#readers = readers && { ...readers, value: readers.value.copy() };
    copy.#line = line && { ...line, value: new WaitingLine(line.value) };
    return copy;
  }

  /** How many entries Redis stores for it. */
  get size(): number {
    const entries = [this.#lock, this.#record, this.#readers, this.#line];
    return entries.filter((entry) => entry !== undefined).length;
  }

  /** The value of the lock key, as Redis has it. */
  get value(): string | undefined {
    return this.#lock?.value;
  }

  /** N10 */
  get state(): KeyState {
    const pttlMs = (this.#lock?.expiresMs ?? 0) - this.#nowMs;
    return keyStateOf(this.value, pttlMs, this.#record?.value, this.#nowMs);
  }

  get snapshot(): NodeSnapshot["keys"][number] {
    const { state, fence } = this;
    if (state.holder !== READERS) return { ...state, fence };
    return { ...state, fence, readers: this.readers?.living(this.#nowMs) ?? [] };
  }

  get fence(): number {
    return this.#record?.value.fence ?? 0;
  }

  get readers(): Readers | undefined {
    return this.#readers?.value;
  }

  get line(): WaitingLine | undefined {
    return this.#line?.value;
  }

  /** N4: the fence, or the end of a lock that has ended by its record, and that nobody has released. */
  get bound(): number {
    const hasEnded = this.value !== undefined && this.state.holder === undefined;
    return Math.max(this.fence, hasEnded ? (this.#record?.value.lock?.untilMs ?? 0) * 1_000 : 0);
  }

  /** J2: the largest fence of a writer, as far as the node can tell it from those of readers. */
  get boundOfReaders(): number {
    if (!this.#isReadersRecord || this.readers === undefined) return this.bound;
    return Math.min(this.readers.bound, this.fence);
  }

  /** Whether the record names the holder: clients of other libraries write no record. */
  get isRecorded(): boolean {
    return this.value !== undefined && this.#record?.value.lock?.holder === this.value;
  }

  /** Whether readers were the last to have the key. */
  get #isReadersRecord(): boolean {
    return this.#record?.value.lock?.holder === READERS;
  }

  /** Whether the holder is one of the readers that have the key now. */
  hasReader(holder: string): boolean {
    return this.state.holder === READERS && this.readers?.has(holder, this.#nowMs) === true;
  }

  /** Whether the lock, ended or not, is that of the holder, or one that the holder shares. */
  isOf(holder: string, isShared: boolean): boolean {
    if (this.value !== READERS) return this.value === holder;
    return isShared && this.readers?.has(holder) === true;
  }

  /** Gives the lock key this value, which no record names. */
  setValue(value: string, ttlMs: number): void {
    this.#lock = { value, expiresMs: this.#nowMs + ttlMs };
  }

  /** N9 */
  give({ holder, proposal, ttlMs }: Bid, { fenceTtlMs, lingerMs }: KeptTerms): void {
    const untilMs = this.#nowMs + ttlMs;
    const record = { fence: proposal, lock: { holder, untilMs } };
    this.#record = { value: record, expiresMs: untilMs + fenceTtlMs };
    this.#lock = { value: holder, expiresMs: untilMs + lingerMs };
  }

  /** J3: a reader joins the readers of the key, or is the first of new ones. */
  letIn({ holder, proposal, ttlMs }: Bid, terms: KeptTerms): void {
    const readers = this.#readersWith(this.boundOfReaders);
    readers.forgetEnded(this.#nowMs - terms.lingerMs);
    readers.keep(holder, this.#nowMs + ttlMs);
    this.#writeReaders(readers, Math.max(this.fence, proposal), terms);
  }

  /** E3: an extension that arrives late does not shorten what a later one has promised. A lock of another library ends by Redis's expiry (N10). */
  prolong(ttlMs: number, { lingerMs, fenceTtlMs }: KeptTerms): void {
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

  /** E3 for a reader. A holder that had the key for itself becomes its first reader (J6): answers whether it did. */
  prolongReader({ holder, ttlMs }: Pick<ExtendRequest, "holder" | "ttlMs">, terms: KeptTerms): boolean {
    const wasWriter = this.value !== READERS;
    const record = this.#record?.value.lock;
    const readers = this.#readersWith(this.fence);
    if (wasWriter && record?.holder === holder) readers.keep(holder, record.untilMs);
    readers.keep(holder, this.#nowMs + ttlMs);
    this.#writeReaders(readers, this.fence, terms);
    return wasWriter;
  }

  /**
   * R1; a shared key is free when its last reader has left (J3). Ended readers stay, since the clock by which they have ended may be wrong (N10).
   * Answers whether the key is free now.
   */
  letGo(holder: string, terms: KeptTerms): boolean {
    const readers = this.value === READERS ? this.readers : undefined;
    readers?.remove(holder);
    if (readers?.lastEndMs === undefined) this.free();
    else this.#writeReaders(readers, this.fence, terms);
    return this.state.holder === undefined;
  }

  free(): void {
    this.#lock = undefined;
  }

  /** R2, J4. `reader`: the holder, where it shared the key. False where something had to be written, and was not. */
  entomb(tombstone: number, reader: string | undefined, isWritten: boolean, terms: KeptTerms): boolean {
    if (this.fence < tombstone) {
      if (!isWritten) return false;
      this.#raiseFence(tombstone, terms);
    }
    const { readers } = this;
    // Otherwise the fence is the bound for the next reader, and is the tombstone.
    if (reader === undefined || readers === undefined || !this.#isReadersRecord) return true;
    if (tombstone <= readers.bound || readers.isOver(reader)) return true;
    if (isWritten) readers.noteOver(reader, tombstone, this.fence, this.#nowUs);
    return isWritten;
  }

  /** The record goes on to name a lock that somebody else has or had, for as long as Redis keeps this lock (N10). */
  #raiseFence(fence: number, { fenceTtlMs }: KeptTerms): void {
    const recorded = this.#record?.value.lock;
    const lock = recorded?.holder === this.value ? recorded : undefined;
    const usedUntilMs = Math.max(this.#nowMs, lock?.untilMs ?? 0);
    const expiresMs = Math.max(usedUntilMs + fenceTtlMs, (lock && this.#lock?.expiresMs) ?? 0);
    this.#record = { value: { fence, lock }, expiresMs };
  }

  /** Q1: see `WaitingLine.join`. */
  join(waiter: Waiter, isReader: boolean): number | undefined {
    const line = this.line ?? new WaitingLine();
    const ahead = line.join(waiter, isReader);
    if (ahead !== undefined) this.#line = { value: line, expiresMs: this.#nowMs + LINE_TTL_MS };
    return ahead;
  }

  /** Q5 */
  keepLine(): void {
    this.#line &&= { ...this.#line, expiresMs: this.#nowMs + LINE_TTL_MS };
  }

  /** N11. Answers with the fence of the record that is forgotten; 0 where the key has none that the floor covers. */
  forgetSpent(floor: number): number {
    const { fence } = this;
    if (fence > floor || this.value !== undefined || this.#isReadersRecord) return 0;
    this.#record = undefined;
    return fence;
  }

  /** The readers of the key; new ones have this bound, and forget those who had the key before somebody else. */
  #readersWith(bound: number): Readers {
    const readers = this.readers ?? new Readers(bound);
    if (!this.#isReadersRecord) readers.setBound(bound);
    if (this.value !== READERS) readers.forgetEnded(Infinity);
    return readers;
  }

  /** J3: the record names the readers together, and ends with the last of them. */
  #writeReaders(readers: Readers, fence: number, { fenceTtlMs, lingerMs }: KeptTerms): void {
    const untilMs = readers.lastEndMs;
    assert(untilMs !== undefined, "a shared key has no readers");
    const lockExpiresMs = Math.max(untilMs + lingerMs, this.#nowMs + 1);
    // The last reader that is left may have died long ago, and the fence may be of one that leaves now.
    const expiresMs = Math.max(lockExpiresMs, Math.max(untilMs, this.#nowMs) + fenceTtlMs);
    this.#readers = { value: readers, expiresMs };
    this.#record = { value: { fence, lock: { holder: READERS, untilMs } }, expiresMs };
    this.#lock = { value: READERS, expiresMs: lockExpiresMs };
  }
}
