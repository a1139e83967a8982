/** Limits wrong clocks to the f that S1 allows. A repaired clock counts for one more attempt, or that attempt could see more than f. */
import type { SimServer } from "./server.ts";

export class WrongClocks {
  readonly #atOnce: number;
  readonly #pauseMs: number;
  /** By server: until when its fault counts; Infinity while its clock is wrong. */
  readonly #countsUntil = new Map<SimServer, number>();

  /** `pauseMs`: how long a repaired clock still counts as wrong. */
  constructor(atOnce: number, pauseMs: number) {
    this.#atOnce = atOnce;
    this.#pauseMs = pauseMs;
  }

  /** Returns whether the clock of `server` may become wrong now, and counts it as wrong if so. */
  begin(server: SimServer, now: number): boolean {
    for (const [each, until] of this.#countsUntil) if (until <= now) this.#countsUntil.delete(each);
    if (this.#countsUntil.get(server) === Infinity) return false;
    if (!this.#countsUntil.has(server) && this.#countsUntil.size >= this.#atOnce) return false;
    this.#countsUntil.set(server, Infinity);
    return true;
  }

  isWrong(server: SimServer): boolean {
    return this.#countsUntil.get(server) === Infinity;
  }

  end(server: SimServer, now: number): void {
    if (this.isWrong(server)) this.#countsUntil.set(server, now + this.#pauseMs);
  }
}
