/** Servers that are too old, forbid commands or refuse INFO in scripts. dialects.test.ts covers those with a different INFO. */
import { Redis } from "ioredis";
import { expect, test } from "vitest";

import { startCluster } from "../../lab/chaos/servers/cluster.ts";
import { startRedisCluster } from "../../lab/chaos/servers/redis-cluster.ts";
import type { ServerNode } from "../../lab/chaos/servers/server-node.ts";
import { createLocker, type Locker, type SingleOptions, type ClientAdapter } from "../../src/index.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { runCli } from "../harness/cli.ts";
import { failure } from "../harness/failure.ts";
import { startRewritingProxy } from "../harness/rewriting-proxy.ts";
import { initialize } from "../harness/fleet.ts";
import { PATIENT } from "../harness/patient.ts";

const cleanUp = afterEachTest();
const servers = serversFor(cleanUp);

async function oneServer(): Promise<ServerNode> {
  const [node] = (await servers(1)).nodes;
  if (node === undefined) throw new Error("one server was asked for");
  return node;
}

function locker(options: Omit<SingleOptions, "mode">): Locker {
  const made = createLocker({ mode: "single", ...PATIENT, ...options });
  cleanUp(() => made.close({ withinMs: 0 }));
  return made;
}

test("rejects Redis 4 and names the minimum version", async () => {
  const node = await oneServer();
  const [, version = ""] = /redis_version:([\d.]+)/.exec(String(await node.cli("INFO", "server"))) ?? [];
  const older = "4.0.14".slice(0, version.length).padEnd(version.length, "0");
  const old = await startRewritingProxy(node.url, (command) => command, {
    [`redis_version:${version}`]: `redis_version:${older}`,
  });
  cleanUp(() => old.stop());
  expect((await failure(locker({ nodes: [old.url] }).acquire("k"))).message).toContain(
    `it is Redis ${older}: Redis 5 or later is needed, or Valkey, since older servers lack commands of the scripts`,
  );
});

/** What Amazon ElastiCache says it forbids; other services forbid the same kind. */
const OPERATORS = "BGREWRITEAOF BGSAVE CONFIG DEBUG MIGRATE REPLICAOF SAVE SHUTDOWN SLAVEOF SYNC".split(" ");
const withoutOperators = { args: OPERATORS.flatMap((command) => ["--rename-command", command, ""]) };

test.each<["single" | "cluster", () => Promise<{ urls: string[]; stop(): Promise<void> }>]>([
  ["single", () => startCluster(1, withoutOperators)],
  ["cluster", () => startRedisCluster(withoutOperators)],
])("%s mode works without extra options on a service that disables admin commands", async (mode, start) => {
  const service = await start();
  cleanUp(() => service.stop());
  const nodes = service.urls.slice(0, 1);
  const [mine, theirs] = [1, 2].map(() => {
    const made = createLocker({ mode, nodes, ...PATIENT });
    cleanUp(() => made.close({ withinMs: 0 }));
    return made;
  });
  await initialize(mine!);
  const lease = await mine?.acquire("k");
  const waiting = theirs?.acquire("k");
  await lease?.extend();
  expect(await lease?.release()).toMatchObject({ outcome: "released" });
  expect((await waiting)?.fence).toBeGreaterThan(lease?.fence ?? Infinity);
  const { code, out } = await runCli(["doctor"], { HOLDFAST_NODES: nodes.join(), HOLDFAST_MODE: mode });
  expect([code, out]).toEqual([0, expect.not.stringContaining("FAIL")]);
});

const WITHOUT_INFO = { infoInScripts: false, restartGuard: "trust" } as const;

/** Scripts run as a user without INFO, while the client's own INFO runs as another user. */
async function withoutInfoInScripts(node: ServerNode): Promise<ClientAdapter> {
  await node.cli("ACL", "SETUSER", "scripts", "on", ">secret", "~*", "&*", "+@all", "-info");
  const open = (username: string, password: string | undefined): Redis => {
    const redis = new Redis({
      host: node.host,
      port: node.port,
      username,
      ...(password === undefined ? {} : { password }),
      protocol: 2,
      lazyConnect: true,
      enableReadyCheck: false,
      retryStrategy: () => null,
    });
    redis.on("error", () => {});
    return redis;
  };
  return {
    name: `${node.host}:${node.port}`,
    open: async ({ signal, ended }) => {
      const [asker, runner] = [open("default", undefined), open("scripts", "secret")];
      signal.addEventListener("abort", () => [asker, runner].forEach((redis) => redis.disconnect()));
      runner.on("end", () => ended("the connection ended"));
      await Promise.all([asker.connect(), runner.connect()]);
      return {
        send: ([command = "", ...args]) => (command === "INFO" ? asker : runner).call(command, ...args),
        subscribe: async (channel, heard) => {
          runner.on("message", (_, message) => heard(message));
          await runner.subscribe(channel);
        },
      };
    },
  };
}

test("a server that forbids INFO in scripts works with infoInScripts: false", async () => {
  const node = await oneServer();
  const adapter = await withoutInfoInScripts(node);
  const refused = await failure(
    locker({ nodes: [adapter], restartGuard: "trust" }).acquire("k", { waitMs: 1_000 }),
  );
  expect(refused.message).toMatch(
    /(can.t run this command|no permissions to run the 'info' command).*; grant this user the permissions/,
  );
  const [mine, theirs] = [1, 2].map(() => locker({ nodes: [adapter], ...WITHOUT_INFO }));
  const lease = await mine?.acquire("k", { ttlMs: PATIENT.ttlMs / 2 });
  await lease?.extend(PATIENT.ttlMs);
  expect((await theirs?.inspect("k"))?.remainingMs).toBeGreaterThan(PATIENT.ttlMs / 2);
  expect([lease?.isHeld(), await theirs?.tryAcquire("k")]).toEqual([true, undefined]);
  expect(await lease?.release()).toMatchObject({ outcome: "released" });
  expect((await theirs?.acquire(["k", "l"]))?.fence).toBeGreaterThan(lease?.fence ?? Infinity);
});

test("with infoInScripts: false, fences keep increasing after FLUSHALL", async () => {
  const node = await oneServer();
  const client = locker({ nodes: [await withoutInfoInScripts(node)], ...WITHOUT_INFO });
  const before = await client.using("k", ({ fence }) => fence);
  await node.cli("FLUSHALL");
  expect(await client.using("k", ({ fence }) => fence)).toBeGreaterThan(before);
});
