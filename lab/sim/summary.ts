/** Totals of many runs, as plain data that threads can exchange. */
import { eventsOf, type History, type HistoryEvent } from "../history/history.ts";
import type { Run } from "./swarm.ts";

interface Failure {
  readonly seed: string;
  readonly violations: Run["violations"];
}

export interface Summary extends Record<(typeof SUMS)[number], number> {
  /** The longest time from healing to a client's lease, ms. */
  slowestRecoveryMs: number;
  /** The number of runs on each topology. */
  topologies: Record<string, number>;
  faults: Record<string, number>;
  failures: Failure[];
}

const SUMS = [
  "runs",
  "brokenRuns", // Runs that break an assumption on purpose.
  "virtualMs",
  "events",
  "acquires",
  "leases",
  "extensions",
  "votes",
  "losses",
  "survivors",
  "probes",
  "storedWrites",
  "refusedWrites",
] as const;

export function emptySummary(): Summary {
  const zeros = Object.fromEntries(SUMS.map((field) => [field, 0])) as Record<keyof Summary, number>;
  return { ...zeros, slowestRecoveryMs: 0, topologies: {}, faults: {}, failures: [] };
}

export function summaryOf({ plan, history, violations, virtualMs }: Run): Summary {
  const count = (matches: (event: HistoryEvent) => boolean) => history.filter(matches).length;
  return {
    runs: 1,
    brokenRuns: plan.broken.length > 0 ? 1 : 0,
    virtualMs,
    events: history.length,
    acquires: count(({ type }) => type === "acquiring"),
    leases: count(({ type }) => type === "acquired"),
    extensions: count(({ type }) => type === "extended"),
    votes: count(({ type }) => type === "vote"),
    losses: count(({ type }) => type === "lost"),
    survivors: plan.isStrict ? survivorsOf(history) : 0,
    probes: count(({ type }) => type === "probed"),
    storedWrites: count((event) => event.type === "write" && event.isStored),
    refusedWrites: count((event) => event.type === "write" && !event.isStored),
    slowestRecoveryMs: recoveryOf(history),
    topologies: { [plan.topology?.kind ?? "standalone"]: 1 },
    faults: faultsOf(history),
    failures: violations.length === 0 ? [] : [{ seed: plan.seed, violations }],
  };
}

export function added(a: Summary, b: Summary): Summary {
  const sum = {
    ...a,
    topologies: addedCounts(a.topologies, b.topologies),
    faults: addedCounts(a.faults, b.faults),
    failures: [...a.failures, ...b.failures],
  };
  for (const field of SUMS) sum[field] += b[field];
  sum.slowestRecoveryMs = Math.max(a.slowestRecoveryMs, b.slowestRecoveryMs);
  return sum;
}

function addedCounts(a: Record<string, number>, b: Record<string, number>): Record<string, number> {
  const sum = { ...a };
  for (const [name, times] of Object.entries(b)) sum[name] = (sum[name] ?? 0) + times;
  return sum;
}

/** The number of leases that one server granted alone and another one extended: they have outlived a failover (L7). */
export function survivorsOf(history: History): number {
  const grantedBy = new Map<string, string>();
  const moved = new Set<string>();
  const holders = new Map<string, string>();
  const survivors = new Set<string>();
  for (const event of history) {
    if (event.type === "acquired" && event.quorum === 1) holders.set(event.op, event.holder);
    if (event.type === "extended" && moved.has(holders.get(event.op) ?? "")) survivors.add(event.op);
    if (event.type !== "vote" || event.vote !== "granted" || event.request === "release") continue;
    if (event.request !== "extend") grantedBy.set(event.holder, event.node);
    else if (grantedBy.get(event.holder) !== event.node) moved.add(event.holder);
  }
  return survivors.size;
}

/** The time from healing until every client has had a lease, in ms. */
function recoveryOf(history: readonly HistoryEvent[]): number {
  const healedAt = history.find(({ type }) => type === "healed")?.at ?? Infinity;
  const firsts = new Map<string, number>();
  for (const event of history) {
    if (event.type === "acquired" && event.at >= healedAt && !firsts.has(event.client))
      firsts.set(event.client, event.at - healedAt);
  }
  return Math.max(0, ...firsts.values());
}

export function faultsOf(history: History): Record<string, number> {
  const faults: Record<string, number> = {};
  for (const { fault } of eventsOf(history, "fault")) faults[fault] = (faults[fault] ?? 0) + 1;
  return faults;
}
