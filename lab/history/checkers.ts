/** One checker per property of docs/fault-injection.md#the-properties. Each is tested against a forged history that violates it. */
import {
  eventsOf,
  groupedBy,
  type History,
  type HistoryEvent,
  type LeaseRecord,
  leasesOf,
  type VoteFact,
} from "./history.ts";
import { longWaits } from "./promptness.ts";
import { overlapsOf } from "./overlaps.ts";

export type Property =
  "S1" | "S2" | "S3" | "S4" | "S5" | "S6" | "S7" | "S8" | "S9" | "S10" | "S11" | "S12" | "L1" | "L2" | "L4";

export interface Violation<Broken extends string = Property> {
  /** `run`: a failure outside the properties, such as an unexpected error. */
  readonly property: Broken | "run";
  readonly at: number;
  /** Describes the violation, naming the operations involved. */
  readonly detail: string;
}

type Checker = (history: History) => Violation[];

/** Tolerates rounding in times converted from drifting clocks. */
const NOISE_MS = 0.001;

export const CHECKERS: Readonly<Record<Property, Checker>> = {
  S1: noOverlap,
  S2: fencesIncrease,
  S3: fencesAreUnique,
  S4: noOlderWriteAfterNewer,
  S5: noSecondQuorumWhileValid,
  S6: grantedByQuorumInTime,
  S7: othersLocksUntouched,
  S8: (history) => [...extendedOnlyWhileHeld(history), ...noSuccessAfterRival(history)],
  S9: noLockLeftBehind,
  S10: quarantineAfterDataLoss,
  S11: notHeldAfterExpiry,
  S12: permitsNotExceeded,
  L1: acquiredAfterHealing,
  L2: (history) => slowGrants(history, "L2"),
  L4: (history) => slowGrants(history, "L4"),
};

/** The properties that hold even when the assumptions about clocks and data loss are broken. */
export const UNCONDITIONAL: readonly Property[] = ["S2", "S3", "S4", "S6", "S7", "S9", "S11"];

export type Finding = Omit<Violation, "property">;

export function check(history: History, properties: readonly Property[]): Violation[] {
  return properties.flatMap((property) => CHECKERS[property](history));
}

/** S1: two leases of one key never overlap in time, unless both share the key. */
function noOverlap(history: History): Violation[] {
  return overlapsOf(history)
    .filter(({ from, to }) => to - from > NOISE_MS)
    .map(({ from, to, first, second }) =>
      violation("S1", from, `${name(first)} and ${name(second)} overlap for ${(to - from).toFixed(3)} ms`),
    );
}

/** Tracks the highest-ranked conflicting lease per key: writers conflict with all leases, readers only with writers. */
class ConflictingLeases {
  readonly #key: string;
  readonly #isFirst: (one: LeaseRecord, other: LeaseRecord) => boolean;
  #any: LeaseRecord | undefined;
  #writer: LeaseRecord | undefined;

  constructor(key: string, isFirst: (one: LeaseRecord, other: LeaseRecord) => boolean) {
    this.#key = key;
    this.#isFirst = isFirst;
  }

