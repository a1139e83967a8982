/** What a locker knows of a server's memory: whether it is full, and how much of it records may take (N11). No grant rests on this file. */
import { evictsWhenFull, type ServerInfo } from "./guard/node-status.ts";
import type { Keyspace } from "./guard/server-info.ts";

/** About 25,000 keys. More would let clocks step back further without blocking a busy server's other keys. */
const BUDGET_BYTES = 16_000_000;
const BUDGET_OF_LIMIT = 1 / 4;
/** A server at its limit crosses it with every client buffer, and a state that flaps fires no alert. So INFO must show this much room. */
const ROOM_BYTES = 100_000;

export class ServerMemory {
  readings = 0;
  #isFull = false;
  #limit = Infinity;
  #databases = 1;
  #used: number | undefined;
  #hasRefusedSinceReading = false;

  /** Whether the server refuses new locks. */
  get isFull(): boolean {
    return this.#isFull;
  }

  get isHalfFull(): boolean {
    return this.#isFull || (this.#used ?? 0) > this.#limit / 2;
  }

  /** The bytes that ended locks may leave. */
  get budget(): number {
    return Math.min(BUDGET_BYTES, BUDGET_OF_LIMIT * this.#limit);
  }

  /** False if all of the server's data fits into the budget. */
  get mayExceedBudget(): boolean {
    return (this.#used ?? Infinity) > this.budget;
  }

  /** How many databases may have records. */
  get databases(): number {
    return this.#databases;
  }

  noteReading(server: ServerInfo & Keyspace): void {
    const { maxMemory, usedMemory } = server;
    this.#limit = maxMemory > 0 ? maxMemory : Infinity;
    this.#used = usedMemory;
    this.readings++;
    this.#databases = server.databases || 1;
    // A server that evicts lives at its limit, so only its refusals tell.
    if (usedMemory === undefined || evictsWhenFull(server)) this.#isFull &&= this.#hasRefusedSinceReading;
    else this.#isFull = usedMemory > this.#limit - (this.#isFull ? ROOM_BYTES : 0);
    this.#hasRefusedSinceReading = false;
  }

  /** The server has refused a lock for lack of memory, or granted one. Returns whether that is news. */
  noteAcquire(isRefused: boolean): boolean {
    const isNews = isRefused !== this.#isFull;
    this.#isFull = this.#hasRefusedSinceReading = isRefused;
    return isNews;
  }
}
