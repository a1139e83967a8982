/** A call with `waitMs: 0` still waits for the first connection, or it could never succeed over a slow link. */
import { expect, test } from "vitest";

import { sleep, waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { startProxy } from "../../lab/chaos/network/proxy.ts";
import { startRedisCluster } from "../../lab/chaos/servers/redis-cluster.ts";
import { createLocker, type LockerOptions } from "../../src/index.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { runCli } from "../harness/cli.ts";
import { fleetsFor, initialize } from "../harness/fleet.ts";
import { stall } from "../harness/stall.ts";

const cleanUp = afterEachTest();
const servers = fleetsFor(cleanUp);

const NODE_TIMEOUT_MS = 1_000;
/** Long enough that connecting never times out on a slow machine. */
const CONNECT_TIMEOUT_MS = 30_000;

/** Delays the server's first replies by twice the node timeout. */
async function slowAtFirst(port: number) {
  const proxy = await startProxy(port);
  cleanUp(() => proxy.close());
  proxy.hold("down");
  const isOver = async (): Promise<void> => {
    await waitFor(() => proxy.connections > 0, { what: "a client comes", timeoutMs: 60_000 });
    await sleep(2 * NODE_TIMEOUT_MS);
    proxy.flush("down");
  };
  return { proxy, isOver };
}

async function acquiresAtOnce(options: LockerOptions, isOver: () => Promise<void>): Promise<void> {
  const times = { nodeTimeoutMs: NODE_TIMEOUT_MS, connectTimeoutMs: CONNECT_TIMEOUT_MS };
  const locker = createLocker({ ...times, ...options });
  cleanUp(() => locker.close({ withinMs: 0 }));
  const [lease] = await Promise.all([locker.acquire("job", { waitMs: 0 }), isOver()]);
  expect(lease.isHeld()).toBe(true);
}

async function oneServer() {
  const [node] = (await servers(1)).nodes;
  if (node === undefined) throw new Error("one server was asked for");
  return node;
}

test("acquire with waitMs 0 waits for a slow first connection to a single server", async () => {
  const { proxy, isOver } = await slowAtFirst((await oneServer()).port);
  await acquiresAtOnce({ mode: "single", nodes: [proxy.url] }, isOver);
});

/** After a stall, timers fire before pending replies are read. */
test("a blocked event loop doesn't make the first connection or later reads time out", async () => {
  const { url } = await oneServer();
  const locker = createLocker({ mode: "single", nodes: [url], nodeTimeoutMs: 100, connectTimeoutMs: 100 });
  cleanUp(() => locker.close({ withinMs: 0 }));
  const acquired = locker.acquire("job", { waitMs: 100 });
  await busy(600);
  expect((await acquired).key).toBe("job");
  const looks = Promise.all([locker.whenFree("job", { waitMs: 0 }), locker.inspect("job")]);
  await busy(300);
  expect(await looks).toMatchObject([false, { state: "held" }]);
});

async function busy(taskMs: number): Promise<void> {
  for (let task = 0; task < 3; task++) {
    stall(taskMs);
    await new Promise(setImmediate);
  }
}

test("acquire with waitMs 0 waits for a slow first connection to a cluster", async () => {
  const cluster = await startRedisCluster({ masters: 1, replicas: 0 });
  cleanUp(() => cluster.stop());
  await using operator = createLocker({ mode: "cluster", nodes: cluster.urls });
  await initialize(operator, { force: true });
  const port = cluster.nodes[0]?.port ?? 0;
  const { proxy, isOver } = await slowAtFirst(port);
  const natMap = { [`127.0.0.1:${port}`]: { host: "127.0.0.1", port: proxy.port } };
  const node = { host: "127.0.0.1", port: proxy.port, natMap };
  await acquiresAtOnce({ mode: "cluster", nodes: [node] }, isOver);
});

test("holdfast run without --wait waits for a slow first connection", async () => {
  const { proxy, isOver } = await slowAtFirst((await oneServer()).port);
  const env = {
    HOLDFAST_MODE: "single",
    HOLDFAST_NODES: proxy.url,
    HOLDFAST_NODE_TIMEOUT_MS: String(NODE_TIMEOUT_MS),
    HOLDFAST_CONNECT_TIMEOUT_MS: String(CONNECT_TIMEOUT_MS),
  };
  const [ended] = await Promise.all([runCli(["run", "--key", "job", "--", "true"], env), isOver()]);
  expect(ended).toMatchObject({ code: 0 });
});
