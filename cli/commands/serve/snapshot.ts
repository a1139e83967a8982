/** What the page of `serve` shows of one poll. Its texts are those of `list` and `top`. Pure. */
import {
  counted,
  type FleetView,
  formatDuration,
  type NodeView,
  printable,
  type SeenLock,
} from "../../../src/for-cli.ts";
import { fleetToJson, hasText, type Order, ORDERS, sortLocks, waitingCount } from "../../fleet/fleet-view.ts";
import {
  anomaliesOf,
  describeCounts,
  describeNode,
  describeSilence,
  describeWaiter,
  lockCells,
} from "../../output/lock-rows.ts";

/** Locks shown on the page. The count and the filter still cover all. */
const LOCKS_MAX = 500;
/** Further readers and waiters of one lock are only counted. */
const DETAILS_MAX = 100;

export interface LockQuery {
  readonly filter: string;
  readonly order: Order;
}

export function parseLockQuery(query: URLSearchParams): LockQuery {
  const order = ORDERS.find((each) => each === query.get("order")) ?? "age";
  return { filter: query.get("filter") ?? "", order };
}

/** `matchCount` counts all matching locks, including those beyond `LOCKS_MAX`. Only the page's own polls get `extras`, and its texts. */
export function renderSnapshot(view: FleetView, { filter, order }: LockQuery, extras?: object): string {
  const matching = view.locks.filter((lock) => hasText(lock, filter));
  const locks = sortLocks(matching, order).slice(0, LOCKS_MAX);
  const snapshot = {
    ...fleetToJson({ ...view, locks }),
    lockCount: view.locks.length,
    matchCount: matching.length,
    waiting: waitingCount(view.locks),
    verdict: view.verdict,
    ...extras,
    page: extras && {
      summary: summaryOf(view),
      silence: describeSilence(view),
      nodes: view.nodes.map(nodeRow),
      locks: locks.map(lockRow),
      extent: extentOf(view, locks.length, matching.length, filter.trim()),
    },
  };
  // Escapes control characters for display. /fleet.json keeps the raw text.
  return JSON.stringify(snapshot, (_, value: unknown) =>
    typeof value === "string" ? printable(value) : value,
  );
}

function summaryOf(view: FleetView): string {
  const voters = `${view.nodes.filter(({ votes }) => votes).length} of ${counted(view.nodes.length, "node")} may vote`;
  const time = `asked at ${new Date(view.atMs).toISOString().slice(11, 19)} UTC`;
  return (view.verdict.canLock ? "" : "NO QUORUM: ") + [voters, ...describeCounts(view), time].join(", ");
}

function extentOf(view: FleetView, shown: number, matching: number, filter: string): string {
  if (shown > 0)
    return shown < matching ? `The first ${shown} of ${matching}. The filter searches all locks.` : "";
  if ((view.silentShards?.size ?? 0) > 0) return "Unknown: too few nodes answer.";
  return filter === ""
    ? "No lock is held."
    : "No held lock matches. A whole key also finds its last holder, if that lock has expired.";
}

function nodeRow(node: NodeView): object {
  const { shard, state, votes, answered, latencyMs, skewMs } = node;
  // It will vote once it is admitted.
  const isOnItsWay = answered && ["quarantined", "unadmitted", "connecting"].includes(state);
  return {
    name: shard === "" ? node.node : `${shard}/${node.node}`,
    level: votes ? "good" : isOnItsWay ? "fair" : "bad",
    state,
    latency: latencyMs === undefined ? "" : `${latencyMs.toFixed(1)} ms`,
    clock: skewMs === undefined ? "" : `${skewMs >= 0 ? "+" : ""}${skewMs.toFixed(1)} ms`,
    remark: describeNode(node),
  };
}

function lockRow(lock: SeenLock): object {
  const [, owner, age, left, fence, waiting] = lockCells(lock);
  const isOld = lock.lastSeenMs !== undefined;
  return {
    name: lock.shard === "" ? lock.key : `${lock.shard}/${lock.key}`,
    owner,
    age,
    left,
    fence,
    waiting,
    isOld,
    // The same remark under every row would move them all. The page's notice says it once.
    remark: lock.state === "unknown" ? "" : anomaliesOf(lock).join("; "),
    isUnknown: lock.state === "unknown",
    details: detailsOf(lock),
  };
}

function detailsOf(lock: SeenLock): string[] {
  const { holder, readers, nodes, waiters, state } = lock;
  const nodeLines = nodes.map((each) => {
    if (!each.answered) return `${each.node}  no answer`;
    const free = each.mayHaveForgotten ? "names no holder, but may have lost it" : "free";
    const remaining = Number.isFinite(each.remainingMs)
      ? `for ${formatDuration(each.remainingMs)}`
      : "without a ttl";
    const says = each.holder === undefined ? free : `${each.holder} ${remaining}`;
    return `${each.node}  ${says}${each.fence === 0 ? "" : `; largest fence on this node ${each.fence}`}`;
  });
  return [
    ...(state === "unknown" ? anomaliesOf(lock) : []),
    ...(readers.length === 0 ? [`holder ${holder}`] : headOf(readers.map((reader) => `reader ${reader}`))),
    ...nodeLines,
    ...headOf(waiters.map((waiter) => `waits ${describeWaiter(waiter)}`)),
  ];
}

function headOf(lines: readonly string[]): readonly string[] {
  return lines.length <= DETAILS_MAX
    ? lines
    : [...lines.slice(0, DETAILS_MAX), `and ${lines.length - DETAILS_MAX} more`];
}
