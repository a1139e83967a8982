/** Each library behind the same three calls, with the settings of its README. The types are local: the libraries are not dependencies. */
import type { Locker } from "../../../src/index.ts";
import { quorumOf } from "../../sim/promised.ts";

export interface Held {
  /** Undefined if the library does not say. */
  readonly remainingMs?: () => number;
  /** Only of holdfast, which does not call `lost`: a signal for each of 100,000 leases would distort the benchmarks. */
  readonly lease?: { readonly signal: AbortSignal; readonly fence: number; isHeld(): boolean };
  readonly extend?: (ttlMs: number) => Promise<unknown>;
  release(): Promise<unknown>;
}

export type Acquire = (terms: {
  readonly key: string;
  readonly ttlMs: number;
  readonly waitMs?: number;
  /** Whether the library extends the lock by itself. */
  readonly automatic: boolean;
  readonly lost?: () => void;
}) => Promise<Held>;

/** In place of the README's settings: retries after `retryMs`, and extensions after a third of the TTL, like holdfast's. */
export type Tuning = Readonly<Record<"retryMs" | "ttlMs", number>>;

export type Binding = (module: unknown, clients: readonly object[], tuning?: Tuning) => Acquire;
type Routine = (signal: AbortSignal) => Promise<void>;

export function holdfast(locker: Locker): Acquire {
  return async ({ key, ttlMs, waitMs, automatic }) => {
    const lease = await locker.acquire(key, { ttlMs, autoExtend: automatic, waitMs });
    return {
      lease,
      remainingMs: () => lease.remainingMs(),
      extend: (ms) => lease.extend(ms),
      release: () => lease.release(),
    };
  };
}

interface RedlockLock {
  readonly expiration: number;
  extend(ttlMs: number): Promise<RedlockLock>;
  release(): Promise<unknown>;
  unlock?(): Promise<unknown>;
}

interface Redlock {
  on(event: string, listener: () => void): void;
  acquire(keys: string[], ttlMs: number): Promise<RedlockLock>;
  using(keys: string[], ttlMs: number, routine: Routine): Promise<unknown>;
}

type RedlockClass = (new (clients: readonly object[], settings: object) => Redlock) & {
  default?: RedlockClass;
};

/** redlock 4, redlock 5 and its fork. */
export const redlock: Binding = (module, clients, tuning) => {
  const exported = module as { Redlock?: RedlockClass; default: RedlockClass };
  const Class = exported.Redlock ?? exported.default.default ?? exported.default;
  const retryMs = tuning?.retryMs ?? 200;
  const retries = { retryCount: 10, retryDelay: retryMs, retryJitter: retryMs };
  const automaticExtensionThreshold = tuning === undefined ? 500 : (2 * tuning.ttlMs) / 3;
  const locks = new Class(clients, { driftFactor: 0.01, ...retries, automaticExtensionThreshold });
  for (const event of ["error", "clientError"]) locks.on(event, () => {});
  return async ({ key, ttlMs, automatic, lost }) => {
    if (automatic) return whileUsing((routine) => locks.using([key], ttlMs, routine), lost);
    let lock = await locks.acquire([key], ttlMs);
    return {
      remainingMs: () => lock.expiration - Date.now(),
      extend: async (ms) => void (lock = await lock.extend(ms)),
      release: () => lock.unlock?.() ?? lock.release(),
    };
  };
};

/** Keeps the routine of `using` running until the release. */
function whileUsing(using: (routine: Routine) => Promise<unknown>, lost = (): void => {}): Promise<Held> {
  return new Promise((resolve, reject) => {
    const used = using((signal) => {
      signal.addEventListener("abort", lost);
      return new Promise((end) => resolve({ release: () => Promise.resolve(end()).then(() => used) }));
    });
    used.catch(reject);
  });
}

type MutexClass = new (...args: unknown[]) => Record<"acquire" | "release", () => Promise<void>>;

export const redisSemaphore: Binding = (module, clients, tuning) => {
  const { Mutex, RedlockMutex } = module as Record<"Mutex" | "RedlockMutex", MutexClass>;
  return async ({ key, ttlMs, waitMs, automatic, lost }) => {
    const options = {
      lockTimeout: ttlMs,
      acquireTimeout: waitMs,
      onLockLost: lost,
      refreshInterval: automatic ? tuning && tuning.ttlMs / 3 : 0,
    };
    const mutex =
      clients.length === 1 ? new Mutex(clients[0], key, options) : new RedlockMutex(clients, key, options);
    await mutex.acquire();
    return { release: () => mutex.release() };
  };
};

interface UniversalLock {
  acquire(): Promise<{ readonly acquiredAt: number; readonly ttl: number }>;
  extend(handle: object, ttlMs: number): Promise<boolean>;
  release(handle: object): Promise<unknown>;
  using(routine: Routine): Promise<unknown>;
}

export const redlockUniversal: Binding = (module, clients) => {
  const library = module as Record<"createLock" | "createRedlock", (settings: object) => UniversalLock>;
  const { IoredisAdapter } = module as { IoredisAdapter: new (client: object) => object };
  const adapters = clients.map((client) => new IoredisAdapter(client));
  return async ({ key, ttlMs: ttl, automatic, lost }) => {
    const lock =
      adapters.length === 1
        ? library.createLock({ adapter: adapters[0], key, ttl })
        : library.createRedlock({ adapters, key, ttl, quorum: quorumOf(adapters.length) });
    if (automatic) return whileUsing((routine) => lock.using(routine), lost);
    const handle = await lock.acquire();
    let until = handle.acquiredAt + handle.ttl;
    return {
      remainingMs: () => until - Date.now(),
      extend: async (ms) => {
        const askedAt = Date.now();
        if (!(await lock.extend(handle, ms))) throw new Error("extend returned false");
        until = askedAt + ms;
      },
      release: () => lock.release(handle),
    };
  };
};
