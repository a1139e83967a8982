/**
 * `computeOnce`: on a miss, the caller that gets the lock calculates. The others wait until the key is free and read again. Callers share no
 * value and no error, even in one locker: each may have another idea of what is a miss.
 */
import { type AcquireCall, checkKey } from "../locker/call.ts";
import type { Instant } from "../clock/clock.ts";
import { sleep, within } from "../clock/latch.ts";
import { AcquireTimeoutError, DeadlockError, QuorumUnreachableError } from "../errors.ts";
import type { Lease } from "../lease/lease.ts";
import { atMost } from "../waiting/patience.ts";
import { checkFunction, namedOptions } from "../options/checks.ts";
import { checkBody, workIn } from "../locker/deferred-work.ts";
import type { LockerParts } from "../locker/environment.ts";
import { scopesOf, workUnder } from "../locker/using.ts";
import type { FreeWaits } from "./when-free.ts";

type Found = { readonly value: unknown } | undefined;

/** Options of `computeOnce`. Times are in milliseconds. */
export interface ComputeOptions<T> {
  /** Reads the value from a store that all processes share; `undefined` or `null` is a miss. */
  readonly read: () => T | null | undefined | Promise<T | null | undefined>;
  /** Calculates the value under the lease, stores it where `read` finds it, and returns it. */
  readonly compute: (lease: Lease) => T | Promise<T>;
  /**
   * Calculates the value once there has been no quorum for 0.5 s, possibly in several processes at once. Default none: the call waits for
   * the servers like any other.
   */
  readonly withoutLock?: (() => T | Promise<T>) | undefined;
  /** How long to wait for another caller's calculation. At least 0; default the locker's `waitMs` plus the ttl. */
  readonly waitMs?: number | undefined;
  /** Aborts the wait, but not a running calculation. Default none. */
  readonly signal?: AbortSignal | undefined;
  /** How long a crashed process blocks others. Integer, 500 … the locker's `maxTtlMs`; default the locker's `ttlMs`. */
  readonly ttlMs?: number | undefined;
  /** How long the work may block the event loop at a time: see `AcquireOptions`. 0 … 86 400 000; default 0. */
  readonly maxBlockMs?: number | undefined;
  /** How long a hung calculation blocks others: its signal then aborts and another caller takes over. At least 1; default a day. */
  readonly maxHoldMs?: number | undefined;
}

interface Caller extends Pick<ComputeOptions<unknown>, "read" | "compute" | "withoutLock"> {
  readonly call: AcquireCall;
  readonly nodeKey: string;
  readonly deadline: () => Instant;
}

/** By node key: a step of one caller that the locker's others wait for. Resolves to whether it succeeded. */
type Steps = Map<string, Promise<boolean>>;

const FUNCTIONS = { read: true, compute: true, withoutLock: true };
const OPTION_NAMES = {
  ...FUNCTIONS,
  waitMs: true,
  signal: true,
  ttlMs: true,
  maxBlockMs: true,
  maxHoldMs: true,
};
/** The cached value often has the same key on the same server. */
const LOCK_PREFIX = "compute:";
const MAX_HOLD_MS = 86_400_000;
/** How long a call waits inside its own calculation. Not 0: a queue may run an unrelated call in that async context. */
const DEADLOCK_MS = 1_000;
/** With `withoutLock`, how often a waiting caller checks for an outage. */
const OUTAGE_CHECK_MS = 1_000;
/** With `withoutLock`, how long a call waits for servers. Not 0: one late reply would send every caller to the source. */
const OUTAGE_MS = 500;
/** How long a caller waits for another's claim. Shorter, a distant server gets a claim from each; longer, `withoutLock` would start late. */
const CLAIM_MS = 250;
/** After a caller's second miss. Without it, every failed calculation would cost a read for each waiting caller. More delays the value. */
const PAUSE_MS = { step: 50, most: 1_000 };

export class Computations {
  readonly #parts: LockerParts;
  readonly #waits: FreeWaits;
  readonly #claims: Steps = new Map();
  readonly #fallbacks: Steps = new Map();

  constructor(parts: LockerParts, waits: FreeWaits) {
    this.#parts = parts;
    this.#waits = waits;
  }

  async computeOnce<T>(key: string, given: ComputeOptions<T>): Promise<T> {
    const { settings, kinds, shards } = this.#parts;
    const { read, compute, withoutLock, ...options } = namedOptions(given, OPTION_NAMES);
    checkFunction("read", read);
    checkBody("compute", compute);
    if (withoutLock !== undefined) checkFunction("withoutLock", withoutLock);
    checkKey(key, settings.nodePrefixes);
    // The default wait outlasts the lock of a crashed process.
    const { ttlMs = settings.ttlMs, waitMs = settings.waitMs + ttlMs, maxHoldMs = MAX_HOLD_MS } = options;
    const asked = kinds.work(LOCK_PREFIX + key, { ...options, waitMs, maxHoldMs });
    const isBounded = options.waitMs !== undefined || settings.hasWait;
    const call = { ...asked, isBounded: isBounded && waitMs > 0, outageMs: settings.defaultWaitMs };
    call.signal?.throwIfAborted();
    const cached = await lookUp(read);
    if (cached !== undefined) return cached.value as T;

    const [nodeKey = ""] = call.nodeKeys;
    const isNested = scopesOf(shards).some(({ nodeKeys }) => nodeKeys.includes(nodeKey));
    const wait = { ...call, isBounded, once: false };
    const deadline = () => Math.min(shards.deadlineOf(wait), isNested ? call.began + DEADLOCK_MS : Infinity);
    return this.#get({ read, compute, withoutLock, call, nodeKey, deadline }, isNested) as Promise<T>;
  }

