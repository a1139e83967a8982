/** The verdict of `holdfast doctor` matches what a client gets, on healthy and broken fleets. */
import { readFileSync } from "node:fs";

import { expect, test } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { startProxy } from "../../lab/chaos/network/proxy.ts";
import { createLocker } from "../../src/index.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { runCli } from "../harness/cli.ts";
import { admissions, type Finding } from "../harness/findings.ts";
import { initialize } from "../harness/fleet.ts";
import type { Cluster } from "../harness/index.ts";
import { startRewritingProxy } from "../harness/rewriting-proxy.ts";

const cleanUp = afterEachTest();
const startServers = serversFor(cleanUp);

/** The default of --probe-prefix. */
const PROBE = "holdfast-probe:";

interface Report {
  readonly code: number | null;
  readonly findings: readonly Finding[];
  readonly canLock: boolean;
  readonly voters: number;
}

async function examined(urls: readonly string[], ...flags: string[]): Promise<Report> {
  const { code, out, err } = await runCli(["doctor", "--json", "--nodes", urls.join(","), ...flags]);
  expect(err).toBe("");
  const { shards } = JSON.parse(out) as { shards: Omit<Report, "code">[] };
  const [report] = shards;
  if (report === undefined) throw new Error(out);
  // Every warning and failure has advice.
  for (const { verdict, advice, check } of report.findings)
    if (verdict !== "good") expect(advice, check).toMatch(/\w{3}/);
  return { ...report, code };
}

function found(report: Report, check: string, verdict: string): readonly Finding[] {
  return report.findings.filter((each) => each.check === check && each.verdict === verdict);
}

/** Servers that were declared new. */
async function fleet(size: number): Promise<Cluster> {
  const cluster = await startServers(size);
  await using operator = createLocker({ mode: "quorum", nodes: cluster.urls });
  await initialize(operator);
  return cluster;
}

/** Whether a client with the same options gets a lock without a wait for a quarantine. */
async function clientHasLock(urls: readonly string[]): Promise<boolean> {
  await using locker = createLocker({ mode: "quorum", nodes: urls });
  const attempt = await locker.attempt("proof", { waitMs: 2_000 });
  // Otherwise the locker would close only after the TTL.
  if (attempt.outcome === "acquired") await attempt.lease.release();
  return attempt.outcome === "acquired";
}

async function keysOn(node: Cluster["nodes"][number]): Promise<string[]> {
  return ((await node.cli("KEYS", "*")) as string[]).sort();
}

test("doctor tests a lock and a notification on each healthy node, and leaves only short-lived keys", async () => {
  const cluster = await fleet(3);
  const before = await Promise.all(cluster.nodes.map(keysOn));
  const report = await examined(cluster.urls);
  expect(report).toMatchObject({ code: 0, canLock: true, voters: 3 });
  expect(found(report, "lock", "good").map(({ detail }) => detail)).toEqual(
    Array(3).fill(expect.stringMatching(/^granted and released a lock in [\d.]+ ms$/)),
  );
  expect(found(report, "notices", "good")).toHaveLength(3);
  expect(found(report, "votes", "good")[0]?.detail).toBe("3 of 3 nodes vote now, 2 needed");
  for (const [index, node] of cluster.nodes.entries()) {
    const keys = await keysOn(node);
    expect(keys).toEqual(expect.arrayContaining(before[index]!));
    for (const key of keys.filter((each) => !before[index]?.includes(each))) {
      const ttlMs = Number(await node.cli("PTTL", key));
      expect(ttlMs, key).not.toBe(-1);
      expect(ttlMs, key).toBeLessThanOrEqual(key.includes(PROBE) ? 2_000 : 60_000);
    }
  }
  const since = ({ detail }: Finding) => detail.replace(/; longest recent ttl.*/, "");
  const later = await admissions(["--nodes", cluster.urls.join()]);
  expect(later.map(since)).toEqual(found(report, "admission", "good").map(since));
});

test("doctor neither counts unadmitted nodes as voters nor admits them", async () => {
  const cluster = await startServers(3);
  const report = await examined(cluster.urls);
  expect(report).toMatchObject({ code: 1, canLock: false, voters: 0 });
  expect(found(report, "admission", "warning")).toHaveLength(3);
  expect(found(report, "votes", "bad")[0]).toMatchObject({
    detail: "0 of 3 nodes vote now, 2 needed: no lock can be taken now",
    advice: expect.stringContaining("holdfast init"),
  });
  for (const node of cluster.nodes)
    expect((await keysOn(node)).filter((key) => !key.includes(PROBE))).toEqual([]);
  expect(await clientHasLock(cluster.urls)).toBe(false);
});

