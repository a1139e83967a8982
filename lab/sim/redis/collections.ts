/** The commands on hashes, sets, lists and sorted sets. */
import {
  type Command,
  commandsOn,
  type CommandTable,
  type Database,
  floatOf,
  integerOf,
  OK,
  optionsIn,
  pairsIn,
  rangeOf,
  sample,
  scan,
  SYNTAX,
  type Words,
  wrongArity,
} from "./command.ts";
import type { Value } from "./lua.ts";
import { type Member, SortedSet } from "./sorted-set.ts";

const SCAN_OPTIONS = { MATCH: 1, COUNT: 1 };

type Hash = Map<string, string>;

const onHash = commandsOn<Hash>(Map, ({ size }) => size === 0);

export const ON_HASHES: CommandTable = {
  HGET: onHash(3, "reads", (hash, [field = ""]) => hash.get(field) ?? null),
  HMGET: onHash(-3, "reads", (hash, fields) => fields.map((field) => hash.get(field) ?? null)),
  HGETALL: onHash(2, "reads", (hash) => [...hash].flat()),
  HKEYS: onHash(2, "reads", (hash) => [...hash.keys()]),
  HVALS: onHash(2, "reads", (hash) => [...hash.values()]),
  HLEN: onHash(2, "reads", (hash) => hash.size),
  HEXISTS: onHash(3, "reads", (hash, [field = ""]) => Number(hash.has(field))),
  HSTRLEN: onHash(3, "reads", (hash, [field = ""]) => Buffer.byteLength(hash.get(field) ?? "")),
  HSET: withPairs("hset", onHash(-4, "grows", setFields)),
  HMSET: withPairs(
    "hmset",
    onHash(-4, "grows", (hash, args) => {
      setFields(hash, args);
      return OK;
    }),
  ),
  HSETNX: onHash(4, "grows", (hash, args) => (hash.has(args[0] ?? "") ? 0 : setFields(hash, args))),
  HDEL: onHash(-3, "writes", (hash, fields) => fields.filter((field) => hash.delete(field)).length),
  HINCRBY: onHash(4, "grows", (hash, [field = "", step]) => {
    const sum = integerOf(step) + integerOf(hash.get(field) ?? "0", "ERR hash value is not an integer");
    hash.set(field, `${sum}`);
    return sum;
  }),
  HRANDFIELD: onHash(-2, "reads", (hash, [count, ...rest], database) => {
    const picked = sample(database, [...hash], integerOf(count ?? "1"));
    if (count === undefined) return picked[0]?.[0] ?? null;
    return optionsIn(rest, { WITHVALUES: 0 }).size > 0 ? picked.flat() : picked.map(([field]) => field);
  }),
  HSCAN: onHash(-3, "reads", (hash, [cursor = "", ...rest]) => {
    const [next, fields] = scan([...hash.keys()], cursor, optionsIn(rest, SCAN_OPTIONS));
    return [next, fields.flatMap((field) => [field, hash.get(field) ?? ""])];
  }),
};

/** Redis counts the arguments before it looks at the key. */
function withPairs(name: string, command: Command): Command {
  return {
    ...command,
    run: (database, args) =>
      args.length % 2 === 0 ? { err: wrongArity(name) } : command.run(database, args),
  };
}

function setFields(hash: Hash, args: Words): number {
  const { size } = hash;
  for (const [field, value] of pairsIn(args, SYNTAX)) hash.set(field, value);
  return hash.size - size;
}

const onSet = commandsOn<Set<string>>(Set, ({ size }) => size === 0);

export const ON_SETS: CommandTable = {
  SADD: onSet(-3, "grows", (set, names) => names.filter((name) => !set.has(name) && set.add(name)).length),
  SREM: onSet(-3, "writes", (set, names) => names.filter((name) => set.delete(name)).length),
  SCARD: onSet(2, "reads", (set) => set.size),
  SMEMBERS: onSet(2, "reads", (set) => [...set]),
  SISMEMBER: onSet(3, "reads", (set, [name = ""]) => Number(set.has(name))),
  SMISMEMBER: onSet(-3, "reads", (set, names) => names.map((name) => Number(set.has(name)))),
  SRANDMEMBER: onSet(-2, "reads", (set, [count], database) => oneOrAll(picked(database, set, count), count)),
  SPOP: onSet(-2, "writes", (set, [count], database) =>
    oneOrAll(
      picked(database, set, count).filter((name) => set.delete(name)),
      count,
    ),
  ),
  SSCAN: onSet(-3, "reads", (set, [cursor = "", ...rest]) =>
    scan([...set], cursor, optionsIn(rest, SCAN_OPTIONS)),
  ),
};

function picked(database: Database, set: Set<string>, count = "1"): string[] {
  return sample(database, [...set], integerOf(count));
}

function oneOrAll(items: Words, count: string | undefined): Value {
  return count === undefined ? (items[0] ?? null) : items;
}

const onList = commandsOn<string[]>(Array, ({ length }) => length === 0);

