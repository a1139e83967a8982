/** One crontab line on two machines, of which only one has been upgraded. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";

import { expect, test } from "vitest";

import { proxied } from "../../../lab/chaos/network/proxy.ts";
import { isRunning, isStopped } from "../../chaos/processes.ts";
import { afterAllTests } from "../../harness/concurrent.ts";
import { startFleet } from "../../harness/fleet.ts";
import { skipFor, withoutLinux } from "../../harness/system.ts";
import { type Build, CHECKOUTS } from "../release.ts";

const cleanUp = afterAllTests();

const COMMAND = ["--", "sh", "-c", 'trap "" TERM; echo $$; exec sleep 600'];

/** Resolves to its command's pid. */
async function start(build: Build, line: string, urls: readonly string[]): Promise<number> {
  const main = join(CHECKOUTS[build], "dist/cli/main.js");
  const args = [...line.split(" "), "--key", "job", "--nodes", urls.join(), ...COMMAND];
  const child = spawn(process.execPath, [main, ...args], {
    env: { PATH: process.env["PATH"] },
    stdio: ["ignore", "pipe", "ignore"],
  });
  cleanUp(() => child.kill("SIGKILL"));
  return Number(String((await once(child.stdout, "data"))[0]));
}

test.concurrent.each([
  ["run --wait 2m --ttl 30s", "released", "today"],
  ["lead --ttl 30s", "released", "today"],
  ["run --wait 2m --ttl 30s", "today", "released"],
  ["lead --ttl 30s", "today", "released"],
  ["run --wait 2m --ttl 5s --grace 5s", "today", "released"],
] as const)(
  "if a quorum loses all data, `%s` of the %s build ends before the other's begins",
  async (line, first, second) => {
    skipFor(withoutLinux);
    await using fleet = await startFleet(3);
    const proxies = await proxied(fleet);
    for (const proxy of proxies) cleanUp(() => proxy.close());
    const pid = await start(
      first,
      line,
      proxies.map(({ url }) => url),
    );
    expect(isRunning(pid)).toBe(true);

    for (const proxy of proxies) proxy.blackhole(true);
    await Promise.all(fleet.nodes.map((node) => node.cli("FLUSHALL")));
    await start(second, line, fleet.urls);
    // 0.8.0's `run` suspends its command in place of ending it.
    expect(isRunning(pid) && !isStopped(pid)).toBe(false);
  },
);
