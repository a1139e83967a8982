/** The findings of `doctor`: on each server of a shard, and then on the shard as a whole. */
import { quarantineAdvice } from "../../errors.ts";
import type { LockerOptions } from "../../options/options.ts";
import { TTL_MS } from "../../options/safety-terms.ts";
import type { Settings } from "../../options/settings.ts";
import { describedRival, LISTS_ADVICE } from "../../quorum/lists.ts";
import { lowerMedian } from "../../recipes/lock-view.ts";
import { hostIn } from "../../redis/address/name-lookups.ts";
import { formatDuration } from "../duration.ts";
import { type Group, type Member, Onlooker } from "../onlooker.ts";
import { widerLists } from "../other-lists.ts";
import { readinessOf, type StopVerdict, stopVerdict } from "../stop-verdict.ts";
import { tryGroup } from "../trial.ts";
import { type LockVerdict, lockVerdict } from "../verdict.ts";
import type { Check, Finding } from "./finding.ts";
import { checkServer, type DoctorSettings, type Visited } from "./server-checks.ts";
import { noticeTrouble, sampleKeys } from "./visit.ts";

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
  await using onlooker = new Onlooker(options);
  const groups = await onlooker.read();
  const lookNew = groups.every(({ members }) =>
    members.every(({ health }) => health.quarantine?.cause === "new"),
  );
  const settings = {
    ...onlooker.settings,
    areUnused: lookNew && (await onlooker.objectionToInit(false)) === undefined,
  };
  return await Promise.all(
    groups.map(async (group) => diagnose(await tryGroup(group, settings.keyPrefix + probePrefix), settings)),
  );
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
  const ofShard = [
    checkReach(reached.length, servers.length, verdict.quorum),
    checkVotes(servers, verdict, settings),
    checkFleetSize(servers.length),
    ...checkQuarantineLength(group, settings),
    ...checkDuplicates(reached),
    ...checkSharedHosts(servers),
    ...checkRecentRestarts(reached),
    // `checkFleetSize` has warned of a list that has no spare.
    ...(stop && servers.length > 2 ? [checkStop(stop)] : []),
    ...checkOtherLists(group),
  ];
  const findings: Finding[] = [
    ...servers.flatMap((server) =>
      checkServer(server, median, settings).map((found) => ({ node: server.voter.name, ...found })),
    ),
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

async function visit({ voter, health }: Member, settings: Settings): Promise<Visited> {
  const { low, high } = voter.clock;
  const clock = { offsetMs: (low + high) / 2_000, uncertaintyMs: (high - low) / 2_000 };
  const info =
    voter.link.isReady && health.state !== "unreachable" && health.state !== "connecting"
      ? voter.info
      : undefined;
  if (info === undefined) return { voter, health, clock, info };
  const notice = settings.notify &&
    health.state === "admitted" && { notice: { trouble: await noticeTrouble(voter, settings) } };
  return { voter, health, clock, info, keySample: await sampleKeys(voter), ...notice };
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
  return [...Map.groupBy(servers, ({ voter }) => hostIn(voter.name)).entries()]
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
