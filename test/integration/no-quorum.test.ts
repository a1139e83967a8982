/** A list of nodes that is no quorum is named as such, and one that only resolves wrongly for a while serves a new process. */
import { connect, createServer, type Socket } from "node:net";

import { expect, test } from "vitest";

import { ConfigError, createLocker, type QuorumOptions } from "../../src/index.ts";
import { freePort } from "../../lab/chaos/machine/ports.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { proxied } from "../../lab/chaos/network/proxy.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { runCli } from "../harness/cli.ts";
import { movingName } from "../harness/moving-name.ts";
import { skipFor, withoutLoopbackRange } from "../harness/system.ts";
import { collectWarnings } from "../harness/warnings.ts";

const cleanUp = afterEachTest();
const servers = serversFor(cleanUp);

const ADDRESSES = ["127.0.0.10", "127.0.0.11", "127.0.0.12"];

function relay(client: Socket, port: number): void {
  const server = connect(port, "127.0.0.1");
  for (const [from, to] of [
    [client, server],
    [server, client],
  ] as const)
    from
      .setNoDelay()
      .on("error", () => {})
      .on("close", () => to.destroy())
      .pipe(to);
}

/** Three servers on one port, like pods, and a locker for names that lead to them. */
async function pods() {
  skipFor(withoutLoopbackRange);
  const [cluster, port] = [await servers(3), await freePort()];
  for (const [index, node] of cluster.nodes.entries()) {
    const listener = createServer((client) => relay(client, node.port));
    await new Promise<void>((resolve) => listener.listen(port, ADDRESSES[index], resolve));
    cleanUp(() => void listener.close());
  }
  const warnings: string[] = [];
  const record = ({ code = "", message }: Error & { code?: string }) => {
    if (code === "HOLDFAST_SAME_SERVER") warnings.push(message);
  };
  process.on("warning", record);
  cleanUp(() => void process.off("warning", record));
  const open = (names: Record<string, () => readonly string[]>, options: Partial<QuorumOptions> = {}) => {
    const moving = Object.entries(names).map(([host, addresses]) => movingName(host, addresses));
    const nodes = Object.keys(names).map((host) => `redis://${host}:${port}`);
    const locker = createLocker({ mode: "quorum", nodes, ...options });
    cleanUp(() => locker.close().then(() => moving.toReversed().forEach((name) => name.forget())));
    return locker;
  };
  return { cluster, open, warnings };
}

async function declared(urls: readonly string[]): Promise<void> {
  await using operator = createLocker({ mode: "quorum", nodes: urls });
  await operator.init();
}

const SEVERAL = /several servers.*list each server/;

test.each(["single", "quorum"])(
  "%s: a name with the addresses of several servers is refused",
  async (mode) => {
    const { open } = await pods();
    const locker = open({ "locks.test": () => ADDRESSES }, { mode: mode as "quorum" });
    await expect(locker.acquire("k")).rejects.toThrow(SEVERAL);
  },
);

/** A load balancer that gives its nth connection to the port `pick(n)`. */
async function balancedAddress(pick: (connection: number) => number | undefined) {
  let connections = 0;
  const listener = createServer((client) => relay(client, pick(connections++) ?? 0));
  const port = await freePort();
  await new Promise<void>((resolve) => listener.listen(port, "127.0.0.1", resolve));
  cleanUp(() => void listener.close());
  return { url: `redis://127.0.0.1:${port}`, connections: () => connections };
}

async function balancer(pick: Parameters<typeof balancedAddress>[0]) {
  const { url, connections } = await balancedAddress(pick);
  const locker = createLocker({ mode: "single", nodes: [url], restartGuard: "trust" });
  cleanUp(() => locker.close({ withinMs: 0 }));
  return { locker, connections };
}

test.each([2, 3])(
  "an address that leads to %i servers in turn is refused until it leads to one",
  async (size) => {
    const { nodes } = await servers(size);
    let count = size;
    const { locker } = await balancer((n) => nodes[n % count]?.port);
    await expect(locker.acquire("k")).rejects.toThrow(SEVERAL);
    for (const node of nodes) expect(await node.cli("DBSIZE")).toBe(0);
    count = 1;
    await waitFor(() => locker.nodes()[0]?.state === "admitted", { what: "it recovers" });
    await locker.using("k", () => {});
  },
);

test.each([2, 3])("doctor finds an address that leads to %i servers in turn", async (size) => {
  const { nodes } = await servers(size);
  const { url } = await balancedAddress((n) => nodes[n % size]?.port);
  const { out } = await runCli(["doctor", "--nodes", url], { HOLDFAST_RESTART_GUARD: "trust" });
  expect(out).toContain("leads to several servers");
  expect(out).toContain("no lock can be taken now;");
});

test("an address that moves between the first two connections is used where it leads now", async () => {
  const { nodes } = await servers(2);
  const { locker } = await balancer((n) => nodes[Math.min(n, 1)]?.port);
  const { holder } = await locker.acquire("k");
  expect(await nodes[1]?.cli("GET", "k")).toBe(holder);
});

