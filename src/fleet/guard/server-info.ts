/**
 * Reads a server's identity and marker (G1), and decides whether it may vote (G2).
 * Kernel: mutual exclusion and growing fences (S1, S2) depend on this file (spec/audit.md).
 */
import type { Clock } from "../../clock/clock.ts";
import { departedReplicasIn } from "../../redis/mandate/address.ts";
import type { Query, Reader } from "../../redis/reader.ts";
import { replicasIn } from "../../redis/requests/replica-waits.ts";
import { evictsWhenFull, type MarkerReading, mayEvict, readMarker, type ServerInfo } from "./node-status.ts";
import { otherVersionDetail } from "../../node/marker-text.ts";

export type ServerMode = "standalone" | "cluster";

/** The INFO fields that identify an incarnation. */
const IDS = ["run_id", "master_replid"] as const;

/** The first version with ZPOPMIN, and with writes after TIME in scripts. */
export const MAJOR_VERSION_MIN = 5;

/** Redis-compatible servers, recognised by their `<name>_version` field. */
const PRODUCTS = ["Dragonfly", "Upstash", "Garnet"] as const;

/** All default sections: INFO takes several section names only since Redis 7.0. */
const INFO: Query<Fields> = { name: "INFO", ask: (server) => server.call("INFO").then(parseInfo) };

/** Rejects if the connection ends, or if a server in the expected mode refuses a command. */
export async function readServerInfo(
  connection: Reader,
  clock: Clock,
  markerKey: string,
  serverMode: ServerMode = "standalone",
): Promise<ServerInfo> {
  const reading = connection.read(INFO);
  // For a Sentinel or a cluster node, the mode explains more than the refused command.
  const [info, moment] = await Promise.all([reading, readMoment(connection, clock, markerKey)]).catch(
    async (error: unknown) => {
      const known = await reading;
      if (modeOf(known) === serverMode) throw error;
      const now = clock.coarseNow();
      const nothing = {
        nodeUs: NaN,
        askedAt: now,
        answeredAt: now,
        marker: undefined,
        otherVersion: undefined,
      };
      return [known, nothing] as const;
    },
  );
  return { ...factsIn(info), ...moment };
}

/** What a grant is checked against (G19). */
export type Continuity = Pick<ServerInfo, "runId" | "replicationId" | "evictedKeys">;

const CONTINUITY: Query<Continuity> = {
  name: "INFO after a grant",
  ask: async (server) => {
    const info = parseFields(await server.call("INFO"), /^(run_id|master_replid|evicted_keys):(.*)/gm);
    return { ...identityIn(info), evictedKeys: evictedKeysIn(info) };
  },
};

/** By an INFO that is sent after this call, and shared by all callers of this turn (G19). */
export function readContinuity(connection: Reader): Promise<Continuity> {
  return connection.read(CONTINUITY);
}

/** Under a name of its own, so that only quiet lockers get an old reply. */
const QUIET_INFO: Query<Fields> = { ...INFO, name: "INFO of a quiet locker" };
/** The facts that can change on an open connection, and bear on a server's vote. */
const CHANGING = [
  "replicationId",
  "role",
  "replicas",
  "departedReplicas",
  "evictedKeys",
  "maxMemory",
  "maxMemoryPolicy",
] as const;

/** Whether INFO still says what it did, and shows no full memory (G13). The quiet lockers of a connection share one reply in each period. */
export async function isUnchanged(connection: Reader, known: ServerInfo, periodMs: number): Promise<boolean> {
  const facts = factsIn(await connection.read(QUIET_INFO, 0.95 * periodMs));
  const isFull = facts.maxMemory > 0 && Number(facts.usedMemory) > facts.maxMemory;
  return !isFull && CHANGING.every((name) => Object.is(facts[name], known[name]));
}

/** Comes with each reading. No vote depends on it. */
export interface Keyspace {
  /** How many databases have keys that expire, as records do. */
  readonly databases?: number;
}

export type InfoFacts = Omit<ServerInfo, keyof MarkerReading>;

export function factsIn(info: Fields): InfoFacts & Keyspace {
  const identity = identityIn(info);
  return {
    ...identity,
    ...evictionIn(info),
    role: roleIn(info),
    replicas: Number(info.get(REPLICAS) ?? 0),
    departedReplicas: Number(info.get(DEPARTED_REPLICAS)),
    hasBacklog: info.get("repl_backlog_active") === "1" || Number(info.get("connected_slaves")) > 0,
    wasReplica: /[^0]/.test(info.get("master_replid2") ?? ""),
    hidesPromotion: identity.lacks.length > 0 && !info.has("master_replid2"),
    serverMode: modeOf(info),
    product: productIn(info),
    version: info.get("redis_version") ?? "",
    usedMemory: usedMemoryIn(info),
    databases: [...info.values()].filter((value) => /^keys=\d+,expires=[1-9]/.test(value)).length,
  };
}

