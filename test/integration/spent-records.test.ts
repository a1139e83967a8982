/** N11 on real servers: records do not pile up if each key is used once. */
import { expect, test } from "vitest";

import { createLocker } from "../../src/index.ts";
import type { Cluster } from "../../src/lab/chaos/servers/cluster.ts";
import { sleep, waitFor } from "../../src/lab/chaos/machine/wait-for.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";

const servers = serversFor(afterEachTest());

test.each([
  ["", async () => {}],
  // They would refuse every lock for a day.
  [", even at maxmemory", ({ nodes }: Cluster) => each(nodes, "CONFIG", "SET", "maxmemory", "1")],
] as const)("fence records of keys that were used once are deleted after an hour%s", async (_, harm) => {
  const cluster = await servers(3, { clockShim: true });
  /** Stands for a short-lived program. */
  const use = async (name: string, count: number, before = async () => {}) => {
    await using locker = createLocker({ mode: "quorum", nodes: cluster.urls, restartGuard: "first-use" });
    // `ready` waits only for a quorum, and the records are counted on every node.
    await waitFor(() => locker.nodes().every(({ state }) => state === "admitted"), {
      what: "all nodes vote",
    });
    const keys = Array.from({ length: count }, (__, index) => `${name}:${index}`);
    await Promise.all(keys.map((key) => locker.using(key, () => {})));
    await before();
  };
  await use("first", 1);
  // The fences of a new node are ahead of its clock for a second (A2), and such records stay.
  await sleep(1_100);
  // These keys fit in one request. `close` waits only briefly for further ones, which a busy machine would miss.
  await use("once", 100);
  expect(await fences(cluster, "once")).toEqual([100, 100, 100]);
  for (const node of cluster.nodes) node.clock?.step(3_700_000);
  await use("later", 1, async () => {
    await harm(cluster);
    const areGone = async () => (await fences(cluster, "once")).every((count) => count === 0);
    await waitFor(areGone, { what: "the next check-up drops the records" });
  });
  expect(await fences(cluster, "once")).toEqual([0, 0, 0]);
});

function fences({ nodes }: Cluster, name: string): Promise<unknown[]> {
  return each(nodes, "EVAL", `return #redis.call('KEYS', '{${name}:*}:fence')`, "0");
}

function each(nodes: Cluster["nodes"], command: string, ...args: string[]): Promise<unknown[]> {
  return Promise.all(nodes.map((node) => node.cli(command, ...args)));
}
