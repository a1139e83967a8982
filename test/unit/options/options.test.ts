/** Bad input gets a typed error that names option, rule and value, before anything is connected. */
import { expect, test } from "vitest";

import { failure, wordsOf } from "../../harness/failure.ts";
import type { LockerOptions } from "../../../src/options/options.ts";
import { type AcquireOptions, ConfigError, createLocker } from "../../../src/index.ts";
import { checkKeys } from "../../../src/locker/call.ts";
import { LockKeys } from "../../../src/lease/lock-keys.ts";
import { resolveOptions } from "../../../src/options/settings.ts";

const QUORUM = { mode: "quorum", nodes: ["redis://a:1", "redis://b:1", "redis://c:1"] } as const;

function message(options: unknown): string {
  try {
    resolveOptions(options as LockerOptions);
    return "accepted";
  } catch (error) {
    return `${(error as Error & { code: string }).code}: ${wordsOf(error)}`;
  }
}

test("fills in the defaults for quorum and single mode", () => {
  expect(resolveOptions(QUORUM)).toMatchObject({
    ttlMs: 10_000,
    maxTtlMs: 2 ** 52,
    nodeTimeoutMs: 250,
    clockWindowMs: 100,
    driftFactor: 0.085,
    waitMs: 12_800,
    restartGuard: "strict",
  });
  expect(resolveOptions({ mode: "single", nodes: ["redis://a:1"], ttlMs: 1_000 })).toMatchObject({
    nodeTimeoutMs: 50,
    clockWindowMs: 0,
    restartGuard: "strict",
  });
});

test.each([500, 1_000, 7_000, 10_000, 60_000, 86_400_000])(
  "the default waitMs outlasts the quarantine for a TTL of %i ms",
  (ttlMs) => {
    for (const restartGuard of ["strict", "first-use"] as const) {
      const settings = resolveOptions({ ...QUORUM, clockWindowMs: 20, ttlMs, restartGuard });
      expect(settings.waitMs).toBeGreaterThan(settings.quarantineTtlMs);
    }
    expect(resolveOptions({ ...QUORUM, clockWindowMs: 20, ttlMs, restartGuard: "trust" }).waitMs).toBe(
      10_000,
    );
  },
);

