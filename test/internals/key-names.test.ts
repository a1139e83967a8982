/** The names of the keys on a server. */
import { expect, test } from "vitest";

import type { ServerNode } from "../../lab/chaos/servers/server-node.ts";
import { createLocker, type Locker, type QuorumOptions, type SingleOptions } from "../../src/index.ts";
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

function lockerOn(node: Node, more: Partial<SingleOptions> = {}): Locker {
  const locker = createLocker({ mode: "single", nodes: [node], ...PATIENT, ...more });
  cleanUp(() => locker.close({ withinMs: 0 }));
  return locker;
}

test("a client's keyPrefix applies to the plain keys, but not to the table", async () => {
  const node = await server();
  await lockerOn({ host: "127.0.0.1", port: node.port, keyPrefix: "app:" }).acquire(["orders", "{orders}"]);
  expect(new Set((await node.cli("KEYS", "*")) as string[])).toEqual(
    new Set(["app:orders", "app:{orders}", "holdfast:key:table"]),
  );
});
