/** Faults caused by Redis commands. Each is undone by its counterpart here or by a restart. */
import type { Redis } from "ioredis";

import { holderOn } from "../../../src/for-lab.ts";
import { sleep } from "../machine/wait-for.ts";
import type { ChaosNode } from "./server-node.ts";
import { NOTICE_CHANNELS } from "./users.ts";

/** Added to the command timeout, so that a deliberate sleep does not trip it. */
const MARGIN_MS = 10_000;
const FORGERY_PAUSE_MS = 1;

/** Demotes the server and promotes it again without a restart: run_id stays, the replication id does not. Nothing listens on port 1. */
export async function replicaOfCycle(node: ChaosNode): Promise<void> {
  await node.cli("REPLICAOF", "127.0.0.1", 1);
  await node.cli("REPLICAOF", "NO", "ONE");
}

/** A replica refuses the command. */
export async function flushAll(node: ChaosNode): Promise<void> {
  await node.cli("FLUSHALL").catch((error: unknown) => {
    if (!String(error).includes("READONLY")) throw error;
  });
}

export async function scriptFlush(node: ChaosNode): Promise<void> {
  await node.cli("SCRIPT", "FLUSH");
}

/** From now on the server refuses writes that may grow the memory (OOM), but no others. */
export async function fillMemory(node: ChaosNode): Promise<void> {
  const used = /used_memory:(\d+)/.exec(String(await node.cli("INFO", "memory")))?.[1];
  if (used === undefined) throw new Error(`the server on port ${node.port} did not report used_memory`);
  // 10 % below current usage, since closing connections frees memory.
  await evictionPolicy(node, "noeviction", Math.floor(Number(used) * 0.9));
}

export async function freeMemory(node: ChaosNode): Promise<void> {
  await node.cli("CONFIG", "SET", "maxmemory", 0);
}

/** One after the other: Redis 6.2 sets one at a time. */
export async function configure(
  node: Pick<ChaosNode, "cli">,
  settings: Readonly<Record<string, string | number>>,
): Promise<void> {
  for (const [name, value] of Object.entries(settings)) await node.cli("CONFIG", "SET", name, value);
}

/** `maxmemory` in bytes, 0 for no limit. */
export async function evictionPolicy(node: ChaosNode, policy: string, maxmemory: number): Promise<void> {
  await configure(node, { "maxmemory-policy": policy, maxmemory });
}

/** The server holds writes, and scripts that may write, for `ms`. */
export async function clientPauseWrite(node: ChaosNode, ms: number): Promise<void> {
  await node.cli("CLIENT", "PAUSE", ms, "WRITE");
}

/** Ends all connections, too: existing ones would stay authenticated. */
export async function requirePassword(node: ChaosNode, password: string): Promise<void> {
  await node.cli("CONFIG", "SET", "requirepass", password);
  node.password = password;
  await node.cli("CLIENT", "KILL", "TYPE", "normal");
}

export async function noPassword(node: ChaosNode): Promise<void> {
  await node.cli("CONFIG", "SET", "requirepass", "");
  node.password = undefined;
}

/** Resolves when the server wakes up. */
export async function debugSleep(node: ChaosNode, seconds: number): Promise<void> {
  await node.connected((redis) => redis.call("DEBUG", "SLEEP", seconds), seconds * 1_000 + MARGIN_MS);
}

/** Floods all subscribers with false release notifications. */
export async function forgeNotices(node: ChaosNode, ms: number): Promise<void> {
  await node.connected(async (redis) => {
    const end = Date.now() + ms;
    while (Date.now() < end) {
      const channels = (await redis.pubsub("CHANNELS", NOTICE_CHANNELS)) as string[];
      const locks = await redis.keys("*");
      for (const channel of channels) for (const key of locks) await redis.publish(channel, key);
      await sleep(FORGERY_PAUSE_MS);
    }
  }, ms + MARGIN_MS);
}

