/** The keys of a simulated server, and what an observer sees in them. Looking changes nothing. */
import { keySnapshotOf, OTHER_TYPE } from "../../../src/node/format/lock-record.ts";
import { READERS } from "../../../src/node/format/readers.ts";
import { fenceKey, readersKey } from "../../../src/node/key-names.ts";
import type { NodeSnapshot } from "../../../src/node/lock-node.ts";
import type { SortedSet } from "./sorted-set.ts";

export interface Entry {
  readonly value: string | SortedSet;
  /** The last ms in which the key exists. */
  readonly endMs: number;
  /** SETRANGE has written it, and it hasn't been serialized since. */
  readonly isRaw?: boolean;
}

export class Keyspace {
  /** An expired key stays until a command reads it, or the next sweep. */
  readonly entries: Map<string, Entry> = new Map();

  /** A snapshot, or the data of a replica. */
  copy(names: Iterable<string> = this.entries.keys()): Keyspace {
    const copy = new Keyspace();
    for (const name of names) {
      const entry = this.entries.get(name);
      if (entry === undefined) continue;
      const { value, endMs } = entry;
      copy.entries.set(name, { value: typeof value === "string" ? value : value.copy(), endMs });
    }
    return copy;
  }

  /** Moves keys here from another server. */
  take(source: Keyspace, isMoved: (name: string) => boolean): void {
    for (const [name, entry] of source.entries) {
      if (!isMoved(name)) continue;
      this.entries.set(name, { value: entry.value, endMs: entry.endMs });
      source.entries.delete(name);
    }
  }

  sweep(nowUs: number): void {
    for (const name of this.entries.keys())
      if (this.peek(name, nowUs) === undefined) this.entries.delete(name);
  }

  peek(name: string, nowUs: number): Entry | undefined {
    const entry = this.entries.get(name);
    return entry !== undefined && entry.endMs >= Math.floor(nowUs / 1_000) ? entry : undefined;
  }

  textOf(name: string, nowUs: number): string | undefined {
    const value = this.peek(name, nowUs)?.value;
    return typeof value === "string" ? value : undefined;
  }

  setOf(name: string, nowUs: number): SortedSet | undefined {
    const value = this.peek(name, nowUs)?.value;
    return typeof value === "string" ? undefined : value;
  }

  /** A lock, as a client would read it. */
  snapshotOf(key: string, nowUs: number): NodeSnapshot["keys"][number] {
    const nowMs = Math.floor(nowUs / 1_000);
    const { value, endMs = nowMs } = this.peek(key, nowUs) ?? {};
    const lock = typeof value === "object" ? OTHER_TYPE : value;
    const snapshot = keySnapshotOf(lock, endMs - nowMs, this.textOf(fenceKey(key), nowUs), nowUs);
    if (snapshot.holder !== READERS) return snapshot;
    const readers = this.setOf(readersKey(key), nowUs)?.between(`${nowMs}`, "+inf") ?? [];
    return { ...snapshot, readers: readers.map(([holder, end]) => ({ holder, remainingMs: end - nowMs })) };
  }
}