/** Redis leaves the buffers of replicas and of the AOF out of its limit. */
function usedMemoryIn(info: Fields): number | undefined {
  if (!info.has("used_memory") || !info.has("maxmemory")) return undefined;
  return Number(info.get("used_memory")) - Number(info.get("mem_not_counted_for_evict") ?? 0);
}

function evictionIn(info: Fields) {
  const policy = info.get("maxmemory_policy");
  return {
    maxMemory: Number(info.get("maxmemory") ?? 0),
    maxMemoryPolicy: policy ?? "noeviction",
    hidesEviction: policy === undefined || (policy !== "noeviction" && !info.has("maxmemory")),
    evictedKeys: evictedKeysIn(info),
    hidesEvictedKeys: !info.has("evicted_keys"),
  };
}

function evictedKeysIn(info: Fields): number {
  return Number(info.get("evicted_keys") ?? 0);
}

function readMoment(connection: Reader, clock: Clock, markerKey: string): Promise<MarkerReading> {
  const read = (command: string, ...args: string[]) =>
    connection.read({ name: args.join(" ") || command, ask: (server) => server.call(command, ...args) });
  return readMarker(read, clock, markerKey);
}

/** Rereads only time and marker, at 5 % of the cost; undefined if the marker changed. Scripts check the rest when they vote. */
export async function readServerAgain(
  connection: Reader,
  clock: Clock,
  markerKey: string,
  known: ServerInfo,
): Promise<ServerInfo | undefined> {
  const moment = await readMoment(connection, clock, markerKey);
  const { marker, otherVersion } = moment;
  const isSame =
    marker?.incarnation === known.marker?.incarnation &&
    marker?.replicationId === known.marker?.replicationId &&
    marker?.evictedKeys === known.marker?.evictedKeys &&
    otherVersion === known.otherVersion;
  return isSame ? { ...known, ...moment } : undefined;
}

type Fields = ReadonlyMap<string, string>;

/** A missing id is replaced by the other one, or by zeros if both are missing. */
function identityIn(info: Fields): Pick<ServerInfo, "runId" | "replicationId" | "lacks"> {
  const [runId, replicationId] = IDS.map((name) => idIn(info, name));
  const known = runId ?? replicationId ?? "0".repeat(40);
  return { runId: runId ?? known, replicationId: replicationId ?? known, lacks: idsLackingIn(info) };
}

function idIn(info: Fields, name: string): string | undefined {
  const id = info.get(name);
  return id !== undefined && /^[0-9a-f]{40}$/.test(id) ? id : undefined;
}

function idsLackingIn(info: Fields): string[] {
  return IDS.filter((name) => idIn(info, name) === undefined);
}

function productIn(info: Fields): string | undefined {
  return PRODUCTS.find((name) => info.has(`${name.toLowerCase()}_version`));
}

/** Managed services that hide their servers omit the ids. */
export function isOfService(answer: unknown): boolean {
  return idsLackingIn(parseInfo(answer)).length > 0;
}

/** Sentinels and some services report no role. */
export function roleIn(info: Fields): string {
  return info.get("role") ?? (modeOf(info) === "sentinel" ? "unknown" : "master");
}

/** Valkey calls the field `server_mode`. */
function modeOf(info: Fields): string {
  return info.get("redis_mode") ?? info.get("server_mode") ?? "standalone";
}

/** Computed, not fields of INFO. */
const REPLICAS = "replicas";
const DEPARTED_REPLICAS = "departed replicas";

function parseFields(answer: unknown, line: RegExp): Map<string, string> {
  const info = new Map<string, string>();
  for (const [, name = "", value = ""] of String(answer).matchAll(line)) info.set(name, value.trim());
  return info;
}

function parseInfo(answer: unknown): Fields {
  const info = parseFields(answer, /^(\w+):(.*)/gm);
  info.set(DEPARTED_REPLICAS, String(departedReplicasIn(String(answer))));
  return info.set(REPLICAS, String(replicasIn(String(answer))));
}

/** Why a server must not vote. `isLasting`: only an operator can fix it. */
export interface Objection {
  readonly detail: string;
  readonly isLasting: boolean;
}

export interface ServerTerms {
  /** Default `standalone`. */
  readonly serverMode?: ServerMode | undefined;
  readonly allowEviction: boolean;
  readonly restartGuard: string;
  /** Default true. */
  readonly infoInScripts?: boolean | undefined;
  /** Default 0. */
  readonly waitReplicas?: number | undefined;
  /** Default `writer`. */
  readonly access?: string | undefined;
}

/**
 * Why the server is unfit to vote, if it is (G2). Its clock is left to the scripts. `isOnly`: the server decides alone. A replica is no
 * lasting fault: in a failover, the address still leads to the demoted primary for a while.
 */
