/** Tells the time that a process has waited from the time that it has worked. No validity depends on it. */
import { performance } from "node:perf_hooks";

/** How long the process's event loop has waited for events so far. */
export type IdleMs = () => number;

export const idleMs: IdleMs = () => performance.nodeTiming.idleTime;
