/** systemd signals every process of a service. The command of `run` or `lead` gets each stop signal once all the same. */
import { readFileSync } from "node:fs";

import { expect, test } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { fleetsFor } from "../harness/fleet.ts";
import { startCli } from "../harness/cli.ts";
import { notRun, withoutLinux } from "../harness/system.ts";

const cleanUp = afterEachTest();
const startServers = fleetsFor(cleanUp);

const COMMAND = `for (const name of ["SIGTERM", "SIGINT"]) process.on(name, () => console.log(name));
process.on("SIGHUP", () => setImmediate(() => process.exit(0)));
setInterval(() => {}, 1000);
console.log("works");`;

function childrenOf(pid: number): number[] {
  return readFileSync(`/proc/${pid}/task/${pid}/children`, "latin1").split(" ").filter(Boolean).map(Number);
}

/** A process that has exited has no command line. */
function isShell(pid: number): boolean {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, "latin1").startsWith("/bin/sh");
  } catch {
    return false;
  }
}

test.skipIf(withoutLinux).each([
  ["run", "SIGTERM", "all processes"],
  ["lead", "SIGINT", "all processes"],
  ["run", "SIGTERM", "holdfast and its watchdog"],
] as const)(
  `%s delivers %s to the command only once when it is sent to %s${notRun(withoutLinux)}`,
  async (command, signal, whom) => {
    const { urls } = await startServers(1);
    const flags = ["--key", "job", "--ttl", "10m", "--nodes", ...urls];
    // Without a guard, the lease stays valid however long holdfast is suspended below.
    const env = { HOLDFAST_RESTART_GUARD: "trust" };
    const cli = startCli(cleanUp, [command, ...flags, "--", process.execPath, "-e", COMMAND], env);
    await waitFor(() => cli.out.includes("works"), { what: "the command runs", timeoutMs: 120_000 });
    const { pid = NaN } = cli.child;
    const isChosen = (child: number): boolean =>
      whom === "all processes" || readFileSync(`/proc/${child}/cmdline`, "latin1").includes("watchdog");
    const children = childrenOf(pid).filter(isChosen);

    // holdfast is suspended meanwhile, so that the time between the signals decides nothing.
    cli.child.kill("SIGSTOP");
    for (const each of [pid, ...children]) process.kill(each, signal);
    await waitFor(() => !children.some(isShell), { what: "the canary has exited", timeoutMs: 120_000 });
    cli.child.kill("SIGCONT");
    await waitFor(() => cli.out.includes(signal), { what: "the command has its signal", timeoutMs: 120_000 });
    const hasCanary = () => childrenOf(pid).some(isShell);
    await waitFor(hasCanary, { what: "holdfast has resumed", timeoutMs: 120_000 });

    // Signals are forwarded in order, so a duplicate would arrive before this one.
    cli.child.kill("SIGHUP");
    expect(await cli.end()).toMatchObject({ code: 0, out: `works\n${signal}\n` });
  },
);
