/**
 * The stored format of the marker, `holdfast:node`.
 * Kernel: mutual exclusion and growing fences (S1, S2) depend on this file (spec/audit.md).
 */
import { notedTtlMs, type NoteRules } from "../clock/validity.ts";
import type { Marker } from "./lock-node.ts";
import { quarantineEndUs } from "./format/admission.ts";

/** The version of all stored data. A client does not use a node that has another one (A3). */
export const MARKER_VERSION = 1;

/** Stored with the id, so that scripts can search INFO for the whole field. */
export const REPLICATION_ID_PREFIX = "master_replid:";

/** Ends the options of a hash slot's marker that has been sealed (D5). Every release compares options only up to " lists=". */
export const SEALED = " lists=sealed";

const SEPARATOR = "|";

/** The first two have a fixed length: the scripts read them by position. */
export const MARKER_FIELDS: readonly ("version" | keyof Marker)[] = [
  "version",
  "replicationId",
  "incarnation",
  "history",
  "sinceUs",
  "declared",
  "floor",
  "ttlMs",
  "earlierTtlMs",
  "turnUs",
  "evictedKeys",
  "contactUs",
  "options",
  "forgotTtlMs",
];

export function markerText(marker: Marker): string {
  const replicationId = REPLICATION_ID_PREFIX + marker.replicationId;
  const fields = { ...marker, version: MARKER_VERSION, replicationId };
  return MARKER_FIELDS.map((name) => fields[name] ?? "").join(SEPARATOR);
}

/** What a call says about the marker. If the node has exactly this text, the script uses these values instead of parsing it. */
export interface KnownNode {
  /** The marker's text, or only its incarnation if the script has yet to note the usual ttl (N3). */
  readonly marker: string;
  readonly floor: number;
  /** The end of the quarantine; 0 if there is none (N2). */
  readonly votesFromUs: number;
}

/** Uses only the marker, and no time from a reply: the node's clock may have been wrong then. */
export function knownNode(
  marker: Marker,
  terms: NoteRules & { quarantineMs: number; usualTtlMs: number },
): KnownNode {
  const isTtlNoted = marker.ttlMs >= notedTtlMs(terms.usualTtlMs, terms);
  return {
    marker: isTtlNoted ? markerText(marker) : marker.incarnation,
    floor: marker.floor,
    votesFromUs: quarantineEndUs(marker, terms.quarantineMs),
  };
}

/**
 * No fence of an earlier incarnation is above this, and every fence of this one is (A2). The marker's floor may have risen since, so the
 * time of the admission is taken from the incarnation's name.
 */
export function firstFloorOf(marker: Marker, leadMs: number): number {
  return Math.min(marker.floor, admittedUsOf(marker) + leadMs * 1_000);
}

/** The name of an incarnation ends with the time of its admission (G1). `init` moves `sinceUs`. */
export function admittedUsOf({ incarnation }: Marker): number {
  return Number(incarnation.slice(incarnation.lastIndexOf(":") + 1));
}

export function isSealed({ options }: Marker): boolean {
  return options.endsWith(SEALED);
}

/** Undefined unless the text is a marker of another version. */
export function otherVersionOf(text: unknown): string | undefined {
  const [, version] = /^(\d+)\|master_replid:/.exec(textOf(text)) ?? [];
  return version === String(MARKER_VERSION) ? undefined : version;
}

export function otherVersionDetail(version: string): string {
  return `its locks are of another version of holdfast (${version}; this client has ${MARKER_VERSION}): run the same version in all clients of a server`;
}

/** Undefined if the marker is absent, foreign, or of another version. */
export function parseMarker(text: unknown): Marker | undefined {
  const fields = textOf(text).split(SEPARATOR);
  if (fields[0] !== String(MARKER_VERSION) || fields.length !== MARKER_FIELDS.length) return undefined;
  // In the order of MARKER_FIELDS. A cluster's client parses a marker for most locks (D4).
  const [
    ,
    id = "",
    incarnation = "",
    history = "",
    since,
    declared,
    floor,
    ttl,
    earlierTtl,
    turn,
    evicted,
    contact,
    options = "",
    forgot,
  ] = fields;
  const marker: Marker = {
    incarnation,
    replicationId: id.slice(REPLICATION_ID_PREFIX.length),
    history,
    sinceUs: integerIn(since),
    declared: declared === "init" ? declared : undefined,
    floor: integerIn(floor),
    ttlMs: integerIn(ttl),
    earlierTtlMs: integerIn(earlierTtl),
    turnUs: integerIn(turn),
    evictedKeys: integerIn(evicted),
    contactUs: integerIn(contact),
    options,
    forgotTtlMs: forgot === "" ? undefined : integerIn(forgot),
  };
  if (incarnation === "" || marker.replicationId === "") return undefined;
  return Object.values(marker).includes(NaN) ? undefined : marker;
}

/** NaN unless it is one. An absent field is not 0. */
function integerIn(field: string | undefined): number {
  const number = field === "" ? NaN : Number(field);
  return Number.isSafeInteger(number) ? number : NaN;
}

/** Not `String(reply)`, which would read a list that holds a marker as that marker. */
export function textOf(reply: unknown): string {
  return typeof reply === "string" ? reply : "";
}
