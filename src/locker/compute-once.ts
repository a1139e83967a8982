/**
 * One calculation for many callers. A caller looks; where nothing is there, it asks for the lock once. Who gets the lock calculates, and all others
 * wait until the key is free, take nothing, and look again. Callers of this process share the look after a wait, and the value of a calculation here.
 */
import { type AcquireCall, checkKey } from "../acquire/call.ts";
import type { Instant } from "../clock/clock.ts";
import { within } from "../clock/latch.ts";
import { AcquireTimeoutError, DeadlockError, type NodeReport, QuorumUnreachableError } from "../errors.ts";
import { type ComputeWork, computeTerms } from "../options/call-options.ts";
import type { ComputeOptions } from "../options/options.ts";
import type { LockerParts } from "./environment.ts";
import { tenuresOf, workUnder } from "./using.ts";
import type { Freed, FreeWaits, Patience } from "./when-free.ts";

type Found = { readonly value: unknown } | undefined;

/** The callers of this process that have found no value under one key. */
interface Crowd {
  callers: number;
  /** Of the caller that asks for the lock or calculates. Settles with the value, if there is one. */
  atWork?: Promise<Found> | undefined;
  /** The error of the last calculation here. */
  failure?: { readonly error: unknown } | undefined;
  /** A calculation, here or elsewhere, has ended without a value. If the next one fails as well, the source is down. */
  isSecond: boolean;
}

/** Before the key of `computeOnce`, since the value often stands under the same key on the same server. */
const COMPUTED = "compute:";
/**
 * A call inside its own calculation waits for itself, by the async context. Shorter than `waitMs`, since this is a deadlock; not 0, since a queue may
 * run the call of another request in that context.
 */
const INSIDE_MS = 1_000;
/** With `withoutLock`, how long a waiting caller may take to notice that the servers are away. */
const NOTICED_MS = 1_000;

export class Computations {
  readonly #parts: LockerParts;
  readonly #waits: FreeWaits;
  readonly #crowds = new Map<string, Crowd>();
  /** The look that all callers share whom the same event has woken. */
  readonly #looks = new WeakMap<Freed, Promise<Found>>();

  constructor(parts: LockerParts, waits: FreeWaits) {
    this.#parts = parts;
    this.#waits = waits;
  }

  /** See `Locker.computeOnce`. */
  async computeOnce<T>(key: string, given: ComputeOptions<T>): Promise<T> {
    const { settings, kinds } = this.#parts;
    const { work, options } = computeTerms(given);
    checkKey(key, settings.nodePrefixes);
    // A caller outlives a crash of the one that calculates.
    const { ttlMs = settings.ttlMs, waitMs = settings.waitMs + ttlMs } = options;
    const call = kinds.work(COMPUTED + key, { ...options, waitMs });
    call.signal?.throwIfAborted();
    const found = (await looked(work.read)) ?? (await this.#join(call, work));
    return found.value as T;
  }

  async #join(call: AcquireCall, work: ComputeWork): Promise<NonNullable<Found>> {
    const [nodeKey = ""] = call.nodeKeys;
    const crowd = this.#crowds.get(nodeKey) ?? { callers: 0, isSecond: false };
    this.#crowds.set(nodeKey, crowd);
    crowd.callers++;
    try {
      return await this.#get(call, work, crowd);
    } finally {
      if (--crowd.callers === 0) this.#crowds.delete(nodeKey);
    }
  }

  async #get(call: AcquireCall, work: ComputeWork, crowd: Crowd): Promise<NonNullable<Found>> {
    const { clock, closing, shards } = this.#parts;
    const { began, signal, keys, nodeKeys } = call;
    const isInside = tenuresOf(shards).some((tenure) => tenure.nodeKeys.includes(nodeKeys[0] ?? ""));
    const deadline = began + (isInside ? Math.min(call.waitMs, INSIDE_MS) : call.waitMs);
    for (;;) {
      const found = await (crowd.atWork === undefined
        ? this.#lead(call, deadline, work, crowd)
        : within(clock, deadline - clock.now(), crowd.atWork, [signal, closing]));
      if (found !== undefined) return found;
      if (isInside && clock.now() >= deadline) throw new DeadlockError(keys, keys);
      const freed = await this.#freed(call, { deadline, signal }, work, crowd);
      const seen = freed && (await this.#look(freed, work.read));
      if (seen !== undefined) return seen;
      crowd.isSecond = true;
    }
  }

