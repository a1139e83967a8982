/**
 * The lists of nodes that clients use with a server. A marker has only the size of the list that admitted it, and its format is fixed
 * (A3), so clients describe their lists in a key of its own. Only warnings depend on its content.
 */
import { LISTS_KEY } from "../../mandate/record.ts";
import type { Connection } from "../../redis/connection.ts";

/** Each combination of nodes and key prefix has an entry. The one that was written longest ago goes first. */
export const ENTRIES_MAX = 32;
/** Longer than any rollout. Afterwards a server that is no longer used keeps only its marker. */
const KEPT_MS = 30 * 86_400_000;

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
}

export function idOf({ nodes, prefix, shard }: NodeList): string {
  return JSON.stringify([nodes.map(({ name }) => name).toSorted(), prefix, shard]);
}

/** One line for each entry: its id, a tab and the entry. JSON escapes both separators. */
const WRITE = `local lines = {ARGV[1] .. ARGV[2]}
for line in string.gmatch(redis.call('MGET', KEYS[1])[1] or '', '[^\\n]+') do
  if #lines < ${ENTRIES_MAX} and string.sub(line, 1, #ARGV[1]) ~= ARGV[1] then lines[#lines + 1] = line end
end
redis.call('SET', KEYS[1], table.concat(lines, '\\n'), 'PX', '${KEPT_MS}')`;

type Server = Pick<Connection, "call">;

/** A script, because clients with different lists write at the same time. */
export async function writeEntry(server: Server, entry: ListEntry): Promise<void> {
  await server.call("EVAL", WRITE, 1, LISTS_KEY, `${idOf(entry)}\t`, JSON.stringify(entry));
}

/** Skips lines that are no entries. */
export async function readEntries(server: Server): Promise<readonly ListEntry[]> {
  const reply = await server.call("MGET", LISTS_KEY);
  const [text] = Array.isArray(reply) ? (reply as unknown[]) : [];
  const lines = typeof text === "string" ? text.split("\n", ENTRIES_MAX) : [];
  return lines.map(parsedLine).filter(isEntry);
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
