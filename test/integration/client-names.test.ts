/** Connections and queue entries name their owner on the server. */
import { Redis } from "ioredis";
import { Redis as Valkey } from "iovalkey";
import { createClient } from "redis";
import { expect, test } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import type { ServerNode } from "../../lab/chaos/servers/server-node.ts";
import { createLocker, type Locker, type LockerOptions, type NodeInput } from "../../src/index.ts";
import { iovalkey } from "../../src/integrations/clients/iovalkey.ts";
import { nodeRedis } from "../../src/integrations/clients/node-redis.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { fleetsFor } from "../harness/fleet.ts";
import { PATIENT } from "../harness/patient.ts";
import { releaseToWaiter } from "../harness/notices.ts";

const cleanUp = afterEachTest();
const servers = fleetsFor(cleanUp);

function locker(options: LockerOptions): Locker {
  const made = createLocker(options);
  cleanUp(() => made.close({ withinMs: 0 }));
  return made;
}

/** Excludes the connection that asks. */
async function namesOn(node: ServerNode): Promise<readonly string[]> {
  const list = String(await node.cli("CLIENT", "LIST"));
  const lines = list.split("\n").filter((line) => line !== "" && !line.includes("cmd=client|list"));
  return lines.map((line) => / name=(\S*)/.exec(line)?.[1] ?? "?");
}

async function oneNode(): Promise<{ readonly node: ServerNode; readonly url: string }> {
  const { nodes, urls } = await servers(1);
  const [[node], [url]] = [nodes, urls];
  if (node === undefined || url === undefined) throw new Error("no node");
  return { node, url };
}

/** Starts a waiter, which opens the connection for notices too. */
async function waitingOn(node: ServerNode, input: NodeInput, owner: string): Promise<Locker> {
  await node.cli("SET", "held", "x#y", "PX", 60_000);
  const waiter = locker({ mode: "single", nodes: [input], owner });
  void waiter.acquire("held", { waitMs: 30_000 }).catch(() => {});
  const isHeard = async (): Promise<boolean> => ((await node.cli("PUBSUB", "CHANNELS")) as []).length > 0;
  await waitFor(isHeard, { what: "it listens" });
  return waiter;
}

const OWNED = ["holdfast:web-3:812", "holdfast:web-3:812"];

test("names both connections after the owner, however the node is configured", async () => {
  for (const inputOf of [
    (url: string) => url,
    (url: string) => ({ host: "127.0.0.1", port: Number(new URL(url).port) }),
    (url: string) => new Redis(url, { lazyConnect: true }),
    (url: string) => iovalkey(new Valkey(url, { lazyConnect: true })),
    (url: string) => nodeRedis(createClient({ url })),
  ]) {
    const { node, url } = await oneNode();
    await waitingOn(node, inputOf(url), "web-3:812");
    expect(await namesOn(node)).toEqual(OWNED);
  }
});

test("keeps a connection name that the user configured", async () => {
  for (const inputOf of [
    (url: string) => `${url}?connectionName=mine`,
    (url: string) => ({ host: "127.0.0.1", port: Number(new URL(url).port), connectionName: "mine" }),
    (url: string) => new Redis(url, { lazyConnect: true, connectionName: "mine" }),
    (url: string) => iovalkey(new Valkey(url, { lazyConnect: true, connectionName: "mine" })),
    (url: string) => nodeRedis(createClient({ url, name: "mine" })),
  ]) {
    const { node, url } = await oneNode();
    await waitingOn(node, inputOf(url), "web-3:812");
    expect(await namesOn(node)).toEqual(["mine", "mine"]);
  }
});

test("turns any owner into a valid connection name and lists it in full as a waiter", async () => {
  for (const [owner, name] of [
    ["Müller & Söhne / 7", "holdfast:M_ller_&_S_hne_/_7"],
    ["鎖🔒", "holdfast:__"],
    ["x".repeat(128), `holdfast:${"x".repeat(91)}`],
    [`${"y".repeat(47)}🔒z`, `holdfast:${"y".repeat(47)}_z`],
  ] as const) {
    const { node, url } = await oneNode();
    const waiter = await waitingOn(node, url, owner);
    expect(await namesOn(node)).toEqual([name, name]);
    // Only holdfast's own locks are listed.
    const operator = locker({ mode: "single", nodes: [url], ...PATIENT });
    await operator.acquire("listed");
    waiter.acquire("listed", { waitMs: Infinity }).catch(() => {});
    const owners = async () =>
      (await operator.list({ prefix: "listed" }))[0]?.waiters.map((each) => each.owner);
    await expect.poll(owners, { timeout: 60_000 }).toEqual([owner]);
  }
});

test("a release notification reaches a waiter whose owner contains special characters", async () => {
  const cluster = await servers(3);
  const holder = locker({ mode: "quorum", nodes: cluster.urls, ...PATIENT });
  const lease = await holder.acquire("k");
  const waiter = locker({
    mode: "quorum",
    nodes: cluster.urls,
    owner: "Müller * ? [a-z] \\ 🔒",
    ...PATIENT,
  });
  const waiting = waiter.acquire("k", { waitMs: Infinity });
  expect((await releaseToWaiter(lease, waiter, waiting)).owner).toBe("Müller * ? [a-z] \\ 🔒");
});

test("works without permission for CLIENT SETNAME, and doesn't retry it on every reconnect", async () => {
  const { node, url } = await oneNode();
  await node.cli("ACL", "SETUSER", "poor", "on", ">x", "allkeys", "allchannels", "+@all", "-client");
  const client = locker({ mode: "single", nodes: [url.replace("redis://", "redis://poor:x@")] });
  for (let round = 0; round < 3; round++) {
    await (await client.acquire("k")).release();
    expect(await namesOn(node)).toEqual([""]);
    await node.cli("CLIENT", "KILL", "USER", "poor");
  }
  await (await client.acquire("k")).release();
  // A probe may also have asked for CLIENT INFO.
  const log = ((await node.cli("ACL", "LOG")) as unknown[][]).filter(
    (entry) => !entry.includes("client|info"),
  );
  expect(log).toHaveLength(1);
  expect(JSON.stringify(log)).toContain('"count",1,');
});
