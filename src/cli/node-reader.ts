/** One node of a fleet, asked by commands that only read: its time, the locks it has, and what it says of them. */
import { setTimeout as sleep } from "node:timers/promises";

import type { Redis, RedisOptions } from "ioredis";

import type { NodeInput } from "../index.ts";
import {
  FENCE_KEY_PATTERN,
  fenceKey,
  lineKey,
  lockOfFence,
  PROBE_PREFIX,
  readersKey,
} from "../node/key-names.ts";
import { keySnapshotOf } from "../node/lock-record.ts";
import { READERS } from "../node/readers.ts";
import { keyPrefixOf } from "../redis/transport.ts";
import { messageOf } from "../text.ts";
import { FenceFeed } from "./fence-feed.ts";
import type { KeySighting, NodeView } from "./fleet-view.ts";
import { clientOf, nameOf, PATIENCE_MS, withoutCredentials } from "./node-client.ts";
import { type Standing, wordsOn } from "./verdict.ts";

/** Keys that a server looks at for one page: a tenth of a millisecond of its time. */
const PAGE_KEYS = 500;
/** Of a line, so many are read. */
const LINE_READ_MAX = 100;
const REDIAL_MS = 500;
/** Connects again and again; a question to a node that is not there fails at once. */
const PERSISTENT: RedisOptions = {
  enableOfflineQueue: false,
  enableReadyCheck: false,
  protocol: 2,
  retryStrategy: () => REDIAL_MS,
};

export interface Progress {
  readonly node: string;
  readonly scanned: number;
  /** How many keys it has; undefined where it does not say. */
  readonly of: number | undefined;
  /** Locks found so far on all nodes. */
  readonly found: number;
}

export interface Pass {
  readonly signal?: AbortSignal;
  readonly progress?: (progress: Progress) => void;
  /** The nodes are to tell of new locks from now on. */
  readonly follows?: boolean;
}

/** Where keys go as they are found. */
interface Finds {
  readonly size: number;
  add(key: string): void;
}

interface Page {
  readonly next: string;
  readonly keys: readonly string[];
  readonly locked: readonly string[];
}

/** Its connection, and what it said last. */
export class NodeReader {
  readonly name: string;
  /** What its client puts before every key. */
  readonly #prefix: string;
  readonly #input: NodeInput;
  readonly #client: Redis;
  readonly #isCluster: boolean;
  #trouble: string | undefined = "not connected yet";
  #lastError = "";
  /** Whether all its keys were looked through. */
  isScanned = false;
  /** How many pages its keys were last time. */
  pages = 0;
  #feed: FenceFeed | undefined;
  #refusesFeed = false;
  /** The feed that was there during a whole scan: with it, no lock is missed. */
  #wholeFeed: FenceFeed | undefined;
  #greeting: Promise<void> | undefined;
  #latencyMs: number | undefined;
  /** Its clock minus ours, and its time when it was greeted last. */
  offsetMs: number | undefined;
  #nowUs = 0;

