/** One program runs with redlock and with `holdfast/redlock`, on the same servers, and gets the same results. */
import { createRequire } from "node:module";
import { inspect } from "node:util";

import { Cluster as ClusterClient, Redis } from "ioredis5";
import { describe, expect, test } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import type { Cluster } from "../../lab/chaos/servers/cluster.ts";
import { startRedisCluster } from "../../lab/chaos/servers/redis-cluster.ts";
import * as ours from "../../src/integrations/redlock/index.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { failure } from "../harness/failure.ts";
import { fleetsFor, untilAllGrant } from "../harness/fleet.ts";
import { ownKeyNames } from "../harness/own-keys.ts";
import { endLockOn } from "../harness/end-lock.ts";

type Library = Pick<typeof ours, "default" | "Lock">;
type Settings = ConstructorParameters<typeof ours.Redlock>[1];

const require = createRequire(import.meta.url);
const theirs = require("redlock") as Library;
const theirs4 = { default: require("redlock4") } as Library;

const cleanUp = afterEachTest();
const servers = fleetsFor(cleanUp);

const NO_QUORUM = "The operation was unable to achieve a quorum during its retry window.";
const MINUTE = 60_000;
/** For calls that must fail. Those that must succeed tolerate a slow reply. */
const ONCE = { retryCount: 0 };
const PATIENT = { retryCount: -1, retryDelay: 20 };

function clientsOf(cluster: Cluster, options: object = {}): Redis[] {
  const clients = cluster.urls.map((url) => new Redis(url, options));
  for (const client of clients) client.on("error", () => {});
  cleanUp(() => clients.forEach((client) => client.disconnect()));
  return clients;
}

function made(library: Library, cluster: Cluster, settings: Settings = {}): ours.Redlock {
  return new library.default(clientsOf(cluster), settings);
}

async function warningsDuring(work: () => Promise<unknown>): Promise<string[]> {
  const warnings: string[] = [];
  const record = ({ message }: Error) => {
    if (message.startsWith("holdfast/redlock")) warnings.push(message);
  };
  process.on("warning", record);
  cleanUp(() => process.off("warning", record));
  await work();
  await new Promise(setImmediate);
  process.off("warning", record);
  return warnings;
}

const many = (count: number) => Array.from({ length: count }, (_, index) => `stock:${index}`);

describe.each([1, 3])("resources, on %i servers", (size) => {
  test("holdfast/redlock and redlock exclude each other on unusual resource names and long lists", async () => {
    const cluster = await servers(size);
    const slow = { holdfast: { nodeTimeoutMs: 9_000 } };
    const [mine, other] = [made(ours, cluster, slow), made(theirs, cluster)];
    const lists: unknown[][] = [
      [4711],
      [7n, true],
      [{ toString: () => "507f1f77bcf86cd799439011" }],
      [Buffer.from("bücher")],
      [""],
      ["half \uD83D"],
      [`page:${"a/".repeat(50_000)}`],
      ["login:user-7:line", "garden:fence", "file:shared-by"],
      many(65),
      many(2_000),
      many(4_001),
    ];
    for (const list of lists as string[][]) {
      const last = list.slice(-1);
      const lock = await mine.acquire(list, MINUTE, PATIENT);
      expect(lock.resources).toEqual(list);
      expect((await failure(other.acquire(last, MINUTE, ONCE))).message).toBe(NO_QUORUM);
      await (await lock.extend(2 * MINUTE)).release();
      const theirLock = await other.acquire(last, MINUTE, PATIENT);
      expect((await failure(mine.acquire(list, MINUTE, ONCE))).message).toBe(NO_QUORUM);
      await theirLock.release();
      await (await other.acquire(list, MINUTE, PATIENT)).release();
      expect(await mine.using(list, MINUTE, PATIENT, async () => "ran")).toBe("ran");
    }
  });
});

