/** Each way to take a lock with holdfast, beside the nearest one of another library. All use one server, and default options unless they name one. */
import { Redis } from "ioredis5";

import type * as Holdfast from "../../src/index.ts";
import type * as Iovalkey from "../../src/integrations/clients/iovalkey.ts";
import type * as NodeRedis from "../../src/integrations/clients/node-redis.ts";
import type * as Glide from "../../src/integrations/clients/valkey-glide.ts";
import type * as Fastify from "../../src/integrations/plugins/fastify.ts";
import type * as Nest from "../../src/integrations/plugins/nestjs.ts";
import type * as Cron from "../../src/integrations/plugins/node-cron.ts";
import type * as Facade from "../../src/integrations/redlock/index.ts";
import type * as Prometheus from "../../src/observe/prometheus.ts";
import { entryInWorker } from "../builds.ts";
import { TTL_MS, type Using } from "../speed/using.ts";

type Open = (url: string) => Promise<Using>;
type Locker = Holdfast.Locker;
type Handle = { release(): Promise<unknown> };

async function lockerOf(node: unknown, options?: object): Promise<Locker> {
  const { createLocker } = await entryInWorker<typeof Holdfast>(".");
  return createLocker({ mode: "single", nodes: [node as string], ...options });
}

const ours =
  (bind: (locker: Locker) => Using, options?: object): Open =>
  async (url) =>
    bind(await lockerOf(url, options));

const plainly =
  (locker: Locker): Using =>
  (key, work) =>
    locker.using(key, work);

const around =
  (acquire: (key: string) => Promise<Handle>): Using =>
  async (key, work) => {
    const lock = await acquire(key);
    await work();
    await lock.release();
  };

const keysOf = (key: string) => Array.from({ length: 64 }, (_, index) => `${key}:${index}`);
const longKey = (key: string) => key.padEnd(900, "x");

type RedlockClass = new (clients: Redis[]) => Pick<Facade.Redlock, "using" | "acquire">;
type Bind = (redlock: InstanceType<RedlockClass>) => Using;
const usingOf: Bind = (redlock) => (key, work) => redlock.using([key], TTL_MS, work);
const acquireOf: Bind = (redlock) => around((key) => redlock.acquire([key], TTL_MS));

const facade =
  (bind: Bind): Open =>
  async (url) =>
    bind(new (await entryInWorker<typeof Facade>("redlock")).Redlock([new Redis(url)]));

/** With local types: not all of these packages have any that resolve. */
const load = <Module>(name: string) => import(name) as Promise<Module>;
type Class<Instance> = new (...args: unknown[]) => Instance;
type Mutex = Handle & { acquire(): Promise<void> };

const redlock =
  (bind: Bind): OpenPeer =>
  async (client) =>
    bind(new (await load<{ default: RedlockClass }>("redlock")).default([client]));

const semaphore =
  (kind: "Mutex" | "Semaphore", argumentsFor: (key: string) => unknown[] = (key) => [key]): OpenPeer =>
  async (client) => {
    const library = await load<Record<typeof kind, Class<Mutex>>>("redis-semaphore");
    return around(async (key) => {
      const lock = new library[kind](client, ...argumentsFor(key));
      await lock.acquire();
      return lock;
    });
  };

type OpenPeer = (client: Redis) => Promise<Using>;

export const PEERS = {
  "redis-semaphore": semaphore("Mutex"),
  "redis-semaphore, long key": semaphore("Mutex", (key) => [longKey(key)]),
  "redis-semaphore's `Semaphore`": semaphore("Semaphore", (key) => [key, 10]),
  "redlock's `using`": redlock(usingOf),
  "redlock's `acquire`": redlock(acquireOf),
  "redlock, 64 keys": redlock((locks) => (key, work) => locks.using(keysOf(key), TTL_MS, work)),
  "`SET NX`": (client) =>
    Promise.resolve(async (key, work) => (await client.set(key, 1, "PX", 60_000, "NX")) && work()),
} satisfies Record<string, OpenPeer>;

export type Peer = keyof typeof PEERS;

