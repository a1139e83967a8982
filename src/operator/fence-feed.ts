/**
 * Reports each fence that a server writes, so new locks appear without another SCAN of millions of keys. Uses CLIENT TRACKING in
 * broadcast mode, which needs no configuration and costs the server a few prefix comparisons per write. If the server refuses it,
 * the reader falls back to SCAN.
 */
import { FENCE_SUFFIX, fenceKey } from "../node/key-names.ts";
import { type LinkSettings, ServerLink } from "./server-link.ts";

const CHANNEL = "__redis__:invalidate";
/** Upper bound of tracked prefixes. The server compares each written key with all of them. */
const PREFIXES_MAX = 32;
/** Upper bound of unread fences. Above it, a SCAN is cheaper than the feed. */
const UNREAD_MAX = 20_000;

/** Redis rejects overlapping prefixes. Cutting each name after its first brace rules them out. */
function trackingPrefix(fence: string): string {
  return fence.slice(0, fence.indexOf("{") + 1);
}

/** The connection passes on a list of keys as JSON. Any client could publish another text. */
function namesIn(message: string): unknown {
  try {
    return JSON.parse(message);
  } catch {
    return undefined;
  }
}

export class FenceFeed {
  /** Owns the tracking: if its session ends, the feed ends. */
  readonly #tracker: ServerLink;
  readonly #subscriber: ServerLink;
  readonly #prefixes = new Set([fenceKey("a"), fenceKey("{a}")].map(trackingPrefix));
  #subscriberId = "";
  readonly #end = (): void => this.close();
  #written = new Set<string>();
  /** The sessions of both links on which the feed was opened. */
  #openedOn: string | undefined;

  private constructor(tracker: ServerLink, subscriber: ServerLink) {
    this.#tracker = tracker;
    this.#subscriber = subscriber;
  }

  /** Rejects if the server is unreachable or refuses tracking. */
  static async open(tracker: ServerLink, settings: LinkSettings): Promise<FenceFeed> {
    const feed = new FenceFeed(tracker, new ServerLink(tracker.input, settings));
    try {
      await feed.#open();
      return feed;
    } catch (error) {
      feed.close();
      throw error;
    }
  }

  get isOpen(): boolean {
    return this.#tracker.isReady && this.#subscriber.isReady && this.#openedOn === this.#sessions;
  }

  get #sessions(): string {
    return `${this.#tracker.session} ${this.#subscriber.session}`;
  }

  async #open(): Promise<void> {
    await this.#subscriber.opened;
    const sessions = this.#sessions;
    this.#subscriberId = String(await this.#subscriber.call("CLIENT", "ID"));
    await this.#subscriber.subscribe(CHANNEL, (message) => this.#onInvalidate(namesIn(message)));
    // Redis would reject the prefixes that an earlier feed registered on this connection.
    await this.#tracker.call("CLIENT", "TRACKING", "OFF");
    await this.#track([...this.#prefixes]);
    this.#openedOn = sessions;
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
    this.#subscriber.call("PING").catch(this.#end);
    const written = [...this.#written];
    this.#written = new Set();
    return written;
  }

  close(): void {
    this.#written.clear();
    void this.#subscriber.close();
  }
}
