/** Reads whether one server shows that locks are in use (G16). It can only keep `init` from declaring, so no grant rests on this file. */
import type { Clock } from "../../clock/clock.ts";
import type { OpenSession } from "../../redis/mandate/address.ts";
import { TEST_LOCK_OWNER } from "../../node/client-name.ts";
import type { FleetNodeState } from "../../node/fleet.ts";
import { ownerIn } from "../../node/holder-parts.ts";
import { FENCE_KEY_PATTERN, isFenceKey } from "../../node/key-scan.ts";
import { MARKER_KEY } from "../../node/key-names.ts";
import type { Marker } from "../../node/lock-node.ts";
import { parseMarker, textOf } from "../../node/marker-text.ts";
import { parseRecord } from "../../node/format/lock-record.ts";
import { REDIAL_MS_MAX } from "../../redis/session/dialled-connection.ts";
import { troubleOf } from "../../redis/trouble.ts";
import { readMarker } from "./node-status.ts";
import { isLeaseNoted, RECENT_US, recordedTtlMs } from "./recorded-ttls.ts";

export interface ServerUse {
  /** Whether a declaration would end a quarantine, of this client or of one that the server has recorded. */
  readonly isQuarantined: boolean;
  /** How much longer the clients of a server that has just started may need to reconnect, and leave a sign. */
  readonly reconnectMs: number;
  /** The age of its oldest marker: 0 without one, and Infinity if it has granted a lock. */
  readonly knownForMs: number;
  /** What shows the use, as a clause about the server. Scans at most `keysMax` keys. */
  sign(keysMax: number): Promise<string | undefined>;
}

/** A client dials at least once a second, and then needs a few round trips. A longer time delays `init` on new servers. */
const RECONNECT_MS = REDIAL_MS_MAX + 500;
/** More would delay the locks that share the connection. */
const KEYS_AT_ONCE = 1_000;

/** Rejects if the server can't be read. `slotMarkers`: only in a cluster. */
export async function readUse(
  server: OpenSession,
  { state }: Pick<FleetNodeState, "state">,
  clock: Clock,
  slotMarkers: readonly string[] = [],
): Promise<ServerUse> {
  const [first = MARKER_KEY, ...others] = slotMarkers;
  const [reading, info, texts] = await Promise.all([
    readMarker((...command) => server.call(...command), clock, first),
    server.call("INFO"),
    valuesOf(server, others),
  ]);
  const { nodeUs, marker } = reading;
  const markers = [marker, ...texts.map(parseMarker)].filter((each) => each !== undefined);
  const isYoung = (each: Marker) => {
    const ttlMs = each.declared === "init" ? 0 : recordedTtlMs({ ...reading, marker: each }, each);
    // The margin covers what drift and a failover add.
    return ttlMs > 0 && nodeUs < each.sinceUs + ttlMs * 1_000 + RECENT_US;
  };
  const isWaiting = state === "quarantined" || state === "unadmitted";
  const isQuarantined = isWaiting || marker === undefined || markers.some(isYoung);
  const ageMs = (each: Marker) => (hasGranted(each) ? Infinity : (nodeUs - each.sinceUs) / 1_000);
  const knownForMs = Math.max(0, ...markers.map(ageMs));
  const sign = async (keysMax: number) => {
    if (isLeaseNoted(reading, nodeUs)) return "lost its data while a client was using locks";
    const past = isQuarantined
      ? await pastOf(server, textOf(info), markers, slotMarkers.length > 0)
      : undefined;
    if (past !== undefined) return past;
    // A noted ttl stays while no client runs, so only the records can show that its locks have ended (N3).
    const isNoted = markers.some((each) => each.ttlMs > 0 || (each.earlierTtlMs > 0 && nodeUs < each.turnUs));
    return isNoted ? signInRecords(server, nodeUs, keysMax).catch(() => UNSCANNED) : undefined;
  };
  // Redis subtracts two times in whole seconds, so it can overstate its uptime by 1 s.
  const upMs =
    Math.max(0, Number(/^uptime_in_seconds:(\d+)/m.exec(textOf(info))?.[1] ?? Infinity) - 1) * 1_000;
  const reconnectMs = marker?.declared === "init" && !isQuarantined ? 0 : RECONNECT_MS - upMs;
  return { isQuarantined, reconnectMs, knownForMs, sign };
}

