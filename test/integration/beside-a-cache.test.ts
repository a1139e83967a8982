/** `holdfast serve` and `top` on a server that is also a cache: a few locks among many other keys; real processes, real servers. */
import { once } from "node:events";

import { Redis } from "ioredis";
import { describe, expect, test } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { createLocker } from "../../src/index.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { startCli } from "../harness/cli.ts";
import { startFleet } from "../harness/fleet.ts";
import { type Rewrite, startRewritingProxy } from "../harness/rewriting-proxy.ts";
import { hasTmux, openScreen } from "../harness/screen.ts";
import { keysOn } from "../harness/server-facts.ts";

const cleanUp = afterEachTest();
const FILL = "for i = ARGV[1], ARGV[1] + 9999 do redis.call('SET', 'cache:' .. i, i) end";

async function cache(otherKeys: number) {
  const cluster = await startFleet(1);
  cleanUp(() => cluster.stop());
  const [node] = cluster.nodes;
  for (let first = 0; first < otherKeys; first += 10_000) await node?.cli("EVAL", FILL, 0, first);
  const lockerOf = () => {
    const locker = createLocker({ mode: "single", nodes: cluster.urls, owner: "web", ttlMs: 600_000 });
    cleanUp(() => locker.close({ withinMs: 0 }));
    return locker;
  };
  const called = async () => {
    const stats = String(await node?.cli("INFO", "commandstats"));
    return [...stats.matchAll(/^cmdstat_([a-z|]+):/gm)].map(([, name = ""]) => name);
  };
  return { url: cluster.urls[0] ?? "", locker: lockerOf(), lockerOf, node, called };
}

async function proxied(url: string, rewrite: Rewrite): Promise<string> {
  const proxy = await startRewritingProxy(url, rewrite);
  cleanUp(() => proxy.stop());
  return proxy.url;
}

/** Resets every SCAN cursor to 0, so that the scan cannot finish before `end` is called. */
function endlessScan() {
  let isEndless = true;
  const rewrite: Rewrite = (command) =>
    command[0]?.toLowerCase() === "scan" && isEndless ? ["scan", "0", ...command.slice(2)] : command;
  return { rewrite, end: () => (isEndless = false) };
}

interface Fleet {
  readonly complete: boolean;
  readonly nodes: readonly { state: string; answered: boolean }[];
  readonly locks: readonly { key: string }[];
}

async function serve(node: string) {
  const env = { HOLDFAST_NODES: node };
  const cli = startCli(cleanUp, ["serve", "--port", "0", "--every", "200ms"], env);
  await waitFor(() => cli.out.includes("\n"), { what: "it listens" });
  const seen = async (isIt: (fleet: Fleet) => boolean, what: string): Promise<Fleet> => {
    let fleet: Fleet | undefined;
    const look = async () => {
      const answer = await fetch(`${cli.out.trim()}fleet.json`);
      fleet = answer.status === 200 ? ((await answer.json()) as Fleet) : undefined;
      return fleet !== undefined && isIt(fleet);
    };
    await waitFor(look, { what });
    return fleet as Fleet;
  };
  return { seen };
}

const has = (name: string) => (fleet: Fleet) => fleet.locks.some(({ key }) => key === name);

test("serve shows nodes and some locks during the first scan, and all locks after it", async () => {
  const { url, locker } = await cache(10_000);
  await Promise.all(Array.from({ length: 400 }, (_, index) => locker.acquire(`job:${index}`)));
  const scan = endlessScan();
  const { seen } = await serve(await proxied(url, scan.rewrite));
  const early = await seen(({ locks }) => locks.length > 0, "the first locks show");
  expect(early).toMatchObject({ complete: false, nodes: [{ answered: true }] });
  expect(early.locks.length).toBeLessThan(400);
  scan.end();
  expect((await seen(({ complete }) => complete, "the scan ends")).locks).toHaveLength(400);
});

test("after the first scan, serve finds new locks by client tracking, and writes only its probe locks", async () => {
  const { url, locker: first, lockerOf, node, called } = await cache(100_000);
  await (await first.acquire("before")).release();
  // From here on, only serve writes.
  await first.close();
  // A test lock may update what the library stores for the whole server.
  const own = (await keysOn(node!)).filter((key) => !/cache:|before/.test(key));
  await node?.cli("CONFIG", "RESETSTAT");
  const monitor = new Redis(url, { monitor: true });
  cleanUp(() => monitor.disconnect());
  await once(monitor, "monitoring");
  const written: string[] = [];
  monitor.on("monitor", (_: string, [command = "", key = ""]: string[]) => {
    if (/^(set|del|pexpire|zadd|zrem)$/i.test(command)) written.push(key);
  });
  const { seen } = await serve(url);
  await seen(({ complete }) => complete && written.length > 0, "the scan and a test lock end");
  expect(written.filter((key) => !key.includes("probe") && !own.includes(key))).toEqual([]);
  const commands = await called();
  expect(commands).toContain("client|tracking");
  for (const write of ["zadd", "zrem", "publish", "keys"]) expect(commands).not.toContain(write);

  await node?.cli("CONFIG", "RESETSTAT");
  const locker = lockerOf();
  const lease = await locker.acquire("later");
  await seen(has("later"), "the new lock shows");
  await lease.release();
  await seen((fleet) => !has("later")(fleet), "its release shows");
  await locker.acquire("later");
  await seen(has("later"), "it shows again");
  expect(await called()).not.toContain("scan");
});

test("serve falls back to scanning if the server refuses CLIENT TRACKING", async () => {
  const { url, locker } = await cache(10_000);
  const refusing: Rewrite = (command) => (command[1] === "TRACKING" ? ["client", "nothing"] : command);
  const { seen } = await serve(await proxied(url, refusing));
  await seen(({ complete }) => complete, "the scan ends");
  await locker.acquire("later");
  await seen(has("later"), "the new lock shows");
});

describe.skipIf(!hasTmux)("top", () => {
  test("top shows nodes and locks during the first scan", async () => {
    const { url, locker } = await cache(10_000);
    await Promise.all(Array.from({ length: 400 }, (_, index) => locker.acquire(`job:${index}`)));
    const scan = endlessScan();
    const env = { HOLDFAST_NODES: await proxied(url, scan.rewrite) };
    const screen = await openScreen(100, 30, env, cleanUp);
    screen.holdfast("top", "--every", "200ms");
    await screen.reads(/1 of 1 nodes may vote {2}\d+ locks? or more/);
    await screen.reads(/job:\d+ +web/);
    scan.end();
    await screen.reads("  400 locks  ");
    screen.type("q");
  });
});

test("doctor advises a database for the locks alone, and only where other keys share it", async () => {
  const { url, locker, node } = await cache(0);
  await locker.acquire("job");
  await locker.acquire("catalog", { shared: true });
  await locker.semaphore("api", { permits: 2 }).acquire();
  const doctor = async (nodes: string) => (await startCli(cleanUp, ["doctor", "--nodes", nodes]).end()).out;
  expect(await doctor(url)).not.toContain("database");
  await node?.cli("EVAL", FILL, 0, 0);
  expect(await doctor(url)).toMatch(/warn +database +shared with other programs[^]*a database of their own/);
  expect(await doctor(`${url}/1`)).not.toContain("shared with other programs");
});
