/** A list of nodes that is no quorum is named as such, and one that only resolves wrongly for a while serves a new process. */
import { connect, createServer } from "node:net";

import { expect, test } from "vitest";

import { ConfigError, createLocker, Locker, type QuorumOptions } from "../../src/index.ts";
import { freePort } from "../../lab/chaos/machine/ports.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { proxied } from "../../lab/chaos/network/proxy.ts";
import { machine } from "../../src/locker/environment.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { runCli } from "../harness/cli.ts";
import { movingName } from "../harness/moving-name.ts";
import { skipFor, withoutLoopbackRange } from "../harness/system.ts";

const cleanUp = afterEachTest();
const servers = serversFor(cleanUp);

const ADDRESSES = ["127.0.0.10", "127.0.0.11", "127.0.0.12"];

/** Three servers on one port, like pods, and a locker for names that lead to them. */
async function pods() {
  skipFor(withoutLoopbackRange);
  const [cluster, port] = [await servers(3), await freePort()];
  for (const [index, node] of cluster.nodes.entries()) {
    const listener = createServer((client) => {
      const server = connect(node.port, "127.0.0.1");
      for (const [from, to] of [
        [client, server],
        [server, client],
      ] as const)
        from
          .setNoDelay()
          .on("error", () => {})
          .on("close", () => to.destroy())
          .pipe(to);
    });
    await new Promise<void>((resolve) => listener.listen(port, ADDRESSES[index], resolve));
    cleanUp(() => void listener.close());
  }
  const warnings: string[] = [];
  const record = ({ code = "", message }: Error & { code?: string }) => {
    if (/NO_QUORUM|SAME_SERVER/.test(code)) warnings.push(message);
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

test("one name that leads to several servers is named, in a warning and in the error", async () => {
  const { open, warnings } = await pods();
  // A dial looks the name up twice, and a probe and the next connection should reach different servers.
  let lookups = 0;
  const rotated = () => {
    const first = lookups++ % 3;
    return [...ADDRESSES.slice(first), ...ADDRESSES.slice(0, first)];
  };
  const locker = open({ "locks.test": rotated }, { ttlMs: 60_000 });
  await waitFor(() => locker.nodes()[0]?.detail.includes("several servers") === true, {
    what: "the turns are noticed",
  });
  const saidOf = () => locker.acquire("k", { waitMs: 300 }).then(String, ({ message }: Error) => message);
  // Calls speed the turns up, so most of these end between two connections.
  for (let call = 1; call <= 10; call++) {
    const message = await saidOf();
    expect(message).toMatch(/several servers.*list each server/);
    expect(message).not.toContain("return by themselves");
  }
  expect(warnings).toEqual([expect.stringMatching(/several addresses.*list each server/)]);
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
  const warnings: string[] = [];
  const warn = (code: string) => void warnings.push(code);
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
  const observer = ({ type }: { type: string }) => void (type === "node-clock" && readings++);
  await using locker = new Locker({ ...options, observer }, { ...machine, warn });
  await waitFor(() => readings >= 5, { what: "the first readings are done" });
  expect(locker.nodes()[0]?.detail).not.toContain("too far");
  expect(warnings).not.toContain("HOLDFAST_TOO_FAR");
});
