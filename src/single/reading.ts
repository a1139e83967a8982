/**
 * Reads a server without the script, and decides whether it is fit to vote.
 * Kernel: one holder depends on this file, which names the process that an incarnation continues with (T1).
 */
import type { Clock, Instant } from "../clock/clock.ts";
import type { Settings } from "../options/settings.ts";
import type { Horizon } from "../rules.ts";
import type { Reader } from "../redis/reader.ts";
import { TroubleError } from "../redis/trouble.ts";
import { type Run, SCRIPT } from "../table/calls.ts";
import { FIELDS, TABLE } from "../table/names.ts";
import { horizonsIn, runsIn } from "../table/snapshot.ts";

export type Info = ReadonlyMap<string, string>;

export interface Moment {
  readonly nowUs: number;
  readonly askedAt: Instant;
  readonly answeredAt: Instant;
}

export interface Reading extends Moment {
  /** Empty without a table. */
  readonly head: string;
  /** Those that clients have stored, and that have not lapsed. */
  readonly horizons: readonly Horizon[];
  /** The lists of servers that its clients use. */
  readonly lists: string;
  /** When clients with each quarantine last ran. */
  readonly runs: readonly Run[];
  readonly hasScript: boolean;
}

/** The first version with writes after TIME in scripts. */
const MAJOR_VERSION_MIN = 5;

function ask(server: Reader, ...words: [string, ...string[]]): Promise<unknown> {
  return server.read({ name: words.join(" "), ask: (connection) => connection.call(...words) });
}

/** All default sections: INFO takes several names only since Redis 7.0. */
export async function readInfo(server: Reader): Promise<Info> {
  const lines = String(await ask(server, "INFO")).matchAll(/^(\w+):(.*)/gm);
  return new Map(lines.map(([, name = "", value = ""]) => [name, value.trim()]));
}

export async function readTime(server: Reader, clock: Clock): Promise<Moment> {
  const askedAt = clock.now();
  const reply = await ask(server, "TIME");
  const [seconds = NaN, micros = NaN] = Array.isArray(reply) ? reply.map(Number) : [];
  if (Number.isSafeInteger(seconds) && micros >= 0 && micros < 1e6)
    return { nowUs: seconds * 1e6 + micros, askedAt, answeredAt: clock.now() };
  const detail = `its reply to TIME is no time (${String(reply).slice(0, 40)}), so a proxy such as Envoy answers for it`;
  throw new TroubleError({ cause: "limited-proxy", detail });
}

export async function readTable(server: Reader, clock: Clock, table: string = TABLE): Promise<Reading> {
  const [moment, fields, found] = await Promise.all([
    readTime(server, clock),
    ask(server, "HMGET", table, FIELDS.head, FIELDS.horizon, FIELDS.lists, FIELDS.runs),
    ask(server, "SCRIPT", "EXISTS", SCRIPT.sha).catch(() => 0),
  ]);
  const [head, horizon, lists, runs] = fields as (string | null)[];
  // Some clients turn the number into a boolean.
  const hasScript = /^(1|true)$/.test(String(found));
  return {
    ...moment,
    head: head ?? "",
    horizons: horizonsIn(horizon ?? "", moment.nowUs),
    lists: lists ?? "",
    runs: runsIn(runs ?? ""),
    hasScript,
  };
}

/** One step of a scan of the table: the next cursor, and fields that alternate with their texts. */
export async function readPage(
  server: Reader,
  cursor: string,
  count: number,
  table: string = TABLE,
): Promise<[cursor: string, page: string[]]> {
  const [next, page] = (await ask(server, "HSCAN", table, cursor, "COUNT", String(count))) as [
    unknown,
    string[],
  ];
  return [String(next), page];
}

function idIn(info: Info, name: "run_id" | "master_replid"): string | undefined {
  const id = info.get(name);
  return id !== undefined && /^[0-9a-f]{40}$/.test(id) ? id : undefined;
}