test.each([
  [undefined, "CONFIG_INVALID: options must be an object, got undefined"],
  [{}, "CONFIG_INVALID: mode must be one of quorum, single, cluster, memory, got undefined"],
  [{ mode: "ring" }, 'CONFIG_INVALID: mode must be one of quorum, single, cluster, memory, got "ring"'],
  [
    { mode: "cluster", shards: { a: ["redis://a:1"] } },
    "CONFIG_INVALID: shards must be absent in cluster mode: a cluster spreads the keys over its servers itself",
  ],
  [
    { mode: "cluster", nodes: [{ sentinels: [{ host: "a" }], name: "locks" }] },
    /nodes\[0\]: options with sentinels: a cluster has none/,
  ],
  [
    { mode: "cluster", nodes: [{ name: "a:1", open: () => {} }] },
    /nodes\[0\]: an adapter that reaches one server only \(it has no method at\), and a cluster has several/,
  ],
  [
    { mode: "quorum" },
    "CONFIG_INVALID: nodes must be an array of URLs, ioredis options or clients, got undefined",
  ],
  [{ mode: "quorum", nodes: [] }, "OPTION_RANGE: nodes must be 1 to 15, got 0"],
  [
    { mode: "single", nodes: ["redis://a:1", "redis://b:1"] },
    "OPTION_RANGE: nodes must be exactly one in single mode, got 2",
  ],
  [{ mode: "memory", nodes: ["redis://a:1"] }, "CONFIG_INVALID: nodes must be absent in memory mode"],
  [{ mode: "memory", shards: {} }, "CONFIG_INVALID: shards must be absent in memory mode"],
  [
    { ...QUORUM, shards: { a: ["redis://a:1"] } },
    "CONFIG_INVALID: nodes and shards exclude each other; give one of them",
  ],
  [{ mode: "quorum", shards: {} }, "OPTION_RANGE: shards must be 1 to 64, got 0"],
  [
    { mode: "quorum", shards: ["redis://a:1"] },
    "CONFIG_INVALID: shards must be an object of name: nodes, got an array",
  ],
  [
    { mode: "quorum", shards: { "": ["redis://a:1"] } },
    'OPTION_RANGE: shards must have names of 1 to 64 characters, got ""',
  ],
  [{ mode: "quorum", shards: { a: [] } }, "OPTION_RANGE: shards.a must be 1 to 15, got 0"],
  [
    { mode: "single", shards: { a: ["redis://a:1", "redis://b:1"] } },
    "OPTION_RANGE: shards.a must be exactly one in single mode, got 2",
  ],
  [{ ...QUORUM, ttlMs: 0 }, "OPTION_RANGE: ttlMs must be an integer from 1 to 86400000, got 0"],
  [{ ...QUORUM, ttlMs: Number.NaN }, "OPTION_RANGE: ttlMs must be an integer from 1 to 86400000, got NaN"],
  [{ ...QUORUM, ttlMs: "10000" }, 'OPTION_RANGE: ttlMs must be an integer from 1 to 86400000, got "10000"'],
  [
    { ...QUORUM, maxTtlMs: 9_999 },
    "OPTION_RANGE: maxTtlMs must be an integer from ttlMs (10000) to 4503599627370496, got 9999",
  ],
  [
    { ...QUORUM, nodeTimeoutMs: 12_000 },
    "OPTION_RANGE: nodeTimeoutMs must be less than ttlMs (10000), got 12000",
  ],
  [{ ...QUORUM, driftFactor: 0.5 }, "OPTION_RANGE: driftFactor must be a number from 0 to 0.25, got 0.5"],
  [
    { ...QUORUM, owner: "a#b" },
    'OPTION_RANGE: owner must be 1 to 128 printable characters without #, got "a#b"',
  ],
  [{ ...QUORUM, notify: "no" }, 'CONFIG_INVALID: notify must be true or false, got "no"'],
  [
    { ...QUORUM, queueLengthMax: -1 },
    /^OPTION_RANGE: queueLengthMax must be an integer from 0 to \d+, got -1$/,
  ],
  [{ ...QUORUM, retry: 50 }, /^CONFIG_INVALID: retry must be a function, .*got 50$/],
  [{ ...QUORUM, retry: { retryDelay: "1" } }, /^OPTION_RANGE: retryDelay must be a number .*got "1"$/],
  [{ ...QUORUM, tllMs: 1 }, /^CONFIG_INVALID: unknown option "tllMs"; valid names are mode, nodes/],
  [{ ...QUORUM, TTL: 1 }, /^CONFIG_INVALID: unknown option "TTL"; valid names are .*; did you mean ttlMs\?$/],
  [{ ...QUORUM, xyzzy: 1 }, /^CONFIG_INVALID: unknown option "xyzzy"; valid names are [a-zA-Z, ]+$/],
  [
    { ...QUORUM, ttlMs: 600, clockWindowMs: 200 },
    /^OPTION_RANGE: ttlMs must leave at least half of itself as validity with clockWindowMs 200 .*got 600$/,
  ],
  [
    { ...QUORUM, keyPrefix: "é".repeat(512) },
    /^OPTION_RANGE: keyPrefix must be shorter than 1024 bytes, got 1024$/,
  ],
  [
    { mode: "single", nodes: [{ host: "a", keyPrefix: "x".repeat(1_000) }], keyPrefix: "y".repeat(24) },
    /^OPTION_RANGE: keyPrefix must be shorter than 1024 bytes, with the keyPrefix of the nodes' client/,
  ],
])("rejects the options %j", (options, expected) => {
  if (typeof expected === "string") expect(message(options)).toBe(expected);
  else expect(message(options)).toMatch(expected);
});

test("option errors never show a node's password", () => {
  expect(message("redis://user:secret@host")).toBe(
    'CONFIG_INVALID: options must be an object, got "redis://***@host"',
  );
  expect(message({ mode: "single", nodes: ["http://user:secret@host"] })).not.toContain("secret");
});

test.each([[""], [undefined], [{}], ["x".repeat(1_025)], ["lone \ud800"]])("rejects the key %j", (key) => {
  expect(() => checkKeys(key, [""])).toThrow(RangeError);
});

const RULE =
  "not be holdfast:node nor end in :fence, :line or :shared-by, nor be holdfast:waiting or begin with holdfast:key:, which hold this library's own data";

