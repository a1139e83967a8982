/** Sequential models of a lock, a semaphore and a fenced store. */
import { Refusal } from "./search.mjs";

/** @typedef {import("./leases.mjs").Lease} Lease */
/** @typedef {import("./leases.mjs").Fact} Fact */
/** @typedef {(promise: string) => boolean} Promised whether this promise of spec/algorithm.md applies to the run */

/**
 * @typedef {object} LockState
 * @property {{ op: string, reads: boolean }[]} holders
 * @property {number} written The largest fence of a holder that could write.
 * @property {number} largest The largest fence of all.
 */

/** @type {LockState} */
export const FREE = { holders: [], written: 0, largest: 0 };

/**
 * The grants, downgrades, ends and `isHeld` answers of all leases on one key.
 *
 * @param {string} key
 * @param {readonly Lease[]} leases
 * @param {readonly Fact[]} facts
 * @param {Promised} isPromised
 * @returns {import("./search.mjs").Operation<LockState>[]}
 */
export function lockOperations(key, leases, facts, isPromised) {
  const own = leases.filter(({ keys }) => keys.includes(key));
  const names = new Set(own.map(({ op }) => op));
  const questions = facts.filter(({ type, op, isHeld }) => type === "asked" && isHeld && names.has(op));
  return [
    ...own.map((lease) => ({
      from: lease.askedAt,
      to: lease.acquiredAt,
      on: (/** @type {LockState} */ state) => applyGrant(state, key, lease, isPromised),
    })),
    ...own
      .filter(({ sharesFrom }) => sharesFrom < Infinity)
      .map(({ op, sharesFrom }) => ({
        from: sharesFrom,
        to: sharesFrom,
        on: (/** @type {LockState} */ state) => applyDowngrade(state, op),
      })),
    ...own.map((lease) => ({
      ...endInterval(lease),
      on: (/** @type {LockState} */ state) => applyEnd(state, lease.op),
    })),
    ...questions.map(({ at, op }) => ({
      from: at,
      to: at,
      on: (/** @type {LockState} */ state) => checkIsHeld(state, op, isPromised),
    })),
  ];
}

/**
 * A lease that expired before its client received it was never used, so it may end anywhere between those times. If the client
 * could only report that no validity was left, it may have expired at any time since the call.
 *
 * @param {Lease} lease
 */
function endInterval({ endsAt, askedAt, acquiredAt, cameEmpty }) {
  return { from: cameEmpty && endsAt === acquiredAt ? askedAt : endsAt, to: Math.max(endsAt, acquiredAt) };
}

/**
 * @param {LockState} state
 * @param {string} key
 * @param {Lease} lease
 * @param {Promised} isPromised
 * @returns {LockState | Refusal}
 */
function applyGrant({ holders, written, largest }, key, { op, fence, shared, adopts }, isPromised) {
  const reads = shared.includes(key);
  const conflicting = holders.find((other) => !(reads && other.reads));
  if (conflicting !== undefined && isPromised("S1"))
    return new Refusal("S1", `${op} got ${key} while ${conflicting.op} held it`);
  const before = reads ? written : largest;
  if (adopts === undefined && fence === before && isPromised("S3"))
    return new Refusal("S3", `${op} got ${key} with the fence ${fence}, which another lease had`, true);
  // Where two may hold a lock at once, an adopted lease may be older than another one.
  const mayBeOld = adopts !== undefined && !isPromised("S1");
  if (fence < before && !mayBeOld && isPromised("S2"))
    return new Refusal("S2", `${op} got ${key} with the fence ${fence}, after a lease with ${before}`, true);
  return {
    holders: [...holders, { op, reads }],
    written: reads ? written : Math.max(written, fence),
    largest: Math.max(largest, fence),
  };
}

/**
 * @param {LockState} state
 * @param {string} op
 * @returns {LockState}
 */
function applyDowngrade(state, op) {
  const holders = state.holders.map((each) => (each.op === op ? { op, reads: true } : each));
  return { ...state, holders };
}

/**
 * @param {LockState} state
 * @param {string} op
 * @returns {LockState | Refusal}
 */
function applyEnd(state, op) {
  const holders = state.holders.filter((each) => each.op !== op);
  if (holders.length === state.holders.length) return new Refusal("S1", `${op} ended before it began`);
  return { ...state, holders };
}

/**
 * @param {LockState} state
 * @param {string} op
 * @param {Promised} isPromised
 * @returns {LockState | Refusal}
 */
function checkIsHeld(state, op, isPromised) {
  const isHeld = state.holders.some((each) => each.op === op);
  return isHeld || !isPromised("S11")
    ? state
    : new Refusal("S11", `${op} said that it is held, and was over`);
}

/** @typedef {{ op: string, permits: number }[]} PoolState the holders of permits, each with the `permits` option it used */

/**
 * @param {readonly Lease[]} leases those of one semaphore
 * @returns {import("./search.mjs").Operation<PoolState>[]}
 */
export function semaphoreOperations(leases) {
  return leases.flatMap((lease) => {
    const { op, askedAt, acquiredAt, semaphore } = lease;
    const permits = semaphore?.permits ?? 0;
    return [
      {
        from: askedAt,
        to: acquiredAt,
        on: (/** @type {PoolState} */ pool) => {
          const after = [...pool, { op, permits }];
          const limit = Math.max(...after.map((each) => each.permits));
          if (after.length <= limit) return after;
          return new Refusal("S12", `${op} got a permit of ${semaphore?.key}, and all ${limit} were taken`);
        },
      },
      {
        ...endInterval(lease),
        on: (/** @type {PoolState} */ pool) => {
          const after = pool.filter((each) => each.op !== op);
          return after.length < pool.length ? after : new Refusal("S12", `${op} ended before it began`);
        },
      },
    ];
  });
}

/**
 * A store that keeps the largest fence, and refuses smaller ones.
 *
 * @param {readonly Fact[]} writes those to one key
 * @returns {import("./search.mjs").Operation<number>[]}
 */
export function storeOperations(writes) {
  return writes.map(({ at, op, key, fence, isStored }) => ({
    from: at,
    to: at,
    on: (largest) => {
      if (isStored === fence >= largest) return Math.max(largest, fence);
      const verb = isStored ? "stored" : "refused";
      return new Refusal(
        "S4",
        `${key} ${verb} a write of ${op} with the fence ${fence}, after one with ${largest}`,
      );
    },
  }));
}
