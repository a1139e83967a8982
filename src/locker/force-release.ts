/**
 * `locker.forceRelease`, on which `holdfast release` and `top` rest. It sends a plain release (R1), which a quarantine allows.
 * Only the holder that was named or seen is affected: a later holder keeps the lock (S7).
 */
import { checkKey, nodeKeyOf, PERMITS_MAX } from "../acquire/call.ts";
import { Latch } from "../clock/latch.ts";
import { afterRunning } from "../clock/running-time.ts";
import { ConfigError, OptionRangeError, QuorumUnreachableError } from "../errors.ts";
import type { FleetNodeState, Part } from "../node/fleet.ts";
import { fenceIn } from "../node/holder-parts.ts";
import type { Inspection } from "../node/inspection.ts";
import type { ReleaseRequest } from "../node/lock-node.ts";
import { quorumOf } from "../node/majority.ts";
import { OTHER_TYPE } from "../node/format/lock-record.ts";
import { READERS } from "../node/format/readers.ts";
import { despitePauses } from "../node/patience.ts";
import { slotKey } from "../node/slot-names.ts";
import { integer, isObject } from "../options/checks.ts";
import { reportsOfStates } from "../quorum/report.ts";
import { quoted, shownName } from "../support/text.ts";
import type { LockerParts } from "./environment.ts";
import type { Locker } from "./locker.ts";

/** One holder's lock, for `locker.forceRelease`. An entry of `locker.list` has these fields. */
export interface HeldBy {
  /** The key, or the semaphore's name. */
  readonly key: string;
  /** The `holder` of the lease. */
  readonly holder: string;
  /** The number of the semaphore's permit, from 0 to 999. Default: the key is a lock. */
  readonly permit?: number | undefined;
}

export async function forceRelease(
  lock: string | HeldBy,
  locker: Locker,
  parts: LockerParts,
): Promise<boolean> {
  if (parts.settings.readOnly) throw new ConfigError("a locker with the option readOnly releases nothing");
  const { key, holder } = targetOf(lock);
  const inspection = await locker.inspect(key);
  const holders = holdersToRelease(inspection, holder);
  if (holders.length === 0 && inspection.state === "unknown")
    throw unconfirmed(key, inspection.nodes, "its holder is unknown");
  if (holders.includes(OTHER_TYPE))
    throw new ConfigError(
      `${shownName(key)} is not a string, so only the program that wrote it can release it`,
    );
  const releases = holders.map((each) => releaseHolder(each, inspection, parts));
  await Promise.allSettled(releases);
  // Otherwise a lease of this locker would keep its local waiters out until its next extension.
  const own = locker.leases().filter((lease) => holders.includes(lease.holder));
  await Promise.allSettled(own.map((lease) => lease.refresh()));
  await Promise.all(releases);
  return holders.some((each) => mayHold(each, inspection));
}

/** False for the remains of a lock on a minority of the nodes. */
function mayHold(holder: string, inspection: Inspection): boolean {
  return inspection.state === "unknown" || holdersOf(inspection).includes(holder);
}

function holdersOf({ holder, readers }: Inspection): string[] {
  return holder === READERS ? readers.map((reader) => reader.holder) : holder === undefined ? [] : [holder];
}

/** An object must name its holder: one that had lost it on the way would release whoever holds the key now. */
function targetOf(lock: unknown): { key: string; holder?: string } {
  const { key, holder, permit } = isObject(lock) ? lock : { key: lock };
  checkKey(key, []);
  if (!isObject(lock)) return { key };
  if (typeof holder !== "string" || holder === "")
    throw new OptionRangeError("holder", "be the holder of a lease", holder);
  if (permit === undefined) return { key, holder };
  return { key: slotKey(key, integer("permit", permit, 0, { least: 0, most: PERMITS_MAX - 1 })), holder };
}

/** A named holder is also removed from a minority of the nodes. */
function holdersToRelease(inspection: Inspection, named: string | undefined): string[] {
  const { holder, nodes, largestFence } = inspection;
  const all = holdersOf(inspection);
  if (named === undefined || (named === READERS && holder === READERS)) return all;
  if (named === READERS) return [];
  const isOnANode = (value: string) => nodes.some((node) => node.holder === value);
  // A release raises the key's fence to the holder's, so a made-up holder could block the key.
  const mayBeReader = isOnANode(READERS) && (fenceIn(named) ?? Infinity) <= largestFence;
  return all.includes(named) || isOnANode(named) || mayBeReader ? [named] : [];
}

/** Resolves once a quorum has confirmed the release. The other nodes are retried in the background. */
async function releaseHolder(holder: string, inspection: Inspection, parts: LockerParts): Promise<void> {
  const { key, largestFence, nodes, readers } = inspection;
  const { shards, settings } = parts;
  const nodeKey = nodeKeyOf(key, settings);
  const keys = [nodeKey];
  const { fleetOf, quorum } = shards.of(keys).backend;
  const fleet = await fleetOf(nodeKey);
  const isReader =
    readers.some((each) => each.holder === holder) || nodes.every((node) => node.holder !== holder);
  const request: ReleaseRequest = {
    op: "release",
    keys,
    holder,
    // The nodes' fences can be below the holder's after a reset or a deleted record.
    proposal: Math.max(fenceIn(holder) ?? 0, largestFence),
    wakes: true,
    shared: isReader ? keys : undefined,
  };
  const confirmed = await despitePauses(parts, fleet, {
    nodeKeys: keys,
    ask: () => releaseOn(fleet, quorum, request, parts),
    isDecided: (count) => count >= quorum,
  });
  if (confirmed >= quorum) return;
  shards.throwIfClosed();
  throw unconfirmed(key, fleet.state(), "too few nodes confirmed it");
}

/** One round. Resolves to the number of confirmations that count. */
async function releaseOn(
  fleet: Part,
  quorum: number,
  request: ReleaseRequest,
  { clock, settings: { nodeTimeoutMs, ttlMs } }: LockerParts,
): Promise<number> {
  const counts = fleet.state().map(speaksForTheKey);
  if (counts.filter(Boolean).length < quorum) return 0;
  const round = new Latch(clock, nodeTimeoutMs, [], afterRunning);
  let [replies, confirmed] = [0, 0];
  fleet.nodes.forEach((node, index) => {
    // Otherwise a live holder would reclaim its lock from a node in quarantine (E5).
    const proposal = Math.max(request.proposal, (node.firstFloor ?? 0) + 1);
    node.ensureReleased({ ...request, proposal }, clock.now() + ttlMs, ({ kind }) => {
      if (kind === "granted" && counts[index] === true) confirmed++;
      if (++replies === fleet.nodes.length || confirmed >= quorum) round.settle();
    });
  });
  await round.settled;
  return confirmed;
}

/** Any other server may be a deposed or unannounced primary (P1, D1), or in a wrong list of nodes (G17). The lock would then live on. */
function speaksForTheKey({ state, cause }: FleetNodeState): boolean {
  return state === "admitted" || state === "quarantined" || cause === "out-of-memory";
}

function unconfirmed(key: string, nodes: readonly FleetNodeState[], why: string): QuorumUnreachableError {
  const what = `${quoted([key])} may not be released, since ${why}`;
  return new QuorumUnreachableError(what, quorumOf(nodes.length), reportsOfStates(nodes));
}
