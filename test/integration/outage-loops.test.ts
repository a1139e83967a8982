/** A connection that breaks at an awkward moment must neither hang the process nor leave a lock behind. */
import { expect, test } from "vitest";

import { createLocker, type Locker } from "../../src/index.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { type Proxy, proxied } from "../../lab/chaos/network/proxy.ts";
import { startRedisCluster } from "../../lab/chaos/servers/redis-cluster.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { initialize } from "../harness/fleet.ts";

const cleanUp = afterEachTest();
const servers = serversFor(cleanUp);

test.each<[string, (locker: Locker) => Promise<() => Promise<unknown>>]>([
  ["tryAcquire", async (locker) => () => locker.tryAcquire("k")],
  ["extend", (locker) => locker.acquire("k").then((lease) => () => lease.extend())],
  ["verify", (locker) => locker.acquire("k").then((lease) => () => lease.verify())],
  ["inspect", async (locker) => () => locker.inspect("k")],
])("a loop of %s calls lets the event loop run while the server is unreachable", async (_, prepare) => {
  const [proxy] = (await proxied(await servers(1))) as [Proxy];
  cleanUp(() => proxy.close());
  // With a nodeTimeoutMs of its own, a single try waits for no outage, and so settles without a timer.
  const locker = createLocker({ mode: "single", nodes: [proxy.url], ttlMs: 3_600_000, nodeTimeoutMs: 5_000 });
  cleanUp(() => locker.close({ withinMs: 0 }));
  await initialize(locker);
  const call = await prepare(locker);
  await proxy.refuse(true);
  proxy.cut();
  await waitFor(() => /ECONNREFUSED/.test(locker.nodes()[0]?.detail ?? ""), { what: "a dial has failed" });
  let hasTurned = false;
  setImmediate(() => (hasTurned = true));
  for (let calls = 0; calls < 2_000; calls++) if (!hasTurned) await call().catch(() => {});
  expect(hasTurned).toBe(true);
});

test.each(["single", "cluster"] as const)(
  "in %s mode, close() repeats a release that is still in flight when its connection breaks",
  async (mode) => {
    const cluster = mode === "single" ? await servers(1) : await startRedisCluster({ replicas: 0 });
    cleanUp(() => cluster.stop());
    const proxies = await proxied(cluster);
    for (const proxy of proxies) cleanUp(() => proxy.close());
    const at = proxies.map(({ port }) => ({ host: "127.0.0.1", port }));
    const natMap = Object.fromEntries(
      cluster.nodes.map(({ host, port }, index) => [`${host}:${port}`, at[index]]),
    );
    const nodes = [{ ...at[0], natMap: natMap as never }];
    const locker = createLocker({ mode, nodes, ttlMs: 3_600_000, waitMs: Infinity });
    cleanUp(() => locker.close({ withinMs: 0 }));
    await initialize(locker);
    const copies = async () =>
      (await Promise.all(cluster.nodes.map((node) => node.cli("KEYS", "key")))).flat().length;
    const lease = await locker.acquire("key");
    for (const proxy of proxies) proxy.drop("up");
    expect(await lease.release()).toMatchObject({ outcome: "uncertain" });
    for (const proxy of proxies) proxy.pass();
    await locker.close();
    await waitFor(async () => (await copies()) === 0, { what: "the lock is gone" });
  },
);
