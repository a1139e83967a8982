/** The command line, with real processes, nodes and signals. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { type Cluster, startCluster } from "../../lab/chaos/servers/cluster.ts";
import { createLocker } from "../../src/index.ts";
import { RunningCli } from "../harness/cli.ts";
import { failure } from "../harness/failure.ts";
import { startFleet, untilAllVote } from "../harness/fleet.ts";
import { PATIENT, PATIENT_ENV } from "../harness/patient.ts";
import { untilSubscribed } from "../harness/waiters.ts";

let cluster: Cluster;
const running: RunningCli[] = [];
const folder = mkdtempSync(join(tmpdir(), "holdfast-cli-"));

beforeAll(async () => {
  cluster = await startFleet(3);
});
afterAll(async () => {
  rmSync(folder, { recursive: true });
  await cluster.stop();
});
afterEach(() => {
  for (const cli of running.splice(0)) cli.child.kill("SIGKILL");
});

function start(...args: string[]): RunningCli {
  const cli = new RunningCli(args, { ...PATIENT_ENV, HOLDFAST_NODES: cluster.urls.join(",") });
  running.push(cli);
  return cli;
}

function holdfast(...args: string[]): ReturnType<RunningCli["end"]> {
  return start(...args).end();
}

async function elsewhere(env: Record<string, string>, ...args: string[]): ReturnType<RunningCli["end"]> {
  const cli = new RunningCli(args, env);
  running.push(cli);
  return cli.end();
}

const NOWHERE = { HOLDFAST_NODES: "redis://127.0.0.1:1,redis://127.0.0.1:2,redis://127.0.0.1:3" };

describe("holdfast", () => {
  test("--help lists all commands and exit codes, and each command has its own help", async () => {
    const { code, out } = await holdfast("--help");
    expect(code).toBe(0);
    const commands = "run hold list top serve inspect watch release init doctor bench demo chaos sim".split(
      " ",
    );
    for (const command of commands) {
      expect(out).toMatch(new RegExp(`^  ${command} +\\S`, "m"));
      const help = await holdfast(command, "--help");
      expect(help.code, command).toBe(0);
      expect(help.out.length, command).toBeGreaterThan(200);
    }
    for (const exitCode of [0, 1, 2, 69, 74, 75, 130])
      expect(out).toMatch(new RegExp(`^  ${exitCode} `, "m"));
  });

  test("invalid arguments exit with 2 and an explanation", async () => {
    const cases: [string[], RegExp][] = [
      [[], /./],
      [["frobnicate"], /unknown command "frobnicate"/],
      [["inspect"], /no key/],
      [["inspect", "a", "b"], /one key at a time/],
      [["inspect", "a", "--nodes", "http://x"], /nodes must be URLs/],
      [["inspect", "a", "--colour"], /Unknown option '--colour'/],
      [["inspect", "a", "--ttl", "5"], /--ttl must be a duration such as 500ms, 30s or 5m, got "5"/],
      [["inspect", "a", "--ttl", "0"], /ttlMs must be an integer from 1 /],
      [["run", "--key", "a"], /no command/],
      [["run", "--", "ls"], /no key/],
      [["release", "a"], /--force/],
      [["bench", "--at", "0"], /--at must be numbers/],
      [["sim", "--seeds", "x"], /--seeds must be a positive integer/],
    ];
    for (const [args, expected] of cases) {
      const { code, out, err } = await holdfast(...args);
      expect(code, args.join(" ")).toBe(2);
      expect(err + out, args.join(" ")).toMatch(expected);
    }
    const { code, err } = await elsewhere({}, "inspect", "a");
    expect([code, err]).toEqual([2, expect.stringContaining("no nodes: give --nodes")]);
  });

  test("no command takes a key in which the library stores its own data", async () => {
    await using own = await startFleet(1);
    const nodes = ["--nodes", own.urls.join()];
    expect(await holdfast("run", "--key", "a", ...nodes, "--", "true")).toMatchObject({ code: 0 });
    const stored = ((await own.nodes[0]!.cli("KEYS", "*")) as string[]).filter((key) => key !== "a");
    expect(stored).not.toEqual([]);
    for (const key of stored)
      for (const args of [
        ["inspect", key, ...nodes],
        ["watch", key, ...nodes],
        ["release", key, "--force", "--yes", ...nodes],
        ["run", "--key", "a", "--key", key, ...nodes, "--", "true"],
      ]) {
        const { code, err } = await holdfast(...args);
        expect([code, err], args.join(" ")).toEqual([2, expect.stringContaining(`got "${key}"`)]);
      }
  });

  test("reads nodes from flags, the environment or a config file, and never prints a password", async () => {
    const file = join(folder, "holdfast.json");
    writeFileSync(file, JSON.stringify({ mode: "quorum", nodes: cluster.urls, ttlMs: 5_000 }));
    expect((await elsewhere({}, "inspect", "a", "--config", file)).code).toBe(0);
    expect((await elsewhere({ HOLDFAST_CONFIG: file }, "inspect", "a")).code).toBe(0);
    expect((await elsewhere(NOWHERE, "inspect", "a", "--nodes", cluster.urls.join(","))).code).toBe(0);
    for (const command of [["inspect", "a"], ["doctor"]]) {
      const { out, err } = await elsewhere({ HOLDFAST_NODES: "redis://:sesame@127.0.0.1:1" }, ...command);
      expect(out + err).not.toContain("sesame");
    }
  });
});

describe("holdfast run", () => {
  test("run passes key, fence and holder to the command, forwards its output and exit code, and releases", async () => {
    const show =
      "process.stdout.write([process.env.HOLDFAST_KEY, process.env.HOLDFAST_FENCE, process.env.HOLDFAST_HOLDER].join(' ')); process.exit(7)";
    const { code, out, err } = await holdfast("run", "--key", "job", "--", process.execPath, "-e", show);
    expect(code).toBe(7);
    const [key, fence, holder] = out.split(" ");
    expect([key, Number.isSafeInteger(Number(fence))]).toEqual(["job", true]);
    expect(holder).toContain("#");
    expect(err).toContain(`holds job with fence ${fence}`);
    const { out: after } = await holdfast("inspect", "job", "--json");
    expect(JSON.parse(after)).toMatchObject({
      key: "job",
      state: "free",
      holder: null,
      fence: null,
      largestFence: expect.toBeOneOf([Number(fence), Number(fence) + 1]),
    });
  });

  test("run exits with 75 and names the holder of a taken lock, or waits for it with --wait", async () => {
    const first = start("run", "--key", "wait", "--", "sleep", "600");
    await waitFor(() => first.err.includes("holds wait"), { what: "the first has it" });
    const refused = await holdfast("run", "--key", "wait", "--", "echo", "never");
    expect([refused.code, refused.out]).toEqual([75, ""]);
    expect(refused.err).toMatch(/held by .*#/);
    const second = holdfast("run", "--key", "wait", "--wait", "4m", "--quiet", "--", "echo", "turn");
    await untilSubscribed(cluster);
    first.child.kill("SIGTERM");
    expect(await second).toEqual({ code: 0, out: "turn\n", err: "" });
  });

  test("run exits with 69 without a quorum, and names the failed node and its error", async () => {
    const { code, err } = await elsewhere(NOWHERE, "run", "--key", "a", "--", "echo", "never");
    expect(code).toBe(69);
    expect(err).toMatch(/127\.0\.0\.1:1 .*ECONNREFUSED/);
  });

  test("run exits with 127 and releases the lock if the command doesn't exist", async () => {
    const { code, err } = await holdfast("run", "--key", "none", "--", "no-such-command-here");
    expect([code, err]).toEqual([127, expect.stringContaining("cannot be run")]);
    expect(JSON.parse((await holdfast("inspect", "none", "--json")).out)).toMatchObject({ holder: null });
  });

  test("run forwards signals to the command, and exits with 128 + n if signal n kills it", async () => {
    const script =
      "process.on('SIGHUP', () => { console.log('heard'); }); setInterval(() => {}, 100); console.log('up')";
    const cli = start("run", "--key", "signals", "--quiet", "--", process.execPath, "-e", script);
    await waitFor(() => cli.out.includes("up"), { what: "it runs" });
    cli.child.kill("SIGHUP");
    await waitFor(() => cli.out.includes("heard"), { what: "it was told" });
    cli.child.kill("SIGTERM");
    expect((await cli.end()).code).toBe(128 + 15);
    expect(JSON.parse((await holdfast("inspect", "signals", "--json")).out)).toMatchObject({ holder: null });
  });

  test("Ctrl-C while run waits for the lock exits with 130 without running the command", async () => {
    const first = start("run", "--key", "patience", "--", "sleep", "600");
    await waitFor(() => first.err.includes("holds patience"), { what: "the first has it" });
    const second = start("run", "--key", "patience", "--wait", "60s", "--", "echo", "never");
    await untilSubscribed(cluster);
    second.child.kill("SIGINT");
    expect(await second.end()).toMatchObject({ code: 130, out: "" });
    first.child.kill("SIGTERM");
    expect((await first.end()).code).toBe(128 + 15);
  });

  test("if the lock is lost, run kills a command and children that ignore SIGTERM, and exits with 74", async () => {
    const mine = await startFleet(3);
    try {
      // The command and its child both ignore SIGTERM.
      const script = `trap "" TERM; (trap "" TERM; echo up; while true; do sleep 0.05; done) & while true; do sleep 0.05; done`;
      const nodes = mine.urls.join(",");
      const args = ["--ttl", "5s", "--wait", "4m", "--grace", "300ms", "--", "sh", "-c", script];
      const cli = new RunningCli(["run", "--key", "lost", "--nodes", nodes, ...args], {});
      running.push(cli);
      await waitFor(() => cli.out.includes("up"), { what: "it runs" });

      for (const node of mine.nodes.slice(0, 2)) await node.kill();
      // It resolves once the output is closed, which the child holds open for as long as it lives.
      const { code, err } = await cli.end();
      expect(code).toBe(74);

      expect(err).toContain("not extended in time");
    } finally {
      await mine.stop();
    }
  });
});

describe("holdfast inspect, watch, release", () => {
  test("inspect shows a lock on each node, as text or JSON", async () => {
    await using locker = createLocker({ mode: "quorum", nodes: cluster.urls, ...PATIENT });
    await untilAllVote(locker);
    await using lease = await locker.acquire("seen", { owner: "billing-7" });
    const { code, out } = await holdfast("inspect", "seen");
    expect(code).toBe(0);
    expect(out).toContain(`held by ${lease.holder} for`);
    for (const node of cluster.nodes) expect(out).toContain(`127.0.0.1:${node.port}`);
    // No terminal, no colours.
    expect(out).not.toContain("\u001b[");
    const seen = JSON.parse((await holdfast("inspect", "seen", "--json")).out) as { nodes: unknown[] };
    expect(seen).toMatchObject({ holder: lease.holder, fence: lease.fence });
    expect(seen.nodes).toHaveLength(3);
  });

  test("inspect reports 'unknown' and exits with 69 if too few nodes answer", async () => {
    const { code, out } = await elsewhere(NOWHERE, "inspect", "a");
    expect([code, out]).toEqual([69, expect.stringContaining("unknown: too few nodes answered")]);
  });

  test("watch prints a line for every change until it is interrupted", async () => {
    await using locker = createLocker({ mode: "quorum", nodes: cluster.urls, ...PATIENT });
    await locker.ready();
    const cli = start("watch", "watched", "--every", "20ms");
    const plain = start("watch", "watched", "--every", "20ms", "--json");
    await waitFor(() => cli.out.includes("free") && plain.out !== "", { what: "it is free at first" });
    const lease = await locker.acquire("watched");
    const bothSay = (word: string, json: string) => cli.out.includes(word) && plain.out.includes(json);
    await waitFor(() => bothSay(`held by ${lease.holder}`, lease.holder), { what: "it was taken" });
    await lease.release();
    // Reads complete lines and the top-level holder: a slow node may still report null for a held key.
    const lines = () =>
      plain.out
        .split("\n")
        .slice(0, -1)
        .map((line) => JSON.parse(line) as { holder: string | null });
    const isFreeAgain = () => lines().at(-1)?.holder === null && cli.out.includes("released");
    await waitFor(isFreeAgain, { what: "it was given back" });
    for (const each of [cli, plain]) each.child.kill("SIGINT");
    expect((await cli.end()).code).toBe(130);
    await plain.end();
    expect(lines().map(({ holder }) => holder)).toEqual([null, lease.holder, null]);
  });

  test("release --force --yes frees the lock, its holder notices the loss, and the next fence is larger", async () => {
    await using locker = createLocker({ mode: "quorum", nodes: cluster.urls, ...PATIENT });
    await locker.ready();
    const lease = await locker.acquire("stuck");
    const unasked = await holdfast("release", "stuck", "--force");
    expect([unasked.code, unasked.err]).toEqual([2, expect.stringContaining("give --yes")]);
    const { code, out } = await holdfast("release", "stuck", "--force", "--yes", "--json");
    expect([code, JSON.parse(out)]).toEqual([0, { key: "stuck", outcome: "released", holder: lease.holder }]);
    await failure(lease.extend());
    expect(lease.signal.aborted).toBe(true);
    expect(await locker.using("stuck", ({ fence }) => fence)).toBeGreaterThan(lease.fence);
    expect((await holdfast("release", "nobodys", "--force", "--yes")).out).toContain("free already");
  });

  test("release --force removes a lock set by another library", async () => {
    for (const node of cluster.nodes) await node.cli("SET", "foreign", "1b5a97", "PX", 60_000);
    expect((await holdfast("release", "foreign", "--force", "--yes")).code).toBe(0);
    for (const node of cluster.nodes) expect(await node.cli("GET", "foreign")).toBeNull();
  });
});

describe("holdfast init and doctor", () => {
  test("init ends the quarantine of new nodes, but only with --yes", async () => {
    const fresh = await startCluster(3);
    try {
      const nodes = ["--nodes", fresh.urls.join(",")];
      expect((await elsewhere({}, "init", ...nodes)).code).toBe(2);
      const { code, out } = await elsewhere({}, "init", "--yes", ...nodes);
      expect([code, out.match(/admitted/g)?.length]).toEqual([0, 3]);
      expect((await elsewhere({}, "run", "--key", "a", ...nodes, "--", "true")).code).toBe(0);
    } finally {
      await fresh.stop();
    }
  });

  test("doctor reports eviction, replicas and unreachable nodes, with advice", async () => {
    const patients = await startCluster(3);
    const [evicting, replica, dead] = patients.nodes;
    try {
      await evicting?.cli("CONFIG", "SET", "maxmemory", "100mb");
      await evicting?.cli("CONFIG", "SET", "maxmemory-policy", "allkeys-lru");
      await replica?.cli("REPLICAOF", "127.0.0.1", "1");
      const nodes = ["--nodes", patients.urls.join(",")];
      const ill = await elsewhere({}, "doctor", ...nodes);
      expect(ill.code).toBe(1);
      expect(ill.out).toMatch(/warn +eviction +allkeys-lru/i);
      expect(ill.out).toMatch(/FAIL +role +slave/);
      expect(ill.out).toContain("maxmemory-policy noeviction");
      const { out } = await elsewhere({}, "doctor", ...nodes, patients.urls[0] ?? "", "--json").catch(
        () => ill,
      );
      expect(out).toBe("");
      const plain = await elsewhere({}, "doctor", ...nodes, "--json");
      const { shards } = JSON.parse(plain.out) as {
        shards: { findings: { check: string; verdict: string }[] }[];
      };
      expect(
        shards[0]?.findings
          .filter(({ verdict }) => verdict === "bad")
          .map(({ check }) => check)
          .sort(),
      ).toEqual(["lock", "role", "votes"]);
      await dead?.kill();
      await replica?.kill();
      const gone = await elsewhere({}, "doctor", ...nodes);
      expect([gone.code, gone.out]).toEqual([69, expect.stringContaining("ECONNREFUSED")]);
    } finally {
      await patients.stop();
    }
  });

  test("doctor reports no faults for healthy nodes", async () => {
    const { code, out } = await holdfast("doctor");
    expect([code, out]).toEqual([0, expect.stringContaining("0 faults")]);
  });

  test("doctor detects the same server listed under two names", async () => {
    const [url = ""] = cluster.urls;
    const { code, out } = await elsewhere(
      {},
      "doctor",
      "--nodes",
      `${url},${url.replace("127.0.0.1", "localhost")}`,
    );
    expect([code, out]).toEqual([1, expect.stringContaining("are the same server")]);
  });
});

test("holdfast bench and holdfast sim run and print their results", async () => {
  const { code, out } = await holdfast("bench", "--at", "1,5", "--for", "200ms", "--json");
  const { runs } = JSON.parse(out) as { runs: { atOnce: number; perSecond: number; failed: number }[] };
  expect([code, runs.map(({ atOnce }) => atOnce)]).toEqual([0, [1, 5]]);
  for (const { perSecond, failed } of runs) expect([perSecond > 0, failed]).toEqual([true, 0]);
  const many = await elsewhere({}, "sim", "--seeds", "4", "--from", "1");
  expect([many.code, many.out]).toEqual([0, expect.stringContaining("No property was violated.")]);
  const one = await elsewhere({}, "sim", "--seed", "1");
  expect([one.code, one.out]).toEqual([0, expect.stringContaining("sha256 of the history")]);
  expect([many.err, one.err]).toEqual(["", ""]);
});