/** Sets a key that is free or has the value ARGV[3], and otherwise returns its value. */
const COMPARE_AND_SET = `local value = redis.call("GET", KEYS[1])
if value and value ~= ARGV[3] then return value end
redis.call("SET", KEYS[1], ARGV[1], "PX", ARGV[2])`;
/** The TTL is that of an ordinary holder, since a program may sleep until the lock expires. */
const STRANGER = { name: "a-stranger", ttlMs: 1_500, extendMs: 200, listMs: 1_000 };
/** Only catches a hang. */
const KEEP_MS = 2 ** 30;

/** A stranger takes each key as soon as it is free, in every database that is in use. Its locks expire after `signal` has aborted. */
export async function keepKeys(
  node: ChaosNode,
  keysNow: () => readonly string[],
  signal: AbortSignal,
): Promise<void> {
  const { extendMs, listMs } = STRANGER;
  await node.connected(async (redis) => {
    while (!signal.aborted) {
      const databases = new Set(["0", ...((await redis.info("keyspace")).match(/(?<=^db)\d+/gm) ?? [])]);
      const keys = keysNow();
      for (const end = performance.now() + listMs; performance.now() < end && !signal.aborted;) {
        const holders: (string | null)[] = [];
        for (const database of databases) {
          // A busy server refuses this, and the scripts after it too.
          await redis.select(database).catch(() => {});
          holders.push(...(await Promise.all(keys.map((key) => takeOrExtend(redis, key)))));
        }
        // A contended key is free only for a few round trips.
        await sleep(holders.some((holder) => holder !== null) ? keys.length : extendMs);
      }
    }
  }, KEEP_MS);
}

/**
 * Resolves to the value that is in the way, if any. A lock stays, since its holder would still be at work when the stranger leaves.
 * Any other value is replaced: among slow clients, the key goes from one to the next and is never free.
 */
async function takeOrExtend(redis: Redis, key: string): Promise<string | null> {
  const { name, ttlMs } = STRANGER;
  // A replica, or a primary without the key's slot, replies with an error.
  const replace = (value: string) =>
    redis.eval(COMPARE_AND_SET, 1, key, name, ttlMs, value).catch(() => null) as Promise<string | null>;
  const found = await replace(name);
  if (found === null) return null;
  const holder = await holderOn((...words) => redis.call(...words), key).catch(() => found);
  return holder === undefined ? replace(found) : found;
}

/** Ends all connections, and allows only one; only a restart of the server undoes this. */
export async function limitClients(node: ChaosNode): Promise<void> {
  await node.connected(async (redis) => {
    await redis.config("SET", "maxclients", 1);
    await redis.call("CLIENT", "KILL", "TYPE", "normal");
  });
}

/** Undoes `requirePassword` and any ACL restriction. */
export async function allowEverybody(node: ChaosNode): Promise<void> {
  await node.cli("ACL", "SETUSER", "default", "+@all", "allchannels");
  await noPassword(node);
}

/** The server replies BUSY to every client for `ms`. */
export async function runBusyScript(node: ChaosNode, ms: number): Promise<void> {
  await node.cli("CONFIG", "SET", "busy-reply-threshold", 1);
  // SCRIPT KILL makes this call reject.
  const script = node
    .connected((redis) => redis.eval("while true do end", 0), ms + MARGIN_MS)
    .catch(() => {});
  await sleep(ms);
  await node.cli("SCRIPT", "KILL");
  await script;
}

/** Unused keys, so that loading takes time. */
const FILLERS = 600;

/** The server replies LOADING for about `ms`, and keeps its data. */
export async function loadSlowly(node: ChaosNode, ms: number): Promise<void> {
  await node.cli("DEBUG", "POPULATE", FILLERS, "filler", 2_000);
  const delayUs = Math.ceil((ms * 1_000) / FILLERS);
  await configure(node, { "key-load-delay": delayUs, rdbcompression: "no" });
  // A loading server answers only between two events: every key becomes an event.
  await node.cli("CONFIG", "SET", "loading-process-events-interval-bytes", 1_024);
  await node.connected((redis) => redis.call("DEBUG", "RELOAD"), ms + MARGIN_MS);
  await node.cli("EVAL", "for i = 0, ARGV[1] - 1 do redis.call('UNLINK', 'filler:' .. i) end", 0, FILLERS);
}
