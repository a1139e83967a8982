/** The real Lua on immutable data. A number stands for each distinct content of a server, so that a search runs each call only once. */
import { Commands } from "../../lab/sim/redis/commands.ts";
import { type Entry, Keyspace } from "../../lab/sim/redis/keyspace.ts";
import { isFailure, type Value } from "../../lab/sim/redis/lua.ts";
import { TABLE } from "../../src/table/names.ts";

export const EMPTY = 0;

/** The text in `INFO replication` of a server's process. */
export const idOf = (process: number): string => `master_replid:${process};`;

interface Result {
  readonly data: number;
  readonly reply: Value;
}

export class Servers {
  readonly #lua: string;
  readonly #contents = [new Keyspace()];
  readonly #numbers = new Map([["[]", EMPTY]]);
  readonly #results = new Map<string, Result>();

  constructor(lua: string) {
    this.#lua = lua;
  }

  /** `words` are a command of Redis, or begin with a number and are a call of the script. */
  run(data: number, process: number, nowUs: number, words: readonly string[]): Result {
    return this.#results.getOrInsertComputed(`${data} ${process} ${nowUs} ${words.join(" ")}`, () => {
      const keys = this.#copyOf(data);
      const server = {
        refuses: undefined,
        isReplica: false,
        info: () => idOf(process),
        cluster: () => "",
        publish: () => false,
        random: () => 0,
      };
      const commands = new Commands(keys, server, nowUs);
      const reply = /^\d/.test(words[0] ?? "") ? commands.evaluate(this.#lua, words) : commands.run(words);
      if (isFailure(reply)) throw new Error(`${words.join(" ")}: ${reply.err}`);
      keys.sweep(nowUs);
      return { data: this.#numberOf(keys), reply };
    });
  }

  /** `data` with the table of `other`. */
  withTableOf(data: number, other: number): number {
    const keys = this.#copyOf(data);
    keys.entries.delete(TABLE);
    keys.take(this.#copyOf(other), (name) => name === TABLE);
    return this.#numberOf(keys);
  }

  #copyOf(data: number): Keyspace {
    return (this.#contents[data] as Keyspace).copy();
  }

  #numberOf(keys: Keyspace): number {
    const textOf = ([name, { value, endMs }]: [string, Entry]) =>
      `${name} ${endMs} ${value instanceof Map ? [...value].map(String).sort().join() : (value as string)}`;
    const text = JSON.stringify([...keys.entries].map(textOf).sort());
    return this.#numbers.getOrInsertComputed(text, () => this.#contents.push(keys) - 1);
  }
}
