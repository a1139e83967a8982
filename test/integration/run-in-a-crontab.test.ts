/** `holdfast run` in crontabs and old scripts: started on many machines, and with arguments that are not UTF-8. */
import { execFile } from "node:child_process";
import { promisify } from "node:util";

import { afterAll, beforeAll, expect, test } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import type { Cluster } from "../../lab/chaos/servers/cluster.ts";
import { createLocker } from "../../src/index.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { CLI_MAIN, runCli, startCli } from "../harness/cli.ts";
import { longestRecentTtlMs } from "../harness/findings.ts";
import { startFleet } from "../harness/fleet.ts";
import { notRun, withoutLinux } from "../harness/system.ts";
import { endLockOn } from "../harness/end-lock.ts";

const cleanUp = afterEachTest();
let cluster: Cluster;
beforeAll(async () => {
  cluster = await startFleet(1);
});
afterAll(() => cluster.stop());

function run(key: string, ...more: readonly string[]): ReturnType<typeof runCli> {
  return runCli(["run", "--quiet", "--key", key, ...more, "--", "echo", "ran"], {
    HOLDFAST_NODES: cluster.urls[0] ?? "",
  });
}

test.each([
  ["less than the TTL", 300_000],
  ["more than the TTL", 3_600_000],
])("--hold-at-least keeps the lock after a short command, for %s", async (_, leastMs) => {
  const key = `job:${leastMs}`;
  const began = performance.now();
  expect(await run(key, "--ttl", "10m", "--grace", "1s", "--hold-at-least", `${leastMs}ms`)).toMatchObject({
    code: 0,
    out: "ran\n",
  });
  await using locker = createLocker({ mode: "single", nodes: cluster.urls });
  const attempt = await locker.attempt(key);
  const leftMs = attempt.outcome === "held" ? attempt.remainingMs : 0;
  expect(performance.now() - began + leftMs).toBeGreaterThanOrEqual(leastMs);
  expect(leftMs).toBeGreaterThan(0);
});

const OBEYS = 'trap "exit 0" TERM INT HUP; echo ran; while :; do sleep 0.05; done';

test.each([
  ["--hold-at-least", "1h", "SIGTERM", "echo ran; exec sleep 600", 143],
  ["--once-per", "day", "SIGHUP", "echo ran; exec sleep 600", 129],
  ["--hold-at-least", "1h", "SIGINT", OBEYS, 0],
  ["--once-per", "day", "SIGTERM", OBEYS, 0],
  ["--once-per", "day", "--max", OBEYS, 74],
] as const)(
  "with %s %s, a command that %s told to stop runs again, but only once",
  async (flag, time, stop, script, code) => {
    const key = `stopped${flag}${stop}`;
    const max = stop === "--max" ? ["--max", "1s"] : [];
    const args = ["run", "--key", key, flag, time, ...max, "--", "sh", "-c", script];
    const cli = startCli(cleanUp, args, { HOLDFAST_NODES: cluster.urls[0] ?? "" });
    await waitFor(() => cli.out === "ran\n", { what: "the command runs" });
    if (stop !== "--max") cli.child.kill(stop);
    expect(await cli.end()).toMatchObject({ code });
    expect(await run(key, flag, time)).toMatchObject({ code: 0, out: "ran\n" });
    expect(await run(key, flag, time)).toMatchObject({ code: 75, out: "" });
  },
);

test.each([
  ["TERM", 143],
  ["KILL", 137],
])("a command that SIG%s has ended runs again, although holdfast got no signal", async (signal, code) => {
  const args = [
    "run",
    "--key",
    `ended${signal}`,
    "--once-per",
    "day",
    "--",
    "sh",
    "-c",
    `kill -${signal} $$`,
  ];
  const cli = startCli(cleanUp, args, { HOLDFAST_NODES: cluster.urls[0] ?? "" });
  expect(await cli.end()).toMatchObject({ code });
  expect(await run(`ended${signal}`, "--once-per", "day")).toMatchObject({ code: 0, out: "ran\n" });
});

test("a command that succeeds after a SIGHUP without a terminal counts as run", async () => {
  const args = ["run", "--key", "reloaded", "--once-per", "day", "--", "sh", "-c", OBEYS];
  const cli = startCli(cleanUp, args, { HOLDFAST_NODES: cluster.urls[0] ?? "" });
  await waitFor(() => cli.out === "ran\n", { what: "the command runs" });
  cli.child.kill("SIGHUP");
  expect(await cli.end()).toMatchObject({ code: 0 });
  expect(await run("reloaded", "--once-per", "day")).toMatchObject({ code: 75, out: "" });
});

test.each([
  ["--hold-at-least", "1h"],
  ["--once-per", "day"],
])(
  "with %s, run says despite --quiet that the servers may not remember a finished command",
  async (flag, time) => {
    await using fleet = await startFleet(1);
    const shutDown = `require("node:net").connect(${fleet.nodes[0]?.port}, "127.0.0.1").on("error", () => {}).resume().write("SHUTDOWN NOSAVE\\r\\n")`;
    const flags = ["--quiet", "--key", "job", flag, time, "--nodes", ...fleet.urls];
    expect(await runCli(["run", ...flags, "--", process.execPath, "-e", shutDown])).toMatchObject({
      code: 0,
      err: expect.stringContaining("have not confirmed that they keep the lock on job: it may run again"),
    });
  },
);

