/**
 * The table of `memory` mode. It loses its locks only together with their holders, and its clock never jumps.
 * Kernel: one holder and rising fences depend on this file in memory mode.
 */
import { nextMicrotask } from "../clock/clock.ts";
import { processMicros } from "../clock/machine-time.ts";
import { ConfigError } from "../errors.ts";
import { shown } from "../support/text.ts";
import type { Grant, Order, Place, Refusal, Release, Request } from "../table/calls.ts";
import { READERS } from "../table/names.ts";
import { type Entry, keySnapshotOf, leftMs, type Snapshot } from "../table/snapshot.ts";

/** The shortest interval between sweeps. It grows with the number of keys, so the cost of a request is constant. */
const SWEEP_EVERY_REQUESTS = 10_000;
const INCARNATION = {
  name: "memory",
  firstMark: 0,
  dateUs: 0,
  isUsed: true,
  process: "",
  past: "new",
  lineage: "",
  evicted: "",
  names: {},
  beganUs: 0,
} as const;

type Held = { -readonly [Name in keyof Entry]: Entry[Name] };

interface Waiting extends Place {
  readonly wantsToWrite: boolean;
  readonly isWatcher: boolean;
  /** Until when the key is reserved for it (W2). */
  reservedUs?: number;
}

export class Memory {
  readonly #nowUs: () => number;
  /** By key, then by holder. */
  readonly #locks = new Map<string, Map<string, Held>>();
  /** By key, then by waiter, in the order of their arrival. */
  readonly #lines = new Map<string, Map<string, Waiting>>();
  readonly #notes = new Map<string, { readonly text: string; readonly endsUs: number }>();
  readonly #listeners = new Map<string, (key: string) => void>();
  #mark = 0;
  #untilSweep = SWEEP_EVERY_REQUESTS;

  /** `nowUs` must never go back. */
  constructor(nowUs: () => number) {
    this.#nowUs = nowUs;
  }

