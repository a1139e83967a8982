/** The findings of `doctor`: on each server of a shard, and then on the shard as a whole. */
import { quarantineAdvice } from "../../errors.ts";
import type { LockerOptions } from "../../options/options.ts";
import { TTL_MS } from "../../options/safety-terms.ts";
import type { Settings } from "../../options/settings.ts";
import { describedRival, LISTS_ADVICE } from "../../quorum/lists.ts";
import { lowerMedian } from "../../recipes/lock-view.ts";
import { hostIn } from "../../redis/address/name-lookups.ts";
import { formatDuration } from "../duration.ts";
import { type Group, Onlooker } from "../onlooker.ts";
import { widerLists } from "../other-lists.ts";
import { readinessOf, type ServerReadiness, type StopVerdict, stopVerdict } from "../stop-verdict.ts";
import { tryGroup } from "../trial.ts";
import { type LockVerdict, lockVerdict } from "../verdict.ts";
import type { Check, Finding } from "./finding.ts";
import { checkSentinels, checkTtl } from "./sentinel-checks.ts";
import { checkSeed, checkServer, type DoctorSettings } from "./server-checks.ts";
import { visit, type Visited } from "./visit.ts";

export interface ShardDiagnosis {
  readonly shard: string;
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

/** Takes a test lock on each node, with a key that begins with `probePrefix`. */
export async function diagnoseFleet(options: LockerOptions, probePrefix: string): Promise<ShardDiagnosis[]> {
  await using onlooker = new Onlooker(options, { triesNames: true });
  const groups = await onlooker.read();
  const lookNew = groups.every(
    ({ members, seeds }) =>
      seeds.length === 0 && members.every(({ health }) => health.quarantine?.cause === "new"),
  );
  const settings = {
    ...onlooker.settings,
    areUnused: lookNew && (await onlooker.objectionToInit(false)) === undefined,
  };
  return await Promise.all(
    groups.map(async (group) =>
      group.seeds.length > 0
        ? diagnoseSeeds(group)
        : diagnose(await tryGroup(group, settings.keyPrefix + probePrefix), settings),
    ),
  );
}

function diagnoseSeeds({ shard, seeds }: Group): ShardDiagnosis {
  const findings = seeds.map((seed) => ({ node: seed.node, ...checkSeed(seed) }));
  const hasQuorum = seeds.some(({ state }) => state === "excluded");
  return { shard, findings, hasQuorum, voters: 0, quorum: 1, canLock: false, okToStop: false };
}

async function diagnose(group: Group, settings: DoctorSettings): Promise<ShardDiagnosis> {
  const readiness = readinessOf(group);
  const servers = await Promise.all(group.members.map((member) => visit(member, settings)));
  const reached = servers.filter(({ info }) => info !== undefined);
  const clocks = reached.filter(({ voter }) => voter.clock.isKnown).map(({ clock }) => clock);
  const medianMs = lowerMedian(clocks.map(({ offsetMs }) => offsetMs));
  const median = clocks.find(({ offsetMs }) => offsetMs === medianMs) ?? { offsetMs: 0, uncertaintyMs: 0 };
  const verdict = lockVerdict(servers.map(({ health }) => health));
  const stop = settings.mode === "quorum" ? stopVerdict(readiness) : undefined;
  const forOthers = servers.map((server, at) =>
    stop ? checkOtherClients(server, readiness.servers[at]) : [],
  );
  const ofShard = [
    checkReach(reached.length, servers.length, verdict.quorum),
    checkVotesForAll(servers.length, forOthers.flat().length, verdict) ??
      checkVotes(servers, verdict, settings),
    // A cluster's primary fails over to its replicas, so the number of nodes says nothing of its availability.
    ...(settings.mode === "cluster" ? [] : [checkFleetSize(servers.length)]),
    ...checkQuarantineLength(group, settings),
    ...checkDuplicates(reached),
    ...checkSharedHosts(servers),
    ...checkRecentRestarts(reached),
    // `checkFleetSize` has warned of a list that has no spare.
    ...(stop && servers.length > 2 ? [checkStop(stop)] : []),
    ...checkOtherLists(group),
  ];
  const findings: Finding[] = [
    ...servers.flatMap((server, at) => [
      ...[...checkServer(server, median, settings), ...(forOthers[at] ?? [])].map((found) => ({
        node: addressOf(server),
        ...found,
      })),
      ...sentinelFindings(server, settings),
    ]),
    ...ofShard.map((found) => ({ node: "fleet", ...found })),
  ];
  const { canLock, voters, quorum } = verdict;
  return {
    shard: group.shard,
    findings,
    hasQuorum: reached.length >= quorum,
    voters,
    quorum,
    canLock,
    okToStop: stop?.isOk === true,
  };
}

/** Behind Sentinel, that of the primary. */
function addressOf({ health: { node, address = node } }: Visited): string {
  return address;
}

function sentinelFindings({ voter, health, sentinels }: Visited, settings: Settings): Finding[] {
  if (sentinels === undefined) return [];
  const stopsLocks = health.votes !== true && (settings.isGuarded || sentinels.primary === undefined);
  // In a quorum, the other nodes extend a lease meanwhile.
  const ttl = settings.mode === "single" ? checkTtl(sentinels, settings) : [];
  return [...checkSentinels(sentinels, stopsLocks), ...ttl].map((found) => ({ node: voter.name, ...found }));
}

function checkOtherClients({ health }: Visited, readiness: ServerReadiness | undefined): Check[] {
  if (health.votes !== true || readiness?.state !== "quarantined") return [];
  const advice = "wait: those clients get no vote from this node yet";
  return [{ check: "other clients", verdict: "warning", detail: readiness.detail, advice }];
}

/** `young`: how many of the voters are in quarantine for other clients. Undefined if that changes nothing. */
function checkVotesForAll(
  nodes: number,
  young: number,
  { canLock, voters, quorum }: LockVerdict,
): Check | undefined {
  if (!canLock || young === 0) return undefined;
  return {
    check: "votes",
    verdict: "warning",
    detail: `${voters - young} of ${nodes} nodes vote now for every client, and ${voters} with these options; ${quorum} needed`,
    advice:
      voters - young < quorum
        ? "wait: some clients get no lock until a quarantine ends"
        : "wait until the quarantine ends",
  };
}

function checkReach(reached: number, all: number, quorum: number): Check {
  const detail = `${reached} of ${all} nodes reached, ${quorum} needed`;
  if (reached >= quorum) return { check: "reachable", verdict: "good", detail };
  return {
    check: "reachable",
    verdict: "bad",
    detail,
    advice: "no lock can be acquired or extended until a majority is back",
  };
}

const NEW_SERVERS =
  "These servers are new: run `holdfast init` once, and they vote. (If they were in use and have lost all their data, wait instead.) ";

function checkVotes(
  servers: readonly Visited[],
  { canLock, voters, quorum, recoversByWaiting }: LockVerdict,
  { areUnused }: DoctorSettings,
): Check {
  const detail = `${voters} of ${servers.length} nodes vote now, ${quorum} needed`;
  if (canLock) return { check: "votes", verdict: "good", detail };
  const causes = servers
    .flatMap(({ health }) => health.quarantine?.cause ?? [])
    .map((cause) => (cause === "new" && !areUnused ? "data-loss" : cause));
  const isNew = areUnused && servers.every(({ voter }) => voter.table.head === undefined);
  const advice = recoversByWaiting
    ? (isNew ? NEW_SERVERS : "") + quarantineAdvice(causes, servers.length)
    : "fix the nodes above that do not vote";
  return { check: "votes", verdict: "bad", detail: `${detail}: no lock can be taken now`, advice };
}

/** It is the choice of a user, and so no warning. */
function checkQuarantineLength({ fleet }: Group, { isGuarded, mode }: Settings): Check[] {
  const horizonMs = fleet.upkeep?.horizonMs() ?? 0;
  const pause =
    mode === "quorum" ? "locks pause that long if a majority restarts" : "its locks pause that long";
  const detail = `a client has quarantineTtlMs ${horizonMs}, so a restarted server stays in quarantine for ${formatDuration(horizonMs)}, and ${pause}`;
  return isGuarded && horizonMs > TTL_MS ? [{ check: "quarantine", verdict: "good", detail }] : [];
}

function checkOtherLists(group: Group): Check[] {
  const { rival, seen = [] } = group.fleet.upkeep?.lists ?? {};
  if (rival !== undefined) {
    const advice = `clients with ${rival.prevails ? "your list" : "their list, which came later,"} are refused. ${LISTS_ADVICE}`;
    return [
      { check: "fleet", verdict: rival.prevails ? "bad" : "warning", detail: describedRival(rival), advice },
    ];
  }
  // No warning once a client has used this list: the fleet has then shrunk by a safe step.
  const [wider] = seen.some(({ isOwn }) => isOwn) ? [] : widerLists(group);
  const advice = "if the other nodes are still in use, name them too, so that they are checked";
  return wider ? [{ check: "fleet", verdict: "warning", detail: wider.text, advice }] : [];
}

function checkStop({ isOk, reason }: StopVerdict): Check {
  if (isOk) return { check: "ok-to-stop", verdict: "good", detail: reason };
  const advice = "stop no other server now; `holdfast ok-to-stop --wait 5m` waits until one may";
  return { check: "ok-to-stop", verdict: "warning", detail: reason, advice };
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

/** One server under two names would vote twice. */
function checkDuplicates(reached: readonly Visited[]): Check[] {
  const byRunId = Map.groupBy(reached, ({ info, voter }) => info?.get("run_id") ?? voter.name);
  return [...byRunId.values()]
    .filter((same) => same.length > 1)
    .map((same) => ({
      check: "independence",
      verdict: "bad",
      detail: `${same.map(({ voter }) => voter.name).join(" and ")} are the same server`,
      advice: "a quorum needs independent servers: name each once",
    }));
}

function checkSharedHosts(servers: readonly Visited[]): Check[] {
  return [...Map.groupBy(servers, (server) => hostIn(addressOf(server))).entries()]
    .filter(([, same]) => same.length > 1)
    .map(([host, same]) => ({
      check: "independence",
      verdict: "warning",
      detail: `${same.length} of ${servers.length} nodes are on ${host}`,
      advice: "they fail together: run each on a host of its own",
    }));
}

/** Nodes that started together are likely to restart together. */
function checkRecentRestarts(reached: readonly Visited[]): Check[] {
  const uptimesS = reached.map(({ info }) => Number(info?.get("uptime_in_seconds") ?? Infinity));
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
