/** What `doctor` says of one server. Pure. */
import { describeOpenSlots, OPEN_SLOT_ADVICE } from "../../cluster/open-slots.ts";
import type { Settings } from "../../options/settings.ts";
import { remedyFor } from "../../redis/remedies.ts";
import type { Trouble } from "../../redis/trouble.ts";
import {
  hiddenIds,
  type Info,
  lackingIds,
  fearsEvictions,
  mayEvictLocks,
  objectionToIds,
  objectionToRole,
  type Reading,
} from "../../single/reading.ts";
import type { Cause } from "../../support/cause.ts";
import { counted } from "../../support/text.ts";
import type { Head } from "../../table/calls.ts";
import type { Member } from "../onlooker.ts";
import { isoTime } from "../time.ts";
import { describeFailover, type NodeHealth } from "../verdict.ts";
import { checkDatabase } from "./database-check.ts";
import type { Check } from "./finding.ts";
import type { ClockReading, Permission, Visited } from "./visit.ts";

export interface DoctorSettings extends Settings {
  /** Of the nodes of all shards: `init` would end every quarantine, so it is offered only if all are unused. */
  readonly areUnused: boolean;
}

export function checkServer(server: Visited, median: ClockReading, settings: DoctorSettings): Check[] {
  const { info, health, voter, keySample, notice, denied = [] } = server;
  if (info === undefined)
    return [
      unreachableFinding({
        cause: health.cause ?? "other",
        detail: voter.link.isReady ? health.detail : voter.link.lastError.detail,
      }),
    ];
  if (modeIn(info) === "sentinel") return [SENTINEL_AS_NODE];
  const allowsStrict =
    objectionToIds(info, { ...settings, needsIds: true }, settings.mode !== "quorum") === undefined;
  // Such a server has no quarantine to report on: the guard refuses it.
  const defeatsGuard = !allowsStrict && settings.isGuarded;
  return [
    { check: "reachable", verdict: "good", detail: describeProduct(info) + describeUptime(info) } as const,
    checkMode(info, settings),
    checkRole(info, server, settings),
    defeatsGuard ? undefined : checkFailover(info, server, settings, allowsStrict),
    checkWatchers(server, settings),
    checkIdentity(info, settings),
    checkEviction(info, settings),
    checkMemory(info),
    checkDatabase(keySample, settings.mode),
    defeatsGuard ? undefined : checkPersistence(info, settings, allowsStrict),
    voter.clock.isKnown ? checkClock(server.clock, median, settings) : undefined,
    checkAdmission(server, settings),
    checkLock(health),
    ...denied.map(checkPermission),
    checkSlots(server),
    notice && checkNotices(notice.trouble),
  ].filter((finding) => finding !== undefined);
}

function checkLock({ state, votes, detail, cause, quarantine }: NodeHealth): Check {
  if (votes)
    return {
      check: "lock",
      verdict: "good",
      detail: state === "admitted" ? detail : "scripts and writes work",
    };
  if (quarantine !== undefined)
    return {
      check: "lock",
      verdict: "warning",
      detail: `no vote yet (${state}); the scripts run`,
      advice: "wait: the node votes once it is admitted and its quarantine has ended",
    };
  return { check: "lock", verdict: "bad", detail, advice: lockAdvice(cause) };
}

const ACL_ADVICE =
  "grant its user the permissions that docs/operations.md lists under ACL rules, with the hash commands and the keys ~holdfast:*; if they restrict keys, give --probe-prefix";

/** For causes that may pass by themselves, and so have no remedy in a locker's errors. */
const ADVICE: Partial<Record<Cause, string>> = {
  "out-of-memory": "raise maxmemory, or move other data away; held locks are still extended and released",
  busy: "another client's script blocks the server: wait for it, or stop it with SCRIPT KILL",
  "cannot-save":
    "check its disk and its log: it takes no writes until a snapshot or its append-only file is saved",
  "fence-ahead": "wait until its clock has caught up, and don't set it forward; see spec/limits.md#clocks",
  "lacks-replicas": "bring its replicas back, or ask for fewer: min-replicas-to-write, waitReplicas",
};

