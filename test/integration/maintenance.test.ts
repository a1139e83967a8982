/**
 * The commands of docs/operations.md for a rolling restart and a replacement, on real servers. A pause of the machine can cost any
 * lease, so test/scripted/maintenance.test.ts checks what these steps cost a service.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";

import { Redis } from "ioredis";
import { describe, expect, test } from "vitest";

import { createLocker } from "../../src/index.ts";
import { Redlock } from "../../src/integrations/redlock/index.ts";
import { sleep, waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { hasChannelAcl } from "../../lab/chaos/servers/redis-binary.ts";
import { type Cluster, startCluster } from "../../lab/chaos/servers/cluster.ts";
import { CLI_MAIN, runCli } from "../harness/cli.ts";
import { OPERATIONS as PAGE, REPLACEMENTS, STEP_WAIT_MS, stepsOf } from "../harness/maintenance-steps.ts";
import { alarmsOf, startLockProcess } from "../harness/lock-process.ts";

/** A pause of this process must look like no distant server. */
const TIMES = { ttlMs: 6_000, quarantineTtlMs: 6_000, nodeTimeoutMs: 2_000, clockWindowMs: 0 };
const ENV = {
  HOLDFAST_TTL_MS: "6000",
  HOLDFAST_QUARANTINE_TTL_MS: "6000",
  HOLDFAST_NODE_TIMEOUT_MS: "2000",
  HOLDFAST_CLOCK_WINDOW_MS: "0",
};
/** spec/servers.md#when-a-list-is-in-use */
const OUT_OF_USE_MS = 12_000;
const REDLOCK_QUARANTINE_MS = 12_000;

async function startServers(size: number, inUse: number): Promise<Cluster> {
  const cluster = await startCluster(size);
  await using operator = createLocker({ mode: "quorum", nodes: cluster.urls.slice(0, inUse), ...TIMES });
  await operator.init();
  return cluster;
}

/** Runs the manual's script with these servers. Its `ssh` asks this process for the restart. */
async function rollingRestart({ nodes, urls }: Cluster) {
  const [, printed = ""] = /^## Restarts and upgrades\n.*?```sh\n(.*?)```/ms.exec(PAGE) ?? [];
  const script = printed.replace(/for host in [^;]+/, `for host in ${[...nodes.keys()].join(" ")}`);
  const cwd = mkdtempSync(join(tmpdir(), "holdfast-restart-"));
  writeFileSync(join(cwd, "holdfast.json"), JSON.stringify({ mode: "quorum", nodes: urls }));
  const standIns = `holdfast() { "$NODE" "$CLI" "$@" >&2; }\nssh() { echo "$1"; read -r _; }\n`;
  const shell = spawn("sh", ["-c", standIns + script], {
    cwd,
    env: { PATH: process.env["PATH"], NODE: process.execPath, CLI: CLI_MAIN, ...ENV },
  });
  const ended = once(shell, "close").finally(() => rmSync(cwd, { recursive: true }));
  const restarted: number[] = [];
  const times: number[] = [];
  let log = "";
  shell.stderr.on("data", (bytes: Buffer) => (log += bytes.toString()));
  for await (const host of createInterface(shell.stdout)) {
    times.push(performance.now());
    await nodes[Number(host)]?.restartEmpty();
    restarted.push(Number(host));
    shell.stdin.write("\n");
  }
  const [code] = (await ended) as [number];
  const gapsMs = times.map((at, index) => (times[index + 1] ?? performance.now()) - at);
  return { code, restarted, gapsMs, log };
}

/** Takes a lock now and then, as a service does. A call may fail. */
function keepLocking(lock: () => Promise<unknown>): AsyncDisposable {
  const stop = new AbortController();
  const loop = async (): Promise<void> => {
    for (; !stop.signal.aborted; await sleep(100)) await lock().catch(() => {});
  };
  const ended = loop();
  return { [Symbol.asyncDispose]: () => (stop.abort(), ended) };
}

/** One process of the service. */
function startService(nodes: readonly string[]) {
  const client = startLockProcess({ mode: "quorum", nodes, ...TIMES });
  const calls = keepLocking(() => client.call("tryLock", "job"));
  const exit = async (): Promise<void> => {
    await calls[Symbol.asyncDispose]();
    await client.call("close");
    await client.kill();
  };
  return { nodes, client, exit };
}

async function deploy(nodes: readonly string[]) {
  const service = startService(nodes);
  await service.client.call("ready");
  return service;
}

/** Follows the manual's steps to replace the first server with the last, and returns the list that is then in use. */
async function replace({ nodes, urls }: Cluster, heading: string, isDead: boolean) {
  const [oldUrl = "", newUrl = ""] = [urls[0], urls.at(-1)];
  let service = await deploy(urls.slice(0, -1));
  if (isDead) await nodes[0]?.kill();
  for (const step of stepsOf(heading, oldUrl, newUrl)) {
    if (step.does === "run") {
      const env = { ...ENV, HOLDFAST_NODES: service.nodes.join() };
      expect(await runCli(step.args, env)).toMatchObject({ code: 0 });
    } else if (step.does === "roll out") {
      const next = await deploy(step.change(service.nodes));
      await service.exit();
      service = next;
      await sleep(TIMES.ttlMs + STEP_WAIT_MS);
    } else await nodes[0]?.kill();
  }
  await service.exit();
  return service.nodes;
}

