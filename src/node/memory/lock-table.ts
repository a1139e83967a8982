/**
 * The locks of memory mode. Its requests arrive once and in order, its clock never steps, and its data ends with its holders. So it needs
 * none of a server's incarnations, tombstones and claims.
 * Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file in memory mode (spec/audit.md).
 */
import { isReservation } from "../format/claims.ts";
import { KEPT_FOR_WRITER_MS } from "../format/queue.ts";
import { isShared, READERS } from "../format/readers.ts";
import type {
  AcquireRequest,
  ExtendRequest,
  Granted,
  NodeSnapshot,
  Refusal,
  ReleaseRequest,
  Request,
  StayRequest,
  Vote,
} from "../lock-node.ts";

/** Returns whether the waiter listens. Without a key, it only checks. */
export type Notify = (waiter: string, key?: string) => boolean;

type Outcome = Refusal | Pick<Granted, "woke" | "waiting">;
type Bid = Omit<AcquireRequest, "op"> & { readonly from?: string };
type Place = readonly [waiter: string, sinceUs: number, isReader: boolean];

class Key {
  readonly name: string;
  /** The last ms of each holder: one writer, any number of readers, or the waiter for which the key is reserved (J7). */
  readonly ends = new Map<string, number>();
  isShared = false;
  fence = 0;
  /** A reader's proposal need only exceed this (J2). */
  writerFence = 0;
  /** The oldest first. */
  queue: Place[] = [];

  constructor(name: string) {
    this.name = name;
  }

  get holder(): string | undefined {
    const [first] = this.ends.keys();
    return first !== undefined && this.isShared ? READERS : first;
  }

  remainingMs(nowMs: number): number {
    return [...this.ends.values()].reduce((most, endMs) => Math.max(most, endMs - nowMs), 0);
  }

  /** Returns the waiter's rank (Q1). */
  join(place: Place): number {
    this.leave(place[0]);
    const rank = this.queue.filter(([, sinceUs]) => sinceUs <= place[1]).length;
    this.queue.splice(rank, 0, place);
    return rank;
  }

  leave(waiter: string): boolean {
    const { length } = this.queue;
    this.queue = this.queue.filter(([id]) => id !== waiter);
    return this.queue.length < length;
  }
}

export class LockTable {
  readonly #keys = new Map<string, Key>();
  readonly #notify: Notify;
  /** Stands in for the fences that `sweep` has dropped (N4). */
  #floor: number;
  #nowMs = 0;

  constructor(notify: Notify, floor = 0) {
    this.#floor = floor;
    this.#notify = notify;
  }

  get size(): number {
    return this.#keys.size;
  }

  apply(request: Request, nowUs: number): Vote {
    const keys = this.#load(request.keys, nowUs);
    for (const key of keys) this.#keys.set(key.name, key);
    const outcome = this.#decide(request, keys);
    return "reason" in outcome
      ? { kind: "refused", nowUs, ...outcome }
      : { kind: "granted", nowUs, ...outcome };
  }

