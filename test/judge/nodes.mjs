/** Checks the votes of each node, and the quorum behind each lease. */
import { Refusal } from "./search.mjs";

/** @typedef {import("./leases.mjs").Fact} Fact */
/** @typedef {import("./leases.mjs").Lease} Lease */
/** @typedef {{ at: number, refusal: Refusal }} Finding */

/**
 * S10: a node grants no new lock while quarantined after data loss. A later loss overrides an earlier one, even with no quarantine.
 *
 * @param {readonly Fact[]} facts the votes and data losses of one node
 * @returns {import("./search.mjs").Operation<number>[]} the state: the number of the current quarantine, or 0
 */
export function quarantineOperations(facts) {
  const losses = facts.filter(({ type }) => type === "memory-lost");
  const mayContinue = losses.some(({ mayExtend }) => mayExtend);
  const isAllowed = (/** @type {Fact} */ { request, isTopUp }) =>
    request === "release" || (mayContinue && (request === "extend" || isTopUp));
  const votes = facts.filter((fact) => fact.vote === "granted" && !isAllowed(fact));
  return [
    ...losses.flatMap(({ at, silentUntil }, index) => {
      const isQuarantined = silentUntil > at;
      const number = index + 1;
      const begin = { from: at, to: at, on: () => (isQuarantined ? number : 0) };
      const end = {
        from: silentUntil,
        to: silentUntil,
        on: (/** @type {number} */ current) => (current === number ? 0 : current),
      };
      return isQuarantined ? [begin, end] : [begin];
    }),
    ...votes.map(({ at, by = at, node, holder }) => ({
      from: at,
      to: by,
      on: (/** @type {number} */ current) =>
        current === 0 ? current : new Refusal("S10", `${node} voted for ${holder} in its quarantine`),
    })),
  ];
}

/**
 * No request takes a lock from another holder (S7).
 *
 * @param {Fact} vote
 * @returns {Finding | undefined}
 */
export function stolenLock({ at, node, request, holder, before, after }) {
  const evicted = before.filter(
    (/** @type {string | null} */ each, /** @type {number} */ index) =>
      each !== null && each !== holder && after[index] !== each,
  );
  if (evicted.length === 0) return undefined;
  return {
    at,
    refusal: new Refusal("S7", `${node}: a request to ${request} of ${holder} ended ${evicted[0]}`),
  };
}

/**
 * A lease needs the votes of a majority, given while its client waited, and enough time left (S6).
 *
 * @param {Fact} acquired
 * @param {Lease} lease
 * @param {readonly Fact[]} votes those for its holder
 * @returns {Finding | undefined}
 */
export function invalidGrant({ at, quorum, remainingMs, minValidityMs }, lease, votes) {
  const wanted = lease.adopts === undefined ? "acquire" : "extend";
  const nodes = votes
    .filter(({ vote, request, isTopUp }) => vote === "granted" && request === wanted && !isTopUp)
    .filter((vote) => vote.at <= at && (vote.by ?? vote.at) >= lease.askedAt)
    .filter(({ keys }) => lease.keys.every((key) => keys.includes(key)))
    .map(({ node }) => node);
  const count = new Set(nodes).size;
  const meanwhile = votes.filter((vote) => vote.at <= at && vote.at >= lease.askedAt);
  if (count < quorum && !(lease.adopts !== undefined && isReclaimed(nodes, meanwhile, quorum)))
    return {
      at,
      refusal: new Refusal("S6", `${lease.op} had the votes of ${count} nodes, and needed ${quorum}`),
    };
  if (remainingMs >= minValidityMs) return undefined;
  return {
    at,
    refusal: new Refusal("S6", `${lease.op} had ${remainingMs} ms left, and needed ${minValidityMs}`),
  };
}

/**
 * An extension needs a majority that had the lock all the time (S8).
 *
 * @param {Fact} extended
 * @param {Lease} lease
 * @param {number} quorum
 * @param {readonly Fact[]} votes those for the lease's holder
 * @returns {Finding | undefined}
 */
export function invalidExtension({ at, startedAt, startedBy }, { op, acquiredAt }, quorum, votes) {
  // A paused client may report a start earlier than its lease.
  const begunBy = Math.max(startedBy, acquiredAt);
  const inTime = votes.filter((vote) => vote.vote === "granted" && vote.at >= startedAt && vote.at <= at);
  const nodes = new Set();
  const interrupted = new Set();
  for (const { node, at: votedAt, request, before, after, holder } of inTime) {
    const hadLock = holdsAllKeys(before, holder);
    // A lock that came back during the extension was gone before.
    if (votedAt >= begunBy && !hadLock && holdsAllKeys(after, holder)) interrupted.add(node);
    if (request === "extend" && hadLock && !interrupted.has(node)) nodes.add(node);
  }
  if (nodes.size >= quorum || isReclaimed([...nodes], inTime, quorum)) return undefined;
  const why = `${op} was extended on ${nodes.size} nodes that had its lock all the time, and needed ${quorum}`;
  return { at, refusal: new Refusal("S8", why) };
}

/**
 * Nodes that lost their data count if no node is missing (C6).
 *
 * @param {readonly string[]} kept the nodes that had the lock
 * @param {readonly Fact[]} votes those of the round
 * @param {number} quorum
 */
function isReclaimed(kept, votes, quorum) {
  const restored = votes.filter(({ isReclaim }) => isReclaim).map(({ node }) => node);
  return restored.length > 0 && new Set([...kept, ...restored]).size >= 2 * quorum - 1;
}

/**
 * @param {readonly (string | null)[]} holders
 * @param {string} holder
 */
function holdsAllKeys(holders, holder) {
  return holders.every((each) => each === holder);
}
