/** Where a primary can be replaced, every command says what a real locker with the same options finds. */
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";

import { describe, expect, test } from "vitest";

import { freePort } from "../../lab/chaos/machine/ports.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { startProxy } from "../../lab/chaos/network/proxy.ts";
import type { ServerNode } from "../../lab/chaos/servers/cluster.ts";
import { startRedisCluster } from "../../lab/chaos/servers/redis-cluster.ts";
import { createLocker, loadConfig, type Locker } from "../../src/index.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { runCli, startCli } from "../harness/cli.ts";
import type { Finding } from "../harness/findings.ts";
import { replicates } from "../harness/sentinel.ts";

const cleanUp = afterEachTest();
const startServers = serversFor(cleanUp);

type Env = Readonly<Record<string, string>>;

/** The quarantine outlasts any test, and a busy machine makes no server look silent. */
const STRICT = {
  HOLDFAST_MODE: "single",
  HOLDFAST_TTL_MS: "600000",
  HOLDFAST_QUARANTINE_TTL_MS: "600000",
  HOLDFAST_NODE_TIMEOUT_MS: "5000",
  HOLDFAST_CONNECT_TIMEOUT_MS: "5000",
};
const TRUST = { ...STRICT, HOLDFAST_RESTART_GUARD: "trust" };

async function startServer(): Promise<ServerNode> {
  return (await startServers(1, { args: ["--repl-diskless-sync-delay", "0"] })).nodes[0] as ServerNode;
}

/** Sentinels that name `primary` as if after that many failovers, and start none by themselves. */
async function startSentinels(
  count: number,
  { port }: ServerNode,
  epoch = 0,
): Promise<readonly ServerNode[]> {
  const config = [
    `sentinel monitor locks 127.0.0.1 ${port} 9`,
    `sentinel config-epoch locks ${epoch}`,
    `sentinel current-epoch ${epoch}`,
  ];
  return (await startServers(count, { config, args: ["--sentinel"] })).nodes;
}

function urlOf(sentinels: readonly ServerNode[]): string {
  return `redis+sentinel://${sentinels.map(({ port }) => `127.0.0.1:${port}`).join()}/locks`;
}

function lockerFor(env: Env): Locker {
  const locker = createLocker(loadConfig({ env }));
  cleanUp(() => locker.close({ withinMs: 0 }));
  return locker;
}

async function declare(env: Env): Promise<void> {
  await using operator = lockerFor(env);
  await operator.init();
}

async function addReplica(primary: ServerNode): Promise<ServerNode> {
  const replica = await startServer();
  await replica.cli("REPLICAOF", "127.0.0.1", primary.port);
  await waitFor(() => replicates(replica, "master_link_status:up"), { what: "the replica has the data" });
  return replica;
}

/** A primary that was in use, and its promoted replica. The old one stays a primary, and one Sentinel of three still names it. */
async function failedOver() {
  const old = await startServer();
  const stale = await startSentinels(1, old);
  await declare({ ...STRICT, HOLDFAST_NODES: urlOf(stale) });
  const promoted = await addReplica(old);
  await promoted.cli("REPLICAOF", "NO", "ONE");
  return { old, promoted, nodes: urlOf([...stale, ...(await startSentinels(2, promoted, 5))]) };
}

async function doctor(env: Env) {
  const { code, out } = await runCli(["doctor", "--json"], env);
  const { shards } = JSON.parse(out) as { shards: { canLock: boolean; findings: Finding[] }[] };
  const findings = shards.flatMap((shard) => shard.findings);
  const text = findings
    .map((each) => `${each.verdict} ${each.check} ${each.detail}; ${each.advice}`)
    .join("\n");
  return { code, canLock: shards.every(({ canLock }) => canLock), text };
}

async function serve(env: Env) {
  const page = startCli(cleanUp, ["serve", "--port", "0", "--every", "200ms"], env);
  await waitFor(() => page.out.includes("\n"), { what: "it listens" });
  return async (what: string, isShown: (view: PageView) => boolean): Promise<void> => {
    const look = async () => {
      const reply = await fetch(`${page.out.trim()}events`, { headers: { accept: "application/json" } });
      return reply.status === 200 && isShown((await reply.json()) as PageView);
    };
    await waitFor(look, { what, timeoutMs: 60_000 });
  };
}