test.each([1, 3])(
  "doctor doesn't suggest init for %i flushed servers, where it would end no quarantine",
  async (size) => {
    const cluster = await fleet(size);
    for (const node of cluster.nodes) await node.cli("FLUSHALL");
    const report = await examined(cluster.urls);
    expect(found(report, "votes", "bad")[0]?.advice).toMatch(/^A node that restarted or lost its data/);
    expect(JSON.stringify(report)).not.toContain("holdfast init");
  },
);

test.each([1, 3])(
  "under first-use, doctor and a client agree that %i new servers vote at once",
  async (size) => {
    const { urls } = await startServers(size);
    const { code, out } = await runCli(["doctor", "--nodes", urls.join()], {
      HOLDFAST_RESTART_GUARD: "first-use",
    });
    expect(code, out).toBe(0);
    await using locker = createLocker({ mode: "quorum", nodes: urls, restartGuard: "first-use" });
    await locker.using("k", () => expect(locker.nodes().some(({ quarantine }) => quarantine)).toBe(false));
  },
);

test("doctor finds a quorum with two of three nodes admitted, but not with one", async () => {
  const cluster = await fleet(3);
  const [, second, third] = cluster.nodes;
  await third?.cli("FLUSHALL");
  expect(await examined(cluster.urls)).toMatchObject({ code: 0, canLock: true, voters: 2 });
  await second?.cli("FLUSHALL");
  const report = await examined(cluster.urls);
  expect(report).toMatchObject({ code: 1, canLock: false, voters: 1 });
  expect(await clientHasLock(cluster.urls)).toBe(false);
});

test("doctor finds no lock on a new single node, except under restartGuard trust", async () => {
  const { urls } = await startServers(1);
  expect(await examined(urls)).toMatchObject({ code: 1, canLock: false, voters: 0 });
  const trust = { HOLDFAST_NODES: urls.join(), HOLDFAST_RESTART_GUARD: "trust" };
  const { code, out } = await runCli(["doctor", "--json"], trust);
  expect([code, JSON.parse(out)]).toMatchObject([0, { shards: [{ canLock: true, voters: 1 }] }]);
});

test("doctor shows the remaining quarantine, and nothing once it has ended", async () => {
  const cluster = await startServers(3);
  const options = { mode: "quorum", nodes: cluster.urls, ttlMs: 4_000 } as const;
  await using client = createLocker(options);
  const isMet = (): boolean =>
    client.nodes().every(({ state }) => ["quarantined", "admitted"].includes(state));
  await waitFor(isMet, { what: "the quarantine has begun" });
  // Each client derives the quarantine from its own TTL, and this one outlasts any delay of the test.
  const during = await examined(cluster.urls, "--ttl", "1h");
  expect(during).toMatchObject({ code: 1, canLock: false, voters: 0 });
  expect(found(during, "admission", "warning")[0]?.detail).toMatch(/^in quarantine: may vote in \d+ ms$/);
  const isOver = (): boolean => client.nodes().every(({ state }) => state === "admitted");
  await waitFor(isOver, { what: "the quarantine is over" });
  const after = await examined(cluster.urls, "--ttl", "4s");
  expect(after).toMatchObject({ code: 0, canLock: true, voters: 3 });
  expect(JSON.stringify(after)).not.toContain("quarantine:");
});

test("doctor warns, but doesn't fail, if one node was removed from the list", async () => {
  const report = await examined((await fleet(4)).urls.slice(1));
  expect(report).toMatchObject({ code: 0, canLock: true });
  expect(found(report, "fleet", "warning")[0]?.detail).toContain("fleet of 4 nodes");
});

test("doctor finds no lock if a server is listed under two names, as no client does", async () => {
  const [first = "", second = ""] = (await fleet(2)).urls;
  const urls = [first, first.replace("127.0.0.1", "localhost"), second];
  expect(await examined(urls)).toMatchObject({ code: 1, canLock: false });
  await using locker = createLocker({ mode: "quorum", nodes: urls });
  await waitFor(() => locker.nodes().every(({ state }) => state !== "connecting"), {
    what: "it has met all",
  });
  await expect(locker.attempt("proof")).rejects.toThrow("independent servers");
});

