/** On broken servers, `doctor`, the page of `serve` and its metric agree with a real `acquire`, and quote the server's error. */
import { mkdir } from "node:fs/promises";
import { networkInterfaces } from "node:os";
import { join } from "node:path";

import { expect, test } from "vitest";

import { createLocker, loadConfig, QuorumUnreachableError } from "../../src/index.ts";
import { fillMemory } from "../../lab/chaos/servers/commands.ts";
import type { Cluster, ClusterOptions, ServerNode } from "../../lab/chaos/servers/cluster.ts";
import { freePort } from "../../lab/chaos/machine/ports.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { clockShimUnavailable } from "../../lab/chaos/servers/node-clock.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { runCli, startCli } from "../harness/cli.ts";
import { skipFor } from "../harness/system.ts";

const cleanUp = afterEachTest();
const startServers = serversFor(cleanUp);

interface Trouble {
  /** The first Redis version on which this fault can be made. */
  readonly since?: number;
  /** Default one. */
  readonly size?: number;
  readonly servers?: ClusterOptions;
  readonly env?: Readonly<Record<string, string>>;
  /** No client has run `init` or taken a lock on the servers. */
  readonly isNew?: boolean;
  /** The node list of the tools and the client; default all. */
  readonly names?: (cluster: Cluster) => readonly string[];
  readonly breaks?: (cluster: Cluster) => Promise<unknown>;
  /** Whether a lock can be acquired nevertheless. */
  readonly works?: true;
  /** The explanation expected on the page, in the findings of `doctor` and in the error. */
  readonly words?: RegExp;
}

const all =
  (breaks: (node: ServerNode) => Promise<unknown>) =>
  ({ nodes }: Cluster): Promise<unknown> =>
    Promise.all(nodes.map(breaks));

const set = (name: string, value: string | number) => all((node) => node.cli("CONFIG", "SET", name, value));

async function mayEvict(cluster: Cluster): Promise<void> {
  await set("maxmemory-policy", "allkeys-lru")(cluster);
  await set("maxmemory", "100mb")(cluster);
}

/** Redis cannot rename its snapshot onto a directory. */
async function failSnapshot(node: ServerNode): Promise<void> {
  const [, dir] = (await node.cli("CONFIG", "GET", "dir")) as [string, string];
  const [, name] = (await node.cli("CONFIG", "GET", "dbfilename")) as [string, string];
  await mkdir(join(dir, name));
  await node.cli("CONFIG", "SET", "save", "3600 1");
  await node.cli("BGSAVE");
  const hasFailed = async () => String(await node.cli("INFO", "persistence")).includes("bgsave_status:err");
  await waitFor(hasFailed, { what: "the snapshot has failed" });
}

const address = Object.values(networkInterfaces())
  .flat()
  .find((each) => each?.family === "IPv4" && !each.internal)?.address;

const trust = { HOLDFAST_RESTART_GUARD: "trust" };
const firstUse = { HOLDFAST_RESTART_GUARD: "first-use" };
const SILENCE = /no answer|no reply|does not answer|too few nodes answer/;
/** The long timeout leaves a busy machine time to read the reply to WAIT. */
const oneReplica = { HOLDFAST_WAIT_REPLICAS: "1", HOLDFAST_NODE_TIMEOUT_MS: "1500" };
const QUARANTINE = /quarantine/;

async function lockOn(nodes: readonly string[]): Promise<void> {
  const locker = createLocker({ mode: "quorum", nodes });
  cleanUp(() => locker.close({ withinMs: 0 }));
  await locker.acquire("other", { autoExtend: true });
}

