/**
 * Reports each fence that a server writes, so new locks appear without another SCAN of millions of keys. Uses CLIENT TRACKING in
 * broadcast mode, which needs no configuration and costs the server a few prefix comparisons per write. If the server refuses it,
 * the reader falls back to SCAN.
 */
import type { Redis } from "ioredis";

import type { NodeInput } from "../../index.ts";
import { FENCE_SUFFIX, fenceKey } from "../../node/key-names.ts";
import { createDirectClient } from "./node-client.ts";

const CHANNEL = "__redis__:invalidate";
/** Upper bound of tracked prefixes. The server compares each written key with all of them. */
const PREFIXES_MAX = 32;
/** Upper bound of unread fences. Above it, a SCAN is cheaper than the feed. */
const UNREAD_MAX = 20_000;

/** Redis rejects overlapping prefixes. Cutting each name after its first brace rules them out. */
function trackingPrefix(fence: string): string {
  return fence.slice(0, fence.indexOf("{") + 1);
}

export class FenceFeed {
  /** Owns the tracking: if this connection closes, the feed ends. */
  readonly #tracker: Redis;
  readonly #subscriber: Redis;
  readonly #prefixes = new Set([fenceKey("a"), fenceKey("{a}")].map(trackingPrefix));
  #subscriberId = "";
  readonly #end = (): void => this.close();
  #written = new Set<string>();
  #isOpen = false;

  private constructor(tracker: Redis, subscriber: Redis) {
    this.#tracker = tracker;
    this.#subscriber = subscriber;
  }

  /** Rejects if the server is unreachable or refuses tracking. */
  static async open(input: NodeInput, tracker: Redis): Promise<FenceFeed> {
    // RESP3 would deliver the names as push messages, which some ioredis versions drop.
    const feed = new FenceFeed(tracker, createDirectClient(input, { protocol: 2 }));
    try {
      await feed.#open();
      return feed;
    } catch (error) {
      feed.close();
      throw error;
    }
  }

  get isOpen(): boolean {
    return this.#isOpen;
  }

  async #open(): Promise<void> {
    this.#subscriber.on("error", () => {}).on("close", this.#end);
    this.#tracker.on("close", this.#end);
    this.#subscriber.on("messageBuffer", (_: unknown, names: unknown) => this.#onInvalidate(names));
    await this.#subscriber.connect();
    this.#subscriberId = String(await this.#subscriber.client("ID"));
    await this.#subscriber.subscribe(CHANNEL);
    // Redis would reject the prefixes that an earlier feed registered on this connection.
    await this.#tracker.call("CLIENT", "TRACKING", "OFF");
    await this.#track([...this.#prefixes]);
    this.#isOpen = this.#subscriber.status === "ready";
  }

  async #track(prefixes: readonly string[]): Promise<void> {
    const args = prefixes.flatMap((prefix) => ["PREFIX", prefix]);
    await this.#tracker.call("CLIENT", "TRACKING", "ON", "REDIRECT", this.#subscriberId, "BCAST", ...args);
  }

  /** `names` is null after a flush or a full resync. Keys loaded by a resync are not reported. */
  #onInvalidate(names: unknown): void {
    if (!Array.isArray(names)) return this.close();
    for (const each of names) {
      const name = String(each);
      if (name.endsWith(FENCE_SUFFIX)) this.#written.add(name);
    }
    if (this.#written.size > UNREAD_MAX) this.close();
  }

  /** Starts tracking these keys, up to `PREFIXES_MAX` prefixes. Returns whether all of them were tracked already. */
  trackKeys(keys: readonly string[]): boolean {
    const prefixes = new Set(keys.map((key) => trackingPrefix(fenceKey(key))));
    const untracked = [...prefixes].filter((prefix) => !this.#prefixes.has(prefix));
    for (const prefix of untracked) {
      if (this.#prefixes.size >= PREFIXES_MAX) break;
      this.#prefixes.add(prefix);
      this.#track([prefix]).catch(this.#end);
    }
    return untracked.length === 0;
  }

  /** The fences written since the last call. */
  drain(): string[] {
    // Detects a half-open connection, which would otherwise look like an idle server.
    this.#subscriber.ping().catch(this.#end);
    const written = [...this.#written];
    this.#written = new Set();
    return written;
  }

  close(): void {
    this.#isOpen = false;
    this.#written.clear();
    this.#tracker.off("close", this.#end);
    this.#subscriber.disconnect();
  }
}