function adviceFor(cause: Cause): string | undefined {
  return ADVICE[cause] ?? remedyFor(cause);
}

function lockAdvice(cause: Cause = "other"): string {
  if (isAclError(cause)) return ACL_ADVICE;
  const advice = adviceFor(cause);
  if (advice !== undefined) return advice;
  if (cause === "error-reply")
    return "the server does not run the library's scripts: they need Redis 5 or later, or Valkey, with INFO, TIME and PUBLISH allowed in scripts";
  return "fix the cause named above; until then, this node does not vote";
}

function isAclError(cause: Cause | undefined): boolean {
  return cause === "no-permission" || cause === "needs-password" || cause === "wrong-password";
}

const WITHOUT: Readonly<Record<Permission, string>> = {
  hget: "a lock fails whenever its key has a waiter or a reader",
  hlen: "the locks of crashed holders are never removed",
  hscan: "the locks of crashed holders are never removed, and none can be listed",
  "client|info": "a client can't tell that this address leads straight to the server, and keeps probing it",
  "pubsub|channels": "a client can't see whether Sentinels watch this server, and list counts dead waiters",
};

function checkPermission(permission: Permission): Check {
  return {
    check: "permissions",
    verdict: permission === "hget" ? "bad" : "warning",
    detail: `without +${permission}, ${WITHOUT[permission]}`,
    advice: `grant its user +${permission}; see docs/operations.md#acl-rules`,
  };
}

function checkSlots({ stuckSlots = [] }: Visited): Check | undefined {
  if (stuckSlots.length === 0) return undefined;
  return { check: "slots", verdict: "bad", detail: describeOpenSlots(stuckSlots), advice: OPEN_SLOT_ADVICE };
}

/** Clients refuse only a server that they reach directly, and only under a guard (M5). `checkLock` reports that. */
function checkWatchers({ isWatched, health }: Visited, { isAddressMovable }: Settings): Check | undefined {
  if (isWatched !== true || isAddressMovable || health.state === "excluded") return undefined;
  return {
    check: "sentinels",
    verdict: "warning",
    detail:
      "Sentinels watch this server, and after their failover this address may still lead to the old primary",
    advice:
      "two clients could then hold one lock: give the Sentinels, as in redis+sentinel://host:26379/name; or set addressMoveMs, if a proxy or DNS follows each failover",
  };
}

function checkNotices(trouble: Trouble | undefined): Check {
  if (trouble === undefined)
    return { check: "notices", verdict: "good", detail: "a waiting client was notified" };
  const { detail, cause } = trouble;
  return {
    check: "notices",
    verdict: "bad",
    detail,
    advice: isAclError(cause)
      ? "waiting clients are not notified of releases, and poll: grant +subscribe +unsubscribe +publish &holdfast:wake:*, or set notify: false"
      : "waiting clients are not notified of releases, and poll: check that its user may PUBLISH and SUBSCRIBE to &holdfast:wake:*",
  };
}

const SENTINEL_AS_NODE: Check = {
  check: "mode",
  verdict: "bad",
  detail: "sentinel",
  advice:
    "a Sentinel stores no locks: give redis+sentinel://host:26379,host:26379/name with the name of the primary, or ioredis options with sentinels; see docs/servers.md#sentinel",
};

function modeIn(info: Info): string {
  return info.get("redis_mode") ?? info.get("server_mode") ?? "standalone";
}

