/** `init` declares the servers of all shards new, unless one of them shows that locks are in use (C13). */
import type { Clock } from "../clock/clock.ts";
import { sleep } from "../clock/latch.ts";
import { PrimaryVoter } from "../cluster/primary-voter.ts";
import type { SlotHead } from "../cluster/slot-tables.ts";
import type { Fleet, FleetNodeState } from "../quorum/fleet.ts";
import { isSnapshot } from "../quorum/reads.ts";
import type { Link } from "../redis/link.ts";
import { REDIAL_MS_MAX } from "../redis/session/dialled-connection.ts";
import { leadUs } from "../rules.ts";
import { type Info, readStatistics, wasPromoted } from "../single/reading.ts";
import type { RedisVoter } from "../single/redis-voter.ts";
import type { Scan } from "../single/voter.ts";
import { printable } from "../support/text.ts";
import { type Head, newHead } from "../table/calls.ts";
import { FIELDS } from "../table/names.ts";
import type { Shard, ShardContext } from "./shard.ts";

export interface InitTerms {
  readonly resetsFences: boolean;
  readonly isForced: boolean;
}

/** A client dials at least once a second, and then needs a few round trips. A longer time delays `init` on new servers. */
const RECONNECT_MS = REDIAL_MS_MAX + 500;
/** Lockers that start within this time take each other's tables for their own. It outlasts the wait for reconnects. */
const TOGETHER_MS = 3_000;
/** A server that is silent for longer counts as down. */
const SILENCE_MS = 5_000;
const PAUSE_MS = 250;
/** A new table's mark may be this far ahead. */
const AHEAD_US = 1_000_000;
/** A server whose clock is far ahead refuses every sweep. */
const SWEEP_MS_MAX = 30_000;

const FLUSHED = /^cmdstat_(?:flushall|flushdb|swapdb):calls=[1-9]/m;
/** A process that restarts finds its peers and slots in nodes.conf. A cluster of one server has met no peer. */
const JOINED =
  /^(?:cluster_stats_messages_meet_(?:sent|received):|cmdstat_cluster\|addslots(?:range)?:calls=)[1-9]/m;

export async function init(
  shards: readonly Shard[],
  { resetsFences, isForced }: InitTerms,
  context: ShardContext,
): Promise<readonly FleetNodeState[]> {
  for (const { fleets } of shards) fleets.shared.isDeclaring = true;
  const voters = await examined(shards, context, !isForced);
  const [young, slots] = [seenYoung(voters), await slotsOn(voters)];
  const sign = isForced ? undefined : await objectionToInit(shards, voters, resetsFences, slots);
  if (sign === undefined) await declare(shards, young, slots, resetsFences, context);
  else context.onInitDeclined?.(sign);
  if (sign !== undefined) resumeWalks(slots);
  if (sign !== undefined && (young.length > 0 || resetsFences))
    context.warn(
      "HOLDFAST_INIT",
      `init has ended no quarantine${resetsFences ? " and reset no fence" : ""}, since locks may be in use: ${sign}. ` +
        "The quarantine keeps a held lock from getting a second holder, and ends by itself",
    );
  return shards.flatMap(({ fleets }) => fleets.state());
}

/** `restartGuard: "first-use"`: an `init` at the locker's start, if every server is there and unused. */
export async function initIfUnused(shards: readonly Shard[], context: ShardContext): Promise<void> {
  const { clock, closing } = context;
  const began = clock.now();
  await Promise.all(shards.map(({ fleets }) => fleets.opened()));
  if (closing.aborted || fleetsOf(shards).every((fleet) => fleet.outlook === "votes")) return;
  // A date is by the clocks of a quorum.
  const isNew = (voter: RedisVoter, fleet: Fleet) => {
    const { past, dateUs = 0 } = voter.table.head ?? {};
    const hasFailedOver = wasPromoted(voter.info ?? new Map()) || Number(voter.table.succession?.epoch) > 0;
    return past === "new" && !hasFailedOver && (dateUs === 0 || dateUs > fleet.timeUs(began - TOGETHER_MS));
  };
  const areNew = (voters: readonly RedisVoter[]) =>
    voters.length === votersOf(shards).length &&
    fleetsOf(shards).every((fleet) => fleet.upkeep?.voters.every((voter) => isNew(voter, fleet)));
  if (!areNew(await examined(shards, context, false))) return;
  const voters = await examined(shards, context, true);
  const [young, slots] = [seenYoung(voters), await slotsOn(voters)];
  if (areNew(voters) && (await signOfUse(shards, voters, slots)) === undefined)
    await declare(shards, young, slots, false, context);
  else resumeWalks(slots);
}

