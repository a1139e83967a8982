/**
 * What releases up to 0.8.0 have stored. spec/algorithm.md lists it under "The upgrade".
 * Kernel: one holder and rising fences depend on this file during an upgrade.
 */
import { OptionRangeError } from "../errors.ts";
import { hasHashTag, OWN_PREFIX, TABLE } from "../table/names.ts";

/** The lists of servers that a database's clients use, and notes on their quarantines. A cluster has none. */
export const CLIENTS = "holdfast:node:{lists}";
export const RECORD_SUFFIX = ":fence";
/** The keeper of an entry that only a reading has made of a lock of 0.8.0. */
export const NO_KEEPER = "~";
/** A client in use renews its list and its note within this time. */
const RENEWED_US = 12_000_000;

/** The marker of the database or slot that has this table. */
export function markerBeside(table: string): string {
  return `holdfast:node${table.slice(TABLE.length)}`;
}

/** Only a slot has one. */
export function ledgerBeside(table: string): string {
  return `${markerBeside(table)}:{ledger}`;
}

function stemOf(key: string): string {
  if (!hasHashTag(key)) return `{${key}}`;
  return key.startsWith("{") && key.endsWith("}") ? OWN_PREFIX + key : key;
}

/** It has the key's largest fence, and then the end in ms and the value of its last lock. */
export function recordOf(key: string): string {
  return stemOf(key) + RECORD_SUFFIX;
}

/** The inverse of `recordOf`. */
export function keyWithRecord(record: string): string | undefined {
  const stem = record.slice(0, -RECORD_SUFFIX.length);
  return [stem.slice(OWN_PREFIX.length), stem.slice(1, -1), stem].find((key) => recordOf(key) === record);
}

/** A sorted set of the key's readers, by their ends in ms. */
export function readersOf(key: string): string {
  return `${stemOf(key)}:shared-by`;
}

/** Whether a plain key's value is a lock of 0.8.0, which has its fence after the `#`. */
export function isOldLock(value: unknown): boolean {
  return typeof value === "string" && /#\d{16}\.[^#]*$|^readers#shared$/.test(value);
}

/** The largest fence that the lease of a token has proposed. Only the tokens of 0.8.0 have one. */
export function proposalIn(token: {
  readonly fence: number;
  readonly proposal?: unknown;
}): number | undefined {
  const { fence, proposal } = token;
  if (proposal === undefined) return undefined;
  if (typeof proposal === "number" && Number.isSafeInteger(proposal) && proposal >= fence) return proposal;
  throw new OptionRangeError("token", "be a token that `lease.detach` returned", token);
}

export interface Marker {
  readonly replicationId: string;
  readonly evicted: number;
  /** When its quarantine began; −Infinity if `init` has ended that. */
  readonly sinceUs: number;
  /** The last time that a client of 0.8.0 has written into it. */
  readonly writtenUs: number;
  /** The TTL that it records for the next lock. */
  readonly ttlMs: number;
  /** The longest TTL of a lock that the server may have, or may have lost. */
  readonly longestMs: number;
  /** That of the client that wrote it first. */
  readonly horizonMs: number;
}

/** In their stored order. */
const MARKER_FIELDS =
  "version id name history since declared floor ttl earlier turn evicted contact options forgot".split(" ");

export function parseMarker(text: string, nowUs: number): Marker | undefined {
  const fields = text.split("|");
  if (fields[0] !== "1" || fields.length !== MARKER_FIELDS.length) return undefined;
  const textOf = (name: string) => String(fields[MARKER_FIELDS.indexOf(name)]);
  // The ID follows a label, and the incarnation's name ends with the time of its admission.
  const endOf = (name: string) => textOf(name).replace(/.*:/, "");
  const numberOf = (name: string) => Number(endOf(name)) || 0;
  const earlierMs = nowUs < numberOf("turn") ? numberOf("earlier") : 0;
  const forgotMs = nowUs < numberOf("since") + 1_000 * numberOf("forgot") ? numberOf("forgot") : 0;
  return {
    replicationId: endOf("id"),
    evicted: numberOf("evicted"),
    sinceUs: textOf("declared") === "init" ? -Infinity : numberOf("since"),
    writtenUs: Math.max(...["name", "since", "turn", "contact"].map(numberOf)),
    ttlMs: numberOf("ttl"),
    longestMs: Math.max(numberOf("ttl"), earlierMs, forgotMs),
    horizonMs: horizonIn(textOf("options")),
  };
}

/** Of the words in which a client describes its options, or a lock that it holds. */
function horizonIn(words: string): number {
  return Number(/^(?:restartGuard=(?!trust).* quarantineTtlMs|ttlMs)=(\d+)/.exec(words)?.[1] ?? 0);
}

/** Ends the notes that today's clients leave for 0.8.0. */
const OURS = " table=1";

/** The horizons that clients of 0.8.0 have noted, and when. */
export function notesIn(clients: string): { readonly ms: number; readonly atUs: number }[] {
  return [...clients.matchAll(/^\["(?:guard|held)","(.*)"\]\t(\d+)$/gm)].flatMap(([, words = "", atUs]) =>
    words.endsWith(OURS) ? [] : { ms: horizonIn(words), atUs: Number(atUs) },
  );
}

/** `options` begin with `restartGuard` and `clockWindowMs`. */
export function noteIdOf(options: string, servers: number, horizonMs: number): string {
  const words = options.replace(/(?<=quarantineTtlMs=).*/, String(horizonMs));
  return JSON.stringify(["guard", `${words} nodes=${servers} maxTtlMs=${horizonMs}${OURS}`]);
}

/** A list of servers, in the fields that both formats have. */
export interface Listed {
  readonly prefix: string;
  readonly shard: string;
  readonly nodes: readonly { readonly name: string; readonly runId?: string | undefined }[];
}

interface ListEntry extends Listed {
  readonly id: string;
  readonly firstUs: number;
  readonly lastUs: number;
  /** Set by today's clients. */
  readonly table?: true;
}

export function listIdOf({ nodes, prefix, shard }: Listed): string {
  return JSON.stringify([nodes.map(({ name }) => name).toSorted(), prefix, shard]);
}

/** Without its times and its closing brace. */
export function listTextOf({ nodes, prefix, shard }: Listed, maxTtlMs: number): string {
  return JSON.stringify({ nodes, prefix, shard, maxTtlMs, table: true }).slice(0, -1);
}

export function listsIn(clients: string): ListEntry[] {
  return [...clients.matchAll(/^(\[\[.*)\t(\{"nodes":\[.*"lastUs":\d+.*\})$/gm)].flatMap(
    ([, id = "", text = ""]) => {
      try {
        return { ...(JSON.parse(text) as ListEntry), id };
      } catch {
        return [];
      }
    },
  );
}

export interface Earlier {
  readonly list: Listed;
  /** For how long it stays in use. */
  readonly leftUs: number;
}

/** The lists of 0.8.0 that have been in use for longer than the one with this ID. Its locks last for `ttlMs`. */
export function earlierLists(
  clients: string,
  id: string | undefined,
  nowUs: number,
  ttlMs: number,
): Earlier[] {
  const entries = listsIn(clients);
  const sinceUs = entries.find((each) => each.id === id)?.firstUs ?? Infinity;
  return entries.flatMap((list) => {
    const leftUs = list.lastUs + RENEWED_US + 1_000 * ttlMs - nowUs;
    return list.table !== true && list.firstUs <= sinceUs && leftUs > 0 ? { list, leftUs } : [];
  });
}
