/**
 * Finds other lists of nodes whose majorities may not overlap with ours, so that one key can have two holders. Pure.
 * A client that writes an entry (list-record.ts) is seen while it runs. Older releases write none: only a marker shows the size of their
 * list, and not whether they still run.
 */
import type { Marker } from "../../node/lock-node.ts";
import { quorumOf } from "../../node/majority.ts";
import { counted, printable } from "../../support/text.ts";
import { outstandingTtlMs } from "../guard/admission-rules.ts";
import { RECENT_US } from "../guard/recorded-ttls.ts";
import { idOf, type ListedNode, type ListEntry, type ListRecord, type NodeList } from "./list-record.ts";

/** What was read from one server. */
export interface Sighting extends ListRecord {
  readonly nowUs: number;
  readonly marker: Marker | undefined;
}

export interface SightedNode extends ListedNode {
  /** Undefined if the server did not reply. */
  readonly sighting?: Sighting | undefined;
}

export interface OwnList extends NodeList {
  readonly nodes: readonly SightedNode[];
}

export interface OtherList {
  /** The node of ours that shows it. */
  readonly node: string;
  readonly size: number;
  /** Undefined if only the marker shows the list. */
  readonly names: readonly string[] | undefined;
}

/** After this time beside a marker of another size, a change counts as finished. A longer one prolongs a false alarm. */
const ROLLOUT_US = 3_600_000_000;

export const LISTS_ADVICE =
  "Give all clients that share keys the same nodes, and change the nodes or the mode in steps: see docs/operations.md";

/** The best evidence of such a list, if there is any. `watchedMs`: for how long the caller has used its own. */
export function conflictingList(own: OwnList, watchedMs = 0): OtherList | undefined {
  const [inUse] = listsInUse(own, watchedMs).filter(({ size, shared }) =>
    mayBeDisjoint(size, own.nodes.length, shared),
  );
  return (
    inUse ??
    admittingLists(own).find(
      ({ size, sighting, admittedUs }) =>
        mayBeDisjoint(size, own.nodes.length) &&
        !hasSteps(own, size, admittedUs) &&
        !hasOutlasted(own, sighting, admittedUs),
    )
  );
}

/** Lists with nodes that ours lacks: locks on those nodes are invisible to us. At most one for each of our nodes. */
export function widerLists(own: OwnList): OtherList[] {
  const { length } = own.nodes;
  const isFinished = (size: number, sinceUs: number): boolean =>
    // An even list is a step on the way.
    length % 2 === 1 && wasUsed(own) && hasSteps(own, size, sinceUs);
  const found = [
    ...listsInUse(own, 0).filter(({ size, shared }) => size > shared),
    ...latestLists(own).filter(({ size, shared }) => size > shared),
    ...admittingLists(own).filter(({ size, admittedUs }) => size > length && !isFinished(size, admittedUs)),
  ];
  return found.filter(({ node }, index) => found.findIndex((other) => other.node === node) === index);
}

/**
 * A longer list whose majorities may miss ours, and whose clients still run. An idle client renews no entry, so only its connection tells
 * it from one that is gone. `connectedMs`: the age of the oldest connection of another client, or "unknown" if the server hides it.
 */
export function runningQuorum(own: OwnList, connectedMs: number | "unknown"): OtherList | undefined {
  const { length } = own.nodes;
  const isRunning = (entry: ListEntry, { nowUs, entries }: Sighting): boolean => {
    const ageUs = nowUs - entry.lastUs;
    if (Math.abs(ageUs) <= Math.min(RECENT_US, entry.maxTtlMs * 1_000)) return true;
    const usedSince = entries.filter((other) => other.lastUs > entry.lastUs);
    const later = usedSince.filter((other) => sharesKeys(entry, other));
    if (later.some(({ nodes }) => nodes.length === entry.nodes.length - 1)) return false; // It has shrunk by a step.
    if (connectedMs === "unknown") return later.length === 0;
    // A connection that is about as old as the entry may be that of a later list.
    const asOldUs = ageUs + (later.length === 0 ? -AGE_ERROR_US : AGE_ERROR_US);
    // A new client records its list, so a connection that no later list explains has been reopened. A busy process may record it late.
    const explainedUs = usedSince.map(({ firstUs }) => nowUs - firstUs + RECENT_US);
    return connectedMs * 1_000 >= Math.min(asOldUs, Math.max(AGE_ERROR_US, ...explainedUs));
  };
  return enteredLists(own, (sighting) => sighting.entries.filter((entry) => isRunning(entry, sighting))).find(
    ({ size, shared }) => size > length && mayBeDisjoint(size, length, shared),
  );
}

/** Redis gives the age of a connection in whole seconds. */
const AGE_ERROR_US = 1_500_000;

/** As a clause, such as "a:6379 was used in a fleet of 3 nodes, and you named 1". */
export function describedList({ node, size, names }: OtherList, named: number): string {
  const fleet = `was used in a fleet of ${counted(size, "node")}`;
  if (names === undefined) return printable(`${node} ${fleet}, and you named ${named}`);
  return printable(`${node} ${fleet}, and you named ${named} (other clients name ${names.join(", ")})`);
}