/** Equal for two connections to one process; undefined if the server hides it. */
export function runIdOf(info: Info): string | undefined {
  return idIn(info, "run_id") ?? idIn(info, "master_replid");
}

/** The line of INFO that changes whenever the server may have lost writes: at a restart, a promotion and a resynchronization. */
export function processOf(info: Info): string {
  const name = (["master_replid", "run_id"] as const).find((each) => idIn(info, each) !== undefined);
  return name === undefined ? "" : `${name}:${info.get(name)}`;
}

/**
 * Redis also changes its replication ID without a loss: when a first replica or a backup connects, and when it frees its backlog. This
 * text changes with the process and with each command that can demote it, and so tells those cases from a loss (C12). `statistics`
 * must be read after `info`.
 */
export function lineageOf(info: Info, statistics: string): string {
  const count = (command: string, fields = "calls=\\d+") =>
    new RegExp(`^cmdstat_${command}:(${fields})`, "m").exec(statistics)?.[1];
  const runId = idIn(info, "run_id");
  // A reset zeroes its own count too, but then adds its duration. Before 7.0, all of CONFIG has one count.
  const resets = count("config(?:\\|resetstat)?", "calls=\\d+,usec=\\d+");
  if (runId === undefined || count("info") === undefined) return "";
  const counts = [runId, count("replicaof"), count("slaveof"), count("failover"), resets];
  if (info.get("cluster_enabled") !== "1") return counts.join(" ");
  // A cluster demotes without a command. The way back is an election, or a takeover.
  const elections = /^cluster_stats_messages_auth-req_sent:(\d+)/m.exec(statistics)?.[1];
  const changes = ["failover", "replicate", "reset"].map((command) => count(`cluster\\|${command}`));
  return /^cluster_state:/m.test(statistics) ? [...counts, elections, ...changes].join(" ") : "";
}

/** Empty if the server refuses it. */
export async function readStatistics(server: Reader, info: Info): Promise<string> {
  const read = (...words: [string, string]) => ask(server, ...words).then(String, () => "");
  const texts = [
    read("INFO", "commandstats"),
    ...(info.get("cluster_enabled") === "1" ? [read("CLUSTER", "INFO")] : []),
  ];
  return (await Promise.all(texts)).join("\n");
}

export function wasPromoted(info: Info): boolean {
  return /[^0]/.test(info.get("master_replid2") ?? "");
}

/** Redis leaves the buffers of replicas and of the AOF out of its limit. */
export function isFull(info: Info): boolean {
  const usedBytes = Number(info.get("used_memory")) - Number(info.get("mem_not_counted_for_evict") ?? 0);
  return Number(info.get("maxmemory")) > 0 && usedBytes > Number(info.get("maxmemory"));
}

export function evictedOf(info: Info): string {
  return info.get("evicted_keys") ?? "";
}

/** Whether it may evict its table, or with `hasForeignClients` a plain key. A service that hides its policy may. */
export function mayEvictLocks(
  info: Info,
  { hasForeignClients }: Pick<Settings, "hasForeignClients">,
): boolean {
  const policy = info.get("maxmemory_policy");
  if (policy === undefined) return true;
  const isExposed = hasForeignClients ? policy !== "noeviction" : policy.startsWith("allkeys");
  return Number(info.get("maxmemory")) > 0 && isExposed;
}

/** Whether this client takes every eviction for a data loss, since another library's lock is only a plain key (C14). */
export function fearsEvictions({ isGuarded, hasForeignClients, allowEviction }: Settings): boolean {
  return isGuarded && hasForeignClients && !allowEviction;
}

/** Why a server can never vote. */
export function objectionTo(info: Info, settings: Settings, isOnly: boolean): string | undefined {
  return (
    objectionToKind(info, settings) ??
    objectionToEvictions(info, settings) ??
    objectionToIds(info, settings, isOnly)
  );
}

