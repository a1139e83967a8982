/** Hostile keys, owners, foreign values and forged or flooding notices cause a typed error or have no effect. */
import { Redis } from "ioredis";
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";

import type { Cluster } from "../../lab/chaos/servers/cluster.ts";
import { createLocker, type Locker } from "../../src/index.ts";
import { initialize, startFleet, untilAllVote, untilOnAllNodes } from "../harness/fleet.ts";
import { failure } from "../harness/failure.ts";
import { untilSubscribed, waiterChannels } from "../harness/waiters.ts";
import { PATIENT } from "../harness/patient.ts";
import { ownKeyNames, prefixAndKeyOf } from "../harness/own-keys.ts";
import { keysOn } from "../harness/server-facts.ts";

let cluster: Cluster;
const lockers: Locker[] = [];

beforeAll(async () => {
  cluster = await startFleet(3);
});
afterAll(() => cluster.stop());
afterEach(async () => {
  await Promise.all(lockers.splice(0).map((locker) => locker.close({ withinMs: 0 })));
});

async function client(keyPrefix = ""): Promise<Locker> {
  const locker = createLocker({ mode: "quorum", nodes: cluster.urls, ...PATIENT, waitMs: 60_000, keyPrefix });
  lockers.push(locker);
  await untilAllVote(locker);
  return locker;
}

const ODD_KEYS = [
  "new\nline",
  "carriage\r\nreturn",
  "\r\n*1\r\n$8\r\nFLUSHALL\r\n",
  "nul\u0000byte",
  "{",
  "}",
  "{}",
  "{}{a}",
  "{a",
  "a}b{",
  "{{a}}",
  "' .. redis.call('FLUSHALL') .. '",
  '"quoted" \\ back',
  "schlüssel 鍵 🔑",
  "\u202Eright to left",
  " ",
  "__proto__",
  "constructor",
  "-1",
  "x".repeat(1_024),
];

