/** A hash slot of a real cluster stays half moved, or its move is undone. The tests move whichever keys they find in the slot. */
import slotOf from "cluster-key-slot";
import { afterAll, beforeAll, expect, test } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { type RedisCluster, startRedisCluster } from "../../lab/chaos/servers/redis-cluster.ts";
import type { ServerNode } from "../../lab/chaos/servers/server-node.ts";
import { createLocker, type Lease, type Locker, QuorumUnreachableError } from "../../src/index.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { runCli } from "../harness/cli.ts";
import { failure } from "../harness/failure.ts";

const TIMEOUTS = { mode: "cluster", nodeTimeoutMs: 3_000, connectTimeoutMs: 10_000 } as const;
/** No lease and no quarantine ends during a test. */
const LONG = { ttlMs: 200_000, quarantineTtlMs: 200_000 };
const SHORT = { ttlMs: 8_000, quarantineTtlMs: 8_000 };

const cleanUp = afterEachTest();
let cluster: RedisCluster;

async function newCluster(times: typeof LONG): Promise<RedisCluster> {
  const servers = await startRedisCluster({ replicas: 0 });
  await Promise.all(servers.nodes.map((node) => node.cli("CONFIG", "SET", "cluster-node-timeout", 600_000)));
  await using operator = createLocker({ ...TIMEOUTS, ...times, nodes: servers.urls });
  await operator.init();
  return servers;
}

beforeAll(async () => {
  cluster = await newCluster(LONG);
});
afterAll(() => cluster.stop());

function coldClient(servers = cluster, times = LONG): Locker {
  const locker = createLocker({ ...TIMEOUTS, ...times, nodes: servers.urls });
  cleanUp(() => locker.close({ withinMs: 0 }));
  return locker;
}

async function client(servers = cluster, times = LONG): Promise<Locker> {
  const locker = coldClient(servers, times);
  await locker.ready({ timeoutMs: Infinity });
  return locker;
}

let lastMigration: Promise<unknown> = Promise.resolve();

/** One at a time: MIGRATE blocks its server, so two in opposite directions would wait for each other. */
function migrate(from: ServerNode, to: ServerNode, name: string): Promise<unknown> {
  const run = () => from.cli("MIGRATE", to.host, to.port, name, 0, 60_000, "REPLACE");
  return (lastMigration = lastMigration.then(run, run));
}

/** Begins to move the slot of `key`, and calls that off after the test. */
async function open(key: string, servers = cluster) {
  const slot = slotOf(key);
  const [from, to] = (await Promise.all(
    [slot, (slot + 8_000) % 16_384].map((each) => servers.ownerOf(each)),
  )) as [ServerNode, ServerNode];
  await to.cli("CLUSTER", "SETSLOT", slot, "IMPORTING", String(await from.cli("CLUSTER", "MYID")));
  await from.cli("CLUSTER", "SETSLOT", slot, "MIGRATING", String(await to.cli("CLUSTER", "MYID")));
  const callOffAt = (node: ServerNode) => node.cli("CLUSTER", "SETSLOT", slot, "STABLE");
  const callOff = () => Promise.all([from, to].map(callOffAt));
  cleanUp(callOff);
  const keysAt = async (node: ServerNode) =>
    ((await node.cli("CLUSTER", "GETKEYSINSLOT", slot, 100)) as string[]).toSorted();
  const atTarget = (...words: [string, ...string[]]) =>
    to.connected(
      async (redis) =>
        (
          await redis
            .pipeline()
            .asking()
            .call(...words)
            .exec()
        )?.[1]?.[1],
    );
  return {
    slot,
    keys: await keysAt(from),
    callOff,
    callOffAtSource: () => callOffAt(from),
    move: async (names: readonly string[]) => {
      for (const name of names) await migrate(from, to, name);
    },
    /** Copies these keys from the target over the source's, loses the target's others, and calls the move off. */
    undo: async (names: readonly string[] = []) => {
      await callOffAt(from);
      for (const name of names) await migrate(to, from, name);
      for (const name of await keysAt(to)) await atTarget("DEL", name);
      await callOff();
    },
    atTarget,
    /** The plain key, wherever it is. */
    get: async () => (await from.cli("GET", key).catch(() => atTarget("GET", key))) ?? null,
  };
}

