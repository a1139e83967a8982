/** How each library runs work under a lock, as its README shows. A timed process loads this file, so it imports only types. */
import type { Redis } from "ioredis5";

import type { LibraryName } from "../../lab/chaos/compare/libraries.ts";
import type * as Holdfast from "../../src/index.ts";

type Work = () => Promise<unknown>;
/** Takes the lock, has the library extend it if it can, runs the work and awaits the release. */
export type Using = (key: string, work: Work) => Promise<unknown>;

export interface Locks {
  readonly using: Using;
  /** Only of holdfast. */
  readonly locker?: Holdfast.Locker;
  readonly close: () => Promise<unknown>;
}

/** The options are those of holdfast's locker, or of another library's ioredis clients. */
export type Open = (urls: readonly string[], options?: object) => Locks;

export type Peer = Exclude<LibraryName, `holdfast${string}`>;

export const TTL_MS = 10_000;

export function holdfastOf({ createLocker }: Pick<typeof Holdfast, "createLocker">) {
  return (urls: readonly string[], options?: object): Required<Locks> => {
    const mode = urls.length === 1 ? "single" : "quorum";
    const locker = createLocker({ mode, nodes: [...urls], restartGuard: "strict", ...options });
    return { locker, using: (key, work) => locker.using(key, work), close: () => locker.close() };
  };
}

export async function loadPeer(name: Peer): Promise<Open> {
  const [{ Redis: Client }, bind] = await Promise.all([import("ioredis5"), PEERS[name]()]);
  return (urls, options = {}) => {
    const clients = urls.map((url) => new Client(url, options).on("error", () => {}));
    // A majority suffices, so one client may still be connecting. Its QUIT would overtake its queued commands.
    const end = async (client: Redis) => (client.status === "ready" ? client.quit() : client.disconnect());
    return { using: bind(clients), close: () => Promise.all(clients.map(end)) };
  };
}

/** With local types: some of these packages have none that resolve. */
const load = <Module>(name: string) => import(name) as Promise<Module>;

type Class<Instance> = new (...args: unknown[]) => Instance;
type Bind = (clients: readonly Redis[]) => Using;
type Redlock = Class<{ using(keys: string[], ttlMs: number, work: Work): Promise<unknown> }>;
type Redlock4 = Class<{ lock(key: string, ttlMs: number): Promise<{ unlock(): Promise<unknown> }> }>;
type Semaphore = Record<"Mutex" | "RedlockMutex", Class<Record<"acquire" | "release", Work>>>;
type Universal = Record<
  "createLock" | "createRedlock",
  (settings: object) => { using(work: Work): Promise<unknown> }
>;

function redlock(Class: Redlock): Bind {
  return (clients) => {
    const locks = new Class(clients);
    return (key, work) => locks.using([key], TTL_MS, work);
  };
}

const PEERS: Readonly<Record<Peer, () => Promise<Bind>>> = {
  "redlock 5": async () => redlock((await load<{ default: Redlock }>("redlock")).default),
  "@sesamecare-oss/redlock": async () =>
    redlock((await load<{ Redlock: Redlock }>("@sesamecare-oss/redlock")).Redlock),
  async "redlock 4"() {
    const { default: Class } = await load<{ default: Redlock4 }>("redlock4");
    return (clients) => {
      const locks = new Class(clients);
      return async (key, work) => {
        const lock = await locks.lock(key, TTL_MS);
        await work();
        await lock.unlock();
      };
    };
  },
  async "redis-semaphore"() {
    const { Mutex, RedlockMutex } = await load<Semaphore>("redis-semaphore");
    return (clients) => async (key, work) => {
      const mutex = clients.length === 1 ? new Mutex(clients[0], key) : new RedlockMutex(clients, key);
      await mutex.acquire();
      await work();
      await mutex.release();
    };
  },
  async "redlock-universal"() {
    const library = await load<Universal & { IoredisAdapter: Class<object> }>("redlock-universal");
    return (clients) => {
      const adapters = clients.map((client) => new library.IoredisAdapter(client));
      return adapters.length === 1
        ? (key, work) => library.createLock({ adapter: adapters[0], key, ttl: TTL_MS }).using(work)
        : (key, work) => library.createRedlock({ adapters, key, ttl: TTL_MS }).using(work);
    };
  },
};
