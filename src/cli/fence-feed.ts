/**
 * Reports each fence that a server writes, so new locks appear without another SCAN of millions of keys. Uses CLIENT TRACKING in
 * broadcast mode, which needs no configuration and costs the server a few prefix comparisons per write. If the server refuses it,
 * the reader falls back to SCAN.
 */
import type { Redis } from "ioredis";

import type { NodeInput } from "../index.ts";
import { FENCE_SUFFIX, fenceKey } from "../node/key-names.ts";
import { clientOf } from "./node-client.ts";

const CHANNEL = "__redis__:invalidate";
/** Upper bound of tracked prefixes. The server compares each written key with all of them. */
const FAMILIES_MAX = 32;
/** Upper bound of unread fences. Above it, a SCAN is cheaper than the feed. */
const TOLD_MAX = 20_000;

/** Redis rejects overlapping prefixes. Cutting each name after its first brace rules them out. */
function familyOf(fence: string): string {
  return fence.slice(0, fence.indexOf("{") + 1);
}

export class FenceFeed {
  /** Owns the tracking: if this connection closes, the feed ends. */
  readonly #asker: Redis;
  readonly #ear: Redis;
  readonly #families = new Set([fenceKey("a"), fenceKey("{a}")].map(familyOf));
  #id = "";
  readonly #end = (): void => this.close();
  #told = new Set<string>();
  #isOpen = false;

  private constructor(asker: Redis, ear: Redis) {
    this.#asker = asker;
    this.#ear = ear;
  }

  /** Rejects if the server is unreachable or refuses tracking. */
  static async open(input: NodeInput, asker: Redis): Promise<FenceFeed> {
    // RESP3 would deliver the names as push messages, which some ioredis versions drop.
    const feed = new FenceFeed(asker, clientOf(input, { protocol: 2 }));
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
    this.#ear.on("error", () => {}).on("close", this.#end);
    this.#asker.on("close", this.#end);
    this.#ear.on("messageBuffer", (_: unknown, names: unknown) => this.#hear(names));
    await this.#ear.connect();
    this.#id = String(await this.#ear.client("ID"));
    await this.#ear.subscribe(CHANNEL);
    // Redis would reject the prefixes that an earlier feed registered on this connection.
    await this.#asker.call("CLIENT", "TRACKING", "OFF");
    await this.#track([...this.#families]);
    this.#isOpen = this.#ear.status === "ready";
  }

  async #track(families: readonly string[]): Promise<void> {
    const prefixes = families.flatMap((family) => ["PREFIX", family]);
    await this.#asker.call("CLIENT", "TRACKING", "ON", "REDIRECT", this.#id, "BCAST", ...prefixes);
  }

  /** `names` is null after a flush or a full resync. Keys loaded by a resync are not reported. */
  #hear(names: unknown): void {
    if (!Array.isArray(names)) return this.close();
    for (const each of names) {
      const name = String(each);
      if (name.endsWith(FENCE_SUFFIX)) this.#told.add(name);
    }
    if (this.#told.size > TOLD_MAX) this.close();
  }

  /** Whether all these keys were already tracked. Starts tracking those that were not. */
  coversAll(keys: readonly string[]): boolean {
    return (
      [...new Set(keys.map((key) => familyOf(fenceKey(key))))].filter((each) => !this.#covers(each))
        .length === 0
    );
  }

  #covers(family: string): boolean {
    if (this.#families.has(family)) return true;
    if (this.#families.size >= FAMILIES_MAX) return false;
    this.#families.add(family);
    this.#track([family]).catch(this.#end);
    return false;
  }

  /** The fences written since the last call. */
  taken(): string[] {
    // Detects a half-open connection, which would otherwise look like an idle server.
    this.#ear.ping().catch(this.#end);
    const told = [...this.#told];
    this.#told = new Set();
    return told;
  }

  close(): void {
    this.#isOpen = false;
    this.#told.clear();
    this.#asker.off("close", this.#end);
    this.#ear.disconnect();
  }
}
