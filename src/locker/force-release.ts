/**
 * `locker.forceRelease`, on which `holdfast release` and `top` rest. It adopts the lock first, so that no request in flight can restore it.
 * Only the holder that was named or seen is affected: a later holder keeps the lock (S7).
 */
import { checkKey, PERMITS_MAX } from "../acquire/call.ts";
import { ConfigError, LeaseLostError, OptionRangeError, QuorumUnreachableError } from "../errors.ts";
import { fenceIn } from "../node/holder-parts.ts";
import type { Inspection } from "../node/inspection.ts";
import { quorumOf } from "../node/majority.ts";
import { OTHER_TYPE } from "../node/memory/lock-record.ts";
import { READERS } from "../node/memory/readers.ts";
import { slotKey } from "../node/slot-names.ts";
import { integer, isObject } from "../options/checks.ts";
import type { Settings } from "../options/settings.ts";
import { reportsOfStates } from "../quorum/report.ts";
import { quoted, shownName } from "../support/text.ts";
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

interface ReleaseContext {
  readonly locker: Locker;
  readonly settings: Settings;
  /** A locker on the same nodes, without a restart guard. */
  readonly openUnguarded: () => Locker;
}

export async function forceRelease(lock: string | HeldBy, context: ReleaseContext): Promise<boolean> {
  const { locker, settings } = context;
  if (settings.readOnly) throw new ConfigError("a locker with the option readOnly releases nothing");
  const { key, holder } = targetOf(lock);
  const inspection = await locker.inspect(key);
  const holders = holdersToRelease(inspection, holder);
  if (holders.length === 0 && inspection.state === "unknown")
    throw unconfirmed(inspection, "its holder is unknown");
  if (holders.includes(OTHER_TYPE))
    throw new ConfigError(
      `${shownName(key)} is not a string, so only the program that wrote it can release it`,
    );
  const unguarded =
    holders.length > 0 && needsUnguarded(inspection, settings) ? context.openUnguarded() : undefined;
  try {
    const releases = holders.map((each) => releaseHolder(unguarded ?? locker, each, inspection, settings));
    await Promise.allSettled(releases);
    // Otherwise a lease of this locker would keep its local waiters out until its next extension.
    const own = locker.leases().filter((lease) => holders.includes(lease.holder));
    await Promise.allSettled(own.map((lease) => lease.refresh()));
    return (await Promise.all(releases)).includes(true);
  } finally {
    await unguarded?.close();
  }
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
function holdersToRelease(
  { holder, readers, nodes, largestFence }: Inspection,
  named: string | undefined,
): string[] {
  const all =
    holder === READERS ? readers.map((reader) => reader.holder) : holder === undefined ? [] : [holder];
  if (named === undefined || (named === READERS && holder === READERS)) return all;
  if (named === READERS) return [];
  const isOnANode = (value: string) => nodes.some((node) => node.holder === value);
  // A release raises the key's fence to the holder's, so a made-up holder could block the key.
  const mayBeReader = isOnANode(READERS) && (fenceIn(named) ?? Infinity) <= largestFence;
  return all.includes(named) || isOnANode(named) || mayBeReader ? [named] : [];
}

/** A quarantine refuses an adoption, while the holder may still extend (E4). The adopted lease guards no work, so it needs no restart guard. */
function needsUnguarded({ nodes }: Inspection, { mode }: Settings): boolean {
  // A cluster lacks E4. And a locker without a guard would begin a slot's quarantine without its witnesses (D1).
  return mode !== "cluster" && nodes.some(({ state }) => state === "quarantined" || state === "unadmitted");
}

/** False if the holder no longer had the lock. What was left of it is deleted. */
async function releaseHolder(
  locker: Locker,
  holder: string,
  inspection: Inspection,
  { ttlMs }: Settings,
): Promise<boolean> {
  const { key, largestFence, nodes, readers } = inspection;
  const fence = fenceIn(holder) ?? largestFence;
  // The nodes' fences can be below the holder's after a reset or a deleted record.
  const token = { keys: [key], holder, fence, proposal: Math.max(fence, largestFence), ttlMs };
  const isReader =
    readers.some((each) => each.holder === holder) || nodes.every((node) => node.holder !== holder);
  try {
    const lease = await locker.adopt(
      { ...token, ...(isReader && { shared: [key] }) },
      { minValidityMs: 0, autoExtend: false },
    );
    const { outcome, uncertain } = await lease.release();
    if (outcome === "released" || uncertain.length < quorumOf(nodes.length)) return true;
    throw unconfirmed(inspection, `${uncertain.join(", ")} did not confirm it`);
  } catch (error) {
    if (error instanceof LeaseLostError) return false;
    throw error;
  }
}

function unconfirmed({ key, nodes }: Inspection, why: string): QuorumUnreachableError {
  const what = `${quoted([key])} may not be released, since ${why}`;
  return new QuorumUnreachableError(what, quorumOf(nodes.length), reportsOfStates(nodes));
}
