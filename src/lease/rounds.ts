/**
 * Repeats a round while the next one can do better. A restarted node needs three: one finds the lock missing, one puts it back, and the
 * third counts it (K4). Each round is safe by itself.
 */
import { sleep, within } from "../clock/latch.ts";
import { leadMs } from "../clock/validity.ts";
import type { Refused, Vote } from "../node/lock-node.ts";
import { quorumOf } from "../node/quorum.ts";
import type { Adoption } from "../protocol/contract.ts";
import type { Renewal } from "../protocol/extend.ts";
import type { HeldLock } from "../protocol/held-lock.ts";
import type { Tally } from "../protocol/tally.ts";
import type { LeaseTerms } from "./terms.ts";

/** A new incarnation's floor is B ahead of its clock (A2), which can cost a top-up and an extension. So the last two rounds wait that long. */
const PROMPT_ROUNDS = 3;
const ROUNDS_MAX = 5;

type Home = Pick<LeaseTerms["home"], "clock" | "closing">;

export interface Rounds<Result> {
  readonly home: Home;
  readonly lock: HeldLock;
  readonly ask: () => Promise<Result>;
  /** Silent nodes must count as able, so that it can be asked before they have replied. */
  readonly needsAnother: (tally: Tally, lock: HeldLock) => boolean;
}

/** Goes on from the result of the first round, and resolves to that of the last. */
export async function repeated<Result extends { readonly tally?: Tally | undefined }>(
  first: Result,
  { home, lock, ask, needsAnother }: Rounds<Result>,
): Promise<Result> {
  for (let [round, result] = [1, first]; ; round++, result = await ask()) {
    const { tally } = result;
    if (round === ROUNDS_MAX || lock.nodes.length === 1 || !tally || !needsAnother(tally, lock))
      return result;
    await untilReplies(tally, home);
    if (tally.votes.includes(undefined) || !needsAnother(tally, lock)) return result;
    if (round >= PROMPT_ROUNDS)
      await sleep(home.clock, leadMs(tally.context.rules.clockWindowMs), [home.closing]);
  }
}

/** Waits for the silent nodes, for one node timeout at most. */
async function untilReplies(tally: Tally, { clock, closing }: Home, areEnough = () => false): Promise<void> {
  if (areEnough()) return;
  const enough = new Promise<void>((resolve) => tally.onLateVote(() => areEnough() && resolve()));
  await within(clock, tally.context.rules.nodeTimeoutMs, Promise.race([enough, tally.complete()]), [closing]);
}

/** Whether a round has failed, and a later one can win. */
export function mayWinLater({ won, votes }: Tally, lock: HeldLock): boolean {
  return !won && wouldWin(votes, (vote) => mayGetLock(vote, lock));
}

/**
 * C6: whether an extension or adoption is unconfirmed only because nodes replied CLOCK, as they do to a late request.
 * The retry of an extension has its own rounds, in which nodes that lack `lock` may get it (K4). An adoption has none.
 */
export function failedByClock({ kind, tally }: Renewal | Adoption, lock?: HeldLock): boolean {
  if (kind !== "unknown" || !tally?.votes.some(isLate)) return false;
  return wouldWin(
    tally.votes,
    (vote) => vote === undefined || isLate(vote) || (lock !== undefined && mayGetLock(vote, lock)),
  );
}

/**
 * E2: a node in quarantine that gets a top-up has lacked the lock, and a MISSING in transit could then end the lease. So a retry that
 * may send one first waits for the other replies, unless a quorum needs no top-up. It is not made if it depends on a silent node.
 */
export async function mayRetry({ tally }: Renewal, lock: HeldLock, home: Home): Promise<boolean> {
  if (!tally?.votes.some((vote) => isInQuarantine(vote) && replyOf(vote) === "missing")) return true;
  await untilReplies(tally, home, () => wouldWin(tally.votes, isLate));
  return wouldWin(tally.votes, (vote) => vote !== undefined && (isLate(vote) || mayGetLock(vote, lock)));
}

/** Whether a round wins if these nodes grant it too: with a quorum that may vote, or with every node (E4). */
function wouldWin(votes: Tally["votes"], mayGrant: (vote: Vote | undefined) => boolean): boolean {
  const able = votes.filter((vote) => vote?.kind === "granted" || mayGrant(vote));
  const voters = able.filter((vote) => !isInQuarantine(vote));
  return voters.length >= quorumOf(votes.length) || able.length === votes.length;
}

/** Whether a later round can put the lock on a node, or show that no other client has had it (E2). */
export function mayRestoreMore(tally: Tally, lock: HeldLock): boolean {
  return mayWinLater(tally, lock) || tally.votes.some((vote) => mayGetLock(vote, lock));
}

function mayGetLock(vote: Vote | undefined, { isRestorable }: HeldLock): boolean {
  if (vote === undefined) return true;
  const reply = replyOf(vote);
  return (reply === "missing" || reply === "stale") && (isRestorable || !isInQuarantine(vote));
}

/** Why the server refused. E4: a quarantine doesn't hide the reply of a server that was asked all the same. */
function replyOf(vote: Vote | undefined): Refused["reason"] | undefined {
  if (vote?.kind !== "refused") return undefined;
  return vote.reason === "quarantined" ? vote.reply : vote.reason;
}

function isLate(vote: Vote | undefined): boolean {
  return replyOf(vote) === "clock";
}

function isInQuarantine(vote: Vote | undefined): boolean {
  if (vote?.kind === "granted") return vote.quarantine !== undefined;
  return vote?.kind === "refused" && vote.reason === "quarantined";
}
