/** `holdfast serve` and `doctor` on a server that is also a cache: a few locks among many other keys; real processes, real servers. */
import { once } from "node:events";

import { Redis } from "ioredis";
import { expect, test } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { createLocker } from "../../src/index.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { startCli } from "../harness/cli.ts";
import { startFleet } from "../harness/fleet.ts";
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

test("serve finds new locks without a scan of the database, and writes only its test locks", async () => {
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
    if (/^(set|del|hset|hdel)$/i.test(command)) written.push(key);
  });
  const { seen } = await serve(url);
  await seen(({ complete }) => complete && written.length > 0, "the scan and a test lock end");
  expect(written.filter((key) => !key.includes("probe") && !own.includes(key))).toEqual([]);
  const commands = await called();
  for (const command of ["publish", "keys", "scan"]) expect(commands).not.toContain(command);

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
