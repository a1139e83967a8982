/**
 * A locker's options as plain data, from which a thread can build a locker on the same servers.
 * Trusted: the kernel relies on this file to change no option that safety rests on.
 */
import { ConfigError } from "../../errors.ts";
import type { LockerOptions } from "../../options/options.ts";
import type { ShardSettings } from "../../options/shard-settings.ts";
import { isAdapter, type NodeInput } from "../../redis/connection.ts";
import { profile } from "../../redis/ioredis/client-options.ts";
import { isClient } from "../../redis/ioredis/ioredis-dialler.ts";

/** Options of ioredis that no connection of a locker uses. */
const UNUSED = new Set([
  ...Object.keys(profile(0)),
  "sentinelRetryStrategy",
  "sentinelReconnectStrategy",
  "scripts",
]);
UNUSED.delete("keyPrefix");

/** Throws `ConfigError` for a node that can't be copied. */
export function portableOptions(options: LockerOptions, shards: readonly ShardSettings[]): LockerOptions {
  const lists = shards.map(({ name, nodes }) => [name, nodes.map(portableNode)] as const);
  const servers = shards[0]?.name === "" ? { nodes: lists[0]?.[1] } : { shards: Object.fromEntries(lists) };
  // The main thread's locker does the `init`.
  const guard = "restartGuard" in options &&
    options.restartGuard === "first-use" && { restartGuard: "strict" };
  return { ...options, ...servers, ...guard, observer: undefined, retry: undefined } as LockerOptions;
}

export function portableNode(node: NodeInput): unknown {
  if (typeof node === "string") return node;
  if (isAdapter(node)) throw refusal(`the client of ${node.name} is not of ioredis`);
  const used = Object.entries(isClient(node) ? node.options : node).filter(([name]) => !UNUSED.has(name));
  return Object.fromEntries(used.map(([name, value]) => [name, copyOf(name, value)]));
}

function copyOf(name: string, value: unknown): unknown {
  try {
    return structuredClone(value);
  } catch {
    throw refusal(`a node's option ${name} is or has a function, or another value that no thread can share`);
  }
}

function refusal(why: string): ConfigError {
  return new ConfigError(
    `maxBlockMs renews a lease in a thread, which must connect by itself, but ${why}. ` +
      "Make this call on a locker whose nodes are URLs or plain ioredis options, or raise ttlMs instead",
  );
}
