/** D5 on a real cluster: a hash slot that stays half moved. */
import { afterAll, beforeAll, expect, test } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { type RedisCluster, startRedisCluster } from "../../lab/chaos/servers/redis-cluster.ts";
import type { ServerNode } from "../../lab/chaos/servers/server-node.ts";
import { slotOf, tagOf } from "../../src/cluster/slots.ts";
import { createLocker, type Locker, QuorumUnreachableError } from "../../src/index.ts";
import { markerText, parseMarker } from "../../src/node/marker-text.ts";
import { ownKeysOf } from "../../src/node/reserved-names.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { runCli } from "../harness/cli.ts";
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
    ended: () =>
      waitFor(async () => !(await keysAt(from)).includes(names.seal), { what: "the seal is gone" }),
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
  [["lock", "record", "marker", "seal"]],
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

test("so it is with a waiter, although the primary then has every key that an extension uses", async () => {
  const lease = await (await client()).acquire("awaited", { ttlMs: 100_000 });
  void (await client()).acquire("awaited", { waitMs: Infinity }).catch(() => {});
  const owner = await cluster.ownerOf(slotOf("awaited"));
  await waitFor(async () => (await owner?.cli("EXISTS", "{awaited}:line")) === 1, { what: "it has queued" });
  await (await open("awaited")).ended();
  await lease.extend(200_000);
  expect(lease.remainingMs()).toBeGreaterThan(100_000);
});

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

test("no extension counts, and no release deletes, once the lock is another's", async () => {
  const lease = await (await client()).acquire("taken", { ttlMs: 100_000 });
  const { move, ask } = await open("taken");
  await move(["lock"]);
  await ask("SET", "lock", "rival");
  expect(await failure(lease.extend(200_000))).toBeInstanceOf(QuorumUnreachableError);
  await lease.release().catch(() => {});
  expect(await ask("GET", "lock")).toBe("rival");
});

test("no rival gets a key whose lease went on at the target, if the move is called off", async () => {
  const lease = await (await client()).acquire("left", { ttlMs: 100_000 });
  const rival = await client();
  const { move, callOff } = await open("left");
  await move(["lock", "record"]);
  await lease.extend();
  await callOff();
  expect(await failure(rival.acquire("left", { waitMs: 1_000 }))).toBeInstanceOf(QuorumUnreachableError);
  await lease.extend();
  expect(await (await cluster.ownerOf(slotOf("left")))?.cli("GET", "left")).toBe(lease.holder);
});

/** A locker under `trust` doesn't poll, so it does nothing until it is called, like a frozen one. */
const frozen = () => client({ restartGuard: "trust" });

async function expectQuarantine(key: string): Promise<void> {
  const rival = await client();
  expect((await failure(rival.acquire(key, { waitMs: 1_000 }))).message).toContain("quarantine");
  for (const other of ["a", "b", "c"]) await rival.using(other, () => {});
}

test("a connected holder ends the slot's incarnation without an extension, and gets its lock back", async () => {
  const lease = await (await client()).acquire("connected", { ttlMs: 100_000, autoExtend: false });
  const { move, ended, loseMoved, callOff } = await open("connected");
  await move(["lock", "record"]);
  await ended();
  await loseMoved();
  await callOff();
  await expectQuarantine("connected");
  await lease.extend();
  expect(await (await cluster.ownerOf(slotOf("connected")))?.cli("GET", "connected")).toBe(lease.holder);
});

test.each([[["marker"]], [["marker", "seal"]]] as const)(
  "a new client doesn't get the key if a repair brings back only %j, although nobody saw the move",
  async (parts) => {
    const key = `revived:${parts.join()}`;
    await (await frozen()).acquire(key, { ttlMs: 100_000, autoExtend: false });
    const { move, repair } = await open(key);
    await move(["marker", "seal", "lock", "record"]);
    await repair(parts);
    const rival = createLocker({ ...OPTIONS, nodes: cluster.urls });
    cleanUp(() => rival.close({ withinMs: 0 }));
    expect((await failure(rival.acquire(key, { waitMs: 3_000 }))).message).toContain("quarantine");
  },
);

test("no rival gets the key if a repair copies the old marker over that of a new incarnation", async () => {
  await (await frozen()).acquire("replaced", { ttlMs: 100_000, autoExtend: false });
  const witness = await frozen();
  const { move, ended, callOffAtSource, repair } = await open("replaced");
  await move(["marker", "lock", "record"]);
  await witness.inspect("replaced").catch(() => {});
  await ended();
  await callOffAtSource();
  await witness.using("{replaced}:other", () => {});
  await repair(["marker"]);
  await expectQuarantine("replaced");
});

test("a client ends the incarnation on a full server too", async () => {
  await client();
  const owner = await cluster.ownerOf(slotOf("full"));
  await owner?.cli("CONFIG", "SET", "maxmemory", "1");
  cleanUp(async () => {
    await owner?.cli("CONFIG", "SET", "maxmemory", "0");
  });
  await (await open("full")).ended();
});

