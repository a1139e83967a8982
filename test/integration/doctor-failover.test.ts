/** The command line and a primary with a replica, behind a real Sentinel. */
import { expect, test } from "vitest";

import { freePort } from "../../lab/chaos/machine/ports.ts";
import type { ServerNode } from "../../lab/chaos/servers/cluster.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { runCli } from "../harness/cli.ts";
import type { Finding } from "../harness/findings.ts";
import { follow } from "../harness/replicas.ts";
import { startSentinel } from "../harness/sentinel.ts";

const cleanUp = afterEachTest();
const startServers = serversFor(cleanUp);
const NO_FAILOVER_MS = 600_000;

async function examined(nodes: string, env: Readonly<Record<string, string>> = {}) {
  const { code, out } = await runCli(["doctor", "--json", "--nodes", nodes], env);
  const { shards } = JSON.parse(out) as { shards: [{ findings: Finding[] }] };
  return { code, on: (name: string) => shards[0].findings.find(({ check }) => check === name) };
}

test("doctor warns about a primary with a replica only under restartGuard trust, unless waitReplicas is set", async () => {
  const {
    nodes,
    urls: [url = ""],
  } = await startServers(2);
  const [primary, replica] = nodes as [ServerNode, ServerNode];
  expect((await examined(url)).on("failover")).toBeUndefined();
  await follow(replica, primary);

  const advice = expect.stringContaining('restartGuard: "strict"') as string;
  const trust = { HOLDFAST_RESTART_GUARD: "trust" };
  expect((await examined(url, trust)).on("failover")).toMatchObject({ verdict: "warning", advice });
  for (const env of [{}, { ...trust, HOLDFAST_WAIT_REPLICAS: "1" }])
    expect((await examined(url, env)).on("failover")).toMatchObject({ verdict: "good" });
});

test("doctor shows the primary's address for a Sentinel URL, and rejects a Sentinel given as a node", async () => {
  const [primary] = (await startServers(1)).nodes as [ServerNode];
  const sentinel = await startSentinel("locks", primary, NO_FAILOVER_MS);
  cleanUp(() => sentinel.stop());
  const url = `redis+sentinel://127.0.0.1:${sentinel.port}/locks`;
  expect(await runCli(["init", "--yes", "--nodes", url])).toMatchObject({ code: 0 });

  const through = await examined(url);
  expect(through.code).toBe(0);
  expect(through.on("failover")).toMatchObject({ node: `127.0.0.1:${primary.port}`, verdict: "good" });
  expect(await runCli(["run", "--key", "job", "--nodes", url, "--", "true"])).toMatchObject({ code: 0 });
  expect(await runCli(["list", "--nodes", url])).toMatchObject({ code: 0 });

  const direct = await examined(`redis://127.0.0.1:${sentinel.port}`);
  expect(direct.code).toBe(1);
  expect(direct.on("mode")?.advice).toContain("redis+sentinel://");
});

test("doctor exits with 69 if no Sentinel answers", async () => {
  const { code, on } = await examined(`redis+sentinel://127.0.0.1:${await freePort()}/locks`);
  expect([code, on("reachable")?.node]).toEqual([69, "sentinel:locks"]);
});
