/** Shows on real servers that a lock survives dead nodes, signals its loss in time, fences off late writes, and outlives a failover. */
import { createLocker } from "../../index.ts";
import { type Cluster, startCluster } from "../chaos/servers/cluster.ts";
import { builtScript, type ClientProcess, spawnClient } from "../chaos/machine/processes.ts";
import { waitFor, waitForValue } from "../chaos/machine/wait-for.ts";
import type { Attempt, LeaseStatus, NodeStatus, ClientOptions } from "./messages.ts";
import { type ResourceServer, ResourceState, serveResource } from "../chaos/client/resource.ts";
import { hasChannelAcl } from "../chaos/servers/redis-binary.ts";
import { startReplicaSet } from "../chaos/servers/replica-set.ts";
import { runsThroughFailover } from "./failover.ts";
import { Timeline } from "./timeline.ts";

const KEY = "invoice:42";
const TTL_MS = 3_000;
/** Longer than the ttl, so that the empty node is still in quarantine when the holder's validity ends. */
const MAX_TTL_MS = 5_000;

interface Stage {
  readonly timeline: Timeline;
  readonly cluster: Cluster;
  readonly holder: ClientProcess;
  readonly contender: ClientProcess;
}

/** Resolves to whether every claim held. Rejects if no server binary is found. */
export async function demo(write: (line: string) => void, hasColours: boolean): Promise<boolean> {
  const timeline = new Timeline(write, hasColours);
  // Sentinels need seconds to find each other, so they start during the first part.
  const starting = hasChannelAcl() ? startReplicaSet(2, {}, true) : undefined;
  const started = starting?.catch(() => undefined);
  try {
    await survivesInQuorum(timeline);
    if (starting === undefined)
      timeline.say("servers", "are too old for the failover, which needs Redis 6.2");
    else await runsThroughFailover(timeline, await starting);
  } finally {
    await (await started)?.stop();
  }
  return timeline.finish();
}

async function survivesInQuorum(timeline: Timeline): Promise<void> {
  const cluster = await startCluster(5);
  const resource = await serveResource(new ResourceState(() => {}));
  const clients: ClientProcess[] = [];
  try {
    timeline.say(
      "nodes",
      `five redis-servers on ports ${cluster.nodes.map(({ port }) => port).join(", ")}, without persistence`,
    );
    await declareNewFleet(cluster, timeline);
    const [holder, contender] = ["holder", "contender"].map((owner) =>
      startClient(owner, cluster, resource),
    ) as [ClientProcess, ClientProcess];
    clients.push(holder, contender);
    await Promise.all(clients.map((client) => client.call("ready")));
    const stage: Stage = { timeline, cluster, holder, contender };
    const fence = await acquiresLock(stage);
    await survivesTwoDeadNodes(stage);
    await refusesContender(stage);
    await quarantinesEmptyNode(stage);
    await signalsLossInTime(stage);
    await passesLockToContender(stage, fence);
    await stopsLateWrites(stage);
    await Promise.all(clients.map((client) => client.call("close")));
  } finally {
    await Promise.all(clients.map((client) => client.kill()));
    resource.close();
    await cluster.stop();
  }
}

async function declareNewFleet({ urls }: Cluster, timeline: Timeline): Promise<void> {
  await using locker = createLocker({ mode: "quorum", nodes: urls, ttlMs: TTL_MS, maxTtlMs: MAX_TTL_MS });
  await locker.init();
  timeline.say("operator", "declares that no lock is outstanding on these new nodes (init)\n");
}

function startClient(owner: string, { urls }: Cluster, resource: ResourceServer): ClientProcess {
  const options: ClientOptions = {
    nodes: urls,
    key: KEY,
    owner,
    ttlMs: TTL_MS,
    maxTtlMs: MAX_TTL_MS,
    resource: resource.url,
  };
  return spawnClient(builtScript("./client.ts", import.meta.url), [JSON.stringify(options)]);
}

async function acquiresLock({ timeline, holder }: Stage): Promise<number> {
  const attempt = (await holder.call("acquire", 1_000)) as Attempt;
  if (!("fence" in attempt))
    throw new Error(`the holder was refused on healthy nodes: ${JSON.stringify(attempt)}`);
  timeline.say(
    "holder",
    `acquires "${KEY}" in ${attempt.tookMs.toFixed(1)} ms: fence ${attempt.fence}, ${formatMs(attempt.remainingMs)} valid`,
  );
  timeline.claim(
    attempt.remainingMs > TTL_MS / 2,
    "a lock on five nodes, with more than half of its ttl as validity",
  );
  return attempt.fence;
}

