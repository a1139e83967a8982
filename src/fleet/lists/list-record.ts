/**
 * A server's record of its clients: an entry for each list of nodes (G17), and notes on how long they quarantine it (G15, G16). A marker
 * describes only the client that admitted it, and its format is fixed (A3), so this is a key of its own.
 */
import type { Marker } from "../../node/lock-node.ts";
import type { Connection } from "../../redis/connection.ts";
import { LISTS_KEY } from "../../redis/mandate/record.ts";
import type { NodeGuard } from "../guard/node-guard.ts";

/** Each combination of nodes and key prefix has an entry. The line that was written longest ago goes first. */
export const ENTRIES_MAX = 32;
export const NOTES_MAX = 16;
/** Longer than any rollout. Afterwards a server that is no longer used keeps only its marker. */
export const KEPT_MS: number = 30 * 86_400_000;
/** A younger line is left alone, so a thousand clients with one list write as little as one. */
export const REWRITE_MS = 3_000;

export interface ListedNode {
  readonly name: string;
  /** Recognizes the server under another address. Absent if the client has not reached it. */
  readonly runId?: string | undefined;
}

/** The nodes that a client asks, and the keys that it may lock on them. */
export interface NodeList {
  readonly nodes: readonly ListedNode[];
  readonly prefix: string;
  /** Empty without named shards. */
  readonly shard: string;
}

/** All clients with one list share an entry. Times are by the server's clock. */
export interface ListEntry extends NodeList {
  readonly maxTtlMs: number;
  /** Since when the list has been in use, and its last renewal. */
  readonly firstUs: number;
  readonly lastUs: number;
  /** The `CLIENT ID`s of the last clients that renewed it. */
  readonly connections?: readonly number[] | undefined;
}

/**
 * - `guard`: clients with the options in `text` last ran at the time `value`, in µs.
 * - `guess`: the same, inferred from the marker of a client that closed before it had left a note.
 * - `quarantine`: a client quarantines the incarnation `text` for `value` ms, which is longer than its options show.
 * - `held`: at the time `value`, a client quarantined the server, and held or knew of a lock with the ttl in `text`.
 */
export interface Note {
  readonly kind: (typeof NOTE_KINDS)[number];
  readonly text: string;
  readonly value: number;
}

const NOTE_KINDS = ["guard", "guess", "quarantine", "held"] as const;

export interface ListRecord {
  readonly entries: readonly ListEntry[];
  readonly notes: readonly Note[];
  /** The ids of the lines that are no entries. They must not keep a client from writing its own. */
  readonly otherIds?: readonly string[];
}

/** What was read from one server. */
export interface Sighting extends ListRecord {
  readonly nowUs: number;
  readonly marker: Marker | undefined;
}

/** The record comes with each reading of the marker. */
export function sightingOf({ status }: NodeGuard): Sighting | undefined {
  if (status.kind !== "admitted" && status.kind !== "unadmitted") return undefined;
  const { nodeUs, marker, clients } = status.server;
  return { nowUs: nodeUs, marker, ...parseRecord(clients) };
}

export function idOf({ nodes, prefix, shard }: NodeList): string {
  return JSON.stringify([nodes.map(({ name }) => name).toSorted(), prefix, shard]);
}

/**
 * Each line has an id, a tab and a value, both in JSON, which escapes the separators. Only a note's id begins with a string. The readiness
 * probe in docs/kubernetes.yaml reads the notes too.
 *
 * ARGV[1] has the new lines, with \1 for the server's time. An entry also brings the conditions of `writeEntry`: ARGV[2] is the start of
 * ids with the same nodes, and ARGV[3] has a line `ID` for each entry that may stay, and `ID\tLAST_US` for each that goes.
 */
