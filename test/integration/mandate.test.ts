/** The mandate on real servers: every client package through a Sentinel failover, and a missing replica. */
import { Redis } from "ioredis";
import { Redis as Valkey } from "iovalkey";
import { createClient } from "redis";
import { expect, test } from "vitest";

import { iovalkey } from "../../src/integrations/clients/iovalkey.ts";
import { nodeRedisSentinel } from "../../src/integrations/clients/node-redis.ts";
import { createLocker, type NodeInput } from "../../src/index.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { startReplicaSet } from "../../lab/chaos/servers/replica-set.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { failure } from "../harness/failure.ts";

const cleanUp = afterEachTest();

test("every client library follows a Sentinel failover and locks on the new primary", async () => {
  const set = await startReplicaSet(2, {}, true);
  cleanUp(() => set.stop());
  const [, replica] = set.nodes;
  if (set.sentinels === undefined || replica === undefined) throw new Error("the set is incomplete");
  const { name, sentinels } = set.sentinels.options;
  const inputs: NodeInput[] = [
    { name, sentinels: sentinels.slice(0, 1) },
    `redis+sentinel://${sentinels.map(({ host, port }) => `${host}:${port}`).join()}/${name}`,
    new Redis({ name, sentinels, lazyConnect: true }),
    iovalkey(new Valkey({ name, sentinels, lazyConnect: true })),
    nodeRedisSentinel({ name, sentinelRootNodes: sentinels }, createClient),
  ];
  const options = { mode: "single", restartGuard: "strict", ttlMs: 2_000, waitMs: Infinity } as const;
  const lockers = inputs.map((node) => createLocker({ ...options, nodes: [node] }));
  cleanUp(() => Promise.all(lockers.map((locker) => locker.close({ withinMs: 0 }))));
  const fences: number[] = [];
  const lockInTurn = async (): Promise<void> => {
    for (const locker of lockers) {
      await using lease = await locker.acquire("k");
      fences.push(lease.fence);
    }
  };
  await lockInTurn();
  await set.failOverTo(replica);
  const address = `${replica.host}:${replica.port}`;
  await waitFor(() => lockers.every((locker) => locker.nodes()[0]?.address === address), {
    what: "all have followed",
  });
  await lockInTurn();
  expect(fences).toEqual([...new Set(fences)].toSorted((a, b) => a - b));
});

test("errors and nodes() report a missing replica, and locking resumes when it returns", async () => {
  const set = await startReplicaSet(2, {}, false);
  cleanUp(() => set.stop());
  const [primary, replica] = set.nodes;
  const locker = createLocker({
    mode: "single",
    nodes: [primary?.url ?? ""],
    waitReplicas: 1,
    waitMs: Infinity,
  });
  cleanUp(() => locker.close({ withinMs: 0 }));
  await (await locker.acquire("k")).release();
  await replica?.kill();
  const waiting = locker.acquire("k");
  await waitFor(() => locker.nodes()[0]?.state === "excluded", { what: "the server is excluded" });
  expect(locker.nodes()[0]?.detail).toMatch(/replica is missing/);
  expect((await failure(locker.tryAcquire("other"))).message).toMatch(/replica is missing/);
  await replica?.start();
  await (await waiting).release();
});
