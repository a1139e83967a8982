/** The commands on strings, on keys of any type, and on the server. */
import {
  ALL,
  command,
  type Command,
  type CommandTable,
  type Database,
  ErrorReply,
  integerOf,
  matcherOf,
  NONE,
  OK,
  optionsIn,
  pairsIn,
  scan,
  SYNTAX,
  unsupported,
  type Words,
  WRONG_TYPE,
  wrongArity,
} from "./command.ts";
import { type Entry, typeOf } from "./keyspace.ts";
import type { Value } from "./lua.ts";

const EVERY_SECOND = (args: Words): Words => args.filter((_, index) => index % 2 === 0);

export const ON_STRINGS: CommandTable = {
  GET: command(2, "reads", (database, [name]) => textOf(database, name) ?? null),
  MGET: command(
    -2,
    "reads",
    (database, names) =>
      names.map((name) => {
        const value = database.find(name)?.value;
        return typeof value === "string" ? value : null;
      }),
    ALL,
  ),
  STRLEN: command(2, "reads", (database, [name]) => Buffer.byteLength(textOf(database, name) ?? "")),
  SET: command(-3, "grows", set),
  SETNX: command(3, "grows", (database, args) => Number(set(database, [...args, "NX"]) !== null)),
  SETEX: command(4, "grows", (database, [name = "", ttl = "", value = ""]) =>
    set(database, [name, value, "EX", ttl]),
  ),
  PSETEX: command(4, "grows", (database, [name = "", ttl = "", value = ""]) =>
    set(database, [name, value, "PX", ttl]),
  ),
  MSET: command(
    -3,
    "grows",
    (database, args) => setAll(database, pairsIn(args, wrongArity("mset"))),
    EVERY_SECOND,
  ),
  MSETNX: command(
    -3,
    "grows",
    (database, args) => {
      const pairs = pairsIn(args, wrongArity("msetnx"));
      return Number(pairs.every(([name]) => !database.find(name)) && setAll(database, pairs) === OK);
    },
    EVERY_SECOND,
  ),
  GETDEL: command(2, "writes", (database, [name = ""]) => {
    const text = textOf(database, name) ?? null;
    database.data.entries.delete(name);
    return text;
  }),
  APPEND: command(3, "grows", (database, [name = "", text = ""]) =>
    Buffer.byteLength(change(database, name, (old) => (old ?? "") + text, database.find(name) !== undefined)),
  ),
  SETRANGE: command(4, "grows", (database, [name = "", offset, text = ""]) => {
    const at = integerOf(offset);
    const edit = (old = "") => old.slice(0, at).padEnd(at, "\0") + text + old.slice(at + text.length);
    return (text === "" ? (textOf(database, name) ?? "") : change(database, name, edit, true)).length;
  }),
  INCR: command(2, "grows", (database, [name]) => increment(database, name, 1)),
  DECR: command(2, "grows", (database, [name]) => increment(database, name, -1)),
  INCRBY: command(3, "grows", (database, [name, step]) => increment(database, name, integerOf(step))),
  DECRBY: command(3, "grows", (database, [name, step]) => increment(database, name, -integerOf(step))),
};

const DEL = command(
  -2,
  "writes",
  (database, names) =>
    names.filter((name) => database.find(name) && database.data.entries.delete(name)).length,
  ALL,
);

export const ON_KEYS: CommandTable = {
  DEL,
  UNLINK: DEL,
  EXISTS: command(-2, "reads", (database, names) => names.filter((name) => database.find(name)).length, ALL),
  TYPE: command(2, "reads", (database, [name = ""]) => ({ ok: typeIn(database, name) })),
  PEXPIRE: expiring((ms, nowMs) => nowMs + ms),
  EXPIRE: expiring((seconds, nowMs) => nowMs + 1_000 * seconds),
  PEXPIREAT: expiring((ms) => ms),
  EXPIREAT: expiring((seconds) => 1_000 * seconds),
  PERSIST: command(2, "writes", (database, [name = ""]) => {
    const entry = database.find(name);
    if (entry === undefined || entry.endMs === Infinity) return 0;
    database.data.entries.set(name, { ...entry, endMs: Infinity });
    return 1;
  }),
  PTTL: tellingEnd((endMs, nowMs) => endMs - nowMs),
  TTL: tellingEnd((endMs, nowMs) => Math.round((endMs - nowMs) / 1_000)),
  PEXPIRETIME: tellingEnd((endMs) => endMs),
  OBJECT: command(
    3,
    "reads",
    (database, [subcommand = "", name = ""]) =>
      subcommand.toUpperCase() === "ENCODING"
        ? encodingOf(database.find(name))
        : unsupported(`OBJECT ${subcommand}`),
    (args) => args.slice(1),
  ),
  DBSIZE: command(1, "reads", ({ data }) => data.entries.size, NONE),
  KEYS: command(2, "reads", ({ data, nowUs }, [glob]) => data.names(nowUs).filter(matcherOf(glob)), NONE),
  SCAN: command(
    -2,
    "reads",
    (database, [cursor = "", ...rest]) => {
      const options = optionsIn(rest, { MATCH: 1, COUNT: 1, TYPE: 1 });
      const [next, names] = scan(database.data.names(database.nowUs), cursor, options);
      const [type] = options.get("TYPE") ?? [];
      return [
        next,
        names.filter((name) => type === undefined || typeIn(database, name) === type.toLowerCase()),
      ];
    },
    NONE,
  ),
};

