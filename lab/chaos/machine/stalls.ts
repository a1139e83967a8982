/** Detects stalls caused by a busy machine: from late timers in our processes, and from scheduler statistics for servers. */
import { readFileSync } from "node:fs";
import { cpus } from "node:os";

import { monotonicMs } from "./monotonic.ts";

export interface Stall {
  /** The name in the history (`c1`, `n1`), or `referee`. */
  readonly who: string;
  /** In ms on the history's clock. */
  readonly from: number;
  readonly to: number;
}

/** Shorter stalls are harmless: a loss is signalled 50 ms early. */
export const STALL_MS = 40;
const LOOK_MS = 20;

type Heard = (stall: Omit<Stall, "who">) => void;

/** Returns a function that stops watching. */
export function watchOwnStalls(heard: Heard): () => void {
  let last = monotonicMs();
  const timer = setInterval(() => {
    const now = monotonicMs();
    if (now - last - LOOK_MS >= STALL_MS) heard({ from: last + LOOK_MS, to: now });
    last = now;
  }, LOOK_MS);
  timer.unref();
  return () => clearInterval(timer);
}

/** With less idle time, a process that wakes up usually waits for a processor. */
const IDLE_SHARE_MIN = 0.1;

/** Returns whether the processors have been saturated since. That adds milliseconds to a call, which is too little for a stall. */
export function watchSaturation(): () => boolean {
  const idleMs = () => cpus().reduce((sum, { times }, _, { length }) => sum + times.idle / length, 0);
  const [since, idleBeforeMs] = [monotonicMs(), idleMs()];
  // Some sandboxes report no times.
  return () => idleBeforeMs > 0 && idleMs() - idleBeforeMs < IDLE_SHARE_MIN * (monotonicMs() - since);
}

const SERVER_LOOK_MS = 100;

/** Reports nothing if the kernel has no scheduler statistics. */
export function watchStallsOf(pidOf: () => number | undefined, heard: Heard): () => void {
  let known: { readonly pid: number; readonly waitedMs: number } | undefined;
  const timer = setInterval(() => {
    const pid = pidOf();
    const waitedMs = pid === undefined ? undefined : waitedMsOf(pid);
    if (pid === undefined || waitedMs === undefined) {
      known = undefined;
      return;
    }
    const grownMs = known?.pid === pid ? waitedMs - known.waitedMs : 0;
    known = { pid, waitedMs };
    const to = monotonicMs();
    if (grownMs >= STALL_MS) heard({ from: to - grownMs, to });
  }, SERVER_LOOK_MS);
  timer.unref();
  return () => clearInterval(timer);
}

/** The fields of schedstat are run time, wait time and time slices. */
function waitedMsOf(pid: number): number | undefined {
  try {
    const [, waited] = readFileSync(`/proc/${pid}/schedstat`, "utf8").split(" ");
    return Number(waited) / 1e6;
  } catch {
    return undefined;
  }
}
