/**
 * Every rule by which a client counts votes. They are pure, so that spec/algorithm.md can check them, and the numbers are that specification's.
 * Kernel: one holder and rising fences depend on this file and on table/lua.
 */

export interface Terms {
  readonly servers: number;
  /** W: how far the servers' clocks may differ. 0 compares none. */
  readonly clockWindowMs: number;
  /** ρ: how much slower than the servers' clocks the client's may run. */
  readonly driftFactor: number;
  /** H: how long a client relies on one round, and quarantines a server. */
  readonly horizonMs: number;
  /** False for `restartGuard: "trust"`, which has neither a horizon nor a quarantine. */
  readonly isGuarded: boolean;
  /** `redlockClients`: others may take the plain keys, and leave no trace in a table. */
  readonly hasForeignClients: boolean;
}

export type Margins = Pick<Terms, "driftFactor" | "clockWindowMs">;

/** The time between two data losses of a table. */
export interface Incarnation {
  readonly name: string;
  /** Its first mark. An entry that was born before is from an earlier one's disk. */
  readonly firstMark: number;
  /** It began no later than this. Infinity until a client has dated it, and 0 once `init` has declared it new. */
  readonly dateUs: number;
  /** Set where the client knows better than the server's clock whether the quarantine has ended. */
  readonly isOld?: boolean | undefined;
  /** Whether it has granted a new lock. */
  readonly isUsed: boolean;
  /** Set while it is young and may have replaced another primary: until when, by the client's clock, that one may grant locks (M3). */
  readonly contestedUntil?: number | undefined;
}

/** A server has the lock. */
export interface Vote {
  readonly server: number;
  readonly incarnation: Incarnation;
  readonly nowUs: number;
  readonly mark: number;
  /** The mark at the creation of the lock's entry; of several keys, the largest. */
  readonly born: number;
}

/** What a lease remembers of a vote that has counted. */
export interface Stamp {
  readonly name: string;
  readonly mark: number;
}

/** By server. Those of a token may be in another order, and JSON has made each gap a null. */
export type Stamps = readonly (Stamp | null | undefined)[];

/** A lease, when the votes on its extension or adoption are counted. */
export interface Claim {
  readonly fence: number;
  readonly stamps: Stamps;
  readonly isValid: boolean;
  readonly validUntil: number;
  /** Its round is an adoption, which may have replaced a keeper too early (T6). */
  readonly isAdoption: boolean;
  /** Without a guard: a server that restarts with the lease's first entry has had no other. */
  readonly trustsDisks?: boolean;
}

/** A round that has won. */
export class Win {
  /** The lease keeps their stamps. */
  readonly votes: readonly Vote[];
  /** For a new lock. */
  readonly fence: number;

  constructor(votes: readonly Vote[], fence: number) {
    this.votes = votes;
    this.fence = fence;
  }
}

/** The part of ρ for a clock that isn't being slewed. A slewed client beside a wrong server would be two faults at once. */
export const UNSLEWED = 0.01;
/** The default of ρ. It covers chrony's default `maxslewrate` of 8.33 %, plus natural drift. */
export const DRIFT_FACTOR = 0.085;
/** A longer mandate lengthens the quarantine after a failover; a shorter one must be renewed more often. */
export const MANDATE_MS = 2_000;
/** With less, a client in use would open a new connection every few hundred ms, and a slow one would delay its votes. */
const BRIEF_MS_MIN = 500;
/** Redis expires a plain key on a grid of 1 ms, and each end of a TTL is rounded. */
export const GRID_MS = 2;
/** Without a window, a mark may be this far ahead. A smaller lead refuses servers with skewed clocks; a larger one delays more locks after a forced release. */
const LEAD_US = 1_000_000;

export function quorumOf(servers: number): number {
  return Math.floor(servers / 2) + 1;
}

/** For how long after the start of its round a lock lasts by the client's clock, if no server loses its data (C1). */
export function lastingMs(ttlMs: number, { driftFactor, clockWindowMs }: Margins): number {
  const slewMs = Math.ceil(driftFactor * ttlMs);
  const stepsMs = Math.ceil(Math.min(driftFactor, UNSLEWED) * ttlMs) + 3 * clockWindowMs;
  return ttlMs - GRID_MS - Math.max(slewMs, stepsMs);
}