  /** Asks for the lock, and calculates under it. Undefined where another process has it. */
  #lead(call: AcquireCall, deadline: Instant, work: ComputeWork, crowd: Crowd): Promise<Found> {
    const { isSecond } = crowd;
    crowd.failure = undefined;
    const calculated = this.#calculate(call, deadline, work, crowd);
    const heard = calculated
      .catch(() => {
        // One failure may be that of a single request, and another caller takes over. After two, each would only wait for a failure of its own.
        if (isSecond && crowd.failure !== undefined) throw crowd.failure.error;
        return undefined;
      })
      .finally(() => (crowd.atWork = undefined));
    heard.catch(() => {}); // Maybe no other caller waits.
    crowd.atWork = heard;
    return calculated;
  }

  async #calculate(call: AcquireCall, deadline: Instant, work: ComputeWork, crowd: Crowd): Promise<Found> {
    const { read, compute, withoutLock } = work;
    const { clock, shards } = this.#parts;
    const calculate = async (run: () => unknown): Promise<Found> => {
      try {
        return { value: await run() };
      } catch (error) {
        // A request that was aborted says nothing about the source.
        if ((error as Error | undefined)?.name !== "AbortError") crowd.failure = { error };
        throw error;
      }
    };
    let lease;
    try {
      lease = await shards.claim(call, withoutLock === undefined ? deadline : clock.now());
    } catch (error) {
      if (withoutLock === undefined || !(error instanceof QuorumUnreachableError)) throw error;
      return calculate(withoutLock);
    }
    if (lease === undefined) return undefined;
    let found: Found;
    const calculated = workUnder(lease, call.nodeKeys, async () => {
      // Another process may have calculated between the look and the lock.
      found = (await looked(read)) ?? (await calculate(() => compute(lease)));
    });
    await calculated.catch((error: unknown) => {
      // A lock that was lost may have let a second caller calculate; the value is none the worse for it.
      if (found === undefined) throw error;
    });
    return found;
  }

  /** Waits until no caller calculates. Undefined where the servers are away, and the caller may calculate without them. */
  async #freed(
    { keys, nodeKeys: [nodeKey = ""], began }: AcquireCall,
    patience: Patience,
    { withoutLock }: ComputeWork,
    crowd: Crowd,
  ): Promise<Freed | undefined> {
    const { clock } = this.#parts;
    const noticedMs = withoutLock === undefined ? Infinity : NOTICED_MS;
    let nodes: readonly NodeReport[] = [];
    for (let isOver = false; !isOver;) {
      const deadline = Math.min(patience.deadline, clock.now() + noticedMs);
      isOver = deadline === patience.deadline;
      try {
        const freed = await this.#waits.wait(nodeKey, { ...patience, deadline });
        if (freed.isFree) return freed;
        nodes = freed.nodes;
      } catch (error) {
        if (withoutLock === undefined || !(error instanceof QuorumUnreachableError)) throw error;
        // Without servers, only a calculation of this process can be in the way.
        if (!isOver || crowd.atWork === undefined) return undefined;
      }
    }
    const waitedMs = clock.now() - began;
    throw new AcquireTimeoutError({ keys, nodes, attempts: 1, waitedMs, isCalculation: true });
  }

  /** The callers whom one event has woken look once. A look that fails is that of its caller alone: it may have ended with a request. */
  async #look(freed: Freed, read: () => unknown): Promise<Found> {
    const shared = this.#looks.get(freed);
    if (shared !== undefined) return shared.catch(() => looked(read));
    const look = looked(read);
    this.#looks.set(freed, look);
    return look;
  }
}

/** Null is what Redis and SQL say of nothing. */
async function looked(read: () => unknown): Promise<Found> {
  const value = await read();
  return value === undefined || value === null ? undefined : { value };
}