function objectionToKind(info: Info, settings: Settings): string | undefined {
  const mode = info.get("redis_mode") ?? info.get("server_mode") ?? "standalone";
  const version = info.get("redis_version") ?? "";
  if (info.has("garnet_version"))
    return "it is Garnet, whose scripts are not atomic: other commands run between theirs, so two clients could acquire one lock; give a server of Redis or Valkey, see docs/servers.md";
  if (mode === "sentinel")
    return "it is a Sentinel, which stores no locks: give ioredis options with sentinels: [{ host, port }] and the name of the master, or a URL like redis+sentinel://host:26379/name";
  if (mode !== "standalone" && settings.mode !== "cluster")
    return `it runs in ${mode} mode, which spreads keys over several servers: give mode: "cluster", or standalone servers`;
  if (Number.parseInt(version, 10) < MAJOR_VERSION_MIN)
    return `it is Redis ${version}: Redis ${MAJOR_VERSION_MIN} or later is needed, or Valkey, since older servers lack commands of the scripts`;
  return undefined;
}

function objectionToEvictions(info: Info, settings: Settings): string | undefined {
  const policy = info.get("maxmemory_policy");
  const mayEvict = policy !== undefined && mayEvictLocks(info, settings);
  if (!settings.isGuarded && !settings.allowEviction && mayEvict)
    return `its maxmemory-policy is ${policy}: it may evict held locks, and without the restart guard another client gets them; set noeviction (or allowEviction)`;
  return fearsEvictions(settings) && mayEvict && evictedOf(info) === ""
    ? "it may evict the locks of other libraries, and its INFO has no evicted_keys to show that: set noeviction (or allowEviction)"
    : undefined;
}

export function lackingIds(info: Info): ("run_id" | "master_replid")[] {
  return (["run_id", "master_replid"] as const).filter((name) => idIn(info, name) === undefined);
}

/** As a clause. */
export function hiddenIds(info: Info): string {
  const product = ["Dragonfly", "Upstash"].find((name) => info.has(`${name.toLowerCase()}_version`));
  return `${product === undefined ? "its" : `it is ${product}, whose`} INFO has no ${lackingIds(info).join(" and no ")}`;
}

/** A lone server is guarded by either ID. A quorum promises more, and needs both. */
export function objectionToIds(
  info: Info,
  { needsIds, infoInScripts, waitReplicas }: Settings,
  isOnly: boolean,
): string | undefined {
  const [lacks, hidden] = [lackingIds(info), hiddenIds(info)];
  if (isOnly)
    return lacks.length === 2 && needsIds
      ? `${hidden}, so a failover that forgets locks would go unnoticed: accept that with restartGuard: "trust", and fence your writes; or give a server of Redis or Valkey, see docs/servers.md`
      : undefined;
  // A process that is demoted, resynchronized and promoted again keeps its run ID. That loses no lock if the replicas had them all.
  const isRunIdEnough = !infoInScripts && (!needsIds || waitReplicas > 0);
  return lacks.length === 0 || (isRunIdEnough && !lacks.includes("run_id"))
    ? undefined
    : `${hidden}, so a failover that forgets locks may go unnoticed, and a quorum cannot keep its promise: give one such server, with mode: "single"; or give servers of Redis or Valkey, see docs/servers.md`;
}

/** No lasting fault: in a failover, the address still leads to the demoted primary for a while. */
export function objectionToRole(info: Info, isOnly: boolean): string | undefined {
  const role = info.get("role") ?? "master";
  if (role === "master") return undefined;
  const advice =
    '. A master and its replicas are one node, not a quorum: list independent servers, or give only that node, with mode: "single" and restartGuard: "strict"';
  return `it is not a master but has the role ${role}: a replica is READONLY, and may lack writes that its master acknowledged; unless a failover is under way, give the address of the master${isOnly ? "" : advice}`;
}
