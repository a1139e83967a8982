/** A cluster seeded by a Unix socket: the discovered servers are reached by host and port. */
import { mkdtempSync, symlinkSync } from "node:fs";
import { join } from "node:path";

import { Redis as Valkey } from "iovalkey";
import { Redis } from "ioredis";
import { createClient as createClient6 } from "redis";
import { createClient } from "redis5";
import { afterAll, beforeAll, expect, test } from "vitest";

import { type RedisCluster, startRedisCluster } from "../../lab/chaos/servers/redis-cluster.ts";
import { createLocker, type NodeInput, type ClientAdapter } from "../../src/index.ts";
import { iovalkey } from "../../src/integrations/clients/iovalkey.ts";
import { nodeRedis } from "../../src/integrations/clients/node-redis.ts";
import { removeWhenWeExit } from "../../lab/chaos/machine/mortality.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { failure } from "../harness/failure.ts";
import { initialize } from "../harness/fleet.ts";

const cleanUp = afterEachTest();
let cluster: RedisCluster;
let path: string;
/** The path of a socket has at most 103 bytes on macOS, which a server's folder may exceed. */
const short = mkdtempSync("/tmp/holdfast-");

beforeAll(async () => {
  // Each server runs in its own working directory.
  cluster = await startRedisCluster({ masters: 2, replicas: 0, args: ["--unixsocket", "s"] });
  path = join(short, "s");
  symlinkSync(join(cluster.nodes[0]?.dataFolder ?? "", "s"), path);
  await using operator = createLocker({ mode: "cluster", nodes: cluster.urls });
  await initialize(operator, { force: true });
});
afterAll(() => cluster.stop());
afterAll(removeWhenWeExit(short));

/** One on each master. */
const KEYS = ["a", "b"];

test.each<[string, () => NodeInput]>([
  ["a path", () => path],
  ["a unix:// URL", () => `unix://${path}`],
  ["options", () => ({ path })],
  ["ioredis", () => new Redis({ path, lazyConnect: true })],
  ["node-redis 5", () => nodeRedis(createClient({ socket: { path, tls: false } }))],
  ["node-redis 6", () => nodeRedis(createClient6({ socket: { path, tls: false } }))],
  ["iovalkey", () => iovalkey(new Valkey({ path, lazyConnect: true }))],
])("reaches all cluster masters from a Unix socket seed given as %s", async (_, node) => {
  const locker = createLocker({ mode: "cluster", nodes: [node()] });
  cleanUp(() => locker.close({ withinMs: 0 }));
  for (const key of KEYS) expect(await locker.using(key, ({ fence }) => fence)).toBeGreaterThan(0);
});

test("ready() rejects instead of crashing if the adapter can't create a client for a discovered server", async () => {
  const first = nodeRedis(createClient({ socket: { path, tls: false } }));
  const adapter: ClientAdapter = {
    name: first.name,
    open: (terms) => first.open(terms),
    at: () => {
      throw new Error("no other server");
    },
  };
  const locker = createLocker({ mode: "cluster", nodes: [adapter] });
  cleanUp(() => locker.close({ withinMs: 0 }));
  const error = await failure(locker.ready({ timeoutMs: 60_000 }));
  expect(error.message).toContain("names a server for which no client can be created: no other server");
});
