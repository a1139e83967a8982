/** Lockers of one process share two connections to each server. */
import { Redis } from "ioredis";
import { Valkey } from "iovalkey";
import { createClient } from "redis";
import { expect, test } from "vitest";

import { iovalkey } from "../../src/integrations/clients/iovalkey.ts";
import { nodeRedis } from "../../src/integrations/clients/node-redis.ts";
import { createLocker, type Locker, type LockerOptions, type NodeInput } from "../../src/index.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import type { Cluster } from "../../lab/chaos/servers/cluster.ts";
import type { ServerNode } from "../../lab/chaos/servers/server-node.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { listeners, published, waiterChannels } from "../harness/waiters.ts";
import { PATIENT } from "../harness/patient.ts";
import { releaseToWaiter } from "../harness/notices.ts";

const cleanUp = afterEachTest();
const servers = serversFor(cleanUp);

interface Place {
  readonly cluster: Cluster;
  readonly node: ServerNode;
  readonly url: string;
  readonly locker: (more?: Partial<LockerOptions>, input?: NodeInput) => Locker;
}

async function place(): Promise<Place> {
  const cluster = await servers(1);
  const [[node], [url]] = [cluster.nodes, cluster.urls];
  if (node === undefined || url === undefined) throw new Error("no node");
  const locker: Place["locker"] = (more, input = url) => {
    const options = {
      mode: "single",
      nodes: [input],
      restartGuard: "trust",
      ...PATIENT,
      ...more,
    } as LockerOptions;
    const made = createLocker(options);
    cleanUp(() => made.close({ withinMs: 0 }));
    return made;
  };
  return { cluster, node, url, locker };
}

/** Waits for `count` channels. */
async function heard(node: ServerNode, count: number): Promise<void> {
  await waitFor(async () => (await waiterChannels(node)).length === count, {
    what: `${count} lockers listen`,
  });
}

/** A call that never rejects. */
function waits(locker: Locker, key = "k"): Promise<string> {
  return locker.acquire(key, { waitMs: Infinity }).then(
    async (lease) => (await lease.release()).outcome,
    (error: unknown) => (error as { code: string }).code,
  );
}

test("twenty lockers share one subscriber connection, which closes with the last locker", async () => {
  const { cluster, node, locker } = await place();
  const lease = await locker().acquire("k");
  const lockers = Array.from({ length: 20 }, () => locker());
  const turns = lockers.map((each) => waits(each));
  await heard(node, 20);
  expect(await listeners(cluster)).toEqual([1]);
  await lease.release();
  expect(await Promise.all(turns)).toEqual(Array(20).fill("released"));
  await Promise.all(lockers.slice(1).map((each) => each.close()));
  await heard(node, 1);
  expect(await listeners(cluster)).toEqual([1]);
  await lockers[0]?.close();
  await heard(node, 0);
  expect(await listeners(cluster)).toEqual([0]);
});

test("other lockers are still notified after the first locker closes or the shared connection drops", async () => {
  const { cluster, node, locker } = await place();
  const holder = locker();
  const keys = ["a", "b"];
  const leases = await Promise.all(keys.map((key) => holder.acquire(key)));
  const first = locker();
  const ended = waits(first, "a");
  await heard(node, 1);
  const others = keys.map(() => locker());
  const turns = keys.map((key, index) => waits(others[index]!, key));
  await heard(node, 3);
  await first.close();
  expect(await ended).toBe("LOCKER_CLOSED");
  await heard(node, 2);
  await node.cli("CLIENT", "KILL", "TYPE", "pubsub");
  await waitFor(async () => (await listeners(cluster))[0] === 1, { what: "they are connected again" });
  await heard(node, 2);
  for (const [index, lease] of leases.entries())
    expect(await releaseToWaiter(lease, others[index]!, turns[index]!)).toBe("released");
  expect(await published(cluster)).toBe(2);
});

test("lockers with a different URL, options or owner get separate subscriber connections", async () => {
  const { cluster, node, url, locker } = await place();
  const options = { host: "127.0.0.1", port: Number(new URL(url).port) };
  await locker().acquire("k");
  await locker({}, `${url}/1`).acquire("k");
  const inputs: readonly NodeInput[] = [url, url, `${url}/1`, options, { ...options }];
  for (const each of [...inputs.map((input) => locker({}, input)), locker({ owner: "another" })])
    void waits(each);
  await heard(node, 6);
  expect(await listeners(cluster)).toEqual([4]);
});

async function connections(node: ServerNode): Promise<number> {
  return String(await node.cli("CLIENT", "LIST")).split("name=holdfast:").length - 1;
}

const INPUTS: Record<string, (url: string) => () => NodeInput> = {
  "a URL": (url) => () => url,
  "equal options": (url) => () => ({ host: "127.0.0.1", port: Number(new URL(url).port) }),
  "an ioredis client":
    (url, client = new Redis(url, { lazyConnect: true })) =>
    () =>
      client,
  "a node-redis client":
    (url, client = createClient({ url })) =>
    () =>
      nodeRedis(client),
  "an iovalkey client":
    (url, client = new Valkey(url, { lazyConnect: true })) =>
    () =>
      iovalkey(client),
};

test.each(Object.entries(INPUTS))(
  "100 lockers created with %s share two connections",
  async (_, inputFor) => {
    const { node, url, locker } = await place();
    const input = inputFor(url);
    const lease = await locker({}, input()).acquire("k");
    const lockers = Array.from({ length: 99 }, (_each, index) =>
      locker({ ttlMs: PATIENT.ttlMs + index }, input()),
    );
    const turns = lockers.map((each) => waits(each));
    await heard(node, 99);
    expect(await connections(node)).toBe(2);
    await lockers[0]?.close();
    await heard(node, 98);
    await lease.release();
    expect(await Promise.all(turns)).toEqual(["LOCKER_CLOSED", ...Array<string>(98).fill("released")]);
  },
);

test("a locker with waitReplicas or a wrong password doesn't disturb the connection that others share", async () => {
  const { node, url, locker } = await place();
  const [usual, prefixed] = [locker(), locker({ keyPrefix: "other:" })];
  const failing = [
    locker({ waitReplicas: 1, nodeTimeoutMs: 250 }),
    locker({}, url.replace("//", "//eve:wrong@")),
  ];
  for (const each of failing)
    await expect(each.tryAcquire("x")).rejects.toMatchObject({ code: "QUORUM_UNREACHABLE" });
  for (const each of [usual, prefixed]) expect((await each.acquire("k")).isHeld()).toBe(true);
  expect(await connections(node)).toBe(2);
});
