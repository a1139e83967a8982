/**
 * Reads the nodes and locks of a fleet, with read-only commands on its own connections. It finds locks by scanning for their
 * fence keys, one small page at a time per node, so other clients are not blocked. A silent node costs one timeout and is
 * reported.
 */
import { DryLocker, type Member } from "./dry-locker.ts";
import type { LockerOptions } from "../../src/index.ts";
import { quorumOf } from "../../src/node/majority.ts";
import {
  type FleetView,
  isComplete,
  type KeyReading,
  type LockView,
  lockView,
  type NodeView,
  clockSkews,
} from "./fleet-view.ts";
import { NodeReader, type ReaderSettings, type ScanOptions } from "./node-reader.ts";
import { TIMEOUT_MS } from "./server-link.ts";
import { groupByShard, type NodeHealth } from "./verdict.ts";

/** Keys per pipeline, at four short commands each. A larger batch blocks the server for longer. */
const BATCH_KEYS = 100;

/** The pause between two scans, as a multiple of the duration of the last one. */
const PAUSE_FACTOR = 4;
/** The pause per scanned page while the feed works, and scans are only a safety net. */
const PAGE_PAUSE_MS = 1_000;
const PAUSE_MAX_MS = 600_000;

/** Names the servers and their states as a locker finds them: a `DryLocker`, or trials with one. */
type Source = Pick<DryLocker, "settings" | "members" | "mapped" | "opened">;

/** Runs `work` with a reader that changes nothing on the servers. */
export async function withReader<T>(
  options: LockerOptions,
  work: (reader: FleetReader) => Promise<T>,
): Promise<T> {
  await using locker = new DryLocker(options);
  await using reader = new FleetReader(locker);
  return await work(reader);
}

export class FleetReader implements AsyncDisposable {
  readonly #source: Source;
  /** By name. In a cluster, each master is a shard, and they change with its failovers. */
  readonly #shards = new Map<string, ShardReader>();
  #isClosed = false;

  constructor(source: Source) {
    this.#source = source;
  }

