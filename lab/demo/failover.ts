/** The demo's second part: a job keeps its lease while Sentinels replace the primary. */
import { createLocker, type HoldfastEvent } from "../../src/index.ts";
import { waitFor } from "../chaos/machine/wait-for.ts";
import type { ReplicaSet } from "../chaos/servers/replica-set.ts";
import type { Timeline } from "./timeline.ts";

const KEY = "nightly-report";

export async function runsThroughFailover(timeline: Timeline, servers: ReplicaSet): Promise<void> {
  const { sentinels, nodes } = servers;
  const [, replica] = nodes;
  if (sentinels === undefined || replica === undefined)
    throw new Error("the demo needs Sentinels and a replica");
  timeline.say("servers", "a primary with a replica, and three Sentinels");
  let extensions = 0;
  const observer = ({ type }: HoldfastEvent): void => {
    if (type === "extended") extensions++;
  };
  const options = { mode: "single", nodes: [sentinels.options], observer } as const;
  await using locker = createLocker(options);
  await using contender = createLocker(options);
  await locker.init({ force: true }); // The demo has just started these servers.
  await using lease = await locker.acquire(KEY, { autoExtend: true });
  const { fence } = lease;
  timeline.say("job", `acquires "${KEY}": fence ${fence}`);

  await servers.failOverTo(replica);
  timeline.say("operator", "orders SENTINEL FAILOVER: the replica is now the primary");
  await waitFor(() => locker.nodes()[0]?.state === "quarantined", { what: "the job sees the new primary" });
  const before = extensions;
  const other = await contender.tryAcquire(KEY, { signal: AbortSignal.timeout(500) }).catch(() => undefined);
  timeline.say("contender", other === undefined ? "is refused" : "acquires");
  await waitFor(() => extensions > before || lease.signal.aborted, { what: "the job's next extension" });
  const left = `${Math.round(lease.remainingMs())} ms valid`;
  timeline.say(
    "job",
    lease.signal.aborted ? "its signal aborts" : `is extended there: fence ${lease.fence}, ${left}`,
  );
  timeline.claim(
    other === undefined && !lease.signal.aborted && lease.fence === fence,
    "the job runs through the failover, with its fence and without a second holder",
  );
  await lease.release(); // The claim has reported any loss.
}
