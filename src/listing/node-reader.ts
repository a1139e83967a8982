/**
 * Reads the locks of one server with read-only commands, in steps so small that other clients are not blocked. Keys go in and out without
 * their prefixes. Every call rejects if the server does not reply, or refuses a command that it needs.
 */
import type { Clock } from "../clock/clock.ts";
import { sleep } from "../clock/latch.ts";
import { fenceKey, noticeChannel, readersKey } from "../node/key-names.ts";
import { FENCE_KEY_PATTERN, lockOfFence, queueKey, TEST_LOCK_PREFIX } from "../node/key-scan.ts";
import { keySnapshotOf, OTHER_TYPE, parseRecord } from "../node/format/lock-record.ts";
import { READERS } from "../node/format/readers.ts";
import type { Link } from "../redis/link.ts";
import { isReply, troubleOf } from "../redis/trouble.ts";
import type { KeyReading, Readings } from "./lock-view.ts";
import { Listeners, type QueueEntry } from "./waiters.ts";

/** COUNT of one SCAN: about 0.1 ms of server time. */
export const PAGE_KEYS = 500;
/** Keys per pipeline, at four short commands each. A larger batch blocks the server for longer. */
const BATCH_KEYS = 100;

export interface Page {
  /** The server's names of all locks that have a record on this page. */
  readonly names: readonly string[];
  /** The keys among them that have a holder. */
  readonly held: readonly string[];
}

export interface ReaderSettings {
  readonly mode: string;
  readonly keyPrefix: string;
}

type Connection = Pick<Link, "call" | "keyPrefix">;

export class NodeReader {
  readonly #link: Connection;
  readonly #settings: ReaderSettings;
  readonly #clock: Clock;
  /** The `keyPrefix` of the user's client, then that of the locker. */
  readonly #prefix: string;

  constructor(link: Connection, settings: ReaderSettings, clock: Clock) {
    this.#link = link;
    this.#settings = settings;
    this.#clock = clock;
    this.#prefix = link.keyPrefix + settings.keyPrefix;
  }

  async nowUs(): Promise<number> {
    const [seconds, micros] = (await this.#link.call("TIME")) as unknown[];
    return Number(seconds) * 1_000_000 + Number(micros);
  }

  /** Finds locks by their records. Pauses after each page for the time that it took, so the scan runs at most half of the time. */
  async *scan(): AsyncGenerator<Page> {
    for (let cursor = "0"; ;) {
      const began = this.#clock.now();
      const reply = await this.#link.call("SCAN", cursor, "MATCH", FENCE_KEY_PATTERN, "COUNT", PAGE_KEYS);
      const [next, records] = reply as [string, string[]];
      yield await this.locksOf(records);
      if (next === "0") return;
      cursor = next;
      await sleep(this.#clock, this.#clock.now() - began);
    }
  }

  /** The locks of these records. A record can outlive its lock by a day (N10). */
  async locksOf(records: readonly string[]): Promise<Page> {
    const testLocks = this.#link.keyPrefix + TEST_LOCK_PREFIX;
    const names = records
      .flatMap((record) => lockOfFence(record) ?? [])
      .filter((name) => name.startsWith(this.#prefix) && !name.startsWith(testLocks));
    if (names.length === 0) return { names, held: [] };
    // In a cluster, MGET cannot span slots.
    const groups = this.#settings.mode === "cluster" ? names.map((name) => [name]) : [names];
    const [nowUs, values, texts] = await Promise.all([
      this.nowUs(),
      Promise.all(names.map((name) => this.#value(name))),
      Promise.all(groups.map((group) => this.#records(group))).then((all) => all.flat()),
    ]);
    const held = names.filter((_, at) => keySnapshotOf(values[at], 0, texts[at], nowUs).holder !== undefined);
    return { names, held: held.map((name) => name.slice(this.#prefix.length)) };
  }

  /** One reading for each key; undefined for a key whose hash slot another server has. */
  async readKeys(keys: readonly string[]): Promise<Readings> {
    if (keys.length === 0) return [];
    // One time for all, so that their ages compare.
    const time = this.nowUs();
    const readings: (KeyReading | undefined)[] = [];
    for (let start = 0; start < keys.length; start += BATCH_KEYS)
      readings.push(...(await this.#readBatch(keys.slice(start, start + BATCH_KEYS), time)));
    return readings;
  }

  async #readBatch(keys: readonly string[], time: Promise<number>): Promise<Readings> {
    const reads = keys.map((key) => this.#readKey(this.#prefix + key, time).catch(unlessMoved));
    const [nowUs, ...stored] = await Promise.all([time, ...reads]);
    // After the queues: a waiter subscribes before it joins one.
    const listeners = new Listeners(stored.some((each) => each?.queue.length) ? await this.#channels() : []);
    return stored.map((each, at) => {
      const nodeKey = this.#settings.keyPrefix + (keys[at] ?? "");
      return each && { ...each.reading, waiters: listeners.waitersIn(each.queue, nodeKey, nowUs) };
    });
  }

  async #readKey(
    name: string,
    time: Promise<number>,
  ): Promise<{ reading: Omit<KeyReading, "waiters">; queue: QueueEntry[] }> {
    const [nowUs, value, [text], pttl, queue] = await Promise.all([
      time,
      this.#value(name),
      this.#records([name]),
      this.#link.call("PTTL", name).catch(unlessRefused),
      this.#members(queueKey(name)),
    ]);
    const lock = typeof text === "string" ? parseRecord(text)?.lock : undefined;
    const lastLock = lock && { ...lock, isStored: lock.holder === value };
    const reading = { nowUs, ...keySnapshotOf(value, pttl, text, nowUs), lastLock };
    if (reading.holder !== READERS) return { reading, queue };
    // J3. Filtered here: BYSCORE needs Redis 6.2, and the documented ACL has no ZRANGEBYSCORE.
    const readers = (await this.#members(readersKey(name)))
      .map(([holder, endMs]) => ({ holder, remainingMs: endMs - Math.floor(nowUs / 1_000) }))
      .filter(({ remainingMs }) => remainingMs >= 0);
    return { reading: { ...reading, readers }, queue };
  }

  /** N6: a key of another type is another program's lock. */
  #value(name: string): Promise<unknown> {
    return this.#link.call("GET", name).catch((error: unknown) => {
      if (troubleOf(error).cause === "wrong-type") return OTHER_TYPE;
      throw error;
    });
  }

  /** MGET, unlike GET, treats a key of another type as absent. */
  #records(names: readonly string[]): Promise<unknown[]> {
    return this.#link.call("MGET", ...names.map(fenceKey)) as Promise<unknown[]>;
  }

  /** Of a sorted set, with their scores. */
  async #members(name: string): Promise<(readonly [member: string, score: number])[]> {
    const reply = await this.#link.call("ZRANGE", name, 0, -1, "WITHSCORES").catch(unlessRefused);
    const flat = (reply ?? []) as string[];
    return flat.flatMap((member, at) => (at % 2 === 0 ? [[member, Number(flat[at + 1])] as const] : []));
  }

  async #channels(): Promise<string[] | undefined> {
    const reply = await this.#link.call("PUBSUB", "CHANNELS", noticeChannel("*")).catch(unlessRefused);
    return (reply as string[] | undefined)?.map((channel) => channel.slice(noticeChannel("").length));
  }
}

/** For details that a user's permissions may hide. */
function unlessRefused(error: unknown): undefined {
  if (!isReply(troubleOf(error).cause)) throw error;
}

function unlessMoved(error: unknown): undefined {
  if (troubleOf(error).cause !== "moved") throw error;
}
