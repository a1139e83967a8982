/** Invalid nodes are rejected with advice before connecting, because options without an address would reach localhost:6379. */
import { Socket } from "node:net";
import { inspect } from "node:util";

import { Cluster, Redis } from "ioredis";
import { Redis as Redis5 } from "ioredis5";
import { Redis as Valkey } from "iovalkey";
import * as redis5 from "redis5";
import * as redis6 from "redis";
import { describe, expect, onTestFinished, test, vi } from "vitest";

import { wordsOf } from "../../harness/failure.ts";
import { ConfigError, createLocker, loadConfig, type NodeInput } from "../../../src/index.ts";
import { iovalkey, type IovalkeyClient } from "../../../src/integrations/clients/iovalkey.ts";
import { valkeyGlide } from "../../../src/integrations/clients/valkey-glide.ts";
import {
  nodeRedis,
  nodeRedisCluster,
  type NodeRedisClient,
  type NodeRedisCluster,
} from "../../../src/integrations/clients/node-redis.ts";
import { nearest } from "../../../src/options/suggestion.ts";
import { notRun, onWindows } from "../../harness/system.ts";

const URL_ = "redis://127.0.0.1:1";
const LAZY = { lazyConnect: true, host: "127.0.0.1", port: 1 };

/** The error for this value as the first and as the second node, or "accepted". */
function said(node: unknown): string {
  try {
    void createLocker({ mode: "single", nodes: [node as NodeInput] }).close();
    return "accepted";
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error;
    expect(error.message).toMatch(/^nodes must be URLs like redis:\/\/host:6379, .*; nodes\[0\]: /);
    return wordsOf(error).replace(/^.*?; nodes\[0\]: /s, "");
  }
}

/** Imitates ioredis-mock, which cannot be installed beside ioredis 6. */
class RedisMock {
  readonly data = new Map();
  readonly options = { host: "localhost", port: 6379, db: 0 };
  duplicate(): RedisMock {
    return new RedisMock();
  }
}

class Settings {
  get host(): string {
    return "10.0.0.1";
  }
}

