/** Checks docs/migrating.md: holdfast and each other library exclude each other, and take turns, on the same servers. */
import { Redis } from "ioredis5";
import { Mutex, RedlockMutex } from "redis-semaphore";
import { createLock, createRedlock, IoredisAdapter } from "redlock-universal";
import { describe, expect, test } from "vitest";

import type { Cluster } from "../../lab/chaos/servers/cluster.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { createLocker, type Locker, type LockerOptions } from "../../src/index.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { failure } from "../harness/failure.ts";
import { PATIENT } from "../harness/patient.ts";

const cleanUp = afterEachTest();
const servers = serversFor(cleanUp);

/** A lock of another library. */
interface Theirs {
  take(): Promise<unknown>;
  /** Resolves to true if the lock was acquired. */
  try(): Promise<boolean>;
  give(): Promise<unknown>;
}

function clientsOf(cluster: Cluster): Redis[] {
  const clients = cluster.urls.map((url) => new Redis(url));
  for (const client of clients) client.on("error", () => {});
  cleanUp(() => clients.forEach((client) => client.disconnect()));
  return clients;
}

async function lockerOf(clients: Redis[], options: Partial<LockerOptions> = {}): Promise<Locker> {
  const mode = clients.length === 1 ? "single" : "quorum";
  const locker = createLocker({ mode, nodes: clients, ...PATIENT, ...options } as LockerOptions);
  cleanUp(() => locker.close({ withinMs: 0 }));
  await locker.init();
  return locker;
}

function mutexOf(clients: Redis[]): Theirs {
  const [client] = clients as [Redis];
  const options = { acquireAttemptsLimit: 1, lockTimeout: PATIENT.ttlMs };
  const mutex =
    clients.length === 1
      ? new Mutex(client as never, "k", options)
      : new RedlockMutex(clients as never, "k", options);
  cleanUp(() => mutex.stopRefresh());
  return { take: () => mutex.acquire(), try: () => mutex.tryAcquire(), give: () => mutex.release() };
}

function universalOf(clients: Redis[]): Theirs {
  const adapters = clients.map((client) => new IoredisAdapter(client as never));
  const options = { key: "k", ttl: PATIENT.ttlMs, retryAttempts: 0 };
  const [adapter] = adapters as [IoredisAdapter];
  const lock =
    clients.length === 1 ? createLock({ adapter, ...options }) : createRedlock({ adapters, ...options });
  let handle: Awaited<ReturnType<typeof lock.acquire>> | undefined;
  const take = async () => (handle = await lock.acquire());
  const isTaken = () =>
    take().then(
      () => true,
      () => false,
    );
  return { take, try: isTaken, give: async () => handle && lock.release(handle) };
}

describe.each([
  ["redis-semaphore", mutexOf, "mutex:"],
  ["redlock-universal", universalOf, ""],
] as const)("%s", (_, theirsOf, keyPrefix) => {
  test.each([1, 3])(
    "holdfast and the other library exclude each other and take turns on %i nodes",
    async (size) => {
      const cluster = await servers(size);
      const locker = await lockerOf(clientsOf(cluster), { keyPrefix });
      const theirs = theirsOf(clientsOf(cluster));
      const lease = await locker.acquire("k");
      expect(await theirs.try()).toBe(false);
      await lease.release();
      await theirs.take();
      expect(await failure(locker.acquire("k", { waitMs: 0 }))).toMatchObject({ code: "ACQUIRE_TIMEOUT" });
      // The other library sends no release notice, so the waiter must poll.
      const waiting = locker.acquire("k", { waitMs: 60_000 });
      await theirs.give();
      await (await waiting).release();
    },
  );
});

test("a detached lease is no longer extended and expires after its TTL, like stopRefresh", async () => {
  const locker = await lockerOf(clientsOf(await servers(1)));
  await (await locker.acquire("long", { autoExtend: true })).detach();
  expect(await locker.tryAcquire("long")).toBeUndefined();
  // Its automatic extensions would keep it for ever.
  await (await locker.acquire("k", { ttlMs: 3_000, autoExtend: true })).detach();
  await waitFor(async () => (await locker.inspect("k")).holder === undefined, { what: "its ttl is over" });
});