export function objection(server: ServerInfo, terms: ServerTerms, isOnly: boolean): Objection | undefined {
  const wrongKind = kindObjection(server, terms.serverMode) ?? identityObjection(server, terms, isOnly);
  if (wrongKind !== undefined) return { detail: wrongKind, isLasting: true };
  const detail = stateObjection(server, isOnly) ?? evictionObjection(server, terms);
  return detail === undefined ? undefined : { detail, isLasting: server.role === "master" };
}

function kindObjection(
  { serverMode, version, otherVersion, product, lacks }: ServerInfo,
  wanted: ServerMode = "standalone",
): string | undefined {
  if (otherVersion !== undefined) return otherVersionDetail(otherVersion);
  if (product === "Garnet")
    return "it is Garnet, whose scripts are not atomic: other commands run between theirs, so two clients could acquire one lock; give a server of Redis or Valkey, see docs/servers.md";
  if (serverMode === "sentinel")
    return "it is a Sentinel, which stores no locks: give ioredis options with sentinels: [{ host, port }] and the name of the master, or a URL like redis+sentinel://host:26379/name";
  // A sharded service behind one address may report `standalone`.
  if (serverMode !== wanted && (wanted === "standalone" || lacks.length === 0))
    return wanted === "standalone"
      ? `it runs in ${serverMode} mode, which spreads keys over several servers: give mode: "cluster", or standalone servers`
      : `it runs in ${serverMode} mode and not in cluster mode: give mode: "single"`;
  return isTooOld(version)
    ? `it is Redis ${version}: Redis ${MAJOR_VERSION_MIN} or later is needed, or Valkey, since older servers lack commands of the scripts (ZPOPMIN)`
    : undefined;
}

/** An unparsable version passes. */
function isTooOld(version: string): boolean {
  return Number.parseInt(version, 10) < MAJOR_VERSION_MIN;
}

/** What the server hides, such as "its INFO has no run_id". */
export function hiddenIdsOf({ product, lacks }: InfoFacts): string {
  return `${product === undefined ? "its" : `it is ${product}, whose`} INFO has no ${lacks.join(" and no ")}`;
}

/** A lone server is guarded by either id. A quorum promises more, and needs both (G1). */
export function identityObjection(
  server: InfoFacts,
  terms: ServerTerms,
  isOnly: boolean,
): string | undefined {
  const { lacks } = server;
  if (lacks.length === 0) return undefined;
  if (isOnly)
    return lacks.length < IDS.length || !isGuarded(terms)
      ? undefined
      : `${hiddenIdsOf(server)}, so a failover that forgets locks would go unnoticed: accept that with restartGuard: "trust", and fence your writes; or give a server of Redis or Valkey, see docs/servers.md`;
  // A process that is demoted, resynchronized and promoted again keeps its run id. That loses no lock if the replicas had them all (G10).
  const isAccepted = terms.infoInScripts === false && (!isGuarded(terms) || (terms.waitReplicas ?? 0) > 0);
  if (isAccepted && !lacks.includes("run_id")) return undefined;
  return `${hiddenIdsOf(server)}, so a failover that forgets locks may go unnoticed, and a quorum cannot keep its promise: give one such server, with mode: "single"; or give servers of Redis or Valkey, see docs/servers.md`;
}

/** A locker that only reads has no lock to guard. */
function isGuarded({ restartGuard, access }: ServerTerms): boolean {
  return restartGuard !== "trust" && access !== "reader";
}

/** A guard treats an eviction as a data loss, if it can count them. `trust` accepts a data loss, but no policy that is meant to cause one (G2). */
export function evictionObjection(server: InfoFacts, terms: ServerTerms): string | undefined {
  if (terms.allowEviction) return undefined;
  const policy = `its maxmemory-policy is ${server.maxMemoryPolicy}`;
  if (terms.restartGuard === "trust")
    return evictsWhenFull(server)
      ? `${policy}: it may evict held locks, and without the restart guard another client gets them; set noeviction (or allowEviction)`
      : undefined;
  if (!isGuarded(terms) || !mayEvict(server) || server.hidesEvictedKeys !== true) return undefined;
  const cause = server.maxMemoryPolicy === "noeviction" ? "its INFO hides maxmemory-policy" : policy;
  return `${cause}, and it reports no evicted_keys: it may evict held locks unnoticed; set noeviction if it evicts, or accept the risk with allowEviction: true`;
}

export const REPLICAS_ARE_NO_QUORUM =
  'A master and its replicas are one node, not a quorum: list independent servers, or give only that node, with mode: "single" and restartGuard: "strict"';

function stateObjection(server: ServerInfo, isOnly: boolean): string | undefined {
  if (!Number.isSafeInteger(server.nodeUs)) return "it does not report its time";
  if (server.role !== "master")
    return `it is not a master but has the role ${server.role}: a replica may lack writes that its master acknowledged; unless a failover is under way, give the address of the master${isOnly ? "" : `. ${REPLICAS_ARE_NO_QUORUM}`}`;
  return undefined;
}
