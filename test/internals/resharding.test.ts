/** D5 and D6 on a real cluster, by the names of the stored keys. ../integration/cluster-resharding.test.ts has what users see. */
import { afterAll, beforeAll, expect, test } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { type RedisCluster, startRedisCluster } from "../../lab/chaos/servers/redis-cluster.ts";
import type { ServerNode } from "../../lab/chaos/servers/server-node.ts";
import { slotOf, tagOf } from "../../src/cluster/slots.ts";
import { createLocker, type Locker } from "../../src/index.ts";
import { markerText, parseMarker } from "../../src/node/marker-text.ts";
import { ownKeysOf } from "../../src/node/reserved-names.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { failure } from "../harness/failure.ts";

const OPTIONS = { mode: "cluster", ttlMs: 200_000, nodeTimeoutMs: 3_000, connectTimeoutMs: 10_000 } as const;

const cleanUp = afterEachTest();
let cluster: RedisCluster;

beforeAll(async () => {
  cluster = await startRedisCluster();
  await using operator = createLocker({ ...OPTIONS, nodes: cluster.urls });
  await operator.init();
});
afterAll(() => cluster.stop());

async function client(more: { restartGuard?: "trust"; ttlMs?: number } = {}): Promise<Locker> {
  const locker = createLocker({ ...OPTIONS, ...more, nodes: cluster.urls });
  cleanUp(() => locker.close({ withinMs: 0 }));
  await locker.ready({ timeoutMs: Infinity });
  return locker;
}

/** Begins to move the slot of `key`, and calls that off after the test. */
async function open(key: string) {
  const slot = slotOf(key);
  const [from, to] = (await Promise.all(
    [slot, (slot + 8_000) % 16_384].map((each) => cluster.ownerOf(each)),
  )) as [ServerNode, ServerNode];
  await to.cli("CLUSTER", "SETSLOT", slot, "IMPORTING", String(await from.cli("CLUSTER", "MYID")));
  await from.cli("CLUSTER", "SETSLOT", slot, "MIGRATING", String(await to.cli("CLUSTER", "MYID")));
  const callOff = () => Promise.all([from, to].map((node) => node.cli("CLUSTER", "SETSLOT", slot, "STABLE")));
  cleanUp(async () => {
    await callOff();
  });
  const names = {
    lock: key,
    record: `{${key}}:fence`,
    readers: `{${key}}:shared-by`,
    marker: ownKeysOf(tagOf(slot)).marker,
    seal: `${ownKeysOf(tagOf(slot)).marker}:{seal}`,
    ledger: `${ownKeysOf(tagOf(slot)).marker}:{ledger}`,
  };
  type Part = keyof typeof names;
  const moved = new Set<Part>();
  const keysAt = (node: ServerNode) => node.connected((redis) => redis.cluster("GETKEYSINSLOT", slot, 100));
  const loseMoved = () =>
    to.connected(async (redis) => {
      for (const part of moved) await redis.pipeline().asking().del(names[part]).exec();
    });
  return {
    slot,
    callOff,
    callOffAtSource: () => from.cli("CLUSTER", "SETSLOT", slot, "STABLE"),
    finish: async () => {
      const keys = await keysAt(from);
      await from.cli("MIGRATE", to.host, to.port, "", 0, 60_000, "KEYS", ...keys);
      const id = String(await to.cli("CLUSTER", "MYID"));
      for (const node of [to, from]) await node.cli("CLUSTER", "SETSLOT", slot, "NODE", id);
      return to;
    },
    /** Brings these keys back from the target, and calls the move off. */
    repair: async (parts: readonly Part[]) => {
      await from.cli("CLUSTER", "SETSLOT", slot, "STABLE");
      for (const part of parts)
        await to.cli("MIGRATE", from.host, from.port, names[part], 0, 60_000, "REPLACE");
      await loseMoved();
      await callOff();
    },
    loseMoved,
    move: async (parts: readonly Part[]) => {
      for (const part of parts) await from.cli("MIGRATE", to.host, to.port, names[part], 0, 60_000);
      for (const part of parts) moved.add(part);
    },
    ask: (command: string, part: Part, ...args: string[]) =>
      (moved.has(part) ? to : from).connected(async (redis) => {
        await redis.asking();
        return redis.call(command, names[part], ...args).catch(() => null);
      }),
  };
}

test.each([
  [[]],
  [["lock"]],
  [["record"]],
  [["marker"]],
  [["seal"]],
  [["ledger"]],
  [["lock", "record", "marker", "seal", "ledger"]],
] as const)(
  "a lease is extended and released while its slot is half moved, with %j on the target",
  async (parts) => {
    const key = `half:${parts.join()}`;
    const lease = await (await client()).acquire(key, { ttlMs: 100_000 });
    const { move, ask } = await open(key);
    await move(parts);
    const endOf = async () => Number(String(await ask("GET", "record")).split(" ")[1]);
    const [end, expiry] = [await endOf(), Number(await ask("PTTL", "lock"))];
    await lease.extend(200_000);
    expect(await endOf()).toBeGreaterThanOrEqual(end + 100_000);
    expect(await ask("PTTL", "lock")).toBeGreaterThan(expiry);
    expect(lease.remainingMs()).toBeGreaterThan(100_000);
    expect(await lease.release()).toMatchObject({ outcome: "released" });
    expect(await ask("GET", "lock")).toBeNull();
  },
);

