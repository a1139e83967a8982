/** Makes the same random calls on a real and a simulated server, and compares their replies. The scripts are this file's own. */
import { Redis } from "ioredis";
import { afterAll, beforeAll, beforeEach, expect, test } from "vitest";

import type { Cluster } from "../../lab/chaos/servers/cluster.ts";
import { type SimServer, Simulation } from "../../lab/sim/index.ts";
import { Prng } from "../../lab/sim/prng.ts";
import { extent } from "../harness/extent.ts";
import { startFleet } from "../harness/fleet.ts";
import { SEED } from "../harness/seed.ts";

let fleet: Cluster;
let real: Redis;
let simulated: SimServer;
let isValkey: boolean;

beforeAll(async () => {
  fleet = await startFleet(1);
  real = new Redis(fleet.urls[0]!, { protocol: 2 } as object);
  isValkey = (await real.info("server")).includes("valkey_version");
});
afterAll(async () => {
  real.disconnect();
  await fleet.stop();
});
beforeEach(async () => {
  await real.config("SET", "maxmemory", "0");
  await real.flushall();
  simulated = new Simulation({ seed: SEED, nodes: 1 }).server("n1");
});

/** Only the first word of an error counts: the rest differs between versions. */
async function repliesTo([name = "", ...args]: readonly string[]): Promise<unknown[]> {
  const kindOf = (message: string) => ({ error: message.split(" ")[0] });
  const reply = simulated.execute(name, args);
  // In upper case, ioredis leaves the reply as it is.
  const expected = await real.call(name.toUpperCase(), args).catch((error: Error) => kindOf(error.message));
  return ["error" in reply ? kindOf(reply.error) : reply.value, expected];
}

/** What each placeholder stands for. Ttls are so long that no key expires, and so far apart that the real clock decides no comparison. */
const WORDS: Record<string, readonly string[]> = {
  k: ["a", "b", "c", "d"],
  v: ["x", "y", "z", "7", "-2"],
  n: ["0", "1", "2", "-1", "-2", "5"],
  count: ["1", "2", "9"],
  score: ["1", "2.5", "-3", "1800000000000001"],
  bound: ["1", "(1", "2.5", "(2.5", "-inf", "+inf"],
  at: ["4000000000000", "4100000000000", "4200000000000"],
  if: ["NX", "xx"],
  cmp: ["GT", "lt"],
};

const FORMS = `
  GET k; MGET k k; STRLEN k; SET k v; SET k v if; SET k v PXAT at; SET k v if EX 90000; SET k v PX 0; SET k v KEEPTTL; SET k v GET
  SETNX k v; PSETEX k 90000000 v; MSET k v k v; MSETNX k v k v; GETDEL k; APPEND k v; SETRANGE k 0 v; INCR k; DECR k; INCRBY k n; DECRBY k v
  DEL k; UNLINK k k; EXISTS k k; TYPE k; PERSIST k; PEXPIREAT k at; PEXPIREAT k at if; PEXPIRE k -1; DBSIZE; KEYS [ab]*; GET; PING
  HSET k v v; HSET k v v v v; HSET k v v v; HMSET k v v; HSETNX k v v; HGET k v; HMGET k v v; HGETALL k; HKEYS k; HVALS k; HLEN k
  HEXISTS k v; HSTRLEN k v; HDEL k v v; HINCRBY k v n; HRANDFIELD k 9; HRANDFIELD k 9 WITHVALUES; HSCAN k 0 COUNT 99; HSCAN k 0 MATCH [xy]
  SADD k v v; SREM k v; SCARD k; SMEMBERS k; SISMEMBER k v; SMISMEMBER k v v; SRANDMEMBER k 9; SPOP k 9; SSCAN k 0
  LPUSH k v v; RPUSH k v v; LPOP k; RPOP k; LPOP k count; RPOP k count; LLEN k; LINDEX k n; LRANGE k n n; LTRIM k n n; LREM k n v
  ZADD k score v; ZADD k score v score v; ZADD k if CH score v; ZADD k cmp CH score v; ZADD k if INCR 1 v; ZINCRBY k 2 v; ZCARD k
  ZCOUNT k bound bound; ZRANK k v; ZSCORE k v; ZMSCORE k v v; ZRANGE k n n; ZRANGE k n n WITHSCORES; ZREVRANGE k n n; ZREM k v v
  ZRANGE k bound bound BYSCORE LIMIT 1 n; ZRANGEBYSCORE k bound bound WITHSCORES; ZREVRANGEBYSCORE k bound bound; ZPOPMIN k; ZPOPMAX k count
  ZREMRANGEBYSCORE k bound bound; ZREMRANGEBYRANK k n n; ZSCAN k 0; SCAN 0 COUNT 99; SCAN 0 COUNT 99 MATCH ? TYPE hash; PUBLISH v v; PUBSUB NUMSUB v`
  .trim()
  .split(/; |\n +/);

const UNORDERED = /^(KEYS|H(GETALL|KEYS|VALS|RANDFIELD)|S(MEMBERS|RANDMEMBER|POP)|[HSZ]?SCAN)$/;
const CALL = "return redis.call(unpack(ARGV))";
/** The first write of a script decides what a full server allows it. */
const WRITE_AND_CALL = `redis.call('DEL', 'none') ${CALL}`;

