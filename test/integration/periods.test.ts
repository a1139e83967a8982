/** A finished job whose process has ended stays done through a failover. */
import { expect, test } from "vitest";

import type { ServerNode } from "../../lab/chaos/servers/server-node.ts";
import { createLocker } from "../../src/index.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { follow, startPassiveSentinel } from "../harness/replicas.ts";
import { untilOnAllNodes } from "../harness/fleet.ts";

const cleanUp = afterEachTest();

test("behind Sentinel, the new primary has a daily job's lock, and its usual quarantine", async () => {
  const [primary, replica] = (await serversFor(cleanUp)(2)).nodes as [ServerNode, ServerNode];
  await follow(replica, primary);
  const sentinel = await startPassiveSentinel(primary, replica);
  cleanUp(() => sentinel.stop());
  const options = { mode: "single", nodes: [`redis+sentinel://127.0.0.1:${sentinel.port}/locks`] } as const;
  await using first = createLocker(options);
  await first.init({ force: true });
  expect((await first.oncePer("day", "report", () => {})).ran).toBe(true);
  await first.close();
  await primary.cli("SET", "last write", "");
  await untilOnAllNodes({ nodes: [replica] }, "last write");

  await sentinel.failOver();
  await using second = createLocker(options);
  expect((await second.oncePer("day", "other", () => {})).ran).toBe(true);
  expect(await replica.cli("EXISTS", "other")).toBe(1);
  expect(await second.oncePer("day", "report", () => {})).toEqual({ ran: false });
});
