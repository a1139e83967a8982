/** `holdfast hold`, `init --dry-run` and `demo` without a server: real processes, real signals. */
import { describe, expect, test } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { startCluster } from "../../lab/chaos/servers/cluster.ts";
import { createLocker } from "../../src/index.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { type RunningCli, startCli } from "../harness/cli.ts";
import { untilExtended } from "../harness/extensions.ts";
import { startFleet } from "../harness/fleet.ts";
import { PATIENT, PATIENT_ENV } from "../harness/patient.ts";
import { untilSubscribed } from "../harness/waiters.ts";

const cleanUp = afterEachTest();

async function fleet(size = 3) {
  const cluster = await startFleet(size);
  cleanUp(() => cluster.stop());
  return cluster;
}

function start(urls: readonly string[], args: readonly string[], stdin: "ignore" | "pipe" = "ignore") {
  return startCli(cleanUp, args, { ...PATIENT_ENV, HOLDFAST_NODES: urls.join(",") }, stdin);
}

/** For tests that wait for an extension or an expiry. */
function startWithTtl(urls: readonly string[], ttl: string, ...flags: string[]): RunningCli {
  return startCli(cleanUp, ["hold", "k", "--ttl", ttl, ...flags, ...PATIENTLY], {
    HOLDFAST_NODES: urls.join(","),
  });
}

async function isFree(urls: readonly string[], key: string): Promise<boolean> {
  await using looker = createLocker({ mode: "quorum", nodes: urls, ...PATIENT, readOnly: true });
  return (await looker.inspect(key)).holder === undefined;
}

const holds = (cli: RunningCli) => waitFor(() => cli.out.includes("\n"), { what: "it holds the lock" });

/** On a busy machine, the first attempt of a new process may time out. */
const PATIENTLY = ["--wait", "20s"];

