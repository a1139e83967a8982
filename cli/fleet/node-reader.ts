/** Reads the clock and the locks of one node, with read-only commands. */
import { setTimeout as sleep } from "node:timers/promises";

import type { NodeInput } from "../../src/index.ts";
import { fenceKey, readersKey } from "../../src/node/key-names.ts";
import { FENCE_KEY_PATTERN, lockOfFence, TEST_LOCK_PREFIX, queueKey } from "../../src/node/key-scan.ts";
import { OPEN_TIME } from "../../src/node/memory/open-time.ts";
import { keySnapshotOf, OTHER_TYPE, parseRecord } from "../../src/node/memory/lock-record.ts";
import { READERS } from "../../src/node/memory/readers.ts";
import { NOT_CONNECTED_YET } from "../../src/redis/connection.ts";
import { hasRemedy, withRemedy } from "../../src/redis/remedies.ts";
import { otherTrouble, type Trouble, troubleOf } from "../../src/redis/trouble.ts";
import { FenceFeed } from "./fence-feed.ts";
import type { KeyReading, NodeView } from "./fleet-view.ts";
import { isRefusal, type LinkSettings, ServerLink } from "./server-link.ts";
import { type NodeHealth, bestReason } from "./verdict.ts";

/** COUNT of one SCAN: about 0.1 ms of server time. */
const PAGE_KEYS = 500;
/** Further waiters of a queue are only counted. */
const QUEUE_READ_MAX = 100;

export interface Progress {
  readonly node: string;
  readonly scanned: number;
  /** DBSIZE; undefined if the server refuses it. */
  readonly total: number | undefined;
  /** Locks found so far on all nodes. */
  readonly found: number;
}

export interface ScanOptions {
  readonly signal?: AbortSignal;
  readonly progress?: (progress: Progress) => void;
  /** Also opens the fence feed, which reports later locks. */
  readonly opensFeed?: boolean;
}

/** Collects keys as they are found. */
interface KeySink {
  readonly size: number;
  add(key: string): void;
}

interface Page {
  readonly next: string;
  readonly keys: readonly string[];
  readonly locked: readonly string[];
}

export type ReaderSettings = LinkSettings & { readonly mode: string };

export class NodeReader {
  readonly name: string;
  /** The `keyPrefix` of the user's client. */
  readonly #prefix: string;
  readonly #link: ServerLink;
  readonly #settings: ReaderSettings;
  #trouble: Trouble | undefined = NOT_CONNECTED_YET;
  /** The process that the locker has reached at this node. */
  #runId: string | undefined;
  /** The session on which the last scan covered all keys. */
  #scannedOn: number | undefined;
  /** Why the server refused the last scan. It outlasts `#trouble`, which the next TIME clears. */
  #scanRefusal: string | undefined;
  #pages = 0;
  #feed: FenceFeed | undefined;
  #refusesFeed = false;
  /** The feed, if it was open throughout a scan: together they miss no lock. */
  #completeFeed: FenceFeed | undefined;
  #timeRequest: Promise<void> | undefined;
  #latencyMs: number | undefined;
  #offsetMs: number | undefined;
  #nowUs = 0;

  constructor(input: NodeInput, settings: ReaderSettings) {
    this.#link = new ServerLink(input, settings);
    this.#settings = settings;
    this.#prefix = this.#link.keyPrefix;
    this.name = this.#link.name;
  }

  /** Whether the last scan covered all keys. A new session may lead to another server. */
  get isScanned(): boolean {
    return this.#scannedOn === this.#link.session;
  }

  /** The number of pages in the last scan. */
  get pages(): number {
    return this.#pages;
  }

  /** The node's clock minus ours; undefined if the last TIME failed. */
  get offsetMs(): number | undefined {
    return this.#offsetMs;
  }

  /** Resolves once the connection is ready, has failed or has timed out. */
  opened(): Promise<void> {
    return this.#link.opened;
  }

