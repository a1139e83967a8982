/** Turns server reports and test locks into the findings of `doctor`. */
import { describeOpenSlots, OPEN_SLOT_ADVICE } from "../../cluster/open-slots.ts";
import { quarantineAdvice } from "../../errors.ts";
import { factsIn, REPLICAS_ARE_NO_QUORUM, roleIn } from "../../fleet/guard/server-info.ts";
import { describedRival, LISTS_ADVICE, ownEntry, type OwnList } from "../../fleet/lists/rival-lists.ts";
import { lowerMedian } from "../../listing/lock-view.ts";
import type { QuarantineCause } from "../../node/lock-node.ts";
import type { LockerOptions } from "../../options/options.ts";
import { DAY_MS, TTL_MS } from "../../options/safety-terms.ts";
import { imposedQuarantineMs, type Settings } from "../../options/settings.ts";
import { remedyFor } from "../../redis/remedies.ts";
import type { Trouble } from "../../redis/trouble.ts";
import type { Cause } from "../../support/cause.ts";
import { counted } from "../../support/text.ts";
import { formatDuration } from "../duration.ts";
import { type CheckedNode, examine } from "../examination.ts";
import type { NoticeResult } from "../notice-trial.ts";
import { isRefused, rivalInUse, widerLists } from "../own-list.ts";
import { serverMode, type ServerReport } from "../server-report.ts";
import { type Readiness, readinessOf, type StopVerdict, stopVerdict } from "../stop-verdict.ts";
import { isoTime } from "../time.ts";
import { bestReason, describeFailover, type LockVerdict, lockVerdict, type NodeHealth } from "../verdict.ts";
import { checkDatabase } from "./database-check.ts";
import type { Check, Finding } from "./finding.ts";
import { canBeGuarded, checkEviction, checkIdentity, mebibytes } from "./hidden-losses.ts";
import { checkSentinels, checkTtl } from "./sentinel-checks.ts";

interface DoctorSettings extends Settings {
  /** Of the nodes of all shards: `init` would end every quarantine, so it is offered only if all are unused. */
  readonly areUnused: boolean;
  readonly quarantineCauses: readonly QuarantineCause[];
  readonly nodeCount: number;
}

interface Diagnosis {
  readonly findings: readonly Finding[];
  /** Whether a quorum of nodes is reachable. */
  readonly hasQuorum: boolean;
  /** The number of nodes that would grant a lock now. */
  readonly voters: number;
  readonly quorum: number;
  readonly canLock: boolean;
  /** As `holdfast ok-to-stop` answers. False outside a quorum. */
  readonly okToStop: boolean;
}

type ClockReading = Pick<ServerReport, "offsetMs" | "uncertaintyMs">;

type FleetVerdict = LockVerdict & { readonly readiness: Readiness | undefined };

export interface ShardDiagnosis extends Diagnosis {
  readonly shard: string;
}

/** Takes a test lock on each node, with a key that begins with `probePrefix`. */
export async function diagnoseFleet(options: LockerOptions, probePrefix: string): Promise<ShardDiagnosis[]> {
  const { settings, shards, areUnused } = await examine(options, probePrefix);
  const quarantineCauses = shards
    .flatMap(({ checked }) => checked.flatMap(({ trial }) => trial.quarantine?.cause ?? []))
    .map((cause) => (cause === "new" && !areUnused ? "data-loss" : cause));
  const nodeCount = shards.flatMap(({ checked }) => checked).length;
  return shards.map(({ shard, checked, list }) => ({
    shard,
    ...diagnose(checked, { ...settings, areUnused, quarantineCauses, nodeCount }, list),
  }));
}