test("both libraries always grant an empty resource list", async () => {
  const cluster = await servers(1);
  for (const redlock of [made(theirs, cluster), made(ours, cluster)]) {
    const lock = await redlock.acquire([], MINUTE);
    expect(await redlock.using([], MINUTE, async () => "ran")).toBe("ran");
    expect(lock.resources).toEqual([]);
    await lock.release();
  }
});

test("rejects reserved resource names, null, undefined and non-UTF-8 buffers", async () => {
  const redlock = made(ours, await servers(1));
  for (const name of await ownKeyNames())
    expect(await failure(redlock.acquire([name], MINUTE))).toMatchObject({ code: "CONFIG_INVALID" });
  for (const resource of [undefined, null, Buffer.from([0xff])])
    expect(await failure(redlock.acquire([resource as never], MINUTE))).toMatchObject({ option: "resource" });
});

describe("error compatibility", () => {
  async function said(work: () => unknown): Promise<string> {
    const { name, message } = await failure(Promise.resolve().then(work));
    return /^(Execution|Lock)Error$/.test(name) ? `${name}: ${message}` : message;
  }

  test("errors have the same names and messages as in redlock 5", async () => {
    const cluster = await servers(1);
    const story = async (library: Library, key: string) => {
      const redlock = made(library, cluster, { retryCount: 3, retryDelay: 1 });
      const [first, stolen] = [
        await redlock.acquire([key], MINUTE),
        await redlock.acquire([`${key}2`], MINUTE),
      ];
      const busy = await said(() => redlock.acquire([key], MINUTE));
      const busyUsing = await said(() => redlock.using([key], MINUTE, async () => {}));
      const second = await first.extend(MINUTE);
      await second.release();
      await cluster.nodes[0]?.cli("SET", `${key}2`, "another holder");
      let signalled = "";
      const lost = await said(() =>
        redlock.using([`${key}3`], 2_000, async (signal) => {
          await endLockOn(cluster.nodes[0]!, `${key}3`);
          await waitFor(() => signal.aborted, { what: "the loss is signalled" });
          signalled = signal.error?.name ?? "";
        }),
      );
      return {
        busy,
        busyUsing,
        lost,
        signalled,
        replaced: await said(() => first.extend(MINUTE)),
        releasedTwice: await said(() => second.release()),
        stolen: await said(() => stolen.extend(MINUTE)),
        fraction: await said(() => redlock.acquire([key], 1.5)),
        text: await said(() => redlock.acquire([key], "1000" as never)),
        noRoutine: await said(() => redlock.using([key], MINUTE, {})),
        noClient: await said(() => new library.default([])),
      };
    };
    expect(await story(ours, "a")).toEqual(await story(theirs, "b"));
  });

  test("errors match redlock 4, and extend() updates the lock in place as it does there", async () => {
    const cluster = await servers(1);
    const story = async (library: Library) => {
      const redlock = made(library, cluster, { retryCount: 3, retryDelay: 1 });
      const lock = await redlock.lock(["a", "b"], "60000" as never);
      await lock.extend(MINUTE);
      const isSame = (await lock.extend(MINUTE)) === lock;
      const { attempts } = (await failure(redlock.lock("a", MINUTE))) as ours.ExecutionError;
      const busy = await said(() => redlock.lock(["a", "c"], MINUTE));
      await lock.unlock();
      const [expired, twice] = [await said(() => lock.extend(MINUTE)), await said(() => lock.unlock())];
      return { isSame, attempts, lockAttempts: lock.attempts, busy, expired, twice };
    };
    expect(await story(ours)).toEqual(await story(theirs4));
  });
});

