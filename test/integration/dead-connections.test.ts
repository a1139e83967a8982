/** A connection that dies while its server is well costs neither a single try its lock, nor a closed locker its releases. */
import { describe, expect, test } from "vitest";

import { createLocker, type Locker, type LockerOptions } from "../../src/index.ts";
import { startRedisCluster } from "../../lab/chaos/servers/redis-cluster.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { type Proxy, proxied, type ServerNode, waitFor } from "../harness/index.ts";

const cleanUp = afterEachTest();
const servers = serversFor(cleanUp);
/** Longer than any test, so a free key was released rather than expired. */
const TTL_MS = 600_000;
/** No request times out on a busy machine. */
const PATIENT = { nodeTimeoutMs: 10_000, connectTimeoutMs: 10_000 };

async function ready(options: object): Promise<Locker> {
  const locker = createLocker({ ttlMs: TTL_MS, ...PATIENT, ...options } as LockerOptions);
  cleanUp(() => locker.close({ withinMs: 0 }));
  await locker.init();
  await locker.ready();
  return locker;
}

async function site(
  size: number,
): Promise<{ nodes: readonly ServerNode[]; proxies: Proxy[]; options: object }> {
  const cluster = await servers(size);
  const proxies = await proxied(cluster);
  for (const proxy of proxies) cleanUp(() => proxy.close());
  const options = { mode: size === 1 ? "single" : "quorum", nodes: proxies.map(({ url }) => url) };
  return { nodes: cluster.nodes, proxies, options };
}

describe.each([1, 3])("one attempt on %i nodes", (size) => {
  test("a single attempt succeeds after the connections were silently closed", async () => {
    const { proxies, options } = await site(size);
    const locker = await ready(options);
    for (const proxy of proxies) proxy.cut();
    expect(await locker.using("k", { waitMs: 0 }, () => "locked")).toBe("locked");
  });

  test("a single attempt succeeds if the server executed it but the reply was lost", async () => {
    const { proxies, options } = await site(size);
    const locker = await ready(options);
    await locker.using("warm", () => {});
    for (const proxy of proxies) proxy.cutBeforeReply("the-key");
    expect((await locker.attempt("the-key")).outcome).toBe("acquired");
  });

  test("a single attempt reports a held key after the connections were silently closed", async () => {
    const { nodes, proxies, options } = await site(size);
    const locker = await ready(options);
    await (await ready({ ...options, nodes: nodes.map(({ url }) => url) })).acquire("k");
    for (const proxy of proxies) proxy.cut();
    expect((await locker.attempt("k")).outcome).toBe("held");
  });

  test("a single attempt fails fast on dead servers, without waiting for the connect timeout", async () => {
    const cluster = await servers(size);
    const mode = size === 1 ? "single" : "quorum";
    const locker = await ready({
      mode,
      nodes: cluster.nodes.map(({ url }) => url),
      connectTimeoutMs: TTL_MS,
    });
    await Promise.all(cluster.nodes.map((node) => node.kill()));
    expect((await locker.attempt("k", { waitMs: 1 })).outcome).toBe("unknown");
  });
});

test("a single cluster attempt succeeds after its connection is killed, for known and new slots", async () => {
  const cluster = await startRedisCluster({ masters: 1, replicas: 0 });
  cleanUp(() => cluster.stop());
  const [node] = cluster.nodes as [ServerNode];
  const locker = await ready({ mode: "cluster", nodes: [node.url] });
  await locker.using("known", () => {});
  for (const key of ["known", "new"]) {
    await node.cli("CLIENT", "KILL", "TYPE", "normal");
    expect((await locker.attempt(key)).outcome).toBe("acquired");
  }
});

test.each([
  ["before", true],
  ["after", false],
])(
  "releases lost %s their locker closed are resent over another locker's connection",
  async (_, isBefore) => {
    const { nodes, proxies, options } = await site(1);
    const [[node], [proxy]] = [nodes as [ServerNode], proxies as [Proxy]];
    const shared = { ...options, nodes: [`${proxy.url}?keyPrefix=app:`], nodeTimeoutMs: 1_000 };
    const [locker] = [await ready(shared), await ready(shared)];
    const leases = [await locker.acquire("job:1"), await locker.acquire(["job:2", "job:3"])];
    const locks = () => node.cli("EXISTS", "app:job:1", "app:job:2", "app:job:3");
    expect(await locks()).toBe(3);
    if (isBefore) await proxy.refuse(true);
    if (isBefore) proxy.cut();
    else proxy.blackhole(true);
    await Promise.all([locker.close(), ...leases.map((lease) => lease.release())]);
    expect(await locks()).toBe(3);
    proxy.cut();
    if (isBefore) await proxy.refuse(false);
    else proxy.blackhole(false);
    await waitFor(async () => (await locks()) === 0, { what: "the locks are released" });
  },
);
