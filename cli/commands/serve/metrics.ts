/** The fleet as Prometheus gauges. Keys are not used as labels, since there may be millions. */
import { type FleetView, type NodeView, printable, type SeenLock } from "../../../src/for-cli.ts";
import { waitingCount } from "../../fleet/fleet-view.ts";

const LOCK_STATES: readonly SeenLock["state"][] = ["held", "minority", "unknown"];

interface Sample {
  readonly labels: Readonly<Record<string, string>>;
  readonly value: number | undefined;
}

export function renderMetrics(view: FleetView): string {
  const complete = [{ labels: {}, value: Number(view.isComplete) }];
  const polledAt = [{ labels: {}, value: view.atMs / 1_000 }];
  return [
    ...nodeGauges(view),
    ...lockGauges(view),
    gauge("complete", "1 if no held lock can be missing from these figures", complete),
    gauge("seen_timestamp_seconds", "Time of the last poll of the nodes", polledAt),
  ].join("");
}

function nodeGauges({ nodes, stoppedShards }: FleetView): string[] {
  const samples = (valueOf: (node: NodeView) => number | undefined): Sample[] =>
    nodes.map((each) => ({ labels: { shard: each.shard, node: each.node }, value: valueOf(each) }));
  const states = nodes.map(({ shard, node, state }) => ({ labels: { shard, node, state }, value: 1 }));
  return [
    gauge("node_state", "1 for the current state of the node", states),
    gauge(
      "node_up",
      "1 if the node answered",
      samples(({ answered }) => Number(answered)),
    ),
    gauge(
      "node_latency_seconds",
      "Duration of its last answer",
      samples(({ latencyMs }) => toSeconds(latencyMs)),
    ),
    gauge(
      "node_clock_skew_seconds",
      "Clock of the node, ahead of the median of all nodes",
      samples(({ skewMs }) => toSeconds(skewMs)),
    ),
    gauge(
      "quorum",
      "1 if a lock can be acquired now",
      shardsOf(nodes).map((shard) => ({
        labels: { shard },
        value: Number(!stoppedShards.includes(shard)),
      })),
    ),
  ];
}

function lockGauges({ nodes, locks, atMs, silentShards }: FleetView): string[] {
  const shards = shardsOf(nodes)
    .map((shard) => ({ shard, members: locks.filter((lock) => lock.shard === shard) }))
    // A shard that has never been read has no figures, rather than zeros.
    .filter(
      ({ shard, members }) =>
        members.length > 0 || !silentShards?.has(shard) || silentShards.get(shard) !== undefined,
    );
  const ages = shards.map(({ shard, members }) => {
    const readAtMs = members.reduce(
      (oldest, { lastSeenMs = atMs }) => Math.min(oldest, lastSeenMs),
      silentShards?.get(shard) ?? atMs,
    );
    return { labels: { shard }, value: (atMs - readAtMs) / 1_000 };
  });
  const samples = (valueOf: (members: readonly SeenLock[]) => number): Sample[] =>
    shards.map(({ shard, members }) => ({ labels: { shard }, value: valueOf(members) }));
  const counts = shards.flatMap(({ shard, members }) =>
    LOCK_STATES.map((state) => ({
      labels: { shard, state },
      value: members.filter((lock) => lock.state === state).length,
    })),
  );
  return [
    gauge(
      "locks",
      "Locks on the nodes: held by a quorum, only on a minority (so not held), or unknown, such as the last known ones of silent nodes",
      counts,
    ),
    gauge("waiting", "Clients that wait for a lock", samples(waitingCount)),
    gauge(
      "stale_seconds",
      "Age of the oldest reading in the figures on locks and waiters; 0 if all are current",
      ages,
    ),
    gauge(
      "oldest_lock_seconds",
      "Age of the oldest lock; 0 without one",
      samples((members) => members.reduce((oldest, { ageMs = 0 }) => Math.max(oldest, ageMs), 0) / 1_000),
    ),
  ];
}

function shardsOf(nodes: readonly NodeView[]): string[] {
  return [...new Set(nodes.map(({ shard }) => shard))];
}

function gauge(name: string, help: string, samples: readonly Sample[]): string {
  const lines = samples.flatMap(({ labels, value }) =>
    value === undefined ? [] : [`holdfast_fleet_${name}${formatLabels(labels)} ${value}\n`],
  );
  return `# HELP holdfast_fleet_${name} ${help}\n# TYPE holdfast_fleet_${name} gauge\n${lines.join("")}`;
}

function formatLabels(labels: Readonly<Record<string, string>>): string {
  const pairs = Object.entries(labels).filter(([, value]) => value !== "");
  if (pairs.length === 0) return "";
  return `{${pairs.map(([name, value]) => `${name}="${escapeLabel(value)}"`).join(",")}}`;
}

function escapeLabel(value: string): string {
  return printable(value).replaceAll("\\", "\\\\").replaceAll('"', '\\"').replaceAll("\n", "\\n");
}

function toSeconds(ms: number | undefined): number | undefined {
  return ms === undefined ? undefined : ms / 1_000;
}
