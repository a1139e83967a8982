/** P5: servers that failed over long ago, while only clients without a mandate used them. */
import { Redis } from "ioredis";
import { expect, test } from "vitest";

import { waitFor } from "../../../lab/chaos/machine/wait-for.ts";
import type { ServerNode } from "../../../lab/chaos/servers/server-node.ts";
import { LISTS_KEY } from "../../../src/redis/mandate/record.ts";
import { MARKER_KEY } from "../../../src/node/key-names.ts";
import { markerText, parseMarker } from "../../../src/node/marker-text.ts";
import Redlock from "../../../src/integrations/redlock/index.ts";
import { afterEachTest, serversFor } from "../../harness/clean-up.ts";
import { failure } from "../../harness/failure.ts";
import { releasedModule } from "../released.ts";
import { follow } from "../../harness/replicas.ts";

const cleanUp = afterEachTest();
const servers = serversFor(cleanUp);

const HOUR_US = 3_600_000_000;

function redlockOver(Class: typeof Redlock, nodes: readonly ServerNode[], maxTtlMs: number): Redlock {
  const clients = nodes.map(({ url }) => new Redis(url).on("error", () => {}));
  const redlock = new Class(clients, { holdfast: { maxTtlMs } });
  cleanUp(() => redlock.quit().catch(() => {}));
  return redlock;
}

/** Three promoted replicas, on which the facade of 0.3.0 has locked since an hour ago. */
async function promotedServers(): Promise<readonly ServerNode[]> {
  const { default: Released } = await releasedModule<{ default: typeof Redlock }>(
    "0.3.0",
    "redlock/index.js",
  );
  const { nodes: all } = await servers(6);
  const [primaries, nodes] = [all.slice(0, 3), all.slice(3)];
  const lockOn = async (voters: readonly ServerNode[]) => {
    const redlock = redlockOver(Released, voters, 1_000);
    await redlock.acquire([`before:${voters[0]?.port}`], 1_000, { retryCount: -1 });
    await waitFor(async () => (await Promise.all(voters.map(isAdmitted))).every(Boolean), {
      what: "all are admitted",
    });
    await redlock.quit();
  };
  await lockOn(primaries);
  await Promise.all(nodes.map((node, index) => promote(node, primaries[index] as ServerNode)));
  await lockOn(nodes);
  for (const node of nodes) {
    const marker = parseMarker(await node.cli("GET", MARKER_KEY));
    if (marker === undefined) throw new Error("an admitted server has no marker");
    expect(marker.declared).toBeUndefined();
    await node.cli("SET", MARKER_KEY, markerText({ ...marker, sinceUs: marker.sinceUs - HOUR_US }));
  }
  return nodes;
}

async function promote(replica: ServerNode, primary: ServerNode): Promise<void> {
  await follow(replica, primary);
  await replica.cli("REPLICAOF", "NO", "ONE");
}

async function isAdmitted(node: ServerNode): Promise<boolean> {
  const runId = parseMarker(await node.cli("GET", MARKER_KEY))?.incarnation.split(":")[0];
  return String(await node.cli("INFO", "server")).includes(`run_id:${runId}`);
}

/** A quarantine of this length outlasts the test. */
const MAX_TTL_MS = 600_000;

test("holdfast/redlock needs no quarantine on servers that were promoted long before its upgrade", async () => {
  const redlock = redlockOver(Redlock, await promotedServers(), MAX_TTL_MS);
  expect((await redlock.acquire(["k"], 60_000, { retryCount: 100 })).fence).toBeGreaterThan(0);
});

test("it still waits if a client with a mandate has used these servers or their former primaries", async () => {
  const nodes = await promotedServers();
  for (const node of nodes) await node.cli("SET", LISTS_KEY, "");
  const error = await failure(redlockOver(Redlock, nodes, MAX_TTL_MS).acquire(["k"], 60_000));
  expect(String(error.cause)).toMatch(/failover/);
});