const PUBLISH = command(
  3,
  "reads",
  ({ server }, [channel = "", message]) => Number(server.publish(channel, message)),
  NONE,
);

export const ON_SERVER: CommandTable = {
  PING: command(-1, "reads", (_, [text]) => text ?? { ok: "PONG" }, NONE),
  ECHO: command(2, "reads", (_, [text = ""]) => text, NONE),
  TIME: command(1, "reads", ({ nowUs }) => [`${Math.floor(nowUs / 1e6)}`, `${nowUs % 1e6}`], NONE),
  INFO: command(-1, "reads", ({ server }, sections) => server.info(...sections), NONE),
  CLUSTER: command(
    -2,
    "reads",
    ({ server }, [subcommand = ""]) => server.cluster(subcommand.toUpperCase()),
    NONE,
  ),
  PUBLISH,
  PUBSUB: command(
    -2,
    "reads",
    ({ server }, [subcommand = "", ...channels]) =>
      subcommand.toUpperCase() === "NUMSUB"
        ? channels.flatMap((channel) => [channel, Number(server.publish(channel))])
        : unsupported(`PUBSUB ${subcommand}`),
    NONE,
  ),
};

function textOf(database: Database, name = ""): string | undefined {
  const value = database.find(name)?.value;
  if (typeof value === "object") throw new ErrorReply(WRONG_TYPE);
  return value;
}

function typeIn(database: Database, name: string): string {
  const entry = database.find(name);
  return entry === undefined ? "none" : typeOf(entry.value);
}

/** Keeps the expiry. */
function change(database: Database, name: string, edit: (old?: string) => string, isRaw = false): string {
  const value = edit(textOf(database, name));
  database.data.entries.set(name, {
    value,
    endMs: database.find(name)?.endMs ?? Infinity,
    ...(isRaw && { isRaw }),
  });
  return value;
}

function increment(database: Database, name = "", step = 0): number {
  return Number(change(database, name, (old = "0") => `${integerOf(old) + step}`));
}

const SET_OPTIONS = { NX: 0, XX: 0, GET: 0, KEEPTTL: 0, PX: 1, EX: 1, PXAT: 1, EXAT: 1 };
const EXPIRIES = ["PX", "EX", "PXAT", "EXAT", "KEEPTTL"];

function set(database: Database, [name = "", value = "", ...rest]: Words): Value {
  const options = optionsIn(rest, SET_OPTIONS);
  const [expiry, another] = EXPIRIES.filter((each) => options.has(each));
  if (another !== undefined || (options.has("NX") && options.has("XX"))) throw new ErrorReply(SYNTAX);
  const entry = database.find(name);
  const endMs = endOf(expiry, options, entry, database.nowMs);
  const old = options.has("GET") ? (textOf(database, name) ?? null) : undefined;
  if (options.has(entry === undefined ? "XX" : "NX")) return old ?? null;
  database.data.entries.set(name, { value, endMs });
  return old === undefined ? OK : old;
}

function endOf(
  expiry: string | undefined,
  options: Map<string, Words>,
  old: Entry | undefined,
  nowMs: number,
): number {
  if (expiry === undefined) return Infinity;
  if (expiry === "KEEPTTL") return old?.endMs ?? Infinity;
  const ms = integerOf(options.get(expiry)?.[0]) * (expiry.startsWith("P") ? 1 : 1_000);
  if (ms <= 0) throw new ErrorReply("ERR invalid expire time in 'set' command");
  return expiry.endsWith("AT") ? ms : nowMs + ms;
}

function setAll({ data }: Database, pairs: readonly [string, string][]): Value {
  for (const [name, value] of pairs) data.entries.set(name, { value, endMs: Infinity });
  return OK;
}

function expiring(endOfTime: (time: number, nowMs: number) => number): Command {
  return command(-3, "writes", (database, [name = "", time, ...rest]) => {
    const options = optionsIn(rest, { NX: 0, XX: 0, GT: 0, LT: 0 });
    const [endMs, entry] = [endOfTime(integerOf(time), database.nowMs), database.find(name)];
    if (entry === undefined || options.has(entry.endMs === Infinity ? "XX" : "NX")) return 0;
    if ((options.has("GT") && endMs <= entry.endMs) || (options.has("LT") && endMs >= entry.endMs)) return 0;
    if (endMs <= database.nowMs) database.data.entries.delete(name);
    else database.data.entries.set(name, { value: entry.value, endMs });
    return 1;
  });
}

function tellingEnd(tell: (endMs: number, nowMs: number) => number): Command {
  return command(2, "reads", (database, [name = ""]) => {
    const endMs = database.find(name)?.endMs;
    if (endMs === undefined) return -2;
    return endMs === Infinity ? -1 : tell(endMs, database.nowMs);
  });
}

/** For a short string. */
function encodingOf(entry: Entry | undefined): Value {
  if (typeof entry?.value !== "string") return null;
  if (entry.isRaw === true) return "raw";
  return /^\d+$/.test(entry.value) ? "int" : "embstr";
}
