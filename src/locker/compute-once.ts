/** `computeOnce`: on a miss, the caller that gets the lock calculates. The others wait until the key is free and read again. */
import { type AcquireCall, checkKey } from "../acquire/call.ts";
import type { Instant } from "../clock/clock.ts";
import { within } from "../clock/latch.ts";
import { AcquireTimeoutError, DeadlockError, QuorumUnreachableError } from "../errors.ts";
import { atMost } from "../node/patience.ts";
import { checkFunction, namedOptions } from "../options/checks.ts";
import type { ComputeOptions } from "../options/options.ts";
import { checkBody } from "./deferred-work.ts";
import type { LockerParts } from "./environment.ts";
import { scopesOf, workUnder } from "./using.ts";
import type { FreeWaits, KeyState } from "./when-free.ts";

type Found = { readonly value: unknown } | undefined;

/** The callers in this locker that missed the same key. */
interface Group {
  size: number;
  /** The local calculation, which counts as hung after `until`. */
  running?: { readonly result: Promise<Found>; readonly until: Instant } | undefined;
  /** A calculation in some process has already ended without a value. */
  isRetry: boolean;
}

interface Caller extends Pick<ComputeOptions<unknown>, "read" | "compute" | "withoutLock"> {
  readonly call: AcquireCall;
  readonly nodeKey: string;
  readonly deadline: () => Instant;
  readonly group: Group;
  hasSourceFailed?: boolean;
}

const FUNCTIONS = { read: true, compute: true, withoutLock: true };
const OPTION_NAMES = { ...FUNCTIONS, waitMs: true, signal: true, ttlMs: true, maxHoldMs: true };
/** The cached value often has the same key on the same server. */
const LOCK_PREFIX = "compute:";
export const MAX_HOLD_MS = 86_400_000;
/** How long a call waits inside its own calculation. Not 0: a queue may run an unrelated call in that async context. */
const DEADLOCK_MS = 1_000;
/** With `withoutLock`, how often a waiting caller checks for an outage. */
const OUTAGE_CHECK_MS = 1_000;
/** With `withoutLock`, how long a call waits for servers. Not 0: one late reply would send every caller to the source. */
const OUTAGE_MS = 500;

export class Computations {
  readonly #parts: LockerParts;
  readonly #waits: FreeWaits;
  readonly #groups = new Map<string, Group>();
  readonly #reads = new WeakMap<KeyState, Promise<Found>>();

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
    const group = this.#groups.get(nodeKey) ?? { size: 0, isRetry: false };
    if (group.size++ === 0) this.#groups.set(nodeKey, group);
    return this.#get({ read, compute, withoutLock, call, nodeKey, deadline, group }, isNested).finally(() => {
      if (--group.size === 0) this.#groups.delete(nodeKey);
    }) as Promise<T>;
  }

  async #get(caller: Caller, isNested: boolean): Promise<unknown> {
    const { clock, closing } = this.#parts;
    const { call, deadline, group } = caller;
    for (;;) {
      const [{ running }, now] = [group, clock.now()];
      const found = await (running === undefined || now >= running.until
        ? this.#lead(caller)
        : within(clock, Math.min(deadline(), running.until) - now, running.result, [call.signal, closing]));
      if (found !== undefined) return found.value;
      if (isNested && clock.now() >= deadline()) throw new DeadlockError(call.keys, call.keys);
      const stored = await this.#readWhenFree(caller);
      if (stored !== undefined) return stored.value;
      group.isRetry = true;
    }
  }

  /** Calculates on behalf of the group. */
  #lead(caller: Caller): Promise<Found> {
    const { group, call } = caller;
    const { isRetry } = group;
    const calculated = this.#calculate(caller);
    const result = calculated
      // After one failure another caller takes over. A second failure means that the source is down, and rejects the whole group.
      .catch(() => (isRetry && caller.hasSourceFailed === true ? calculated : undefined))
      .finally(() => {
        if (group.running?.result === result) group.running = undefined;
      });
    result.catch(() => {}); // The group may have no other caller.
    group.running = { result, until: this.#parts.clock.now() + call.maxHoldMs };
    return calculated;
  }

  /** Undefined if another process holds the lock. */
  async #calculate(caller: Caller): Promise<Found> {
    const { read, compute, withoutLock, call } = caller;
    const { clock, shards } = this.#parts;
    const calculate = async (run: () => unknown): Promise<Found> => {
      try {
        return { value: await run() };
      } catch (error) {
        caller.hasSourceFailed = (error as Error | undefined)?.name !== "AbortError";
        throw error;
      }
    };
    let lease;
    try {
      const quick = { ...call, ...atMost(OUTAGE_MS), began: clock.coarseNow() };
      lease = await shards.claim(withoutLock === undefined ? call : quick);
    } catch (error) {
      if (withoutLock === undefined || !(error instanceof QuorumUnreachableError)) throw error;
      return calculate(withoutLock);
    }
    if (lease === undefined) return undefined;
    let found: Found;
    await workUnder(lease, call.nodeKeys, async () => {
      // Another process may have stored the value since the first read.
      found = (await lookUp(read)) ?? (await calculate(() => compute(lease)));
      return found?.value;
    }).catch((error: unknown) => {
      // The value is still good if the lease was lost.
      if (found === undefined) throw error;
    });
    return found;
  }

  /** Undefined if the value is still missing, or if an outage calls for `withoutLock`. */
  async #readWhenFree({ call, nodeKey, deadline, read, withoutLock, group }: Caller): Promise<Found> {
    const { clock } = this.#parts;
    for (;;) {
      const checkAt = withoutLock === undefined ? Infinity : clock.now() + OUTAGE_CHECK_MS;
      const until = () => Math.min(deadline(), checkAt);
      const state = await this.#waits.wait(nodeKey, until, call.signal).catch((error: unknown) => {
        if (withoutLock === undefined || !(error instanceof QuorumUnreachableError)) throw error;
      });
      if (state?.isFree === true) return this.#sharedRead(state, read);
      // During an outage, only a local calculation can make the caller time out.
      if (state === undefined && (checkAt < deadline() || group.running === undefined)) return undefined;
      if (checkAt < deadline()) continue;
      const [nodes, waitedMs] = [state?.nodes ?? [], clock.now() - call.began];
      throw new AcquireTimeoutError({ keys: call.keys, nodes, attempts: 1, waitedMs, isCalculation: true });
    }
  }

  /** Callers woken together share one read, but not its failure, which may come from one aborted request. */
  #sharedRead(wokenBy: KeyState, read: () => unknown): Promise<Found> {
    const shared = this.#reads.get(wokenBy);
    if (shared !== undefined) return shared.catch(() => lookUp(read));
    const own = lookUp(read);
    this.#reads.set(wokenBy, own);
    return own;
  }
}

async function lookUp(read: () => unknown): Promise<Found> {
  const value = await read();
  return value === undefined || value === null ? undefined : { value };
}