/** For how long after its start a round that wins makes its lease valid (C1). */
export function validityMs(ttlMs: number, terms: Omit<Terms, "servers">): number {
  if (!terms.isGuarded) return lastingMs(ttlMs, terms);
  // Whatever ρ is, this leaves a part of the horizon for `briefMandateMs`.
  const mostMs = terms.horizonMs - GRID_MS - Math.ceil(DRIFT_FACTOR * terms.horizonMs);
  return Math.min(lastingMs(Math.min(ttlMs, terms.horizonMs), terms), mostMs);
}

/** For how long after its question a mandate lasts, by the client's clock (M1). */
export function mandateMs({ driftFactor }: Pick<Terms, "driftFactor">): number {
  return MANDATE_MS * (1 - driftFactor);
}

/** What a plain quarantine outlasts any lease by, on a clock that isn't being slewed. */
function spareMs(terms: Terms): number {
  const waitedMs = (1 - Math.min(terms.driftFactor, UNSLEWED)) * terms.horizonMs - 2 * terms.clockWindowMs;
  return waitedMs - GRID_MS - validityMs(terms.horizonMs, terms);
}

/** The mandate where the next server may not know that it has replaced one (M5). */
export function briefMandateMs(terms: Terms): number {
  return Math.min(mandateMs(terms), Math.max(BRIEF_MS_MIN, spareMs(terms)));
}

/** How much longer such a server's quarantine is, where a short horizon doesn't cover that mandate. */
export function briefHandOverMs(terms: Terms): number {
  return Math.ceil(Math.max(0, BRIEF_MS_MIN - spareMs(terms)) / (1 - UNSLEWED));
}

/** How much longer a successor's quarantine is. An address moves within `moveMs` of real time, and a server's clock may be fast (M2). */
export function handOverMs(moveMs: number, { driftFactor }: Pick<Terms, "driftFactor">): number {
  return MANDATE_MS + Math.ceil(moveMs / (1 - driftFactor));
}

/** Whether a replaced primary may grant the key after the lease's validity has ended (M3). */
export function isContested(contestedUntil: number, validUntil: number): boolean {
  return contestedUntil > validUntil;
}

export function quarantineUs(terms: Terms): number {
  return terms.isGuarded ? terms.horizonMs * 1_000 : 0;
}

/** C3 */
export function isQuarantined(nowUs: number, dateUs: number, terms: Terms): boolean {
  return terms.isGuarded && nowUs < dateUs + quarantineUs(terms);
}

/** B: how far a mark that counts may be ahead of the earliest vote. 0 on a lone server, where it has no limit. */
export function leadUs(terms: Terms): number {
  if (terms.servers === 1) return 0;
  return terms.clockWindowMs > 0 ? Math.ceil(terms.clockWindowMs * 1_000) : LEAD_US;
}

/** Whether a vote counts together with one of the time `earliestUs` (C2). */
export function fits(nowUs: number, mark: number, earliestUs: number, terms: Terms): boolean {
  const isOnTime = terms.clockWindowMs === 0 || nowUs <= earliestUs + terms.clockWindowMs * 1_000;
  return terms.servers === 1 || (earliestUs <= nowUs && isOnTime && mark <= earliestUs + leadUs(terms));
}

/** C4 */
export function fenceOf(earliestUs: number, largestMark: number): number {
  return Math.max(earliestUs, largestMark + 1);
}

/**
 * Whether the server has had the entry ever since it gave a stamp, or since the acquire (C5). One that was put back was born after a
 * removal, which raised the mark, and at a mark of at least the fence (T4).
 */
export function isKnown(vote: Vote, { fence, stamps, trustsDisks }: Claim): boolean {
  const { name, firstMark, dateUs } = vote.incarnation;
  const isFirst = !stamps[vote.server] && firstMark <= vote.born && vote.born < fence && dateUs <= fence;
  if (trustsDisks === true && vote.born < fence) return true;
  return isFirst || stamps.some((stamp) => stamp?.name === name && vote.born <= stamp.mark);
}

export function stampOf({ incarnation, mark }: Vote): Stamp {
  return { name: incarnation.name, mark };
}

/** Whether the server may have granted the key to another client since the lease last had it there (C6). */
export function mayHaveHadRival(vote: Vote, claim: Claim, terms: Terms): boolean {
  const wasPutBack = vote.born >= claim.fence;
  return !isKnown(vote, claim) && (vote.incarnation.isUsed || (terms.hasForeignClients && wasPutBack));
}

