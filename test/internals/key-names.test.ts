/** The names of the keys on a server (spec/keys.md). */
import { expect, test } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import type { ServerNode } from "../../lab/chaos/servers/server-node.ts";
import { createLocker, type Locker, type QuorumOptions, type SingleOptions } from "../../src/index.ts";
import { LISTS_KEY } from "../../src/redis/mandate/record.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { initialize } from "../harness/fleet.ts";
import { PATIENT } from "../harness/patient.ts";

const cleanUp = afterEachTest();
const servers = serversFor(cleanUp);

type Node = QuorumOptions["nodes"][number];

async function server(): Promise<ServerNode> {
  const [node] = (await servers(1)).nodes;
  if (node === undefined) throw new Error("no server");
  await using operator = lockerOn(node.url);
  await initialize(operator);
  return node;
}

/** Without the lists of nodes, which a locker writes beside its calls. */
async function namesOn(node: ServerNode): Promise<string[]> {
  return ((await node.cli("KEYS", "*")) as string[]).filter((name) => name !== LISTS_KEY).sort();
}

function lockerOn(node: Node, more: Partial<SingleOptions> = {}): Locker {
  const locker = createLocker({ mode: "single", nodes: [node], ...PATIENT, ...more });
  cleanUp(() => locker.close({ withinMs: 0 }));
  return locker;
}

test("a client's keyPrefix applies to locks and their records, but not to the server's own keys", async () => {
  const node = await server();
  await lockerOn({ host: "127.0.0.1", port: node.port, keyPrefix: "holdfast:" }).acquire([
    "orders",
    "{orders}",
  ]);
  expect(await namesOn(node)).toEqual([
    "holdfast:node",
    "holdfast:node:{records}",
    "holdfast:orders",
    "holdfast:{orders}",
    "holdfast:{orders}:fence",
    "{holdfast:orders}:fence",
  ]);
  expect(await node.cli("TYPE", "holdfast:node")).toBe("string");
});

test("x and {x} get separate fence and queue keys, and other key names are unchanged", async () => {
  const node = await server();
  const [holder, waiter] = [lockerOn(node.url), lockerOn(node.url)];
  const keys = ["x", "{x}", "{x}:a", "b{x}"];
  const leases = await Promise.all(keys.map((key) => holder.acquire(key, { autoExtend: true })));
  const waiting = keys.map((key) => waiter.acquire(key, { waitMs: 60_000 }));
  const lines = async () => (await namesOn(node)).filter((name) => name.endsWith(":line")).length;
  await waitFor(async () => (await lines()) === keys.length, { what: "each has its line" });
  const plain = ["b{x}", "b{x}:fence", "b{x}:line", "x", "{x}:fence", "{x}:line"];
  const braced = ["{x}", "holdfast:key:{x}:fence", "holdfast:key:{x}:line"];
  const tagged = ["{x}:a", "{x}:a:fence", "{x}:a:line"];
  const ours = ["holdfast:node", "holdfast:node:{records}", "holdfast:waiting"];
  expect(await namesOn(node)).toEqual([...plain, ...braced, ...tagged, ...ours].sort());
  await Promise.all(leases.map((lease) => lease.release()));
  for (const lease of await Promise.all(waiting)) await lease.release();
});

test.each([
  ["Müller & Söhne / 7", "Müller & Söhne / 7"],
  ["x".repeat(128), "x".repeat(48)],
  [`${"y".repeat(47)}🔒z`, `${"y".repeat(47)}🔒`],
])("a queue entry and a channel name the owner %j", async (owner, place) => {
  const node = await server();
  await lockerOn(node.url).acquire("held");
  lockerOn(node.url, { owner })
    .acquire("held", { waitMs: Infinity })
    .catch(() => {});
  const line = async (): Promise<string[]> => (await node.cli("ZRANGE", "{held}:line", 0, -1)) as string[];
  await waitFor(async () => (await line()).length === 1, { what: "it is in line" });
  const [waiter = ""] = await line();
  expect(waiter.slice(0, waiter.lastIndexOf("#"))).toBe(place);
  // A label shows the tools an owner that the entry cuts short.
  const channels = [`holdfast:wake:${waiter}`];
  if (place !== owner) channels.push(`holdfast:wake:${JSON.stringify([0, waiter, owner, "held"])}`);
  const subscribed = async () => (await node.cli("PUBSUB", "CHANNELS")) as string[];
  await waitFor(async () => (await subscribed()).length >= channels.length, { what: "it has subscribed" });
  expect(new Set(await subscribed())).toEqual(new Set(channels));
});
