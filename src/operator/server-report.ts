/** Reads the INFO, clock and marker of one server. */
import { processMicros } from "../clock/machine-time.ts";
import { readRecord } from "../fleet/lists/list-record.ts";
import type { SightedNode } from "../fleet/lists/rival-lists.ts";
import { MARKER_KEY } from "../node/key-names.ts";
import type { Marker } from "../node/lock-node.ts";
import { parseMarker } from "../node/marker-text.ts";
import { type Trouble, troubleOf } from "../redis/trouble.ts";
import type { ServerLink } from "./server-link.ts";

export interface ServerReport {
  /** Address without credentials. */
  readonly node: string;
  readonly host: string;
  /** `sentinel:NAME`, if Sentinels name this server. */
  readonly sentinel?: string;
  /** Why the server could not be read, if it could not. */
  readonly trouble: Trouble | undefined;
  readonly info: ReadonlyMap<string, string>;
  /** The server's clock minus ours, accurate to `uncertaintyMs`. */
  readonly offsetMs: number;
  readonly uncertaintyMs: number;
  /** Undefined until a compatible client has admitted the node. */
  readonly marker: Marker | undefined;
  /** The node as a locker lists it, with the lists of its other clients. */
  readonly listed: SightedNode;
}

export async function readServer(link: ServerLink): Promise<ServerReport> {
  const { name } = link;
  const unread = { offsetMs: 0, uncertaintyMs: 0, marker: undefined, listed: { name } };
  await link.opened;
  const location = locateServer(link);
  try {
    const info = parseInfo(String(await link.call("INFO")));
    // A Sentinel has neither TIME nor keys.
    if (serverMode(info) === "sentinel") return { ...location, trouble: undefined, info, ...unread };
    const sentAt = processMicros() / 1_000;
    const [seconds, micros] = (await link.call("TIME")) as unknown[];
    const answeredAt = processMicros() / 1_000;
    const halfway = (sentAt + answeredAt) / 2;
    const [text] = (await link.call("MGET", MARKER_KEY).catch(() => [])) as unknown[];
    const record = await readRecord(link).catch(() => ({ entries: [], notes: [] }));
    const marker = parseMarker(text);
    const nowUs = Number(seconds) * 1_000_000 + Number(micros);
    return {
      ...location,
      trouble: undefined,
      info,
      offsetMs: nowUs / 1_000 - halfway,
      uncertaintyMs: (answeredAt - sentAt) / 2,
      marker,
      listed: { name, runId: info.get("run_id"), sighting: { nowUs, marker, ...record } },
    };
  } catch (error) {
    return { ...location, trouble: troubleOf(error), info: new Map(), ...unread };
  }
}

export function serverMode(info: ServerReport["info"]): string {
  return info.get("redis_mode") ?? info.get("server_mode") ?? "standalone";
}

function locateServer({
  name,
  authority,
  isReady,
  server,
}: ServerLink): Pick<ServerReport, "node" | "host" | "sentinel"> {
  const node = withoutDatabase((isReady ? server?.primaryAddress : undefined) ?? name);
  const host = node.replace(/:\d+$/, "");
  return authority.kind === "sentinel" ? { node, host, sentinel: withoutDatabase(name) } : { node, host };
}

/** A socket path keeps its last part, which may be a number too. */
function withoutDatabase(name: string): string {
  return name.replace(/^([^/]+)\/\d+$/, "$1");
}

function parseInfo(text: string): Map<string, string> {
  const lines = text.split(/\r?\n/).filter((line) => line.includes(":"));
  return new Map(lines.map((line) => [line.slice(0, line.indexOf(":")), line.slice(line.indexOf(":") + 1)]));
}