test("inspecting or serialising an error never reveals the password", async () => {
  const cluster = await servers(1);
  await cluster.nodes[0]?.cli("ACL", "SETUSER", "app", "on", ">hunter2", "~*", "&*", "+@all");
  const over = (password: string) => new ours.Redlock(clientsOf(cluster, { username: "app", password }));
  const redlock = over("hunter2");
  const lock = await redlock.acquire(["a"], MINUTE);
  const errors = [await failure(redlock.acquire(["a"], MINUTE, ONCE))];
  await lock.release();
  errors.push(await failure(lock.release()), await failure(over("hunter2!").acquire(["a"], MINUTE, ONCE)));
  for (const error of errors) {
    const [stats] = await Promise.all((error as ours.ExecutionError).attempts);
    expect(stats?.votesAgainst.size).toBe(1);
    // Node prints an uncaught error without custom inspection.
    for (const options of [{}, { customInspect: false }, { getters: true }])
      expect(inspect(error, { depth: Infinity, showHidden: true, ...options })).not.toContain("hunter2");
    expect(JSON.stringify(error)).not.toContain("hunter2");
  }
});

test("holdfast/redlock locks on a server that may evict, and grants no lock that it has evicted", async () => {
  const cluster = await servers(1);
  const [node] = cluster.nodes;
  await node?.cli("CONFIG", "SET", "maxmemory", "500mb", "maxmemory-policy", "volatile-lru");
  const open = () => made(ours, cluster, { retryCount: 0, holdfast: { maxTtlMs: 3_000 } });
  const [holder, rival] = [open(), open()];
  expect(await warningsDuring(() => rival.acquire(["b"], 3_000))).toEqual([]);
  const lock = await holder.acquire(["a"], 3_000);
  await node?.cli("CONFIG", "SET", "maxmemory", "1");
  await node?.cli("CONFIG", "SET", "maxmemory", "500mb");
  expect(await node?.cli("EXISTS", "a")).toBe(0);
  const isGranted = await rival.acquire(["a"], MINUTE).then(
    () => true,
    () => false,
  );
  expect(isGranted && lock.lease.isHeld()).toBe(false);
});

describe("a lock that is rebuilt from its value", () => {
  test.each([
    ["holdfast", ours, ours],
    ["redlock", theirs, ours],
  ])(
    "a lock taken by %s can be rebuilt from its value, then extended and released by another instance",
    async (_, first, second) => {
      const cluster = await servers(3);
      const [here, there] = [made(first, cluster), made(second, cluster)];
      for (const redlock of [here, there]) await untilAllGrant(redlock);
      const { resources, value, expiration, attempts } = await here.acquire(["a", "b"], MINUTE);
      await Promise.all(attempts);
      const forged = new second.Lock(there, resources, "another value", [], expiration);
      expect((await failure(there.release(forged, ONCE))).message).toBe(NO_QUORUM);
      const extended = await new second.Lock(there, resources, value, [], expiration).extend(10 * MINUTE);
      await Promise.all(extended.attempts);
      for (const node of cluster.nodes) expect(Number(await node.cli("PTTL", "b"))).toBeGreaterThan(MINUTE);
      await made(second, cluster).release({ resources, value } as ours.Lock);
      // The first holder never hears of that release.
      await (await here.acquire(["a"], MINUTE)).release();
    },
  );

  test("releasing a lock rebuilt in the holder's process also ends the original lease", async () => {
    const redlock = made(ours, await servers(1));
    const lock = await redlock.acquire(["a"], MINUTE);
    const rebuilt = new ours.Lock(redlock, ["a"], lock.value, [], lock.expiration);
    expect(rebuilt.fence).toBe(0);
    await rebuilt.release();
    expect(lock.lease.isHeld()).toBe(false);
  });
});

test("extending with a shorter duration frees the lock sooner, but not before its new expiration", async () => {
  const cluster = await servers(1);
  const [mine, other] = [made(ours, cluster), made(theirs, cluster)];
  const { expiration } = await (await mine.acquire(["a"], 60 * MINUTE)).extend(100);
  await (await other.acquire(["a"], MINUTE, PATIENT)).release();
  expect(Date.now()).toBeGreaterThan(expiration);
});