/** Checks each node of one shard, then the shard as a whole. `list` is the node list of this client; a cluster has none. */
function diagnose(checked: readonly CheckedNode[], settings: DoctorSettings, list?: OwnList): Diagnosis {
  const servers = checked.map(({ server }) => server);
  const reached = servers.filter(({ trouble }) => trouble === undefined);
  const medianMs = lowerMedian(reached.map(({ offsetMs }) => offsetMs));
  const median = reached.find(({ offsetMs }) => offsetMs === medianMs) ?? { offsetMs: 0, uncertaintyMs: 0 };
  const verdict = lockVerdict(checked.map(({ trial }) => trial));
  const readiness = settings.mode === "quorum" ? readinessOf(checked, settings) : undefined;
  const stop = readiness && stopVerdict(readiness);
  const findings = [
    ...checked.flatMap((each, index) => [
      ...[...checkNode(each, median, settings), ...checkOtherClients(each, readiness, index)].map(
        (found) => ({ node: each.server.node, ...found }),
      ),
      ...sentinelFindings(each, settings),
    ]),
    ...[
      ...checkFleet(checked, reached, { ...verdict, readiness }, settings),
      // `checkFleetSize` has warned of a list that has no spare.
      ...(stop && checked.length > 2 ? [checkStop(stop)] : []),
      ...(list ? checkOtherLists(list) : []),
    ].map((each) => ({ node: "fleet", ...each })),
  ];
  const { canLock, voters, quorum } = verdict;
  return {
    findings,
    hasQuorum: reached.length >= quorum,
    voters,
    quorum,
    canLock: canLock && !(list && isRefused(list)),
    okToStop: stop?.isOk === true,
  };
}

function checkOtherClients({ trial }: CheckedNode, readiness: Readiness | undefined, index: number): Check[] {
  const { state, detail = "" } = readiness?.servers[index] ?? {};
  if (trial.votes !== true || state !== "quarantined") return [];
  return [
    {
      check: "other clients",
      verdict: "warning",
      detail,
      advice: "wait: those clients get no vote from this node yet",
    },
  ];
}

function checkSlots(stuck: readonly number[] = []): Check | undefined {
  if (stuck.length === 0) return undefined;
  return { check: "slots", verdict: "bad", detail: describeOpenSlots(stuck), advice: OPEN_SLOT_ADVICE };
}

function checkStop({ isOk, reason }: StopVerdict): Check {
  if (isOk) return { check: "ok-to-stop", verdict: "good", detail: reason };
  const advice = "stop no other server now; `holdfast ok-to-stop --wait 5m` waits until one may";
  return { check: "ok-to-stop", verdict: "warning", detail: reason, advice };
}

function sentinelFindings({ server, sentinels, trial }: CheckedNode, settings: DoctorSettings): Finding[] {
  if (sentinels === undefined) return [];
  const stopsLocks =
    trial.votes !== true && (settings.restartGuard !== "trust" || sentinels.primary === undefined);
  // In a quorum, the other nodes extend a lease meanwhile.
  const ttl = settings.mode === "single" ? checkTtl(sentinels, settings) : [];
  const node = server.sentinel ?? server.node;
  return [...checkSentinels(sentinels, stopsLocks), ...ttl].map((found) => ({ node, ...found }));
}

