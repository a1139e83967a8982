/** One crontab line on two machines, of which only one has been upgraded. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";

import { expect, test } from "vitest";

import { waitFor } from "../../../lab/chaos/machine/wait-for.ts";
import { proxied } from "../../../lab/chaos/network/proxy.ts";
import { isRunning } from "../../chaos/processes.ts";
import { startCli } from "../../harness/cli.ts";
import { afterAllTests } from "../../harness/concurrent.ts";
import { startFleet } from "../../harness/fleet.ts";
import { skipFor, withoutLinux } from "../../harness/system.ts";
import { CHECKOUTS } from "../release.ts";

const cleanUp = afterAllTests();

test.concurrent.each([
  ["run", ["--wait", "2m"]],
  ["lead", []],
])("if a quorum loses all data, %s waits out the long --ttl of the release's command", async (name, more) => {
  skipFor(withoutLinux);
  await using fleet = await startFleet(3);
  const proxies = await proxied(fleet);
  for (const proxy of proxies) cleanUp(() => proxy.close());
  const flags = ["--key", "job", "--ttl", "30s", ...more];
  const command = ["--", "sh", "-c", "echo $$; exec sleep 600"];
  const line = (urls: readonly string[]) => [name, ...flags, "--nodes", urls.join(), ...command];
  const main = join(CHECKOUTS.released, "dist/cli/main.js");
  const released = spawn(process.execPath, [main, ...line(proxies.map(({ url }) => url))], {
    env: { PATH: process.env["PATH"] },
    stdio: ["ignore", "pipe", "ignore"],
  });
  cleanUp(() => released.kill("SIGKILL"));
  const pid = Number(String((await once(released.stdout, "data"))[0]));
  expect(isRunning(pid)).toBe(true);

  for (const proxy of proxies) proxy.blackhole(true);
  await Promise.all(fleet.nodes.map((node) => node.cli("FLUSHALL")));
  const today = startCli(cleanUp, line(fleet.urls));
  await waitFor(() => today.out !== "", { what: "today's command runs", timeoutMs: 120_000 });
  expect(isRunning(pid)).toBe(false);
});
