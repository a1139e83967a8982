/**
 * The lists of nodes that clients use with a server, and notes on how long they quarantine it. A marker describes only the client that
 * admitted it, and its format is fixed (A3), so this is a key of its own. Its content can only lengthen a quarantine (G15, G16).
 */
import { LISTS_KEY } from "../../redis/mandate/record.ts";
import type { Connection } from "../../redis/connection.ts";

/** Each combination of nodes and key prefix has an entry. The one that was written longest ago goes first. */
export const ENTRIES_MAX = 32;
/** Releases 0.4.0 and 0.5.0 keep only `ENTRIES_MAX` lines. The notes come first, and leave them half. */
export const NOTES_MAX = 16;
/** Longer than any rollout. Afterwards a server that is no longer used keeps only its marker. */
export const KEPT_MS: number = 30 * 86_400_000;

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
  /** The first and the last use since the server's admission. */
  readonly firstUs: number;
  readonly lastUs: number;
  /** When an operator declared that no other list is in use; 0 if none did. */
  readonly confirmedUs: number;
  /** Its last writer has also left a `guard` note. Releases before 0.6.0 don't. */
  readonly hasNote?: boolean;
}

/**
 * - `guard`: clients with the options in `text` last ran at the time `value`, in µs.
 * - `guess`: the same, inferred from what a client without such a note has left.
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
}

export function idOf({ nodes, prefix, shard }: NodeList): string {
  return JSON.stringify([nodes.map(({ name }) => name).toSorted(), prefix, shard]);
}

/**
 * Each line has an id, a tab and a value, both in JSON, which escapes the separators. Only a note's id begins with a string. Earlier releases
 * keep such lines, and skip them. The readiness probe in docs/kubernetes.yaml reads them too.
 */
const WRITE = `local notes, entries, seen = {}, {}, {}
for line in string.gmatch(ARGV[1] .. '\\n' .. (redis.call('MGET', KEYS[1])[1] or ''), '[^\\n]+') do
  local id, lines, max = string.match(line, '^[^\\t]*'), entries, ${ENTRIES_MAX}
  if string.sub(id, 1, 2) == '["' then lines, max = notes, ${NOTES_MAX} end
  if not seen[id] and #lines < max then lines[#lines + 1] = line end
  seen[id] = true
end
for _, line in ipairs(entries) do notes[#notes + 1] = line end
redis.call('SET', KEYS[1], table.concat(notes, '\\n'), 'PX', '${KEPT_MS}')`;

type Server = Pick<Connection, "call">;

/** Adds or replaces these lines. A script, because different clients write at the same time. */
export async function writeRecord(server: Server, { entries, notes }: ListRecord): Promise<void> {
  const lines = [
    ...notes.map(({ kind, text, value }) => `${JSON.stringify([kind, text])}\t${value}`),
    ...entries.map((entry) => `${idOf(entry)}\t${JSON.stringify(entry)}`),
  ];
  await server.call("EVAL", WRITE, 1, LISTS_KEY, lines.join("\n"));
}

/** Skips lines that it cannot read. */
export async function readRecord(server: Server): Promise<ListRecord> {
  const reply = await server.call("MGET", LISTS_KEY);
  const [text] = Array.isArray(reply) ? (reply as unknown[]) : [];
  const lines = typeof text === "string" ? text.split("\n", NOTES_MAX + ENTRIES_MAX) : [];
  return { entries: lines.map(parsedLine).filter(isEntry), notes: lines.flatMap(noteIn) };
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
  const { nodes, prefix, shard, maxTtlMs, firstUs, lastUs, confirmedUs } = fieldsOf(value);
  return (
    Array.isArray(nodes) &&
    nodes.length > 0 &&
    nodes.every((node) => typeof fieldsOf(node)["name"] === "string") &&
    [prefix, shard].every((text) => typeof text === "string") &&
    [maxTtlMs, firstUs, lastUs, confirmedUs].every(Number.isFinite)
  );
}

function fieldsOf(value: unknown): Record<string, unknown> {
  return typeof value === "object" && value !== null ? { ...value } : {};
}
