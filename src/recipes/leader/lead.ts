/** Leader election: the leader holds a lock, and its term is the lock's fence, so terms are unique and increasing. */
import { controlOf } from "../../lease/lease-control.ts";
import type { KeyedCalls } from "../../locker/named-lock.ts";
import { OwnAbort } from "../../support/own-abort.ts";
import { type Ends, hasAborted, sleep } from "../../clock/latch.ts";
import type { Lease } from "../../lease/lease.ts";
import { checkFunction, checkOwner, namedOptions } from "../../options/checks.ts";
import type { LeadOptions } from "../../options/options.ts";
import { workIn } from "../../locker/deferred-work.ts";
import type { LockerParts } from "../../locker/environment.ts";
import { ThreadRefusal } from "../thread/thread-link.ts";

/** One term of a leader. */
export interface Term {
  /** Larger than every earlier term. Send it with every write, like a fence. */
  readonly term: number;
  /** The `value` option, which other processes can read. */
  readonly value: string;
  /** Aborts when the leader loses its lock or resigns. The body must then stop. */
  readonly signal: AbortSignal;
  /** The lease behind the leadership. */
  readonly lease: Lease;
}

/** Backoff after a lost or failed term, so that an unstable process does not win every election. */
const PAUSE_MS_MIN = 100;
const PAUSE_MS_MAX = 5_000;

export async function lead<T>(
  { clock, closing, entropy, shards }: LockerParts,
  locks: Pick<KeyedCalls, "acquire">,
  key: string,
  body: (term: Term) => T | Promise<T>,
  given: LeadOptions,
): Promise<T | undefined> {
  const names = { value: true, signal: true, ttlMs: true, maxBlockMs: true, onError: true } as const;
  const { value, ttlMs, maxBlockMs, signal, onError = rethrow } = namedOptions(given, names);
  checkFunction("onError", onError);
  if (value !== undefined) checkOwner(value, "value");
  shards.throwIfClosed();
  const ends = [signal, closing];
  const options = { ttlMs, maxBlockMs, signal, owner: value, autoExtend: true, waitMs: Infinity };
  for (let lost = 0; !hasAborted(ends);) {
    const lease = await locks.acquire(key, options).catch(async (error: unknown) => {
      if (hasAborted(ends)) return undefined;
      // This process was elected, and its term has failed.
      if (!(error instanceof ThreadRefusal)) throw error;
      await onError(error);
      return undefined;
    });
    const outcome =
      lease &&
      (await serve(lease, body, ends).catch(async (error: unknown) => {
        await onError(error);
      }));
    if (outcome !== undefined) return outcome.value;
    // A term that lasted through an extension resets the backoff.
    lost = lease !== undefined && controlOf(lease).extensions > 0 ? 1 : lost + 1;
    const pauseMs = Math.min(PAUSE_MS_MIN * 2 ** (lost - 1), PAUSE_MS_MAX) * entropy.random();
    await sleep(clock, pauseMs, ends);
  }
  return undefined;
}

function rethrow(error: unknown): never {
  throw error;
}

/** Undefined if the term ended before the body. Asks the lease, because the signal aborts late in a paused process. */
async function serve<T>(
  lease: Lease,
  body: (term: Term) => T | Promise<T>,
  ends: Ends,
): Promise<{ readonly value: T } | undefined> {
  const resignation = new OwnAbort(() => lease.signal.reason);
  const sources = [lease.signal, ...ends];
  const resign = (): void => resignation.abort(sources.find((source) => source?.aborted)?.reason);
  for (const source of sources) source?.addEventListener("abort", resign);
  if (hasAborted(sources)) resign();
  const { signal } = resignation;
  try {
    if (!(await announce(lease))) return undefined;
    const run = () => body({ term: lease.fence, value: lease.owner, signal, lease });
    const { watchBody } = controlOf(lease);
    const value = await (watchBody === undefined ? run() : watchBody(run));
    await workIn(value, lease);
    await controlOf(lease).resolveDoubt();
    return controlOf(lease).lossOfWork() === undefined ? { value } : undefined;
  } catch (error) {
    await controlOf(lease).resolveDoubt();
    // Most bodies throw when their signal aborts.
    if (controlOf(lease).lossOfWork() === undefined && !signal.aborted) throw error;
    return undefined;
  } finally {
    await releaseAfterNestedBodies(lease);
    for (const source of sources) source?.removeEventListener("abort", resign);
  }
}

/** As in `workUnder`, no `await` may come between the last check and the release. */
async function releaseAfterNestedBodies(lease: Lease): Promise<void> {
  const { nestedBodies } = controlOf(lease);
  while (nestedBodies?.count) await nestedBodies.allEnded();
  await lease.release();
}

/** Other processes read the term on the servers, which learn it only from a later request. False if the lease is lost. */
async function announce(lease: Lease): Promise<boolean> {
  const control = controlOf(lease);
  if (control.lock.fleet.quorum > 1 && !control.terms.call.inThread) await control.renewal.confirm();
  control.loseIfInDoubt();
  return control.loss() === undefined;
}