/** Counts the votes so far, at most one of each server. Without a `claim`, they are for a new lock (C2 to C6). */
export function count(votes: readonly Vote[], terms: Terms, claim?: Claim): Win | undefined {
  // The earliest first, since a vote before the chosen one would get no stamp.
  for (const { nowUs: earliestUs } of votes.length > 1 ? votes.toSorted(byTime) : votes) {
    const fitting = fittingOf(votes, earliestUs, terms, claim);
    let counting = 0;
    let largestMark = 0;
    for (const vote of fitting) {
      if (isOld(vote, terms) && (claim === undefined || isKnown(vote, claim))) counting++;
      largestMark = Math.max(largestMark, vote.mark);
    }
    if (counting >= quorumOf(terms.servers) || (claim !== undefined && outlivesLosses(fitting, claim, terms)))
      return new Win(fitting, fenceOf(earliestUs, largestMark));
  }
  return undefined;
}

function byTime(one: Vote, other: Vote): number {
  return one.nowUs - other.nowUs;
}

/** C2. Usually all of them fit. */
function fittingOf(votes: readonly Vote[], earliestUs: number, terms: Terms, claim?: Claim): readonly Vote[] {
  let fitting = votes;
  for (const vote of votes) {
    const needsNoMark = claim?.isAdoption === false && isKnown(vote, claim);
    if (!fits(vote.nowUs, needsNoMark ? 0 : vote.mark, earliestUs, terms))
      fitting = fitting.toSpliced(fitting.indexOf(vote), 1);
  }
  return fitting;
}

/** C3 */
function isOld({ nowUs, incarnation }: Vote, terms: Terms): boolean {
  return incarnation.isOld ?? !isQuarantined(nowUs, incarnation.dateUs, terms);
}

/** C6 */
function outlivesLosses(fitting: readonly Vote[], claim: Claim, terms: Terms): boolean {
  const lacking = fitting.filter(
    (vote) =>
      mayHaveHadRival(vote, claim, terms) ||
      isContested(vote.incarnation.contestedUntil ?? -Infinity, claim.validUntil),
  );
  return claim.isValid && fitting.length === terms.servers && lacking.length < quorumOf(terms.servers);
}

/** A date for an incarnation, from the times of requests that were sent after it was seen. Undefined without a quorum of them (C7). */
export function dateOf(timesUs: readonly number[], terms: Terms): number | undefined {
  return timesUs.toSorted((a, b) => a - b)[quorumOf(terms.servers) - 1];
}

/** A horizon that a client has stored in a table. */
export interface Horizon {
  readonly ms: number;
  /** Since when a client has relied on it. */
  readonly sinceUs: number;
}

/** How long an incarnation of this date stays in quarantine. It can have lost no lock of a horizon that came later (C9). */
export function quarantineMsOf(ownMs: number, read: Iterable<Horizon>, dateUs: number): number {
  let longestMs = ownMs;
  for (const { ms, sinceUs } of read) if (sinceUs <= dateUs) longestMs = Math.max(longestMs, ms);
  return longestMs;
}

/** Since when a client says that it has relied on its horizon. An unused incarnation may have lost locks of others with its options (C9). */
export function reliedSinceUs(ownUs: number, { isUsed, dateUs }: Incarnation): number {
  return isUsed || dateUs === 0 ? ownUs : Math.min(ownUs, dateUs);
}

/** Whether a quorum of one list of servers can miss a quorum of another, if they have so many servers in common (C10). */
export function mayMiss(servers: number, others: number, shared: number): boolean {
  const sharedVotes = (length: number) => Math.max(0, quorumOf(length) - (length - shared));
  return sharedVotes(servers) + sharedVotes(others) <= shared;
}

/**
 * A fence for a lock of which only the holder is known, from its entries on a quorum (C11). At most N − q of their votes have not
 * counted, and those clocks may have been wrong either way.
 */
export function fenceIn(
  entries: readonly { fence: number; bound: number }[],
  { servers }: Terms,
): number | undefined {
  if (entries.length < quorumOf(servers)) return undefined;
  const bounds = entries.map(({ bound }) => bound).sort((a, b) => a - b);
  return Math.max(...entries.map(({ fence }) => fence)) || bounds[servers - quorumOf(servers)];
}