async function survivesTwoDeadNodes({ timeline, cluster, holder }: Stage): Promise<void> {
  const before = (await holder.call("status")) as LeaseStatus;
  await Promise.all([cluster.nodes[0]?.kill(), cluster.nodes[1]?.kill()]);
  timeline.say("chaos", "kills nodes 1 and 2 (SIGKILL)");
  const status = await waitForStatus(
    holder,
    ({ extensions, loss }) => extensions >= before.extensions + 2 || loss !== undefined,
    "two extensions with two nodes dead",
  );
  timeline.say(
    "holder",
    `was extended ${status.extensions - before.extensions} times since, ${formatMs(status.remainingMs)} valid`,
  );
  timeline.claim(
    status.isHeld && status.loss === undefined,
    "the lease goes on with two of five nodes dead, and so do its extensions",
  );
}

async function refusesContender({ timeline, contender }: Stage): Promise<void> {
  const attempt = (await contender.call("acquire", 300)) as Attempt;
  printAttempt(timeline, attempt);
  const namesHolder =
    "nodes" in attempt && attempt.nodes.some(({ holder }) => holder?.startsWith("holder#") === true);
  timeline.claim(namesHolder, "a contender in another process is refused, and told by whom, node by node");
}

async function quarantinesEmptyNode({ timeline, cluster, holder, contender }: Stage): Promise<void> {
  await cluster.nodes[0]?.restartEmpty();
  timeline.say("chaos", "node 1 comes back, with nothing in its memory");
  await waitFor(async () => ((await contender.call("nodes")) as NodeStatus[])[0]?.state === "quarantined", {
    what: "the contender sees node 1 in quarantine",
  });
  const attempt = (await contender.call("acquire", 300)) as Attempt;
  printAttempt(timeline, attempt);
  const empty = "nodes" in attempt ? attempt.nodes[0] : undefined;
  const status = (await holder.call("status")) as LeaseStatus;
  timeline.claim(
    empty?.reason === "quarantined" && status.isHeld,
    "the empty node has no vote while locks that it forgot may still be held",
  );
}

async function signalsLossInTime({ timeline, cluster, holder }: Stage): Promise<void> {
  await cluster.nodes[2]?.kill();
  timeline.say("chaos", "kills node 3: two nodes are left that know the lock, and three must");
  const { loss } = await waitForStatus(
    holder,
    (status) => status.loss !== undefined,
    "the holder's signal aborts",
  );
  timeline.say(
    "holder",
    `its signal aborts (${loss?.cause}), ${formatMs(loss?.marginMs ?? 0)} before its validity ends`,
  );
  timeline.claim((loss?.marginMs ?? 0) > 0, "the holder is told before its lock can be granted again");
}

async function passesLockToContender(
  { timeline, cluster, contender }: Stage,
  oldFence: number,
): Promise<void> {
  await Promise.all([cluster.nodes[1]?.restartEmpty(), cluster.nodes[2]?.restartEmpty()]);
  timeline.say("chaos", "nodes 2 and 3 come back, empty too");
  const attempt = (await contender.call("acquire", 20_000)) as Attempt;
  printAttempt(timeline, attempt);
  const fence = "fence" in attempt ? attempt.fence : 0;
  timeline.claim(
    fence > oldFence,
    `when a quarantine ends the contender has the lock, with a larger fence (+${((fence - oldFence) / 1e6).toFixed(3)} s)`,
  );
}

async function stopsLateWrites({ timeline, holder, contender }: Stage): Promise<void> {
  const fresh = (await contender.call("write")) === true;
  timeline.say("contender", `writes with its fence: ${fresh ? "stored" : "refused"}`);
  const late = (await holder.call("write")) === true;
  timeline.say("holder", `was paused, and writes with its older fence: ${late ? "stored" : "refused"}`);

  timeline.claim(fresh && !late, "the resource rejects the old holder's write by its fence");
  await contender.call("release");
}

function printAttempt(timeline: Timeline, attempt: Attempt): void {
  if ("fence" in attempt) {
    timeline.say(
      "contender",
      `acquires after ${formatMs(attempt.tookMs)}: fence ${attempt.fence}, ${formatMs(attempt.remainingMs)} valid`,
    );
    return;
  }
  timeline.say("contender", `is refused after ${formatMs(attempt.tookMs)} (${attempt.code})`);
  for (const { node, detail } of attempt.nodes) timeline.detail(`${node}  ${detail}`);
}

async function waitForStatus(
  client: ClientProcess,
  predicate: (status: LeaseStatus) => boolean,
  what: string,
): Promise<LeaseStatus> {
  const find = async () => {
    const status = (await client.call("status")) as LeaseStatus;
    return predicate(status) ? status : undefined;
  };
  return waitForValue(find, { what, timeoutMs: 15_000 });
}

function formatMs(duration: number): string {
  return `${Math.round(duration)} ms`;
}