test.each([
  ["", "holdfast:node"],
  ["", "holdfast:waiting"],
  ["", "holdfast:key:{x}"],
  ["", "key:fence"],
  ["", "key:line"],
  ["holdfast:", "node"],
  ["hold", "fast:waiting"],
  ["holdfast:k", "ey:x"],
  ["{x}:", "fence"],
  ["{x}:li", "ne"],
])("with the prefix %j, rejects the reserved key %j", (prefix, key) => {
  const name = prefix === "" ? "" : `, which is "${prefix}${key}" on the nodes`;
  const message = `key must ${RULE}, got "${key}"${name}`;
  for (const keys of [key, ["fine", key]]) {
    expect(() => checkKeys(keys, ["other-", prefix])).toThrow(ConfigError);
    expect(() => checkKeys(keys, ["other-", prefix])).toThrow(message);
  }
});

test.each([
  ["", "holdfast:orders"],
  ["holdfast:", "orders"],
  ["lock:", "holdfast:node"],
  ["", "waiting"],
])("with the prefix %j, accepts the key %j", (prefix, key) => {
  expect(() => checkKeys(key, [prefix])).not.toThrow();
});

test.each<[string, unknown, string | RegExp]>([
  ["a number instead of an object", 5, /^CONFIG_INVALID: options must be an object, got 5: write \w+\(/],
  ["null instead of an object", null, "CONFIG_INVALID: options must be an object, got null"],
  [
    "an unknown name",
    { ttl: 5 },
    /^CONFIG_INVALID: unknown option "ttl"; valid names are ttlMs, waitMs.*; did you mean ttlMs\?$/,
  ],
  ["signal", { signal: {} }, "CONFIG_INVALID: signal must be an AbortSignal, got an object"],
  ["autoExtend", { autoExtend: "no" }, 'CONFIG_INVALID: autoExtend must be true or false, got "no"'],
  ["reentrant", { reentrant: 0 }, "CONFIG_INVALID: reentrant must be true or false, got 0"],
  ["awaitRelease", { awaitRelease: "no" }, 'CONFIG_INVALID: awaitRelease must be true or false, got "no"'],
  ["waitMs", { waitMs: "5" }, 'OPTION_RANGE: waitMs must be a number of at least 0, got "5"'],
  ["maxHoldMs", { maxHoldMs: Number.NaN }, "OPTION_RANGE: maxHoldMs must be a number of at least 1, got NaN"],
  ["ttlMs", { ttlMs: 20_000 }, /^OPTION_RANGE: ttlMs must be at most maxTtlMs \(10000\), got 20000/],
  [
    "minValidityMs",
    { minValidityMs: 9_999 },
    /^OPTION_RANGE: minValidityMs must be at most what a ttlMs of 10000 leaves as validity \(98\d\d\), .*got 9999$/,
  ],
  ["owner", { owner: 5 }, "CONFIG_INVALID: owner must be well-formed text, got 5"],
])("every lock method rejects invalid options: %s", async (_, given, expected) => {
  await using locker = createLocker({ mode: "memory", maxTtlMs: 10_000 });
  const options = given as AcquireOptions;
  for (const call of [
    () => locker.acquire("k", options),
    () => locker.tryAcquire("k", options),
    () => locker.attempt("k", options),
    () => locker.using("k", options, () => {}),
    () => locker.adopt({ keys: ["k"], holder: "a", fence: 1, ttlMs: 10_000 }, options),
  ]) {
    const error = (await failure(call())) as Error & { code: string };
    expect(`${error.code}: ${wordsOf(error)}`).toMatch(
      typeof expected === "string" ? exactly(expected) : expected,
    );
  }
  expect(locker.leases()).toEqual([]);
});

test("single-key methods reject an array of keys", async () => {
  await using locker = createLocker({ mode: "memory" });
  const two = ["a", "b"] as unknown as string;
  expect(await failure(locker.inspect(two))).toMatchObject({ code: "OPTION_RANGE" });
  for (const call of [
    () => locker.depth(two),
    () => locker.shardOf(two),
    () => locker.lock(two),
    () => locker.workspace(two),
  ])
    expect(call).toThrow("key must be a non-empty string, got an array");
});

function exactly(text: string): RegExp {
  return new RegExp(`^${RegExp.escape(text)}$`);
}

test("deduplicates keys, and rejects an empty list", () => {
  expect(new LockKeys(["a", "b", "a"], {}, { keyPrefix: "" }).keys).toEqual(["a", "b"]);
  expect(() => checkKeys([], [""])).toThrow("keys must be 1 to 64 keys, got 0");
});