function checkNode(
  { server, trial, notice, keySample, stuckSlots }: CheckedNode,
  median: ClockReading,
  settings: DoctorSettings,
): Check[] {
  const { trouble, info } = server;
  if (trouble !== undefined) return [unreachableFinding(bestReason(trouble, trial))];
  if (serverMode(info) === "sentinel") return [SENTINEL_AS_NODE];
  const facts = factsIn(info);
  const allowsStrict = canBeGuarded(facts, settings);
  // Such a server has no quarantine to report on: the guard refuses it.
  const defeatsGuard = !allowsStrict && settings.restartGuard !== "trust";
  const checks: (Check | undefined)[] = [
    { check: "reachable", verdict: "good", detail: describeProduct(info) + describeUptime(info) },
    checkMode(info, settings),
    checkRole(server, settings),
    defeatsGuard ? undefined : checkFailover(server, settings, allowsStrict),
    checkIdentity(facts, settings),
    checkEviction(facts, settings),
    checkMemory(info),
    checkDatabase(keySample, settings.mode),
    defeatsGuard ? undefined : checkPersistence(info, settings, allowsStrict),
    checkClock(server, median, settings),
    checkDistance(trial),
    checkAdmission(server, trial, settings),
    checkLock(trial),
    checkSlots(stuckSlots),
    notice && checkNotices(notice),
  ];
  return checks.filter((finding) => finding !== undefined);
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
  "grant its user the permissions that docs/operations.md lists under ACL rules; if they restrict keys, give --probe-prefix";

const DISTANCE_ADVICE = "set those options, or use a nearer server; see docs/operations.md#zones-and-regions";

/** For causes that may pass by themselves, and so have no remedy in a locker's errors. */
const ADVICE: Partial<Record<Cause, string>> = {
  "too-far": DISTANCE_ADVICE,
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

function checkNotices({ isHeard, detail, cause }: NoticeResult): Check {
  if (isHeard) return { check: "notices", verdict: "good", detail };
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

/** A server can fail over if it has a replica. With Sentinels we assume that it can, since its replicas may only be down. */
function checkFailover(
  { info, sentinel }: ServerReport,
  settings: DoctorSettings,
  allowsStrict: boolean,
): Check | undefined {
  const replicas = Number(info.get("connected_slaves") ?? 0);
  if (roleIn(info) !== "master" || (replicas === 0 && sentinel === undefined)) return undefined;
  const check = "failover";
  const { restartGuard, waitReplicas } = settings;
  const topology = `${counted(replicas, "replica")}${sentinel === undefined ? "" : ", behind Sentinel"}`;
  if (restartGuard !== "trust")
    return { check, verdict: "good", detail: `${topology}: a new primary votes after a quarantine` };
  if (waitReplicas > 0 && waitReplicas >= replicas)
    return { check, verdict: "good", detail: `${topology}: a lock counts once all replicas have it` };
  return {
    check,
    verdict: "warning",
    detail: `${topology}: after a failover, two processes can hold one lock (restartGuard: "trust")`,
    advice: allowsStrict
      ? 'give all clients restartGuard: "strict", which pauses locks for a ttl and a few seconds after a failover; see docs/servers.md#failover'
      : "check fences; see docs/servers.md#failover",
  };
}

function checkMode(info: ServerReport["info"], { mode: wanted }: DoctorSettings): Check | undefined {
  const found = serverMode(info);
  if (found === (wanted === "cluster" ? "cluster" : "standalone")) return undefined;
  if (wanted === "cluster" && factsIn(info).lacks.length > 0) return undefined;
  return {
    check: "mode",
    verdict: "bad",
    detail: found,
    advice:
      found === "standalone"
        ? "it does not belong to a cluster: give --mode single"
        : "a cluster spreads its keys over several servers: give --mode cluster, or standalone servers",
  };
}

function unreachableFinding({ cause, detail }: Trouble): Check {
  const advice =
    adviceFor(cause) ??
    "check that the server runs and that this host can reach it; held locks survive while a majority of the nodes is reachable";
  return { check: "reachable", verdict: "bad", detail, advice };
}

function checkRole({ info, sentinel }: ServerReport, { mode }: DoctorSettings): Check {
  const found = roleIn(info);
  if (found === "master")
    return {
      check: "role",
      verdict: "good",
      detail: sentinel === undefined ? "master" : `master of ${sentinel}`,
    };
  return {
    check: "role",
    verdict: "bad",
    detail: found,
    advice:
      "only masters vote, since a replica may lack writes that its master acknowledged: name the master, or promote this server" +
      (mode === "quorum" ? `. ${REPLICAS_ARE_NO_QUORUM}` : ""),
  };
}

function checkMemory(info: ServerReport["info"]): Check | undefined {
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

function checkPersistence(
  info: ServerReport["info"],
  settings: DoctorSettings,
  allowsStrict: boolean,
): Check {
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
function failingPersistence(info: ServerReport["info"]): "AOF" | "RDB" | undefined {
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
        ? 'set appendonly yes, or give restartGuard: "strict", which stops locks for a ttl after each restart'
        : "turn on the persistence of this server, and check fences",
    };
  return {
    check: "persistence",
    verdict: "good",
    detail: `${detail} it is in quarantine for the longest ttl, then votes again`,
  };
}

/** `checkLock` reports a server that is too far to vote at all. */
function checkDistance({ tooFar, state }: NodeHealth): Check | undefined {
  if (tooFar === undefined || state === "excluded") return undefined;
  return { check: "distance", verdict: "warning", detail: tooFar, advice: DISTANCE_ADVICE };
}

function checkClock(
  { offsetMs, uncertaintyMs }: ServerReport,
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
  { marker }: ServerReport,
  trial: NodeHealth,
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
  if (state === "admitted" && marker !== undefined) {
    const { sinceUs, declared, ttlMs, earlierTtlMs } = marker;
    const declaration = declared === undefined ? "" : `, declared new (${declared})`;
    const note = `since ${isoTime(sinceUs / 1_000)}${declaration}; longest recent ttl ${Math.max(ttlMs, earlierTtlMs)} ms`;
    return { check: "admission", verdict: "good", detail: note };
  }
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
    detail:
      marker === undefined
        ? "new: no client has locked on it yet, or all its data was deleted"
        : "it may have lost data since its admission (restart, flush, failover, eviction)",
    advice: votesAtOnce
      ? "nothing to do: the first client admits the node, and with these options it votes at once"
      : `start a client: it admits the node, which begins its quarantine${shortcut}`,
  };
}

const FAILOVER_ADVICE =
  "wait: the old primary may have granted locks that this one lacks, and the quarantine lets them expire";
const END_OF_QUARANTINE = "`holdfast init` ends the quarantine, if these servers have never been in use";

function checkFleet(
  checked: readonly CheckedNode[],
  reached: readonly ServerReport[],
  verdict: FleetVerdict,
  settings: DoctorSettings,
): Check[] {
  const { quorum } = verdict;
  const detail = `${reached.length} of ${checked.length} nodes reached, ${quorum} needed`;
  const hasQuorum = reached.length >= quorum;
  const servers = checked.map(({ server }) => server);
  return [
    hasQuorum
      ? { check: "reachable", verdict: "good", detail }
      : {
          check: "reachable",
          verdict: "bad",
          detail,
          advice: "no lock can be acquired or extended until a majority is back",
        },
    checkVotes(checked, verdict, settings),
    // A cluster master fails over to its replicas, so the node count says nothing about availability.
    ...(settings.mode === "cluster" ? [] : [checkFleetSize(servers.length)]),
    ...checkQuarantineLength(settings),
    ...checkDuplicates(reached),
    ...checkSharedHosts(servers),
    ...checkRecentRestarts(reached),
  ];
}

/** What a `maxTtlMs` or `ttlMs` above the default costs. It is the user's choice, and so no warning. */
function checkQuarantineLength(settings: Settings): Check[] {
  const { maxTtlMs, namedTtlMs, quarantineTtlMs, mode } = settings;
  if (settings.restartGuard === "trust" || namedTtlMs <= TTL_MS) return [];
  const hasMax = namedTtlMs === maxTtlMs;
  const lengthFor = (ttlMs: number) =>
    formatDuration(imposedQuarantineMs({ ...settings, quarantineTtlMs: ttlMs }));
  const longest =
    mode === "quorum" && hasMax && quarantineTtlMs < maxTtlMs
      ? ` to ${lengthFor(Math.min(maxTtlMs, DAY_MS))}`
      : "";
  const pause =
    mode === "quorum" ? "locks pause that long if a majority restarts" : "its locks pause that long";
  const detail = `with ${hasMax ? "maxTtlMs" : "ttlMs"} ${namedTtlMs}, a restarted server stays in quarantine for ${lengthFor(quarantineTtlMs)}${longest}, and ${pause}. A long job needs no long ttl: using renews its lock`;
  return [{ check: "max ttl", verdict: "good", detail }];
}

const NEW_SERVERS =
  "These servers are new: run `holdfast init` once, and they vote. (If they were in use and have lost all their data, wait instead.) ";

function checkVotes(
  checked: readonly CheckedNode[],
  { canLock, voters, quorum, recoversByWaiting, readiness }: FleetVerdict,
  settings: DoctorSettings,
): Check {
  const detail = `${voters} of ${checked.length} nodes vote now, ${quorum} needed`;
  const forAll = voters - checked.flatMap((each, index) => checkOtherClients(each, readiness, index)).length;
  if (canLock && forAll < voters)
    return {
      check: "votes",
      verdict: "warning",
      detail: `${forAll} of ${checked.length} nodes vote now for every client, and ${voters} with these options; ${quorum} needed`,
      advice:
        forAll < quorum
          ? "wait: some clients get no lock until a quarantine ends"
          : "wait until the quarantine ends",
    };
  if (canLock) return { check: "votes", verdict: "good", detail };
  const isNew = checked.every(({ server }) => server.trouble === undefined && server.marker === undefined);
  const waitAdvice =
    (isNew && settings.areUnused ? NEW_SERVERS : "") +
    quarantineAdvice(settings.quarantineCauses, settings.nodeCount);
  return {
    check: "votes",
    verdict: "bad",
    detail: `${detail}: no lock can be taken now`,
    advice: recoversByWaiting ? waitAdvice : "fix the nodes above that do not vote",
  };
}

function checkFleetSize(nodes: number): Check {
  if (nodes % 2 === 1)
    return { check: "size", verdict: "good", detail: `${nodes}: ${(nodes - 1) / 2} may fail` };
  return {
    check: "size",
    verdict: "warning",
    detail: `${nodes}: ${nodes / 2 - 1} may fail, as many as with ${nodes - 1} nodes`,
    advice: "an even number tolerates no more failures than one node less: add a node, or remove one",
  };
}

function checkOtherLists(own: OwnList): Check[] {
  const rival = rivalInUse(own);
  if (rival !== undefined) {
    const advice = `clients with ${isRefused(own) ? "your list" : "their list, which came later,"} are refused. ${LISTS_ADVICE}`;
    return [
      { check: "fleet", verdict: isRefused(own) ? "bad" : "warning", detail: describedRival(rival), advice },
    ];
  }
  // No warning once a client has used this list: the fleet has then shrunk by a safe step.
  const wasUsed = own.nodes.some(({ sighting }) => sighting && ownEntry(own, sighting));
  const [wider] = wasUsed ? [] : widerLists(own);
  const advice = "if the other nodes are still in use, name them too, so that they are checked";
  return wider ? [{ check: "fleet", verdict: "warning", detail: wider.text, advice }] : [];
}

/** One server under two names would vote twice. */
function checkDuplicates(reached: readonly ServerReport[]): Check[] {
  const byRunId = Map.groupBy(reached, ({ info, node }) => info.get("run_id") ?? node);
  return [...byRunId.values()]
    .filter((same) => same.length > 1)
    .map((same) => ({
      check: "independence",
      verdict: "bad",
      detail: `${same.map(({ node }) => node).join(" and ")} are the same server`,
      advice: "a quorum needs independent servers: name each once",
    }));
}

function checkSharedHosts(servers: readonly ServerReport[]): Check[] {
  return [...Map.groupBy(servers, ({ host }) => host).entries()]
    .filter(([, same]) => same.length > 1)
    .map(([host, same]) => ({
      check: "independence",
      verdict: "warning",
      detail: `${same.length} of ${servers.length} nodes are on ${host}`,
      advice: "they fail together: run each on a host of its own",
    }));
}

/** Nodes that started together are likely to restart together. */
function checkRecentRestarts(reached: readonly ServerReport[]): Check[] {
  const uptimesS = reached.map(({ info }) => Number(info.get("uptime_in_seconds") ?? Infinity));
  if (reached.length < 2 || Math.min(...uptimesS) > RECENT_START_S) return [];
  const restarted = uptimesS.filter((seconds) => seconds <= RECENT_START_S).length;
  return 2 * restarted > reached.length
    ? [
        {
          check: "restarts",
          verdict: "warning",
          detail: `${restarted} of ${reached.length} nodes were started within the last ${RECENT_START_S} s`,
          advice:
            "restart one node at a time, each when `holdfast ok-to-stop` allows it: a majority that restarts together stops all locking",
        },
      ]
    : [];
}

const RECENT_START_S = 60;

function describeProduct(info: ServerReport["info"]): string {
  const readVersion = (name: string) => info.get(`${name.toLowerCase()}_version`);
  const name = ["Valkey", "Dragonfly", "Upstash", "Garnet"].find(readVersion) ?? "Redis";
  return `${name} ${readVersion(name) ?? "?"}`;
}

function describeUptime(info: ServerReport["info"]): string {
  const seconds = Number(info.get("uptime_in_seconds"));
  if (Number.isNaN(seconds)) return "";
  if (seconds < 3_600) return `, up ${Math.floor(seconds / 60)} min`;
  return seconds < 172_800
    ? `, up ${Math.floor(seconds / 3_600)} h`
    : `, up ${Math.floor(seconds / 86_400)} days`;
}
