/** Usual mistakes on real servers: `init` beside running clients, and differing ttls. */
import { expect, test } from "vitest";

import { createLocker, type Locker } from "../../src/index.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import type { ServerNode } from "../../lab/chaos/servers/server-node.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { runCli } from "../harness/cli.ts";
import { initialize, statesSeenAnew, untilOnAllNodes } from "../harness/fleet.ts";
import { deleteKeysWith, untilAtRest } from "../harness/server-facts.ts";
import { skipFor } from "../harness/system.ts";
import { clockShimUnavailable } from "../../lab/chaos/servers/node-clock.ts";
import { startCluster } from "../../lab/chaos/servers/cluster.ts";
import { startRedisCluster } from "../../lab/chaos/servers/redis-cluster.ts";

const cleanUp = afterEachTest();

async function fleetOf(mode: "single" | "quorum" | "cluster", size: number, clockShim = false) {
  const servers = await (mode === "cluster"
    ? startRedisCluster({ masters: size, clockShim })
    : startCluster(size, { clockShim }));
  cleanUp(() => servers.stop());
  const open = (ttlMs = 600_000): Locker => {
    const locker = createLocker({
      mode: mode as "quorum",
      nodes: servers.urls,
      restartGuard: "strict",
      ttlMs,
      quarantineTtlMs: ttlMs,
      nodeTimeoutMs: ttlMs / 2,
    });
    cleanUp(() => locker.close({ withinMs: 0 }));
    return locker;
  };
  const nodes = servers.nodes.slice(0, size) as [ServerNode, ...ServerNode[]];
  /** No quarantine ends by itself during a test. */
  const areDeclared = async () =>
    (
      await statesSeenAnew({
        mode: mode as "quorum",
        nodes: servers.urls,
        ttlMs: 600_000,
        quarantineTtlMs: 600_000,
        nodeTimeoutMs: 60_000,
      })
    ).map((state) => state === "admitted");
  return { servers, nodes, open, areDeclared, flags: ["--mode", mode, "--nodes", servers.urls.join(",")] };
}

/** Resolves once the holder has found that the first server has restarted, and has told it so. */
async function untilNoticed(holder: Locker, first: ServerNode): Promise<void> {
  await waitFor(() => holder.nodes()[0]?.state === "quarantined", { what: "the holder has noticed" });
  await untilAtRest(first);
}

test.each([
  ["quorum", 3],
  ["single", 1],
] as const)(
  "%s: init leaves the quarantine that protects a holder, unless it is forced (C13)",
  async (mode, size) => {
    const { nodes, open, areDeclared, flags } = await fleetOf(mode, size);
    const holder = open();
    await initialize(holder);
    await holder.acquire("job");
    expect(await runCli(["init", "--yes", ...flags])).toMatchObject({ code: 0, err: "" });
    await Promise.all(nodes.map((node) => node.restartEmpty()));
    await untilNoticed(holder, nodes[0]);

    const starting = open();
    await starting.init();
    await starting.init({ resetFences: true });
    const { code, err } = await runCli(["init", "--yes", "--these-are-all", ...flags]);
    expect([code, err]).toEqual([0, expect.stringContaining("init has ended no quarantine")]);
    expect((await runCli(["init", "--dry-run", ...flags])).out).toContain("init would end no quarantine");
    expect(await areDeclared()).not.toContain(true);
    expect(await starting.tryAcquire("job", { waitMs: 1 }).catch(String)).not.toContain("init");

    await runCli(["init", "--yes", "--force", ...flags]);
    expect((await areDeclared())[0]).toBe(true);
  },
);

test("a start script goes on beside a quarantine that init leaves, and init says what it didn't do", async () => {
  const { nodes, open, areDeclared, flags } = await fleetOf("quorum", 3);
  const init = (...more: string[]) => runCli(["init", "--yes", ...more, ...flags]);
  const holder = open();
  await initialize(holder);
  await holder.acquire("job");
  const undeclared = { code: 0, out: expect.stringContaining("init has declared no node new, since") };
  expect(await init()).toMatchObject(undeclared);
  expect((await init("--dry-run")).out).not.toContain("declare it new");
  expect((await init("--dry-run", "--reset-fences")).out).toContain("declare it new");

  await nodes[0].restartEmpty();
  await untilNoticed(holder, nodes[0]);
  expect(await init()).toMatchObject(undeclared);
  expect(JSON.parse((await init("--json")).out)).toMatchObject({
    nodes: [{ state: "quarantined" }, { state: "admitted" }, { state: "admitted" }],
    declined: expect.stringContaining("was using locks"),
  });
  expect(await open().using("other", () => "started")).toBe("started");
  expect(await init("--reset-fences")).toMatchObject({
    code: 1,
    err: expect.stringContaining("reset no fence"),
  });

  await nodes[1]?.kill();
  expect((await init()).code).toBe(1);
  await nodes[2]?.kill();
  expect((await init()).code).toBe(69);
  expect((await areDeclared())[0]).toBe(false);
});

