/** What servers store does not pile up if each key is used once (T9). */
import { readFileSync } from "node:fs";

import { Redis } from "ioredis";
import { expect, test } from "vitest";

import { createLocker, type Locker } from "../../src/index.ts";
import type { Cluster } from "../../lab/chaos/servers/cluster.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { clockShimUnavailable } from "../../lab/chaos/servers/node-clock.ts";
import { Redlock } from "../../src/integrations/redlock/index.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { fleetsFor, untilAllVote } from "../harness/fleet.ts";
import { PATIENT } from "../harness/patient.ts";
import { idleSeconds, untilAtRest, untilIdleFor } from "../harness/server-facts.ts";
import { skipFor } from "../harness/system.ts";

const cleanUp = afterEachTest();
const servers = serversFor(cleanUp);
const fleets = fleetsFor(cleanUp);

const HOUR_MS = 3_600_000;
const KEYS = Array.from({ length: 50 }, (_, index) => `once:${index}`);

test("nothing is left of keys that were released", async () => {
  const cluster = await fleets(3);
  const locker = await votingLocker(cluster);
  const leases = await Promise.all(KEYS.map((key) => locker.acquire(key)));
  expect(Math.max(...(await namesWith(cluster, "once")))).toBeGreaterThan(KEYS.length);
  await Promise.all(leases.map((lease) => lease.release()));
  await untilNoNameHas(cluster, "once");
});

test.each([
  ["", "0"],
  [", even at maxmemory", "1"],
])("after an hour, a client in use removes the locks of a holder that has died%s", async (_, maxmemory) => {
  skipFor(clockShimUnavailable());
  const cluster = await fleets(3, { clockShim: true });
  await abandonLocks(cluster);
  for (const node of cluster.nodes) node.clock?.step(HOUR_MS);
  const locker = await votingLocker(cluster);
  await locker.acquire("later", { autoExtend: true });
  await Promise.all(cluster.nodes.map((node) => node.cli("CONFIG", "SET", "maxmemory", maxmemory)));
  await untilNoNameHas(cluster, "once");
});

test("a server whose clock alone is ahead removes no lock, and votes after the correction", async () => {
  skipFor(clockShimUnavailable());
  const cluster = await servers(3, { clockShim: true });
  const [dead, , ahead] = cluster.nodes;
  const options = { restartGuard: "first-use", clockWindowMs: 5_000 } as const;
  await abandonLocks(cluster, options);
  const locker = await votingLocker(cluster, options);
  ahead?.clock?.step(10 * HOUR_MS);
  await locker.using("later", () => {});
  // The first check of the servers after a lock is the one that tidies up.
  await untilIdleFor(1, [ahead!]);
  let idle = 1;
  await waitFor(async () => idle > (idle = await idleSeconds([ahead!])), { what: "a check", pollMs: 100 });
  await untilAtRest(ahead!);
  ahead?.clock?.step(-10 * HOUR_MS);
  expect((await namesWith(cluster, "once"))[2]).toBeGreaterThanOrEqual(KEYS.length);
  await dead?.kill();
  expect(await locker.using("new", { waitMs: 30_000 }, () => "locked")).toBe("locked");
});

/** A server whose clock can step. `lockerOf` logs in as the manual's ACL user, for keys with one prefix. */
async function serverWithUsers() {
  skipFor(clockShimUnavailable());
  const cluster = await fleets(1, { clockShim: true });
  const node = cluster.nodes[0]!;
  const page = readFileSync("docs/operations.md", "utf8");
  const [, rights = ""] = /ACL SETUSER holdfast ([^`]+)```/.exec(page) ?? [];
  const [, patterns = ""] = /replace `~\*` by `([^`]+)`/.exec(page) ?? [];
  const lockerOf = async (prefix: string) => {
    const own = rights.replace("~*", patterns.replaceAll(/\block:/g, `${prefix}:`));
    await node.cli("ACL", "SETUSER", prefix, ...own.trim().split(/\s+/));
    const nodes = [node.url.replace("//", `//${prefix}:secret@`)];
    const locker = createLocker({ mode: "single", nodes, ...PATIENT });
    cleanUp(() => locker.close({ withinMs: 0 }));
    return locker;
  };
  return { cluster, node, lockerOf };
}

test("an ACL user removes the expired locks of another, and is refused nothing", async () => {
  const { cluster, node, lockerOf } = await serverWithUsers();
  const gone = await lockerOf("a");
  await Promise.all(KEYS.map(async (key) => (await gone.acquire(`a:${key}`)).detach()));
  await gone.close();
  node.clock?.step(HOUR_MS);
  await (await lockerOf("b")).acquire("b:later", { autoExtend: true });
  await untilNoNameHas(cluster, "once");
  expect(await node.cli("ACL", "LOG")).toEqual([]);
});

test("holdfast/redlock leaves nothing of a released key", async () => {
  const cluster = await fleets(1);
  const redlock = new Redlock([new Redis(cluster.urls[0] ?? "")]);
  cleanUp(() => redlock.quit());
  await (await redlock.acquire(["invoice"], 60_000)).release();
  expect(await namesWith(cluster, "invoice")).toEqual([0]);
});

test("a locker that starts beside a full server says so, and locks once there is room", async () => {
  const { node, lockerOf } = await serverWithUsers();
  await (await lockerOf("a")).using("a:1", () => {});
  await node.cli("CONFIG", "SET", "maxmemory", "1");
  const locker = await lockerOf("b");
  await waitFor(() => locker.nodes()[0]?.state === "excluded", { what: "the server is excluded" });
  await expect(locker.ready({ timeoutMs: 100 })).rejects.toThrow("memory is full");
  await node.cli("CONFIG", "SET", "maxmemory", "0");
  await locker.ready({ timeoutMs: Infinity });
  expect(await locker.using("b:1", () => "locked")).toBe("locked");
});

/** `ready` waits only for a quorum, and the names are counted on every node. */
async function votingLocker({ urls }: Cluster, more: object = {}): Promise<Locker> {
  const locker = createLocker({ mode: "quorum", nodes: urls, ...PATIENT, ...more });
  cleanUp(() => locker.close({ withinMs: 0 }));
  await untilAllVote(locker);
  return locker;
}

/** Leaves `KEYS` locked on every server. */
async function abandonLocks(cluster: Cluster, more?: object): Promise<void> {
  const locker = await votingLocker(cluster, more);
  await Promise.all(KEYS.map(async (key) => (await locker.acquire(key)).detach()));
  const haveAll = async () => (await namesWith(cluster, "once")).every((count) => count >= 2 * KEYS.length);
  await waitFor(haveAll, { what: "every server has the locks" });
  await locker.close();
}

const COUNT_NAMES = `
local count = #redis.call('KEYS', '*' .. ARGV[1] .. '*')
for _, key in ipairs(redis.call('KEYS', '*')) do
  if redis.call('TYPE', key).ok == 'hash' then
    for _, field in ipairs(redis.call('HKEYS', key)) do
      if field:find(ARGV[1], 1, true) then count = count + 1 end
    end
  end
end
return count`;

/** By server, how many keys and fields of hashes have this text in their name. */
function namesWith({ nodes }: Cluster, text: string): Promise<number[]> {
  return Promise.all(nodes.map(async (node) => Number(await node.cli("EVAL", COUNT_NAMES, "0", text))));
}

async function untilNoNameHas(cluster: Cluster, text: string): Promise<void> {
  const areGone = async () => (await namesWith(cluster, text)).every((count) => count === 0);
  await waitFor(areGone, { what: `nothing is left of "${text}"`, pollMs: 200 });
}