const WRITE = `local time, judged, notes, entries, seen = redis.call('TIME'), {}, {}, {}, {}
local now = time[1] .. string.format('%06d', time[2])
for line in string.gmatch(ARGV[3] or '', '[^\\n]+') do judged[line] = true end
for line in string.gmatch(string.gsub(ARGV[1], '\\1', now) .. '\\n' .. (redis.call('MGET', KEYS[1])[1] or ''), '[^\\n]+') do
  local id, lines, max = string.match(line, '^[^\\t]*'), entries, ${ENTRIES_MAX}
  local lastUs = string.match(line, '^%[%[.*"lastUs":(%d+)')
  if string.sub(id, 1, 2) == '["' then lines, max = notes, ${NOTES_MAX} end
  if lastUs and judged[id .. '\\t' .. lastUs] then max = 0
  elseif lastUs and ARGV[2] and not judged[id] and string.sub(id, 1, #ARGV[2]) ~= ARGV[2] then return false end
  if not seen[id] and #lines < max then lines[#lines + 1] = line end
  seen[id] = true
end
for _, line in ipairs(entries) do notes[#notes + 1] = line end
redis.call('SET', KEYS[1], table.concat(notes, '\\n'), 'PX', '${KEPT_MS}')
return now`;

type Server = Pick<Connection, "call">;

/** Adds or replaces these notes. A script, because different clients write at the same time. */
export async function writeNotes(server: Server, notes: readonly Note[]): Promise<void> {
  const lines = notes.map(({ kind, text, value }) => `${JSON.stringify([kind, text])}\t${value}`);
  await server.call("EVAL", WRITE, 1, LISTS_KEY, lines.join("\n"));
}

/** Without `firstUs`, the list's use begins now. */
export type NewEntry = Omit<ListEntry, "firstUs" | "lastUs"> & { readonly firstUs?: number | undefined };

/**
 * Adds or renews an entry, and deletes those of `read` that are `dropped`. Returns the server's time. Writes nothing and returns undefined if
 * the record has changed in a way that the caller must judge first: it has a new list of other nodes, or a dropped entry was renewed.
 */
export async function writeEntry(
  server: Server,
  { nodes, firstUs, ...entry }: NewEntry,
  { entries, otherIds = [] }: ListRecord,
  dropped: readonly ListEntry[],
): Promise<number | undefined> {
  const id = idOf({ ...entry, nodes });
  const fields = { nodes: nodes.map(({ name, runId }) => ({ name, runId })), ...entry };
  const line = `${id}\t${JSON.stringify(fields).slice(0, -1)},"firstUs":${firstUs ?? "\x01"},"lastUs":\x01}`;
  const sameNodes = JSON.stringify([nodes.map(({ name }) => name).toSorted()]).slice(0, -1);
  const read = entries.map((each) => idOf(each) + (dropped.includes(each) ? `\t${each.lastUs}` : ""));
  const judged = [...read, ...otherIds].join("\n");
  return Number(await server.call("EVAL", WRITE, 1, LISTS_KEY, line, sameNodes, judged)) || undefined;
}

export async function readRecord(server: Server): Promise<ListRecord> {
  const reply = await server.call("MGET", LISTS_KEY);
  return parseRecord(Array.isArray(reply) ? reply[0] : undefined);
}

/** Skips lines that it cannot read. */
function parseRecord(text: unknown): ListRecord {
  const lines = typeof text === "string" ? text.split("\n", NOTES_MAX + ENTRIES_MAX) : [];
  const entries = lines.map(parsedLine).filter(isEntry);
  const entryIds = new Set(entries.map(idOf));
  const otherIds = lines.flatMap((line) => line.split("\t", 1)).filter((id) => !entryIds.has(id));
  return { entries, notes: lines.flatMap(noteIn), otherIds };
}

function noteIn(line: string): Note[] {
  const [, name, text = "", value] = /^\["(\w+)","([^"]*)"\]\t(\d{1,16})$/.exec(line) ?? [];
  const kind = NOTE_KINDS.find((each) => each === name);
  return kind === undefined ? [] : [{ kind, text, value: Number(value) }];
}

function parsedLine(line: string): unknown {
  try {
    return JSON.parse(line.slice(line.indexOf("\t") + 1));
  } catch {
    return undefined;
  }
}

function isEntry(value: unknown): value is ListEntry {
  const { nodes, prefix, shard, maxTtlMs, firstUs, lastUs, connections = [] } = fieldsOf(value);
  return (
    Array.isArray(nodes) &&
    nodes.length > 0 &&
    nodes.every((node) => typeof fieldsOf(node)["name"] === "string") &&
    [prefix, shard].every((text) => typeof text === "string") &&
    [maxTtlMs, firstUs, lastUs].every(Number.isFinite) &&
    Array.isArray(connections)
  );
}

function fieldsOf(value: unknown): Record<string, unknown> {
  return typeof value === "object" && value !== null ? { ...value } : {};
}