describe("keys", () => {
  test.each(ODD_KEYS)("locks the unusual key %j like any other", async (key) => {
    const [mine, theirs] = [await client(), await client()];
    const lease = await mine.acquire(key);
    await untilOnAllNodes(cluster, key);
    expect(await cluster.nodes[0]?.cli("GET", key)).toBe(lease.holder);
    expect(await theirs.tryAcquire(key)).toBeUndefined();
    expect((await theirs.inspect(key)).holder).toBe(lease.holder);
    const waiting = theirs.acquire(key);
    await lease.extend();
    expect(await lease.release()).toMatchObject({ outcome: "released" });
    const next = await waiting;
    expect(next.fence).toBeGreaterThan(lease.fence);
    await next.release();
  });

  test("locks many unusual keys in one call", async () => {
    const [mine, theirs] = [await client(), await client()];
    const lease = await mine.acquire(ODD_KEYS);
    for (const key of ODD_KEYS) expect(await theirs.tryAcquire(key)).toBeUndefined();
    await lease.release();
    for (const key of ODD_KEYS) await (await theirs.acquire(key)).release();
  });

  test.each<[unknown, RegExp]>([
    ["", /non-empty/],
    ["x".repeat(1_025), /at most 1024 bytes/],
    ["x".repeat(65_536), /at most 1024 bytes/],
    ["lone \ud800 surrogate", /well-formed/],
    [undefined, /non-empty string/],
    [{ toString: () => "k" }, /non-empty string/],
    [42, /non-empty string/],
    [Array.from({ length: 65 }, (_, index) => `k${index}`), /1 to 64 keys/],
    [[], /1 to 64 keys/],
  ])("rejects the key %j and states the rule it breaks", async (key, rule) =>
    expectRejection(key, rule, "OPTION_RANGE"),
  );

  test("rejects the names of its own keys, and says why", async () => {
    for (const name of await ownKeyNames())
      await expectRejection(name, /this library's own data/, "CONFIG_INVALID");
  });

  async function expectRejection(key: unknown, rule: RegExp, code: string): Promise<void> {
    const locker = await client();
    for (const call of [
      () => locker.acquire(key as string),
      () => locker.tryAcquire(key as string),
      () => locker.using(key as string, () => "never"),
    ]) {
      const error = await failure(call());
      expect(error).toMatchObject({ code });
      expect(error.message).toMatch(rule);
      expect(error.message.length).toBeLessThan(300);
    }
  }

  test("the keyPrefix counts towards the length limit and the check for reserved names", async () => {
    const locker = await client("holdfast:");
    for (const [prefix, key] of (await ownKeyNames()).map(prefixAndKeyOf))
      expect(await failure((await client(prefix)).acquire(key))).toMatchObject({ code: "CONFIG_INVALID" });
    expect(await failure(locker.acquire("x".repeat(1_020)))).toMatchObject({ code: "OPTION_RANGE" });
  });
});

test.each(["", "a#b", "a\nb", "\u0000", "x".repeat(129), "\ud800", 7])(
  "rejects the invalid owner %j",
  async (owner) => {
    const locker = await client();
    expect(await failure(locker.acquire("k", { owner: owner as string }))).toMatchObject({
      code: expect.stringMatching(/OPTION_RANGE|CONFIG_INVALID/) as string,
    });
  },
);

describe("foreign values under holdfast's keys", () => {
  const onAll = (command: string, ...args: (string | number)[]) =>
    Promise.all(cluster.nodes.map((node) => node.cli(command, ...args)));

  test.each([
    ["a list", ["RPUSH", "x"]],
    ["a hash", ["HSET", "f", "v"]],
    ["an unrelated string", ["SET", "\u0000\n"]],
  ])("grants no lock and keeps the value if the lock key holds %s", async (_, [command = "", ...args]) => {
    const locker = await client();
    const key = `foreign:${command}`;
    await onAll(command, key, ...args);
    await failure(locker.acquire(key, { waitMs: 100 }));
    const types = await onAll("EXISTS", key);
    expect(types).toEqual([1, 1, 1]);
    await onAll("DEL", key);
    await (await locker.acquire(key)).release();
  });

  test.each([
    ["text", ["SET", "x"]],
    ["an out-of-range number", ["SET", "1e300"]],
    ["a list", ["RPUSH", "x"]],
    ["a hash with invalid fields", ["HSET", "inc", "x", "until", "soon", "floor", "-", "maxttl", "{}"]],
  ])(
    "keeps locking on the other nodes if each key of one node holds %s",
    async (_, [command = "", ...args]) => {
      const locker = await client();
      const node = cluster.nodes[0]!;
      let fence = await locker.using("marked", (lease) =>
        untilOnAllNodes(cluster, "marked").then(() => lease.fence),
      );
      const keys = await keysOn(node, ["marked"]);
      await node.connected((redis) =>
        redis
          .multi(
            keys.flatMap((key) => [
              ["del", key],
              [command.toLowerCase(), key, ...args],
            ]),
          )
          .exec(),
      );
      for (let i = 0; i < 3; i++) {
        await using lease = await locker.acquire("marked");
        expect(Number.isSafeInteger(lease.fence) && lease.fence > fence).toBe(true);
        fence = lease.fence;
      }
      await node.cli("DEL", ...keys);
      await initialize(locker, { force: true });
      await untilAllVote(locker);
    },
  );
});

test("a flood of forged release notifications doesn't grant a held lock", async () => {
  const [mine, theirs] = [await client(), await client()];
  const lease = await mine.acquire("noisy");
  const waiting = theirs.acquire("noisy");
  const [node] = cluster.nodes;
  if (node === undefined) throw new Error("there is no node");
  await untilSubscribed(cluster);
  const [channel = ""] = await waiterChannels(node);
  const forger = new Redis(cluster.urls[0] ?? "");
  let isGranted = false;
  void waiting.then(() => (isGranted = true));
  const messages = ["noisy", "other", "\u0000".repeat(1_000)];
  for (let burst = 0; burst < 20; burst++) {
    const sent = Array.from({ length: 100 }, (_, index) =>
      forger.publish(channel, messages[index % 3] ?? ""),
    );
    expect(new Set(await Promise.all(sent))).toEqual(new Set([1]));
    // A round trip on the waiter's own connections, behind any attempt that the burst has caused.
    expect((await theirs.inspect("noisy")).holder).toBe(lease.holder);
  }
  expect([isGranted, lease.isHeld()]).toEqual([false, true]);
  await lease.release();
  expect((await waiting).isHeld()).toBe(true);
  forger.disconnect();
});