describe("holdfast hold", () => {
  test.each(["SIGINT", "SIGTERM", "SIGHUP", "SIGQUIT"] as const)(
    "hold releases the lock and exits with 0 on %s",
    async (signal) => {
      const { urls } = await fleet();
      const cli = start(urls, ["hold", "k", "--owner", "me", ...PATIENTLY]);
      await holds(cli);
      expect(await isFree(urls, "k")).toBe(false);
      cli.child.kill(signal);
      const { code, out, err } = await cli.end();
      expect(code).toBe(0);
      expect(out).toMatch(/^\d{16}\n$/);
      expect(err).toContain(`holds k with fence ${out.trim()}`);
      expect(await isFree(urls, "k")).toBe(true);
    },
  );

  test("hold releases the lock when piped stdin closes, but not if stdin is /dev/null", async () => {
    const { urls } = await fleet();
    const piped = start(urls, ["hold", "piped", "--quiet", "--json", ...PATIENTLY], "pipe");
    const nulled = start(urls, ["hold", "nulled", ...PATIENTLY], "ignore");
    await Promise.all([holds(piped), holds(nulled)]);
    piped.child.stdin?.write("what is said does not matter\n");
    piped.child.stdin?.end();
    const { code, out, err } = await piped.end();
    const [first = "", second = ""] = out.split("\n");
    expect([code, err]).toEqual([0, ""]);
    expect(JSON.parse(first)).toMatchObject({ key: "piped", keys: ["piped"], holder: expect.any(String) });
    expect(JSON.parse(second)).toEqual({ outcome: "released" });
    expect(await isFree(urls, "nulled")).toBe(false);
    nulled.child.kill("SIGINT");
    expect((await nulled.end()).code).toBe(0);
  });

  test("hold extends the lock", async () => {
    const { urls } = await fleet(1);
    const cli = startWithTtl(urls, "8s");
    await holds(cli);
    await using observer = createLocker({ mode: "single", nodes: urls, readOnly: true });
    await untilExtended(observer, "k");
    expect(await isFree(urls, "k")).toBe(false);
    cli.child.kill("SIGINT");
    expect((await cli.end()).code).toBe(0);
  });

  test("hold exits at --max", async () => {
    const { urls } = await fleet();
    const began = performance.now();
    const { code } = await start(urls, ["hold", "k", "--max", "3s", ...PATIENTLY]).end();
    expect(code).toBe(0);
    expect(performance.now() - began).toBeGreaterThan(3_000);
  });

  test("hold --shared admits other readers and refuses a writer", async () => {
    const { urls } = await fleet();
    const readers = [1, 2].map(() => start(urls, ["hold", "k", "--shared", ...PATIENTLY]));
    await Promise.all(readers.map(holds));
    const job = start(urls, ["run", "--key", "k", "--shared", ...PATIENTLY, "--", "echo", "read"]);
    expect(await job.end()).toMatchObject({ code: 0, out: "read\n" });
    expect(await start(urls, ["hold", "k"]).end()).toMatchObject({
      code: 75,
      err: expect.stringMatching(/readers/),
    });
    for (const { child } of readers) child.kill("SIGINT");
    for (const reader of readers) expect((await reader.end()).code).toBe(0);
    expect(await isFree(urls, "k")).toBe(true);
  });

  test("hold exits with 75 and names the holder of a taken key, or with 130 if interrupted while waiting", async () => {
    const cluster = await fleet();
    const first = start(cluster.urls, ["hold", "a", "b", "--owner", "first", ...PATIENTLY]);
    await holds(first);
    const refused = await start(cluster.urls, ["hold", "b"]).end();
    expect([refused.code, refused.out, refused.err]).toEqual([75, "", expect.stringMatching(/\bfirst\b/)]);
    const waiting = start(cluster.urls, ["hold", "a", "--wait", "60s"]);
    await untilSubscribed(cluster);
    waiting.child.kill("SIGINT");
    expect(await waiting.end()).toMatchObject({ code: 130, out: "" });
    first.child.kill("SIGINT");
    expect((await first.end()).code).toBe(0);
    expect((await start(cluster.urls, ["hold", "a", "--max", "1ms", ...PATIENTLY]).end()).code).toBe(0);
  });

  test("hold reports a lost lock and exits with 74", async () => {
    const cluster = await fleet();
    const cli = startWithTtl(cluster.urls, "2s", "--json");
    await holds(cli);
    for (const node of cluster.nodes.slice(1)) await node.kill();
    const { code, out, err } = await cli.end();
    expect([code, err]).toEqual([74, expect.stringMatching(/not extended in time.*not connected/s)]);
    expect(JSON.parse(out.split("\n")[1] ?? "")).toEqual({ outcome: "lost" });
  });

  test("hold exits with 2 without a key or with --max 0", async () => {
    const { urls } = await fleet(1);
    expect((await start(urls, ["hold"]).end()).code).toBe(2);
    expect((await start(urls, ["hold", "k", "--max", "0"]).end()).code).toBe(2);
  });
});

describe("holdfast init --dry-run", () => {
  test("init --dry-run shows what init would do, and writes nothing", async () => {
    const cluster = await startCluster(3);
    cleanUp(() => cluster.stop());
    const { code, out } = await start(cluster.urls, ["init", "--dry-run"]).end();
    expect([code, out.match(/admit it: it votes at once/g)?.length]).toEqual([0, 3]);
    for (const node of cluster.nodes) expect(await node.cli("DBSIZE")).toBe(0);
  });

  test("init --dry-run lists the held locks that init would put at risk", async () => {
    const { urls, nodes } = await fleet();
    await using locker = createLocker({ mode: "quorum", nodes: urls, ...PATIENT, owner: "web-3:812" });
    await locker.ready();
    await using lease = await locker.acquire("invoice:42", { autoExtend: true });
    const { code, out } = await start(urls, ["init", "--dry-run"]).end();
    expect([code, out]).toEqual([1, expect.stringMatching(/^invoice:42 +web-3:812/m)]);
    expect(out).toContain("a second client could acquire it");
    const { out: json } = await start(urls, ["init", "--dry-run", "--json"]).end();
    expect(JSON.parse(json)).toMatchObject({ dryRun: true, locks: [{ holder: lease.holder }] });
    await nodes[2]?.kill();
    expect((await start(urls, ["init", "--dry-run"]).end()).out).toContain(
      "not reach it: connect ECONNREFUSED",
    );
  });
});

test("holdfast demo says what to install if redis-server is missing", async () => {
  const cli = startCli(cleanUp, ["demo"], { PATH: "/nowhere" });
  const { code, err } = await cli.end();
  expect([code, err]).toEqual([69, expect.stringContaining("apt install redis-server")]);
});
