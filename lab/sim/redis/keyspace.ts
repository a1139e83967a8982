/** The keys of a simulated server. Looking changes nothing. */
import { SortedSet } from "./sorted-set.ts";

/** A string, a hash, a set, a list or a sorted set. */
export type Stored = string | Map<string, string> | Set<string> | string[] | SortedSet;

export interface Entry {
  readonly value: Stored;
  /** The last ms in which the key exists. */
  readonly endMs: number;
  /** It was changed in place, and hasn't been serialized since. */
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
      if (entry !== undefined) copy.entries.set(name, { value: copyOf(entry.value), endMs: entry.endMs });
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

  names(nowUs: number): string[] {
    return [...this.entries.keys()].filter((name) => this.peek(name, nowUs) !== undefined);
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
    return value instanceof SortedSet ? value : undefined;
  }

  /** Whether any name, value, field or member contains the text. */
  contains(text: string, nowUs: number): boolean {
    for (const [name, { value, endMs }] of this.entries)
      if (endMs >= Math.floor(nowUs / 1_000) && [name, ...textsIn(value)].some((each) => each.includes(text)))
        return true;
    return false;
  }
}

export function typeOf(value: Stored): "string" | "hash" | "set" | "list" | "zset" {
  if (typeof value === "string") return "string";
  if (value instanceof SortedSet) return "zset";
  if (value instanceof Map) return "hash";
  return value instanceof Set ? "set" : "list";
}

/** The number of its elements; 1 for a string. */
export function sizeOf(value: Stored): number {
  if (typeof value === "string") return 1;
  if (value instanceof SortedSet) return value.members.length;
  return Array.isArray(value) ? value.length : value.size;
}

function textsIn(value: Stored): readonly string[] {
  if (typeof value === "string") return [value];
  return value instanceof SortedSet ? value.members.map(([name]) => name) : [...value].flat();
}

function copyOf(value: Stored): Stored {
  if (typeof value === "string") return value;
  if (value instanceof SortedSet) return value.copy();
  if (value instanceof Map) return new Map(value);
  return value instanceof Set ? new Set(value) : [...value];
}
