/** Runs commands on a separate connection with a timeout, since the server may be paused or down. */
import { Redis } from "ioredis";

import { within } from "../machine/wait-for.ts";

export const CLI_TIMEOUT_MS = 10_000;
export const ONE_SHOT = {
  protocol: 2,
  lazyConnect: true,
  retryStrategy: null,
  maxRetriesPerRequest: 0,
} as const;

export interface DumpedKey {
  readonly type: string;
  /** As PTTL answers: −1 without an expiry. */
  readonly pttl: number;
  readonly value: unknown;
}

interface Address {
  readonly host: string;
  readonly port: number;
  readonly password: string | undefined;
  readonly state: string;
}

/** Closes the connection when the work ends or times out. */
export async function connectedTo<T>(
  { host, port, password, state }: Address,
  work: (redis: Redis) => Promise<T>,
  timeoutMs: number,
): Promise<T> {
  const login = password === undefined ? {} : { password };
  const redis = new Redis(port, host, { ...ONE_SHOT, enableReadyCheck: false, ...login });
  redis.on("error", () => {});
  try {
    const working = redis.connect().then(async () => ({ value: await work(redis) }));
    const done = await within(working, timeoutMs);
    if (done !== undefined) return done.value;
    throw new Error(`the server on port ${port} (${state}) did not answer within ${timeoutMs} ms`);
  } finally {
    redis.disconnect();
  }
}

/** All keys of database 0, read one after the other: not a snapshot while others write. */
export async function dumpOf(redis: Redis): Promise<Record<string, DumpedKey>> {
  const found: Record<string, DumpedKey> = {};
  for (const key of (await redis.keys("*")).toSorted()) {
    const type = await redis.type(key);
    const [pttl, value] = await Promise.all([redis.pttl(key), READERS[type]?.(redis, key)]);
    // −2: the key expired after it was listed.
    if (pttl !== -2) found[key] = { type, pttl, value };
  }
  return found;
}

const READERS: Readonly<Record<string, (redis: Redis, key: string) => Promise<unknown>>> = {
  string: (redis, key) => redis.get(key),
  hash: (redis, key) => redis.hgetall(key),
  list: (redis, key) => redis.lrange(key, 0, -1),
  set: (redis, key) => redis.smembers(key),
  zset: (redis, key) => redis.call("ZRANGE", key, "0", "-1", "WITHSCORES"),
};
