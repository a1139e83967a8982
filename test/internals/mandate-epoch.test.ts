/** The Sentinel epoch in a server's record of its mandate (P2, P5). */
import { Redis } from "ioredis";
import { expect, test } from "vitest";

import { createLocker, type Locker, type NodeInput } from "../../src/index.ts";
import { type ServerNode, startNode } from "../../lab/chaos/servers/cluster.ts";
import { mandateKey, mandateText, parseMandate } from "../../src/redis/mandate/record.ts";
import { startSentinel } from "../harness/sentinel.ts";
import { afterAllTests } from "../harness/concurrent.ts";

const host = "127.0.0.1";
const cleanUp = afterAllTests();

async function server(): Promise<ServerNode> {
  const node = await startNode({});
  cleanUp(() => node.dispose());
  return node;
}

async function sentinelOf(primary: ServerNode) {
  const sentinel = await startSentinel("locks", primary, 60_000);
  const admin = new Redis(sentinel.port, host, { enableReadyCheck: false }).on("error", () => {});
  const stop = () => (admin.disconnect(), sentinel.stop());
  cleanUp(stop);
  return { port: sentinel.port, admin, stop };
}

type Sentinel = Awaited<ReturnType<typeof sentinelOf>>;

async function lockerOn(node: NodeInput): Promise<Locker> {
  const locker = createLocker({ mode: "single", restartGuard: "strict", waitMs: Infinity, nodes: [node] });
  cleanUp(() => locker.close({ withinMs: 0 }));
  await locker.init();
  return locker;
}

const behind = (set: readonly Sentinel[]) => ({
  name: "locks",
  sentinels: set.map(({ port }) => ({ host, port })),
});
const locks = (locker: Locker) => locker.using("k", () => "locked");

test.concurrent(
  "a process that reaches only a new Sentinel keeps the record's epoch until that Sentinel is 3 s old",
  async () => {
    const primary = await server();
    const former = await sentinelOf(primary);
    await (await lockerOn(behind([former]))).close();
    await former.stop();
    const [key = ""] = (await primary.cli("KEYS", mandateKey("*"))) as string[];
    const stored = async () => parseMandate(await primary.cli("GET", key))!;
    await primary.cli("SET", key, mandateText({ ...(await stored()), epoch: 2 }));

    const startedUs = Date.now() * 1_000;
    const nodes = [behind([await sentinelOf(primary)])];
    const locker = createLocker({ mode: "single", restartGuard: "strict", waitMs: Infinity, nodes });
    cleanUp(() => locker.close({ withinMs: 0 }));
    expect(await locks(locker)).toBe("locked");
    const { epoch, sinceUs } = await stored();
    expect(epoch).toBe(0);
    expect(sinceUs - startedUs).toBeGreaterThanOrEqual(3_000_000);
  },
);