export function fleetsOf(shards: readonly Shard[]): Fleet[] {
  return shards.flatMap(({ fleets }) => fleets.all);
}

export function votersOf(shards: readonly Shard[]): RedisVoter[] {
  return fleetsOf(shards).flatMap((fleet) => fleet.upkeep?.voters ?? []);
}

/** The servers that have been read just now. Those that have just restarted look new, so their clients get the time to reconnect. */
async function examined(
  shards: readonly Shard[],
  context: ShardContext,
  awaitsClients: boolean,
): Promise<RedisVoter[]> {
  const { clock, closing, settings } = context;
  const readAll = async (): Promise<RedisVoter[]> => {
    if (fleetsOf(shards).length === 0) await shards[0]?.discovered();
    await Promise.all(fleetsOf(shards).map((fleet) => fleet.settled(2 * settings.connectTimeoutMs)));
    const reached = votersOf(shards).filter(({ link }) => link.isReady);
    // A server that stops replying may be the only one with a sign.
    const isAwaited = ({ isFit, isExamining, standing }: RedisVoter) =>
      (!isFit || isExamining) && standing.state !== "excluded" && standing.cause !== "nothing-listens";
    for (const deadline = clock.now() + SILENCE_MS; ; await sleep(clock, PAUSE_MS, [closing])) {
      await Promise.all(fleetsOf(shards).map(async (fleet) => fleet.upkeep?.examineAll()));
      if (!reached.some(isAwaited) || clock.now() >= deadline || closing.aborted)
        return votersOf(shards).filter(({ isFit }) => isFit);
    }
  };
  const voters = await readAll();
  // Redis subtracts two times in whole seconds, so it can overstate its uptime by 1 s.
  const upMs = seenYoung(voters).map(
    ({ voter }) => Math.max(0, Number(voter.info?.get("uptime_in_seconds") ?? Infinity) - 1) * 1_000,
  );
  const waitMs = RECONNECT_MS - Math.min(...upMs);
  if (!awaitsClients || waitMs <= 0 || context.areServersNew?.() === true) return voters;
  await sleep(clock, waitMs, [closing]);
  return readAll();
}

interface Seen {
  readonly voter: RedisVoter;
  readonly name: string;
}

/** Young for any client with a guard, which this one need not have. */
function seenYoung(voters: readonly RedisVoter[]): Seen[] {
  return voters.flatMap((voter) => {
    const { head, isYoung } = voter.table;
    return head !== undefined && head.dateUs > 0 && (isYoung || !head.isUsed)
      ? { voter, name: head.name }
      : [];
  });
}

/** By primary of a cluster. */
type Slots = ReadonlyMap<RedisVoter, readonly SlotHead[]>;

function resumeWalks(slots: Slots): void {
  for (const voter of slots.keys()) if (voter instanceof PrimaryVoter) voter.tables.walk(voter.slots);
}

async function slotsOn(voters: readonly RedisVoter[]): Promise<Slots> {
  const primaries = voters.filter((voter) => voter instanceof PrimaryVoter);
  return new Map(
    await Promise.all(primaries.map(async (voter) => [voter, await voter.tables.readAll()] as const)),
  );
}

/** As a clause. */
export async function objectionToInit(
  shards: readonly Shard[],
  voters: readonly RedisVoter[],
  resetsFences: boolean,
  slots?: Slots,
): Promise<string | undefined> {
  const areOld = seenYoung(voters).length === 0 && voters.every(({ due }) => due === undefined);
  return resetsFences && areOld
    ? signOfHolder(voters)
    : signOfUse(shards, voters, slots ?? (await slotsOn(voters)));
}

/** A server's statistics outlive its data, and need no client to notice the loss. */
async function signOfUse(
  shards: readonly Shard[],
  voters: readonly RedisVoter[],
  slots: Slots,
): Promise<string | undefined> {
  if (shards.some(({ acquirer }) => acquirer.home.held.all.some(({ isLive }) => isLive)))
    return "this locker holds a lease";
  const signs = await Promise.all(
    voters.map((voter) =>
      signOn(voter, slots.get(voter)).then((sign) => sign && `${printable(voter.name)} ${sign}`),
    ),
  );
  return signs.find((sign) => sign !== undefined);
}

