/** N11 on real servers: records do not pile up if each key is used once. */
import { expect, test } from "vitest";

import { createLocker, type Locker } from "../../src/index.ts";
import type { Cluster } from "../../src/lab/chaos/servers/cluster.ts";
import { sleep, waitFor } from "../../src/lab/chaos/machine/wait-for.ts";
import { clockShimUnavailable } from "../../src/lab/chaos/servers/node-clock.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { skipFor } from "../harness/system.ts";

const cleanUp = afterEachTest();
const servers = serversFor(cleanUp);

test.each([
  ["", async () => {}],
  // They would refuse every lock for a day.
  [", even at maxmemory", ({ nodes }: Cluster) => each(nodes, "CONFIG", "SET", "maxmemory", "1")],
] as const)("fence records of keys that were used once are deleted after an hour%s", async (_, harm) => {
  skipFor(clockShimUnavailable());
  const cluster = await servers(3, { clockShim: true });
  await use(cluster, "first", 1);
  // The fences of a new node are ahead of its clock for a second (A2), and such records stay.
  await sleep(1_100);
  // These keys fit in one request. `close` waits only briefly for further ones, which a busy machine would miss.
  await use(cluster, "once", 100);
  expect(await fences(cluster, "once")).toEqual([100, 100, 100]);
  for (const node of cluster.nodes) node.clock?.step(3_700_000);
  await use(cluster, "later", 1, async () => {
    await harm(cluster);
    const areGone = async () => (await fences(cluster, "once")).every((count) => count === 0);
    await waitFor(areGone, { what: "the next check-up drops the records" });
  });
  expect(await fences(cluster, "once")).toEqual([0, 0, 0]);
});

test("a server that dropped records while only its own clock was ahead votes after the correction", async () => {
  skipFor(clockShimUnavailable());
  const cluster = await servers(3, { clockShim: true });
  const [dead, , ahead] = cluster.nodes;
  await use(cluster, "first", 1);
  await sleep(1_100);
  await use(cluster, "once", 1);
  const locker = await votingLocker(cluster);
  // The first check-up after a release drops what is due.
  await locker.using("later", () => ahead?.clock?.step(3_700_000));
  await waitFor(async () => (await fences(cluster, "once"))[2] === 0, { what: "the record is dropped" });
  ahead?.clock?.step(-3_700_000);
  await dead?.kill();
  // A floor by that server's own clock would be a minute ahead.
  expect(await locker.using("new", { waitMs: 30_000 }, () => "locked")).toBe("locked");
});

/** `ready` waits only for a quorum, and the records are counted on every node. */
async function votingLocker({ urls }: Cluster): Promise<Locker> {
  const locker = createLocker({ mode: "quorum", nodes: urls, restartGuard: "first-use" });
  cleanUp(() => locker.close());
  await waitFor(() => locker.nodes().every(({ state }) => state === "admitted"), { what: "all nodes vote" });
  return locker;
}

/** Stands for a short-lived program. */
async function use(
  cluster: Cluster,
  name: string,
  count: number,
  beforeClose = async () => {},
): Promise<void> {
  await using locker = await votingLocker(cluster);
  const keys = Array.from({ length: count }, (_, index) => `${name}:${index}`);
  await Promise.all(keys.map((key) => locker.using(key, () => {})));
  await beforeClose();
}

function fences({ nodes }: Cluster, name: string): Promise<unknown[]> {
  return each(nodes, "EVAL", `return #redis.call('KEYS', '{${name}:*}:fence')`, "0");
}

function each(nodes: Cluster["nodes"], command: string, ...args: string[]): Promise<unknown[]> {
  return Promise.all(nodes.map((node) => node.cli(command, ...args)));
}