interface PageView {
  readonly verdict: { readonly canLock: boolean; readonly text: string };
  readonly nodes: readonly { readonly node: string; readonly state: string }[];
  readonly locks: readonly { readonly key: string }[];
}

async function behindSentinels(
  env: Env,
  breaks: (sentinels: readonly ServerNode[]) => Promise<unknown>,
): Promise<Env> {
  const sentinels = await startSentinels(3, await startServer());
  await declare({ ...STRICT, HOLDFAST_NODES: urlOf(sentinels) });
  await breaks(sentinels);
  return { ...env, HOLDFAST_NODES: urlOf(sentinels) };
}

const kill = (count: number) => (all: readonly ServerNode[]) =>
  Promise.all(all.slice(0, count).map((each) => each.kill()));
const restrict =
  (count: number, ...rules: string[]) =>
  (all: readonly ServerNode[]) =>
    Promise.all(all.slice(0, count).map((each) => each.cli("ACL", "SETUSER", "default", ...rules)));

async function declaredServer(env: Env, changes: (server: ServerNode) => Promise<unknown>): Promise<Env> {
  const server = await startServer();
  await declare({ ...env, HOLDFAST_NODES: server.url });
  await changes(server);
  return { ...env, HOLDFAST_NODES: server.url };
}

async function watch(primary: ServerNode): Promise<void> {
  await addReplica(primary);
  await startSentinels(1, primary);
  await waitFor(async () => String(await primary.cli("PUBSUB", "CHANNELS")).includes("__sentinel__"), {
    what: "the Sentinel has subscribed",
  });
}

const SCENES: readonly (readonly [name: string, works: boolean, words: RegExp, setUp: () => Promise<Env>])[] =
  [
    [
      "three healthy Sentinels",
      true,
      /good sentinels 3 of 3 Sentinels reached/,
      () => behindSentinels(STRICT, kill(0)),
    ],
    [
      "one dead Sentinel",
      true,
      /warning sentinel \S+ connect ECONNREFUSED/,
      () => behindSentinels(STRICT, kill(1)),
    ],
    [
      "two dead Sentinels under strict",
      false,
      /bad sentinels 1 of 3/,
      () => behindSentinels(STRICT, kill(2)),
    ],
    [
      "two dead Sentinels under trust",
      true,
      /warning sentinels 1 of 3/,
      () => behindSentinels(TRUST, kill(2)),
    ],
    [
      "two Sentinels with a password",
      false,
      /NOAUTH.*sentinelPassword/,
      () => behindSentinels(STRICT, restrict(2, ">sesame")),
    ],
    [
      "Sentinels that deny SENTINEL MYID and INFO",
      false,
      /bad sentinels/,
      () => behindSentinels(STRICT, restrict(3, "-@all", "+sentinel|get-master-addr-by-name")),
    ],
    [
      "a stale Sentinel under trust",
      true,
      /warning sentinel \S+ names \S+ at epoch 0, which is not the primary/,
      async () => ({ ...TRUST, HOLDFAST_NODES: (await failedOver()).nodes }),
    ],
    [
      "a failover under strict",
      false,
      /failover/,
      async () => ({ ...STRICT, HOLDFAST_NODES: (await failedOver()).nodes }),
    ],
    [
      "a failover under first-use",
      false,
      /failover/,
      async () => ({
        ...STRICT,
        HOLDFAST_RESTART_GUARD: "first-use",
        HOLDFAST_NODES: (await failedOver()).nodes,
      }),
    ],
    [
      "a primary that got its first replica after init",
      true,
      /good lock granted/,
      () => declaredServer(STRICT, addReplica),
    ],
    [
      "the address of a primary that Sentinels watch",
      false,
      /bad lock Sentinels watch it/,
      () => declaredServer(STRICT, watch),
    ],
    [
      "that address with addressMoveMs",
      true,
      /^(?![^]*Sentinels watch)/,
      () => declaredServer({ ...STRICT, HOLDFAST_ADDRESS_MOVE_MS: "1000" }, watch),
    ],
    [
      "a proxy before a primary that Sentinels watch",
      true,
      /warning sentinels Sentinels watch this server/,
      async () => {
        const server = await startServer();
        const proxy = await startProxy(server.port);
        cleanUp(() => proxy.close());
        const env = { ...STRICT, HOLDFAST_NODES: proxy.url };
        await declare(env);
        await watch(server);
        return env;
      },
    ],
    [
      "a demoted primary",
      false,
      /bad role slave/,
      () =>
        declaredServer(STRICT, async (server) =>
          server.cli("REPLICAOF", "127.0.0.1", (await startServer()).port),
        ),
    ],
  ];

