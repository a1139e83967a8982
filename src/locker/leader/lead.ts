/**
 * One process that leads among many. A leader is the holder of a lock, and its term is the fence of the lock: so a later leader has a larger term,
 * and no two leaders share one. A candidate waits for the lock, leads while it has the lock, and is a candidate again when it has lost it.
 */
import { OwnAbort } from "../../callbacks.ts";
import { type Ends, hasAborted, sleep } from "../../clock/latch.ts";
import type { Lease } from "../../lease/lease.ts";
import type { LeadOptions } from "../../options/options.ts";
import type { LockerParts } from "../environment.ts";
import type { Locks } from "../named-lock.ts";

/** One term of a leader. */
export interface Term {
  /** The number of the term: larger than that of every earlier leader. Send it with every write, as the fence of a lock. */
  readonly term: number;
  /** What other processes read of this leader: the option `value`. */
  readonly value: string;
  /** Aborts when the leadership is about to end: it was lost, or the candidate gives it up. The body must stop then. */
  readonly signal: AbortSignal;
  /** The lease of the lock that makes this process the leader. */
  readonly lease: Lease;
}

/** The first pause after a lost term, and the longest: a process that loses its terms at once must not take the next one each time. */
const PAUSE_MS_MIN = 100;
const PAUSE_MS_MAX = 5_000;

/** Answers with the result of the body; with undefined where the candidate gave up, or the locker closed. */
export async function lead<T>(
  { clock, closing, entropy }: LockerParts,
  locks: Pick<Locks, "acquire">,
  key: string,
  body: (term: Term) => T | Promise<T>,
  { value, ttlMs, signal }: LeadOptions,
): Promise<T | undefined> {
  const ends = [signal, closing];
  const options = { ttlMs, signal, owner: value, autoExtend: true, waitMs: Infinity };
  for (let lost = 0; !hasAborted(ends);) {
    const lease = await locks.acquire(key, options).catch((error: unknown) => {
      if (hasAborted(ends)) return undefined;
      throw error;
    });
    if (lease === undefined) break;
    const outcome = await serve(lease, body, ends);
    if (outcome !== undefined) return outcome.value;
    // A leader that was there for a while has lost nothing before.
    lost = lease.extensions > 0 ? 1 : lost + 1;
    const pauseMs = Math.min(PAUSE_MS_MIN * 2 ** (lost - 1), PAUSE_MS_MAX) * entropy.random();
    await sleep(clock, pauseMs, ends);
  }
  return undefined;
}

/**
 * Runs the body for one term. Answers with its result; with undefined where the term ended before the body had. The lease decides, by the clock (K8): a
 * process that was stopped in the middle of a calculation has not come to the timer that aborts the signal.
 */
async function serve<T>(
  lease: Lease,
  body: (term: Term) => T | Promise<T>,
  ends: Ends,
): Promise<{ readonly value: T } | undefined> {
  const resignation = new OwnAbort();
  const sources = [lease.signal, ...ends];
  const resign = (): void => resignation.abort(sources.find((source) => source?.aborted)?.reason);
  for (const source of sources) source?.addEventListener("abort", resign);
  if (hasAborted(sources)) resign();
  const { signal } = resignation;
  try {
    if (lease.loss() !== undefined) return undefined;
    const value = await body({ term: lease.fence, value: lease.owner, signal, lease });
    return lease.lossOfWork() === undefined ? { value } : undefined;
  } catch (error) {
    // Most bodies end with an error when their signal aborts.
    if (lease.lossOfWork() === undefined && !signal.aborted) throw error;
    return undefined;
  } finally {
    for (const source of sources) source?.removeEventListener("abort", resign);
    await lease.release();
  }
}
