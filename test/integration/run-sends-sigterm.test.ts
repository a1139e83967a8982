/**
 * The command of `run` or `lead` always gets SIGTERM, and time to obey it. Here it is a client of work that runs elsewhere,
 * like `docker run`: that work ends only if the command passes a SIGTERM on.
 */
import { expect, test } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { proxied } from "../../lab/chaos/network/proxy.ts";
import { createLocker } from "../../src/index.ts";
import { childrenOf, isRunning } from "../chaos/processes.ts";
import { CLI_MAIN, startCli } from "../harness/cli.ts";
import { afterAllTests } from "../harness/concurrent.ts";
import { startFleet } from "../harness/fleet.ts";
import { skipFor, withoutLinux } from "../harness/system.ts";
import { endLockOn } from "../harness/end-lock.ts";

const cleanUp = afterAllTests();
const RELAY = `trap "sleep 0.2; echo passed on; exit" TERM; echo $$; while :; do sleep 0.1; done`;

async function start(words: string, size = 1, script = RELAY) {
  skipFor(withoutLinux);
  const fleet = await startFleet(size);
  cleanUp(() => fleet.stop());
  const proxies = await proxied(fleet);
  for (const proxy of proxies) cleanUp(() => proxy.close());
  const cli = startCli(cleanUp, [...words.split(" "), "--key", "job", "--", "sh", "-c", script], {
    HOLDFAST_NODES: proxies.map(({ url }) => url).join(),
  });
  await waitFor(() => cli.out !== "", { what: "the command runs" });
  const pid = Number.parseInt(cli.out);
  return {
    cli,
    fleet,
    pid,
    cutOff: () => proxies.forEach((proxy) => proxy.blackhole(true)),
    expectObeyed: async () => {
      await waitFor(() => !isRunning(pid), { what: "the command ends", timeoutMs: 60_000 });
      await waitFor(() => cli.out.includes("passed on"), { what: "its last words are read" });
    },
  };
}

test.concurrent.each([
  ["is cut off", "run", 1],
  ["is cut off", "run --ttl 1h --shared", 3],
  ["is cut off", "lead --ttl 1h", 1],
  ["SIGSTOP", "run --once-per day", 1],
  ["SIGTSTP", "run --grace 1h", 1],
  ["SIGKILL", "run", 1],
] as const)(
  "holdfast %s in `%s` on %i servers: the work ends before they grant the key after a data loss",
  async (fault, words, size) => {
    const { cli, fleet, cutOff } = await start(words, size);
    if (fault !== "is cut off") cli.child.kill(fault);
    cutOff();
    await Promise.all(fleet.nodes.map((node) => node.cli("FLUSHALL")));
    await using rival = createLocker({ mode: size === 1 ? "single" : "quorum", nodes: fleet.urls });
    await using _lease = await rival.acquire("job", { waitMs: 60_000 });
    expect(cli.out).toContain("passed on");
  },
);

test.concurrent.each([
  ["run", RELAY],
  ["lead", RELAY],
  ["run --ttl 1h", `${process.execPath} ${CLI_MAIN} run --key inner -- sh -c '${RELAY}'`],
])("if the key of `%s` is deleted, SIGTERM still comes first", async (words, script) => {
  const { fleet, expectObeyed } = await start(words, 1, script);
  await endLockOn(fleet.nodes[0]!, "job");
  await expectObeyed();
});

test.concurrent(
  "if the key is deleted, a command that ignores SIGTERM gets no more than an outage's grace period",
  async () => {
    const { cli, fleet } = await start("run --grace 1h", 1, `trap "" TERM; echo $$; exec sleep 600`);
    await endLockOn(fleet.nodes[0]!, "job");
    expect(await cli.end()).toMatchObject({ code: 74, err: expect.stringContaining("killing sh") });
  },
);

test.concurrent(
  "if all processes were frozen until the key has passed, SIGTERM still comes first",
  async () => {
    const { cli, fleet, expectObeyed } = await start("run");
    const all = [cli.child.pid!, ...childrenOf(cli.child.pid)];
    for (const pid of all) process.kill(pid, "SIGSTOP");
    await using rival = createLocker({ mode: "single", nodes: fleet.urls });
    await using _lease = await rival.acquire("job", { waitMs: 60_000 });
    for (const pid of all) process.kill(pid, "SIGCONT");
    await expectObeyed();
    expect((await cli.end()).code).toBe(74);
  },
);

test.concurrent("holdfast stops its command in time while its watchdog is out of action", async () => {
  const { cli, pid, cutOff, expectObeyed } = await start("run");
  const guards = childrenOf(cli.child.pid).filter((child) => child !== pid);
  for (const guard of guards) process.kill(guard, "SIGSTOP");
  cutOff();
  await expectObeyed();
  expect((await cli.end()).code).toBe(74);
});

test.concurrent("a background process that ignores the SIGINT of its command gets SIGTERM", async () => {
  const { cli, expectObeyed } = await start("run --grace 2s", 1, `sh -c '${RELAY}' & wait`);
  cli.child.kill("SIGINT");
  await expectObeyed();
  expect((await cli.end()).code).toBe(130);
});