/** Whether a majority of each list can avoid the other's, if the lists have `shared` nodes in common. */
export function mayBeDisjoint(size: number, named: number, shared: number = Math.min(size, named)): boolean {
  const sharedVotes = (nodes: number): number => Math.max(0, quorumOf(nodes) - (nodes - shared));
  return sharedVotes(size) + sharedVotes(named) <= shared;
}

/** The entry that records a use of this list now. */
export function nextEntry(own: OwnList, sighting: Sighting, maxTtlMs: number): ListEntry {
  const { nowUs, marker } = sighting;
  const last = ownEntry(own, sighting);
  const isContinued = last !== undefined && marker !== undefined && last.lastUs >= admittedUsOf(marker);
  return {
    nodes: own.nodes.map(({ name, runId }) => ({ name, runId })),
    prefix: own.prefix,
    shard: own.shard,
    maxTtlMs,
    firstUs: isContinued ? last.firstUs : nowUs,
    lastUs: nowUs,
    confirmedUs: last?.confirmedUs ?? 0,
    hasNote: true,
  };
}

export function wasJustAdmitted(marker: Marker, nowUs: number): boolean {
  return nowUs - admittedUsOf(marker) <= RECENT_US;
}

/** Whether clients like the one that admitted this server may still be locking, as far as the servers show. */
export function mayAdmitterRun(own: OwnList, sighting: Sighting): boolean {
  const { nowUs, marker, entries, notes } = sighting;
  if (marker === undefined) return false;
  const isRecent = (us: number): boolean => nowUs - us <= RECENT_US;
  const admittedUs = admittedUsOf(marker);
  if (wasJustAdmitted(marker, nowUs)) return true;
  const noted = notes.filter(({ kind, text }) => kind === "guard" && text.startsWith(`${marker.options} `));
  const size = sizeIn(marker) ?? own.nodes.length;
  const earlier = entries.filter(({ nodes, hasNote }) => nodes.length === size && hasNote !== true);
  const usedUs = noted.length > 0 ? noted.map(({ value }) => value) : earlier.map(({ lastUs }) => lastUs);
  if (usedUs.length > 0) return usedUs.some(isRecent);
  return !(
    hasSteps(own, size, admittedUs) ||
    hasOutlasted(own, sighting, admittedUs) ||
    isConfirmed(own, sighting, admittedUs)
  );
}

/** Whether a client has recorded this list. */
export function wasUsed(own: OwnList): boolean {
  return sightingsOf(own).some((sighting) => ownEntry(own, sighting) !== undefined);
}

export function ownEntry(own: NodeList, { entries }: Sighting): ListEntry | undefined {
  const id = idOf(own);
  return entries.find((entry) => idOf(entry) === id);
}

interface EnteredList extends OtherList {
  readonly shared: number;
}

/** The lists whose clients run, or whose locks may not have expired. */
function listsInUse(own: OwnList, watchedMs: number): EnteredList[] {
  return enteredLists(own, ({ nowUs, marker, entries }) =>
    entries.filter((entry) => {
      const { nodes, lastUs, maxTtlMs } = entry;
      const ageUs = Math.abs(nowUs - lastUs);
      const ttlMs = marker === undefined ? 0 : Math.min(maxTtlMs, outstandingTtlMs(marker, nowUs));
      if (ageUs <= ttlMs * 1_000) return true;
      if (ageUs > RECENT_US) return false;
      return ageUs < watchedMs * 1_000 || !(hasSteps(own, nodes.length, lastUs) || hasReplaced(own, entry));
    }),
  );
}

/** The list that each server was last used with, however long ago. */
function latestLists(own: OwnList): EnteredList[] {
  return enteredLists(own, ({ entries }) => entries.filter((entry) => sharesKeys(own, entry)).slice(0, 1));
}

function enteredLists(own: OwnList, chosen: (sighting: Sighting) => readonly ListEntry[]): EnteredList[] {
  return own.nodes.flatMap(({ name, sighting }) =>
    (sighting === undefined ? [] : chosen(sighting))
      .filter((entry) => sharesKeys(own, entry) && !isConfirmed(own, sighting, entry.lastUs))
      .map((entry) => ({
        node: name,
        size: entry.nodes.length,
        names: entry.nodes.map((node) => node.name),
        shared: sharedNodes(own, entry),
      })),
  );
}

interface AdmittingList extends OtherList {
  readonly sighting: Sighting;
  readonly admittedUs: number;
}

