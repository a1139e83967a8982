/** The times that the load and the libraries share. */

/** The default of holdfast and of redis-semaphore. */
export const TTL_MS = 10_000;
/** How long the other libraries may retry one call. holdfast gets no `waitMs`. */
export const WAIT_MS = 30_000;
/** How long a process may take to reconnect, with the default options (L5). */
export const SETTLE_MS = 4_000;