test.for(SCENES)("doctor, serve and a first call agree: %s", async ([, works, words, setUp], { skip }) => {
  const [, version] = /redis_version:(\d+)/.exec(String(await (await startServer()).cli("INFO"))) ?? [];
  skip(Number(version) < 7, "needs the ACLs of Redis 7");
  const env = await setUp();
  const [found, shows] = await Promise.all([doctor(env), serve(env)]);
  await shows(
    "the verdict",
    ({ verdict, nodes }) => verdict.canLock === works && nodes[0]?.state !== "connecting",
  );
  const { outcome } = await lockerFor(env).attempt("k", { waitMs: 1 });
  expect({ acquired: outcome === "acquired", canLock: found.canLock, passes: found.code === 0 }).toEqual({
    acquired: works,
    canLock: works,
    passes: works,
  });
  expect(found.text).toMatch(words);
});

test("list and init --dry-run see a lock on the new primary, although the first Sentinel names the old one", async () => {
  const env = { ...TRUST, HOLDFAST_NODES: (await failedOver()).nodes };
  await lockerFor(env).acquire("job");
  const [list, dryRun] = await Promise.all([runCli(["list"], env), runCli(["init", "--dry-run"], env)]);
  expect(list).toMatchObject({ code: 0, out: expect.stringContaining("1 lock on 1 node") });
  expect(dryRun).toMatchObject({ code: 1, out: expect.stringContaining("This lock is on the nodes") });
});

test("init --dry-run and inspect say so if too few Sentinels confirm the primary that they have read", async () => {
  const env = await behindSentinels(STRICT, kill(2));
  const out = expect.stringContaining("no mandate") as string;
  expect(await runCli(["init", "--dry-run"], env)).toMatchObject({ code: 1, out });
  expect(await runCli(["inspect", "k"], env)).toMatchObject({ code: 0, out });
});

test("doctor says through which failovers the TTL carries a lease, and names the least TTL for each", async () => {
  const setDownAfter = (all: readonly ServerNode[]) =>
    Promise.all(all.map((each) => each.cli("SENTINEL", "SET", "locks", "down-after-milliseconds", 20_000)));
  const env = await behindSentinels({ ...STRICT, HOLDFAST_NODE_TIMEOUT_MS: "900" }, setDownAfter);
  const said = async (ttlMs: number) =>
    /^\w+ ttl .*/m.exec((await doctor({ ...env, HOLDFAST_TTL_MS: String(ttlMs) })).text)?.[0] ?? "";
  const short = await said(3_000);
  expect(short).toMatch(/^warning .* may not carry .* \(down-after-milliseconds 20000\)/);
  const [planned = 0, crash = 0] = [...short.matchAll(/(\d+) for a/g)].map(([, ms]) => Number(ms));
  expect(await Promise.all([planned, crash - 1_000, crash].map(said))).toEqual([
    expect.stringMatching(/^warning .* through a planned failover, but may not through a crash/),
    expect.stringMatching(/^warning .* but may not through a crash/),
    expect.stringMatching(/^good .* through a planned failover and a crash/),
  ]);
  const { text } = await doctor({ ...env, HOLDFAST_QUARANTINE_TTL_MS: String(planned) });
  expect(text).toContain(
    `warning ttl quarantineTtlMs ${planned} carries a lease through a planned failover, but`,
  );
});