test("a waiting call is notified when the same instance releases", async () => {
  const redlock = made(ours, await servers(1), { retryCount: 1, retryDelay: 60 * MINUTE });
  const lock = await redlock.acquire(["a"], 60 * MINUTE);
  const waiting = redlock.acquire(["a"], MINUTE);
  await failure(redlock.acquire(["a"], MINUTE, ONCE));
  await lock.release();
  await (await waiting).release();
});

describe("clients", () => {
  test("the Redlock constructor opens no connection for lazy clients or stubs", async () => {
    const cluster = await servers(1);
    const [lazy] = clientsOf(cluster, { lazyConnect: true }) as [Redis];
    let duplicates = 0;
    const duplicate = lazy.duplicate.bind(lazy);
    lazy.duplicate = (override) => (duplicates++, duplicate(override));
    const redlock = new ours.Redlock([lazy]);
    expect(duplicates).toBe(0);
    await (await redlock.acquire(["a"], MINUTE)).release();
    const stubbed = new ours.Redlock([{} as Redis]);
    expect(await failure(stubbed.acquire(["a"], MINUTE))).toMatchObject({ code: "CONFIG_INVALID" });
  });

  test("follows select(), whether it comes before the constructor, after it or unawaited", async () => {
    const cluster = await servers(1);
    const [[mine], [other]] = [clientsOf(cluster), clientsOf(cluster)] as [[Redis], [Redis]];
    void mine.select(2);
    const [facade, redlock] = [new ours.Redlock([mine]), new theirs.default([other])];
    const locks = [];
    for (const db of [2, 0, 3]) {
      void mine.select(db);
      const acquiring = facade.acquire(["own"], MINUTE);
      await other.select(db);
      locks.push(await acquiring);
      expect((await failure(redlock.acquire(["own"], MINUTE, ONCE))).message).toBe(NO_QUORUM);
      await redlock.acquire(["theirs"], MINUTE);
      expect((await failure(facade.acquire(["theirs"], MINUTE, ONCE))).message).toBe(NO_QUORUM);
    }
    for (const lock of locks) await (await lock.extend(MINUTE)).release();
    await other.select(2);
    expect(await other.exists("own")).toBe(0);

    // While it reconnects, ioredis shows the database of its options.
    mine.disconnect(true);
    await new Promise((resolve) => mine.once("connecting", resolve));
    expect((await failure(facade.acquire(["theirs"], MINUTE, ONCE))).message).toBe(NO_QUORUM);
    await facade.acquire(["late"], MINUTE);
    await other.select(3);
    expect(await other.exists("late")).toBe(1);
  });

  test("the setting db overrides select()", async () => {
    const clients = clientsOf(await servers(1));
    await clients[0]?.select(2);
    await new ours.Redlock(clients, { db: 0 }).acquire(["a"], MINUTE);
    expect(await clients[0]?.exists("a")).toBe(0);
  });

  test("with an ioredis Cluster client, holdfast/redlock and redlock exclude each other", async () => {
    const cluster = await startRedisCluster();
    cleanUp(() => cluster[Symbol.asyncDispose]());
    const client = new ClusterClient(cluster.urls);
    cleanUp(() => client.disconnect());
    const [mine, other] = [new ours.Redlock([client]), new theirs.default([client])];
    const lock = await mine.acquire(["{order}:1", "{order}:2"], MINUTE, PATIENT);
    expect((await failure(other.acquire(["{order}:2"], MINUTE, ONCE))).message).toBe(NO_QUORUM);
    await lock.release();
    await other.acquire(["{order}:2"], MINUTE, PATIENT);
    expect((await failure(mine.acquire(["{order}:2"], MINUTE, ONCE))).message).toBe(NO_QUORUM);
    expect(() => new ours.Redlock([client, client.duplicate([], { lazyConnect: true })])).toThrow(
      /the only client/,
    );
  });
});