/** A full server has two reasons to refuse a write in a `no-writes` script. Valkey names its memory; Redis, which is simulated, the flag. */
function asOnRedis([, script = ""]: readonly string[], reply: unknown): unknown {
  const isOfMemory = (reply as { error?: string } | null)?.error === "OOM";
  return isValkey && isOfMemory && script.includes("no-writes") ? { error: "ERR" } : reply;
}

async function compareRandomCalls(prng: Prng, count: number, scripts: readonly string[]): Promise<void> {
  for (let step = 0; step < count; step++) {
    const [name = "", ...rest] = prng.pick(FORMS).split(" ");
    const words = [
      prng.pick([name, name.toLowerCase()]),
      ...rest.map((word) => prng.pick(WORDS[word] ?? [word])),
    ];
    const call = prng.chance(0.5) ? words : ["EVAL", prng.pick(scripts), "0", ...words];
    const [got, expected] = (await repliesTo(call)).map((reply) =>
      UNORDERED.test(name) && Array.isArray(reply) ? reply.flat().map(String).sort() : reply,
    );
    expect(got, `step ${step}: ${call.join(" ")}`).toEqual(asOnRedis(call, expected));
    const [ttl, realTtl] = (await repliesTo(["PTTL", words[1] ?? "a"])).map((ms) => Math.min(0, Number(ms)));
    expect(ttl, `the ttl after step ${step}: ${call.join(" ")}`).toBe(realTtl);
  }
}

test("random commands get the same replies, sent directly or by a script", async () => {
  await compareRandomCalls(new Prng(`commands ${SEED}`), extent(3_000, 20_000), [
    CALL,
    "return redis.pcall(unpack(ARGV))",
  ]);
});

test("at maxmemory, both refuse the same commands and scripts", async () => {
  const prng = new Prng(`full ${SEED}`);
  await compareRandomCalls(prng, 100, [CALL]);
  await real.config("SET", "maxmemory", "1", "maxmemory-policy", "noeviction");
  simulated.refuses = "growth";
  const flagged = ["#!lua", "#!lua flags=allow-oom", "#!lua flags=no-writes"].map(
    (line) => `${line}\n${CALL}`,
  );
  await compareRandomCalls(prng, extent(1_500, 6_000), [CALL, WRITE_AND_CALL, ...flagged]);
});

test("an expiry changes only in the direction that GT or LT allows", async () => {
  const prng = new Prng(`expiry ${SEED}`);
  for (let step = 0; step < 200; step++) {
    const call = prng.chance(0.2)
      ? ["SET", "a", "x"]
      : ["PEXPIREAT", "a", prng.pick(WORDS["at"]!), prng.pick(WORDS["cmp"]!)];
    for (const words of [call, ["PEXPIRETIME", "a"]]) {
      const [got, expected] = await repliesTo(words);
      expect(got, words.join(" ")).toEqual(expected);
    }
  }
});

test("a scan in steps returns every field that stays, while others are deleted", () => {
  const fields = Array.from({ length: 300 }, (_, index) => `f${index}`);
  simulated.execute("HSET", ["a", ...fields.flatMap((field) => [field, "x"])]);
  const [seen, cursors] = [[] as string[], ["0"]];
  do {
    const { value } = simulated.execute("HSCAN", ["a", cursors.at(-1)!]) as { value: [string, string[]] };
    const page = value[1].filter((word) => word !== "x");
    simulated.execute("HDEL", ["a", ...page]);
    seen.push(...page);
    cursors.push(value[0]);
  } while (cursors.at(-1) !== "0");
  expect([seen.sort(), cursors.length > 10]).toEqual([fields.sort(), true]);
});

test.each([
  "return { 1, 2.9, -2.9, 'a', true, false, { 3 }, nil, 4 }",
  "return { KEYS[1], ARGV[1], #ARGV, ARGV[2] + 1 }",
  "return redis.sha1hex(ARGV[1])",
  "return redis.status_reply('FINE')",
  "return redis.error_reply('MINE it failed')",
  "return { err = 'MINE it failed' }",
  "redis.log(redis.LOG_DEBUG, 'a line') return redis.replicate_commands()",
  "return string.format('%d %s %5d%% %03d %.0f', 1800000000000001, 'a', -4.7, '7', 2 ^ 52)",
  "return { 1800000000000001, tostring(1800000000000001), 1e3 .. '' }",
  "redis.call('SET', KEYS[1], 1800000000000001) return redis.call('GET', KEYS[1])",
  "return { redis.call('SET', KEYS[1], 1).ok, type(redis.call('GET', 'none')), type(redis.pcall('HLEN', KEYS[1]).err) }",
  "redis.call('SET', KEYS[1], 1) redis.call('HLEN', KEYS[1]) return 1",
  "return redis.call('SET', KEYS[1], {})",
  "local time = redis.call('TIME') return { #time, type(time[1]) }",
  "return { string.match(redis.call('INFO', 'replication'), 'role:%a+'), #string.match(redis.call('info'), 'run_id:(%x+)') }",
  "return { string.find(redis.call('INFO', 'stats'), 'run_id') or 0, string.find(redis.call('INFO'), 'cmdstat') or 0 }",
  "leaked = 1",
  "return unknown",
  "return (",
  "#!lua flags=unknown\nreturn 1",
  "#!lua flags=no-writes,allow-stale\nreturn redis.call('EXISTS', KEYS[1])",
])("the same reply to %j", async (script) => {
  const [got, expected] = await repliesTo(["EVAL", script, "1", "key", "é", "41"]);
  expect(got).toEqual(expected);
});