/** A server can fail over if it has a replica. Behind Sentinel we assume that it can, since its replicas may only be down. */
function checkFailover(
  info: Info,
  { sentinels }: Visited,
  { isGuarded, waitReplicas }: Settings,
  allowsStrict: boolean,
): Check | undefined {
  const replicas = Number(info.get("connected_slaves") ?? 0);
  if (replicas === 0 && sentinels === undefined) return undefined;
  const [check, topology] = [
    "failover",
    counted(replicas, "replica") + (sentinels ? ", behind Sentinel" : ""),
  ];
  if (isGuarded)
    return { check, verdict: "good", detail: `${topology}: a new primary votes after a quarantine` };
  if (waitReplicas >= Math.max(1, replicas))
    return { check, verdict: "good", detail: `${topology}: a lock counts once all replicas have it` };
  return {
    check,
    verdict: "warning",
    detail: `${topology}: after a failover, two processes can hold one lock (restartGuard: "trust")`,
    advice: allowsStrict
      ? 'give all clients restartGuard: "strict", which pauses locks after a failover; see docs/servers.md#failover'
      : "check fences; see docs/servers.md#failover",
  };
}

/** A service that hides its IDs may hide its shards too, and counts as a cluster of one (M7). */
function checkMode(info: Info, { mode }: Settings): Check | undefined {
  const [check, detail] = ["mode", modeIn(info)];
  if (detail === (mode === "cluster" ? "cluster" : "standalone")) return undefined;
  if (mode === "cluster" && lackingIds(info).length > 0) return undefined;
  const advice =
    mode === "cluster"
      ? NO_CLUSTER
      : "a cluster spreads its keys over several servers: give --mode cluster, or standalone servers";
  return { check, verdict: "bad", detail, advice };
}

const NO_CLUSTER = "it does not belong to a cluster: give --mode single";

/** Of a cluster that has named no primary. */
export function checkSeed({ state, cause = "other", detail }: NodeHealth): Check {
  if (cause === "no-cluster")
    return { check: "mode", verdict: "bad", detail: "standalone", advice: NO_CLUSTER };
  if (state !== "excluded") return unreachableFinding({ cause, detail });
  const advice = isAclError(cause) ? ACL_ADVICE : "check the cluster with `redis-cli --cluster check`";
  return { check: "slots", verdict: "bad", detail, advice };
}

function checkRole(info: Info, { voter, sentinels }: Visited, { mode }: Settings): Check {
  const [role, advice] = [info.get("role") ?? "master", objectionToRole(info, mode !== "quorum")];
  return advice === undefined
    ? { check: "role", verdict: "good", detail: sentinels ? `${role} of ${voter.name}` : role }
    : { check: "role", verdict: "bad", detail: role, advice };
}

function checkIdentity(info: Info, settings: Settings): Check | undefined {
  const [check, lacks] = ["identity", lackingIds(info)];
  if (lacks.length === 0) return undefined;
  const [hidden, refusal] = [hiddenIds(info), objectionToIds(info, settings, settings.mode !== "quorum")];
  if (refusal !== undefined) return { check, verdict: "bad", detail: hidden, advice: refusal };
  const kept = lacks.includes("run_id")
    ? "a restart or failover that keeps its master_replid"
    : "a failover that keeps its run_id";
  const detail = `${hidden}, so ${lacks.length > 1 ? "a failover that forgets locks" : kept} may go unnoticed`;
  return {
    check,
    verdict: "warning",
    detail,
    advice: "check fences; see docs/servers.md#servers-with-weaker-guarantees",
  };
}

function harmOfEviction(settings: Settings): string {
  if (fearsEvictions(settings))
    return "any eviction pauses new locks for a quarantine, and may give another library a held key";
  return settings.isGuarded && !settings.hasForeignClients
    ? "an eviction of its table of locks pauses new locks for a quarantine"
    : "the server may evict a held lock, which then gets a second holder";
}

