/**
 * Which other lists of nodes are in the way of ours (G17). Pure. A rival has our key prefix, and majorities that needn't overlap with
 * ours, so one key could have a holder on each list.
 */
import type { Marker } from "../../node/lock-node.ts";
import { quorumOf } from "../../node/majority.ts";
import { admittedUsOf } from "../../node/marker-text.ts";
import { printable } from "../../support/text.ts";
import { outstandingTtlMs } from "../guard/admission-rules.ts";
import { RECENT_US } from "../guard/recorded-ttls.ts";
import { idOf, type ListedNode, type ListEntry, type NodeList, type Sighting } from "./list-record.ts";

export interface SightedNode extends ListedNode {
  /** Undefined if the server did not reply. */
  readonly sighting?: Sighting | undefined;
  /** Its marker is not of this incarnation, as after a restart from a disk. */
  readonly isUnadmitted?: boolean;
}

export interface OwnList extends NodeList {
  readonly nodes: readonly SightedNode[];
}

export interface Rival {
  /** The node of ours that shows it. */
  readonly node: string;
  readonly entry: ListEntry;
  /** For how long it stays in use unless a client renews it. Negative once it has lapsed. */
  readonly leftMs: number;
}

export const LISTS_ADVICE =
  "Give all clients of a keyPrefix the same nodes, and change the nodes or the mode in steps: see docs/operations.md";

/** The rivals in one server's record, as of its reading. */
export function rivalsOn(own: OwnList, { name, sighting }: SightedNode): Rival[] {
  if (sighting === undefined) return [];
  const { nowUs, marker, entries, notes } = sighting;
  // After a data loss, only their holders' notes show the longer locks (G16).
  const notedMs = notes.flatMap(({ kind, text, value }) => {
    const ttlMs = kind === "held" ? Number(text.slice("ttlMs=".length)) : 0;
    return nowUs < value + ttlMs * 1_000 ? ttlMs : [];
  });
  const lockMs = Math.max(marker === undefined ? 0 : outstandingTtlMs(marker, nowUs), ...notedMs);
  return entries
    .filter((entry) => sharesKeys(own, entry) && mayBeDisjoint(own, entry))
    .map((entry) => ({
      node: name,
      entry,
      // A clock that was set back leaves entries in the future.
      leftMs: (RECENT_US - Math.abs(nowUs - entry.lastUs)) / 1_000 + Math.min(entry.maxTtlMs, lockMs),
    }));
}

export function isInUse({ leftMs }: Rival): boolean {
  return leftMs >= 0;
}

/** `sinceUs`: since when our list has been in use without a break; Infinity if it isn't in use. */
export function prevails(rival: Rival, sinceUs: number): boolean {
  return isInUse(rival) && rival.entry.firstUs <= sinceUs;
}

export function describedRival({ node, entry }: Rival): string {
  const names = entry.nodes.map(({ name }) => name).join(", ");
  return printable(
    `other clients use ${node} with the nodes [${names}] and the same keyPrefix, and the majorities of the two lists may not overlap`,
  );
}

export function ownEntry(own: NodeList, { entries }: Sighting): ListEntry | undefined {
  const id = idOf(own);
  return entries.find((entry) => idOf(entry) === id);
}

/** Two shards of one configuration never share a key. */
export function sharesKeys(one: NodeList, other: NodeList): boolean {
  return one.prefix === other.prefix && (one.shard === other.shard || one.shard === "" || other.shard === "");
}

/** Whether a majority of each list can avoid the other's. */
function mayBeDisjoint(own: OwnList, entry: ListEntry): boolean {
  const shared = sharedNodes(own, entry);
  const sharedVotes = ({ nodes: { length } }: NodeList) => Math.max(0, quorumOf(length) - (length - shared));
  return sharedVotes(own) + sharedVotes(entry) <= shared;
}

/** A server that one side could not identify counts as shared: clients may know it under different addresses. */
export function sharedNodes(own: OwnList, entry: ListEntry): number {
  const ours = own.nodes.filter((node) => !entry.nodes.some((other) => isSame(node, other)));
  const theirs = entry.nodes.filter((node) => !own.nodes.some((other) => isSame(node, other)));
  const mayHaveRestarted = ({ sighting, isUnadmitted }: SightedNode) =>
    isUnadmitted === true || !isOfIncarnation(entry, sighting?.marker);
  const unknown = ours.filter(mayHaveRestarted).length + theirs.filter(({ runId }) => !runId).length;
  const matched = Math.min(own.nodes.length - ours.length, entry.nodes.length - theirs.length);
  // The server whose record has the entry is on both lists.
  return Math.max(1, matched + Math.min(unknown, ours.length, theirs.length));
}

function isSame(a: ListedNode, b: ListedNode): boolean {
  return a.name === b.name || (a.runId !== undefined && a.runId === b.runId);
}

/** Whether the entry was written in this incarnation, so that its run id and connections can be those of the present process. */
export function isOfIncarnation({ lastUs }: ListEntry, marker: Marker | undefined): boolean {
  return marker !== undefined && lastUs >= admittedUsOf(marker);
}
