/** `locker.list`: scans each server's table. */
import { QuorumUnreachableError } from "../errors.ts";
import type { LockerParts } from "../locker/environment.ts";
import type { Shard } from "../locker/shard.ts";
import { namedOptions, text } from "../options/checks.ts";
import type { Fleet, FleetNodeState } from "../quorum/fleet.ts";
import { reportsOfStates } from "../quorum/reports.ts";
import type { Fault, Scan } from "../single/voter.ts";
import { noteIn, ownerIn } from "../table/holder.ts";
import { slotIn } from "../table/names.ts";
import { sleep } from "../clock/latch.ts";
import { scanWithOldLocks } from "../upgrade/listing.ts";
import { hasOwner, hasPrefix, type ListOptions } from "./lock-filter.ts";
import { holdingsOf, isInEveryQuorum, isScan, keysOf, readingsOf, waitersIn } from "./lock-view.ts";

/** One holder of one key, as `locker.list` found it. Pass it to `forceRelease` to end this holder's lock, and no later one. */
export interface ListedLock {
  /** The key or the semaphore's name, without `keyPrefix` and without the prefix of the workspace that listed it. */
  readonly key: string;
  /** The number of the semaphore's permit, from 0; undefined for a lock. */
  readonly permit: number | undefined;
  /** `held`: a quorum names this holder. `unknown`: that depends on nodes that did not reply, or lost their data. */
  readonly state: "held" | "unknown";
  /** The `holder` of its lease. */
  readonly holder: string;
  /** The holder's option `owner`; undefined for another library's lock. */
  readonly owner: string | undefined;
  /** The holder's option `note`, if it gave one. */
  readonly note: string | undefined;
  /** Whether the holder is a reader. Each reader of a key has its own entry. */
  readonly shared: boolean;
  /** The holder's fence; on a quorum, undefined for the first 150 ms of another locker's lease. */
  readonly fence: number | undefined;
  /** The time since the acquire, by the nodes' clocks, in ms. */
  readonly ageMs: number | undefined;
  /** The time until the lock expires unless it is extended, in ms; Infinity without a ttl. */
  readonly remainingMs: number;
  /** The living clients that the nodes have queued for this key or permit, longest wait first. */
  readonly waiters: readonly {
    /** The option `owner` of the waiting call. */
    readonly owner: string | undefined;
    /** How long it has waited, in ms. */
    readonly waitedMs: number;
  }[];
}

export function listTerms(given: ListOptions): { prefix: string; owner: string } {
  const { prefix, owner } = namedOptions(given, { prefix: true, owner: true });
  return { prefix: text("prefix", prefix, ""), owner: text("owner", owner, "*") };
}

/** For how long a failed listing is repeated. That outlasts a stall or a reconnect; longer would delay the report of an outage. */
const RETRY_FOR_MS = 2_500;
const RETRY_PAUSE_MS = 100;

export async function listLocks(parts: LockerParts, options: ListOptions): Promise<ListedLock[]> {
  const { prefix, owner } = listTerms(options);
  parts.shards.throwIfClosed();
  const locks = await Promise.all(parts.shards.all.map((shard) => locksOn(shard, prefix, parts)));
  return locks
    .flat()
    .filter(({ holder }) => hasOwner(holder, owner))
    .sort((a, b) => (a.key < b.key ? -1 : Number(a.key > b.key) || (a.permit ?? -1) - (b.permit ?? -1)));
}

async function locksOn(shard: Shard, prefix: string, parts: LockerParts): Promise<ListedLock[]> {
  const { clock, closing, shards } = parts;
  await shard.opened();
  for (let deadline = Infinity; ; await sleep(clock, RETRY_PAUSE_MS, [closing])) {
    const fleets = shard.fleets.all.length > 0 ? shard.fleets.all : [shard.fleets.of([])];
    const read = await Promise.all(fleets.map((fleet) => readFleet(fleet, shard, prefix, parts)));
    const found = read.find((each) => each instanceof Error) ?? (read as ListedLock[][]).flat();
    shards.throwIfClosed();
    if (Array.isArray(found)) return found;
    if (clock.now() >= deadline) throw found;
    deadline = Math.min(deadline, clock.now() + RETRY_FOR_MS);
  }
}

/** An error if a held lock could be missing. */
async function readFleet(
  fleet: Fleet,
  { acquirer }: Shard,
  prefix: string,
  { settings: { keyPrefix } }: LockerParts,
): Promise<ListedLock[] | QuorumUnreachableError> {
  const scans = await fleet.askAll((voter) => scanWithOldLocks(voter, keyPrefix));
  const states = fleet.state();
  if (!isInEveryQuorum(scans, isScan)) {
    const reports = reportsOfStates(states.map((state, server) => withFault(state, scans[server])));
    return new QuorumUnreachableError("the locks could not be listed", fleet.quorum, reports);
  }
  const ownFences = new Map(acquirer.home.held.all.map(({ lock }) => [lock.holder, lock.fence]));
  return keysOf(scans).flatMap((nodeKey) => {
    const name = nodeKey.slice(keyPrefix.length);
    if (!hasPrefix(name, prefix)) return [];
    const [permit, readings] = [slotIn(name), readingsOf(nodeKey, scans)];
    const waiters = waitersIn(readings).map(({ owner, waitedMs }) => ({ owner, waitedMs }));
    return holdingsOf(states, readings).flatMap(
      ({ state, holder, isShared, fence = ownFences.get(holder), ...times }) => {
        const about = {
          key: permit?.key ?? name,
          permit: permit?.slot,
          holder,
          owner: ownerIn(holder),
          note: noteIn(holder),
        };
        return state === "minority" ? [] : { ...about, state, shared: isShared, fence, ...times, waiters };
      },
    );
  });
}

function withFault(state: FleetNodeState, fault: Scan | Fault | undefined): FleetNodeState {
  if (fault?.reason === undefined || state.state === "unreachable") return state;
  return {
    node: state.node,
    state: fault.reason === "error" ? "excluded" : "unreachable",
    cause: fault.cause,
    detail: fault.detail,
  };
}
