/** `holdfast ok-to-stop` on real servers, and `doctor` beside it. Quarantines last minutes, so that no answer depends on timing. */
import { Redis } from "ioredis";
import { expect, test } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { startProxy } from "../../lab/chaos/network/proxy.ts";
import type { Cluster, ClusterOptions, ServerNode } from "../../lab/chaos/servers/cluster.ts";
import { clockShimUnavailable } from "../../lab/chaos/servers/node-clock.ts";
import { createLocker } from "../../src/index.ts";
import { Redlock } from "../../src/integrations/redlock/index.ts";
import { FORGET_HORIZONS } from "../kernel/end-lock.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { runCli, startCli } from "../harness/cli.ts";
import { admissions } from "../harness/findings.ts";
import { skipFor } from "../harness/system.ts";

const cleanUp = afterEachTest();
const startServers = serversFor(cleanUp);

const SHORT = { quarantineTtlMs: 700 };
const SHORT_ENV = { HOLDFAST_QUARANTINE_TTL_MS: `${SHORT.quarantineTtlMs}` };
const HOUR_MS = 3_600_000;
const WAIT = ["--wait", "4m"];

interface Answer {
  readonly code: number | null;
  readonly err: string;
  readonly ok: boolean;
  readonly reason: string;
  readonly nodes: readonly { state: string; detail: string; readyInMs: number | null }[];
}

type Trio = Cluster & { readonly nodes: readonly [ServerNode, ServerNode, ServerNode, ...ServerNode[]] };

async function startQuorum(size = 3, options?: ClusterOptions): Promise<Trio> {
  const cluster = await startServers(size, options);
  await using operator = createLocker({ mode: "quorum", nodes: cluster.urls, ...SHORT });
  await operator.init();
  return cluster as Trio;
}

function flagsFor({ urls }: Pick<Cluster, "urls">): string[] {
  return ["--nodes", urls.join()];
}

async function ask(cluster: Pick<Cluster, "urls">, ...args: string[]): Promise<Answer> {
  const { code, out, err } = await runCli(["ok-to-stop", "--json", ...flagsFor(cluster), ...args], SHORT_ENV);
  return { code, err, ...(JSON.parse(out) as Omit<Answer, "code" | "err">) };
}

/** The answer once the server's quarantine has begun, which a busy machine can delay. */
async function quarantineOf(cluster: Trio, index: number, ...args: string[]) {
  let answer: Answer | undefined;
  const hasBegun = async () => (answer = await ask(cluster, ...args)).nodes[index]?.state === "quarantined";
  await waitFor(hasBegun, { what: "a quarantine", timeoutMs: 50_000 });
  expect(answer).toMatchObject({ code: 1, ok: false });
  return { ...answer?.nodes[index], err: answer?.err };
}

function nameOf({ host, port }: ServerNode): string {
  return `${host}:${port}`;
}

function redisClients({ urls }: Cluster): Redis[] {
  const clients = urls.map((url) => new Redis(url).on("error", () => {}));
  cleanUp(() => clients.forEach((client) => client.disconnect()));
  return clients;
}

test("without any client, it begins the quarantine of a restarted or flushed server, waits for it, and declares nothing", async () => {
  const cluster = await startQuorum();
  const [a, b] = cluster.nodes;
  for (const [node, lose] of [
    [a, () => a.restartEmpty()],
    [b, () => b.cli("FLUSHALL")],
  ] as const) {
    await lose();
    const answer = await ask(cluster, ...WAIT);
    expect(answer).toMatchObject({
      code: 0,
      ok: true,
      reason: expect.stringContaining("any one server may stop") as string,
    });
    const answeredAt = Date.now();
    const { verdict, detail = "" } =
      (await admissions(flagsFor(cluster), SHORT_ENV))[cluster.nodes.indexOf(node)] ?? {};
    expect([verdict, detail]).toEqual(["good", expect.not.stringContaining("declared")]);
    expect(answeredAt - Date.parse(/since ([^;,]+)/.exec(detail)?.[1] ?? "")).toBeGreaterThan(
      SHORT.quarantineTtlMs + 1_000,
    );
  }
});