  take(request: Request, waiter: string): Grant | Refusal {
    const { kind, keys, shape, place } = request;
    const nowUs = this.#nowUs();
    if (--this.#untilSweep === 0) this.#sweep(nowUs);
    for (const [index, key] of keys.entries()) {
      const refusal = this.#refusalOf(request, key, shape[index] === "s", waiter, nowUs);
      if (refusal === undefined) continue;
      if (place !== undefined)
        this.#join(key, waiter, { ...place, wantsToWrite: shape[index] === "x", isWatcher: false });
      return { ...refusal, nowUs, key: index };
    }
    const mark = this.#mark;
    const fence = kind === "lock" ? (this.#mark = Math.max(nowUs, mark + 1)) : request.fence;
    let waiters = 0;
    for (const [index, key] of keys.entries())
      waiters += this.#grant({ ...request, fence }, key, shape[index] === "s", waiter, nowUs);
    return { server: 0, incarnation: INCARNATION, nowUs, mark, born: 0, waiters };
  }

  /** Returns how many other clients wait for the key. */
  #grant(
    { kind, holder, keeper, fence, ttlMs }: Request,
    key: string,
    isShared: boolean,
    waiter: string,
    nowUs: number,
  ): number {
    const fresh = {
      holder,
      keeper,
      isShared,
      born: 0,
      firstUs: nowUs,
      endsUs: 0,
      reliedUs: 0,
      bound: fence,
      fence,
    };
    const entry = this.#locks.getOrInsertComputed(key, () => new Map()).getOrInsert(holder, fresh);
    entry.endsUs = Math.max(kind === "keep" ? 0 : entry.endsUs, nowUs + ttlMs * 1_000);
    [entry.keeper, entry.reliedUs] = [keeper, kind === "keep" ? 0 : entry.endsUs];
    entry.isShared ||= isShared;
    if (kind === "lock") this.#leave(key, waiter);
    else if (kind === "keep" || entry.isShared) this.#wake(key);
    return [...(this.#lines.get(key) ?? [])].filter(([name, each]) => name !== waiter && !each.isWatcher)
      .length;
  }

  /** Returns whether a waiter has heard. */
  give({ keys, holder, keeper, from, wakes }: Release): boolean {
    const own = keys.filter((key) =>
      [keeper, from].includes(this.#locks.get(key)?.get(holder)?.keeper ?? ""),
    );
    for (const key of own) this.#remove(key, holder);
    return wakes && own.filter((key) => !this.#locks.has(key) && this.#wake(key)).length > 0;
  }

  order(order: Order, waiter: string): void {
    switch (order.op) {
      case "note":
        return void this.#notes.set(order.key, {
          text: order.text,
          endsUs: this.#nowUs() + order.ttlMs * 1_000,
        });
      case "queue":
        if (order.place !== undefined)
          return this.#join(order.key, `${waiter} watches`, {
            ...order.place,
            wantsToWrite: false,
            isWatcher: true,
          });
        this.#leave(order.key, waiter);
        return void this.#wake(order.key);
      case "revoke":
        for (const key of order.keys) {
          this.#notes.delete(key);
          this.#remove(key, order.holder);
          this.#wake(key);
        }
        return;
      case "disown":
        return; // No adoption fails here after its grant.
    }
  }

  read(keys: readonly string[]): Snapshot {
    const nowUs = this.#nowUs();
    const snapshotOf = (key: string) => {
      const note = this.#notes.get(key);
      const plain = { holder: note && note.endsUs >= nowUs ? note.text : undefined, remainingMs: 0 };
      const line = [...(this.#lines.get(key) ?? [])].filter(([, each]) => !each.isWatcher);
      const entries = [...(this.#locks.get(key)?.values() ?? [])].map((entry) => ({ ...entry }));
      return keySnapshotOf(
        entries,
        plain,
        line.map(([waiter, { owner, sinceUs }]) => ({ waiter, owner, sinceUs })),
        nowUs,
      );
    };
    return { nowUs, mark: this.#mark, head: INCARNATION, keys: keys.map(snapshotOf) };
  }

  keys(): string[] {
    return [...this.#locks.keys()];
  }

  /** Without `heard`, it stops. */
  listen(waiter: string, heard?: (key: string) => void): void {
    if (heard === undefined) this.#listeners.delete(waiter);
    else this.#listeners.set(waiter, heard);
  }

  #refusalOf(
    request: Request,
    key: string,
    isShared: boolean,
    waiter: string,
    nowUs: number,
  ): Omit<Refusal, "nowUs"> | undefined {
    const own = this.#locks.get(key)?.get(request.holder);
    if (own !== undefined && own.endsUs >= nowUs)
      return [request.keeper, request.from].includes(own.keeper) ? undefined : { reason: "kept" };
    if (request.kind !== "lock") return { reason: "missing" };
    const other = this.#firstLiving(key, nowUs);
    const earlier = this.#earlierWaiters(key, waiter, request.place);
    if (other === undefined) return reservationIn(earlier, nowUs);
    if (isShared && other.isShared && !earlier.some(({ wantsToWrite }) => wantsToWrite)) return undefined;
    return {
      reason: "held",
      holder: other.isShared ? READERS : other.holder,
      remainingMs: leftMs(other, nowUs),
    };
  }

  /** Removes the ended entries before it. */
  #firstLiving(key: string, nowUs: number): Entry | undefined {
    for (const entry of this.#locks.get(key)?.values() ?? []) {
      if (entry.endsUs >= nowUs) return entry;
      this.#remove(key, entry.holder);
    }
    return undefined;
  }

  #earlierWaiters(key: string, waiter: string, place: Place | undefined): Waiting[] {
    return [...(this.#lines.get(key) ?? [])].flatMap(([name, each]) =>
      name !== waiter && this.#listeners.has(name) && each.sinceUs < (place?.sinceUs ?? Infinity) ? each : [],
    );
  }

  #remove(key: string, holder: string): void {
    const entries = this.#locks.get(key);
    if (entries?.delete(holder) === true && entries.size === 0) this.#locks.delete(key);
  }

  #join(key: string, name: string, waiting: Waiting): void {
    this.#lines.getOrInsertComputed(key, () => new Map()).set(name, waiting);
  }

  #leave(key: string, name: string): void {
    const line = this.#lines.get(key);
    if (line?.delete(name) === true && line.size === 0) this.#lines.delete(key);
  }

  /** Every waiter hears, oldest first, so that one asks first. Those that are refused keep their places. */
  #wake(key: string): boolean {
    const line = [...(this.#lines.get(key) ?? [])].sort(([, one], [, other]) => one.sinceUs - other.sinceUs);
    const [, first] = line.find(([name]) => this.#listeners.has(name)) ?? [];
    if (first !== undefined) first.reservedUs = this.#nowUs() + first.claimMs * 1_000;
    for (const [name, { isWatcher }] of line) {
      const heard = this.#listeners.get(name.replace(/ watches$/, ""));
      if (heard === undefined || isWatcher) this.#leave(key, name);
      if (heard !== undefined) nextMicrotask(() => heard(key));
    }
    return this.#lines.has(key);
  }

  #sweep(nowUs: number): void {
    for (const [key, entries] of this.#locks)
      for (const { holder, endsUs } of entries.values()) if (endsUs < nowUs) this.#remove(key, holder);
    for (const [key, { endsUs }] of this.#notes) if (endsUs < nowUs) this.#notes.delete(key);
    for (const key of this.#lines.keys()) if (!this.#locks.has(key)) this.#wake(key);
    this.#untilSweep = Math.max(SWEEP_EVERY_REQUESTS, this.#locks.size + this.#notes.size);
  }
}

function reservationIn(line: readonly Waiting[], nowUs: number): Omit<Refusal, "nowUs"> | undefined {
  const { owner, reservedUs = 0 } = line.find((each) => (each.reservedUs ?? 0) > nowUs) ?? {};
  return owner === undefined
    ? undefined
    : { reason: "reserved", holder: owner, remainingMs: Math.ceil((reservedUs - nowUs) / 1_000) };
}

/** Lockers and memory may come from different copies of the package. Increase it when `Memory`, its requests or its answers change. */
const VERSION = 2;
const REGISTRY = Symbol.for("holdfast.memory");

/** All copies of the package in a thread must share one, or their locks would not exclude each other. */
export function sharedMemory(): Memory {
  const global = globalThis as { [REGISTRY]?: { readonly version: number; readonly memory: Memory } };
  const { version, memory } = (global[REGISTRY] ??= { version: VERSION, memory: new Memory(processMicros) });
  if (version === VERSION) return memory;
  throw new ConfigError(
    `mode: another version of holdfast in this process already holds locks in memory (format ${shown(version)}, here ${VERSION}), ` +
      "and the two would not exclude each other; load one version of holdfast",
  );
}
