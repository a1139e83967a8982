/** Formats locks and nodes for display, and escapes the text that comes from keys, owners and servers. */
import {
  counted,
  type FleetView,
  formatDuration,
  holderParts,
  type LastHolder,
  type LockView,
  type NodeView,
  type SeenLock,
  type Waiter,
} from "../../src/for-cli.ts";
import { disagreeingNodes, waitingCount } from "../fleet/fleet-view.ts";
import { type Column, printable } from "./layout.ts";
import type { Terminal } from "./terminal.ts";

/** Further waiters and readers are only counted. */
const NAMED_MAX = 3;
/** A holder or waiter without an owner is shown by this many characters of its id. */
const ID_LENGTH = 12;

export function lockColumns(paint: Terminal["paint"]): Column[] {
  return [
    { title: "key", minWidth: 12, paint: paint.strong },
    { title: "owner", minWidth: 10 },
    { title: "age" },
    { title: "left" },
    { title: "fence" },
    { title: "waits" },
  ];
}

export function lockCells(lock: SeenLock): string[] {
  const { ageMs, fence, waiters } = lock;
  return [
    shownKey(lock),
    describeOwner(lock),
    ageMs === undefined ? "?" : formatDuration(ageMs),
    describeRemaining(lock),
    fence === undefined ? "-" : String(fence),
    waiters.length === 0 ? "" : String(waiters.length),
  ];
}

export function describeRemaining({
  remainingMs,
  lastSeenMs,
}: Pick<SeenLock, "remainingMs" | "lastSeenMs">): string {
  if (lastSeenMs !== undefined) return "unknown";
  return Number.isFinite(remainingMs) ? formatDuration(remainingMs) : "no end";
}

/** A permit is shown as its semaphore's name and its number. */
function shownKey({ key, permit, shard }: LockView): string {
  const name = permit === undefined ? key : `${permit.key} (permit ${permit.slot})`;
  return printable(shard === "" ? name : `${shard}/${name}`);
}

/** Groups the permits of each semaphore at the position of the first one. */
export function groupBySemaphore(locks: readonly LockView[]): readonly (readonly LockView[])[] {
  const groups = new Map<string, LockView[]>();
  for (const lock of locks) {
    const semaphore = lock.permit?.key;
    const name =
      semaphore === undefined ? `lock ${lock.shard}/${lock.key}` : `permits ${lock.shard}/${semaphore}`;
    const group = groups.get(name);
    if (group === undefined) groups.set(name, [lock]);
    else group.push(lock);
  }
  return [...groups.values()];
}

/** One row for all held permits of a semaphore. */
export function permitCells(permits: readonly LockView[]): string[] {
  const [first] = permits;
  const key = first?.permit?.key ?? "";
  const ages = permits.flatMap(({ ageMs }) => (ageMs === undefined ? [] : [ageMs]));
  const waiting = waitingCount(permits);
  return [
    printable(first === undefined || first.shard === "" ? key : `${first.shard}/${key}`),
    permits.length === 1 ? "1 permit" : `${permits.length} permits`,
    ages.length === 0 ? "?" : formatDuration(Math.max(...ages)),
    "",
    "",
    waiting === 0 ? "" : String(waiting),
  ];
}

/** The holder of each permit, any anomalies, and the waiters. */
export function permitRemarks(permits: readonly LockView[]): ReturnType<typeof lockRemarks> {
  const holders = [...permits]
    .sort((a, b) => permitNumber(a) - permitNumber(b))
    .flatMap((lock) => {
      const [, owner = "", age = "", left = "", fence = ""] = lockCells(lock);
      const text = `permit ${permitNumber(lock)}: ${owner} for ${age}, ${left} left, fence ${fence}`;
      return [{ text, isBad: false }, ...lockRemarks(lock).filter(({ isBad }) => isBad)];
    });
  return [...holders, ...waiterRemarks(permits.flatMap(({ waiters }) => waiters))];
}

function permitNumber({ permit }: LockView): number {
  return permit?.slot ?? 0;
}

/** Names the holder, or the readers of a shared lock. */
export function describeOwner({ holder, readers }: Pick<LockView, "holder" | "readers">): string {
  if (readers.length === 0) return holderName(holder);
  return `${counted(readers.length, "reader")}: ${firstOf(readers, holderName)}`;
}

export function holderName(holder: string): string {
  const { owner, note } = holderParts(holder);
  const name = owner ?? `${holder.slice(0, ID_LENGTH)}${holder.length > ID_LENGTH ? "…" : ""}`;
  return printable(note === undefined ? name : `${name} (${note})`);
}

export function describeLastHolder(last: LastHolder): string {
  const { holder, owner, note, fence, acquiredAt, expiredAt, isConfirmed } = last;
  const name = owner ?? holder;
  const parts = [
    `last ${isConfirmed ? "held by" : "granted to"} ${name}`,
    note && ` (${note})`,
    acquiredAt && ` from ${acquiredAt}`,
    fence === null ? "" : `, fence ${fence}`,
    expiredAt && `; it expired without a release at ${expiredAt}`,
    isConfirmed ? "" : "; only a minority of the nodes names it, so it may have been a failed attempt",
  ];
  return printable(parts.join(""));
}

export function waiterName({ owner, waiter, mayBeDead }: Waiter): string {
  const doubt = mayBeDead ? " (may be dead: the server refuses PUBSUB CHANNELS)" : "";
  return printable(owner ?? waiter.slice(0, ID_LENGTH)) + doubt;
}