test("so is a reader's, and the other readers stay", async () => {
  const locker = await client();
  const read = () => locker.acquire("read", { ttlMs: 100_000, shared: true });
  const [mine, other] = [await read(), await read()];
  const { move, ask } = await open("read");
  await move(["readers"]);
  const endOf = async ({ holder }: typeof mine) => Number(await ask("ZSCORE", "readers", holder));
  const [end, othersEnd] = [await endOf(mine), await endOf(other)];
  await mine.extend(200_000);
  expect(await endOf(mine)).toBeGreaterThanOrEqual(end + 100_000);
  expect(await mine.release()).toMatchObject({ outcome: "released" });
  expect([await endOf(mine), await endOf(other), await ask("GET", "lock")]).toEqual([
    -mine.fence,
    othersEnd,
    "readers#shared",
  ]);
});

test("so is one that downgrades meanwhile, and it admits readers after the move", async () => {
  const lease = await (await client()).acquire("downgraded", { ttlMs: 100_000 });
  const { ask, callOff } = await open("downgraded");
  await lease.downgrade();
  await lease.extend(200_000);
  expect([lease.remainingMs() > 100_000, await ask("GET", "lock")]).toEqual([true, lease.holder]);
  await callOff();
  await lease.extend();
  expect(await ask("GET", "lock")).toBe("readers#shared");
});

/** A holder that sends nothing in its slot until it is told to, like a frozen one. */
const frozen = async (key: string, shared = false) =>
  (await client()).acquire(key, { ttlMs: 100_000, autoExtend: false, shared });

async function expectQuarantine(key: string): Promise<void> {
  const rival = await client();
  expect((await failure(rival.acquire(key, { waitMs: 1_000 }))).message).toContain("quarantine");
  for (const other of ["a", "b", "c"]) await rival.using(other, () => {});
}

test.each([[["lock"]], [["record"]], [["lock", "record"]], [["lock", "record", "ledger"]]] as const)(
  "no rival gets the key if a move loses %j and is called off, and its holder gets it back",
  async (parts) => {
    const key = `lost:${parts.join()}`;
    const lease = await frozen(key);
    const { move, loseMoved, callOff } = await open(key);
    await move(parts);
    await loseMoved();
    await callOff();
    await expectQuarantine(key);
    await lease.extend();
    expect(await (await cluster.ownerOf(slotOf(key)))?.cli("GET", key)).toBe(lease.holder);
  },
);

test.each([false, true])("so does a holder that is the first to notice (shared: %s)", async (shared) => {
  const key = `stranded:${shared}`;
  const lease = await frozen(key, shared);
  const { move, callOff } = await open(key);
  await move(["lock", "record"]);
  await callOff();
  await lease.extend();
  expect(lease.isHeld()).toBe(true);
  await expectQuarantine(key);
});

test.each([[["marker"]], [["marker", "seal"]], [["marker", "seal", "ledger"]]] as const)(
  "a new client doesn't get the key if a repair brings back only %j",
  async (parts) => {
    const key = `revived:${parts.join()}`;
    await frozen(key);
    const { move, repair } = await open(key);
    await move(["marker", "seal", "ledger", "lock", "record"]);
    await repair(parts);
    const rival = createLocker({ ...OPTIONS, nodes: cluster.urls });
    cleanUp(() => rival.close({ withinMs: 0 }));
    expect((await failure(rival.acquire(key, { waitMs: 3_000 }))).message).toContain("quarantine");
  },
);

test("no rival gets the key if a repair copies the old marker over that of a new incarnation", async () => {
  await frozen("replaced");
  const unguarded = await client({ restartGuard: "trust" });
  const { move, callOffAtSource, repair } = await open("replaced");
  await move(["marker", "lock", "record"]);
  await callOffAtSource();
  await unguarded.using("{replaced}:other", () => {});
  await repair(["marker"]);
  await expectQuarantine("replaced");
});

test("nor if it copies an old record over that of a live lock", async () => {
  const locker = await client();
  await locker.using("stale", () => {});
  const { move, callOffAtSource, repair } = await open("stale");
  await move(["record"]);
  await callOffAtSource();
  await locker.acquire("stale", { ttlMs: 100_000, autoExtend: false });
  await repair(["record"]);
  await expectQuarantine("stale");
});

test("S2: a slot's floor reaches a target whose clock is behind it", async () => {
  const locker = await client();
  const { marker: key } = ownKeysOf(tagOf(slotOf("floor")));
  const owner = await cluster.ownerOf(slotOf("floor"));
  const old = parseMarker(await owner?.cli("GET", key))!;
  const floor = old.floor + 3_600_000_000;
  await owner?.cli("SET", key, markerText({ ...old, floor }));
  const { finish } = await open("floor");
  const target = await finish();
  const admitted = async () => {
    await locker.tryAcquire("floor", { waitMs: 1 }).catch(() => {});
    return parseMarker(await target.cli("GET", key))?.incarnation !== old.incarnation;
  };
  await waitFor(admitted, { what: "the target has begun an incarnation" });
  expect(parseMarker(await target.cli("GET", key))?.floor).toBe(floor);
});

test("a primary goes on locking while the slot that stands for it is half moved (D4)", async () => {
  const [locker, marker] = [await client(), 2_731];
  const key = `{${tagOf(marker)}}`;
  const { move } = await open(key);
  await move(["marker"]);
  await using fresh = createLocker({ ...OPTIONS, nodes: cluster.urls });
  const owner = await cluster.ownerOf(marker);
  expect(await cluster.ownerOf(slotOf("b"))).toBe(owner);
  for (const each of [locker, fresh]) await each.using("b", () => {});
  await waitFor(() => fresh.nodes().every(({ state }) => state === "admitted"), {
    what: "all primaries vote",
  });
});