type Move = Awaited<ReturnType<typeof open>>;

/** Plays a story for each of these parts of a slot's keys: none, all, each one, and all but each one. Every play has a slot of its own. */
async function forEachPart(
  name: string,
  take: (key: string) => Promise<Lease>,
  play: (lease: Lease, move: Move, part: readonly string[]) => Promise<void>,
): Promise<void> {
  const partsOf = (keys: readonly string[]) => [
    [],
    keys,
    ...keys.flatMap((key) => [[key], keys.filter((other) => other !== key)]),
  ];
  const start = async (index: number) => {
    const lease = await take(unusedKey(name));
    const move = await open(lease.key);
    return { lease, move, parts: partsOf(move.keys), index };
  };
  const first = await start(0);
  expect(first.move.keys, "the slot has the plain key").toContain(first.lease.key);
  const plays = [first];
  while (plays.length < first.parts.length) plays.push(await start(plays.length));
  await Promise.all(plays.map(({ lease, move, parts, index }) => play(lease, move, parts[index] ?? [])));
}

const usedSlots = new Set(["a", "b", "c"].map((key) => slotOf(key)));

function unusedKey(name: string): string {
  let count = 0;
  while (usedSlots.has(slotOf(`${name}:${count}`))) count++;
  usedSlots.add(slotOf(`${name}:${count}`));
  return `${name}:${count}`;
}

/** Its holder sends nothing until it is told to, like a frozen one. */
const frozen = (locker: Locker, shared: boolean) => (key: string) =>
  locker.acquire(key, { ttlMs: 100_000, autoExtend: false, shared });

async function expectRefused(rival: Locker, { key }: Lease, part: readonly string[]): Promise<void> {
  const outcome = await rival.acquire(key, { waitMs: 1_500 }).then(
    () => "S1: two holders",
    ({ code }) => code,
  );
  expect(outcome, `with ${part.join(", ")}`).toMatch(/^(?:ACQUIRE_TIMEOUT|QUORUM_UNREACHABLE)$/);
}

test.each([false, true])(
  "a lease is extended and released in a half moved slot (shared: %s)",
  async (shared) => {
    await forEachPart("half", frozen(await client(), shared), async (lease, { move, get }, part) => {
      await move(part);
      await lease.extend(200_000);
      expect(lease.remainingMs(), part.join()).toBeGreaterThan(100_000);
      expect(await lease.release(), part.join()).toMatchObject({ outcome: "released" });
      if (!shared) expect(await get(), part.join()).toBeNull();
    });
  },
);

test.each([false, true])(
  "no rival gets a key whose move loses keys, and a writer goes on (shared: %s)",
  async (shared) => {
    const rival = await client();
    await forEachPart("lost", frozen(await client(), shared), async (lease, { move, undo, get }, part) => {
      await move(part);
      await undo();
      await expectRefused(rival, lease, part);
      if (!shared) expect(await lease.extend().then(get), part.join()).toBe(lease.holder);
    });
    for (const other of ["a", "b", "c"]) await rival.using(other, () => {});
  },
);

test("no rival gets a key whose lease went on in a half moved slot, if the move is undone", async () => {
  const rival = await client();
  await forEachPart("left", frozen(await client(), false), async (lease, { move, undo }, part) => {
    await move(part);
    await lease.extend();
    await undo(part.filter((name) => name !== lease.key));
    await expectRefused(rival, lease, part);
  });
});

test("a new client doesn't get the key if a repair brings back only some of the slot's keys", async () => {
  const rival = coldClient();
  await forEachPart("revived", frozen(await client(), false), async (lease, { keys, move, undo }, part) => {
    await move(keys);
    await undo(part);
    await expectRefused(rival, lease, part);
  });
});