test("--once-per shares its period with oncePer, and a failed command counts as run", async () => {
  const args = ["run", "--key", "nightly", "--once-per", "24h", "--", "sh", "-c", "exit 3"];
  const env = { HOLDFAST_NODES: cluster.urls[0] ?? "" };
  expect(await runCli(args, env)).toMatchObject({ code: 3 });
  expect(await runCli(args, env)).toMatchObject({
    code: 75,
    err: expect.stringContaining("has run in this period"),
  });
  await using locker = createLocker({ mode: "single", nodes: cluster.urls });
  expect(await locker.oncePer("day", "nightly", () => {})).toEqual({ ran: false });
  expect((await locker.inspect("nightly")).remainingMs).toBeCloseTo(0.9 * 86_400_000, -6);
});

test.each([
  ["--hold-at-least", "1h"],
  ["--once-per", "day"],
])(
  "with %s, a command that can't start says so despite --quiet, and doesn't count as run",
  async (flag, time) => {
    const args = ["run", "--quiet", "--key", `missing${flag}`, flag, time, "--", "./no-such-command"];
    expect(await runCli(args, { HOLDFAST_NODES: cluster.urls[0] ?? "" })).toMatchObject({
      code: 127,
      err: "holdfast: ./no-such-command cannot be run: ENOENT\n",
    });
    expect(await run(`missing${flag}`, flag, time)).toMatchObject({ code: 0, out: "ran\n", err: "" });
  },
);

test.each([
  ["run", "--key", "taken", "--", "sh", "-c", "echo ran; exec sleep 600"],
  ["hold", "taken"],
])("%s reports a lost lock despite --quiet", async (command, ...args) => {
  const cli = startCli(cleanUp, [command, "--quiet", ...args], { HOLDFAST_NODES: cluster.urls[0] ?? "" });
  await waitFor(() => cli.out !== "", { what: "it holds the lock" });
  await endLockOn(cluster.nodes[0]!, "taken");
  expect(await cli.end()).toMatchObject({ code: 74, err: expect.stringContaining('"taken"') });
});

test.each([
  ["run", 3_600_000, ["--key", "long", "--", "sh", "-c", "echo ran; exec sleep 600"]],
  ["lead", 3_600_000, ["--key", "long", "--", "sh", "-c", "echo ran; exec sleep 600"]],
  ["hold", 3_600_000, ["long"]],
])("%s --ttl 1h lengthens no quarantine, and locks for %i ms", async (command, ttlMs, args) => {
  const cli = startCli(cleanUp, [command, "--ttl", "1h", ...args], { HOLDFAST_NODES: cluster.urls[0] ?? "" });
  await waitFor(() => cli.out !== "", { what: "it holds the lock" });
  await using locker = createLocker({ mode: "single", nodes: cluster.urls });
  const { remainingMs } = await locker.inspect("long");
  expect([remainingMs > 10_000, remainingMs <= ttlMs]).toEqual([ttlMs > 10_000, true]);
  expect(await longestRecentTtlMs(cluster.urls.slice(0, 1))).toBe(10_000);
  cli.child.kill("SIGTERM");
  await cli.end();
});

test.each([
  ["run", "--key", "piped", "--", "true"],
  ["lead", "--key", "piped", "--", "true"],
  ["hold", "piped", "--max", "1ms"],
])("%s reads a config file that is a pipe", async (command, ...args) => {
  const config = JSON.stringify({ mode: "single", nodes: cluster.urls });
  const script = `"$1" "$2" "$3" --config <(echo '${config}') "\${@:4}"`;
  const words = [process.execPath, CLI_MAIN, command, "--ttl", "1m", ...args];
  const { stderr } = await promisify(execFile)("bash", ["-c", script, "sh", ...words]);
  expect(stderr).toContain("holds piped");
});

test.each([
  [["week"], 'must be minute, hour, day or a duration from 1s to 8784h, got "week"'],
  [["500ms"], "from 1s to 8784h"],
  [["day", "--wait", "1s"], "cannot be combined with --wait"],
  [["day", "--shared"], "cannot be combined with --shared"],
  [["day", "--hold-at-least", "1m"], "cannot be combined with --hold-at-least"],
  [["day", "--key", "other"], "takes one --key, got 2"],
])("run refuses --once-per %j", async (more, words) => {
  const { code, err } = await run("refused", "--once-per", ...more);
  expect([code, err.replaceAll(/\s+/g, " ")]).toEqual([2, expect.stringContaining(words)]);
});

test.each([
  ["an argument", `exec "$@" "$(printf 'caf\\351')"`, "word 3 of the command"],
  ["a variable", `NAME=$(printf 'M\\374ller') exec "$@"`, "the environment variable NAME"],
])("run refuses %s that is not UTF-8, instead of passing on other bytes", async (_, script, place) => {
  const command = [process.execPath, CLI_MAIN, "run", "--key", "bytes", "--", "echo", "é"];
  const env = { ...process.env, HOLDFAST_NODES: cluster.urls[0] };
  await expect(promisify(execFile)("sh", ["-c", script, "sh", ...command], { env })).rejects.toMatchObject({
    code: 2,
    stdout: "",
    stderr: expect.stringContaining(`${place} is not valid UTF-8`),
  });
});

test.skipIf(withoutLinux)(`run leaves no password in the process list${notRun(withoutLinux)}`, async () => {
  const nodes = (cluster.urls[0] ?? "").replace("://", "://default:hunter2@");
  const { out } = await runCli([
    "run",
    "--nodes",
    nodes,
    "--key",
    "listed",
    "--",
    "sh",
    "-c",
    "cat /proc/$PPID/cmdline",
  ]);
  expect(out).toContain("holdfast run --nodes *** --key listed");
  expect(out).not.toContain("hunter2");
});
