/** What a command is, and how Redis reads its arguments. */
import type { Entry, Keyspace, Stored } from "./keyspace.ts";
import type { Value } from "./lua.ts";

export type Words = readonly string[];

/** What a command needs of its server, besides the keys. */
export interface Surroundings {
  /** `growth`: at maxmemory. `everything`: on a replica, with too few replicas, or after a disk error. */
  readonly refuses: "growth" | "everything" | undefined;
  readonly isReplica: boolean;
  /** The text of INFO with these sections. */
  info(...sections: string[]): string;
  /** The reply to a subcommand of CLUSTER. */
  cluster(subcommand: string): Value;
  /** Returns whether the channel has a subscriber. Without a message, it only checks. */
  publish(channel: string, message?: string): boolean;
  /** In a cluster: the error for a key that the server does not serve now. */
  readonly refusalOf?: ((key: string) => string | undefined) | undefined;
  /** Uniform in [0, 1). */
  random(): number;
}

/** A database during one script or one command, while the time stands still. */
export interface Database {
  readonly data: Keyspace;
  readonly server: Surroundings;
  readonly nowUs: number;
  readonly nowMs: number;
  /** Reading an expired key deletes it, even if the clock goes back later. */
  find(name: string): Entry | undefined;
}

export interface Command {
  /** As in COMMAND INFO: the number of words with its name, or the negative of the least number. */
  readonly arity: number;
  /** A server at maxmemory refuses what `grows`. */
  readonly effect: "reads" | "writes" | "grows";
  readonly keysIn: (args: Words) => Words;
  readonly run: (database: Database, args: Words) => Value;
}

export type CommandTable = Readonly<Record<string, Command>>;

const FIRST = (args: Words): Words => args.slice(0, 1);
export const ALL = (args: Words): Words => args;
export const NONE = (): Words => [];

export function command(
  arity: number,
  effect: Command["effect"],
  run: Command["run"],
  keysIn: Command["keysIn"] = FIRST,
): Command {
  return { arity, effect, run, keysIn };
}

/** A command throws it to reply with an error. */
export class ErrorReply extends Error {}

export const OK: Value = { ok: "OK" };
export const WRONG_TYPE = "WRONGTYPE Operation against a key holding the wrong kind of value";
export const SYNTAX = "ERR syntax error";

/** No reply, since a client or `redis.pcall` would take one for a server's refusal, and go on. */
export function unsupported(what: string): never {
  throw new Error(`the simulated Redis has no ${what}: add it to lab/sim/redis`);
}

export function integerOf(text = "", error = "ERR value is not an integer or out of range"): number {
  if (!/^(0|-?[1-9]\d*)$/.test(text)) throw new ErrorReply(error);
  return Number.isSafeInteger(Number(text)) ? Number(text) : unsupported(`integers beyond 2^53 (${text})`);
}

export function floatOf(text = "", error = "ERR value is not a valid float"): number {
  const number = Number(text.replace(/^([+-]?)inf$/i, "$1Infinity"));
  if (text.trim() !== text || text === "" || Number.isNaN(number)) throw new ErrorReply(error);
  return number;
}

/** Reads options, each with the given number of arguments. Any other is `unsupported`. */
export function optionsIn(words: Words, known: Readonly<Record<string, number>>): Map<string, Words> {
  const options = new Map<string, Words>();
  for (let at = 0; at < words.length;) {
    const name = words[at++]?.toUpperCase() ?? "";
    const count = known[name] ?? unsupported(`option ${name} beside ${Object.keys(known).join(", ")}`);
    if (at + count > words.length) throw new ErrorReply(SYNTAX);
    options.set(name, words.slice(at, (at += count)));
  }
  return options;
}

export function pairsIn(words: Words, error: string): [string, string][] {
  if (words.length % 2 === 1) throw new ErrorReply(error);
  return Array.from({ length: words.length / 2 }, (_, at) => [words[2 * at] ?? "", words[2 * at + 1] ?? ""]);
}

export function wrongArity(name: string): string {
  return `ERR wrong number of arguments for '${name.toLowerCase()}' command`;
}

/** The bounds for `slice` of a range that includes its end, and counts negative positions from the end. */
export function rangeOf(length: number, first?: string, last?: string): [number, number] {
  const [from, to] = [integerOf(first), integerOf(last)];
  return [Math.max(0, from < 0 ? length + from : from), Math.max(0, (to < 0 ? length + to : to) + 1)];
}

/** Tests names against a glob of MATCH. */
export function matcherOf(glob = "*"): (name: string) => boolean {
  const source = glob.replaceAll(/\\(.)|\[[^\]]+\]|./gsu, (part, escaped?: string) => {
    if (part === "*" || part === "?") return part === "*" ? ".*" : ".";
    return part.length > 2 && part.startsWith("[")
      ? part
      : (escaped ?? part).replace(/[$()*+.?[\\\]^{|}]/, "\\$&");
  });
  const pattern = new RegExp(`^${source}$`, "s");
  return (name) => pattern.test(name);
}

/** One call of SCAN or its kin. The cursor is a hash of a name, so a name that exists throughout is returned, whatever else changes. */
export function scan(names: Words, cursor: string, options: ReadonlyMap<string, Words>): [string, string[]] {
  const from = integerOf(cursor, "ERR invalid cursor");
  const placed = names.map((name) => ({ name, place: placeOf(name) })).filter(({ place }) => place >= from);
  const places = placed.map(({ place }) => place).sort((a, b) => a - b);
  const last = places[integerOf(options.get("COUNT")?.[0] ?? "10") - 1] ?? Infinity;
  const found = placed.filter(({ place }) => place <= last).map(({ name }) => name);
  return [
    found.length < placed.length ? `${last + 1}` : "0",
    found.filter(matcherOf(options.get("MATCH")?.[0])),
  ];
}

function placeOf(name: string): number {
  let place = 0;
  for (let at = 0; at < name.length; at++) place = Math.imul(place ^ name.charCodeAt(at), 0x01000193);
  return place >>> 0;
}

/** As HRANDFIELD picks: a negative count allows repeats. */
export function sample<T>({ server }: Database, items: readonly T[], count: number): T[] {
  const left = [...items];
  const length = count < 0 && left.length > 0 ? -count : Math.min(Math.abs(count), left.length);
  return Array.from({ length }).flatMap(() => {
    const at = Math.floor(server.random() * left.length);
    return count < 0 ? left.slice(at, at + 1) : left.splice(at, 1);
  });
}

/** Makes commands on one type of collection. A missing key is an empty one, and an empty one is deleted. */
export function commandsOn<T extends Exclude<Stored, string>>(
  Type: new () => T,
  isEmpty: (value: T) => boolean,
): (
  arity: number,
  effect: Command["effect"],
  run: (value: T, args: Words, database: Database) => Value,
) => Command {
  return (arity, effect, run) =>
    command(arity, effect, (database, [name = "", ...args]) => {
      const entry = database.find(name) ?? { value: new Type(), endMs: Infinity };
      if (!(entry.value instanceof Type)) throw new ErrorReply(WRONG_TYPE);
      const reply = run(entry.value, args, database);
      if (isEmpty(entry.value)) database.data.entries.delete(name);
      else database.data.entries.set(name, entry);
      return reply;
    });
}