export function describeWaiter(waiter: Waiter): string {
  return `${waiterName(waiter)} for ${formatDuration(waiter.waitedMs)}`;
}

function firstOf<T>(all: readonly T[], describe: (each: T) => string): string {
  const more = all.length > NAMED_MAX ? ` and ${all.length - NAMED_MAX} more` : "";
  return all.slice(0, NAMED_MAX).map(describe).join(", ") + more;
}

interface Remark {
  readonly text: string;
  readonly isBad: boolean;
}

/** The lines below a lock's row. */
export function lockRemarks(lock: SeenLock): Remark[] {
  return [...anomaliesOf(lock).map((text) => ({ text, isBad: true })), ...waiterRemarks(lock.waiters)];
}

function waiterRemarks(waiters: readonly Waiter[]): Remark[] {
  return waiters.length === 0 ? [] : [{ text: `waits: ${firstOf(waiters, describeWaiter)}`, isBad: false }];
}

export function anomaliesOf(lock: SeenLock): string[] {
  const { state, lastSeenMs } = lock;
  if (lastSeenMs !== undefined) return [`old: last seen at ${clockTime(lastSeenMs)}`, STATE_WORDS.unknown];
  const dissent = disagreeingNodes(lock).map(({ node, holder = "free" }) =>
    printable(`${node} says ${holder}`),
  );
  const silent = lock.nodes.filter(({ answered }) => !answered).length;
  return [
    ...(state === "held" ? [] : [STATE_WORDS[state]]),
    ...(dissent.length > 0 ? [dissent.join("; ")] : []),
    ...(state === "unknown" && silent > 0 ? [`${counted(silent, "node")} did not answer`] : []),
  ];
}

/** The locks and waiters of a live view. Without answers, it claims no number. */
export function describeCounts({ locks, isComplete, silentShards }: FleetView): string[] {
  const isSilent = (silentShards?.size ?? 0) > 0;
  if (isSilent && locks.length === 0) return ["locks unknown"];
  const old = locks.filter(({ lastSeenMs }) => lastSeenMs !== undefined).length;
  const doubt =
    old === locks.length && old > 0
      ? " last known"
      : `${isComplete ? "" : " or more"}${old > 0 ? ` (${old} old)` : ""}`;
  return [counted(locks.length, "lock") + doubt, `${waitingCount(locks)} waiting`];
}

/** Undefined unless too few nodes of a shard answer, or a lock is only last known. */
export function describeSilence({ locks, silentShards = new Map() }: FleetView): string | undefined {
  if (silentShards.size === 0) {
    const old = locks.filter(({ lastSeenMs }) => lastSeenMs !== undefined).length;
    const why = "may still be held, on nodes that do not answer or have lost their data";
    return old === 0 ? undefined : `OLD DATA: ${counted(old, "lock")} marked as old ${why}.`;
  }
  const names = [...silentShards.keys()].filter((name) => name !== "");
  const what = `Too few nodes answer${names.length > 0 ? ` for ${firstOf(names, printable)}` : ""}`;
  const readAtMs = Math.min(...[...silentShards.values()].map((ms) => ms ?? Infinity));
  if (readAtMs === Infinity) return `${what}: the locks are unknown.`;
  return `OLD DATA from ${clockTime(readAtMs)}. ${what}, so these are the last known locks.`;
}

function clockTime(ms: number): string {
  return `${new Date(ms).toISOString().slice(11, 19)} UTC`;
}

const STATE_WORDS: Readonly<Record<"minority" | "unknown", string>> = {
  minority: "not held: fewer nodes than a quorum have it, and it expires there",
  unknown: "held or free: it depends on nodes that did not answer or lost their data",
};

/** Names the nodes that were not scanned, and says whether locks may be missing. */
export function scanWarnings({ nodes, isComplete }: FleetView): string[] {
  const unscanned = nodes.filter(({ isScanned, answered }) => !isScanned || !answered);
  if (unscanned.length === 0) return [];
  // `doctor` needs no scan, so it does not report a refused one.
  const areRefusals = unscanned.every(({ answered, trouble }) => answered && trouble !== undefined);
  return [
    ...unscanned.map((node) => `${printable(node.node)} was not scanned: ${describeProblem(node)}`),
    isComplete
      ? "Every lock that a quorum holds is on the other nodes too, so none is missing."
      : `Too few nodes were scanned: locks may be missing.${areRefusals ? "" : " Run holdfast doctor to find out why."}`,
  ];
}

function describeProblem({ trouble, detail }: NodeView): string {
  return printable(trouble ?? detail);
}

/** Why a node does not vote or has no client yet, and what will happen next. Empty if there is nothing to say. */
export function describeNode(node: NodeView): string {
  if (node.votes === true) return node.state === "unadmitted" ? printable(node.detail) : "";
  const next = nextStepOf(node);
  return next === undefined ? describeProblem(node) : `${describeProblem(node).replace(/\.$/, "")}; ${next}`;
}

/** Undefined where the node's detail says it. */
function nextStepOf({ state, quarantine, answered }: NodeView): string | undefined {
  if (state === "connecting") return "a test lock follows once it answers";
  if (state === "unreachable" && !answered)
    return "clients keep reconnecting, and check whether it has lost data before it votes again";
  if (state === "unreachable") return "it answers again, and a test lock follows";
  return state === "excluded" || quarantine === undefined ? "it votes again once this has ended" : undefined;
}
