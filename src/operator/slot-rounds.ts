/** A live view's scans of a cluster. Each slot has a table, and 16,384 of them are too many for every poll. */
import { monotonicMs } from "../clock/machine-time.ts";
import { PrimaryVoter } from "../cluster/primary-voter.ts";
import type { RedisVoter } from "../single/redis-voter.ts";
import type { Fault, Scan } from "../single/voter.ts";

/** Each table is read once in this time. A shorter one loads the servers more; with a longer one, new locks appear later. */
const ROUND_MS = 5_000;

/** What the last scan of a primary has left for the next. */
interface Round {
  readonly session: number;
  readonly slots: readonly number[];
  /** The position in `slots`. */
  readonly next: number;
  readonly atMs: number;
  /** The slots with a lock. */
  readonly busy: readonly number[];
}

export class SlotRounds {
  readonly #rounds = new WeakMap<RedisVoter, Round>();

  /** Reads the tables that had a lock, and the next of the others. After a new connection, a new map or a failure, it reads all. */
  async scan(voter: RedisVoter, keyPrefix: string): Promise<Scan | Fault> {
    if (!(voter instanceof PrimaryVoter)) return voter.scan(keyPrefix);
    const [{ slots }, { session }, atMs] = [voter, voter.link, monotonicMs()];
    const known = this.#rounds.get(voter);
    const last = known?.session === session && known.slots === slots ? known : undefined;
    const { next = 0, busy = [], atMs: lastMs = -Infinity } = last ?? {};
    const count = Math.ceil(slots.length * Math.min(1, (atMs - lastMs) / ROUND_MS));
    const due = [...slots, ...slots].slice(next, next + count);
    this.#rounds.delete(voter);
    const scan = await voter.scan(keyPrefix, [...new Set([...busy, ...due])]);
    if (scan.reason !== undefined) return scan;
    this.#rounds.set(voter, {
      session,
      slots,
      next: (next + count) % slots.length,
      atMs,
      busy: [...scan.keys.keys()].flatMap((key) => voter.slotOf(key) ?? []),
    });
    return scan;
  }
}
