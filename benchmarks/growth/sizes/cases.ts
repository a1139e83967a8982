/** Every size that a user chooses, at a usual value and at ten times that, or else at its limit. */
import { createLocker, type Locker, type LockerOptions } from "../../../src/index.ts";

/** Runs `work` under the lock of the call with this number. */
export type Using = (call: number, work: () => Promise<void>) => Promise<unknown>;
type Open = (size: number, urls: readonly string[]) => Promise<Using>;

export interface Size {
  readonly title: string;
  readonly sizes: readonly [usual: number, large: number];
  /** How many calls are under way at a time; default 100. */
  readonly atOnce?: (size: number) => number;
  /** How many of those can hold their locks together; default all. */
  readonly holders?: (size: number) => number;
  /** Whether a call's work grows with the size. The figures are then for each key, permit or server of a call. */
  readonly isPerPart?: true;
  /** Default 1. */
  readonly servers?: (size: number) => number;
  readonly isCluster?: true;
  readonly holdfast: Open;
  readonly peer?: readonly [name: "redlock 5" | "redis-semaphore", open: Open];
}

const TTL_MS = 10_000;
const WAIT_MS = 30_000;
const itself = (size: number) => size;
const keysOf = (call: number, count: number) => Array.from({ length: count }, (_, key) => `${call}:${key}`);

async function declared(options: object): Promise<Locker> {
  const locker = createLocker({ mode: "single", waitMs: WAIT_MS, ...options } as LockerOptions);
  await locker.init();
  return locker;
}

function ours(
  bind: (locker: Locker, size: number) => Using,
  optionsOf = (nodes: readonly string[]): object => ({ nodes }),
): Open {
  return async (size, urls) => bind(await declared(optionsOf(urls)), size);
}

function onePool(optionsOf: (call: number) => object): Open {
  return ours((locker, size) => {
    const pool = locker.semaphore("pool", { permits: size });
    return (call, work) => pool.using(optionsOf(call), work);
  });
}

const newKeys =
  (locker: Locker): Using =>
  (call, work) =>
    locker.using(`order:${call}`, work);

/** With local types: these packages have none that resolve. */
const load = <Module>(name: string) => import(name) as Promise<Module>;
type Class<Instance> = new (...args: unknown[]) => Instance;
type Redlock = Class<{ using(keys: string[], ttlMs: number, work: () => Promise<void>): Promise<unknown> }>;
type Permit = Record<"acquire" | "release", () => Promise<void>>;
type Semaphores = Record<"Semaphore" | "MultiSemaphore", Class<Permit>>;

function redlock(keys: (call: number, size: number) => string[], isCluster = false): Size["peer"] & {} {
  const open: Open = async (size, urls) => {
    const [{ Cluster, Redis }, module] = [
      await import("ioredis5"),
      await load<{ default: Redlock }>("redlock"),
    ];
    const clients = isCluster ? [new Cluster([...urls])] : urls.map((url) => new Redis(url));
    const locks = new module.default(clients);
    return (call, work) => locks.using(keys(call, size), TTL_MS, work);
  };
  return ["redlock 5", open];
}

function redisSemaphore(
  kind: keyof Semaphores,
  argsOf: (call: number, size: number) => unknown[],
): Size["peer"] & {} {
  const open: Open = async (size, [url = ""]) => {
    const [{ Redis }, module] = [await import("ioredis5"), await load<Semaphores>("redis-semaphore")];
    const client = new Redis(url);
    return async (call, work) => {
      const permit = new module[kind](client, ...argsOf(call, size), { acquireTimeout: WAIT_MS });
      await permit.acquire();
      await work();
      await permit.release();
    };
  };
  return ["redis-semaphore", open];
}

const CROWDED_POOL = { sizes: [100, 1_000], atOnce: (size: number) => 3 * size, holders: itself } as const;

export const SIZES: readonly Size[] = [
  {
    title: "Permits",
    ...CROWDED_POOL,
    holdfast: onePool(() => ({})),
    peer: redisSemaphore("Semaphore", (_, size) => ["pool", size]),
  },
  { title: "Permits, with notes", ...CROWDED_POOL, holdfast: onePool((call) => ({ note: `job ${call}` })) },
  {
    title: "Permits of one call",
    sizes: [100, 1_000],
    atOnce: () => 10,
    isPerPart: true,
    holdfast: ours(
      (locker, permits) => (call, work) =>
        locker.semaphore(`pool:${call}`, { permits }).using({ permits }, work),
    ),
    peer: redisSemaphore("MultiSemaphore", (call, size) => [`pool:${call}`, size, size]),
  },
  {
    title: "Readers of one key",
    sizes: [2_000, 20_000],
    atOnce: itself,
    holdfast: ours((locker) => (_, work) => locker.using("page", { shared: true }, work)),
  },
  {
    title: "Waiters for one key",
    sizes: [1_000, 10_000],
    atOnce: itself,
    holders: () => 1,
    holdfast: ours((locker) => (_, work) => locker.using("one", work)),
  },
  {
    title: "Keys of one lock",
    sizes: [6, 64],
    isPerPart: true,
    holdfast: ours((locker, size) => (call, work) => locker.using(keysOf(call, size), work)),
    peer: redlock(keysOf),
  },
  {
    title: "Bytes of a key",
    sizes: [100, 1_000],
    holdfast: ours((locker, size) => (call, work) => locker.using(`${call}`.padEnd(size, "k"), work)),
    peer: redlock((call, size) => [`${call}`.padEnd(size, "k")]),
  },
  {
    title: "Characters of a note",
    sizes: [20, 200],
    holdfast: ours(
      (locker, size) => (call, work) =>
        locker.using(`order:${call}`, { note: `${call}`.padEnd(size, "n") }, work),
    ),
  },
  {
    title: "Lockers of one process",
    sizes: [100, 1_000],
    atOnce: itself,
    async holdfast(size, nodes) {
      const first = await declared({ nodes });
      const others = Array.from({ length: size - 1 }, () => createLocker({ mode: "single", nodes }));
      await Promise.all(others.map((locker) => locker.ready()));
      return (call, work) => newKeys(others[call % size] ?? first)(call, work);
    },
  },
  {
    title: "Servers of a quorum",
    sizes: [3, 15],
    isPerPart: true,
    servers: itself,
    holdfast: ours(newKeys, (nodes) => ({ mode: "quorum", nodes })),
    peer: redlock((call) => [`order:${call}`]),
  },
  {
    title: "Shards",
    sizes: [6, 64],
    atOnce: (size) => 16 * size,
    servers: itself,
    holdfast: ours(newKeys, (urls) => ({
      shards: Object.fromEntries(urls.map((url, index) => [`shard${index}`, [url]])),
    })),
  },
  {
    title: "Calls at once in a cluster",
    sizes: [1_000, 10_000],
    atOnce: itself,
    isCluster: true,
    holdfast: ours(newKeys, (nodes) => ({ mode: "cluster", nodes })),
    peer: redlock((call) => [`order:${call}`], true),
  },
];
