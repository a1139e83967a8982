/** Derives leases from the facts described in `lab/history/history.ts`. */

/** @typedef {{ at: number, type: string, [field: string]: any }} Fact */

/**
 * @typedef {object} Lease
 * @property {string} op The name of the call that got the lease.
 * @property {string} client
 * @property {string[]} keys
 * @property {string} holder The value of the lock on the nodes.
 * @property {number} fence
 * @property {number} askedAt
 * @property {number} acquiredAt
 * @property {number} endsAt Its client may rely on the lease until then.
 * @property {boolean} cameEmpty Its client found no validity left, and so can't tell since when.
 * @property {string[]} shared The keys that it holds as a reader.
 * @property {number} sharesFrom The time of its downgrade to a reader; Infinity if there was none.
 * @property {string | undefined} adopts The call whose lease this one adopted.
 * @property {{ key: string, permits: number } | undefined} semaphore
 */

/**
 * @param {readonly Fact[]} facts
 * @returns {Lease[]}
 */
export function deriveLeases(facts) {
  /** @type {Map<string, number>} */
  const asked = new Map();
  /** @type {Map<string, Lease>} */
  const leases = new Map();
  /** @type {Set<Lease>} */
  const current = new Set();
  for (const fact of facts) {
    if (fact.type === "acquiring") asked.set(fact.op, fact.at);
    if (fact.type === "acquired") {
      const lease = createLease(fact, asked.get(fact.op) ?? fact.at);
      leases.set(fact.op, lease);
      current.add(lease);
    }
    for (const lease of current) {
      if (!concerns(fact, lease)) continue;
      const hasEnded = applyFact(lease, fact);
      if (hasEnded) current.delete(lease);
    }
  }
  return [...leases.values()];
}

/**
 * @param {Fact} fact
 * @param {number} askedAt
 * @returns {Lease}
 */
function createLease(
  { op, client, keys, holder, fence, at, until, shared = [], adopts, semaphore },
  askedAt,
) {
  const times = { askedAt, acquiredAt: at, endsAt: until, cameEmpty: until === at, sharesFrom: Infinity };
  return { op, client, keys, holder, fence, ...times, shared, adopts, semaphore };
}

/**
 * @param {Fact} fact
 * @param {Lease} lease
 */
function concerns({ type, op, client, target, condition }, lease) {
  // A lock that is known only from its holder's report ends, for this judge, when the holder is paused.
  if (type === "condition")
    return lease.holder === lease.op && target === lease.client && ["stopped", "blocked"].includes(condition);
  return type === "crashed" ? client === lease.client : op === lease.op;
}

/**
 * Applies a later fact to the lease, and returns whether the lease has ended.
 *
 * @param {Lease} lease
 * @param {Fact} fact
 * @returns {boolean} whether nothing can change the lease any more
 */
function applyFact(lease, { type, at, until, cause }) {
  if (type === "extended" || type === "shortened") lease.endsAt = until;
  if (type === "shared") lease.sharesFrom = Math.min(lease.sharesFrom, at);
  const isLast =
    ["releasing", "detached", "crashed", "condition"].includes(type) || (type === "lost" && cause === "gone");
  if (isLast) lease.endsAt = Math.min(lease.endsAt, at);
  return isLast;
}
