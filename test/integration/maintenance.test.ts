/** The rolling restart and the replacements of docs/operations.md, on real servers under load. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";

import { describe, expect, test } from "vitest";

import { RECENT_US } from "../../src/fleet/guard/recorded-ttls.ts";
import { createLocker, type HoldfastEvent } from "../../src/index.ts";
import { sleep, waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { hasChannelAcl } from "../../lab/chaos/servers/redis-binary.ts";
import { machine } from "../../src/locker/environment.ts";
import { Locker } from "../../src/locker/locker.ts";
import { type Cluster, startCluster } from "../../lab/chaos/servers/cluster.ts";
import { CLI_MAIN, runCli } from "../harness/cli.ts";
import { type Cost, NO_COST, startLoad, startRedlockLoad } from "../harness/steady-load.ts";

const PAGE = readFileSync(new URL("../../docs/operations.md", import.meta.url), "utf8");

/** A busy machine pauses this process for a second or two, which must cost no lease and look like no distant server. */
const TIMES = { ttlMs: 6_000, nodeTimeoutMs: 2_000, clockWindowMs: 0 };
const ENV = { HOLDFAST_TTL_MS: "6000", HOLDFAST_NODE_TIMEOUT_MS: "2000", HOLDFAST_CLOCK_WINDOW_MS: "0" };
const REDLOCK_QUARANTINE_MS = 12_000;

async function startServers(size: number, inUse: number): Promise<Cluster> {
  const cluster = await startCluster(size);
  await using operator = createLocker({ mode: "quorum", nodes: cluster.urls.slice(0, inUse), ...TIMES });
  await operator.init();
  return cluster;
}

/** Runs the manual's script with these servers. Its `ssh` asks this process for the restart. */
async function rollingRestart({
  nodes,
  urls,
}: Cluster): Promise<{ code: unknown; restarted: number[]; log: string }> {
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
  let log = "";
  shell.stderr.on("data", (bytes: Buffer) => (log += bytes.toString()));
  for await (const host of createInterface(shell.stdout)) {
    await nodes[Number(host)]?.restartEmpty();
    restarted.push(Number(host));
    shell.stdin.write("\n");
  }
  return { code: (await ended)[0], restarted, log };
}

/** One process of the service, under load. */
async function deploy(nodes: readonly string[]) {
  const alarms: string[] = [];
  const warn = (code: string, message: string) => void (code === "HOLDFAST_NODES" && alarms.push(message));
  const observer = (event: HoldfastEvent) =>
    void (event.type === "mixed-options" && alarms.push(event.others));
  const locker = new Locker({ mode: "quorum", nodes, observer, ...TIMES }, { ...machine, warn });
  const load = await startLoad(locker, TIMES.ttlMs);
  const exit = async (): Promise<Cost> => {
    await using _ = locker;
    return await load.stop();
  };
  return { nodes, locker, alarms, exit };
}

/** The second column of the table under this heading. */
function stepsOf(heading: string): string[] {
  const [, section = ""] = PAGE.split(`### ${heading}\n`);
  return [...(section.split("\n#")[0] ?? "").matchAll(/^\| \d +\| (.*?) +\|/gm)].map(([, step = ""]) => step);
}

/** Follows the manual's steps to replace the first server with the last. */
async function replace({ nodes, urls }: Cluster, heading: string, isDead: boolean) {
  const [oldUrl = "", newUrl = ""] = [urls[0], urls.at(-1)];
  const costs: Cost[] = [];
  const listWarnings: string[] = [];
  let service = await deploy(urls.slice(0, -1));
  const retire = async (): Promise<void> => {
    costs.push(await service.exit());
    listWarnings.push(...service.alarms.filter((text) => text.includes("may not overlap")));
  };
  const rollOut = async (list: readonly string[]): Promise<void> => {
    const next = await deploy(list);
    // Each generation in turn holds a lock that the other wants.
    for (const [holder, rival] of [
      [service, next],
      [next, service],
    ] as const)
      await holder.locker.using("shared", { waitMs: 60_000 }, async () =>
        expect(await rival.locker.tryAcquire("shared")).toBeUndefined(),
      );
    await retire();
    service = next;
    await sleep(TIMES.ttlMs + 17_000); // The manual's wait.
  };
  if (isDead) await nodes[0]?.kill();
  for (const step of stepsOf(heading)) {
    const [, command] = /^Run `holdfast ([^`]+)` with that list$/.exec(step) ?? [];
    if (command !== undefined) {
      const env = { ...ENV, HOLDFAST_NODES: service.nodes.join() };
      expect(await runCli(command.replace("OLD", oldUrl).split(" "), env)).toMatchObject({ code: 0 });
    } else if (step.endsWith("with NEW added")) await rollOut([...service.nodes, newUrl]);
    else if (step.endsWith("with OLD removed")) await rollOut(service.nodes.filter((url) => url !== oldUrl));
    else if (step === "Stop OLD") await nodes[0]?.kill();
    else throw new Error(`unknown step: ${step}`);
  }
  await sleep(TIMES.ttlMs); // A lease that the last step has cost ends within this time.
  await retire();
  return { list: service.nodes, costs, listWarnings };
}

describe.concurrent.each([3, 5])("%i servers", (size) => {
  test("the manual's rolling restart costs no call and no lease, although holdfast/redlock waits longer than the command", async () => {
    await using cluster = await startServers(size, size);
    const locker = createLocker({ mode: "quorum", nodes: cluster.urls, ...TIMES });
    try {
      const loads = [
        await startLoad(locker, TIMES.ttlMs),
        await startRedlockLoad(cluster.urls, TIMES.ttlMs, REDLOCK_QUARANTINE_MS),
      ];
      const { code, restarted, log } = await rollingRestart(cluster);
      expect(await Promise.all(loads.map((load) => load.stop())), log).toEqual([NO_COST, NO_COST]);
      expect({ code, restarted }, log).toEqual({ code: 0, restarted: [...cluster.nodes.keys()] });
    } finally {
      await locker.close({ withinMs: 0 });
    }
  });

  test.each([
    ["Replacing a server that works", false],
    ["Replacing a dead server", true],
  ])("the steps of %j cost no call and no lease, and leave no warning", async (heading, isDead) => {
    await using cluster = await startServers(size + 1, size);
    const { list, costs, listWarnings } = await replace(cluster, heading, isDead);
    expect(list).toEqual(cluster.urls.slice(1));
    expect({ costs, listWarnings }).toEqual({ costs: [NO_COST, NO_COST, NO_COST], listWarnings: [] });

    await sleep(RECENT_US / 1_000 - TIMES.ttlMs); // The list in between is now out of use.
    const later = await deploy(list);
    const doctor = await runCli(["doctor", "--nodes", list.join()], ENV);
    expect(doctor.out).not.toContain("fleet of");
    expect(later.alarms).toEqual([]);

    await cluster.nodes[0]?.restart();
    const forgotten = await deploy(cluster.urls.slice(0, -1));
    const isReported = () => later.alarms.some((text) => text.includes("may not overlap"));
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
        HOLDFAST_TTL_MS: "600000",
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