  async #get(caller: Caller, isNested: boolean): Promise<unknown> {
    const { clock, closing, entropy } = this.#parts;
    const { read, withoutLock, call, deadline } = caller;
    for (let misses = 0; ; misses++) {
      let lease, timeout;
      try {
        lease = await this.#claim(caller);
        if (lease === undefined) timeout = await this.#untilFree(caller);
      } catch (error) {
        if (withoutLock === undefined || !(error instanceof QuorumUnreachableError)) throw error;
        return this.#fallBack(caller, withoutLock);
      }
      if (lease !== undefined) return calculate(caller, lease);
      const stored = await lookUp(read);
      if (stored !== undefined) return stored.value;
      if (timeout !== undefined) throw isNested ? new DeadlockError(call.keys, call.keys) : timeout;
      const pauseMs = Math.min(PAUSE_MS.step * (2 ** misses - 1), PAUSE_MS.most) * entropy.random();
      if (pauseMs > 0)
        await sleep(clock, Math.min(pauseMs, deadline() - clock.now()), [call.signal, closing]);
    }
  }

  /** Undefined if another caller holds the lock. Of a thousand callers that miss together, only one asks the servers. */
  async #claim({ call, nodeKey, withoutLock }: Caller): Promise<Lease | undefined> {
    const { clock, closing, shards } = this.#parts;
    const [began, other] = [clock.coarseNow(), this.#claims.get(nodeKey)];
    if (other !== undefined && (await within(clock, CLAIM_MS, other, [call.signal, closing])))
      return undefined;
    const claim = shards.claim(withoutLock === undefined ? call : { ...call, ...atMost(OUTAGE_MS), began });
    return announce(this.#claims, nodeKey, claim);
  }

  /** Resolves to an error at the deadline. Rejects if an outage calls for `withoutLock`. */
  async #untilFree({ call, nodeKey, deadline, withoutLock }: Caller): Promise<Error | undefined> {
    const { clock } = this.#parts;
    for (;;) {
      const checkAt = withoutLock === undefined ? Infinity : clock.now() + OUTAGE_CHECK_MS;
      const { isFree, nodes } = await this.#waits.wait(
        nodeKey,
        () => Math.min(deadline(), checkAt),
        call.signal,
      );
      if (isFree) return undefined;
      if (checkAt < deadline()) continue;
      const waitedMs = clock.now() - call.began;
      return new AcquireTimeoutError({ keys: call.keys, nodes, attempts: 1, waitedMs, isCalculation: true });
    }
  }

  /** Waits for one fallback of this locker, which may store the value. If it doesn't, every caller runs its own. */
  async #fallBack({ call, nodeKey, deadline, read }: Caller, withoutLock: () => unknown): Promise<unknown> {
    const { clock, closing, shards } = this.#parts;
    const other = this.#fallbacks.get(nodeKey);
    if (other !== undefined) {
      await within(clock, Math.max(0, deadline() - clock.now()), other, [call.signal, closing]);
      call.signal?.throwIfAborted();
      shards.throwIfClosed();
    }
    const run = async () => (await lookUp(read)) ?? { value: await withoutLock() };
    return (await announce(this.#fallbacks, nodeKey, run())).value;
  }
}

/** Lets other callers wait for the step, unless they already have one to wait for. */
function announce<T>(steps: Steps, nodeKey: string, step: Promise<T>): Promise<T> {
  const end = (hasSucceeded: boolean) => () => (steps.delete(nodeKey), hasSucceeded);
  if (!steps.has(nodeKey)) steps.set(nodeKey, step.then(end(true), end(false)));
  return step;
}

async function calculate({ read, compute, call }: Caller, lease: Lease): Promise<unknown> {
  let found: Found;
  await workUnder(lease, call.nodeKeys, async () => {
    // Another caller may have stored the value since the last read.
    found = await lookUp(read);
    if (found !== undefined) return;
    const value = await compute(lease);
    await workIn(value, lease);
    found = { value };
  }).catch((error: unknown) => {
    // The value is still good if the lease was lost.
    if (found === undefined) throw error;
  });
  return found?.value;
}

async function lookUp(read: () => unknown): Promise<Found> {
  const value = await read();
  return value === undefined || value === null ? undefined : { value };
}
