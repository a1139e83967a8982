/** `locker.forceRelease`. It revokes the holder that was named or seen, so a later one keeps the lock. A quarantine allows that. */
import { ConfigError, OptionRangeError, QuorumUnreachableError } from "../errors.ts";
import type { Lease } from "../lease/lease.ts";
import { checkKey, nodeKeyOf, PERMITS_MAX } from "../locker/call.ts";
import type { LockerParts } from "../locker/environment.ts";
import { integer, isObject } from "../options/checks.ts";
import type { FleetNodeState } from "../quorum/fleet.ts";
import { reportsOfStates } from "../quorum/reports.ts";
import { quorumOf } from "../rules.ts";
import type { Voter } from "../single/voter.ts";
import { quoted, shownName } from "../support/text.ts";
import { READERS, slotKey } from "../table/names.ts";
import { OTHER_TYPE } from "../table/snapshot.ts";
import { despitePauses } from "../waiting/patience.ts";
import type { Inspection } from "./inspection.ts";

/** One holder's lock, for `locker.forceRelease`. An entry of `locker.list` has these fields. */
export interface HeldBy {
  /** The key, or the semaphore's name. */
  readonly key: string;
  /** The `holder` of the lease. */
  readonly holder: string;
  /** The number of the semaphore's permit, from 0 to 999. Default: the key is a lock. */
  readonly permit?: number | undefined;
}

interface Locker {
  inspect(key: string): Promise<Inspection>;
  leases(): readonly Lease[];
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
  const { holder, nodes } = inspection;
  const all = holdersOf(inspection);
  if (named === undefined || (named === READERS && holder === READERS)) return all;
  if (named === READERS) return [];
  const isOnANode = (value: string) => nodes.some((node) => node.holder === value);
  return all.includes(named) || isOnANode(named) || isOnANode(READERS) ? [named] : [];
}

/** Resolves once a quorum has confirmed it. */
async function releaseHolder(holder: string, { key }: Inspection, parts: LockerParts): Promise<void> {
  const keys = [nodeKeyOf(key, parts.settings)];
  const fleetOf = () => parts.shards.fleetOf(keys);
  const ask = async (): Promise<boolean> => {
    const fleet = fleetOf();
    const counts = fleet.state().map(speaksForTheKey);
    const isQuorum = (each: readonly (boolean | undefined)[]) =>
      each.filter((yes, server) => yes === true && counts[server]).length >= fleet.quorum;
    const revoke = async (voter: Voter) => (await voter.order({ op: "revoke", keys, holder })) === undefined;
    return isQuorum(counts) && isQuorum(await fleet.askAll(revoke, isQuorum));
  };
  if (await despitePauses(parts, fleetOf, { ask, isDecided: Boolean })) return;
  parts.shards.throwIfClosed();
  throw unconfirmed(key, fleetOf().state(), "too few nodes confirmed it");
}

/** Any other server may be a deposed or unannounced primary, or in a wrong list of nodes. The lock would then live on. */
function speaksForTheKey({ state, cause }: FleetNodeState): boolean {
  return state === "admitted" || state === "quarantined" || cause === "out-of-memory";
}

function unconfirmed(key: string, nodes: readonly FleetNodeState[], why: string): QuorumUnreachableError {
  const what = `${quoted([key])} may not be released, since ${why}`;
  return new QuorumUnreachableError(what, quorumOf(nodes.length), reportsOfStates(nodes));
}