describe.concurrent.each([3, 5])("%i servers", (size) => {
  test("the manual's rolling restart waits for holdfast/redlock, whose quarantine is longer than the command's", async () => {
    await using cluster = await startServers(size, size);
    const clients = cluster.urls.map((url) => new Redis(url).on("error", () => {}));
    const redlock = new Redlock(clients, { holdfast: { maxTtlMs: REDLOCK_QUARANTINE_MS } }).on(
      "error",
      () => {},
    );
    const lock = () =>
      redlock.acquire(["job"], TIMES.ttlMs, { retryCount: -1 }).then((held) => held.release());
    try {
      await lock();
      await using _ = keepLocking(lock);
      const { code, restarted, gapsMs, log } = await rollingRestart(cluster);
      expect({ code, restarted }, log).toEqual({ code: 0, restarted: [...cluster.nodes.keys()] });
      // A slow machine only lengthens a gap.
      expect(Math.min(...gapsMs), log).toBeGreaterThan(REDLOCK_QUARANTINE_MS);
    } finally {
      for (const client of clients) client.disconnect();
    }
  });

  test.each(REPLACEMENTS)("the commands of %j succeed, and leave no warning", async (heading, isDead) => {
    await using cluster = await startServers(size + 1, size);
    const list = await replace(cluster, heading, isDead);
    expect(list).toEqual(cluster.urls.slice(1));

    await sleep(OUT_OF_USE_MS); // The list in between is now out of use.
    const later = await deploy(list);
    const doctor = await runCli(["doctor", "--nodes", list.join()], ENV);
    expect(doctor.out).not.toContain("fleet of");
    expect(await alarmsOf(later.client)).toEqual([]);

    await cluster.nodes[0]?.restart();
    const forgotten = startService(cluster.urls.slice(0, -1));
    // If it is refused before it has left an entry, the service never learns of it.
    const isReported = async () =>
      [...(await alarmsOf(forgotten.client)), ...(await alarmsOf(later.client))].some((text) =>
        text.includes("may not overlap"),
      );
    await waitFor(isReported, { what: "a process with the old list is reported" });
    await Promise.all([later.exit(), forgotten.exit()]);
  });
});

test.concurrent.each([1, 3])(
  "release --force ends a lease while all of %i servers are in quarantine",
  async (size) => {
    await using cluster = await startCluster(size, { aof: true });
    const options = {
      mode: size === 1 ? "single" : "quorum",
      nodes: cluster.urls,
      restartGuard: "strict",
      ttlMs: 600_000,
      quarantineTtlMs: 600_000,
    } as const;
    const holder = createLocker(options);
    try {
      await holder.init();
      const lease = await holder.acquire("job");
      await Promise.all(cluster.nodes.map((node) => node.restart()));
      await waitFor(() => holder.nodes().every(({ state }) => state === "quarantined"), {
        what: "the quarantine",
      });
      await lease.extend();
      const env = {
        HOLDFAST_NODES: cluster.urls.join(),
        HOLDFAST_RESTART_GUARD: "strict",
        HOLDFAST_QUARANTINE_TTL_MS: "600000",
      };
      expect(await runCli(["release", "--force", "--yes", "job"], env)).toMatchObject({
        code: 0,
        out: "job: released\n",
      });
      await expect(lease.extend()).rejects.toThrow();
      expect(await Promise.all(cluster.nodes.map((node) => node.cli("GET", "job")))).toEqual(
        cluster.nodes.map(() => null),
      );
    } finally {
      await holder.close({ withinMs: 0 });
    }
  },
);

test.skipIf(!hasChannelAcl())(
  "the manual's ACL user survives a restart, whichever way it is stored",
  async () => {
    const [, rules = ""] = /ACL SETUSER (holdfast [^`]+)```/.exec(PAGE) ?? [];
    const words = rules.trim().split(/\s+/);
    await using rewritten = await startCluster(1, { config: [] });
    await using configured = await startCluster(1, { config: [`user ${words.join(" ")}`] });
    await rewritten.nodes[0]?.cli("ACL", "SETUSER", ...words);
    await rewritten.nodes[0]?.cli("CONFIG", "REWRITE");
    expect(PAGE).toMatch(/Run `CONFIG REWRITE`.*`user` in place of `ACL SETUSER`/);
    for (const node of [...rewritten.nodes, ...configured.nodes]) {
      await node.restartEmpty();
      await using locker = createLocker({
        mode: "single",
        nodes: [node.url.replace("//", "//holdfast:secret@")],
      });
      await locker.init();
      expect(await locker.using("job", ({ fence }) => fence)).toBeGreaterThan(0);
    }
  },
);
