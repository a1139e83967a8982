/**
 * The fences that a server writes, told by the server itself: so a lock is known as soon as it is acquired, and millions of other keys need not be
 * looked through again. This is the broadcasting mode of client-side caching (CLIENT TRACKING), which needs no setting and changes no data; the
 * server compares the beginning of each key it writes with a few texts. Where it is refused, there is no feed, and SCAN goes on alone.
 */
import type { Redis } from "ioredis";

import type { NodeInput } from "../index.ts";
import { FENCE_SUFFIX, fenceKey } from "../node/key-names.ts";
import { clientOf } from "./node-client.ts";

const CHANNEL = "__redis__:invalidate";
/** Beginnings of names that a server compares: a few more than a fleet has. */
const FAMILIES_MAX = 32;
/** Fences that were not asked for yet. Where more are written between two looks, SCAN costs less. */
const TOLD_MAX = 20_000;

/** Every fence has a hash tag, so its name up to the first brace is not the beginning of another family's. */
function familyOf(fence: string): string {
  return fence.slice(0, fence.indexOf("{") + 1);
}

export class FenceFeed {
  /** Whose tracking it is: the feed ends with this connection, too. */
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

  /** Rejects where the server does not do it for this user, or cannot be reached. */
  static async open(input: NodeInput, asker: Redis): Promise<FenceFeed> {
    // In RESP 3 the names would come in a push, which not every version of the client hands on.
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
    // What an earlier feed of this connection has asked for would be refused as a repetition.
    await this.#asker.call("CLIENT", "TRACKING", "OFF");
    await this.#track([...this.#families]);
    this.#isOpen = this.#ear.status === "ready";
  }

  async #track(families: readonly string[]): Promise<void> {
    const prefixes = families.flatMap((family) => ["PREFIX", family]);
    await this.#asker.call("CLIENT", "TRACKING", "ON", "REDIRECT", this.#id, "BCAST", ...prefixes);
  }

  /** `names`: an array, or null after a flush. A replica that is loaded anew tells of a flush, and of none of the keys that follow. */
  #hear(names: unknown): void {
    if (!Array.isArray(names)) return this.close();
    for (const each of names) {
      const name = String(each);
      if (name.endsWith(FENCE_SUFFIX)) this.#told.add(name);
    }
    if (this.#told.size > TOLD_MAX) this.close();
  }

  /** Whether it has told of all these locks from its beginning; of the others it does from now on. */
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
    // A connection that the network has forgotten is silent for ever; this one answers, or is closed.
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
