/** Reading another library's locks from its connection. */
import * as fc from "fast-check";
import { expect, onTestFinished, test } from "vitest";

import { makeScratch } from "../../../../lab/chaos/machine/scratch.ts";
import { Journal } from "../../../../lab/chaos/run/journal.ts";
import { ForeignLocks } from "../../../../lab/chaos/wire/foreign-locks.ts";
import { correctGuesses } from "../../../../lab/chaos/wire/guesses.ts";
import { lockCommandIn } from "../../../../lab/chaos/wire/lock-commands.ts";
import { Push, RespReader } from "../../../../lab/chaos/wire/resp.ts";
import { overlapsOf } from "../../../../lab/history/overlaps.ts";

const STREAM = Buffer.from(
  "+OK\r\n$-1\r\n_\r\n:0\r\n-NOSCRIPT\r\n*2\r\n$4\r\na\r\nb\r\n*0\r\n%1\r\n+k\r\n#t\r\n>1\r\n$0\r\n\r\n",
);
const VALUES = ["OK", null, null, "0", new Error("NOSCRIPT"), ["a\r\nb", []], ["k", "t"], Push.of("")];

test("reads the same RESP values wherever the stream is cut", async () => {
  await fc.assert(
    fc.property(fc.array(fc.nat(STREAM.length)), (cuts) => {
      const [reader, edges] = [new RespReader(), [0, ...cuts.toSorted((a, b) => a - b)]];
      expect(edges.flatMap((from, index) => reader.read(STREAM.subarray(from, edges[index + 1])))).toEqual(
        VALUES,
      );
    }),
  );
});

const script = (source: string, ...args: string[]) => ["EVAL", source, "1", "k", ...args];
const IF_OURS = "if redis.call('get', KEYS[1]) == ARGV[1] then";

test.each([
  [["set", "k", "me", "NX", "EX", "2"], { does: "take", token: "me", ttlMs: 2_000 }],
  [["DELEX", "k", "IFEQ", "me"], { does: "release", token: "me" }],
  [["DELEX", "k", "IFDEQ", "digest"], { does: "release", token: undefined }],
  [["delifeq", "k", "me"], { does: "release", token: "me" }],
  [["SET", "k", "nx", "IFEQ", "nx", "PX", "700"], { does: "extend", token: "nx", ttlMs: 700 }],
  [script("return server.call('delifeq', KEYS[1], ARGV[1])", "me"), { does: "release", token: "me" }],
  [["SETNX", "k", "me"], { does: "take", ttlMs: Infinity }],
  [script('return redis.call("SET", KEYS[1], ARGV[1], "NX", "PX", 900)', "me"), { does: "take", ttlMs: 900 }],
  [
    script(
      "local ttl = tonumber(ARGV[2])\nif redis.call('exists', KEYS[1]) == 0 then redis.call('set', KEYS[1], ARGV[1], 'ex', ttl) end",
      "me",
      "3",
    ),
    { does: "take", token: "me", ttlMs: 3_000 },
  ],
  [
    script(`${IF_OURS} redis.call('pexpire', KEYS[1], ARGV[2]) end`, "me", "700"),
    { does: "extend", ttlMs: 700 },
  ],
  [script(`${IF_OURS} redis.call('del', KEYS[1]) end`, "me"), { does: "release", token: "me" }],
])("recognizes %j", (command, meaning) => {
  expect(lockCommandIn(command, () => undefined)).toMatchObject({ keys: ["k"], ...meaning });
});

test.each([
  [["SET", "k", "nx", "PX", "100"]],
  [["EVALSHA", "unknown", "1", "k"]],
  [script(["exists", "set", "hset", "lpush", "xadd", "zadd"].map((name) => `redis.call("${name}")`).join())],
])("takes %j for no lock", (command) => {
  expect(lockCommandIn(command, () => undefined)).toBeUndefined();
});

const RELEASE = ["DEL", "k"];

/** Copy 1 takes the key and sends `between`, copy 2 takes it, and copy 1 sends `after`. */
function overlapsAfter(between: string[][], after: string[][] = [RELEASE]): number {
  const { folder, remove } = makeScratch("wire");
  onTestFinished(remove);
  const journal = new Journal();
  let time = 0;
  const copy = (client: string) => {
    const ignored = {
      trap: undefined,
      noted() {},
      wanted() {},
      failed() {},
      voters: () => 1,
      dials: () => 1,
    };
    const locks = new ForeignLocks({
      ...ignored,
      client,
      life: 1,
      folder,
      now: () => ++time,
      record: (event) => journal.add(event),
    });
    return (command: string[]) => locks.sent(command, 1)?.("OK");
  };
  const [first, second] = [copy("c1"), copy("c2")];
  [["SET", "k", "me", "NX", "PX", "9000"], ...between].forEach(first);
  second(["SET", "k", "you", "NX", "PX", "9000"]);
  after.forEach(first);
  second(RELEASE);
  correctGuesses(journal);
  return overlapsOf(journal.history()).length;
}

test.each([
  [["GETDEL", "k"], 0],
  [["FCALL", "unlock", "1", "k", "me"], 0],
  [["EVAL", "redis.call('rename', ARGV[1], 'gone')", "0", "k"], 0],
  [["GET", "k"], 1],
  [script("return redis.call('pttl', KEYS[1])"), 1],
  [["EVALSHA", "unknown", "1", "k"], 1],
  [["INCR", "other"], 1],
])("after %j, the next grant makes %i overlaps", (command, count) => {
  expect(overlapsAfter([command])).toBe(count);
});

test("a lock that another process has released is no second holder", () => {
  expect(overlapsAfter([], [])).toBe(0);
});
