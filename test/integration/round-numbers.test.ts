/**
 * Redis 7.2.0 to 7.2.4 pass a script's round numbers to commands as `1e+9`, which SET and PEXPIRE refuse. On other versions, a
 * proxy adds a prelude that does the same.
 */
import { createHash } from "node:crypto";

import { expect, test } from "vitest";

import { createLocker, type Locker, type SingleOptions } from "../../src/index.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { fleetsFor } from "../harness/fleet.ts";
import { startRewritingProxy } from "../harness/rewriting-proxy.ts";

const cleanUp = afterEachTest();
const servers = fleetsFor(cleanUp);

/** Numbers that end in seven or more zeros get an exponent. */
const WITH_EXPONENTS = `
local real = redis
local function written(x)
  if type(x) ~= 'number' then return x end
  local digits, zeros = string.match(string.format('%.0f', x), '^(%d-)(0*)$')
  if not digits or x ~= math.floor(x) or #digits - 1 + #zeros < #digits + 7 then return x end
  local rest = string.sub(digits, 2)
  return string.sub(digits, 1, 1) .. (rest == '' and '' or '.' .. rest) .. 'e+' .. (#digits - 1 + #zeros)
end
local function through(run)
  return function(...)
    local given = {...}
    for i = 1, #given do given[i] = written(given[i]) end
    return run(unpack(given))
  end
end
local redis = {call = through(real.call), pcall = through(real.pcall)}
`;

const shaOf = (lua: string) => createHash("sha1").update(lua).digest("hex");

/** Adds the prelude to every script, whether it is sent by text or by digest. */
function withExponents(): (command: readonly string[]) => readonly string[] {
  const digests = new Map<string, string>();
  const changed = (lua = ""): string => {
    digests.set(shaOf(lua), shaOf(WITH_EXPONENTS + lua));
    return WITH_EXPONENTS + lua;
  };
  return ([name = "", first = "", ...rest]) => {
    const command = name.toUpperCase();
    if (command === "EVAL") return [name, changed(first), ...rest];
    if (command === "EVALSHA") return [name, digests.get(first) ?? first, ...rest];
    if (command !== "SCRIPT") return first === "" && rest.length === 0 ? [name] : [name, first, ...rest];
    const isLoad = first.toUpperCase() === "LOAD";
    return [name, first, ...rest.map((each) => (isLoad ? changed(each) : (digests.get(each) ?? each)))];
  };
}

async function url(): Promise<string> {
  const [node] = (await servers(1)).nodes;
  if (node === undefined) throw new Error("one server was asked for");
  const echo = ["return redis.call('ECHO', 1000000000)", 0] as const;
  if ((await node.cli("EVAL", ...echo)) === "1e+9") return node.url;
  const proxy = await startRewritingProxy(node.url, withExponents());
  cleanUp(() => proxy.stop());
  return proxy.url;
}

async function lockers(options: Omit<SingleOptions, "mode" | "nodes">): Promise<[Locker, Locker]> {
  const nodes = [await url()];
  const made = (): Locker => {
    const locker = createLocker({ mode: "single", nodes, ...options });
    cleanUp(() => locker.close({ withinMs: 0 }));
    return locker;
  };
  return [made(), made()];
}

const DAY_MS = 86_400_000;

test.each<[string, Omit<SingleOptions, "mode" | "nodes">]>([
  ["a ttlMs that makes the record's TTL round", { ttlMs: 100_000_000 - DAY_MS }],
  ["a round TTL of more than a day", { maxTtlMs: 1_000_000_000 }],
])("works with %s on Redis versions that pass round numbers as 1e+9", async (_, options) => {
  const [mine, theirs] = await lockers(options);
  const ttlMs = options.maxTtlMs ?? options.ttlMs ?? 10_000;
  const alone = await mine.acquire(["k", "l"], { ttlMs });
  await alone.extend(ttlMs);
  expect(await theirs.tryAcquire("k")).toBeUndefined();
  const waiting = theirs.acquire("k", { ttlMs });
  expect(await alone.release()).toMatchObject({ outcome: "released" });
  const next = await waiting;
  expect(next.fence).toBeGreaterThan(alone.fence);
  await next.release();
  const [one, two] = [
    await mine.acquire("k", { shared: true, ttlMs }),
    await theirs.acquire("k", { shared: true, ttlMs }),
  ];
  await one.extend(ttlMs);
  for (const reader of [one, two]) expect(await reader.release()).toMatchObject({ outcome: "released" });
  const writer = await mine.acquire("k", { ttlMs });
  await writer.downgrade();
  expect(await writer.release()).toMatchObject({ outcome: "released" });
});