export const ON_LISTS: CommandTable = {
  LPUSH: onList(-3, "grows", (list, items) => list.unshift(...items.toReversed())),
  RPUSH: onList(-3, "grows", (list, items) => list.push(...items)),
  LPOP: onList(-2, "writes", (list, [count]) =>
    list.length === 0 ? null : oneOrAll(list.splice(0, integerOf(count ?? "1")), count),
  ),
  RPOP: onList(-2, "writes", (list, [count]) =>
    list.length === 0
      ? null
      : oneOrAll(list.splice(Math.max(0, list.length - integerOf(count ?? "1"))).reverse(), count),
  ),
  LLEN: onList(2, "reads", (list) => list.length),
  LINDEX: onList(3, "reads", (list, [index]) => list.at(integerOf(index)) ?? null),
  LRANGE: onList(4, "reads", (list, [first, last]) => list.slice(...rangeOf(list.length, first, last))),
  LTRIM: onList(4, "writes", (list, [first, last]) => {
    list.splice(0, list.length, ...list.slice(...rangeOf(list.length, first, last)));
    return OK;
  }),
  LREM: onList(4, "writes", (list, [count, item]) => {
    const most = integerOf(count);
    const places = [...list.keys()].filter((at) => list[at] === item);
    const removed = most < 0 ? places.slice(most) : places.slice(0, most || Infinity);
    for (const at of removed.toReversed()) list.splice(at, 1);
    return removed.length;
  }),
};

const onSorted = commandsOn(SortedSet, ({ members }) => members.length === 0);

export const ON_SORTED_SETS: CommandTable = {
  ZADD: onSorted(-4, "grows", add),
  ZINCRBY: onSorted(4, "grows", (set, args) => add(set, ["INCR", ...args])),
  ZCARD: onSorted(2, "reads", (set) => set.members.length),
  ZCOUNT: onSorted(4, "reads", (set, [least = "", most = ""]) => set.between(least, most).length),
  ZRANK: onSorted(3, "reads", (set, [name = ""]) => set.rankOf(name) ?? null),
  ZSCORE: onSorted(3, "reads", (set, [name = ""]) => scoreText(set.scoreOf(name))),
  ZMSCORE: onSorted(-3, "reads", (set, names) => names.map((name) => scoreText(set.scoreOf(name)))),
  ZRANGE: ranging(),
  ZREVRANGE: ranging("REV"),
  ZRANGEBYSCORE: ranging("BYSCORE"),
  ZREVRANGEBYSCORE: ranging("BYSCORE", "REV"),
  ZREM: onSorted(-3, "writes", (set, names) => names.filter((name) => set.delete(name)).length),
  ZPOPMIN: onSorted(-2, "writes", (set, [count = "1"]) =>
    withScores(remove(set, set.members.slice(0, integerOf(count)))),
  ),
  ZPOPMAX: onSorted(-2, "writes", (set, [count = "1"]) =>
    withScores(remove(set, set.members.toReversed().slice(0, integerOf(count)))),
  ),
  ZREMRANGEBYSCORE: onSorted(
    4,
    "writes",
    (set, [least = "", most = ""]) => remove(set, set.between(least, most)).length,
  ),
  ZREMRANGEBYRANK: onSorted(
    4,
    "writes",
    (set, [first, last]) =>
      remove(set, set.members.slice(...rangeOf(set.members.length, first, last))).length,
  ),
  ZSCAN: onSorted(-3, "reads", (set, [cursor = "", ...rest]) => {
    const [next, names] = scan(
      set.members.map(([name]) => name),
      cursor,
      optionsIn(rest, SCAN_OPTIONS),
    );
    return [next, names.flatMap((name) => [name, scoreText(set.scoreOf(name))])];
  }),
};

/** `ZADD key [NX | XX] [GT | LT] [CH] [INCR] score member …` */
function add(set: SortedSet, args: Words): Value {
  const firstScore = args.findIndex((word) => !/^(NX|XX|GT|LT|CH|INCR)$/i.test(word));
  const flags = new Set(args.slice(0, firstScore).map((flag) => flag.toUpperCase()));
  const pairs = pairsIn(args.slice(firstScore), SYNTAX).map(
    ([score, name]) => [name, floatOf(score)] as const,
  );
  let [count, last]: [number, Value] = [0, null];
  for (const [name, given] of pairs) {
    const old = set.scoreOf(name);
    const score = given + (flags.has("INCR") ? (old ?? 0) : 0);
    if (isKept(old, score, flags)) continue;
    set.set(name, score);
    [count, last] = [
      count + Number(old === undefined || (flags.has("CH") && old !== score)),
      scoreText(score),
    ];
  }
  return flags.has("INCR") ? last : count;
}

function isKept(old: number | undefined, score: number, flags: ReadonlySet<string>): boolean {
  if (old === undefined) return flags.has("XX");
  return flags.has("NX") || (flags.has("GT") && score <= old) || (flags.has("LT") && score >= old);
}

function ranging(...implied: string[]): Command {
  return onSorted(-4, "reads", (set, [first = "", last = "", ...rest]) => {
    const options = optionsIn([...implied, ...rest], { BYSCORE: 0, REV: 0, LIMIT: 2, WITHSCORES: 0 });
    const isReversed = options.has("REV");
    const ordered = (members: readonly Member[]) => (isReversed ? members.toReversed() : members);
    const found = options.has("BYSCORE")
      ? ordered(isReversed ? set.between(last, first) : set.between(first, last))
      : ordered(set.members).slice(...rangeOf(set.members.length, first, last));
    const [offset = 0, count = -1] = options.get("LIMIT")?.map((text) => integerOf(text)) ?? [];
    const page = found.slice(offset, count < 0 ? undefined : offset + count);
    return options.has("WITHSCORES") ? withScores(page) : page.map(([name]) => name);
  });
}

function remove(set: SortedSet, members: readonly Member[]): Member[] {
  return members.filter(([name]) => set.delete(name));
}

function scoreText(score: number | undefined): string | null {
  return score?.toString().replace("Infinity", "inf") ?? null;
}

function withScores(members: readonly Member[]): Value[] {
  return members.flatMap(([name, score]) => [name, scoreText(score)]);
}