  inspect(names: readonly string[], nowUs: number): NodeSnapshot {
    return { nowUs, keys: this.#load(names, nowUs).map((key) => this.#snapshotOf(key)), marker: undefined };
  }

  list(nowUs: number): { name: string; snapshot: NodeSnapshot["keys"][number]; queue: [string, number][] }[] {
    return this.#load([...this.#keys.keys()], nowUs).map((key) => ({
      name: key.name,
      snapshot: this.#snapshotOf(key),
      queue: key.queue.map(([waiter, sinceUs]) => [waiter, sinceUs]),
    }));
  }

  /** Drops the oldest unused keys beyond `unusedMax`. */
  sweep(nowUs: number, unusedMax: number): void {
    const unused = this.#load([...this.#keys.keys()], nowUs).filter(
      ({ holder, queue }) => holder === undefined && !queue.some(([waiter]) => this.#notify(waiter)),
    );
    for (const { name, fence } of unused.slice(0, -unusedMax)) {
      this.#floor = Math.max(this.#floor, fence);
      this.#keys.delete(name);
    }
  }

  /** The keys without the holders that have ended. */
  #load(names: readonly string[], nowUs: number): Key[] {
    this.#nowMs = Math.floor(nowUs / 1_000);
    return names.map((name) => {
      const key = this.#keys.get(name) ?? new Key(name);
      for (const [holder, endMs] of key.ends) if (endMs < this.#nowMs) key.ends.delete(holder);
      return key;
    });
  }

  #snapshotOf(key: Key): NodeSnapshot["keys"][number] {
    const { holder, fence } = key;
    if (holder === undefined || isReservation(holder)) return { holder: undefined, remainingMs: 0, fence };
    const readers = [...key.ends].map(([reader, endMs]) => ({
      holder: reader,
      remainingMs: endMs - this.#nowMs,
    }));
    return { holder, remainingMs: key.remainingMs(this.#nowMs), fence, ...(key.isShared && { readers }) };
  }

  #decide(request: Request, keys: readonly Key[]): Outcome {
    if (request.op === "release") return wokeAny(keys.map((key) => this.#release(key, request)));
    if (request.op === "leave") return wokeAny(keys.map((key) => this.#leave(key, request.waiter)));
    if (request.op === "stay") return keys.map((key) => stay(key, request))[0] ?? {};
    return request.op === "extend" ? this.#extend(keys, request) : this.#acquire(keys, request);
  }

  #acquire(keys: readonly Key[], request: Bid): Outcome {
    const { holder, proposal, waiter, shared } = request;
    // A holder's value is unique to its attempt, so this is a duplicate (N5).
    if (keys.every((key) => key.ends.has(holder))) return {};
    const boundOf = (key: Key) => (isShared(shared, key.name) ? key.writerFence : key.fence);
    const fence = keys.reduce((most, key) => Math.max(most, boundOf(key)), this.#floor);
    // One held key refuses the whole request (N6).
    const held = keys.find((key) => !this.#isOpen(key, request));
    if (held !== undefined) {
      const ahead = waiter && held.join([waiter.id, waiter.sinceUs, isShared(shared, held.name)]);
      if (waiter?.leavesOthers)
        for (const key of keys.filter((each) => each !== held)) this.#leave(key, waiter.id);
      const remainingMs = held.remainingMs(this.#nowMs);
      return {
        reason: "held",
        key: keys.indexOf(held),
        holder: held.holder ?? "",
        remainingMs,
        fence,
        ahead,
      };
    }
    if (proposal <= fence) return { reason: "stale", fence }; // Fences must grow (N7).
    for (const key of keys) this.#grant(key, request);
    return {};
  }

  #isOpen(key: Key, { from, waiter, shared, isTopUp }: Bid): boolean {
    const { holder } = key;
    // A handover replaces its own lock, and a waiter takes its own reservation (X1, J7).
    if (holder === undefined || holder === from || holder === waiter?.id) return true;
    if (!key.isShared || !isShared(shared, key.name)) return false;
    // A reader joins other readers, unless a writer waits ahead of it (J1, J5).
    const isAhead = ([id, sinceUs, isReader]: Place) =>
      !isReader && id !== waiter?.id && sinceUs < (waiter?.sinceUs ?? Infinity) && this.#notify(id);
    return isTopUp === true || !key.queue.some(isAhead);
  }

  #grant(key: Key, { holder, proposal, ttlMs, waiter, shared }: Bid): void {
    if (key.holder !== READERS) key.ends.clear();
    key.ends.set(holder, this.#nowMs + ttlMs);
    key.isShared = isShared(shared, key.name);
    key.fence = Math.max(key.fence, proposal);
    if (!key.isShared) key.writerFence = proposal;
    if (waiter !== undefined) key.leave(waiter.id); // Q2
  }

  #extend(keys: readonly Key[], { holder, ttlMs, shared }: ExtendRequest): Outcome {
    // An extension never recreates a lock (E1, E2).
    const missing = keys.find((key) => !owns(key, holder, shared));
    if (missing !== undefined)
      return { reason: "missing", key: keys.indexOf(missing), holder: missing.holder };
    for (const key of keys) {
      key.ends.set(holder, Math.max(key.ends.get(holder) ?? 0, this.#nowMs + ttlMs)); // E3
      if (key.isShared || !isShared(shared, key.name)) continue;
      // After a downgrade, waiting readers may join (J6).
      key.isShared = true;
      this.#wake(key);
    }
    const waiting = keys.reduce((most, { queue }) => Math.max(most, queue.length), 0); // Q7
    return waiting === 0 ? {} : { waiting };
  }

  /** Returns whether it notified a waiter (R1, Q3). */
  #release(key: Key, { holder, shared, wakes }: ReleaseRequest): boolean {
    if (!owns(key, holder, shared)) return false;
    key.ends.delete(holder);
    const woken = wakes && key.holder === undefined ? this.#wake(key) : undefined;
    // After readers, the key is kept for the notified writer, or new readers could keep overtaking it (J7).
    if (key.isShared && woken?.[2] === false) {
      key.isShared = false;
      key.ends.set(woken[0], this.#nowMs + KEPT_FOR_WRITER_MS);
    }
    return woken !== undefined;
  }

  /** A waiter that is no longer queued may have been notified, and passes that on (Q4). A writer that leaves unblocks readers (J5). */
  #leave(key: Key, waiter: string): boolean {
    key.ends.delete(waiter);
    const wasQueued = key.leave(waiter);
    return key.holder === (wasQueued ? READERS : undefined) && this.#wake(key) !== undefined;
  }

  /** Notifies the first waiter that listens, or all readers at the front, and returns the last of them. A held key wakes no writer (Q3, J5). */
  #wake(key: Key): Place | undefined {
    let woken: Place | undefined;
    for (let [next] = key.queue; next !== undefined; [next] = key.queue) {
      if (!next[2] && (woken !== undefined || key.holder !== undefined)) break;
      key.queue.shift();
      if (!this.#notify(next[0], key.name)) continue;
      woken = next;
      if (!next[2]) break;
    }
    return woken;
  }
}

function owns(key: Key, holder: string, shared: AcquireRequest["shared"]): boolean {
  return key.ends.has(holder) && (!key.isShared || isShared(shared, key.name));
}

/** Whether the waiter is queued behind another holder, in case its notice was lost (Q5). */
function stay(key: Key, { waiter, sinceUs }: StayRequest): Outcome {
  const { holder } = key;
  const missing = { reason: "missing", key: 0, holder } as const;
  if (holder === undefined || holder === waiter) return missing;
  if (key.queue.some(([id]) => id === waiter)) return {};
  if (sinceUs === undefined) return missing;
  key.join([waiter, sinceUs, false]);
  return {};
}

function wokeAny(woke: readonly boolean[]): Outcome {
  return woke.includes(true) ? { woke: true } : {};
}