function checkEviction(info: Info, settings: Settings): Check {
  const { isGuarded, allowEviction, hasForeignClients } = settings;
  const [check, policy, limit] = ["eviction", info.get("maxmemory_policy"), Number(info.get("maxmemory"))];
  if (limit === 0) return { check, verdict: "good", detail: "no memory limit" };
  if (policy !== undefined && !mayEvictLocks(info, settings))
    return { check, verdict: "good", detail: policy };
  const harm = harmOfEviction(settings);
  const policies = hasForeignClients ? "noeviction" : "noeviction or volatile-lru";
  return {
    check,
    verdict: isGuarded || allowEviction || policy === undefined ? "warning" : "bad",
    detail:
      policy === undefined
        ? "its INFO hides maxmemory-policy"
        : `${policy} with maxmemory ${mebibytes(limit)}; evicted_keys is ${info.get("evicted_keys")}`,
    advice: `${harm}: CONFIG SET maxmemory-policy ${policies}, and the same in redis.conf or the service's settings`,
  };
}

function mebibytes(bytes: number): string {
  return `${(bytes / 1_048_576).toFixed(0)} MiB`;
}

function unreachableFinding({ cause, detail }: Trouble): Check {
  const advice =
    adviceFor(cause) ??
    "check that the server runs and that this host can reach it; held locks survive while a majority of the nodes is reachable";
  return { check: "reachable", verdict: "bad", detail, advice };
}

function checkMemory(info: Info): Check | undefined {
  if (!info.has("used_memory")) return undefined;
  const used = Number(info.get("used_memory") ?? 0);
  const limit = Number(info.get("maxmemory") ?? 0);
  const maximum = limit > 0 ? limit : Number(info.get("total_system_memory") ?? 0);
  const detail = `${mebibytes(used)}${maximum > 0 ? ` of ${mebibytes(maximum)}` : ""} used`;
  if (maximum === 0 || used < 0.8 * maximum) return { check: "memory", verdict: "good", detail };
  return {
    check: "memory",
    verdict: "warning",
    detail,
    advice:
      "a full server refuses new locks, and still extends and releases held ones: raise maxmemory, or move other data away",
  };
}

function checkPersistence(info: Info, settings: DoctorSettings, allowsStrict: boolean): Check {
  const failing = failingPersistence(info);
  if (failing !== undefined)
    return {
      check: "persistence",
      verdict: "warning",
      detail: `the last ${failing} write failed`,
      advice: "check its disk and its log",
    };
  if (info.get("aof_enabled") === "1")
    return { check: "persistence", verdict: "good", detail: "append-only file" };
  const prefix = info.has("aof_enabled") ? "not every write is persisted" : "not reported";
  return checkRestartRisk(`${prefix}: after a restart`, settings, allowsStrict);
}

/** The kind of persistence whose last write failed, if any. */
function failingPersistence(info: Info): "AOF" | "RDB" | undefined {
  if (info.get("aof_enabled") === "1" && info.get("aof_last_write_status") === "err") return "AOF";
  return info.get("rdb_last_bgsave_status") === "err" ? "RDB" : undefined;
}

function checkRestartRisk(
  detail: string,
  { restartGuard, initsIfUnused, mode: wanted }: DoctorSettings,
  allowsStrict: boolean,
): Check {
  // `first-use` admits a new fleet at once, and can take a restarted single server for new.
  if (restartGuard === "trust" || (initsIfUnused && wanted === "single"))
    return {
      check: "persistence",
      verdict: "warning",
      detail: `${detail} it ${initsIfUnused ? "can pass for new" : "votes at once"}, and may grant a held lock a second time (restartGuard: "${initsIfUnused ? "first-use" : restartGuard}")`,
      advice: allowsStrict
        ? 'set appendonly yes, or give restartGuard: "strict", which stops locks for quarantineTtlMs after each restart'
        : "turn on the persistence of this server, and check fences",
    };
  return {
    check: "persistence",
    verdict: "good",
    detail: `${detail} it is in quarantine for quarantineTtlMs, then votes again`,
  };
}