const TROUBLES: Readonly<Record<string, Trouble>> = {
  "a healthy server": { works: true },
  "three healthy servers": { size: 3, works: true },
  "out of memory": { breaks: all(fillMemory), words: /OOM command not allowed/ },
  "a new server is out of memory": { isNew: true, breaks: all(fillMemory), words: /OOM command not allowed/ },
  "one of three servers is out of memory": {
    size: 3,
    breaks: ({ nodes: [node] }) => fillMemory(node as ServerNode),
    works: true,
  },
  "two of three servers are out of memory": {
    size: 3,
    breaks: ({ nodes }) => Promise.all(nodes.slice(1).map(fillMemory)),
    words: /OOM command not allowed/,
  },
  "a snapshot that failed": { breaks: all(failSnapshot), words: /MISCONF/ },
  "too few replicas for min-replicas-to-write": {
    since: 6.2,
    breaks: set("min-replicas-to-write", 1),
    words: /NOREPLICAS/,
  },
  "too few replicas for waitReplicas": {
    env: oneReplica,
    words: /0 of 1 replicas (have it|acknowledge writes)/,
  },
  "too few replicas for waitReplicas on a new server with restartGuard trust": {
    isNew: true,
    env: { ...oneReplica, ...trust },
    words: /0 of 1 replicas (have it|acknowledge writes)/,
  },
  "a missing ACL permission": {
    since: 6,
    breaks: all((node) => node.cli("ACL", "SETUSER", "default", "-set")),
    words: /NOPERM|can't run|ACL failure in script/,
  },
  "a missing ACL permission on a new server": {
    since: 6,
    isNew: true,
    breaks: all((node) => node.cli("ACL", "SETUSER", "default", "-evalsha", "-eval")),
    words: /NOPERM/,
  },
  "a server that became a replica": {
    breaks: all(async (node) => node.cli("REPLICAOF", "127.0.0.1", await freePort())),
    words: /READONLY|role slave/,
  },
  "a password that was just set": {
    breaks: all((node) =>
      node.connected(async (redis) => {
        await redis.config("SET", "requirepass", "sesame");
        await redis.auth("sesame");
        await redis.call("CLIENT", "KILL", "TYPE", "normal");
      }),
    ),
    words: /NOAUTH/,
  },
  "an eviction policy": { breaks: mayEvict, works: true },
  "an eviction policy with restartGuard trust": {
    env: trust,
    breaks: mayEvict,
    words: /maxmemory-policy is allkeys-lru|allkeys-lru with maxmemory/,
  },
  "a server that hangs": {
    breaks: all((node) => Promise.resolve(node.pause())),
    words: SILENCE,
  },
  "paused writes": {
    since: 6.2,
    breaks: all((node) => node.cli("CLIENT", "PAUSE", 60_000, "WRITE")),
    words: SILENCE,
  },
  "paused writes on a new server": {
    since: 6.2,
    isNew: true,
    breaks: all((node) => node.cli("CLIENT", "PAUSE", 600_000, "WRITE")),
    words: SILENCE,
  },
  "a script that never ends": {
    servers: { args: ["--lua-time-limit", "1"] },
    breaks: all(async (node) => {
      node.cli("EVAL", "while true do end", 0).catch(() => {});
      const isBusy = async () => String(await node.cli("PING").catch(String)).includes("BUSY");
      await waitFor(isBusy, { what: "the server is busy" });
    }),
    words: /BUSY/,
  },
  "no permission for SCAN": {
    since: 6,
    breaks: all((node) => node.cli("ACL", "SETUSER", "default", "-scan")),
    works: true,
  },
  "a new server with restartGuard trust": { isNew: true, env: trust, works: true },
  "a new server": { isNew: true, words: QUARANTINE },
  "new servers with restartGuard first-use": { isNew: true, size: 3, env: firstUse, works: true },
  "a restarted server with restartGuard trust": {
    env: trust,
    breaks: all((node) => node.restartEmpty()),
    works: true,
  },
  "a restarted server": {
    breaks: all((node) => node.restartEmpty()),
    words: QUARANTINE,
  },
  "two of three servers flushed": {
    size: 3,
    breaks: ({ nodes }) => Promise.all(nodes.slice(1).map((node) => node.cli("FLUSHALL"))),
    words: QUARANTINE,
  },
  "two of three servers flushed, with restartGuard first-use": {
    size: 3,
    env: firstUse,
    breaks: ({ nodes }) => Promise.all(nodes.slice(1).map((node) => node.cli("FLUSHALL"))),
    words: QUARANTINE,
  },
  "one wrong clock in three": {
    size: 3,
    servers: { clockShim: true },
    breaks: ({ nodes: [node] }) => Promise.resolve(node?.clock?.step(5_000)),
    works: true,
  },
  "two wrong clocks in three": {
    size: 3,
    servers: { clockShim: true },
    breaks: ({ nodes: [one, other] }) =>
      Promise.resolve([one?.clock?.step(5_000), other?.clock?.step(-5_000)]),
    words: /its clock is/,
  },
  "new servers whose clocks disagree": {
    isNew: true,
    size: 3,
    servers: { clockShim: true },
    env: firstUse,
    breaks: ({ nodes: [one, other] }) =>
      Promise.resolve([one?.clock?.step(5_000), other?.clock?.step(-5_000)]),
    words: /clock/,
  },
  "two of three servers are down": {
    size: 3,
    breaks: ({ nodes }) => Promise.all(nodes.slice(1).map((node) => node.kill())),
    words: /too few nodes answer|ECONNREFUSED/,
  },
  "a shorter node list than other clients use": {
    size: 5,
    names: ({ urls }) => urls.slice(0, 3),
    breaks: ({ urls }) => lockOn(urls),
    words: /other clients use .* may not overlap/,
  },
  "a longer node list than other clients use": {
    size: 5,
    breaks: ({ urls }) => lockOn(urls.slice(0, 3)),
    words: /other clients use .* may not overlap/,
  },
};