test("waits for the long quarantine of a cron job, even after every server has lost its data, until --seen-within rules the job out", async () => {
  const cluster = await startQuorum();
  const cron = createLocker({ mode: "quorum", nodes: cluster.urls, quarantineTtlMs: HOUR_MS });
  await (await cron.acquire("report", { waitMs: Infinity })).release();
  await cron.close();
  // As 10 minutes later.
  for (const node of cluster.nodes) await node.cli(...FORGET_HORIZONS);
  for (const node of cluster.nodes) {
    await node.restartEmpty();
    expect(await ask(cluster, "--seen-within", "1ms", ...WAIT)).toMatchObject({ code: 0 });
  }
  const { detail, readyInMs } = await quarantineOf(cluster, 2);
  expect(detail).toContain(`quarantineTtlMs ${HOUR_MS} that last ran`);
  expect(readyInMs).toBeGreaterThan(HOUR_MS / 2);
});

test("a short job records its quarantine although one server hangs", async () => {
  const cluster = await startQuorum();
  const [, , c] = cluster.nodes;
  c.pause();
  const cron = createLocker({
    mode: "quorum",
    nodes: cluster.urls,
    quarantineTtlMs: HOUR_MS,
    connectTimeoutMs: 60_000,
  });
  await cron.using("report", { waitMs: Infinity }, () => {});
  await cron.close({ withinMs: 0 });
  await c.restartEmpty();
  expect((await quarantineOf(cluster, 2)).detail).toContain(`quarantineTtlMs ${HOUR_MS} that last ran`);
});

test("waits for holdfast/redlock, and doctor warns of that with exit code 0", async () => {
  const cluster = await startQuorum();
  const redlock = new Redlock(redisClients(cluster), { holdfast: { maxTtlMs: HOUR_MS } }).on(
    "error",
    () => {},
  );
  await redlock.acquire(["job"], 2_000, { retryCount: -1 });
  await redlock.quit();
  // As 10 minutes later, when only the record of its run is left.
  for (const node of cluster.nodes) await node.cli(...FORGET_HORIZONS);
  await cluster.nodes[0].restartEmpty();
  expect((await quarantineOf(cluster, 0)).detail).toContain(`quarantineTtlMs ${HOUR_MS}`);

  let doctor = { code: null as number | null, out: "" };
  const votesForDoctor = async () =>
    (doctor = await runCli(["doctor", ...flagsFor(cluster)], SHORT_ENV)).out.includes("3 with these options");
  await waitFor(votesForDoctor, { what: "doctor's own quarantine ends", timeoutMs: 50_000 });
  expect(doctor.code).toBe(0);
  expect(doctor.out).toContain("2 of 3 nodes vote now for every client");
  expect(doctor.out).toMatch(/warn +ok-to-stop +the next server may not stop/);
});

test("waits for a lock that is longer than any client's quarantine", async () => {
  const cluster = await startQuorum();
  const redlock = new Redlock(redisClients(cluster), { retryCount: -1, holdfast: { maxTtlMs: 700 } }).on(
    "error",
    () => {},
  );
  await redlock.acquire(["job"], HOUR_MS);
  await cluster.nodes[0].restartEmpty();
  expect((await quarantineOf(cluster, 0)).readyInMs).toBeGreaterThan(HOUR_MS / 2);
});

test("waits for the quarantine that --quarantine-ttl names", async () => {
  const cluster = await startQuorum();
  await cluster.nodes[0].restartEmpty();
  expect((await quarantineOf(cluster, 0, "--quarantine-ttl", "2h")).readyInMs).toBeGreaterThan(HOUR_MS);
  expect(await ask(cluster, "--quarantine-ttl", "1s", ...WAIT)).toMatchObject({ code: 0 });
});

test.each([
  ["dead", "stopped", (node: ServerNode) => node.kill()],
  ["hung", "silent", (node: ServerNode) => Promise.resolve(node.pause())],
])("with one of three servers %s, only that one may stop", async (_, state, breakIt) => {
  const cluster = await startQuorum();
  const [a, , c] = cluster.nodes;
  await breakIt(c);
  const [any, healthy, broken, doctor] = await Promise.all([
    ask(cluster),
    ask(cluster, nameOf(a)),
    ask(cluster, c.url.replace("//", "//user:secret@"), ...WAIT),
    runCli(["doctor", "--json", ...flagsFor(cluster)]),
  ]);
  expect([any.code, healthy.code, broken.code]).toEqual([1, 1, 0]);
  expect(any.nodes[2]).toMatchObject({ state, readyInMs: null });
  expect(JSON.parse(doctor.out)).toMatchObject({ shards: [{ okToStop: false }] });
});

