/** What the runner needs to know about the locks of a user's code, whose keys and TTLs no scenario tells. */
import { type HistoryEvent, OPEN_END, type Operation } from "../../history/history.ts";
import { isForeign } from "../wire/foreign-locks.ts";
import type { Journal } from "./journal.ts";

/** A lock outlasts its validity by the margins for drift and clocks: up to this share of it, and this time. */
const MARGIN = { share: 0.1, ms: 400 };

interface OpenLock {
  readonly client: string;
  readonly key: string | undefined;
  readonly ttlMs: number;
  readonly expiry: number;
}

export class LockWatch {
  /** The longest validity of a lease. */
  longestMs = 0;
  /** When a lock was last granted or extended, and last refused. */
  grantedAt: number = -Infinity;
  refusedAt: number = -Infinity;
  /** When every lock that was taken so far has expired, even if no release reached the servers. */
  lastExpiry = 0;
  /** The clients that have called for a lock. */
  readonly callers: Set<string> = new Set<string>();
  /** The locks that were not released, in the order of their grants. */
  readonly #open = new Map<Operation, OpenLock>();
  /** By key: the calls for locks other than holdfast's. */
  readonly #calls = new Map<string | undefined, number>();
  #hasLeases = false;

  /** A lock that is valid for longer than `validityMaxMs` is not waited for. */
  constructor(journal: Journal, validityMaxMs: number) {
    journal.listen((event) => {
      if (event.type === "acquiring") this.#called(event);
      else if (event.type === "not-acquired") this.refusedAt = Math.max(this.refusedAt, event.at);
      else if (event.type === "released" && event.outcome === "released") this.#open.delete(event.op);
      else if (event.type === "acquired" || event.type === "extended") this.#granted(event, validityMaxMs);
    });
  }

  #called({ client, op, keys: [key] }: HistoryEvent & { type: "acquiring" }): void {
    this.callers.add(client);
    if (isForeign(op)) this.#calls.set(key, (this.#calls.get(key) ?? 0) + 1);
  }

  #granted(event: HistoryEvent & { type: "acquired" | "extended" }, validityMaxMs: number): void {
    const { op, client, at, until } = event;
    // Beside holdfast's leases, other keys that were set with NX are no locks.
    if (isForeign(op) && this.#hasLeases) return;
    if (!isForeign(op) && !this.#hasLeases) {
      this.#open.clear();
      [this.#hasLeases, this.longestMs, this.lastExpiry] = [true, 0, 0];
    }
    this.grantedAt = Math.max(this.grantedAt, at);
    if (until > at + validityMaxMs || until > OPEN_END / 2) return;
    this.longestMs = Math.max(this.longestMs, until - at);
    const expiry = until + MARGIN.share * (until - at) + MARGIN.ms;
    this.lastExpiry = Math.max(this.lastExpiry, expiry);
    const key = event.type === "acquired" ? event.keys[0] : this.#open.get(op)?.key;
    const ttlMs = (event.type === "acquired" ? event.ttlMs : this.#open.get(op)?.ttlMs) ?? 0;
    this.#open.set(op, { client, key, ttlMs, expiry: Math.max(expiry, at + ttlMs) });
  }

  /** When the locks that the client has not released are gone from the servers. */
  expiryOf(client: string): number {
    const all = this.#locksOf(client);
    // Without holdfast, a key that was asked for only once may be a marker, such as an idempotency key.
    const certain = all.filter(({ key }) => this.#hasLeases || Number(this.#calls.get(key)) > 1);
    return (certain.length > 0 ? certain : all).reduce((latest, { expiry }) => Math.max(latest, expiry), 0);
  }

  /** The key of the latest lock that the client has not released. */
  keyOf(client: string): string | undefined {
    return this.#locksOf(client).at(-1)?.key;
  }

  #locksOf(client: string): OpenLock[] {
    return [...this.#open.values()].filter((lock) => lock.client === client);
  }
}