describe("during the quarantine after a failover", () => {
  async function quarantined() {
    const { promoted, nodes } = await failedOver();
    const env = { ...STRICT, HOLDFAST_NODES: nodes };
    const client = lockerFor(env);
    await waitFor(() => client.nodes()[0]?.state === "quarantined", {
      what: "a client has begun the quarantine",
    });
    return {
      env,
      client,
      news: new RegExp(`failover.*127.0.0.1:${promoted.port}.*locks return in \\d`, "s"),
    };
  }

  test("doctor, serve and init --dry-run name the new primary and the end, and none suggests init", async () => {
    const { env, news } = await quarantined();
    const withoutOptions = { HOLDFAST_NODES: env.HOLDFAST_NODES };
    const [found, shows, ...dryRuns] = await Promise.all([
      doctor(env),
      serve(env),
      runCli(["init", "--dry-run"], env),
      runCli(["init", "--dry-run"], withoutOptions),
    ]);
    expect(found.text).toMatch(news);
    expect(found.text).not.toContain("init");
    await shows("the failover", ({ verdict }) => news.test(verdict.text));
    for (const { code, out } of dryRuns) {
      expect([code, out]).toEqual([1, expect.stringMatching(news)]);
      expect(out).toContain("Do not run init");
    }
  });

  test("run, list and inspect name the failover, and don't suggest init", async () => {
    const { env } = await quarantined();
    const { code, err } = await runCli(["run", "--key", "k", "--wait", "1s", "--", "true"], env);
    expect([code, err]).toEqual([69, expect.stringContaining("failover")]);
    expect(err).not.toContain("init");
    for (const ended of await Promise.all([runCli(["list"], env), runCli(["inspect", "k"], env)])) {
      expect([ended.code, ended.out + ended.err]).toEqual([0, expect.stringContaining("failover")]);
      expect(ended.out + ended.err).not.toContain("init");
    }
  });

  test("init warns before it asks, and changes nothing without --yes", async () => {
    const { env, news } = await quarantined();
    expect(await runCli(["init"], env)).toMatchObject({ code: 2, err: expect.stringMatching(news) });
    expect((await doctor(env)).canLock).toBe(false);
    expect(await runCli(["init", "--yes"], env)).toMatchObject({ code: 0, err: expect.stringMatching(news) });
    expect((await doctor(env)).canLock).toBe(true);
  });
});

test("doctor, list and init --dry-run change nothing on a new primary", async () => {
  const { promoted, nodes } = await failedOver();
  // A mere read may reorder a hash.
  const fieldsOf = async (key: string) => {
    const names = ((await promoted.cli("HKEYS", key)) as string[]).sort();
    return [names, await promoted.cli("HMGET", key, ...names)];
  };
  // The keys of doctor's test lock expire at once.
  const contents = async () => {
    const keys = ((await promoted.cli("KEYS", "*")) as string[]).filter(
      (key) => !key.includes("holdfast-probe:"),
    );
    return Promise.all(keys.sort().map(async (key) => [key, await fieldsOf(key)]));
  };
  const before = await contents();
  const env = { ...STRICT, HOLDFAST_NODES: nodes };
  await Promise.all([["doctor"], ["list"], ["init", "--dry-run"]].map((args) => runCli(args, env)));
  expect(await contents()).toEqual(before);
});

test.for([
  ["a demoted primary", TRUST],
  ["a primary that still runs", STRICT],
] as const)(
  "serve leaves %s when its address has moved, although its connections stay open",
  async ([, options]) => {
    const [old, next] = [await startServer(), await startServer()];
    let { port } = old;
    const address = createServer((client) => {
      const server = connect(port, "127.0.0.1").on("error", () => client.destroy());
      client
        .on("error", () => server.destroy())
        .pipe(server)
        .pipe(client);
    });
    cleanUp(() => void address.close());
    await once(address.listen(0, "127.0.0.1"), "listening");
    for (const { url } of [old, next]) await declare({ ...options, HOLDFAST_NODES: url });
    const env = {
      ...options,
      HOLDFAST_NODES: `redis://127.0.0.1:${(address.address() as AddressInfo).port}`,
    };
    const shows = await serve(env);
    await shows("the first verdict", ({ verdict }) => verdict.canLock);
    ({ port } = next);
    // It follows no live server, and so never gets the lock.
    if (options === TRUST) await old.cli("REPLICAOF", "127.0.0.1", await freePort());
    await lockerFor({ ...env, HOLDFAST_NODES: next.url }).acquire("job");
    await shows(
      "the lock on the new primary",
      ({ verdict, locks }) => verdict.canLock && locks[0]?.key === "job",
    );
  },
);