/**
 * What shows that a server in quarantine is not new. Its statistics outlive its data, and need no holder to notice the loss: a flush
 * closes no connection, and a cluster has no notes.
 */
async function pastOf(
  server: OpenSession,
  info: string,
  markers: readonly Marker[],
  isCluster: boolean,
): Promise<string | undefined> {
  if (/^master_replid2:0*[1-9a-f]/m.test(info) && (isCluster || markers.some(hasGranted)))
    return "has replaced a primary that may have granted locks";
  if (/^evicted_keys:[1-9]/m.test(info)) return "has evicted keys, and may have lost locks";
  // Its disk may be older than its last lock. A cluster's unused slots always await a quarantine, so a grant says nothing there.
  if (!isCluster && markers.some(hasGranted))
    return "has granted locks before its quarantine, and may have lost some";
  // A service may refuse either.
  const read = (...command: [string, string]) => server.call(...command).then(textOf, () => "");
  const texts = await Promise.all([read("INFO", "commandstats"), isCluster ? read("CLUSTER", "INFO") : ""]);
  const statistics = texts.join("\n");
  if (FLUSHED.test(statistics)) return "has been flushed, and may have lost locks";
  return isCluster && !JOINED.test(statistics)
    ? "has restarted since it joined its cluster, and may have lost locks"
    : undefined;
}

const FLUSHED = /^cmdstat_(?:flushall|flushdb|swapdb):calls=[1-9]/m;
/** A process that restarts finds its peers and slots in nodes.conf. A cluster of one server has met no peer. */
const JOINED =
  /^(?:cluster_stats_messages_meet_(?:sent|received):|cmdstat_cluster\|addslots(?:range)?:calls=)[1-9]/m;

function hasGranted({ turnUs, ttlMs }: Marker): boolean {
  return turnUs + ttlMs > 0;
}

const UNSCANNED = "has granted locks, and could not be scanned to see whether they have expired";

/** A released lock counts until its ttl has passed: its client is at work, and other servers may have lost its next lock. */
async function signInRecords(
  server: OpenSession,
  nowUs: number,
  keysMax: number,
): Promise<string | undefined> {
  let cursor = "0";
  for (let scanned = 0; scanned < keysMax; scanned += KEYS_AT_ONCE) {
    const page = await server.call("SCAN", cursor, "MATCH", FENCE_KEY_PATTERN, "COUNT", KEYS_AT_ONCE);
    const [next, keys] = page as [unknown, string[]];
    const records = await valuesOf(server, keys.filter(isFenceKey));
    const locks = records.flatMap((text) => parseRecord(text)?.lock ?? []);
    if (locks.some(({ holder, untilMs }) => untilMs * 1_000 > nowUs && ownerIn(holder) !== TEST_LOCK_OWNER))
      return "has granted a lock whose ttl has not passed yet";
    cursor = String(next);
    if (cursor === "0") return undefined;
  }
  return UNSCANNED;
}

/** One command for each key, since they may be in different hash slots. */
async function valuesOf(server: OpenSession, keys: readonly string[]): Promise<string[]> {
  const values: string[] = [];
  for (let from = 0; from < keys.length; from += KEYS_AT_ONCE) {
    const replies = keys
      .slice(from, from + KEYS_AT_ONCE)
      .map((key) => server.call("MGET", key).catch(unlessMoved));
    values.push(...(await Promise.all(replies)).map((reply) => textOf((reply as unknown[])[0])));
  }
  return values;
}

/** A slot that has left this master takes its keys along. */
function unlessMoved(error: unknown): unknown[] {
  const { cause } = troubleOf(error);
  if (cause === "moved" || cause === "migrating") return [];
  throw error;
}