test("a client that uses other slots does so for a frozen holder", async () => {
  await (await frozen()).acquire("frozen", { ttlMs: 100_000, autoExtend: false });
  const { move, ended, callOff } = await open("frozen");
  await move(["lock", "record"]);
  const bystander = createLocker({ ...OPTIONS, nodes: cluster.urls });
  cleanUp(() => bystander.close({ withinMs: 0 }));
  await bystander.using("a", () => {});
  await ended();
  await callOff();
  await expectQuarantine("frozen");
});

test.each<[string, (locker: Locker, key: string) => Promise<unknown>]>([
  ["a waiting rival", (locker, key) => locker.acquire(key, { waitMs: 1_000 })],
  ["an inspection", (locker, key) => locker.inspect(key)],
])("so does %s, by the refusal alone", async (name, call) => {
  const key = `refused:${name}`;
  const [holder, caller] = [await frozen(), await frozen()];
  await holder.acquire(key, { ttlMs: 100_000, autoExtend: false });
  const { move, ended, callOff } = await open(key);
  await move(["lock", "record"]);
  await call(caller, key).catch(() => {});
  await ended();
  await callOff();
  await expectQuarantine(key);
});

test("a lease is lost if its lock is gone without a move that anybody has seen", async () => {
  const lease = await (await frozen()).acquire("stranded", { ttlMs: 100_000 });
  const { move, callOff } = await open("stranded");
  await move(["lock"]);
  await callOff();
  await failure(lease.extend());
  expect(lease.isHeld()).toBe(false);
});

test("a slot stays open while the target has its keys, although the source has called the move off", async () => {
  const locker = await client({ restartGuard: "trust" });
  await locker.acquire("stray", { ttlMs: 100_000 });
  const { slot, move, callOffAtSource, ended } = await open("stray");
  await move(["lock", "record"]);
  await callOffAtSource();
  await using guarded = createLocker({ ...OPTIONS, nodes: cluster.urls });
  await waitFor(
    async () => (await failure(guarded.ready({ timeoutMs: 1 }))).message.includes(`slot ${slot} is`),
    {
      what: "the slot is named",
    },
  );
  await ended();
});

test("ready() and doctor name the slot, other slots lock, and so does that one once the move has ended", async () => {
  const locker = await client({ ttlMs: 4_000 });
  const { slot, callOff } = await open("named");
  const words = `slot ${slot} is being moved to another server`;
  expect((await failure(locker.ready({ timeoutMs: 1 }))).message).toContain(words);
  const doctor = await runCli(["doctor", "--mode", "cluster", "--nodes", cluster.urls.join(), "--json"]);
  expect([doctor.code, doctor.out]).toEqual([1, expect.stringContaining(words)]);
  for (const key of ["a", "b", "c"]) await locker.using(key, () => {});
  const waiting = Promise.all([
    locker.ready({ timeoutMs: Infinity }),
    locker.using("named", { waitMs: Infinity }, () => "done"),
  ]);
  await callOff();
  expect(await waiting).toEqual([undefined, "done"]);
});

test("S2: a slot's floor reaches a target whose clock is behind it", async () => {
  const locker = await client();
  const { marker: key } = ownKeysOf(tagOf(slotOf("floor")));
  const owner = await cluster.ownerOf(slotOf("floor"));
  const old = parseMarker(await owner?.cli("GET", key))!;
  const floor = old.floor + 3_600_000_000;
  await owner?.cli("SET", key, markerText({ ...old, floor }));
  const { ended, finish } = await open("floor");
  await ended();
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

test("a client finds the keys that a primary without slots imports, although their owner shows no move", async () => {
  const [slot, added] = [slotOf("added"), cluster.nodes.at(-1)!];
  const owner = (await cluster.ownerOf(slot))!;
  const id = String(await owner.cli("CLUSTER", "MYID"));
  await added.cli("CLUSTER", "RESET");
  await added.cli("CLUSTER", "MEET", owner.host, owner.port);
  await waitFor(async () => String(await added.cli("CLUSTER", "INFO")).includes("cluster_state:ok"), {
    what: "it has joined",
  });
  await added.cli("CLUSTER", "SETSLOT", slot, "IMPORTING", id);
  await added.connected((redis) => redis.pipeline().asking().set("added", "stray").exec());
  const seal = `${ownKeysOf(tagOf(slot)).marker}:{seal}`;
  expect(await owner.cli("EXISTS", seal)).toBe(1);
  await using locker = createLocker({ ...OPTIONS, nodes: [owner.url] });
  await locker.using("a", () => {});
  await waitFor(async () => (await owner.cli("EXISTS", seal)) === 0, { what: "the seal is gone" });
});
