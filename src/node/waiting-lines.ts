/**
 * The waiters for each key on one node, and since when they wait (rules Q1–Q4): hints, on which no safety rests. The longest waiting is told
 * first of a release; a waiter that cannot hear the notice is passed over. Part of node-state.ts: the Lua does the same with a sorted set per key.
 */
import type { Waiter } from "./lock-node.ts";

/** How long a line is remembered after a waiter joined it or asked about it (Q5); a client that waits longer asks again earlier. */
export const LINE_TTL_MS = 60_000;
/** Further waiters do not fit into a line: they rely on their own timers. */
export const LINE_LENGTH_MAX = 10_000;
/** One release passes over at most so many waiters that cannot hear it. */
export const DEAD_WAITERS_MAX = 8;
/** J7: so long a key is kept for the writer that was notified when its last reader left. */
export const KEPT_FOR_WRITER_MS = 100;
/** J7: suffix of waiters for which a key may be reserved. Release 73e5bcb lacks it, and would see that key as held. */
export const KEEPABLE = "+";

/** Tells a waiter that a key was released; returns whether the waiter hears it. Without a key the waiter is told nothing. */
export type Tell = (waiter: string, key?: string) => boolean;

/** J5 looks at so many waiters at the front of a line. */
export const WRITERS_SOUGHT = 100;

type Entry = readonly [id: string, sinceUs: number];

/** The waiters for one key, by their ids: since when each waits, in µs of node time; an odd number for a reader (J5), an even one for a writer. */
export class WaitingLine extends Map<string, number> {
  /** Q1: returns how many waiters are ahead of this one; undefined where the line is full. */
  join({ id, sinceUs }: Waiter, isReader: boolean): number | undefined {
    if (this.size >= LINE_LENGTH_MAX) return undefined;
    const place = sinceUs - (sinceUs % 2) + (isReader ? 1 : 0);
    this.set(id, place);
    return [...this].filter((each) => order(each, [id, place]) < 0).length;
  }

  /**
   * Q3: removes waiters in their order until one of them hears the notice. All readers at the front are told together (J5); with `onlyReaders`
   * nobody else. Answers with the writer that hears it, an empty text for readers, and undefined where nobody does.
   */
  wakeFirst(tell: (waiter: string) => boolean, onlyReaders: boolean): string | undefined {
    let [isTold, dead] = [false, 0];
    while (dead < DEAD_WAITERS_MAX && this.size > 0) {
      const [waiter, sinceUs] = [...this].reduce((first, each) => (order(each, first) < 0 ? each : first));
      if ((isTold || onlyReaders) && !isReader(sinceUs)) break;
      this.delete(waiter);
      if (!tell(waiter)) dead++;
      else if (isReader(sinceUs)) isTold = true;
      else return waiter;
    }
    return isTold ? "" : undefined;
  }

  /** J5: whether a writer that can hear notices waits since before this time. */
  hasWriterBefore(sinceUs: number, except: string | undefined, tell: Tell): boolean {
    const first = [...this]
      .filter(([, since]) => since < sinceUs)
      .sort(order)
      .slice(0, WRITERS_SOUGHT);
    return first.some(([waiter, since]) => !isReader(since) && waiter !== except && tell(waiter));
  }
}

function isReader(sinceUs: number): boolean {
  return sinceUs % 2 === 1;
}

/** As in a sorted set of Redis: by score, then by name. */
function order([id, since]: Entry, [otherId, otherSince]: Entry): number {
  return since - otherSince || (id < otherId ? -1 : 1);
}