test("an address that gains a second server is refused after the next change of server", async () => {
  const { nodes } = await servers(2);
  let first = Infinity;
  const { locker, connections } = await balancer((n) => nodes[n < first ? 0 : (n - first + 1) % 2]?.port);
  await locker.using("k", () => {});
  expect(connections()).toBe(2);
  first = connections();
  await nodes[0]?.cli("CLIENT", "KILL", "TYPE", "normal");
  await waitFor(() => SEVERAL.test(locker.nodes()[0]?.detail ?? ""), { what: "it is refused" });
});

test("an address that also leads to a replica is not refused", async () => {
  const { nodes } = await servers(2);
  await nodes[1]?.cli("REPLICAOF", "127.0.0.1", nodes[0]?.port ?? 0);
  const { locker } = await balancer((n) => nodes[n % 3 === 1 ? 1 : 0]?.port);
  await locker.using("k", () => {});
});

test("a new process locks while two of its names resolve to one server, and uses all three afterwards", async () => {
  const { cluster, open, warnings } = await pods();
  await declared(cluster.urls);
  let second = 0;
  const at = (index: () => number) => () => ADDRESSES.slice(index(), index() + 1);
  const locker = open({ "a.test": at(() => 0), "b.test": at(() => second), "c.test": at(() => 2) });
  await waitFor(() => locker.nodes().some(({ detail }) => detail.includes("the same server")), {
    what: "both are read",
  });
  await locker.ready();
  await locker.using("k", () => {});
  expect(warnings).toEqual([expect.stringMatching(/the same server.*DNS record is stale/)]);
  second = 1;
  await waitFor(() => locker.nodes().every(({ state }) => state === "admitted"), { what: "all three vote" });
});

test("names that leave no quorum for longer than addressMoveMs are a configuration error", async () => {
  const { cluster, open } = await pods();
  await declared(cluster.urls);
  const first = () => ADDRESSES.slice(0, 1);
  const locker = open({ "a.test": first, "b.test": first, "c.test": first }, { addressMoveMs: 0 });
  await expect(locker.ready()).rejects.toThrow(ConfigError);
});

test("a primary with its replicas is no quorum, say the error and doctor", async () => {
  const {
    nodes: [primary, ...replicas],
    urls,
  } = await servers(3);
  for (const replica of replicas) await replica.cli("REPLICAOF", "127.0.0.1", primary?.port ?? 0);
  await using locker = createLocker({ mode: "quorum", nodes: urls });
  await expect(locker.acquire("k", { waitMs: 0 })).rejects.toThrow("one node, not a quorum");
  const { out } = await runCli(["doctor", "--json", "--nodes", urls.join()]);
  expect(out).toContain("one node, not a quorum");
});

test.each([
  [[0, 500, 520], "both", false],
  [[0, 500, 520], "up", false],
  [[0, 0, 520], "both", true],
] as const)(
  "at round trips of %j ms, delayed %s, doctor names the far servers and blames no other",
  async (trips, way, canLock) => {
    const cluster = await servers(3);
    await declared(cluster.urls);
    const proxies = await proxied(cluster);
    cleanUp(() => Promise.all(proxies.map((proxy) => proxy.close())));
    proxies.forEach((proxy, index) => proxy.delay((trips[index] ?? 0) / (way === "both" ? 2 : 1), way));
    const { out } = await runCli(["doctor", "--json", "--nodes", proxies.map(({ url }) => url).join()]);
    type Finding = Record<"node" | "verdict" | "detail", string>;
    const [report] = (JSON.parse(out) as { shards: { canLock: boolean; findings: Finding[] }[] }).shards;
    const faultsOf = ({ port }: { port: number }) =>
      report?.findings
        .filter(({ node, verdict }) => node.endsWith(`:${port}`) && verdict !== "good")
        .map(({ detail }) => detail);
    const named = [
      expect.stringMatching(/too far: a round trip takes \d+ ms.*set clockWindowMs to/) as string,
    ];
    expect([report?.canLock, ...proxies.map(faultsOf)]).toEqual([
      canLock,
      ...trips.map((ms) => (ms > 0 ? named : [])),
    ]);
  },
);

test("a process that is busy during every reading doesn't call its server too far", async () => {
  const [proxy] = await proxied(await servers(1));
  cleanUp(() => proxy?.close());
  const warnings = collectWarnings(cleanUp);
  // The proxy runs in this process, so each reading takes several turns of the event loop. One is more than the window allows.
  let turn: NodeJS.Immediate;
  const work = () => {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 50);
    turn = setImmediate(work);
  };
  work();
  cleanUp(() => clearImmediate(turn));
  const options = {
    mode: "single",
    nodes: [proxy?.url ?? ""],
    clockWindowMs: 20,
    connectTimeoutMs: 30_000,
  } as const;
  let readings = 0;
  const observer = ({ type }: { type: string }) => {
    if (type === "node-clock") readings++;
  };
  await using locker = createLocker({ ...options, observer });
  await waitFor(() => readings >= 5, { what: "the first readings are done" });
  expect(locker.nodes()[0]?.detail).not.toContain("too far");
  expect(warnings.map(({ code }) => code)).not.toContain("HOLDFAST_TOO_FAR");
});
