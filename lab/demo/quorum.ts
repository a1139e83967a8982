/** The demo's first part: a lock survives dead nodes, signals its loss in time, and fences off late writes. */
import { type Attempt, type DemoClient, KEY, type LeaseStatus, type Stage, TTL_MS } from "./stage.ts";
import type { Timeline } from "./timeline.ts";

interface Scene {
  readonly timeline: Timeline;
  readonly stage: Stage;
  readonly holder: DemoClient;
  readonly contender: DemoClient;
}

export async function survivesInQuorum(timeline: Timeline, stage: Stage): Promise<void> {
  timeline.say("nodes", `${stage.description}, without persistence`);
  await stage.init();
  timeline.say("operator", "declares that no lock is outstanding on these new nodes (init)\n");
  const [holder, contender] = [stage.startClient("holder"), stage.startClient("contender")];
  await Promise.all([holder.ready(), contender.ready()]);
  const scene: Scene = { timeline, stage, holder, contender };
  const fence = await acquiresLock(scene);
  await survivesTwoDeadNodes(scene);
  await refusesContender(scene);
  await quarantinesEmptyNode(scene);
  await signalsLossInTime(scene);
  await passesLockToContender(scene, fence);
  await stopsLateWrites(scene);
  await Promise.all([holder.close(), contender.close()]);
}

async function acquiresLock({ timeline, holder }: Scene): Promise<number> {
  const attempt = await holder.acquire(1_000);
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

async function survivesTwoDeadNodes({ timeline, stage, holder }: Scene): Promise<void> {
  const before = await holder.status();
  await Promise.all([stage.nodes[0]?.kill(), stage.nodes[1]?.kill()]);
  timeline.say("chaos", "kills nodes 1 and 2 (SIGKILL)");
  const status = await waitForStatus(
    { stage, holder },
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

async function refusesContender({ timeline, contender }: Scene): Promise<void> {
  const attempt = await contender.acquire(300);
  printAttempt(timeline, attempt);
  const namesHolder =
    "nodes" in attempt && attempt.nodes.some(({ holder }) => holder?.startsWith("holder#") === true);
  timeline.claim(namesHolder, "a contender in another process is refused, and told by whom, node by node");
}

async function quarantinesEmptyNode({ timeline, stage, holder, contender }: Scene): Promise<void> {
  await stage.nodes[0]?.restartEmpty();
  timeline.say("chaos", "node 1 comes back, with nothing in its memory");
  await stage.until(
    async () => (await contender.states())[0] === "quarantined" || undefined,
    "the contender sees node 1 in quarantine",
  );
  const attempt = await contender.acquire(300);
  printAttempt(timeline, attempt);
  const empty = "nodes" in attempt ? attempt.nodes[0] : undefined;
  const status = await holder.status();
  timeline.claim(
    empty?.reason === "quarantined" && status.isHeld,
    "the empty node has no vote while locks that it forgot may still be held",
  );
}

async function signalsLossInTime({ timeline, stage, holder }: Scene): Promise<void> {
  await stage.nodes[2]?.kill();
  timeline.say("chaos", "kills node 3: two nodes are left that know the lock, and three must");
  const { loss } = await waitForStatus(
    { stage, holder },
    (status) => status.loss !== undefined || !status.isHeld,
    "the holder's signal aborts",
  );
  timeline.say(
    "holder",
    `its signal aborts (${loss?.cause}), ${formatMs(loss?.marginMs ?? 0)} before its validity ends`,
  );
  // The margin depends on this machine's load. What the holder finds when it looks does not.
  timeline.claim(loss !== undefined, "the holder never finds its validity over and its signal quiet");
}

async function passesLockToContender({ timeline, stage, contender }: Scene, oldFence: number): Promise<void> {
  await Promise.all([stage.nodes[1]?.restartEmpty(), stage.nodes[2]?.restartEmpty()]);
  timeline.say("chaos", "nodes 2 and 3 come back, empty too");
  const attempt = await contender.acquire(20_000);
  printAttempt(timeline, attempt);
  const fence = "fence" in attempt ? attempt.fence : 0;
  timeline.claim(
    fence > oldFence,
    `when a quarantine ends the contender has the lock, with a larger fence (+${((fence - oldFence) / 1e6).toFixed(3)} s)`,
  );
}

async function stopsLateWrites({ timeline, holder, contender }: Scene): Promise<void> {
  const fresh = await contender.write();
  timeline.say("contender", `writes with its fence: ${fresh ? "stored" : "refused"}`);
  const late = await holder.write();
  timeline.say("holder", `was paused, and writes with its older fence: ${late ? "stored" : "refused"}`);

  timeline.claim(fresh && !late, "the resource rejects the old holder's write by its fence");
  await contender.release();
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
  { stage, holder }: Pick<Scene, "stage" | "holder">,
  predicate: (status: LeaseStatus) => boolean,
  what: string,
): Promise<LeaseStatus> {
  const find = async () => {
    const status = await holder.status();
    return predicate(status) ? status : undefined;
  };
  return stage.until(find, what);
}

function formatMs(duration: number): string {
  return `${Math.round(duration)} ms`;
}
