/**
 * How a key's queue is stored, and its limits (Q1 to Q10).
 * Kernel: mutual exclusion (S1) depends on this file only in that a queue must leave locks alone (spec/audit.md).
 */

/** A queue expires unless a waiter joins or renews it within this time (Q5). */
export const QUEUE_TTL_MS = 60_000;
/** Waiters beyond this number poll instead. */
export const QUEUE_LENGTH_MAX = 10_000;
/** How many unsubscribed waiters one release skips. */
export const DEAD_WAITERS_MAX = 8;
/** How long a key is reserved for the notified writer after its last reader left (J7). */
export const KEPT_FOR_WRITER_MS = 100;

/** How many waiters are searched for a writer (J5). */
export const WRITERS_SOUGHT = 100;

/** The member of a queue whose score stores a key's run or open time. A waiter's name has a `#`, so none has this name. */
export const OPEN_TIME = "open-time";
/**
 * That score is this plus twice the end of the open time, or minus twice the length of the run, both in ms. So it sorts after all waiters,
 * and is even like a writer's, at which a search for readers stops (J5).
 */
export const OPEN_TIME_SCORE = 8e15;
/** A node measures three quarters of a turn or more, so reserved turns get at most 40% of the time. A larger factor slows distant waiters. */
export const OPEN_TIME_FACTOR = 2;
/** Also limits what a wrong clock can cost. The queue that stores it expires after the same time. */
export const OPEN_TIME_MS_MAX = 60_000;