test("serve follows a cluster's failover, and shows the locks of the new master", async () => {
  await using cluster = await startRedisCluster();
  const env = { ...TRUST, HOLDFAST_MODE: "cluster", HOLDFAST_NODES: cluster.urls.join() };
  const shows = await serve(env);
  await shows("three masters", ({ verdict, nodes }) => verdict.canLock && nodes.length === 3);
  const master = (await cluster.ownerOf(
    Number(await cluster.nodes[0]?.cli("CLUSTER", "KEYSLOT", "job")),
  )) as ServerNode;
  const replica = await cluster.replicaOf(master);
  await replica.cli("CLUSTER", "FAILOVER", "TAKEOVER");
  await waitFor(async () => (await cluster.masterOf(master)) === replica, { what: "the old master follows" });
  await lockerFor(env).acquire("job", { waitMs: 60_000 });
  await shows(
    "the new master and its lock",
    ({ verdict, nodes, locks }) =>
      verdict.canLock &&
      nodes.some(({ node }) => node.endsWith(`:${replica.port}`)) &&
      locks[0]?.key === "job",
  );
});

test("doctor and init --dry-run name a cluster's new master while a guard keeps it in quarantine", async () => {
  await using cluster = await startRedisCluster();
  const env = { ...STRICT, HOLDFAST_MODE: "cluster", HOLDFAST_NODES: cluster.urls.join() };
  await declare(env);
  expect((await doctor(env)).canLock).toBe(true);
  const master = cluster.nodes[0] as ServerNode;
  const replica = await cluster.replicaOf(master);
  await replica.cli("CLUSTER", "FAILOVER", "TAKEOVER");
  await waitFor(async () => (await cluster.masterOf(master)) === replica, { what: "the old master follows" });
  const [found, dryRun] = await Promise.all([doctor(env), runCli(["init", "--dry-run"], env)]);
  const news = expect.stringContaining(`a failover has made 127.0.0.1:${replica.port} the primary`) as string;
  expect(found).toEqual({ code: 1, canLock: false, text: news });
  expect(dryRun).toMatchObject({ code: 1, out: news });
});

test("serve reads only a part of a cluster's tables in each poll, and finds a lock in any slot", async () => {
  await using cluster = await startRedisCluster();
  const env = { ...TRUST, HOLDFAST_MODE: "cluster", HOLDFAST_NODES: cluster.urls.join() };
  const shows = await serve(env);
  await shows("three masters", ({ verdict, nodes }) => verdict.canLock && nodes.length === 3);
  const beganMs = performance.now();
  for (const node of cluster.nodes) await node.cli("CONFIG", "RESETSTAT");
  const locker = lockerFor(env);
  const leases = await Promise.all(["a", "b", "c"].map((key) => locker.acquire(key, { waitMs: 60_000 })));
  await shows("the locks", ({ locks }) => locks.length === 3);
  await Promise.all(leases.map((lease) => lease.release()));
  await shows("their release", ({ locks }) => locks.length === 0);
  const statistics = await Promise.all(cluster.nodes.map((node) => node.cli("INFO", "commandstats")));
  const scans = statistics.map((text) => Number(/cmdstat_hscan:calls=(\d+)/.exec(String(text))?.[1] ?? 0));
  // A poll also reads what became due during the pause before it.
  const seconds = (performance.now() - beganMs) / 1_000 + 2;
  expect(scans.reduce((sum, each) => sum + each)).toBeLessThan((seconds * 16_384) / 4);
});

test("doctor and list name the seeds of a cluster that has named no primary", async () => {
  const [alone, dead] = [(await startServer()).url, `redis://127.0.0.1:${await freePort()}`];
  const envOf = (nodes: string) => ({ HOLDFAST_MODE: "cluster", HOLDFAST_NODES: nodes });
  const [wrong, down, list] = await Promise.all([
    doctor(envOf(alone)),
    doctor(envOf(dead)),
    runCli(["list"], envOf(dead)),
  ]);
  expect(wrong).toEqual({ code: 1, canLock: false, text: expect.stringContaining("give --mode single") });
  expect(down).toEqual({ code: 69, canLock: false, text: expect.stringContaining("ECONNREFUSED") });
  expect(list).toMatchObject({ code: 69, err: expect.stringMatching(/was not scanned: .*ECONNREFUSED/) });
});

test("doctor locks where a tag in keyPrefix leads all keys of a cluster", async () => {
  await using cluster = await startRedisCluster();
  const env = {
    ...STRICT,
    HOLDFAST_MODE: "cluster",
    HOLDFAST_NODES: cluster.urls.join(),
    HOLDFAST_KEY_PREFIX: "{app}:",
  };
  await declare(env);
  const { code, text } = await doctor(env);
  expect([code, text.match(/granted and released/g)?.length]).toEqual([0, 1]);
});
