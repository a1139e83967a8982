/** Reads the nodes and locks of a fleet, with read-only commands on its own connections. A silent node costs one timeout and is reported. */
import { wallMs } from "../clock/machine-time.ts";
import { type ListOptions, matchesFilter, readersOwnedBy } from "../listing/lock-filter.ts";
import {
  isInEveryQuorum,
  type LockView,
  lockView,
  type NodeState,
  type Readings,
} from "../listing/lock-view.ts";
import type { LockerOptions } from "../options/options.ts";
import { DryLocker, type Member } from "./dry-locker.ts";
import {
  clockSkews,
  type FleetView,
  isComplete,
  type NodeView,
  type Progress,
  type SeenLock,
  verdictsOn,
  withWaitersOnce,
} from "./fleet-view.ts";
import { TIMEOUT_MS } from "./server-link.ts";
import { groupByShard, type NodeHealth } from "./verdict.ts";
import { type ScanOptions, WatchedNode } from "./watched-node.ts";

/** The pause between two scans, as a multiple of the duration of the last one. */
const PAUSE_FACTOR = 4;
/** The pause per scanned page while the feed works, and scans are only a safety net. */
const PAGE_PAUSE_MS = 1_000;
const PAUSE_MAX_MS = 600_000;

/** Names the servers and their states as a locker finds them: a `DryLocker`, or trials with one. */
type Source = Pick<DryLocker, "settings" | "members" | "mapped" | "opened">;

/** What the nodes that decide about a key say of it. */
export interface KeyReport {
  readonly key: string;
  readonly shard: string;
  readonly states: readonly NodeState[];
  readonly readings: Readings;
}

/** Reads the nodes, and the locks that match the filter, once. Changes nothing on the servers. */
export async function scanFleet(
  options: LockerOptions,
  filter: ListOptions,
  progress: (progress: Progress) => void,
): Promise<FleetView> {
  await using locker = new DryLocker(options);
  await using reader = new FleetReader(locker);
  await reader.opened();
  await reader.scan({ progress });
  const view = await reader.poll();
  const locks = view.locks.filter((lock) => matchesFilter(lock, filter));
  return { ...view, locks: locks.map((lock) => withOtherReaders(lock, filter.owner)) };
}

function withOtherReaders(lock: SeenLock, owner: string | undefined): SeenLock {
  const own = new Set(owner === undefined ? [] : readersOwnedBy(lock, owner));
  // Otherwise the pattern matched the placeholder value, which stands for all readers.
  return own.size > 0 ? { ...lock, otherReaders: lock.readers.filter((reader) => !own.has(reader)) } : lock;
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
    await this.ping(timeoutMs);
    // Read first: a scan that ends during this call finds locks that this view lacks.
    const wasScanned = isComplete(this.#nodes());
    const locks = await Promise.all(this.#followSource().map((shard) => shard.poll()));
    const nodes = this.#nodes();
    return {
      atMs: wallMs(),
      nodes,
      locks: withWaitersOnce(locks.flat()),
      isComplete: wasScanned && isComplete(nodes),
      ...verdictsOn(nodes),
    };
  }

  /** Finds out which nodes answer. Reads skip the others. */
  async ping(timeoutMs: number = TIMEOUT_MS): Promise<void> {
    this.#followSource();
    await Promise.all(this.#nodeReaders().map((node) => node.readTimeWithin(timeoutMs)));
  }

  /** Reads keys by name, also free ones. In a cluster, all masters are asked, and only a slot's owner replies. */
  async readKeys(keys: readonly string[], shard: string = ""): Promise<KeyReport[]> {
    const isCluster = this.#source.settings.mode === "cluster";
    const shards = this.#followSource().filter(({ name }) => isCluster || name === shard);
    const replies = await Promise.all(shards.map((each) => each.read(keys)));
    return keys.map((key, index) => {
      const reports = replies.flatMap((each) => each[index] ?? []);
      const unanswered = reports.find((report) => report.shard === shard) ?? reports[0];
      const answered = reports.find(({ readings }) => readings.some(Boolean));
      return answered ?? unanswered ?? { key, shard, states: [], readings: [] };
    });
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

  #nodeReaders(): WatchedNode[] {
    return [...this.#shards.values()].flatMap(({ nodes }) => nodes);
  }

  #nodes(): NodeView[] {
    return [...this.#shards.values()].flatMap((shard) => shard.nodeViews());
  }
}

class ShardReader {
  readonly name: string;
  readonly nodes: readonly WatchedNode[];
  /** Keys found so far, without the prefix. Some may be free by now. */
  readonly #known = new Set<string>();
  #healths: readonly NodeHealth[] = [];

  constructor(name: string, members: readonly Member[], settings: Source["settings"]) {
    this.name = name;
    this.nodes = members.map(({ link }) => new WatchedNode(link.input, settings));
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

  /** Whether every quorum includes a node whose feed reports all new locks. */
  get hasFullFeed(): boolean {
    return isInEveryQuorum(this.nodes, ({ hasFullFeed }) => hasFullFeed);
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
    await Promise.all(this.nodes.map((node) => node.scan(sink, options)));
    // Do not prune while the feed runs: it adds keys that the scan has already passed.
    if (this.hasFullFeed || !isInEveryQuorum(this.nodes, ({ isScanned }) => isScanned)) return;
    for (const key of known) if (!found.has(key)) known.delete(key);
  }

  async poll(): Promise<LockView[]> {
    await Promise.all(this.nodes.map((node) => node.readFeed(this.#known)));
    return (await this.read([...this.#known])).flatMap(({ key, states, readings }) => {
      const lock = lockView(key, this.name, states, readings);
      // The key is free, and the feed will report its next acquire.
      if (lock === undefined && this.hasFullFeed && isInEveryQuorum(readings, Boolean))
        this.#known.delete(key);
      return lock ?? [];
    });
  }

  async read(keys: readonly string[]): Promise<KeyReport[]> {
    const replies = await Promise.all(this.nodes.map((node) => node.readKeys(keys)));
    const [shard, states] = [this.name, this.#healths];
    return keys.map((key, index) => ({ key, shard, states, readings: replies.map((each) => each?.[index]) }));
  }
}
