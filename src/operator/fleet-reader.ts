/** Reads the nodes and locks of a fleet once. Changes nothing. A silent server costs one timeout, and is reported. */
import { wallMs } from "../clock/machine-time.ts";
import type { LockerOptions } from "../options/options.ts";
import { hasOwner, hasPrefix, type ListOptions } from "../recipes/lock-filter.ts";
import { holdingsOf, isScan, keysOf, lockView, readingsOf } from "../recipes/lock-view.ts";
import type { RedisVoter } from "../single/redis-voter.ts";
import type { Fault, Scan } from "../single/voter.ts";
import {
  clockSkews,
  type FleetView,
  isComplete,
  type NodeView,
  type SeenLock,
  verdictsOn,
  withWaitersOnce,
} from "./fleet-view.ts";
import { type Group, type Member, Onlooker } from "./onlooker.ts";
import { bestReason } from "./verdict.ts";
import { scanWithOldLocks } from "../upgrade/listing.ts";

/** A group, and what each of its servers has under the locker's prefix. */
export interface Scanned extends Group {
  readonly scans: readonly (Scan | Fault)[];
}

export async function scanFleet(
  options: LockerOptions,
  { prefix, owner = "*" }: ListOptions,
): Promise<FleetView> {
  await using onlooker = new Onlooker(options);
  const { keyPrefix } = onlooker.settings;
  const view = viewOf(await scanAll(await onlooker.read(), keyPrefix), keyPrefix);
  const ownersPart = (lock: SeenLock): SeenLock[] => {
    const otherReaders = lock.readers.filter((reader) => !hasOwner(reader, owner));
    if (owner !== "*" && otherReaders.length < lock.readers.length) return [{ ...lock, otherReaders }];
    return hasOwner(lock.holder, owner) ? [lock] : [];
  };
  return { ...view, locks: view.locks.filter(({ key }) => hasPrefix(key, prefix)).flatMap(ownersPart) };
}

type Scanner = (voter: RedisVoter, keyPrefix: string) => Promise<Scan | Fault>;

export function scanAll(
  groups: readonly Group[],
  keyPrefix: string,
  scan: Scanner = scanWithOldLocks,
): Promise<Scanned[]> {
  const scanOf = async ({ voter, health }: Member): Promise<Scan | Fault> => {
    if (voter.link.isReady && !voter.isExamining) return scan(voter, keyPrefix);
    return voter.link.isReady
      ? { reason: "timeout", detail: "no answer in time" }
      : { reason: "unreachable", detail: voter.standing.detail, cause: health.cause };
  };
  return Promise.all(
    groups.map(async (group) => ({ ...group, scans: await Promise.all(group.members.map(scanOf)) })),
  );
}

export function viewOf(groups: readonly Scanned[], keyPrefix: string): FleetView {
  const nodes = groups.flatMap(nodesOf);
  const locksOf = ({ shard, members, scans }: Scanned) => {
    const states = members.map(({ health }) => health);
    return keysOf(scans).flatMap((key): SeenLock | [] => {
      const readings = readingsOf(key, scans);
      const lock = lockView(key.slice(keyPrefix.length), shard, states, readings);
      if (lock === undefined || lock.readers.length === 0) return lock ?? [];
      const fences = holdingsOf(states, readings).map(({ holder, fence }) => [holder, fence] as const);
      return { ...lock, readerFences: new Map(fences) };
    });
  };
  return {
    atMs: wallMs(),
    nodes,
    locks: withWaitersOnce(groups.flatMap(locksOf)),
    isComplete: isComplete(nodes),
    ...verdictsOn(nodes),
  };
}

function nodesOf({ shard, members, seeds, scans }: Scanned): NodeView[] {
  const unread = { shard, answered: false, isScanned: false, latencyMs: undefined, skewMs: undefined };
  if (seeds.length > 0) return seeds.map((seed) => ({ ...seed, ...unread, trouble: seed.detail }));
  const skews = clockSkews(
    members.map(({ voter }, server) =>
      isScan(scans[server]) ? voter.clock.estimateUs(0) / 1_000 : undefined,
    ),
  );
  return members.map((member, server) => ({
    ...nodeOf(member, scans[server]),
    shard,
    skewMs: skews[server],
  }));
}

function nodeOf(
  { voter: { found }, health }: Member,
  scan: Scan | Fault | undefined,
): Omit<NodeView, "shard" | "skewMs"> {
  const latencyMs = found && found.answeredAt - found.askedAt;
  if (scan?.reason === undefined)
    return { ...health, answered: true, trouble: undefined, latencyMs, isScanned: true };
  const failed = {
    ...health,
    answered: false,
    trouble: bestReason({ cause: scan.cause ?? "other", detail: scan.detail }, health).detail,
    isScanned: false,
  };
  // A server that only refuses the scan still grants locks.
  if (scan.reason === "error") return { ...failed, answered: true, latencyMs };
  // The last trial may be seconds old.
  const state = health.state === "connecting" || health.state === "excluded" ? health.state : "unreachable";
  return { ...failed, state, votes: false, latencyMs: undefined };
}