test.each<[string, () => unknown, string | RegExp]>([
  [
    "a client of node-redis 5",
    () => redis5.createClient({ url: URL_ }),
    /^a client of node-redis: .*nodeRedis\(/,
  ],
  [
    "a client of node-redis 6",
    () => redis6.createClient({ url: URL_ }),
    /^a client of node-redis: .*nodeRedis\(/,
  ],
  [
    "a pool of node-redis 5",
    () => redis5.createClientPool({ url: URL_ }),
    /^a pool of node-redis: .*nodeRedis\(/,
  ],
  [
    "a pool of node-redis 6",
    () => redis6.createClientPool({ url: URL_ }),
    /^a pool of node-redis: .*nodeRedis\(/,
  ],
  [
    "a cluster of node-redis 5",
    () => redis5.createCluster({ rootNodes: [{ url: URL_ }] }),
    /Cluster client is not a node/,
  ],
  [
    "a cluster of node-redis 6",
    () => redis6.createCluster({ rootNodes: [{ url: URL_ }] }),
    /Cluster client is not a node/,
  ],
  [
    "a Sentinel client of node-redis",
    () => redis6.createSentinel({ name: "m", sentinelRootNodes: [{ host: "127.0.0.1", port: 1 }] }),
    /^a Sentinel client of node-redis: .*sentinels/,
  ],
  ["a legacy client of node-redis", () => redis5.createClient({ url: URL_ }).legacy(), /legacy mode/],
  [
    "a client of node-redis 4",
    () => ({ isOpen: false, duplicate() {}, sendCommand() {}, disconnect() {} }),
    /^a client of an older node-redis/,
  ],
  [
    "a client of node-redis 3",
    () => ({ send_command() {}, connection_options: {} }),
    /^a client of an older node-redis/,
  ],
  ["ioredis's Cluster", () => new Cluster([LAZY], { lazyConnect: true }), /Cluster client is not a node/],
  ["ioredis-mock", () => new RedisMock(), /^an ioredis-mock client: .*memory/],
  ["iovalkey", () => new Valkey(LAZY), /^an iovalkey client: .*iovalkey\(client\) from holdfast\/iovalkey/],
  ["a Promise of a client", () => Promise.resolve(new Redis(LAZY)), "a Promise: await it first"],
  ["a class", () => Redis, "a function: give the client it makes"],
  ["an array", () => [URL_], "an array: give each of its entries as a node"],
  ["a URL object", () => new URL(URL_), "a URL object: give its href"],
  ["a Map", () => new Map([["host", "a"]]), 'an object of the class "Map": it has no options of ioredis'],
  [
    "an instance without own properties",
    () => new Settings(),
    'an object of the class "Settings": it has no options of ioredis',
  ],
  ["a String object", () => new String(URL_), /^an object of the class "String"/],
  ["a number", () => 6379, "6379"],
  ["undefined", () => undefined, "undefined"],
  ["null", () => null, "null"],
  ["true", () => true, "true"],
  ["an empty object", () => ({}), /^options without an address/],
  ["options without an address", () => ({ password: "secret" }), /^options without an address/],
  ["an undefined host", () => ({ host: undefined, port: 6380 }), "options whose host is undefined"],
  ["a host that is empty", () => ({ host: "" }), 'options whose host is ""'],
  ["a host that is null", () => ({ host: null, port: 1 }), "options whose host is null"],
  ["a port that is NaN", () => ({ host: "a", port: Number("x") }), "options whose port is NaN"],
  ["a non-numeric port", () => ({ host: "a", port: "redis" }), 'options whose port is "redis"'],
  ["a path that is empty", () => ({ path: "" }), 'options whose path is ""'],
  [
    "an empty list of sentinels",
    () => ({ sentinels: [], name: "m" }),
    "options whose sentinels are an empty array",
  ],
  [
    "a sentinel without host",
    () => ({ sentinels: [{ port: 1 }], name: "m" }),
    "options whose sentinels[0] has no host",
  ],
  ["sentinels without a master name", () => ({ sentinels: [{ host: "a" }] }), /do not name the master/],
  [
    "{ url }",
    () => ({ url: "redis://:secret@a:1" }),
    'the unknown option "url": give the URL itself, as a string: nodes: [url]',
  ],
  ["options of node-redis", () => ({ socket: { host: "a" } }), /^the unknown option "socket": .*nodeRedis/],
  ["a misspelt host option", () => ({ hots: "a" }), 'the unknown option "hots"; did you mean host?'],
  [
    "a misspelt password option",
    () => ({ host: "a", passwrd: "secret" }),
    'the unknown option "passwrd"; did you mean password?',
  ],
  [
    "another library's option name",
    () => ({ host: "a", database: 1 }),
    'the unknown option "database": did you mean db?',
  ],
  ["an unknown option", () => ({ host: "a", xyzzy: 1 }), 'the unknown option "xyzzy"'],
  ["an adapter without a name", () => ({ open() {} }), /^an adapter without a name/],
])("rejects as a node, with a reason: %s", (_, node, expected) => {
  const found = said(node());
  if (typeof expected === "string") expect(found).toBe(expected);
  else expect(found).toMatch(expected);
  expect(found).not.toContain("secret");
});

test.each([
  ["redis://", /names no host/],
  ["redis:///0", /names no host/],
  ["redis://:secret@", /names no host|no URL/],
  ["redis://host:0", /port is 0/],
  [
    "redis://:secret@host/zero",
    /"redis:\/\/\*\*\*@host\/zero": only the number of a database may follow the host/,
  ],
  ["redis://:secret@a:1,redis://:secret@b:1", /each URL as a node of its own/],
  ["http://user:secret@host", /"http:\/\/\*\*\*@host": it must begin with redis/],
  ["http://host?password=secret@x", /"http:\/\/host": it must begin with redis/],
  ["user:secret@host:6379", /"\*\*\*@host:6379": it must begin/],
  ["10.0.0.1:6379:secret", /"10.0.0.1:6379:\*\*\*"/],
  [" redis://host", /white space/],
  ["valkeys://:secret@host/zero", /"valkeys:\/\/\*\*\*@host\/zero": only the number of a database/],
  ["valkey://", /it names no host/],
  ["localhost:6379", /"localhost:6379": it must begin/],
  ["6379", /"6379"/],
  ["", /it is empty/],
])("rejects the node URL %j without revealing a password", (text, expected) => {
  const found = said(text);
  expect(found).toMatch(expected);
  expect(found).not.toContain("secret");
});

test.each<[string, () => unknown]>([
  ["a URL", () => "redis://:p%40ss@127.0.0.1:1/3"],
  ["a URL of an IPv6 host", () => "redis://[::1]:1"],
  ["a TLS URL with options in it", () => "rediss://127.0.0.1:1?family=4"],
  ["a socket", () => "/nowhere/redis.sock"],
  ["a socket's URL", () => "unix:///nowhere/redis.sock"],
  ["a host", () => ({ host: "127.0.0.1" })],
  ["a port on this host", () => ({ port: 1 })],
  ["a port as text", () => ({ host: "127.0.0.1", port: "1" })],
  ["a path", () => ({ path: "/nowhere/redis.sock" })],
  ["sentinels", () => ({ sentinels: [{ host: "127.0.0.1", port: 1 }], name: "m" })],
  [
    "options without a prototype",
    () => Object.assign(Object.create(null) as object, { host: "127.0.0.1", port: 1 }),
  ],
  ["the full options of an ioredis client", () => ({ ...new Redis(LAZY).options, sentinels: null })],
  ["the full options of an ioredis 5 client", () => ({ ...new Redis5(LAZY).options, sentinels: null })],
  ["ioredis 6", () => new Redis(LAZY)],
  ["ioredis 5", () => new Redis5(LAZY)],
  ["a subclass of ioredis", () => new (class Mine extends Redis {})(LAZY)],
  ["node-redis 5, wrapped", () => nodeRedis(redis5.createClient({ url: URL_ }))],
  ["node-redis 6, wrapped", () => nodeRedis(redis6.createClient({ url: URL_ }))],
  ["iovalkey, wrapped", () => iovalkey(new Valkey(LAZY))],
])("accepts as a node: %s", (_, node) => {
  expect(said(node())).toBe("accepted");
});

test("names an invalid node by its index in nodes, a shard or the environment", () => {
  const nodes = ["redis://a:1", "redis://:secret@:1", "redis://c:1"];
  expect(() => createLocker({ mode: "quorum", nodes })).toThrow(/nodes\[1\]: "redis:\/\/\*\*\*@:1"/);
  expect(() => createLocker({ mode: "quorum", shards: { east: nodes } })).toThrow(
    /^shards\.east must be .*; shards\.east\[1\]: /,
  );
  const env = { HOLDFAST_MODE: "quorum", HOLDFAST_NODES: nodes.join() };
  expect(() => loadConfig({ env })).toThrow(/; nodes\[1\]: /);
  const withHole = Object.assign(Array<string>(3), { 0: URL_, 2: URL_ });
  expect(() => createLocker({ mode: "quorum", nodes: withHole })).toThrow(/nodes\[1\]: undefined;/);
});

test("hides the password if nodes is a URL instead of an array", () => {
  const nodes = "redis://:secret@a:1" as unknown as string[];
  expect(() => createLocker({ mode: "quorum", nodes })).toThrow(
    /^nodes must be an array .*got "redis:\/\/\*\*\*@a:1";/,
  );
});

test.each<[string, () => unknown, RegExp]>([
  ["a pool", () => redis6.createClientPool({ url: URL_ }), /got a pool of node-redis: give createClient/],
  [
    "a cluster",
    () => redis5.createCluster({ rootNodes: [{ url: URL_ }] }),
    /nodeRedisCluster\(cluster, createClient\)/,
  ],
  ["a Promise", () => Promise.resolve(), /got a Promise: await it first/],
  ["options", () => ({ url: "redis://:secret@a:1" }), /got an object;/],
  ["a client of ioredis", () => new Redis(LAZY), /got a client of ioredis;/],
  ["a URL", () => "redis://:secret@a:1", /got a string;/],
  ["nothing", () => undefined, /got undefined;/],
])("nodeRedis() rejects %s", (_, given, expected) => {
  expect(() => nodeRedis(given() as NodeRedisClient)).toThrow(expected);
  expect(() => nodeRedis(given() as NodeRedisClient)).toThrow(ConfigError);
});

test("nodeRedisCluster() requires a cluster client, and a bare cluster client's error points to it", () => {
  const cluster = redis6.createCluster({ rootNodes: [{ url: URL_ }] });
  const nodesOf = (given: unknown, create: unknown) => () =>
    nodeRedisCluster(given as NodeRedisCluster, create as typeof redis6.createClient);
  expect(nodesOf(cluster, redis6.createClient)().map(({ name }) => name)).toEqual(["127.0.0.1:1"]);
  expect(nodesOf(redis6.createClient({ url: URL_ }), redis6.createClient)).toThrow(
    /\(createCluster\), got a client of node-redis;/,
  );
  expect(nodesOf(null, redis6.createClient)).toThrow(ConfigError);
  expect(nodesOf(cluster, undefined)).toThrow(
    /must be given createClient of the same package, got undefined;/,
  );
  expect(nodesOf(cluster, redis6.createClientPool)).toThrow(/got a pool of node-redis/);
  expect(() => createLocker({ mode: "cluster", nodes: [cluster as unknown as string] })).toThrow(
    /give nodes: nodeRedisCluster\(cluster, createClient\)/,
  );
});

test.each<[string, () => unknown]>([
  ["a client of ioredis", () => new Redis(LAZY)],
  ["a client of node-redis", () => redis5.createClient({ url: URL_ })],
  ["nothing", () => undefined],
])("iovalkey() rejects %s", (_, given) => {
  expect(() => iovalkey(given() as IovalkeyClient)).toThrow(ConfigError);
});

describe.skipIf(onWindows)(`Valkey GLIDE${notRun(onWindows)}`, () => {
  // It has no binary for Windows, where an import at the top would fail the whole file.
  const load = async () => (await import("@valkey/valkey-glide")).GlideClient;
  type GlideClass = Awaited<ReturnType<typeof load>>;

  test("rejects its client as a node, with a reason", async () => {
    expect(said(Object.create((await load()).prototype))).toMatch(
      /^a client of valkey-glide: .*valkeyGlide\(GlideClient, configuration\) from holdfast\/valkey-glide/,
    );
  });

  test.each<[string, (glide: GlideClass) => unknown, unknown, RegExp]>([
    [
      "a client",
      (glide) => Object.create(glide.prototype) as unknown,
      { addresses: [{ host: "a" }] },
      /must be given the class/,
    ],
    [
      "no configuration",
      (glide) => glide,
      undefined,
      /must be given the class GlideClient and its configuration/,
    ],
    ["no address", (glide) => glide, { addresses: [] }, /one address, got 0/],
    ["two addresses", (glide) => glide, { addresses: [{ host: "a" }, { host: "b" }] }, /one address, got 2/],
  ])("valkeyGlide() rejects %s", async (_, argumentOf, configuration, expected) => {
    const argument = argumentOf(await load());
    const make = (): unknown => valkeyGlide(argument as GlideClass, configuration as never);
    expect(make).toThrow(expected);
    expect(make).toThrow(ConfigError);
  });
});

test("uses the keyPrefix of a node-redis 6 client", () => {
  expect(nodeRedis(redis6.createClient({ url: URL_, keyPrefix: "app:" })).keyPrefix).toBe("app:");
  expect(nodeRedis(redis5.createClient({ url: URL_ })).keyPrefix).toBeUndefined();
});

test("an invalid node never causes a connection to localhost:6379", async () => {
  const dialled: string[] = [];
  const spy = vi.spyOn(Socket.prototype, "connect").mockImplementation(function (
    this: Socket,
    address: unknown,
  ) {
    dialled.push(inspect(address));
    return this.destroy(new Error("not in this test"));
  });
  onTestFinished(() => spy.mockRestore());
  for (const node of [{}, { url: URL_ }, "redis://", redis5.createClient({ url: URL_ }), Promise.resolve()])
    said(node);
  // A valid node comes last: once it has been dialled, the others would have been.
  await using locker = createLocker({ mode: "single", nodes: [URL_], waitMs: 1 });
  expect(await locker.attempt("k")).toMatchObject({ outcome: "unknown" });
  expect(new Set(dialled.map((address) => /port: '?(\d+)/.exec(address)?.[1]))).toEqual(new Set(["1"]));
});

const NAMES = ["ttlMs", "waitMs", "retry", "restartGuard", "nodeTimeoutMs", "maxTtlMs", "owner"];

test.each([
  ["ttl", "ttlMs"],
  ["TTL", "ttlMs"],
  ["ttl_ms", "ttlMs"],
  ["tllMs", "ttlMs"],
  ["tltMs", "ttlMs"],
  ["ttlMillis", "ttlMs"],
  ["wait", "waitMs"],
  ["retryCount", "retry"],
  ["restartGaurd", "restartGuard"],
  ["nodeTimeout", "nodeTimeoutMs"],
  ["xyzzy", undefined],
  ["", undefined],
  ["a", undefined],
])("for the unknown option %j, suggests %j", (given, expected) => {
  expect(nearest(given, NAMES)).toBe(expected);
});
