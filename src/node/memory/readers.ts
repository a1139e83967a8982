/**
 * The readers of a shared key, each with its own end (J1 to J6). lua/readers.lua has the same rules.
 * Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file in memory mode (spec/audit.md).
 */
import { RELEASED_KEPT_US, RELEASED_MAX } from "../format/readers.ts";

export class Readers {
  /** In ms of node time. */
  #ends = new Map<string, number>();
  /** The largest proposal of each released reader (J4). */
  #released = new Map<string, number>();
  /** A reader's proposal must exceed this, which covers the fences of all earlier writers (J2). */
  bound: number;

  constructor(bound: number) {
    this.bound = bound;
  }

  copy(): Readers {
    const copy = new Readers(this.bound);
    copy.#ends = new Map(this.#ends);
    copy.#released = new Map(this.#released);
    return copy;
  }

  get lastEndMs(): number | undefined {
    return this.#ends.size === 0 ? undefined : Math.max(...this.#ends.values());
  }

  setBound(bound: number): void {
    for (const [holder, proposal] of this.#released) if (proposal < bound) this.#released.delete(holder);
    this.bound = bound;
  }

  forgetEnded(beforeMs: number): void {
    for (const [holder, endMs] of this.#ends) if (endMs < beforeMs) this.#ends.delete(holder);
  }

  /** Without `nowMs`, includes readers that have ended. */
  has(holder: string, nowMs: number = 0): boolean {
    return (this.#ends.get(holder) ?? -Infinity) >= nowMs;
  }

  isReleased(holder: string): boolean {
    return this.#released.has(holder);
  }

  /** Adds or extends a reader; never shortens it (E3). */
  keep(holder: string, endMs: number): void {
    this.#ends.set(holder, Math.max(this.#ends.get(holder) ?? 0, endMs));
    this.#released.delete(holder);
  }

  remove(holder: string): void {
    this.#ends.delete(holder);
  }

  /** Remembers a released reader, so that its late acquire is refused (J4). The key's `fence` covers every proposal noted here. */
  noteReleased(holder: string, proposal: number, fence: number, nowUs: number): void {
    this.#ends.delete(holder);
    this.#released.set(holder, proposal);
    if (this.bound < nowUs - 2 * RELEASED_KEPT_US) this.setBound(Math.min(nowUs - RELEASED_KEPT_US, fence));
    if (this.#released.size <= RELEASED_MAX) return;
    const latestFirst = [...this.#released.values()].sort((one, other) => other - one);
    this.setBound(latestFirst[RELEASED_MAX / 2] ?? this.bound);
  }

  /** In the order of a Redis sorted set. */
  unexpired(nowMs: number): readonly { readonly holder: string; readonly remainingMs: number }[] {
    return [...this.#ends]
      .filter(([, endMs]) => endMs >= nowMs)
      .sort(([one, first], [other, second]) => first - second || (one < other ? -1 : 1))
      .map(([holder, endMs]) => ({ holder, remainingMs: endMs - nowMs }));
  }
}