  constructor(input: NodeInput, isCluster: boolean) {
    this.#input = input;
    this.#client = clientOf(input, PERSISTENT);
    this.#isCluster = isCluster;
    this.#prefix = keyPrefixOf(input);
    this.name = nameOf(this.#client);
    this.#client.on("error", (error: Error) => (this.#lastError = withoutCredentials(error)));
  }

  /** Connected, or refused, or given the time it may take. */
  async opened(): Promise<void> {
    const patience = new AbortController();
    await Promise.race([
      this.#client.connect().catch(() => {}),
      sleep(PATIENCE_MS, undefined, { signal: patience.signal }).catch(() => {}),
    ]);
    patience.abort();
  }

  close(): void {
    this.#feed?.close();
    this.#client.disconnect();
  }

  /** Asks for its time: whether it answers, how soon, and what its clock shows. */
  async greet(): Promise<void> {
    const asked = performance.now();
    const answer = await this.#asked(() => this.#client.time());
    if (answer === undefined) {
      [this.#latencyMs, this.offsetMs] = [undefined, undefined];
      return;
    }
    const answered = performance.now();
    this.#latencyMs = answered - asked;
    this.#nowUs = Number(answer[0]) * 1_000_000 + Number(answer[1]);
    this.offsetMs = this.#nowUs / 1_000 - (performance.timeOrigin + (asked + answered) / 2);
  }

  /** Waits no longer than that for a greeting, which goes on. */
  async greetWithin(ms: number): Promise<void> {
    this.#greeting ??= this.greet().finally(() => (this.#greeting = undefined));
    const patience = new AbortController();
    const isLate = await Promise.race([
      this.#greeting.then(() => false),
      sleep(ms, true, { signal: patience.signal }).catch(() => false),
    ]);
    patience.abort();
    if (isLate) [this.#trouble, this.#latencyMs] = [`no answer within ${ms} ms`, undefined];
  }

  view(shard: string, standing: Standing, skewMs: number | undefined): NodeView {
    const [trouble, latencyMs] = [this.#trouble && wordsOn(this.#trouble, standing), this.#latencyMs];
    const answered = trouble === undefined;
    const votes = standing.votes && answered;
    return { ...standing, votes, shard, answered, trouble, latencyMs, skewMs, isScanned: this.isScanned };
  }

  /** Whether it tells of every lock that it has not had at its last scan. */
  get tellsAll(): boolean {
    return this.#wholeFeed?.isOpen === true;
  }

  /** Adds the keys, as users name them, of the locks it has. */
  async find(prefix: string, found: Finds, pass: Pass): Promise<void> {
    await this.greet();
    if (this.#trouble === undefined && pass.follows === true) await this.#follow();
    this.isScanned = this.#trouble === undefined && (await this.#scanned(prefix, found, pass));
  }

  async #follow(): Promise<void> {
    if (this.#feed?.isOpen === true || this.#refusesFeed) return;
    try {
      this.#feed = await FenceFeed.open(this.#input, this.#client);
    } catch (error) {
      // An answer, and no trouble on the way: it would be the same the next time.
      this.#refusesFeed = error instanceof Error && error.name === "ReplyError";
    }
  }

  /** Adds the locks that it has told of since the last time. */
  async hear(prefix: string, found: Finds): Promise<void> {
    const feed = this.#feed;
    if (this.#trouble !== undefined || feed?.isOpen !== true) return;
    const fences = feed.taken();
    for (let start = 0; start < fences.length; start += PAGE_KEYS) {
      const keys = this.#keysOf(fences.slice(start, start + PAGE_KEYS), this.#prefix + prefix);
      const locked = await this.#locked(keys, this.#prefix + prefix);
      // These are not told again: only a scan finds them now.
      if (locked === undefined) return feed.close();
      for (const key of locked) found.add(key);
    }
  }

  /** Rests after each page for as long as it took: a node is asked half of the time at most. */
  async #scanned(prefix: string, found: Finds, { signal, progress }: Pass): Promise<boolean> {
    const tell = await this.#meter(found, progress);
    const feed = this.#feed;
    let [cursor, pages, isWhole] = ["0", 0, true];
    do {
      const began = performance.now();
      const page = await this.#page(cursor, this.#prefix + prefix);
      if (page === undefined || signal?.aborted === true) return false;
      cursor = page.next;
      for (const key of page.locked) found.add(key);
      isWhole = feed?.coversAll(page.keys) === true && isWhole;
      tell(++pages);
      await sleep(performance.now() - began);
    } while (cursor !== "0");
    this.pages = pages;
    this.#wholeFeed = isWhole ? feed : undefined;
    return true;
  }

  async #meter(found: Finds, progress: Pass["progress"]): Promise<(pages: number) => void> {
    if (progress === undefined) return () => {};
    const of = await this.#client.dbsize().catch(() => undefined);
    return (pages) => {
      const scanned = Math.min(pages * PAGE_KEYS, of ?? Infinity);
      progress({ node: this.name, scanned, of, found: found.size });
    };
  }

  /** `keys`: of all fences on the page. `locked`: those of them that are locked, as users name them. */
  async #page(cursor: string, prefix: string): Promise<Page | undefined> {
    const page = await this.#asked(() =>
      this.#client.scan(cursor, "MATCH", FENCE_KEY_PATTERN, "COUNT", PAGE_KEYS),
    );
    if (page === undefined) return undefined;
    const keys = this.#keysOf(page[1], prefix);
    const locked = await this.#locked(keys, prefix);
    return locked === undefined ? undefined : { next: page[0], keys, locked };
  }

  #keysOf(fences: readonly string[], prefix: string): string[] {
    return fences.flatMap((fence) => {
      const key = lockOfFence(fence);
      const isWanted = key?.startsWith(prefix) === true && !key.startsWith(this.#prefix + PROBE_PREFIX);
      return isWanted ? [key] : [];
    });
  }

  /** Those that are locked: most fences outlive their lock by a day (N10). */
  async #locked(keys: readonly string[], prefix: string): Promise<string[] | undefined> {
    if (keys.length === 0) return [];
    const values = await this.#asked(() => this.#values([...keys, ...keys.map(fenceKey)]));
    return values?.slice(0, keys.length).flatMap((value, index) => {
      const { holder } = keySnapshotOf(value, 0, values[keys.length + index], this.#nowUs);
      return holder === undefined ? [] : [(keys[index] ?? "").slice(prefix.length)];
    });
  }

  /** What it says of these keys; undefined where it does not answer. */
  async sightings(keys: readonly string[]): Promise<KeySighting[] | undefined> {
    // It did not answer a moment ago: a second timeout would tell nothing more.
    if (this.#trouble !== undefined || keys.length === 0) return undefined;
    const names = keys.map((key) => this.#prefix + key);
    const answers = await this.#asked(() => this.#answersOf(names));
    if (answers === undefined) return undefined;
    const [holders, fences, ...rest] = answers;
    const seen = names.map((_, index) =>
      sightingOf(
        this.#nowUs,
        (holders as unknown[])[index],
        (fences as unknown[])[index],
        rest.slice(3 * index, 3 * index + 3),
      ),
    );
    return this.#withReaders(names, seen);
  }

  /** J3: readers have one value together, and names of their own beside the key. */
  async #withReaders(names: readonly string[], seen: readonly KeySighting[]): Promise<KeySighting[]> {
    const nowMs = Math.floor(this.#nowUs / 1_000);
    return Promise.all(
      seen.map(async (each, index) => {
        if (each.holder !== READERS) return each;
        const key = readersKey(names[index] ?? "");
        const readers = await this.#asked(() => this.#client.zrange(key, nowMs, "+inf", "BYSCORE"));
        return { ...each, readers: readers ?? [] };
      }),
    );
  }

  /** MGET takes a key of another type for an absent one. One call may have keys of one slot. */
  async #values(names: readonly string[]): Promise<(string | null)[]> {
    if (!this.#isCluster) return this.#client.mget([...names]);
    return (await Promise.all(names.map((name) => this.#client.mget(name)))).flat();
  }

  /** Holders, fences, and PTTL, ZCARD and ZRANGE for each; undefined in place of those three where the node refuses one. */
  async #answersOf(names: readonly string[]): Promise<unknown[]> {
    const batch = this.#client.pipeline();
    for (const name of names) {
      const line = lineKey(name);
      batch
        .pttl(name)
        .zcard(line)
        .zrange(line, 0, `${LINE_READ_MAX - 1}`, "WITHSCORES");
    }
    const [holders, fences, replies] = await Promise.all([
      this.#values(names),
      this.#values(names.map(fenceKey)),
      batch.exec(),
    ]);
    return [holders, fences, ...(replies ?? []).map(([error, value]) => (error ? undefined : value))];
  }

  /** What it answers, within its time; or undefined, and what the trouble is. */
  async #asked<T>(command: () => Promise<T>): Promise<T | undefined> {
    try {
      const answer = await command();
      this.#trouble = undefined;
      return answer;
    } catch (error) {
      const message = messageOf(error);
      this.#trouble =
        message === "Command timed out"
          ? `no answer within ${PATIENCE_MS} ms`
          : this.#client.status === "ready"
            ? withoutCredentials(error)
            : this.#lastError || "connect timed out";
      return undefined;
    }
  }
}

/** `rest`: PTTL, ZCARD and ZRANGE, where they could be answered. */
function sightingOf(
  nowUs: number,
  holder: unknown,
  fence: unknown,
  [pttl, length, line]: readonly unknown[],
): KeySighting {
  const members = Array.isArray(line) ? (line as string[]) : [];
  return {
    nowUs,
    ...keySnapshotOf(holder, pttl, fence, nowUs),
    waiting: typeof length === "number" ? length : 0,
    line: members.flatMap((id, index) =>
      index % 2 === 0 ? [[id, Number(members[index + 1])] as const] : [],
    ),
  };
}
