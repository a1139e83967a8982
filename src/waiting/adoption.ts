/** The rounds of `adopt`, which come before there is a lease (T6). */
import { hasAborted, within } from "../clock/latch.ts";
import { LeaseLostError, LockerClosedError, QuorumUnreachableError } from "../errors.ts";
import { IN_USE, type LeaseToken } from "../lease/terms.ts";
import type { AcquireCall } from "../locker/call.ts";
import type { Fleet, Fleets } from "../quorum/fleet.ts";
import { attempt, HeldLock, type Wish } from "../quorum/lock.ts";
import { fenceOf } from "../quorum/reads.ts";
import { reportsOf, reportsOfStates } from "../quorum/reports.ts";
import type { Round } from "../quorum/round.ts";
import type { FleetContext } from "../quorum/shared.ts";
import { FIRST_KEEPER, type Kind } from "../table/calls.ts";
import { meetOldLocks, prolonging } from "../upgrade/bridge.ts";
import { proposalIn } from "../upgrade/stored.ts";
import { despitePauses, PATIENCE_MS } from "./patience.ts";

const TRIES = 3;

/** What an adoption needs of its shard. */
interface Home extends FleetContext {
  readonly fleets: Fleets;
}

/** Rejects like `Locker.adopt`, and then leaves the lock to its token. */
export async function adopt(call: AcquireCall, token: LeaseToken, home: Home): Promise<HeldLock> {
  const { nodeKeys: keys, sharedKeys, signal, ttlMs } = call;
  const [{ clock }, fleet] = [home, home.fleets.of(keys)];
  const { holder, keeper: from = FIRST_KEEPER, stamps = [] } = token;
  const persist = async <T>(ask: () => Promise<T>, isDecided: (result: T) => boolean) =>
    within(
      clock,
      Infinity,
      despitePauses(home, () => fleet.of(keys), { ask, isDecided, signal, withinMs: PATIENCE_MS }),
      [signal],
    );
  const fence =
    token.fence ||
    (await persist(
      () => fenceOf(fleet, keys, holder),
      (each) => each !== undefined,
    ));
  const isInUse = IN_USE in token;
  const keeper = isInUse ? from : fleet.shared.unique();
  const foreign = foreignLockOf(token, fence, keeper);
  if (foreign !== undefined) return takeOver(call, foreign, home);
  const lock = new HeldLock(fleet, { keys, holder, fence: fence ?? 0, keeper, from }, sharedKeys, stamps);
  const ask = () => askFor(lock, ttlMs, isInUse ? "confirm" : "adopt");
  const round =
    fence === undefined ? undefined : await persist(ask, ({ win, isGone }) => win !== undefined || isGone);
  const isWon = round?.win !== undefined && lock.fleet.canRenew;
  if (isWon && isUsable(lock, call, home)) return lock;
  throw await giveUp(call, lock, round, { token, isWon }, home);
}

/** Undefined for a lock that has entries. The servers compare the proposal in a token of 0.8.0 with their markers (U6). */
function foreignLockOf(token: LeaseToken, fence: number | undefined, keeper: string): Wish["foreign"] {
  if (fence === 0) return { holder: token.holder, keeper, fence };
  const proposal = token.keeper === undefined && token.fence > 0 ? proposalIn(token) : undefined;
  return proposal === undefined
    ? undefined
    : { holder: token.holder, keeper: `${keeper}@${proposal}`, fence: token.fence };
}

/** A refusal as late has corrected the client's estimate of the time, and votes at times too far apart may fit the next time. */
async function askFor(lock: HeldLock, ttlMs: number, kind: Kind, tries = TRIES): Promise<Round> {
  const [enlisted, round] = [lock.fleet.upkeep?.beforeLock(ttlMs), lock.renew(ttlMs, kind)];
  await Promise.all([enlisted, round.decided]);
  const wasLate = round.isMisfit || round.answers.some((answer) => answer?.reason === "late");
  return round.win === undefined && !round.isGone && wasLate && tries > 1
    ? askFor(lock, ttlMs, kind, tries - 1)
    : round;
}

function isUsable(
  { validUntil }: HeldLock,
  { minValidityMs, signal }: AcquireCall,
  { clock, closing }: Home,
): boolean {
  return validUntil - clock.now() > minValidityMs && !hasAborted([signal, closing]);
}

/** A slot that had no table has one now, and a refusal as late has corrected the client's estimate of the time. */
function mayWinNextTime({ answers, isMisfit }: Round): boolean {
  return isMisfit || answers.some((answer) => answer?.reason === "late" || answer?.reason === "not-admitted");
}

