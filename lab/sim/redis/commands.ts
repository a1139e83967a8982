/** The commands that holdfast's scripts use. test/contract/scripts.test.ts compares them with a real server's. */
import type { Entry, Keyspace } from "./keyspace.ts";
import { type Failure, runScript, type Value } from "./lua.ts";
import { type Member, SortedSet } from "./sorted-set.ts";

/** `growth`: at maxmemory. `everything`: on a replica, with too few replicas, or after a disk error. */
export type WriteRefusal = "growth" | "everything";

/** What a command needs of its server, besides the keys. */
export interface Surroundings {
  readonly refuses: WriteRefusal | undefined;
  readonly isReplica: boolean;
  /** The text of a section of INFO, or of CLUSTER INFO. */
  info(section: string): string;
  /** Returns whether the channel has a subscriber. Without a message, it only checks. */
  publish(channel: string, message?: string): boolean;
}

const OK = { ok: "OK" };
const WRONG_TYPE = { err: "WRONGTYPE Operation against a key holding the wrong kind of value" };
const READ_ONLY = { err: "READONLY You can't write against a read only replica." };
const REFUSALS: Record<WriteRefusal, Failure> = {
  growth: { err: "OOM command not allowed when used memory > 'maxmemory'." },
  everything: { err: "NOREPLICAS Not enough good replicas to write." },
};

const GROWING = new Set(["SET", "SETRANGE", "ZADD"]);
const WRITING = new Set([...GROWING, "DEL", "PEXPIRE", "ZREM", "ZPOPMIN", "ZREMRANGEBYSCORE"]);

type Words = readonly string[];

/** One script or one command, during which the time stands still. */
export class Commands {
  readonly #data: Keyspace;
  readonly #server: Surroundings;
  readonly #nowUs: number;
  readonly #nowMs: number;
  readonly #calls: Words[];
  /** At maxmemory, Redis rejects a write only if it is the script's first. */
  #hasWritten = false;

  constructor(data: Keyspace, server: Surroundings, nowUs: number, calls: Words[] = []) {
    this.#calls = calls;
    this.#data = data;
    this.#server = server;
    this.#nowUs = nowUs;
    this.#nowMs = Math.floor(nowUs / 1_000);
  }

  /** `words` are those of EVAL after the script: the number of keys, the keys and the arguments. */
  evaluate(script: string, words: Words): Value {
    const end = 1 + Number(words[0]);
    return runScript(script, words.slice(1, end), words.slice(end), (command) => {
      this.#calls.push(command);
      return this.run(command);
    });
  }

