/** What the command of `holdfast run` can do while holdfast is dead or suspended. */
import { expect, test } from "vitest";

import { sleep, waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { createLocker } from "../../src/index.ts";
import { isRunning, isStopped } from "../chaos/processes.ts";
import { CLI_MAIN, startCli } from "../harness/cli.ts";
import { afterAllTests } from "../harness/concurrent.ts";
import { startFleet } from "../harness/fleet.ts";
import { skipFor, withoutLinux } from "../harness/system.ts";

const cleanUp = afterAllTests();
/** It ends by itself, in case nothing stops it. */
const WORKS = "for i in $(seq 3000); do echo works; sleep 0.02; done";

/** The script's first line of output is its pid. */
async function start(script: string, ...flags: string[]) {
  skipFor(withoutLinux);
  const fleet = await startFleet(1);
  cleanUp(() => fleet.stop());
  const command = ["--", "bash", "-c", script];
  const cli = startCli(cleanUp, ["run", "--key", "job", ...flags, "--nodes", ...fleet.urls, ...command], {
    HOLDFAST_NODES: fleet.urls.join(),
  });
  await waitFor(() => cli.out !== "", { what: "the command runs" });
  const pid = Number.parseInt(cli.out);
  /** Loses the server's data, and returns what the command writes once a rival has the key. */
  const workBesideRival = async () => {
    await fleet.nodes[0]?.cli("FLUSHALL");
    await using rival = createLocker({ mode: "single", nodes: fleet.urls });
    await using _lease = await rival.acquire("job", { waitMs: 60_000 });
    const { length } = cli.out;
    await sleep(2_000);
    return cli.out.slice(length);
  };
  return { cli, pid, workBesideRival };
}

test.concurrent.each([1, 2, 3, 4])(
  "if holdfast is killed, the watchdog stops a child that the command starts as it exits (%i)",
  async () => {
    const { cli, workBesideRival } = await start(`trap '(${WORKS}) & exit' TERM; echo $$; sleep 600 & wait`);
    cli.child.kill("SIGKILL");
    await waitFor(() => cli.out.includes("works"), { what: "the child works" });
    expect(await workBesideRival()).toBe("");
  },
);

test.concurrent("if holdfast is killed, a long grace period ends with the lease's validity", async () => {
  const { cli, pid, workBesideRival } = await start(`trap "" TERM; echo $$; ${WORKS}`, "--grace", "5m");
  cli.child.kill("SIGKILL");
  expect(await workBesideRival()).toBe("");
  expect(isRunning(pid)).toBe(false);
});

test.concurrent("the watchdog kills the children that start while it looks for them", async () => {
  const starts = "trap '' TERM; while :; do timeout 600 sh -c 'sleep 2; echo works' & sleep 0.04; done";
  const { cli, workBesideRival } = await start(`echo $$; ${starts}`);
  cli.child.kill("SIGSTOP");
  const work = await workBesideRival();
  cli.child.kill("SIGCONT");
  expect([work, (await cli.end()).code]).toEqual(["", 74]);
});

test.concurrent("Ctrl-Z doesn't keep a command from using its grace period", async () => {
  const script = `trap 'echo tidies' TERM; trap 'echo done; exit' USR1; echo $$; ${WORKS}`;
  const { cli, pid } = await start(script, "--max", "2s", "--grace", "1h");
  await waitFor(() => cli.err.includes("stopping bash"), { what: "the grace period begins" });
  cli.child.kill("SIGTSTP");
  await waitFor(() => isStopped(cli.child.pid!), { what: "holdfast is suspended" });
  process.kill(pid, "SIGUSR1");
  await waitFor(() => !isRunning(pid), { what: "the command ends" });
  cli.child.kill("SIGCONT");
  expect(await cli.end()).toMatchObject({ code: 74, out: expect.stringMatching(/done\n$/) });
});

const TITLED = `perl -e '$0 = "worker"; $SIG{TERM} = "IGNORE"; $| = 1; print "$$\\n"; sleep 600'`;
const nested = (ttl: string, command: string) =>
  `${process.execPath} ${CLI_MAIN} run --key inner --ttl ${ttl} -- ${command}`;

async function startSuspended(script: string) {
  const scene = await start(script, "--ttl", "1h");
  const { cli, pid } = scene;
  cli.child.kill("SIGTSTP");
  await waitFor(() => isStopped(pid) && isStopped(cli.child.pid!), { what: "both are suspended" });
  return scene;
}

test.concurrent("after Ctrl-Z and fg, the command of a nested run goes on", async () => {
  const { cli, pid } = await startSuspended(nested("1h", "sh -c 'echo $$; exec sleep 600'"));
  cli.child.kill("SIGCONT");
  await waitFor(() => !isStopped(pid), { what: "the inner command goes on" });
  cli.child.kill("SIGTERM");
  expect((await cli.end()).code).toBe(128 + 15);
});

test.concurrent.each([
  ["a plain command", `sh -c 'trap "" TERM; echo $$; exec sleep 600'`],
  ["one with a process title", TITLED],
])("during Ctrl-Z, the watchdog of a nested run kills %s whose lease ends", async (_, command) => {
  const { cli, pid } = await startSuspended(nested("10s", command));
  await waitFor(() => !isRunning(pid), { what: "the inner command is killed", timeoutMs: 60_000 });
  cli.child.kill("SIGCONT");
  expect((await cli.end()).code).toBe(74);
});

test.concurrent("if a nested run is killed during Ctrl-Z, the outer one still ends", async () => {
  const { cli } = await startSuspended(nested("1h", "sh -c 'echo $$ $PPID; exec sleep 600'"));
  process.kill(Number(cli.out.split(" ")[1]), "SIGKILL");
  cli.child.kill("SIGCONT");
  expect((await cli.end()).code).toBe(128 + 9);
});

/** Freezes holdfast as soon as it has started perl. */
const FROZEN_AT_SPAWN = `import { ChildProcess } from "node:child_process";
  const { spawn } = ChildProcess.prototype;
  ChildProcess.prototype.spawn = function (options) {
    const result = spawn.call(this, options);
    if (options.file === "perl") process.kill(process.pid, "SIGSTOP");
    return result;
  };`;

test.concurrent(
  "the watchdog kills a command with a process title before it has been told its pid",
  async () => {
    const frozen = `NODE_OPTIONS="--import=data:text/javascript,${encodeURIComponent(FROZEN_AT_SPAWN)}"`;
    const { cli, pid } = await start(`${frozen} ${nested("10s", TITLED)}`, "--ttl", "1h");
    await waitFor(() => !isRunning(pid), { what: "the command is killed", timeoutMs: 60_000 });
    cli.child.kill("SIGCONT");
    expect((await cli.end()).code).toBe(74);
  },
);
