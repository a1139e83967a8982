/** Formats locks and nodes for display, and escapes the text that comes from keys, owners and servers. */
import { slotIn } from "../../src/node/slot-names.ts";
import { formatDuration } from "../flags.ts";
import {
  disagreeingNodes,
  type FleetView,
  type LockView,
  type NodeView,
  type Waiter,
} from "../fleet/fleet-view.ts";
import { type Column, printable } from "./layout.ts";
import { counted } from "../../src/support/text.ts";
import type { Terminal } from "./terminal.ts";

/** Further waiters are only counted. */
const NAMED_WAITERS_MAX = 3;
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

export function lockCells(lock: LockView): string[] {
  const { ageMs, remainingMs, fence, waiting } = lock;
  return [
    shownKey(lock),
    describeOwner(lock),
    ageMs === undefined ? "?" : formatDuration(ageMs),
    Number.isFinite(remainingMs) ? formatDuration(remainingMs) : "no end",
    fence === undefined ? "-" : String(fence),
    waiting === 0 ? "" : String(waiting),
  ];
}

/** A permit is shown as its semaphore's name and its number. */
function shownKey({ key, shard }: Pick<LockView, "key" | "shard">): string {
  const permit = slotIn(key);
  const name = permit === undefined ? key : `${permit.key} (permit ${permit.slot})`;
  return printable(shard === "" ? name : `${shard}/${name}`);
}

/** Groups the permits of each semaphore at the position of the first one. */
export function groupBySemaphore(locks: readonly LockView[]): readonly (readonly LockView[])[] {
  const groups = new Map<string, LockView[]>();
  for (const lock of locks) {
    const semaphore = slotIn(lock.key)?.key;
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
  const { key = "" } = slotIn(first?.key ?? "") ?? {};
  const ages = permits.flatMap(({ ageMs }) => (ageMs === undefined ? [] : [ageMs]));
  const waiting = Math.max(...permits.map((permit) => permit.waiting));
  return [
    printable(first === undefined || first.shard === "" ? key : `${first.shard}/${key}`),
    permits.length === 1 ? "1 permit" : `${permits.length} permits`,
    ages.length === 0 ? "?" : formatDuration(Math.max(...ages)),
    "",
    "",
    waiting === 0 ? "" : String(waiting),
  ];
}

/** The holder of each permit, and any anomalies. */
export function permitRemarks(permits: readonly LockView[]): ReturnType<typeof lockRemarks> {
  return [...permits]
    .sort((a, b) => permitNumber(a) - permitNumber(b))
    .flatMap((lock) => {
      const [, owner = "", age = "", left = "", fence = ""] = lockCells(lock);
      const text = `permit ${permitNumber(lock)}: ${owner} for ${age}, ${left} left, fence ${fence}`;
      return [{ text, isBad: false }, ...lockRemarks(lock).filter(({ isBad }) => isBad)];
    });
}

function permitNumber({ key }: LockView): number {
  return slotIn(key)?.slot ?? 0;
}

export function describeOwner({ owner, holder, note }: Pick<LockView, "owner" | "holder" | "note">): string {
  const name = owner ?? `${holder.slice(0, ID_LENGTH)}${holder.length > ID_LENGTH ? "…" : ""}`;
  return printable(note === undefined ? name : `${name} (${note})`);
}

export function waiterName({ owner, waiter }: Waiter): string {
  return printable(owner ?? waiter.slice(0, ID_LENGTH));
}

/** The lines below a lock's row: anomalies and waiters. */
export function lockRemarks(lock: LockView): { readonly text: string; readonly isBad: boolean }[] {
  const { state, waiters, waiting } = lock;
  const remarks: { text: string; isBad: boolean }[] = [];
  if (state !== "held") remarks.push({ text: STATE_WORDS[state], isBad: true });
  const dissent = disagreeingNodes(lock).map(({ node, holder }) =>
    holder === undefined ? `${printable(node)} says free` : `${printable(node)} says ${printable(holder)}`,
  );
  if (dissent.length > 0) remarks.push({ text: dissent.join("; "), isBad: true });
  const silent = lock.nodes.filter(({ answered }) => !answered).length;
  if (state === "unknown" && silent > 0)
    remarks.push({ text: `${counted(silent, "node")} did not answer`, isBad: true });
  if (waiting > 0) {
    const named = waiters
      .slice(0, NAMED_WAITERS_MAX)
      .map((each) => `${waiterName(each)} for ${formatDuration(each.waitedMs)}`);
    const more = waiting - named.length;
    remarks.push({
      text: `waits: ${named.join(", ")}${more > 0 ? ` and ${more} more` : ""}`,
      isBad: false,
    });
  }
  return remarks;
}

const STATE_WORDS: Readonly<Record<"minority" | "unknown", string>> = {
  minority: "not held: fewer nodes than a quorum have it, and it expires there",
  unknown: "held or free: it depends on nodes that did not answer or lost their data",
};

/** Names the nodes that were not scanned, and says whether locks may be missing. */
export function scanWarnings({ nodes, isComplete }: FleetView): string[] {
  const unscanned = nodes.filter(({ isScanned, answered }) => !isScanned || !answered);
  if (unscanned.length === 0) return [];
  // `doctor` scans nothing, so it cannot explain a refused scan.
  const areRefusals = unscanned.every(({ answered, trouble }) => answered && trouble !== undefined);
  return [
    ...unscanned.map((node) => `${printable(node.node)} was not scanned: ${describeProblem(node)}`),
    isComplete
      ? "Every lock that a quorum holds is on the other nodes too, so none is missing."
      : `Too few nodes were scanned: locks may be missing.${areRefusals ? "" : " Run holdfast doctor to find out why."}`,
  ];
}

export function describeProblem({ trouble, detail }: NodeView): string {
  return printable(trouble ?? detail);
}
