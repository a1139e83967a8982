/** M5 on real servers: an address that leads straight to its server can't follow a failover, and can't move either. */
import { createClient } from "redis";
import { expect, test } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { startNode } from "../../lab/chaos/servers/cluster.ts";
import { startReplicaSet } from "../../lab/chaos/servers/replica-set.ts";
import { startProxy } from "../../lab/chaos/network/proxy.ts";
import { createLocker, type Locker, type NodeInput, type SingleOptions } from "../../src/index.ts";
import { nodeRedis } from "../../src/integrations/clients/node-redis.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { failure } from "../harness/failure.ts";

const cleanUp = afterEachTest();

function lockerOn(node: NodeInput, options: Partial<SingleOptions> = {}): Locker {
  const locker = createLocker({ mode: "single", nodes: [node], connectTimeoutMs: 10_000, ...options });
  cleanUp(() => locker.close({ withinMs: 0 }));
  return locker;
}

const lock = (locker: Locker) => locker.using("k", { waitMs: Infinity }, () => "locked");

test("the own address of a primary that Sentinels watch is refused, unless it may follow their failovers", async () => {
  const set = await startReplicaSet(2, {}, true);
  cleanUp(() => set.stop());
  const primary = set.nodes[0]!;
  const proxy = await startProxy(primary.port);
  cleanUp(() => proxy.close());
  await waitFor(async () => String(await primary.cli("PUBSUB", "CHANNELS")).includes("sentinel"), {
    what: "they watch it",
  });
  const { host, port, url } = primary;
  for (const node of [url, { host, port }, nodeRedis(createClient({ url }))])
    expect((await failure(lock(lockerOn(node)))).message).toMatch(
      /waiting will not help[^]*Sentinels watch it/,
    );

  const bySentinels = lockerOn(set.sentinels!.options);
  await bySentinels.init({ force: true });
  const others = [
    lockerOn(url, { addressMoveMs: 0 }),
    lockerOn(url, { restartGuard: "trust" }),
    lockerOn({ host, port: proxy.port }),
  ];
  for (const locker of [bySentinels, ...others]) expect(await lock(locker)).toBe("locked");
});

test.each([
  ["its own address gets no more probes", false],
  ["a proxy keeps getting them", true],
])("of a server without replicas, %s", async (_, isForwarded) => {
  const node = await startNode({});
  cleanUp(() => node.dispose());
  const proxy = await startProxy(node.port);
  cleanUp(() => proxy.close());
  const locker = lockerOn(`redis://${node.host}:${isForwarded ? proxy.port : node.port}`);
  await locker.init();
  await node.connected(async (admin) => {
    const connections = async () => Number(/connections_received:(\d+)/.exec(await admin.info("stats"))?.[1]);
    const lockFor = async (ms: number) => {
      for (const until = performance.now() + ms; performance.now() < until;) await lock(locker);
      await lock(locker);
    };
    await lockFor(2_000);
    await waitFor(async () => /cmdstat_client\|info/.test(await admin.info("commandstats")), {
      what: "it has asked for its route",
    });
    await lockFor(1_000);
    const before = await connections();
    await lockFor(2_000);
    expect((await connections()) > before).toBe(isForwarded);
  });
});
