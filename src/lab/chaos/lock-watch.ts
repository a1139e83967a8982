/** What the runner needs to know about the locks of a user's code, whose TTLs no scenario tells. */
import type { Journal } from "./journal.ts";

/** The expiry of a longer lock is not waited for. */
const LOCK_MS_MAX = 60_000;
/** A lock outlasts its validity by the margins for drift and clocks: up to this share of it, and this time. */
const MARGIN = { share: 0.1, ms: 400 };

export class LockWatch {
  /** The longest validity of a lease. */
  longestMs = 0;
  /** When a lock was last granted or extended, and last refused. */
  grantedAt: number = -Infinity;
  refusedAt: number = -Infinity;
  readonly #expiries = new Map<string, number>();

  constructor(journal: Journal) {
    journal.listen((event) => {
      if (event.type === "not-acquired") this.refusedAt = Math.max(this.refusedAt, event.at);
      if (event.type !== "acquired" && event.type !== "extended") return;
      const { client, at, until } = event;
      this.grantedAt = Math.max(this.grantedAt, at);
      if (until > at + LOCK_MS_MAX) return;
      this.longestMs = Math.max(this.longestMs, until - at);
      const expiry = until + MARGIN.share * (until - at) + MARGIN.ms;
      this.#expiries.set(client, Math.max(expiry, this.expiryOf(client)));
    });
  }

  /** When every lock that the client has taken so far is gone from the servers; by default those of all clients. */
  expiryOf(client?: string): number {
    return client === undefined ? Math.max(0, ...this.#expiries.values()) : (this.#expiries.get(client) ?? 0);
  }
}