  run(words: Words): Value {
    const [command = ""] = words;
    if (!WRITING.has(command)) return this.#read(command, words);
    const { refuses, isReplica } = this.#server;
    if (isReplica) return READ_ONLY;
    if (refuses === "everything" || (refuses === "growth" && !this.#hasWritten && GROWING.has(command)))
      return REFUSALS[refuses];
    this.#hasWritten = true;
    if (command === "SET") return this.#set(words);
    if (command === "SETRANGE") return this.#setRange(words);
    if (command === "PEXPIRE") return this.#expire(words);
    if (command !== "DEL") return this.#onSortedSet(words);
    return words.slice(1).filter((name) => this.#find(name) && this.#data.entries.delete(name)).length;
  }

  #read(command: string, words: Words): Value {
    const [, first = "", second = ""] = words;
    switch (command) {
      case "TIME":
        return [`${Math.floor(this.#nowUs / 1e6)}`, `${this.#nowUs % 1e6}`];
      case "MGET":
        return words.slice(1).map((name) => {
          const value = this.#find(name)?.value;
          return typeof value === "string" ? value : null;
        });
      case "GET": {
        const value = this.#find(first)?.value ?? null;
        return value instanceof SortedSet ? WRONG_TYPE : value;
      }
      case "PTTL": {
        const endMs = this.#find(first)?.endMs;
        return endMs === undefined ? -2 : endMs === Infinity ? -1 : endMs - this.#nowMs;
      }
      case "OBJECT":
        return encodingOf(this.#find(second));
      case "INFO":
        return this.#server.info(first);
      case "CLUSTER":
        return this.#server.info("cluster");
      case "PUBLISH":
        return Number(this.#server.publish(first, second));
      case "PUBSUB":
        return [second, Number(this.#server.publish(second))];
      default:
        return this.#onSortedSet(words);
    }
  }

  /** Reading an expired key deletes it, even if the clock goes back later. */
  #find(name: string): Entry | undefined {
    const entry = this.#data.entries.get(name);
    if (entry === undefined || entry.endMs >= this.#nowMs) return entry;
    this.#data.entries.delete(name);
    return undefined;
  }

  /** `SET key value [PX ttl [NX | XX]]` */
  #set([, name = "", value = "", , ttl, condition]: Words): Value {
    if (ttl !== undefined && !/^[1-9]\d*$/.test(ttl))
      return { err: "ERR invalid expire time in 'set' command" };
    if (condition === (this.#find(name) === undefined ? "XX" : "NX")) return null;
    this.#data.entries.set(name, { value, endMs: this.#nowMs + Number(ttl ?? Infinity) });
    return OK;
  }

  /** `SETRANGE key offset text`, within or at the end of a key that exists. */
  #setRange([, name = "", offset, text = ""]: Words): Value {
    const entry = this.#find(name);
    if (typeof entry?.value !== "string") return WRONG_TYPE;
    const value =
      entry.value.slice(0, Number(offset)) + text + entry.value.slice(Number(offset) + text.length);
    this.#data.entries.set(name, { ...entry, value, isRaw: true });
    return value.length;
  }

  /** `PEXPIRE key ttl [GT]` */
  #expire([, name = "", ttl, condition]: Words): Value {
    const [entry, endMs] = [this.#find(name), this.#nowMs + Number(ttl)];
    if (!Number.isInteger(endMs)) return { err: "ERR value is not an integer or out of range" };
    if (entry === undefined || (condition === "GT" && endMs <= entry.endMs)) return 0;
    if (endMs <= this.#nowMs) this.#data.entries.delete(name);
    else this.#data.entries.set(name, { value: entry.value, endMs });
    return 1;
  }

  #onSortedSet([command = "", name = "", ...rest]: Words): Value {
    const run = SORTED_SET[command];
    if (run === undefined) return { err: `ERR unknown command '${command}'` };
    const entry = this.#find(name) ?? { value: new SortedSet(), endMs: Infinity };
    if (typeof entry.value === "string") return WRONG_TYPE;
    const reply = run(entry.value, rest);
    if (entry.value.members.length === 0) this.#data.entries.delete(name);
    else this.#data.entries.set(name, entry);
    return reply;
  }
}

/** `OBJECT ENCODING key`, for a short string. */
function encodingOf(entry: Entry | undefined): Value {
  if (typeof entry?.value !== "string") return null;
  return entry.isRaw === true ? "raw" : /^\d+$/.test(entry.value) ? "int" : "embstr";
}

const SORTED_SET: Record<string, (set: SortedSet, words: Words) => Value> = {
  ZADD: add,
  ZCARD: (set) => set.members.length,
  ZCOUNT: (set, [least = "", most = ""]) => set.between(least, most).length,
  ZRANK: (set, [name = ""]) => set.rankOf(name) ?? null,
  ZSCORE: (set, [name = ""]) => set.scoreOf(name)?.toString() ?? null,
  ZRANGE: (set, [first, last]) => withScores(set.members.slice(Number(first), Number(last) + 1 || undefined)),
  ZREM: (set, names) => names.filter((name) => set.delete(name)).length,
  ZPOPMIN: (set) => withScores(set.members.slice(0, 1).filter(([name]) => set.delete(name))),
  ZREMRANGEBYSCORE: (set, [least = "", most = ""]) =>
    set.between(least, most).filter(([name]) => set.delete(name)).length,
};

/** `ZADD key [NX | XX] [INCR] score member …` */
function add(set: SortedSet, words: Words): Value {
  const condition = words[0] === "NX" || words[0] === "XX" ? words[0] : undefined;
  const increments = words[condition === undefined ? 0 : 1] === "INCR";
  let [added, last]: [number, Value] = [0, null];
  for (let at = Number(condition !== undefined) + Number(increments); at < words.length; at += 2) {
    const name = words[at + 1] ?? "";
    const old = set.scoreOf(name);
    const score = Number(words[at]) + (increments ? (old ?? 0) : 0);
    if (Number.isNaN(score)) return { err: "ERR value is not a valid float" };
    if (condition === (old === undefined ? "XX" : "NX")) continue;
    set.set(name, score);
    [added, last] = [added + Number(old === undefined), `${score}`];
  }
  return increments ? last : added;
}

function withScores(members: readonly Member[]): string[] {
  return members.flatMap(([name, score]) => [name, `${score}`]);
}
