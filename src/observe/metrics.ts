/** The metrics of all exporters, derived from events. */
import { type HoldfastEvent, type Observer, type Watchable, watchableOf } from "../events.ts";
import type { LossCause, NodeReport } from "../errors.ts";

export interface Metric {
  readonly type: "counter" | "gauge" | "histogram";
  readonly help: string;
  readonly labels: readonly string[];
  /** Label values whose series start at 0; otherwise Prometheus would miss their first increase. */
  readonly known: readonly string[];
}

/** The upper bounds of all histograms, in seconds. */
export const BUCKETS: readonly number[] = [
  0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 300,
];

const OUTCOMES: Readonly<Record<string, string>> = {
  ACQUIRE_TIMEOUT: "timeout",
  QUORUM_UNREACHABLE: "unreachable",
  QUEUE_FULL: "queue_full",
  LOCKER_CLOSED: "closed",
  CONTENDED: "contended",
  ABORTED: "aborted",
};

const ACQUIRE_OUTCOMES: readonly string[] = ["acquired", ...Object.values(OUTCOMES)];
const LOSS_CAUSES: readonly LossCause[] = ["expired", "gone", "max-hold", "closed"];

const counter = metricFactory("counter");
const gauge = metricFactory("gauge");
const histogram = metricFactory("histogram");

const TABLE = {
  acquire_duration_seconds: histogram("Duration of a call, waiting included", ["outcome"], ACQUIRE_OUTCOMES),
  acquire_attempts_total: counter("Attempts at the nodes to acquire a lock", ["outcome"], ACQUIRE_OUTCOMES),
  leases: gauge("Leases that this process holds now"),
  hold_duration_seconds: histogram("Time from acquire to release", ["outcome"]),
  release_margin_seconds: histogram("Validity left when the release began; 0 if it had ended"),
  extensions_total: counter("Extensions by outcome", ["outcome"], ["renewed", "unknown", "lost"]),
  extension_duration_seconds: histogram("Duration of successful extensions"),
  losses_total: counter("Leases lost before their release", ["cause"], LOSS_CAUSES),
  loss_margin_seconds: histogram(
    "Validity left when a loss was signalled; 0 if it had ended",
    ["cause"],
    LOSS_CAUSES,
  ),
  node_votes_total: counter("Answers of each node to the last attempt of a call, and to failed extensions", [
    "node",
    "verdict",
    "reason",
  ]),
  node_latency_seconds: histogram("Response time of a node", ["node"]),
  node_state: gauge(
    "1 for the current state of the node: connecting, unreachable, excluded, unadmitted, quarantined or admitted",
    ["node", "state"],
  ),
  node_clock_skew_seconds: gauge("Clock of the node, ahead of the median of all nodes", ["node"]),
  clock_jumps_total: counter("Forward jumps of this machine's clocks: suspends, and steps of the wall clock"),
  clock_rate: gauge("Rate of the nodes' clocks by this client's clock, if they are more than 1 % faster"),
};

/** By their Prometheus names. */
const METRICS: Readonly<Record<string, Metric>> = TABLE;

function metricFactory(type: Metric["type"]) {
  return (help: string, labels: readonly string[] = [], known: readonly string[] = []): Metric => {
    return { type, help, labels, known };
  };
}

export type Recorder = (value: number, labels?: Readonly<Record<string, string>>) => void;
type Recorders = Record<keyof typeof TABLE, Recorder>;

/** An observer that feeds one recorder per metric. A recorder that is given `onRead` calls it whenever its metric is read. */
export function measured(
  recorderOf: (name: string, metric: Metric, onRead?: () => void) => Recorder,
): Observer {
  const lockers = new WatchedLockers();
  const entries = Object.entries(METRICS).map(([name, metric]) => [
    name,
    recorderOf(name, metric, name === "node_state" ? () => lockers.watch() : undefined),
  ]);
  const record = Object.fromEntries(entries) as Recorders;
  const states = new Map<string, string>();
  const held = new Set<string>();
  return (event) => {
    measure(event, record);
    if ("nodes" in event) measureVotes(event.nodes, record);
    if (event.type === "acquired") record.leases(held.add(leaseId(event)).size);
    else if (event.type === "lost" || event.type === "released") {
      held.delete(leaseId(event));
      record.leases(held.size);
    } else if (event.type === "node") {
      const { node, state } = event;
      lockers.add(watchableOf(event));
      // Alerts count `admitted` series, so a node that was down from the start needs one too.
      const zeros = new Set([states.get(node) ?? state, state === "connecting" ? state : "admitted"]);
      for (const other of zeros) if (other !== state) record.node_state(0, { node, state: other });
      record.node_state(1, { node, state });
      states.set(node, state);
    }
  };
}

/** An idle locker checks its servers rarely, unless their states are being read. Keeps no closed locker in memory. */
class WatchedLockers {
  readonly #known = new WeakSet<Watchable>();
  readonly #all = new Set<WeakRef<Watchable>>();
  readonly #collected = new FinalizationRegistry<WeakRef<Watchable>>((ref) => this.#all.delete(ref));

  add(locker: Watchable | undefined): void {
    if (locker === undefined || this.#known.has(locker)) return;
    const ref = new WeakRef(locker);
    this.#known.add(locker);
    this.#all.add(ref);
    this.#collected.register(locker, ref);
  }

  watch(): void {
    for (const ref of this.#all) ref.deref()?.watch();
  }
}

function measure(event: HoldfastEvent, record: Recorders): void {
  switch (event.type) {
    case "acquired":
    case "acquire-failed": {
      const outcome = event.type === "acquired" ? "acquired" : (OUTCOMES[event.code] ?? "error");
      record.acquire_duration_seconds(event.waitedMs / 1_000, { outcome });
      return record.acquire_attempts_total(event.attempts, { outcome });
    }
    case "extended":
      record.extensions_total(1, { outcome: "renewed" });
      return record.extension_duration_seconds(event.durationMs / 1_000);
    case "extension-failed":
      return record.extensions_total(1, { outcome: event.outcome });
    case "lost":
      record.losses_total(1, { cause: event.cause });
      return record.loss_margin_seconds(event.marginMs / 1_000, { cause: event.cause });
    case "released":
      record.hold_duration_seconds(event.heldMs / 1_000, { outcome: event.outcome });
      return record.release_margin_seconds(event.remainingMs / 1_000);
    case "node-clock":
      return record.node_clock_skew_seconds(event.skewMs / 1_000, { node: event.node });
    case "clock-jump":
      return record.clock_jumps_total(1);
    case "clock-rate":
      return record.clock_rate(event.rate);
    default:
  }
}

function measureVotes(nodes: readonly NodeReport[], record: Recorders): void {
  for (const { node, verdict, reason, latencyMs } of nodes) {
    record.node_votes_total(1, { node, verdict, reason });
    if (latencyMs !== undefined) record.node_latency_seconds(latencyMs / 1_000, { node });
  }
}

/** Keys and fence identify a lease. */
export function leaseId(lease: { readonly keys: readonly string[]; readonly fence: number }): string {
  return `${lease.fence} ${lease.keys.join(" ")}`;
}