function isFinal(outcome: HeldLock | Round, fleet: Fleet): boolean {
  return outcome instanceof HeldLock || outcome.refusals > fleet.voters.length - fleet.quorum;
}

/** A lock of 0.8.0 must outlast the first table's quarantine, which that release didn't have (U6). */
function prolong({ upkeep }: Fleet, nodeKeys: readonly string[], holder: string): void {
  for (const voter of upkeep?.voters.filter(({ isFit }) => isFit) ?? []) {
    const keys = nodeKeys.map((key) => voter.link.keyPrefix + key);
    void voter.run(prolonging(voter.tableOf(voter.slotOf(nodeKeys[0])), keys, holder), Number);
  }
}

/** Another library's lock has no entry, so it becomes a new lock with the same value (C11). */
async function takeOver(
  call: AcquireCall,
  foreign: NonNullable<Wish["foreign"]>,
  home: Home,
): Promise<HeldLock> {
  const fleetOf = () => home.fleets.of(call.nodeKeys);
  const isDecided = (each: HeldLock | Round) => isFinal(each, fleetOf());
  const ask = async (tries = TRIES): Promise<HeldLock | Round> => {
    meetOldLocks(fleetOf().upkeep?.bridges, [foreign.holder], foreign.fence > 0);
    if (foreign.fence > 0 && fleetOf().outlook === "quarantined")
      prolong(fleetOf(), call.nodeKeys, foreign.holder);
    const each = await attempt(fleetOf(), { ...call, foreign });
    return !(each instanceof HeldLock) && !isDecided(each) && tries > 1 && mayWinNextTime(each)
      ? ask(tries - 1)
      : each;
  };
  const withinMs = foreign.fence > 0 ? Infinity : PATIENCE_MS;
  const outcome = await despitePauses(home, fleetOf, { ask, isDecided, signal: call.signal, withinMs });
  const [{ closing }, fleet] = [home, fleetOf()];
  if (hasAborted([call.signal, closing])) {
    if (outcome instanceof HeldLock && outcome.keeper !== FIRST_KEEPER) await outcome.disown();
    throw abortOf(call.signal, home);
  }
  if (outcome instanceof HeldLock) return outcome;
  const nodes = reportsOf(fleet, outcome);
  if (isFinal(outcome, fleet))
    throw new LeaseLostError({ keys: call.keys, fence: foreign.fence }, "gone", nodes);
  throw new QuorumUnreachableError("adoption not confirmed", fleet.quorum, nodes);
}

/** Resolves to the error. */
async function giveUp(
  { keys, signal }: AcquireCall,
  lock: HeldLock,
  round: Round | undefined,
  { token, isWon }: { readonly token: LeaseToken; readonly isWon: boolean },
  home: Home,
): Promise<unknown> {
  const [{ clock }, { fleet }] = [home, lock];
  const nodes = round ? reportsOf(fleet, round, lock.claim()) : reportsOfStates(fleet.state());
  const isGone = round?.isGone === true && !isWon;
  const isTaken = isGone && round.answers.some((answer) => answer?.reason === "kept");
  await within(clock, Infinity, leave(lock, token, isGone && !isTaken), [signal]);
  const what = isTaken ? TAKEN : withoutProof(round, fleet.quorum);
  if (isGone) return new LeaseLostError({ keys, fence: lock.fence }, "gone", nodes, undefined, what);
  return (
    abortOf(signal, home) ??
    new QuorumUnreachableError(
      isWon ? "adopted with too little validity left" : "adoption not confirmed",
      fleet.quorum,
      nodes,
    )
  );
}

/** What is left of a lock that nobody can adopt would only block its key. The servers keep one that has another keeper. */
async function leave(lock: HeldLock, token: LeaseToken, isLost: boolean): Promise<void> {
  const isInUse = IN_USE in token;
  if (isLost && (!isInUse || token[IN_USE] === "release")) await lock.release().decided;
  else if (!isInUse) await lock.disown();
}

function withoutProof(round: Round | undefined, quorum: number): string | undefined {
  return round !== undefined && round.votes.length >= quorum ? NOT_VOUCHED_FOR : undefined;
}

const TAKEN = "lost: another process has adopted its token";
const NOT_VOUCHED_FOR =
  "lost: its lock is there, but a restart or a data loss since its token was made may hide another holder";

function abortOf(signal: AbortSignal | undefined, { closing }: Home): unknown {
  if (signal?.aborted === true) return signal.reason;
  return closing.aborted ? new LockerClosedError() : undefined;
}