/** The lists that the markers name, largest first. */
function admittingLists(own: OwnList): AdmittingList[] {
  const found = own.nodes.flatMap(({ name, sighting }) => {
    const size = sizeIn(sighting?.marker);
    if (sighting?.marker === undefined || size === undefined) return [];
    const admittedUs = admittedUsOf(sighting.marker);
    const ofThatSize = sighting.entries.filter(({ nodes }) => nodes.length === size);
    const isForOtherKeys = ofThatSize.length > 0 && !ofThatSize.some((entry) => sharesKeys(own, entry));
    if (isForOtherKeys || isConfirmed(own, sighting, admittedUs)) return [];
    return [{ node: name, size, names: undefined, sighting, admittedUs }];
  });
  return found.toSorted((a, b) => b.size - a.size);
}

/** Whether lists that were used since `sinceUs` lead from one of `size` nodes to ours, each overlapping with the next. */
function hasSteps(own: OwnList, size: number, sinceUs: number): boolean {
  const { length } = own.nodes;
  const isBetween = (step: number): boolean => (step - size) * (length - step) > 0;
  const steps = sightingsOf(own).flatMap(({ marker, entries }) => [
    ...entries
      .filter((entry) => sharesKeys(own, entry) && entry.lastUs > sinceUs - RECENT_US)
      .map(({ nodes }) => nodes.length),
    // An added node has the marker of its step, even if an older release made it.
    ...(marker !== undefined && admittedUsOf(marker) > sinceUs ? [sizeIn(marker) ?? size] : []),
  ]);
  const path = [size, ...steps.filter(isBetween), length].toSorted((a, b) => a - b);
  return size !== length && path.every((step, index) => !mayBeDisjoint(step, path[index + 1] ?? step));
}

/** Whether our list is that of `old` with one server replaced, and a list in between, with both servers or neither, was used since. */
function hasReplaced(own: OwnList, old: ListEntry): boolean {
  const { length } = own.nodes;
  if (old.nodes.length !== length || sharedNodes(own, old) !== length - 1) return false;
  const inCommon = (step: ListEntry): number =>
    step.nodes.filter((node) => old.nodes.some((other) => isSame(node, other))).length;
  const isBetween = (step: ListEntry): boolean =>
    Math.abs(step.nodes.length - length) === 1 &&
    Math.min(inCommon(step), sharedNodes(own, step)) === Math.min(step.nodes.length, length);
  return sightingsOf(own).some(({ entries }) =>
    entries.some((step) => sharesKeys(own, step) && step.lastUs > old.lastUs - RECENT_US && isBetween(step)),
  );
}

function hasOutlasted(own: OwnList, sighting: Sighting, admittedUs: number): boolean {
  const { firstUs = Infinity, lastUs = 0 } = ownEntry(own, sighting) ?? {};
  return lastUs >= admittedUs && sighting.nowUs - firstUs > ROLLOUT_US;
}

/** Whether an operator has declared since `sinceUs` that these nodes are all. */
function isConfirmed(own: OwnList, sighting: Sighting | undefined, sinceUs: number): boolean {
  const { length } = own.nodes;
  return (sighting?.entries ?? []).some(
    (entry) =>
      entry.confirmedUs >= sinceUs && entry.nodes.length === length && sharedNodes(own, entry) === length,
  );
}

/** Two shards of one configuration never share a key, nor do two prefixes unless one begins with the other. */
function sharesKeys(one: NodeList, other: NodeList): boolean {
  if (one.shard !== "" && other.shard !== "" && one.shard !== other.shard) return false;
  return one.prefix.startsWith(other.prefix) || other.prefix.startsWith(one.prefix);
}

/** A server that one side could not identify counts as shared: clients may know it under different addresses. */
function sharedNodes(own: OwnList, { nodes, lastUs }: ListEntry): number {
  const ours = own.nodes.filter((node) => !nodes.some((other) => isSame(node, other)));
  const theirs = nodes.filter((node) => !own.nodes.some((other) => isSame(node, other)));
  // A restart changes the run id.
  const mayHaveRestarted = ({ sighting }: SightedNode): boolean =>
    sighting?.marker === undefined || admittedUsOf(sighting.marker) > lastUs;
  const unknown = ours.filter(mayHaveRestarted).length + theirs.filter(({ runId }) => !runId).length;
  const matched = Math.min(own.nodes.length - ours.length, nodes.length - theirs.length);
  return matched + Math.min(unknown, ours.length, theirs.length);
}

function isSame(a: ListedNode, b: ListedNode): boolean {
  return a.name === b.name || (a.runId !== undefined && a.runId === b.runId);
}

export function sightingsOf({ nodes }: OwnList): Sighting[] {
  return nodes.flatMap(({ sighting }) => sighting ?? []);
}

/** The size of the list that admitted the node: see `guardWords`. */
function sizeIn(marker: Marker | undefined): number | undefined {
  const [, nodes] = /(?:^| )nodes=(\d+)(?: |$)/.exec(marker?.options ?? "") ?? [];
  return nodes === undefined ? undefined : Number(nodes);
}

/** The name of an incarnation ends with the time of its admission (G1). `init` moves `sinceUs`, and keeps the options. */
function admittedUsOf({ incarnation, sinceUs }: Marker): number {
  return Number(incarnation.slice(incarnation.lastIndexOf(":") + 1)) || sinceUs;
}