/** The peer is redis-semaphore's `Mutex`, unless a way names another. */
export const WAYS: Readonly<Record<string, readonly [Open, Peer?]>> = {
  "`using`": [ours(plainly)],
  "`using` with `ttlMs` and `signal`": [
    ours((locker) => {
      const { signal } = new AbortController();
      return (key, work) => locker.using(key, { ttlMs: 30_000, signal }, work);
    }),
  ],
  "`using` that reads its signal": [
    ours((locker) => (key, work) => locker.using(key, ({ signal }) => signal.aborted || work())),
    "redlock's `using`",
  ],
  "`using`, a key of 900 bytes": [
    ours((locker) => (key, work) => locker.using(longKey(key), work)),
    "redis-semaphore, long key",
  ],
  "`using`, 64 keys": [ours((locker) => (key, work) => locker.using(keysOf(key), work)), "redlock, 64 keys"],
  "`using`, shared": [ours((locker) => (key, work) => locker.using(key, { shared: true }, work))],
  "`using` with Prometheus metrics": [
    async (url) => {
      const { prometheusObserver } = await entryInWorker<typeof Prometheus>("prometheus");
      return plainly(await lockerOf(url, { observer: prometheusObserver() }));
    },
  ],
  "`tryUsing`": [ours((locker) => (key, work) => locker.tryUsing(key, work))],
  "`acquire`": [ours((locker) => around((key) => locker.acquire(key)))],
  "`lock(name).using`": [ours((locker) => (key, work) => locker.lock(key).using(work))],
  "`semaphore`, 10 permits": [
    ours((locker) => (key, work) => locker.semaphore(key, { permits: 10 }).using(work)),
    "redis-semaphore's `Semaphore`",
  ],
  "`computeOnce`": [
    ours((locker) => (key, work) => locker.computeOnce(key, { read: () => undefined, compute: work })),
  ],
  "`oncePer`": [ours((locker) => (key, work) => locker.oncePer("minute", key, work)), "`SET NX`"],
  "The facade's `using`": [facade(usingOf), "redlock's `using`"],
  "The facade's `acquire`": [facade(acquireOf), "redlock's `acquire`"],
  "node-redis": [
    async (url) => {
      const [{ nodeRedis }, { createClient }] = [
        await entryInWorker<typeof NodeRedis>("node-redis"),
        await import("redis"),
      ];
      return plainly(await lockerOf(nodeRedis(createClient({ url }))));
    },
  ],
  iovalkey: [
    async (url) => {
      const [{ iovalkey }, { Valkey }] = [
        await entryInWorker<typeof Iovalkey>("iovalkey"),
        await import("iovalkey"),
      ];
      return plainly(await lockerOf(iovalkey(new Valkey(url, { lazyConnect: true }))));
    },
  ],
  GLIDE: [
    async (url) => {
      const { valkeyGlide } = await entryInWorker<typeof Glide>("valkey-glide");
      const { GlideClient } = await import("@valkey/valkey-glide");
      const { hostname: host, port } = new URL(url);
      return plainly(await lockerOf(valkeyGlide(GlideClient, { addresses: [{ host, port: Number(port) }] })));
    },
  ],
  "Fastify's `app.locker`": [
    async (url) => {
      const app = (await import("fastify")).default();
      await app.register((await entryInWorker<typeof Fastify>("fastify")).holdfast, {
        mode: "single",
        nodes: [url],
      });
      return plainly(app.locker);
    },
  ],
  "NestJS's `@Locked`": [nest],
  "node-cron's coordinator": [
    async (url) => {
      const coordinator = (await entryInWorker<typeof Cron>("node-cron")).runCoordinator(await lockerOf(url));
      return async (key, work) => {
        const run = `${key}:${new Date().toISOString()}`;
        if (await coordinator.shouldRun(run, 60_000)) await work();
        coordinator.onComplete(run);
      };
    },
    "`SET NX`",
  ],
};

async function nest(url: string): Promise<Using> {
  await import("reflect-metadata");
  const [{ Module }, { NestFactory }] = [await import("@nestjs/common"), await import("@nestjs/core")];
  const { HoldfastModule, Locked } = await entryInWorker<typeof Nest>("nestjs");
  class Orders {
    async run(_key: string, work: () => Promise<unknown>): Promise<unknown> {
      return work();
    }
  }
  const descriptor = Object.getOwnPropertyDescriptor(Orders.prototype, "run")!;
  Locked((key: string) => key)(Orders.prototype, "run", descriptor);
  Object.defineProperty(Orders.prototype, "run", descriptor);
  Module({ imports: [HoldfastModule.forRoot({ mode: "single", nodes: [url] })], providers: [Orders] })(
    Orders,
  );
  const orders = (await NestFactory.createApplicationContext(Orders, { logger: false })).get(Orders);
  return (key, work) => orders.run(key, work);
}
