/**
 * The waiters of a key (Q1 to Q5). They affect only fairness. lua/queue.lua has the same rules.
 * Kernel: mutual exclusion (S1) depends on this file only in that it must leave locks alone (spec/audit.md).
 */
import type { Waiter } from "../lock-node.ts";
import { type Reservation, reservationFor } from "../format/claims.ts";
import {
  DEAD_WAITERS_MAX,
  KEPT_FOR_WRITER_MS,
  OPEN_TIME,
  QUEUE_LENGTH_MAX,
  WRITERS_SOUGHT,
} from "../format/queue.ts";

/** Returns whether the waiter is subscribed. Without a key, it only checks. */
export type Notify = (waiter: string, key?: string) => boolean;

/** What a release has notified. `reservation` is for the longest claim among these waiters (Q9). */
export interface Woken {
  readonly writer?: string;
  readonly reservation: Reservation | undefined;
}

type Entry = readonly [id: string, sinceUs: number];

/** Arrival times in µs by waiter: odd for readers, even for writers (J5). */
export class WaitQueue extends Map<string, number> {
  /** How many wait. One member may store the key's open time instead (Q10). */
  get length(): number {
    return this.size - (this.has(OPEN_TIME) ? 1 : 0);
  }

  /** Returns the waiter's rank; undefined if the queue is full (Q1). */
  join({ id, sinceUs }: Pick<Waiter, "id" | "sinceUs">, isReader: boolean): number | undefined {
    if (this.size >= QUEUE_LENGTH_MAX) return undefined;
    const place = scoreIn(sinceUs, isReader);
    this.set(id, place);
    return [...this].filter((each) => order(each, [id, place]) < 0).length;
  }

  /** Notifies the first subscribed writer, or all readers at the front (Q3, J5). Undefined if there is none. */
  wakeFirst(notify: (waiter: string) => boolean, onlyReaders: boolean): Woken | undefined {
    let woken: Woken | undefined;
    let dead = 0;
    while (dead < DEAD_WAITERS_MAX && this.length > 0) {
      const [waiter, sinceUs] = [...this].reduce((first, each) => (order(each, first) < 0 ? each : first));
      if ((woken !== undefined || onlyReaders) && !isReader(sinceUs)) break;
      this.delete(waiter);
      if (!notify(waiter)) dead++;
      else if (isReader(sinceUs))
        woken = { reservation: longer(woken?.reservation, reservationFor(waiter, sinceUs)) };
      else return { writer: waiter, reservation: reservationFor(waiter, sinceUs) };
    }
    return woken;
  }

  /** Only subscribed writers count (J5). */
  hasWriterBefore(sinceUs: number, except: string | undefined, notify: Notify): boolean {
    const first = [...this]
      .filter(([, since]) => since < sinceUs)
      .sort(order)
      .slice(0, WRITERS_SOUGHT);
    return first.some(([waiter, since]) => !isReader(since) && waiter !== except && notify(waiter));
  }
}

/** Of several readers, the most distant comes last, and the others may share its reservation. */
function longer(first: Reservation | undefined, second: Reservation | undefined): Reservation | undefined {
  if (first === undefined || second === undefined) return first ?? second;
  return second.ttlMs > first.ttlMs ? second : first;
}

/** After readers, a notified writer needs no claim (J7). */
export function reservationAfterReaders(writer: string | undefined): Reservation | undefined {
  return writer === undefined ? undefined : { value: writer, ttlMs: KEPT_FOR_WRITER_MS };
}

export function scoreIn(sinceUs: number, isReader: boolean): number {
  return sinceUs - (sinceUs % 2) + (isReader ? 1 : 0);
}

export function isReader(sinceUs: number): boolean {
  return sinceUs % 2 === 1;
}

/** As in a sorted set of Redis: by score, then by name. */
function order([id, since]: Entry, [otherId, otherSince]: Entry): number {
  return since - otherSince || (id < otherId ? -1 : 1);
}