test("no rival gets the key if a repair copies all old keys over those of a later holder", async () => {
  const servers = await newCluster(SHORT);
  cleanUp(() => servers.stop());
  const [alice, bob, rival] = await Promise.all([0, 1, 2].map(() => client(servers, SHORT)));
  await (await alice!.acquire("replaced", { waitMs: Infinity })).detach();
  const { keys, move, callOffAtSource, undo } = await open("replaced", servers);
  await move(keys);
  await callOffAtSource();
  const lease = await bob!.acquire("replaced", { waitMs: Infinity, autoExtend: false });
  await undo(keys);
  const next = await rival!.acquire("replaced", { waitMs: Infinity });
  expect(lease.isHeld(), "S1: two holders").toBe(false);
  expect(next.fence).toBeGreaterThan(lease.fence);
});

test("a lease is extended in a half moved slot while another client waits for it", async () => {
  const lease = await frozen(await client(), false)(unusedKey("awaited"));
  void (await client()).acquire(lease.key, { waitMs: Infinity }).catch(() => {});
  await waitFor(() => lease.extend().then(() => lease.waiters > 0), { what: "it has queued" });
  await open(lease.key);
  await lease.extend(200_000);
  expect(lease.remainingMs()).toBeGreaterThan(100_000);
});

test("a lease that downgrades in a half moved slot admits readers after the move", async () => {
  const lease = await frozen(await client(), false)(unusedKey("downgraded"));
  const reader = await client();
  const { callOff } = await open(lease.key);
  await lease.downgrade();
  await lease.extend(200_000);
  expect(lease.remainingMs()).toBeGreaterThan(100_000);
  await callOff();
  await lease.extend();
  expect((await reader.inspect(lease.key)).readers?.map(({ holder }) => holder)).toEqual([lease.holder]);
});

test("no extension counts, and no release deletes, once the lock is another's", async () => {
  const lease = await frozen(await client(), false)(unusedKey("taken"));
  const { move, atTarget, get } = await open(lease.key);
  await move([lease.key]);
  await atTarget("SET", lease.key, "rival");
  await expect(lease.extend(200_000)).rejects.toThrow(/code: (?:QUORUM_UNREACHABLE|LEASE_LOST)$/);
  await lease.release();
  expect(await get()).toBe("rival");
});

test("a move that is called off with all its keys in place costs no quarantine", async () => {
  const lease = await frozen(await client(), false)(unusedKey("intact"));
  const rival = await client();
  const { callOff } = await open(lease.key);
  expect(await rival.tryAcquire(lease.key), "the slot has both keys, so it names the holder").toBeUndefined();
  expect(await failure(rival.acquire(`{${lease.key}}:new`, { waitMs: 1_000 }))).toBeInstanceOf(
    QuorumUnreachableError,
  );
  await callOff();
  await lease.release();
  await rival.using(lease.key, { waitMs: 60_000 }, () => {});
});

test("ready() names a slot that only its target still imports", async () => {
  const { slot, callOffAtSource } = await open(unusedKey("stray"));
  await callOffAtSource();
  const locker = coldClient();
  const isNamed = async () =>
    (await failure(locker.ready({ timeoutMs: 1 }))).message.includes(`slot ${slot} is`);
  await waitFor(isNamed, { what: "the slot is named" });
});

test("ready() and doctor name the slot, other slots lock, and so does that one once the move has ended", async () => {
  const [locker, key] = [await client(cluster, { ...LONG, ttlMs: 4_000 }), unusedKey("named")];
  const { slot, callOff } = await open(key);
  const words = `slot ${slot} is being moved to another server`;
  expect((await failure(locker.ready({ timeoutMs: 1 }))).message).toContain(words);
  const doctor = await runCli(["doctor", "--mode", "cluster", "--nodes", cluster.urls.join(), "--json"]);
  expect([doctor.code, doctor.out]).toEqual([1, expect.stringContaining(words)]);
  for (const other of ["a", "b", "c"]) await locker.using(other, () => {});
  const waiting = Promise.all([
    locker.ready({ timeoutMs: Infinity }),
    locker.using(key, { waitMs: Infinity }, () => "done"),
  ]);
  await callOff();
  expect(await waiting).toEqual([undefined, "done"]);
});
