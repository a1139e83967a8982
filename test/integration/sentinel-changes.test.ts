/** Operations on real Sentinels cost no call. */
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";

import { Redis } from "ioredis";
import { expect, test } from "vitest";

import { createLocker, type Locker, type NodeInput } from "../../src/index.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { type ServerNode, startNode } from "../../lab/chaos/servers/cluster.ts";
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

function acquainted(set: readonly Sentinel[]): Promise<unknown> {
  const knowsOthers = async ({ admin, port: own }: Sentinel) => {
    const known = ((await admin.call("SENTINEL", "SENTINELS", "locks")) as string[][]).flat();
    return set.every(({ port }) => port === own || known.includes(String(port)));
  };
  return waitFor(async () => (await Promise.all(set.map(knowsOthers))).every(Boolean), {
    what: "the Sentinels know each other",
  });
}

async function threeSentinels(): Promise<{ primary: ServerNode; set: Sentinel[] }> {
  const primary = await server();
  const set = await Promise.all([1, 2, 3].map(() => sentinelOf(primary)));
  await acquainted(set);
  return { primary, set };
}

async function lockerOn(node: NodeInput): Promise<Locker> {
  const locker = createLocker({ mode: "single", restartGuard: "strict", waitMs: Infinity, nodes: [node] });
  cleanUp(() => locker.close({ withinMs: 0 }));
  await locker.init();
  return locker;
}

const behind = (set: readonly { port: number }[]) => ({
  name: "locks",
  sentinels: set.map(({ port }) => ({ host, port })),
});
const locks = (locker: Locker) => locker.using("k", () => "locked");

test.concurrent(
  "a running, an idle and a new locker lock after a rolling update, without a reset",
  async () => {
    const { primary, set } = await threeSentinels();
    const idle = await lockerOn({ ...behind(set), connectionName: "idle" });
    const running = await lockerOn(behind(set));
    for (let replaced = 0; replaced < 3; replaced++) {
      set.push(await sentinelOf(primary));
      await acquainted(set);
      await set.shift()?.stop();
      expect(await locks(running)).toBe("locked");
    }
    for (const locker of [idle, await lockerOn(behind(set))]) expect(await locks(locker)).toBe("locked");
  },
);

test.concurrent("names SENTINEL RESET if too few Sentinels are left, and locks again after it", async () => {
  const { set } = await threeSentinels();
  const [left, ...gone] = set as [Sentinel, ...Sentinel[]];
  const locker = await lockerOn(behind([left]));
  for (const sentinel of gone) await sentinel.stop();
  const fault = () => locker.using("k", { waitMs: 0 }, () => "").catch(String);
  await waitFor(async () => (await fault()).includes("run SENTINEL RESET locks"), { what: "the advice" });
  await left.admin.call("SENTINEL", "RESET", "locks");
  expect(await locks(locker)).toBe("locked");
});

test.concurrent(
  "a single try gets its lock after a NAT has dropped every idle connection without a reset",
  async () => {
    const { primary, set } = await threeSentinels();
    let generation = 0;
    const natMap: Record<string, { host: string; port: number }> = {};
    for (const { port } of [primary, ...set]) {
      const nat = createServer((client) => {
        const [born, far] = [generation, connect(port, host)];
        for (const [from, to] of [
          [client, far],
          [far, client],
        ] as const) {
          from.on("error", () => {}).on("data", (data) => born === generation && to.write(data));
          cleanUp(() => void from.destroy());
        }
      });
      cleanUp(() => void nat.close());
      await once(nat.listen(0, host), "listening");
      natMap[`${host}:${port}`] = { host, port: (nat.address() as AddressInfo).port };
    }
    const node = { name: "locks", sentinels: Object.values(natMap).slice(1), natMap };
    const locker = createLocker({ mode: "single", nodes: [node], ttlMs: 60_000, nodeTimeoutMs: 4_000 });
    cleanUp(() => locker.close({ withinMs: 0 }));
    await locker.init();
    await locker.using("k", { waitMs: Infinity }, () => {});
    const isIdle = async () =>
      /name=holdfast\S* .*idle=[2-9]/.test(String(await primary.cli("CLIENT", "LIST")));
    await waitFor(isIdle, { what: "the connection is idle" });
    generation++;
    expect(await locker.tryAcquire("k")).toBeDefined();
  },
);