test("doctor fails a cluster-enabled server outside cluster mode", async () => {
  const cluster = await startServers(1, { args: ["--cluster-enabled", "yes"] });
  const report = await examined(cluster.urls);
  expect(report).toMatchObject({ code: 1, canLock: false, voters: 0 });
  expect(found(report, "mode", "bad")[0]).toMatchObject({
    detail: "cluster",
    advice: expect.stringContaining("standalone servers"),
  });
});

const MANUAL = readFileSync(new URL("../../docs/operations.md", import.meta.url), "utf8");
const RULES = /ACL SETUSER holdfast on >secret ([^`]+)/.exec(MANUAL)![1]!.trim().split(/\s+/);
const LOCK_PATTERNS = /replace `~\*` by `([^`]+)`/.exec(MANUAL)![1]!.split(" ");

async function withRules(cluster: Cluster, rules: readonly string[]): Promise<readonly string[]> {
  for (const node of cluster.nodes) await node.cli("ACL", "SETUSER", "poor", "on", ">x", ...rules);
  return cluster.urls.map((url) => url.replace("redis://", "redis://poor:x@"));
}

function withoutRights(cluster: Cluster, ...missing: string[]): Promise<readonly string[]> {
  return withRules(
    cluster,
    RULES.filter((rule) => !missing.includes(rule)),
  );
}

test("doctor passes with the ACL permissions listed in operations.md", async () => {
  const cluster = await fleet(3);
  const report = await examined(await withoutRights(cluster));
  expect(report.findings.filter(({ verdict }) => verdict === "bad")).toEqual([]);
  expect(report).toMatchObject({ code: 0, canLock: true });
});

test.for([
  { missing: ["+evalsha"] },
  { missing: ["+evalsha", "+eval"] },
  { missing: ["+set"] },
  { missing: ["+del"] },
])("doctor reports that a user without $missing can't lock", async ({ missing }) => {
  const cluster = await fleet(3);
  const urls = await withoutRights(cluster, ...missing);
  const report = await examined(urls);
  expect(report).toMatchObject({ code: 1, canLock: false, voters: 0 });
  expect(found(report, "lock", "bad")).toHaveLength(3);
  expect(found(report, "lock", "bad")[0]?.advice).toContain("docs/operations.md");
});

test("doctor reports missing ACL permissions on unadmitted nodes too", async () => {
  const cluster = await startServers(3);
  const report = await examined(await withoutRights(cluster, "+evalsha"));
  expect(report).toMatchObject({ code: 1, canLock: false, voters: 0 });
  expect(found(report, "lock", "bad")).toHaveLength(3);
});

test.for([{ missing: "+subscribe" }, { missing: "+publish" }])(
  "doctor reports that a user without $missing can lock but gets no release notifications",
  async ({ missing }) => {
    const cluster = await fleet(3);
    const report = await examined(await withoutRights(cluster, missing));
    expect(report).toMatchObject({ code: 1, canLock: true, voters: 3 });
    expect(found(report, "notices", "bad")).toHaveLength(3);
    expect(found(report, "notices", "bad")[0]?.advice).toContain(RULES.find((rule) => rule.startsWith("&")));
  },
);

test("doctor needs --probe-prefix if the ACL restricts key patterns", async () => {
  const cluster = await fleet(3);
  const urls = await withRules(
    cluster,
    RULES.flatMap((rule) => (rule === "~*" ? LOCK_PATTERNS : rule)),
  );
  const refused = await examined(urls);
  expect(refused).toMatchObject({ code: 1, canLock: false });
  expect(found(refused, "lock", "bad")[0]?.advice).toContain("--probe-prefix");
  expect(await examined(urls, "--probe-prefix", "lock:")).toMatchObject({ code: 0, canLock: true });
});

test("doctor reports a server that refuses writes with NOREPLICAS", async () => {
  const cluster = await fleet(3);
  for (const node of cluster.nodes) await node.cli("CONFIG", "SET", "min-replicas-to-write", "1");
  const report = await examined(cluster.urls);
  expect(report).toMatchObject({ code: 1, canLock: false, voters: 0 });
  expect(found(report, "lock", "bad")[0]?.detail).toContain("NOREPLICAS");
});

test("doctor reports a server that fails every script, whether admitted or not", async () => {
  const cluster = await fleet(1);
  const [url = ""] = cluster.urls;
  const proxy = await startRewritingProxy(url, (command) =>
    /^EVAL(SHA)?$/i.test(command[0] ?? "")
      ? ["EVAL", "return redis.error_reply('ERR scripting is disabled')", "0"]
      : command,
  );
  cleanUp(() => proxy.stop());
  for (const isAdmitted of [true, false]) {
    if (!isAdmitted) await cluster.nodes[0]?.cli("FLUSHALL");
    const report = await examined([proxy.url]);
    expect(report).toMatchObject({ code: 1, canLock: false, voters: 0 });
    expect(found(report, "lock", "bad")[0]?.detail).toBe("ERR scripting is disabled");
  }
});

test("doctor's text output has a result for each check, and ends with a summary", async () => {
  const cluster = await fleet(3);
  const [, , third] = cluster.nodes;
  await third?.kill();
  const { code, out } = await runCli(["doctor", "--nodes", cluster.urls.join(",")]);
  expect(code).toBe(1);
  expect(out).toMatch(/ok +lock +granted and released a lock/);
  expect(out).toMatch(/FAIL +reachable +.*ECONNREFUSED/);
  expect(out).toMatch(/ok +votes +2 of 3 nodes vote now/);
  expect(out.trim().split("\n").at(-1)).toMatch(/^a lock can be taken now; 1 fault, \d warning/);
});

type TestProxy = Awaited<ReturnType<typeof startProxy>>;

/** Holds one direction back from the n-th request that names a test lock. */
function catchRequest(proxy: TestProxy, n: number, keeps: "up" | "down", caught: () => void): void {
  proxy.catchNext({ from: "client", mark: new RegExp(PROBE), keeps }, () => {
    if (n === 1) return caught();
    proxy.flush();
    catchRequest(proxy, n - 1, keeps, caught);
  });
}

/** A test lock is acquired and released, first on each server alone and then on all together. */
const REQUESTS = [1, 2, 3];

test.each(REQUESTS)(
  "doctor counts a server that exceeds nodeTimeoutMs with request %i of its test locks",
  async (n) => {
    const { urls, nodes } = await fleet(3);
    await using proxy = await startProxy(nodes[0]!.port);
    await nodes[2]!.kill();
    let wasLate = false;
    catchRequest(proxy, n, "down", () => {
      wasLate = true;
      setTimeout(() => proxy.flush(), 400);
    });
    const used = urls.with(0, proxy.url);
    const report = await examined(used);
    expect([wasLate, report.canLock, await clientHasLock(used)]).toEqual([true, true, true]);
  },
);

test.each(REQUESTS)(
  "doctor fails a user without DEL, also if the test lock expires before request %i arrives",
  async (n) => {
    const { urls, nodes } = await fleet(3);
    const node = nodes[0]!;
    await using proxy = await startProxy(node.port);
    await node.cli("ACL", "SETUSER", "app", "on", ">secret", "~*", "&*", "+@all", "-del");
    const hasExpired = async () => !(await keysOn(node)).some((key) => key.startsWith(PROBE));
    let held: Promise<void> | undefined;
    catchRequest(proxy, n, "up", () => {
      held = waitFor(hasExpired, { what: "the test lock has expired" }).then(() => proxy.flush());
    });
    const report = await examined(urls.with(0, proxy.url.replace("//", "//app:secret@")));
    expect(held).toBeDefined();
    await held;
    expect(report.voters).toBe(2);
  },
);

test("doctor names each permission that a test lock doesn't need, and a client does", async () => {
  const { urls, nodes } = await fleet(1);
  const denied = ["hget", "hlen", "hscan", "pubsub|channels", "client|info"];
  await nodes[0]!.cli(
    "ACL",
    "SETUSER",
    "app",
    "on",
    ">secret",
    "~*",
    "&*",
    "+@all",
    ...denied.map((name) => `-${name}`),
  );
  const { code, out } = await runCli(["doctor", "--nodes", urls.join().replace("//", "//app:secret@")]);
  expect([code, [...out.matchAll(/grant its user \+(\S+);/g)].map(([, name]) => name)]).toEqual([1, denied]);
});
