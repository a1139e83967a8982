/** One node as a command sees it over time: its latency and clock, why it fails, and how far its locks are known. */
import { processMicros } from "../clock/machine-time.ts";
import type { Readings } from "../listing/lock-view.ts";
import { NodeReader, PAGE_KEYS, type ReaderSettings } from "../listing/node-reader.ts";
import { machine } from "../locker/environment.ts";
import { type NodeInput, NOT_CONNECTED_YET } from "../redis/connection.ts";
import { hasRemedy, withRemedy } from "../redis/remedies.ts";
import { isReply, otherTrouble, type Trouble, troubleOf } from "../redis/trouble.ts";
import { FenceFeed } from "./fence-feed.ts";
import type { NodeView, Progress } from "./fleet-view.ts";
import { isRefusal, type LinkSettings, ServerLink } from "./server-link.ts";
import { within } from "./time.ts";
import { bestReason, type NodeHealth } from "./verdict.ts";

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

export class WatchedNode {
  readonly name: string;
  readonly #reader: NodeReader;
  readonly #link: ServerLink;
  readonly #settings: LinkSettings;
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

  constructor(input: NodeInput, settings: LinkSettings & ReaderSettings) {
    this.#link = new ServerLink(input, settings);
    this.#settings = settings;
    this.#reader = new NodeReader(this.#link, settings, machine.servers().clock());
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
    const sentUs = processMicros();
    const nowUs = await this.#request(() => this.#reader.nowUs());
    if (nowUs === undefined) {
      this.#latencyMs = undefined;
      this.#offsetMs = undefined;
      return;
    }
    const answeredUs = processMicros();
    this.#latencyMs = (answeredUs - sentUs) / 1_000;
    this.#offsetMs = (nowUs - (sentUs + answeredUs) / 2) / 1_000;
  }

  /** After `ms` the node counts as silent. The request stays pending, and the next call reuses it. */
  async readTimeWithin(ms: number): Promise<void> {
    this.#timeRequest ??= this.readTime().finally(() => (this.#timeRequest = undefined));
    const replied = this.#timeRequest.then(() => true);
    if ((await within(ms, replied)) !== true) {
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
    // The last trial may be seconds old.
    const isSilent = latencyMs === undefined && !isReply(this.#trouble?.cause);
    const state =
      isSilent && health.state !== "connecting" && health.state !== "excluded" ? "unreachable" : health.state;
    return {
      ...health,
      state,
      votes,
      shard,
      answered,
      trouble,
      latencyMs,
      skewMs,
      isScanned: this.isScanned,
    };
  }

  /** Whether the feed reports every lock acquired since the last scan. */
  get hasFullFeed(): boolean {
    return this.#completeFeed?.isOpen === true;
  }

  /** Scans the node, and adds the keys of its locks without the prefix. */
  async scan(found: KeySink, options: ScanOptions): Promise<void> {
    await this.opened();
    await this.readTime();
    if (this.#trouble === undefined && options.opensFeed === true) await this.#openFeed();
    const { session } = this.#link;
    const hasAnswered = this.#trouble === undefined;
    const isScanned = hasAnswered && (await this.#request(() => this.#scanPages(found, options))) === true;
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
  async readFeed(found: KeySink): Promise<void> {
    const feed = this.#feed;
    if (this.#trouble !== undefined || feed?.isOpen !== true) return;
    const fences = feed.drain();
    for (let start = 0; start < fences.length; start += PAGE_KEYS) {
      const page = await this.#request(() => this.#reader.locksOf(fences.slice(start, start + PAGE_KEYS)));
      // The feed will not repeat these keys. Closing it forces a scan.
      if (page === undefined) return feed.close();
      for (const key of page.held) found.add(key);
    }
  }

  async #scanPages(found: KeySink, { signal, progress }: ScanOptions): Promise<boolean> {
    const report = await this.#progressReporter(found, progress);
    const feed = this.#feed;
    let pages = 0;
    let isFeedComplete = true;
    for await (const { names, held } of this.#reader.scan()) {
      if (signal?.aborted === true) return false;
      for (const key of held) found.add(key);
      // The feed may have missed locks under a prefix that it only starts to track now.
      if (feed?.trackKeys(names) !== true) isFeedComplete = false;
      report(++pages);
    }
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

  /** Undefined if the node does not reply. */
  async readKeys(keys: readonly string[]): Promise<Readings | undefined> {
    // The last command failed: do not wait for a second timeout.
    if (this.#trouble !== undefined || keys.length === 0) return undefined;
    return this.#request(() => this.#reader.readKeys(keys));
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