function checkClock(
  { offsetMs, uncertaintyMs }: ClockReading,
  median: ClockReading,
  { clockWindowMs }: DoctorSettings,
): Check {
  const skewMs = offsetMs - median.offsetMs;
  const detail = `${skewMs >= 0 ? "+" : ""}${skewMs.toFixed(1)} ms against the median of the nodes (± ${uncertaintyMs.toFixed(1)} ms)`;
  const provenSkewMs = Math.max(0, Math.abs(skewMs) - uncertaintyMs - median.uncertaintyMs);
  const maximum = clockWindowMs > 0 ? clockWindowMs : 1_000;
  if (provenSkewMs < maximum / 4) return { check: "clock", verdict: "good", detail };
  return {
    check: "clock",
    verdict: provenSkewMs < maximum ? "warning" : "bad",
    detail,
    advice: `beyond ${maximum} ms its votes do not count: run chrony or ntpd on its host`,
  };
}

function checkAdmission(
  {
    voter: {
      table: { head },
      found,
    },
    health: trial,
  }: Member,
  settings: DoctorSettings,
): Check | undefined {
  const { state, votes: votesAtOnce, detail, quarantine } = trial;
  const failover = describeFailover(trial);
  if (failover !== undefined)
    return {
      check: "admission",
      verdict: "warning",
      detail: failover,
      advice: FAILOVER_ADVICE,
    };
  const shortcut = settings.areUnused ? `; ${END_OF_QUARANTINE}` : "";
  if (state === "admitted")
    return { check: "admission", verdict: "good", detail: sinceOf(head) + longestOf(found) };
  if (state === "quarantined")
    return {
      check: "admission",
      verdict: "warning",
      detail: `in quarantine: ${detail}`,
      advice: `wait${shortcut}`,
    };
  if (state !== "unadmitted" || (!votesAtOnce && quarantine === undefined)) return undefined;
  return {
    check: "admission",
    verdict: "warning",
    detail: whyUnadmitted(head, quarantine?.cause === "new-name"),
    advice: votesAtOnce
      ? "nothing to do: the first client admits the node, and with these options it votes at once"
      : `start a client: it admits the node, which begins its quarantine${shortcut}`,
  };
}

function whyUnadmitted(head: Head | undefined, isNameNew: boolean): string {
  if (head === undefined) return "new: no client has locked on it yet, or all its data was deleted";
  return isNameNew
    ? "no client has reached it by this name yet; those with other names aren't affected"
    : "it may have lost data since its admission (restart, flush, failover, eviction)";
}

function longestOf(found: Reading | undefined): string {
  const lengthsMs = found?.horizons.map(({ ms }) => ms) ?? [];
  return lengthsMs.length === 0 ? "" : `; longest recent ttl ${Math.max(...lengthsMs)} ms`;
}

function sinceOf(head: Head | undefined): string {
  return head?.dateUs === 0
    ? "declared new (init)"
    : `since ${isoTime(Number(head?.dateUs) / 1_000) ?? "its first client"}`;
}

const FAILOVER_ADVICE =
  "wait: the old primary may have granted locks that this one lacks, and the quarantine lets them expire";
const END_OF_QUARANTINE = "`holdfast init` ends the quarantine, if these servers have never been in use";

function describeProduct(info: Info): string {
  const readVersion = (name: string) => info.get(`${name.toLowerCase()}_version`);
  const name = ["Valkey", "Dragonfly", "Upstash", "Garnet"].find(readVersion) ?? "Redis";
  return `${name} ${readVersion(name) ?? "?"}`;
}

function describeUptime(info: Info): string {
  const seconds = Number(info.get("uptime_in_seconds"));
  if (Number.isNaN(seconds)) return "";
  if (seconds < 3_600) return `, up ${Math.floor(seconds / 60)} min`;
  return seconds < 172_800
    ? `, up ${Math.floor(seconds / 3_600)} h`
    : `, up ${Math.floor(seconds / 86_400)} days`;
}