if (address !== undefined)
  Object.assign(TROUBLES, {
    "protected mode": {
      since: 7,
      isNew: true,
      servers: { args: ["--protected-mode", "yes", "--bind", "0.0.0.0"] },
      names: ({ nodes }: Cluster) => nodes.map(({ port }) => `redis://${address}:${port}`),
      words: /DENIED/,
    },
  });

interface Verdict {
  readonly level: string;
  readonly text: string;
}

test.for(Object.entries(TROUBLES))(
  "doctor, serve and a real acquire agree on whether locks work: %s",
  async ([, trouble], { skip }) => {
    const { size = 1, works = false, env: more = {}, words = /Locks work/ } = trouble;
    if (trouble.servers?.clockShim === true) skipFor(clockShimUnavailable());
    const cluster = await startServers(size, trouble.servers);
    const [, version] = /redis_version:(\d+\.\d)/.exec(String(await cluster.nodes[0]?.cli("INFO"))) ?? [];
    skip(Number(version) < (trouble.since ?? 0), `needs Redis ${trouble.since}`);
    const env = { HOLDFAST_NODES: (trouble.names?.(cluster) ?? cluster.urls).join(","), ...more };
    const options = loadConfig({ env: { HOLDFAST_MODE: size === 1 ? "single" : "quorum", ...env } });
    if (trouble.isNew !== true) {
      await using operator = createLocker({
        mode: size === 1 ? "single" : "quorum",
        nodes: cluster.urls,
      });
      await operator.init();
    }
    const page = startCli(cleanUp, ["serve", "--port", "0", "--every", "200ms"], env);
    await waitFor(() => page.out.includes("\n"), { what: "it listens" });
    const read = (path: string) => fetch(page.out.trim() + path, { headers: { accept: "application/json" } });
    await waitFor(async () => (await read("events")).status === 200, { what: "the first view" });
    await trouble.breaks?.(cluster);

    const { code, out } = await runCli(["doctor", "--json"], env);
    const [{ canLock, findings }] = (
      JSON.parse(out) as { shards: [{ canLock: boolean; findings: object[] }] }
    ).shards;
    let verdict: Verdict | undefined;
    let metrics = "";
    const quorum = new RegExp(`^holdfast_fleet_quorum ${Number(works)}$`, "m");
    // After a restart, the page may notice the short outage between the two reads, so both are awaited.
    const isSaid = async () => {
      ({ verdict } = (await (await read("events")).json()) as { verdict: Verdict });
      metrics = await (await read("metrics")).text();
      return (
        verdict.text.startsWith("Locks work") === works && words.test(verdict.text) && quorum.test(metrics)
      );
    };
    await waitFor(isSaid, { what: "the page says it", timeoutMs: 20_000 }).catch(() => {});
    await using locker = createLocker(options);
    const tried = await locker
      .attempt("k", { waitMs: 1 })
      .catch((error: unknown) => ({ outcome: "unknown", error }) as const);
    if (tried.outcome === "acquired") await tried.lease.release();
    if (tried.outcome === "unknown" && !works) {
      expect(tried.error).toBeInstanceOf(QuorumUnreachableError);
      expect(String(tried.error)).toMatch(words);
    }

    expect({ acquired: tried.outcome === "acquired", doctor: canLock, page: verdict?.text }).toEqual({
      acquired: works,
      doctor: works,
      page: expect.stringMatching(words),
    });
    expect(verdict?.text.startsWith("Locks work")).toBe(works);
    expect(metrics).toMatch(quorum);
    if (!works) expect(code).not.toBe(0);
    if (trouble.words !== undefined) expect(JSON.stringify(findings)).toMatch(words);
  },
);
