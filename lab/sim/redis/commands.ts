/** Runs commands and scripts by Redis's rules. test/contract/simulated-redis.test.ts compares them with a real server's. */
import slotOf from "cluster-key-slot";

import { ON_HASHES, ON_LISTS, ON_SETS, ON_SORTED_SETS } from "./collections.ts";
import {
  type Command,
  type Database,
  ErrorReply,
  type Surroundings,
  unsupported,
  type Words,
  wrongArity,
} from "./command.ts";
import type { Entry, Keyspace } from "./keyspace.ts";
import { isFailure, runScript, type Value } from "./lua.ts";
import { ON_KEYS, ON_SERVER, ON_STRINGS } from "./strings.ts";

export type WriteRefusal = NonNullable<Surroundings["refuses"]>;

const COMMANDS: ReadonlyMap<string, Command> = new Map(
  [ON_STRINGS, ON_KEYS, ON_SERVER, ON_HASHES, ON_SETS, ON_LISTS, ON_SORTED_SETS].flatMap((table) =>
    Object.entries(table),
  ),
);

const READ_ONLY = "READONLY You can't write against a read only replica.";
const REFUSALS: Record<WriteRefusal, string> = {
  growth: "OOM command not allowed when used memory > 'maxmemory'.",
  everything: "NOREPLICAS Not enough good replicas to write.",
};

const FLAGS = new Set(["no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys"]);
/** These may have written although they reply with 0. */
const COUNTING = /^(HSET|ZADD|H?INCR(BY)?|DECR(BY)?)$/;

/** One script or one command, during which the time stands still. */
export class Commands implements Database {
  readonly data: Keyspace;
  readonly server: Surroundings;
  readonly nowUs: number;
  readonly nowMs: number;
  /** The commands that the script has run, with their names in upper case. */
  readonly calls: Words[] = [];
  /** The commands that have written, by their replies. */
  readonly writes: Words[] = [];
  /** At maxmemory, Redis rejects a write only if it is the script's first. */
  #mayGrow = false;
  /** Of the script that is running. Without a `#!lua` line, it has no `flags`. */
  #script:
    { readonly flags: Words | undefined; readonly isReadOnly: boolean; slot: number | undefined } | undefined;

  constructor(data: Keyspace, server: Surroundings, nowUs: number) {
    this.data = data;
    this.server = server;
    this.nowUs = nowUs;
    this.nowMs = Math.floor(nowUs / 1_000);
  }

  /** `words` are those of EVAL after the script: the number of keys, the keys and the arguments. */
  evaluate(script: string, words: Words, isReadOnly = false): Value {
    const end = 1 + Number(words[0]);
    if (!(end >= 1 && end <= words.length))
      return { err: "ERR Number of keys can't be greater than number of args" };
    const [keys, flags] = [words.slice(1, end), flagsOf(script)];
    const err = this.#misrouted(keys) ?? (flags && this.#refusalOfScript(flags, isReadOnly));
    if (err !== undefined) return { err };
    this.#script = {
      flags,
      isReadOnly: isReadOnly || flags?.includes("no-writes") === true,
      slot: undefined,
    };
    this.#mayGrow = flags !== undefined;
    const body = flags === undefined ? script : `--${script}`;
    return runScript(body, keys, words.slice(end), ([name = "", ...args]) => {
      const call = [name.toUpperCase(), ...args];
      this.calls.push(call);
      return this.run(call);
    });
  }

  /** The command's name is in upper case. */
  run(words: Words): Value {
    const [name = "", ...args] = words;
    const command = COMMANDS.get(name) ?? unsupported(`command ${name}`);
    const err = this.#refusalOf(name, command, args);
    if (err !== undefined) return { err };
    if (command.effect !== "reads") this.#mayGrow = true;
    try {
      const reply = command.run(this, args);
      if (command.effect !== "reads" && hasWritten(name, reply)) this.writes.push(words);
      return reply;
    } catch (error) {
      if (error instanceof ErrorReply) return { err: error.message };
      throw error;
    }
  }

  find(name: string): Entry | undefined {
    const entry = this.data.entries.get(name);
    if (entry === undefined || entry.endMs >= this.nowMs) return entry;
    this.data.entries.delete(name);
    return undefined;
  }

  #refusalOf(name: string, { arity, effect, keysIn }: Command, args: Words): string | undefined {
    if (arity > 0 ? args.length + 1 !== arity : args.length + 1 < -arity) return wrongArity(name);
    const misrouted = this.server.refusalOf && this.#misrouted(keysIn(args));
    if (misrouted !== undefined || effect === "reads") return misrouted;
    if (this.#script?.isReadOnly === true)
      return "ERR Write commands are not allowed from read-only scripts.";
    return this.#refusalOfWrite(effect === "grows" && !this.#mayGrow);
  }

  #refusalOfWrite(grows: boolean): string | undefined {
    const { refuses, isReplica } = this.server;
    if (isReplica) return READ_ONLY;
    return refuses === "everything" || (refuses === "growth" && grows) ? REFUSALS[refuses] : undefined;
  }

  /** A script with flags is judged before it runs. */
  #refusalOfScript(flags: Words, isReadOnly: boolean): string | undefined {
    const unknown = flags.find((flag) => !FLAGS.has(flag));
    if (unknown !== undefined) return `ERR Unexpected flag in script shebang: ${unknown}`;
    if (flags.includes("no-cluster") && this.server.refusalOf !== undefined)
      return "ERR Can not run script on cluster, 'no-cluster' flag is set.";
    if (flags.includes("no-writes")) return undefined;
    if (isReadOnly) return "ERR Can not execute a script with write flag using *_ro command.";
    return this.#refusalOfWrite(!flags.includes("allow-oom"));
  }

  /** In a cluster, the keys of one command share a slot that the server serves. So do all keys of a script with flags. */
  #misrouted(keys: Words): string | undefined {
    const [{ refusalOf }, [first], script] = [this.server, keys, this.#script];
    if (refusalOf === undefined || first === undefined) return undefined;
    const slot = slotOf(first);
    const isSpread = keys.some((key) => slotOf(key) !== slot);
    if (script === undefined)
      return isSpread ? "CROSSSLOT Keys in request don't hash to the same slot" : refusalOf(first);
    if (isSpread || refusalOf(first) !== undefined)
      return "ERR Script attempted to access a non local key in a cluster node";
    const mayCross = script.flags?.includes("allow-cross-slot-keys") ?? true;
    return mayCross || (script.slot ??= slot) === slot
      ? undefined
      : "ERR Script attempted to access keys that do not hash to the same slot";
  }
}

function flagsOf(script: string): Words | undefined {
  if (!script.startsWith("#!")) return undefined;
  const [, flags = ""] =
    /^#!lua(?: +flags=(\S*))? *\n/.exec(script) ??
    unsupported(`script that begins with ${script.split("\n", 1).join("")}`);
  return flags.split(",").filter((flag) => flag !== "");
}

function hasWritten(name: string, reply: Value): boolean {
  if (reply === 0) return COUNTING.test(name);
  return reply !== null && !isFailure(reply) && !(Array.isArray(reply) && reply.length === 0);
}