test("a server that is far away, or refuses writes, is no spare, and does not count as dead", async () => {
  const cluster = await startQuorum();
  const [a, b, c] = cluster.nodes;
  const far = await startProxy(c.port);
  cleanUp(() => far.close());
  far.delay(250);
  expect(await ask({ urls: [a.url, b.url, far.url] })).toMatchObject({
    code: 1,
    nodes: [{}, {}, { state: "unfit" }],
  });
  await c.cli("CONFIG", "SET", "min-replicas-to-write", 1);
  await b.kill();
  expect(await ask(cluster, nameOf(c))).toMatchObject({ code: 1, nodes: [{}, {}, { state: "unfit" }] });
});

test("of five servers, one more may stop beside a dead one, but not two, and none once most are dead", async () => {
  const cluster = await startQuorum(5);
  const [a, b, c] = cluster.nodes;
  expect(await ask(cluster, nameOf(a), nameOf(b), ...WAIT)).toMatchObject({ code: 0 });
  expect(await ask(cluster, a.host)).toMatchObject({ code: 1 });
  await c.kill();
  expect(await ask(cluster, ...WAIT)).toMatchObject({ code: 0 });
  expect(await ask(cluster, nameOf(a), nameOf(b))).toMatchObject({ code: 1 });
  await b.kill();
  expect(await ask(cluster)).toMatchObject({ code: 1 });
  await a.kill();
  expect(await ask(cluster)).toMatchObject({ code: 69 });
});

test("no server may stop if the other two clocks disagree", async () => {
  skipFor(clockShimUnavailable());
  const cluster = await startQuorum(3, { clockShim: true });
  const [a, b, c] = cluster.nodes;
  a.clock?.step(-3_000);
  c.clock?.step(3_000);
  const env = {
    HOLDFAST_CLOCK_WINDOW_MS: "5000",
    HOLDFAST_TTL_MS: "60000",
    HOLDFAST_NODE_TIMEOUT_MS: "2000",
    HOLDFAST_NODES: cluster.urls.join(),
  };
  const refusal = await runCli(["ok-to-stop", "--seen-within", "1ms", nameOf(b)], env);
  expect(refusal).toMatchObject({ code: 1, out: expect.stringContaining("remaining clocks") as string });
  expect(await runCli(["ok-to-stop", "--seen-within", "1ms", nameOf(a), ...WAIT], env)).toMatchObject({
    code: 0,
  });
});

test("--wait reports its progress, and ends at its limit or at Ctrl-C", async () => {
  const cluster = await startQuorum();
  await cluster.nodes[0].kill();
  expect(await ask(cluster, "--wait", "500ms")).toMatchObject({ code: 1, ok: false });
  const waiting = startCli(cleanUp, ["ok-to-stop", ...flagsFor(cluster), ...WAIT]);
  await waitFor(() => waiting.err.includes("\n"), { what: "progress", timeoutMs: 60_000 });
  expect(waiting.err).toMatch(
    /^holdfast: waiting \(.* of 4.0 min\): the next server may not stop: .* does not reply/,
  );
  waiting.child.kill("SIGINT");
  expect(await waiting.end()).toMatchObject({ code: 130, out: "" });
});

test("refuses an unknown server, a single one and a bare number, and shows no password", async () => {
  const cluster = await startQuorum();
  const failures = await Promise.all([
    runCli(["ok-to-stop", ...flagsFor(cluster), "redis://user:secret@127.0.0.1:1"]),
    runCli(["ok-to-stop", "--nodes", cluster.nodes[0].url]),
    runCli(["ok-to-stop", ...flagsFor(cluster), "--wait", "5"]),
  ]);
  expect(failures.map(({ code }) => code)).toEqual([2, 2, 2]);
  expect(failures[0].err).toContain(`"127.0.0.1:1" is none of the servers: ${nameOf(cluster.nodes[0])}`);
  expect(failures[1].err).toContain("only a quorum can spare a server");
});
