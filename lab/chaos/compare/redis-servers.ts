/** Reads a lock on independent Redis servers. Libraries store it as a string, a hash (Redisson) or a sorted set (Symfony). */
import { Redis } from "ioredis";

import { holderOn, type Send } from "../../../src/for-lab.ts";
import type { GivenNode } from "../servers/given.ts";
import { within } from "../machine/wait-for.ts";

const OTHER = "another client";
const ANSWER_MS = 100;

export class RedisInspector {
  readonly #nodes: readonly GivenNode[];
  readonly #connections: readonly Redis[];
  #key: string;
  #type: unknown = "string";
  #reads = 0;

  constructor(nodes: readonly GivenNode[], key: string) {
    this.#nodes = nodes;
    this.#key = key;
    const options = { maxRetriesPerRequest: 0, enableOfflineQueue: false, protocol: 2 } as const;
    this.#connections = nodes.map(({ url }) => new Redis(url, options).on("error", () => {}));
  }

  /** Finds how the lock is stored, while it is held. Resolves to its remaining TTL on each server that has it. */
  async learn(maySearch: boolean): Promise<number[]> {
    const others = maySearch ? (await this.#onAll("KEYS", "*")).flat().map(String) : [];
    const keys = new Set([this.#key, ...others.filter((key) => !key.includes("holdfast")).sort()]);
    const found = await Promise.all(
      [...keys].map(async (key) => ({ key, ttls: (await this.#onAll("PTTL", key)).map(Number) })),
    );
    // A key without an expiry (-1) is a fence counter, unless there is no other key.
    const lock =
      found.find(({ ttls }) => Math.max(...ttls) > 0) ?? found.find(({ ttls }) => ttls.includes(-1));
    if (lock === undefined) return [];
    this.#key = lock.key;
    this.#type = (await this.#onAll("TYPE", lock.key)).find((type) => type !== "none");
    return lock.ttls.filter((ttl) => ttl >= -1);
  }

  /** The holder on each server that replies in time and has the lock. */
  async holders(): Promise<string[]> {
    const asked = this.#connections.map((redis) =>
      within(this.#holderOn(redis), ANSWER_MS).catch(() => undefined),
    );
    return (await Promise.all(asked)).filter((holder) => holder !== undefined);
  }

  /** Requests that the servers have received from others. */
  async requests(): Promise<number> {
    const infos = await this.#onAll("INFO", "stats");
    const counts = infos.map((info) => Number(/total_commands_processed:(\d+)/.exec(String(info))?.[1]));
    return counts.reduce((sum, count) => sum + count, -this.#reads);
  }

  /** Gives the lock on one server to an imaginary client. */
  async seize(node: GivenNode, forMs: number): Promise<void> {
    const key = this.#key;
    if (this.#type !== "hash" && this.#type !== "zset") {
      await node.cli("SET", key, OTHER, "PX", forMs);
      return;
    }
    await node.cli("DEL", key);
    await (this.#type === "hash"
      ? node.cli("HSET", key, OTHER, 1)
      : node.cli("ZADD", key, Date.now() + forMs, OTHER));
    await node.cli("PEXPIRE", key, forMs);
  }

  close(): void {
    for (const redis of this.#connections) redis.disconnect();
  }

  #onAll(command: string, argument: string): Promise<unknown[]> {
    return Promise.all(this.#nodes.map((node) => node.cli(command, argument)));
  }

  async #holderOn(redis: Redis): Promise<string | undefined> {
    const send: Send = (...words) => {
      this.#reads++;
      return redis.call(...words);
    };
    // Redisson names the field differently on each server, so it cannot identify the holder.
    if (this.#type === "hash") return (await send("EXISTS", this.#key)) === 1 ? "unknown" : undefined;
    if (this.#type === "zset") return ((await send("ZRANGE", this.#key, "0", "0")) as string[])[0];
    return holderOn(send, this.#key);
  }
}
