/** How a library keeps its lock on a server: as a string, a hash (Redisson) or a sorted set (Symfony). Whose lock it is can be read and changed. */
import type { Redis } from "ioredis";

import { fenceKey } from "../../../src/node/key-names.ts";
import { keySnapshotOf } from "../../../src/node/lock-record.ts";
import type { Server } from "./kind.ts";

export type LockType = "string" | "hash" | "zset";

/** One command. Undefined where nobody has the lock. */
export async function holderAt(redis: Redis, key: string, type: LockType): Promise<string | undefined> {
  switch (type) {
    case "string": {
      const [value, record] = await redis.mget(key, fenceKey(key));
      // Unless a record of holdfast says that the lock has ended.
      return keySnapshotOf(value, 0, record, Date.now() * 1_000).holder;
    }
    case "hash":
      // The field has another name on every server, so it cannot say who it is.
      return (await redis.exists(key)) === 1 ? "somebody" : undefined;
    case "zset":
      return (await redis.zrange(key, 0, "0"))[0];
  }
}

/** Gives the lock to somebody who does not exist, in the way of the library. */
export async function seize(node: Server, key: string, type: LockType, forMs: number): Promise<void> {
  const who = "somebody else";
  if (type === "string") {
    await node.cli("SET", key, who, "PX", forMs);
    return;
  }
  await node.cli("DEL", key);
  await (type === "hash" ? node.cli("HSET", key, who, 1) : node.cli("ZADD", key, Date.now() + forMs, who));
  await node.cli("PEXPIRE", key, forMs);
}
