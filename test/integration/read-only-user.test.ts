/** `serve` and `top` with a user that may not write report what they can read. */
import { expect, test } from "vitest";

import { createLocker } from "../../src/index.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { startCli } from "../harness/cli.ts";
import { startServers } from "../harness/fleet.ts";

const cleanUp = afterEachTest();

/** As in docs/operations.md. */
const LEAST = "~* +@read +info +time +ping +select +client|setname +pubsub|channels";

test.for([
  ["single", 1, "~* &* +@all -@write", 6.2],
  ["single", 1, "%R~* &* +@all", 7],
  ["quorum", 3, LEAST, 6],
  ["cluster", 3, `${LEAST} +cluster|info +cluster|slots`, 6],
] as const)(
  "serve reports locks and outages in %s mode on %i nodes with the read-only ACL %s",
  async ([mode, size, rules, since], { skip }) => {
    const servers = await startServers(mode, size);
    cleanUp(() => servers.stop());
    const [, version] = /redis_version:(\d+\.\d)/.exec(String(await servers.nodes[0]?.cli("INFO"))) ?? [];
    skip(Number(version) < since, `needs Redis ${since}`);
    for (const node of servers.nodes)
      await node.cli("ACL", "SETUSER", "watch", "on", ">secret", ...rules.split(" "));
    await using locker = createLocker({ mode, nodes: servers.urls, ttlMs: 120_000 });
    await locker.init();
    await locker.acquire("job");

    const nodes = servers.urls.map((url) => url.replace("//", "//watch:secret@")).join(",");
    const page = startCli(cleanUp, [
      "serve",
      "--port",
      "0",
      "--every",
      "200ms",
      "--mode",
      mode,
      "--nodes",
      nodes,
    ]);
    await waitFor(() => page.out.includes("\n"), { what: "it listens", timeoutMs: 120_000 });
    const read = async (path: string) =>
      (await fetch(page.out.trim() + path, { headers: { accept: "application/json" } })).text();
    const shows = (what: string, has: (metrics: string) => boolean) =>
      waitFor(async () => has(await read("metrics")), { what, timeoutMs: 60_000 });
    const [quorum, outage] = [/^holdfast_fleet_quorum\S* 1$/m, /^holdfast_fleet_quorum\S* 0$/m];

    await shows(
      "a quorum and the lock",
      (text) => quorum.test(text) && !outage.test(text) && /state="held"} 1/.test(text),
    );
    expect(await read("metrics")).not.toContain("excluded");
    expect(await read("events")).toContain("Locks work, as far as a read-only user can tell");

    await locker.close({ withinMs: 0 });
    await Promise.all(servers.nodes.map((node) => node.kill()));
    await shows("the outage", (text) => outage.test(text));
  },
);