test.each(["quorum", "cluster"] as const)(
  "%s: a lock on another server stops init, also once it has expired (C13)",
  async (mode) => {
    skipFor(clockShimUnavailable());
    const { servers, nodes, open, flags } = await fleetOf(mode, 3, true);
    const holder = open();
    await initialize(holder);
    await (await holder.acquire("job")).detach();
    if (mode === "quorum") await untilOnAllNodes(servers, "job");
    await holder.close();
    const keys = await Promise.all(nodes.map((node) => node.cli("KEYS", "job")));
    const keeper = nodes.find((_, index) => String(keys[index]) === "job");
    // A flush would itself be a sign.
    for (const node of nodes.filter((each) => each !== keeper))
      await node.connected(async (redis) =>
        Promise.all((await redis.keys("*")).map((key) => redis.del(key))),
      );

    // Its quarantine outlasts the lock.
    const operator = open(3_600_000);
    expect((await operator.init()).filter(({ state }) => state === "admitted").length).toBeLessThan(2);
    expect(await runCli(["init", "--yes", ...flags], { HOLDFAST_RESTART_GUARD: "strict" })).toMatchObject({
      code: 0,
      out: expect.stringContaining("declared no node"),
    });
    await operator.close();
    for (const { clock } of servers.nodes) clock?.step(700_000);
    const later = open(3_600_000);
    expect((await later.init()).filter(({ state }) => state === "admitted").length).toBeLessThan(2);
  },
);

test.each([
  [[], true],
  [["doctor"], false],
])(
  "doctor's test lock is no sign of use, and hides none: after it and locks of %j, init declares: %s (C13)",
  async (owners, declares) => {
    const { servers, nodes, open, areDeclared, flags } = await fleetOf("quorum", 3);
    const operator = open();
    await initialize(operator);
    await operator.close();
    for (const owner of owners) {
      await using locker = open();
      await locker.using("job", { owner }, () => untilOnAllNodes(servers, "job"));
    }
    expect((await runCli(["doctor", "--ttl", "10m", ...flags])).out).toContain("granted and released a lock");
    await nodes[0].restartEmpty();
    expect((await runCli(["init", "--yes", ...flags])).code).toBe(0);
    expect((await areDeclared())[0]).toBe(declares);
  },
);

test("a client waits for the quarantine that a later client has recorded (C9)", async () => {
  const { nodes, open } = await fleetOf("quorum", 3);
  for (const ttlMs of [600_000, 3_600_000]) {
    const earlier = open(ttlMs);
    await waitFor(() => earlier.nodes().every(({ quarantine }) => quarantine), {
      what: "all are quarantined",
    });
    await Promise.all(nodes.map(untilAtRest));
  }
  const short = open(600_000);
  await waitFor(() => short.nodes().every(({ quarantine }) => quarantine), { what: "all are quarantined" });
  for (const { quarantine } of short.nodes()) expect(quarantine?.remainingMs).toBeGreaterThan(3_000_000);
});

test("init leaves the quarantine of a promoted replica, which may lack the locks (C13)", async () => {
  const [old, next] = [await fleetOf("single", 1), await fleetOf("single", 1)];
  const [replica] = next.nodes;
  await old.nodes[0].cli("CONFIG", "SET", "repl-diskless-sync-delay", "0");
  const holder = old.open();
  await initialize(holder);
  await holder.acquire("job");
  await replica.cli("REPLICAOF", "127.0.0.1", new URL(old.servers.urls[0] ?? "").port);
  await waitFor(async () => String(await replica.cli("INFO")).includes("master_link_status:up"), {
    what: "it has synced",
  });
  await replica.cli("REPLICAOF", "NO", "ONE");
  await deleteKeysWith(replica, "job");
  expect((await runCli(["init", "--yes", ...next.flags])).err).toContain("has replaced a primary");
  expect(await next.open().init()).not.toMatchObject([{ state: "admitted" }]);
});

test.each([
  ["a restart from an older disk", (node: ServerNode) => node.restart()],
  [
    "an eviction of all keys",
    async (node: ServerNode) => {
      await node.cli("CONFIG", "SET", "maxmemory-policy", "allkeys-lru");
      await node.cli("CONFIG", "SET", "maxmemory", "1");
      await waitFor(async () => (await node.cli("DBSIZE")) === 0, { what: "all keys are evicted" });
      await node.cli("CONFIG", "SET", "maxmemory", "0");
    },
  ],
])("init leaves the quarantine after %s, although the holder is silent (C13)", async (_, loseLock) => {
  const { nodes, open } = await fleetOf("single", 1);
  const holder = open();
  await initialize(holder);
  await holder.using("earlier", () => {});
  await deleteKeysWith(nodes[0], "earlier");
  await nodes[0].cli("SAVE");
  await (await holder.acquire("job")).detach();
  await holder.close();
  await loseLock(nodes[0]);
  expect(await nodes[0].cli("EXISTS", "job")).toBe(0);
  expect(await open().init()).toMatchObject([{ state: "quarantined" }]);
});

test("doctor names the pause that a client's long quarantineTtlMs costs", async () => {
  const { open, flags } = await fleetOf("quorum", 3);
  const locker = open(30_000);
  await initialize(locker);
  await locker.using("job", () => {});
  const { out } = await runCli(["doctor", ...flags]);
  expect(out.replaceAll(/\s+/g, " ")).toContain(
    "quarantineTtlMs 30000, so a restarted server stays in quarantine for 30.0 s",
  );
});