  of({ shared }: LeaseRecord): LeaseRecord | undefined {
    return shared.includes(this.#key) ? this.#writer : this.#any;
  }

  add(lease: LeaseRecord): void {
    if (this.#any === undefined || this.#isFirst(lease, this.#any)) this.#any = lease;
    if (lease.shared.includes(this.#key)) return;
    if (this.#writer === undefined || this.#isFirst(lease, this.#writer)) this.#writer = lease;
  }
}

/** S2: a lease whose call began after another lease was acquired has a larger fence, unless both share the key. */
function fencesIncrease(history: History): Violation[] {
  return keysOf(history).flatMap(([key, leases]) => {
    const asked = [...leases].sort((a, b) => a.invokedAt - b.invokedAt);
    const earlier = new ConflictingLeases(key, (one, other) => one.fence > other.fence);
    let next = 0;
    return asked.flatMap((lease) => {
      for (
        let each = leases[next];
        each !== undefined && each.acquiredAt < lease.invokedAt;
        each = leases[++next]
      ) {
        earlier.add(each);
      }
      const largest = earlier.of(lease);
      if (largest === undefined || isSameLock(largest, lease) || lease.fence > largest.fence) return [];
      const detail = `${name(lease)} is later than ${name(largest)}, and its fence is not larger`;
      return [violation("S2", lease.acquiredAt, detail)];
    });
  });
}

/** S3: no two leases of a key share a fence, unless both share the key. */
function fencesAreUnique(history: History): Violation[] {
  return keysOf(history).flatMap(([key, leases]) => {
    const known = new Map<number, ConflictingLeases>();
    return leases.flatMap((lease) => {
      const sameFence = known.get(lease.fence) ?? new ConflictingLeases(key, () => true);
      const other = sameFence.of(lease);
      sameFence.add(lease);
      known.set(lease.fence, sameFence);
      return other === undefined || isSameLock(other, lease)
        ? []
        : [violation("S3", lease.acquiredAt, `${name(other)} and ${name(lease)} have the same fence`)];
    });
  });
}

/** S4: at a resource that refuses smaller fences, no write of an older holder lands after one of a newer. */
function noOlderWriteAfterNewer(history: History): Violation[] {
  // For a downgraded writer, the first record counts.
  const lastFirst = leasesOf(history).reverse();
  const leases = new Map(lastFirst.map((lease) => [lease.op, lease]));
  const newest = new Map<string, LeaseRecord>();
  return history.flatMap((event) => {
    if (event.type !== "write" || !event.isStored) return [];
    const writer = leases.get(event.op);
    if (writer === undefined) return [];
    const last = newest.get(event.key);
    if (last === undefined || writer.acquiredAt > last.acquiredAt) newest.set(event.key, writer);
    return last !== undefined && !isSameLock(writer, last) && writer.acquiredAt < last.invokedAt
      ? [violation("S4", event.at, `a write of ${name(writer)} was stored after one of ${name(last)}`)]
      : [];
  });
}

/** S5: until a validity ends, too few nodes are free to give another client a quorum. */
function noSecondQuorumWhileValid(history: History): Violation[] {
  return eventsOf(history, "open-nodes").flatMap(({ at, op, open, quorum }) => {
    const detail = `${op}: ${open} nodes could have granted its keys to others before its end`;
    return open >= quorum ? [violation("S5", at, detail)] : [];
  });
}

/** S6: no lease without a quorum of grants of its own attempt, and time left to use it. */
function grantedByQuorumInTime(history: History): Violation[] {
  const grants = new Map<string, Set<string>>();
  return history.flatMap((event) => {
    if (event.type === "vote" && isFirstGrant(event)) {
      const nodes = grants.get(event.holder) ?? new Set();
      grants.set(event.holder, nodes.add(event.node));
    }
    if (event.type !== "acquired") return [];
    const granted =
      event.adopts === undefined ? (grants.get(event.holder)?.size ?? 0) : keptBy(history, event).size;
    if (granted < event.quorum && !isReclaimed(history, event))
      return [violation("S6", event.at, `${event.op} has ${granted} grants of ${event.quorum}`)];
    if (event.remainingMs + NOISE_MS >= event.minValidityMs) return [];
    const detail = `${event.op} has ${event.remainingMs} ms left of ${event.minValidityMs} that were asked for`;
    return [violation("S6", event.at, detail)];
  });
}

/** The nodes on which an adoption has extended the lock. */
function keptBy(history: History, { op, at, holder }: HistoryEvent & { type: "acquired" }): Set<string> {
  const began = history.find((event) => event.type === "acquiring" && event.op === op)?.at ?? at;
  const kept = eventsOf(history, "vote").filter(
    (vote) => vote.holder === holder && isExtensionWithin(vote, { startedAt: began, at }),
  );
  return new Set(kept.map(({ node }) => node));
}

function isFirstGrant({ request, vote, isTopUp }: VoteFact): boolean {
  return request === "acquire" && vote === "granted" && isTopUp !== true;
}

/** C6 for an adoption. */
function isReclaimed(
  history: History,
  { op, at, holder, quorum, adopts }: HistoryEvent & { type: "acquired" },
): boolean {
  const startedAt = history.find((event) => event.type === "acquiring" && event.op === op)?.at ?? at;
  const votes = eventsOf(history, "vote").filter((vote) => vote.holder === holder);
  return adopts !== undefined && isGrantedByAll(votes, { startedAt, at }, nodesIn(history)(quorum));
}

/** By a lease's quorum, the number of its nodes. Two sizes have each quorum. */
function nodesIn(history: History): (quorum: number) => number {
  const voters = nodesOf(eventsOf(history, "vote"));
  return (quorum) => (quorum > 1 && voters === 2 * quorum - 2 ? voters : 2 * quorum - 1);
}

/** C6: every node has extended the lock, or has got it back after a data loss. */
function isGrantedByAll(
  votes: readonly VoteFact[],
  round: { startedAt: number; at: number },
  all: number,
): boolean {
  const topUps = votes.filter(
    (vote) => isTopUp(vote) && vote.at >= round.startedAt - NOISE_MS && vote.at <= round.at + NOISE_MS,
  );
  const extensions = votes.filter((vote) => isExtensionWithin(vote, round));
  // A node also gets back a lock that it has ended. Those nodes may have had a rival, so they must be a minority.
  const ended = topUps.filter(
    ({ isReclaim, node, at }) => !isReclaim && votes.some((vote) => vote.node === node && vote.at < at),
  );
  return nodesOf([...topUps, ...extensions]) >= all && nodesOf(ended) <= all / 2;
}

function nodesOf(votes: readonly VoteFact[]): number {
  return new Set(votes.map(({ node }) => node)).size;
}

/** An adopted lock is the same lease in another process. A client that reports a fence again has extended its claim. */
function isSameLock(one: LeaseRecord, other: LeaseRecord): boolean {
  return (
    one.holder === other.holder || (one.isClaim && one.client === other.client && one.fence === other.fence)
  );
}

/** S7: a holder loses a key only by its own release or expiry: never by a request of another holder. */
function othersLocksUntouched(history: History): Violation[] {
  return eventsOf(history, "vote").flatMap((vote) => {
    if (vote.request === "acquire" && vote.vote !== "granted") return [];
    const taken = vote.before.findIndex(
      (before, index) => before !== null && before !== vote.holder && vote.after[index] !== before,
    );
    if (taken < 0) return [];
    const detail = `${vote.request} of ${vote.holder} on ${vote.node} took ${vote.keys[taken]} from ${vote.before[taken]}`;
    return [violation("S7", vote.at, detail)];
  });
}

/** S8: an extension succeeds only on a quorum of nodes that held it all along, up to the extension's own request. */
function extendedOnlyWhileHeld(history: History): Violation[] {
  const leases = new Map(leasesOf(history).map((lease) => [lease.op, lease]));
  const quorums = new Map(eventsOf(history, "acquired").map(({ op, quorum }) => [op, quorum]));
  const votes = groupedBy(eventsOf(history, "vote"), (vote) => vote.holder);
  const sizeOf = nodesIn(history);
  return eventsOf(history, "extended").flatMap((event) => {
    const lease = leases.get(event.op);
    if (lease === undefined) return [];
    const since = Math.max(event.startedBy, lease.acquiredAt);
    const own = votes.get(lease.holder) ?? [];
    const [counted, toppedUp] = [new Set<string>(), new Set<string>()];
    // A node that got the lock back by a top-up did not hold it all along. Its earlier grant stands, however late the reply.
    for (const vote of own) {
      if (isTopUp(vote) && vote.at > since && !isLateAcquire(vote, own)) toppedUp.add(vote.node);
      if (isExtensionWithin(vote, event) && !toppedUp.has(vote.node)) counted.add(vote.node);
    }
    const quorum = quorums.get(event.op) ?? 0;
    if (counted.size >= quorum || isGrantedByAll(own, event, sizeOf(quorum))) return [];
    const detail = `${event.op} was extended with ${counted.size} nodes that held it, of ${quorum}`;
    return [violation("S8", event.at, detail)];
  });
}

/** It may count, since a table's mark shows whether a later holder came before it. */
function isLateAcquire(vote: VoteFact, own: readonly VoteFact[]): boolean {
  return isFirstGrant(vote) && own.find(({ node }) => node === vote.node) === vote;
}

/** S8: no release or adoption succeeds if another client has had a key since the lease began. S1 shows the same for an extension. */
function noSuccessAfterRival(history: History): Violation[] {
  const all = leasesOf(history).filter(({ isClaim }) => !isClaim);
  // For a downgraded writer, the record of its reading counts.
  const leases = new Map(all.map((lease) => [lease.op, lease]));
  const endedAt = new Map(eventsOf(history, "releasing").map(({ op, at }) => [op, at]));
  const successes = [
    ...eventsOf(history, "released")
      .filter(({ outcome }) => outcome === "released")
      .map(({ op, at }) => ({ at, lease: leases.get(op), until: endedAt.get(op), what: "released" })),
    ...eventsOf(history, "acquired").flatMap(({ op, at, adopts }) =>
      adopts === undefined
        ? []
        : { at, lease: leases.get(adopts), until: leases.get(op)?.invokedAt, what: "adopted" },
    ),
  ];
  return successes.flatMap(({ at, lease, until = -Infinity, what }) => {
    if (lease === undefined) return [];
    const rival = all.find(
      (other) =>
        other.acquiredAt > lease.acquiredAt &&
        other.endedAt > other.acquiredAt &&
        other.acquiredAt < until &&
        areRivals(lease, other),
    );
    return rival
      ? violation("S8", at, `${name(lease)} was ${what} after ${name(rival)} had held its key`)
      : [];
  });
}

function areRivals(one: LeaseRecord, other: LeaseRecord): boolean {
  const isShared = (key: string) => one.shared.includes(key) && other.shared.includes(key);
  return !isSameLock(one, other) && one.keys.some((key) => other.keys.includes(key) && !isShared(key));
}

function isExtensionWithin(vote: VoteFact, { startedAt, at }: { startedAt: number; at: number }): boolean {
  const isInTime = vote.at >= startedAt - NOISE_MS && vote.at <= at + NOISE_MS;
  return (
    isInTime &&
    vote.request === "extend" &&
    vote.vote === "granted" &&
    vote.before.every((holder) => holder === vote.holder)
  );
}

function isTopUp({ request, vote, before, holder }: VoteFact): boolean {
  return request === "acquire" && vote === "granted" && !before.includes(holder);
}

/** S9: once its client has had the time to clean up, no node keeps a lock that nobody works under. */
function noLockLeftBehind(history: History): Violation[] {
  return eventsOf(history, "left-behind").map(({ at, node, key, holder }) =>
    violation("S9", at, `${key} is still held by ${holder} on ${node}, and no client works under it`),
  );
}

/** S10: a node that lost its data grants no new lock until its quarantine ends. C6: its extension counts only if every node grants. */
function quarantineAfterDataLoss(history: History): Violation[] {
  const losses = new Map<string, HistoryEvent & { type: "memory-lost" }>();
  const inQuarantine = new Set<VoteFact>();
  const early = history.flatMap((event) => {
    if (event.type === "memory-lost") losses.set(event.node, event);
    if (event.type !== "vote" || event.request === "release" || event.vote !== "granted") return [];
    const { silentUntil: until = -Infinity, mayExtend = false } = losses.get(event.node) ?? {};
    const executedBy = event.by ?? event.at;
    if (executedBy >= until) return [];
    inQuarantine.add(event);
    if (mayExtend && continuesLease(event)) return [];
    const detail = `${event.node} granted an ${event.request} ${(until - executedBy).toFixed(1)} ms too early`;
    return [violation("S10", event.at, detail)];
  });
  return inQuarantine.size === 0 ? early : [...early, ...extendedInQuarantine(history, inQuarantine)];
}

function continuesLease({ request, isTopUp }: VoteFact): boolean {
  return request === "extend" || isTopUp === true;
}

function extendedInQuarantine(history: History, inQuarantine: ReadonlySet<VoteFact>): Violation[] {
  const leases = new Map(eventsOf(history, "acquired").map((lease) => [lease.op, lease]));
  const votes = groupedBy(eventsOf(history, "vote"), (vote) => vote.holder);
  const sizeOf = nodesIn(history);
  return eventsOf(history, "extended").flatMap((event) => {
    const { holder = "", quorum = 0 } = leases.get(event.op) ?? {};
    const grants = (votes.get(holder) ?? []).filter((vote) => isExtensionWithin(vote, event));
    const [all, voters] = [nodesOf(grants), nodesOf(grants.filter((vote) => !inQuarantine.has(vote)))];
    const isByAll = isGrantedByAll(votes.get(holder) ?? [], event, sizeOf(quorum));
    if (all === voters || voters >= quorum || isByAll) return [];
    const detail = `${event.op} was extended by ${all} nodes, ${all - voters} of them in quarantine`;
    return [violation("S10", event.at, detail)];
  });
}

/** S11: a lease never says that it is held after its validity. */
function notHeldAfterExpiry(history: History): Violation[] {
  const until = new Map<string, number>();
  return history.flatMap((event) => {
    if ("until" in event) until.set(event.op, event.until);
    if (event.type !== "asked" || !event.isHeld) return [];
    const end = until.get(event.op) ?? -Infinity;
    if (event.at <= end + NOISE_MS) return [];
    const detail = `${event.op} said that it is held ${(event.at - end).toFixed(3)} ms after its end`;
    return [violation("S11", event.at, detail)];
  });
}

/** S12: a semaphore never has more holders than permits. */
function permitsNotExceeded(history: History): Violation[] {
  const permits = leasesOf(history).filter(({ semaphore }) => semaphore !== undefined);
  return [...groupedBy(permits, ({ semaphore }) => semaphore?.key ?? "")].flatMap(([key, leases]) =>
    leases.flatMap((lease) => {
      const holders = leases.filter(
        ({ acquiredAt, endedAt }) => acquiredAt <= lease.acquiredAt && endedAt > lease.acquiredAt + NOISE_MS,
      );
      const most = Math.max(0, ...holders.map(({ semaphore }) => semaphore?.permits ?? 0));
      if (holders.length <= most) return [];
      const detail = `${key} has ${holders.length} holders, and ${most} permits: ${holders.map(name).join(", ")}`;
      return [violation("S12", lease.acquiredAt, detail)];
    }),
  );
}

/** L2: dead or hung nodes cost nothing while a quorum can vote. L4: when the q-th node is back, a waiting client acquires soon. */
function slowGrants(history: History, property: "L2" | "L4"): Violation[] {
  return longWaits(history).flatMap(({ key, from, to, isAfterReturn }) => {
    if (property !== (isAfterReturn ? "L4" : "L2")) return [];
    const [ms, since] = [(to - from).toFixed(1), isAfterReturn ? "again" : "all along"];
    return violation(
      property,
      to,
      `${key} was free and wanted for ${ms} ms, and a quorum could vote ${since}`,
    );
  });
}

/** L1: once every fault is healed, a call acquires within the bound that its caller gave. */
function acquiredAfterHealing(history: History): Violation[] {
  const expected = new Set<string>();
  return history.flatMap((event) => {
    if (event.type === "acquiring" && event.mustSucceed) expected.add(event.op);
    if (event.type !== "not-acquired" || !expected.has(event.op)) return [];
    const detail = `${event.op} was not granted within its time after healing: ${event.code}`;
    return [violation("L1", event.at, detail)];
  });
}

function keysOf(history: History): [string, LeaseRecord[]][] {
  const leases = leasesOf(history).sort((a, b) => a.acquiredAt - b.acquiredAt);
  const uses = leases.flatMap((lease) => lease.keys.map((key) => ({ key, lease })));
  return [...groupedBy(uses, ({ key }) => key)].map(([key, group]) => [key, group.map(({ lease }) => lease)]);
}

/** A fractional fence is the timestamp of a lock without fences. */
function name({ op, fence }: LeaseRecord): string {
  return Number.isInteger(fence) ? `${op} (fence ${fence})` : op;
}

function violation(property: Property, at: number, detail: string): Violation {
  return { property, at, detail };
}