  /** Resolves once each node has connected, failed or timed out. */
  async opened(): Promise<void> {
    await this.#source.mapped();
    this.#followSource();
    await Promise.all([this.#source.opened(), ...this.#nodeReaders().map((node) => node.opened())]);
  }

  async view(options: ScanOptions = {}): Promise<FleetView> {
    await this.scan(options);
    return this.poll();
  }

  /** Scans all nodes for locks. `poll` includes each lock as soon as it is found. */
  async scan(options: ScanOptions = {}): Promise<void> {
    await Promise.all(this.#followSource().map((shard) => shard.scan(options)));
  }

  /** The pause before the next scan. It shrinks if a node's feed closes. */
  pauseMs(tookMs: number): number {
    const pauseMs = PAUSE_FACTOR * tookMs;
    if (![...this.#shards.values()].every((shard) => shard.hasFullFeed)) return pauseMs;
    const pages = Math.max(...this.#nodeReaders().map((node) => node.pages));
    return Math.max(pauseMs, Math.min(PAUSE_MAX_MS, pages * PAGE_PAUSE_MS));
  }

  /** Reads the current state of the known locks. Skips nodes that do not reply to TIME within the timeout. */
  async poll(timeoutMs: number = TIMEOUT_MS): Promise<FleetView> {
    this.#followSource();
    await Promise.all(this.#nodeReaders().map((node) => node.readTimeWithin(timeoutMs)));
    // Read first: a scan that ends during this call finds locks that this view lacks.
    const wasScanned = isComplete(this.#nodes());
    const locks = await Promise.all(this.#followSource().map((shard) => shard.poll()));
    const nodes = this.#nodes();
    return { atMs: Date.now(), nodes, locks: locks.flat(), isComplete: wasScanned && isComplete(nodes) };
  }

  /** The state of one key on each node of its shard. */
  async readKey(key: string, shard: string = ""): Promise<readonly (KeyReading | undefined)[]> {
    // In a cluster, all masters are asked, and only the slot's owner replies.
    const isCluster = this.#source.settings.mode === "cluster";
    const shards = this.#followSource().filter(({ name }) => isCluster || name === shard);
    const replies = shards.map((shardReader) =>
      shardReader.nodes.map(async (node) => {
        await node.readTime();
        return (await node.readKeys([shardReader.nodeKey(key)]))?.[0];
      }),
    );
    return Promise.all(replies.flat());
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isClosed = true;
    await Promise.all(this.#nodeReaders().map((node) => node.close()));
  }

  /** Takes over the servers and states that the source has now. */
  #followSource(): ShardReader[] {
    if (this.#isClosed) return [];
    const shards = groupByShard(this.#source.members());
    for (const [name, { nodes }] of this.#shards) {
      if (shards.has(name)) continue;
      this.#shards.delete(name);
      for (const node of nodes) void node.close();
    }
    return [...shards].map(([name, members]) => {
      const shard = this.#shards.get(name) ?? new ShardReader(name, members, this.#source.settings);
      this.#shards.set(name, shard);
      shard.follow(members);
      return shard;
    });
  }

  #nodeReaders(): NodeReader[] {
    return [...this.#shards.values()].flatMap(({ nodes }) => nodes);
  }

  #nodes(): NodeView[] {
    return [...this.#shards.values()].flatMap((shard) => shard.nodeViews());
  }
}

class ShardReader {
  readonly name: string;
  readonly nodes: readonly NodeReader[];
  readonly #prefix: string;
  /** Keys found so far, without the prefix. Some may be free by now. */
  readonly #known = new Set<string>();
  #healths: readonly NodeHealth[] = [];

  constructor(
    name: string,
    members: readonly Member[],
    settings: ReaderSettings & { readonly keyPrefix: string },
  ) {
    this.name = name;
    this.#prefix = settings.keyPrefix;
    this.nodes = members.map(({ link }) => new NodeReader(link.input, settings));
  }

  follow(members: readonly Member[]): void {
    this.#healths = members.map(({ health }) => health);
    members.forEach(({ runId }, index) => this.nodes[index]?.follow(runId));
  }

  nodeViews(): NodeView[] {
    const skews = clockSkews(this.nodes.map(({ offsetMs }) => offsetMs));
    return this.#healths.flatMap(
      (health, index) => this.nodes[index]?.view(this.name, health, skews[index]) ?? [],
    );
  }

  nodeKey(key: string): string {
    return this.#prefix + key;
  }

  /** Whether every quorum includes a node whose feed reports all new locks. */
  get hasFullFeed(): boolean {
    return this.#inEveryQuorum(({ hasFullFeed }) => hasFullFeed);
  }

  /** Whether every quorum includes a node that passes the test. */
  #inEveryQuorum(test: (node: NodeReader, index: number) => boolean): boolean {
    return this.nodes.filter((node, index) => !test(node, index)).length < quorumOf(this.nodes.length);
  }

  async scan(options: ScanOptions): Promise<void> {
    const found = new Set<string>();
    const known = this.#known;
    const sink = {
      get size() {
        return found.size;
      },
      add(key: string) {
        found.add(key);
        known.add(key);
      },
    };
    await Promise.all(this.nodes.map((node) => node.scan(this.#prefix, sink, options)));
    // Do not prune while the feed runs: it adds keys that the scan has already passed.
    if (this.hasFullFeed || !this.#inEveryQuorum(({ isScanned }) => isScanned)) return;
    for (const key of known) if (!found.has(key)) known.delete(key);
  }

  async poll(): Promise<LockView[]> {
    await Promise.all(this.nodes.map((node) => node.readFeed(this.#prefix, this.#known)));
    const locks: LockView[] = [];
    const keys = [...this.#known];
    for (let start = 0; start < keys.length; start += BATCH_KEYS) {
      const batch = keys.slice(start, start + BATCH_KEYS);
      const nodeKeys = batch.map((key) => this.nodeKey(key));
      const replies = await Promise.all(this.nodes.map((node) => node.readKeys(nodeKeys)));
      batch.forEach((key, index) => {
        const readings = replies.map((each) => each?.[index]);
        const lock = lockView(key, this.name, this.#healths, readings);
        if (lock !== undefined) locks.push(lock);
        // The key is free, and the feed will report its next acquire.
        else if (this.hasFullFeed && this.#inEveryQuorum((_, node) => readings[node] !== undefined))
          this.#known.delete(key);
      });
    }
    return locks;
  }
}