  /** An open connection stays with a demoted primary, so it is replaced when the locker has moved to another process. */
  follow(runId: string | undefined): void {
    if (runId === undefined) return;
    if (this.#runId !== undefined && this.#runId !== runId) this.#link.redial();
    this.#runId = runId;
  }

  close(): Promise<void> {
    this.#feed?.close();
    return this.#link.close();
  }

  /** Measures latency and clock offset with TIME. */
  async readTime(): Promise<void> {
    const sentAt = performance.now();
    const answer = await this.#request(() => this.#link.call("TIME") as Promise<string[]>);
    if (answer === undefined) {
      this.#latencyMs = undefined;
      this.#offsetMs = undefined;
      return;
    }
    const answered = performance.now();
    this.#latencyMs = answered - sentAt;
    this.#nowUs = Number(answer[0]) * 1_000_000 + Number(answer[1]);
    this.#offsetMs = this.#nowUs / 1_000 - (performance.timeOrigin + (sentAt + answered) / 2);
  }

  /** After `ms` the node counts as silent. The request stays pending, and the next call reuses it. */
  async readTimeWithin(ms: number): Promise<void> {
    this.#timeRequest ??= this.readTime().finally(() => (this.#timeRequest = undefined));
    const timeout = new AbortController();
    const isLate = await Promise.race([
      this.#timeRequest.then(() => false),
      sleep(ms, true, { signal: timeout.signal }).catch(() => false),
    ]);
    timeout.abort();
    if (isLate) {
      this.#trouble = otherTrouble(`no answer within ${ms} ms`);
      this.#latencyMs = undefined;
    }
  }

  view(shard: string, health: NodeHealth, skewMs: number | undefined): NodeView {
    const trouble = this.#trouble ? bestReason(this.#trouble, health).detail : this.#scanRefusal;
    const latencyMs = this.#latencyMs;
    const answered = this.#trouble === undefined;
    // Only a failed TIME overrules the trial: a node that refuses SCAN still grants locks.
    const votes = health.votes && latencyMs !== undefined;
    return { ...health, votes, shard, answered, trouble, latencyMs, skewMs, isScanned: this.isScanned };
  }

  /** Whether the feed reports every lock acquired since the last scan. */
  get hasFullFeed(): boolean {
    return this.#completeFeed?.isOpen === true;
  }

  /** Scans the node, and adds the keys of its locks without the prefix. */
  async scan(prefix: string, found: KeySink, options: ScanOptions): Promise<void> {
    await this.opened();
    await this.readTime();
    if (this.#trouble === undefined && options.opensFeed === true) await this.#openFeed();
    const { session } = this.#link;
    const hasAnswered = this.#trouble === undefined;
    const isScanned = hasAnswered && (await this.#scanPages(prefix, found, options));
    this.#scannedOn = isScanned ? session : undefined;
    const refusal = hasAnswered && hasRemedy(this.#trouble?.cause) ? this.#trouble : undefined;
    this.#scanRefusal = refusal && withRemedy(refusal);
  }

  async #openFeed(): Promise<void> {
    if (this.#feed?.isOpen === true || this.#refusesFeed) return;
    this.#feed?.close();
    try {
      this.#feed = await FenceFeed.open(this.#link, this.#settings);
      // The reader may have been closed meanwhile.
      if (!this.#link.isReady) this.#feed.close();
    } catch (error) {
      // Retry after a network error, but not after the server has refused.
      this.#refusesFeed = isRefusal(error);
    }
  }

  /** Adds the locks that the feed has reported since the last call. */
  async readFeed(prefix: string, found: KeySink): Promise<void> {
    const feed = this.#feed;
    if (this.#trouble !== undefined || feed?.isOpen !== true) return;
    const fences = feed.drain();
    for (let start = 0; start < fences.length; start += PAGE_KEYS) {
      const keys = this.#lockKeysForFences(fences.slice(start, start + PAGE_KEYS), this.#prefix + prefix);
      const locked = await this.#heldKeys(keys, this.#prefix + prefix);
      // The feed will not repeat these keys. Closing it forces a scan.
      if (locked === undefined) return feed.close();
      for (const key of locked) found.add(key);
    }
  }

  /** Pauses after each page for the time the page took, so the scan runs at most half of the time. */
  async #scanPages(prefix: string, found: KeySink, { signal, progress }: ScanOptions): Promise<boolean> {
    const report = await this.#progressReporter(found, progress);
    const feed = this.#feed;
    let cursor = "0";
    let pages = 0;
    let isFeedComplete = true;
    do {
      const began = performance.now();
      const page = await this.#scanPage(cursor, this.#prefix + prefix);
      if (page === undefined || signal?.aborted === true) return false;
      cursor = page.next;
      for (const key of page.locked) found.add(key);
      // The feed may have missed locks under a prefix that it only starts to track now.
      const wasTracked = feed?.trackKeys(page.keys) ?? false;
      if (!wasTracked) isFeedComplete = false;
      pages++;
      report(pages);
      await sleep(performance.now() - began);
    } while (cursor !== "0");
    this.#pages = pages;
    this.#completeFeed = isFeedComplete ? feed : undefined;
    return true;
  }

  async #progressReporter(
    found: KeySink,
    progress: ScanOptions["progress"],
  ): Promise<(pages: number) => void> {
    if (progress === undefined) return () => {};
    const total = await this.#link.call("DBSIZE").then(Number, () => undefined);
    return (pages) => {
      const scanned = Math.min(pages * PAGE_KEYS, total ?? Infinity);
      progress({ node: this.name, scanned, total, found: found.size });
    };
  }

  /** `keys` has every key with a fence on the page; `locked` has the held ones, without the prefix. */
  async #scanPage(cursor: string, prefix: string): Promise<Page | undefined> {
    const page = await this.#request(
      () =>
        this.#link.call("SCAN", cursor, "MATCH", FENCE_KEY_PATTERN, "COUNT", PAGE_KEYS) as Promise<
          [string, string[]]
        >,
    );
    if (page === undefined) return undefined;
    const keys = this.#lockKeysForFences(page[1], prefix);
    const locked = await this.#heldKeys(keys, prefix);
    return locked === undefined ? undefined : { next: page[0], keys, locked };
  }

  #lockKeysForFences(fences: readonly string[], prefix: string): string[] {
    return fences.flatMap((fence) => {
      const key = lockOfFence(fence);
      const isWanted = key?.startsWith(prefix) === true && !key.startsWith(this.#prefix + TEST_LOCK_PREFIX);
      return isWanted ? [key] : [];
    });
  }

  /** Keeps only held keys: a fence can outlive its lock by a day (N10). */
  async #heldKeys(keys: readonly string[], prefix: string): Promise<string[] | undefined> {
    if (keys.length === 0) return [];
    const replies = await this.#request(() =>
      Promise.all([this.#values(keys), this.#mget(keys.map(fenceKey))]),
    );
    return replies?.[0].flatMap((value, index) => {
      const { holder } = keySnapshotOf(value, 0, replies[1][index], this.#nowUs);
      return holder === undefined ? [] : [(keys[index] ?? "").slice(prefix.length)];
    });
  }

  /** Undefined if the node does not reply. */
  async readKeys(keys: readonly string[]): Promise<KeyReading[] | undefined> {
    // The last command failed: do not wait for a second timeout.
    if (this.#trouble !== undefined || keys.length === 0) return undefined;
    const names = keys.map((key) => this.#prefix + key);
    const answers = await this.#request(() => this.#queryKeys(names));
    if (answers === undefined) return undefined;
    const [holders, fences, ...rest] = answers;
    const readings = names.map((_, index) =>
      parseReading(
        this.#nowUs,
        (holders as unknown[])[index],
        (fences as unknown[])[index],
        rest.slice(4 * index, 4 * index + 4),
      ),
    );
    return this.#withReaders(names, readings);
  }

  /** J3: a shared key has one placeholder value, and its readers are in a sorted set. */
  async #withReaders(names: readonly string[], readings: readonly KeyReading[]): Promise<KeyReading[]> {
    const nowMs = Math.floor(this.#nowUs / 1_000);
    return Promise.all(
      readings.map(async (each, index) => {
        if (each.holder !== READERS) return each;
        const key = readersKey(names[index] ?? "");
        // Filtered here: BYSCORE needs Redis 6.2, and the documented ACL has no ZRANGEBYSCORE.
        const members = parseScores(
          await this.#request(() => this.#link.call("ZRANGE", key, 0, -1, "WITHSCORES")),
        );
        return { ...each, readers: members.filter(([, endMs]) => endMs >= nowMs).map(([id]) => id) };
      }),
    );
  }

  /** N6: a key of another type is another program's lock. */
  #values(names: readonly string[]): Promise<unknown[]> {
    const otherType = (error: unknown): string => {
      if (troubleOf(error).cause === "wrong-type") return OTHER_TYPE;
      throw error;
    };
    return Promise.all(names.map((name) => this.#link.call("GET", name).catch(otherType)));
  }

  /** MGET, unlike GET, treats a key of another type as absent. In a cluster it cannot span slots. */
  async #mget(names: readonly string[]): Promise<unknown[]> {
    const batches = this.#settings.mode === "cluster" ? names.map((name) => [name]) : [names];
    return (await Promise.all(batches.map((batch) => this.#link.call("MGET", ...batch)))).flat();
  }

  /** Holders, fences, then PTTL, ZCARD, ZRANK and ZRANGE per key. A refused command yields undefined. */
  #queryKeys(names: readonly string[]): Promise<unknown[]> {
    const ask = (command: string, ...args: (string | number)[]) =>
      this.#link.call(command, ...args).catch((error: unknown) => {
        if (!isRefusal(error)) throw error;
      });
    return Promise.all([
      this.#values(names),
      this.#mget(names.map(fenceKey)),
      ...names.flatMap((name) => [
        ask("PTTL", name),
        ask("ZCARD", queueKey(name)),
        ask("ZRANK", queueKey(name), OPEN_TIME),
        ask("ZRANGE", queueKey(name), 0, QUEUE_READ_MAX - 1, "WITHSCORES"),
      ]),
    ]);
  }

  /** On failure, records the reason and resolves to undefined. */
  async #request<T>(command: () => Promise<T>): Promise<T | undefined> {
    try {
      const answer = await command();
      this.#trouble = undefined;
      return answer;
    } catch (error) {
      this.#trouble = troubleOf(error);
      return undefined;
    }
  }
}

/** The array has the replies to PTTL, ZCARD, ZRANK and ZRANGE. The member that stores an open time is no waiter (Q10). */
function parseReading(
  nowUs: number,
  holder: unknown,
  fence: unknown,
  [pttl, length, openRank, queue]: readonly unknown[],
): KeyReading {
  const lock = typeof fence === "string" ? parseRecord(fence)?.lock : undefined;
  return {
    nowUs,
    ...keySnapshotOf(holder, pttl, fence, nowUs),
    lastLock: lock && { ...lock, isStored: lock.holder === holder },
    waiting: typeof length === "number" ? length - (typeof openRank === "number" ? 1 : 0) : 0,
    queue: parseScores(queue).filter(([member]) => member !== OPEN_TIME),
  };
}

/** Pairs the members and scores of a WITHSCORES reply. */
function parseScores(reply: unknown): (readonly [member: string, score: number])[] {
  const flat = Array.isArray(reply) ? (reply as string[]) : [];
  return flat.flatMap((member, index) =>
    index % 2 === 0 ? [[member, Number(flat[index + 1])] as const] : [],
  );
}