/** Old servers have granted locks. Their fences may still be reset, unless that would meet a held lock. */
async function signOfHolder(voters: readonly RedisVoter[]): Promise<string | undefined> {
  const scans = await Promise.all(voters.map((voter) => voter.scan("")));
  const mayHinder = ({ mark, keys }: Scan) =>
    keys
      .values()
      .some(({ entries, nowUs }) => entries.some(({ bound }) => Math.max(mark, bound) > nowUs + AHEAD_US));
  const at = scans.findIndex((scan) => scan.reason !== undefined || mayHinder(scan));
  return at < 0 ? undefined : `${printable(voters[at]?.name ?? "")} may have a lock that is held`;
}

async function signOn(
  { table, due, info = new Map(), link }: RedisVoter,
  slots?: readonly SlotHead[],
): Promise<string | undefined> {
  const heads = [due ?? table.head, ...(slots ?? []).map(({ head }) => head)];
  if (heads.some((head) => head?.isUsed === true)) return "has granted locks";
  const isPending = (head: Head | undefined) => head !== undefined && head.dateUs > 0 && head.past !== "new";
  if (!table.isYoung && heads[0]?.dateUs !== Infinity && !heads.slice(1).some(isPending)) return undefined;
  const hasLost = heads.some((head) => head !== undefined && head.past !== "new");
  return signOfLoss(info, hasLost, slots !== undefined) ?? signInStatistics(link, info, slots !== undefined);
}

function signOfLoss(info: Info, hasLost: boolean, isOfCluster: boolean): string | undefined {
  if (wasPromoted(info) && (hasLost || isOfCluster))
    return "has replaced a primary that may have granted locks";
  return hasLost ? "lost its data while a client was using locks" : undefined;
}

async function signInStatistics(link: Link, info: Info, isOfCluster: boolean): Promise<string | undefined> {
  if (Number(info.get("evicted_keys")) > 0) return "has evicted keys, and may have lost locks";
  const statistics = await readStatistics(link, info);
  if (FLUSHED.test(statistics)) return "has been flushed, and may have lost locks";
  return isOfCluster && !JOINED.test(statistics)
    ? "has restarted since it joined its cluster, and may have lost locks"
    : undefined;
}

/** Only the incarnations that were seen before the search for signs. A later one may have lost a lock that was granted meanwhile. */
async function declare(
  shards: readonly Shard[],
  young: readonly Seen[],
  slots: Slots,
  resetsFences: boolean,
  context: ShardContext,
): Promise<void> {
  const { clock, closing } = context;
  await Promise.all([...slots].map(([voter, heads]) => (voter as PrimaryVoter).tables.declare(heads)));
  const open = () =>
    young.filter(({ voter: { table }, name }) => table.head?.name === name && table.head.dateUs > 0);
  for (
    const deadline = clock.now() + SILENCE_MS;
    open().length > 0 && clock.now() < deadline && !closing.aborted;
  ) {
    await Promise.allSettled(open().map(({ voter }) => voter.setDate(0)));
    for (const fleet of fleetsOf(shards)) fleet.upkeep?.onChange();
    if (open().some(({ voter }) => !voter.isFit)) await sleep(clock, PAUSE_MS, [closing]);
  }
  if (resetsFences) await Promise.all(fleetsOf(shards).map(resetFences));
}

/** A mark never falls within an incarnation, so one that is ahead of its clock ends with its own. */
async function resetFences(fleet: Fleet): Promise<void> {
  const reset = async (voter: RedisVoter): Promise<void> => {
    await sweepAll(voter, fleet.clock);
    const found = await voter.read([]);
    if (
      !isSnapshot(found) ||
      found.head === undefined ||
      found.mark <= found.nowUs + (leadUs(fleet.terms) || AHEAD_US)
    )
      return;
    const { names } = voter.table.dated(0) ?? found.head;
    await voter.amend(
      { ...newHead(fleet.shared.unique(), { ...found.head, past: "new" }), dateUs: 0, names },
      true,
    );
  };
  await Promise.allSettled(fleet.upkeep?.voters.filter(({ isFit }) => isFit).map(reset) ?? []);
  fleet.upkeep?.onChange();
}

/** An entry that has ended would raise the new mark when it is removed. The first pass may begin in the middle. */
async function sweepAll(voter: RedisVoter, clock: Clock): Promise<void> {
  const deadline = clock.now() + SWEEP_MS_MAX;
  for (let passes = 0; passes < 2 && clock.now() < deadline;) {
    await voter.sweep(0);
    if ((await voter.link.call("HGET", voter.tableOf(undefined), FIELDS.cursor)) === null) passes++;
  }
}
