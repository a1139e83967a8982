/** Another library's lock is a held lock (T5). The real libraries are tested against their rows in docs/migrating.md#other-languages. */
import { readFileSync } from "node:fs";

import { afterAll, beforeAll, describe, expect, test } from "vitest";

import { CONTESTANTS } from "../../benchmarks/chaos/contestants.ts";
import { createLocker, type Locker } from "../../src/index.ts";
import { AdapterProcess } from "../../lab/chaos/adapters/adapter-process.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import type { Cluster } from "../../lab/chaos/servers/cluster.ts";
import { failure } from "../harness/failure.ts";
import { startFleet } from "../harness/fleet.ts";

const TTL_MS = 120_000;
const fleets = {} as Record<"single" | "quorum", Cluster>;
type Mode = keyof typeof fleets;

beforeAll(async () => {
  [fleets.single, fleets.quorum] = await Promise.all([startFleet(1), startFleet(3)]);
});
afterAll(() => Promise.all(Object.values(fleets).map((fleet) => fleet.stop())));

const lockerFor = (mode: Mode, keyPrefix = "") =>
  createLocker({
    mode,
    nodes: fleets[mode].urls,
    keyPrefix,
    redlockClients: true,
    maxTtlMs: TTL_MS,
    nodeTimeoutMs: 5_000,
  });
const onAll = (mode: Mode, command: string, ...args: (string | number)[]) =>
  Promise.all(fleets[mode].nodes.map((node) => node.cli(command, ...args)));

/** No kind of lock is granted before `free`, and a call that waits gets the lock after it. */
async function expectHeldUntil(locker: Locker, key: string, free: () => Promise<unknown>): Promise<void> {
  for (const attempt of [
    () => locker.attempt(key),
    () => locker.attempt(key, { shared: true }),
    () => locker.attempt([`${key}:free`, key]),
  ])
    expect(await attempt()).toMatchObject({ outcome: "held" });
  expect(await locker.inspect(key)).toMatchObject({ state: "held", fence: undefined });
  const [lease] = await Promise.all([locker.acquire(key, { waitMs: Infinity }), free()]);
  await lease.release();
}

describe.each(["single", "quorum"] as const)("in %s mode", (mode) => {
  test.each([
    ["hash", "HSET", ["thread", 1]],
    ["zset", "ZADD", [1, "token"]],
    ["set", "SADD", ["token"]],
    ["list", "RPUSH", ["token"]],
    ["stream", "XADD", ["*", "thread", 1]],
  ])("a %s under the key is a held lock, which stays until it expires", async (type, command, args) => {
    await using locker = lockerFor(mode);
    await onAll(mode, command, type, ...args);
    expect(await locker.inspect(type)).toMatchObject({
      holder: expect.stringContaining("the key is not a string"),
      remainingMs: Infinity,
    });
    const timeout = await failure(locker.acquire(type, { waitMs: 50 }));
    expect(String(timeout)).not.toMatch(/delete/i);
    await expectHeldUntil(locker, type, async () => {
      expect(new Set(await onAll(mode, "TYPE", type))).toEqual(new Set([type]));
      await onAll(mode, "PEXPIRE", type, 50);
    });
  });
});

const ROWS = readFileSync(new URL("../../docs/migrating.md", import.meta.url), "utf8")
  .split("\n")
  .filter((line) => /\| (single|quorum) +\|/.test(line))
  .map((line) => {
    const [, name = "", , , mode, keyPrefix = "", type, reaction] = line
      .split("|")
      .map((cell) => cell.replaceAll("`", "").trim());
    return { name, mode: mode as Mode, keyPrefix, type, reaction };
  });

test("the table has every library for Redis that the benchmarks run", () => {
  const others = CONTESTANTS.filter(({ name }) => !name.startsWith("holdfast"));
  expect(ROWS.map(({ name }) => name).sort()).toEqual(others.map(({ name }) => name).sort());
});

test.concurrent.for(ROWS)("$name and holdfast exclude each other", async (row, { skip, onTestFinished }) => {
  const { command, missing } = CONTESTANTS.find(({ name }) => name === row.name)!;
  if (missing !== undefined) skip(missing);
  const adapter = new AdapterProcess(command);
  onTestFinished(() => adapter.kill());
  await adapter.hello({ servers: fleets[row.mode].urls });
  const key = row.name.replaceAll(/\W/g, "-");
  const theirAcquire = () => adapter.request({ do: "acquire", key, ttlMs: TTL_MS, waitMs: 200, keep: false });
  await using locker = lockerFor(row.mode, row.keyPrefix);

  for (const shared of [false, true]) {
    await using lease = await locker.acquire(key, { shared, ttlMs: TTL_MS, waitMs: Infinity });
    const { ok, why = "" } = await theirAcquire();
    expect(ok).toBe(false);
    expect(why.includes("WRONGTYPE") ? "throws WRONGTYPE" : "is refused").toBe(row.reaction);
    await lease.extend(); // Their failed attempt has left the lock intact.
  }

  // A holder that never releases blocks them only for its ttl.
  await locker.acquire(key, { ttlMs: 1_000, waitMs: Infinity });
  await waitFor(async () => (await theirAcquire()).ok === true, {
    what: "they hold the lock",
    timeoutMs: TTL_MS,
  });
  expect(await onAll(row.mode, "TYPE", row.keyPrefix + key)).toContain(row.type);
  await expectHeldUntil(locker, key, async () => {
    expect(await adapter.request({ do: "release" })).toMatchObject({ ok: true });
  });
});
