/** The verdict of `holdfast doctor` matches what a client gets, on healthy and broken fleets. */
import { expect, test } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { startProxy } from "../../lab/chaos/network/proxy.ts";
import { createLocker } from "../../src/index.ts";
import { isReserved } from "../../src/node/reserved-names.ts";
import { LETTER } from "../../src/node/wire/opcodes.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import type { Cluster } from "../harness/index.ts";
import { startRewritingProxy } from "../harness/rewriting-proxy.ts";
import { markerOf } from "../harness/marker.ts";
import { runCli } from "../harness/cli.ts";
import { initialize } from "../harness/fleet.ts";

const cleanUp = afterEachTest();
const startServers = serversFor(cleanUp);

interface Finding {
  readonly node: string;
  readonly check: string;
  readonly verdict: string;
  readonly detail: string;
  readonly advice?: string;
}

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

async function contents(cluster: Cluster): Promise<unknown[]> {
  const all = cluster.nodes.map(async (node) => {
    const keys = (await node.cli("KEYS", "*")) as string[];
    const { ttlMs: _, earlierTtlMs: __, turnUs: ___, ...kept } = await markerOf(node);
    return { keys: keys.sort(), kept };
  });
  return Promise.all(all);
}

test("doctor tests a lock and a notification on each healthy node, and leaves only short-lived keys", async () => {
  const cluster = await fleet(3);
  const before = await contents(cluster);
  const report = await examined(cluster.urls);
  expect(report).toMatchObject({ code: 0, canLock: true, voters: 3 });
  expect(found(report, "lock", "good").map(({ detail }) => detail)).toEqual(
    Array(3).fill(expect.stringMatching(/^granted and released a lock in [\d.]+ ms$/)),
  );
  expect(found(report, "notices", "good")).toHaveLength(3);
  expect(found(report, "votes", "good")[0]?.detail).toBe("3 of 3 nodes vote now, 2 needed");
  // The test lock's fence lasts up to 2 s, and the waiting flag a minute.
  for (const node of cluster.nodes) {
    const left = ((await node.cli("KEYS", "*")) as string[]).filter(
      (key) => !key.startsWith("holdfast:node"),
    );
    for (const key of left) {
      expect(key).toMatch(/^\{holdfast-probe:[0-9a-f-]{36}\}:fence$|^holdfast:waiting$/);
      expect(Number(await node.cli("PTTL", key))).toBeLessThan(key === "holdfast:waiting" ? 60_001 : 2_001);
      await node.cli("DEL", key);
    }
  }
  expect(await contents(cluster)).toEqual(before);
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
  for (const node of cluster.nodes) expect(await node.cli("EXISTS", "holdfast:node")).toBe(0);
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

const RIGHTS =
  "+evalsha +eval +script|load +script|exists +info +time +get +mget +set +del +pexpire +pttl +zadd +zrem +zrank +zcard +zpopmin +publish +subscribe +unsubscribe".split(
    " ",
  );

async function withoutRights(cluster: Cluster, ...missing: string[]): Promise<readonly string[]> {
  const rights = RIGHTS.filter((right) => !missing.includes(right));
  for (const node of cluster.nodes)
    await node.cli(
      "ACL",
      "SETUSER",
      "poor",
      "on",
      ">x",
      "resetchannels",
      "-@all",
      "~*",
      "&holdfast:wake:*",
      ...rights,
    );
  return cluster.urls.map((url) => url.replace("redis://", "redis://poor:x@"));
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
  { missing: ["+mget"] },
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
    expect(found(report, "notices", "bad")[0]?.advice).toContain("&holdfast:wake:*");
  },
);

test("doctor needs --probe-prefix if the ACL restricts key patterns", async () => {
  const cluster = await fleet(3);
  for (const node of cluster.nodes)
    await node.cli(
      "ACL",
      "SETUSER",
      "poor",
      "on",
      ">x",
      "resetkeys",
      "~lock:*",
      "~{lock:*}:fence",
      "~{lock:*}:line",
      "~{lock:*}:shared-by",
      "~holdfast:*",
      "resetchannels",
      "&holdfast:wake:*",
      "-@all",
      ...RIGHTS,
    );
  const urls = cluster.urls.map((url) => url.replace("redis://", "redis://poor:x@"));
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

const LONE_RELEASE = { from: "client", keeps: "down", mark: /^\*9\r\n\$7\r\nEVALSHA/m } as const;

test("doctor counts a server whose reply to the release of the test lock is late", async () => {
  const { urls, nodes } = await fleet(3);
  await using proxy = await startProxy(nodes[0]!.port);
  await nodes[2]!.kill();
  // Holds the replies from the first release until doctor has given up on it, and sent another.
  const another = { ...LONE_RELEASE, mark: new RegExp(`\r\n${LETTER.release}3\r\n`) };
  proxy.catchNext(LONE_RELEASE, () => proxy.catchNext(another, () => proxy.flush()));
  const used = urls.with(0, proxy.url);
  const report = await examined(used);
  expect(found(report, "lock", "good")[0]?.detail).toMatch(/and released it late$/);
  expect([report.canLock, await clientHasLock(used)]).toEqual([true, true]);
});

test("doctor fails a user without DEL, also if the test lock expires before its release arrives", async () => {
  const { urls, nodes } = await fleet(3);
  const node = nodes[0]!;
  await using proxy = await startProxy(node.port);
  await node.cli("ACL", "SETUSER", "app", "on", ">secret", "~*", "&*", "+@all", "-del");
  const hasExpired = async () => ((await node.cli("KEYS", "*")) as string[]).every(isReserved);
  let held: Promise<void> | undefined;
  proxy.catchNext({ ...LONE_RELEASE, keeps: "up" }, () => {
    held = waitFor(hasExpired, { what: "the test lock has expired" }).then(() => proxy.flush());
  });
  const report = await examined(urls.with(0, proxy.url.replace("//", "//app:secret@")));
  expect(held).toBeDefined();
  await held;
  expect(report.voters).toBe(2);
});
