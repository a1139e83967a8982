/** Splits a history by object and checks each for linearizability. */
import { deriveLeases } from "./leases.mjs";
import { lockOperations, semaphoreOperations, storeOperations, FREE } from "./locks.mjs";
import { quarantineOperations, stolenLock, invalidExtension, invalidGrant } from "./nodes.mjs";
import { brokenProgress } from "./probes.mjs";
import { idleLocks, failedRecoveries } from "./progress.mjs";
import { Refusal, findViolation } from "./search.mjs";

/** @typedef {import("./leases.mjs").Fact} Fact */
/** @typedef {import("./leases.mjs").Lease} Lease */
/** @typedef {{ at: number, refusal: Refusal }} Finding */

/**
 * @typedef {object} Verdict
 * @property {number} leases
 * @property {number} operations How many operations had to fit into an order.
 * @property {Finding[]} findings The broken promises, at most one for each object.
 */

/**
 * @param {readonly Fact[]} facts in the order of time
 * @returns {Verdict}
 */
export function judgeHistory(facts) {
  const leases = deriveLeases(facts);
  const promises = facts.find(({ type }) => type === "promised")?.["promises"];
  const isPromised = (/** @type {string} */ promise) => promises === undefined || promises.includes(promise);
  const objects = [
    ...checkLocks(facts, leases, isPromised),
    ...checkSemaphores(leases),
    ...checkStores(facts),
    ...checkQuarantines(facts),
  ];
  const findings = [
    ...objects.flatMap(({ why }) => why ?? []),
    ...checkVotes(facts, leases),
    ...failedRecoveries(facts),
    ...idleLocks(facts, leases),
    ...brokenProgress(facts),
  ];
  return {
    leases: leases.length,
    operations: objects.reduce((sum, { operations }) => sum + operations, 0),
    findings: findings.filter(({ refusal }) => isPromised(refusal.promise)).sort((a, b) => a.at - b.at),
  };
}

/**
 * @template State
 * @param {import("./search.mjs").Operation<State>[]} operations
 * @param {State} start
 */
function checkOrder(operations, start) {
  return { operations: operations.length, why: findViolation(operations, start) };
}

/**
 * @param {readonly Fact[]} facts
 * @param {readonly Lease[]} leases
 * @param {import("./locks.mjs").Promised} isPromised
 */
function checkLocks(facts, leases, isPromised) {
  const keys = [...new Set(leases.flatMap((lease) => lease.keys))];
  return keys.map((key) => checkOrder(lockOperations(key, leases, facts, isPromised), FREE));
}

/** @param {readonly Lease[]} leases */
function checkSemaphores(leases) {
  const pools = groupBy(leases, ({ semaphore }) => semaphore?.key);
  return pools.map((own) => checkOrder(semaphoreOperations(own), []));
}

/** @param {readonly Fact[]} facts */
function checkStores(facts) {
  const keys = groupBy(facts, ({ type, key }) => (type === "write" ? key : undefined));
  return keys.map((writes) => checkOrder(storeOperations(writes), 0));
}

/** @param {readonly Fact[]} facts */
function checkQuarantines(facts) {
  const nodes = groupBy(facts, ({ type, node }) =>
    ["vote", "memory-lost"].includes(type) ? node : undefined,
  );
  return nodes.map((own) => checkOrder(quarantineOperations(own), 0));
}

/**
 * Checks that need no search.
 *
 * @param {readonly Fact[]} facts
 * @param {readonly Lease[]} leases
 * @returns {Finding[]}
 */
function checkVotes(facts, leases) {
  const byOp = new Map(leases.map((lease) => [lease.op, lease]));
  const cast = groupBy(facts, ({ type, holder }) => (type === "vote" ? holder : undefined));
  const byHolder = new Map(cast.map((own) => [own[0]?.["holder"], own]));
  /** @type {Map<string, number>} */
  const quorums = new Map();
  return facts.flatMap((fact) => {
    const { type, op, at, open, quorum } = fact;
    const lease = byOp.get(op);
    const own = byHolder.get(lease?.holder) ?? [];
    if (type === "vote") return stolenLock(fact) ?? [];
    if (type === "open-nodes" && open >= quorum)
      return [{ at, refusal: new Refusal("S5", `${open} nodes would have given the lock of ${op} away`) }];
    if (type === "left-behind")
      return [
        { at, refusal: new Refusal("S9", `${fact["node"]} kept ${fact["key"]} for ${fact["holder"]}`) },
      ];
    if (lease === undefined) return [];
    if (type === "acquired") {
      quorums.set(op, quorum);
      return invalidGrant(fact, lease, own) ?? [];
    }
    return type === "extended" ? (invalidExtension(fact, lease, quorums.get(op) ?? Infinity, own) ?? []) : [];
  });
}

/**
 * @template Item
 * @param {readonly Item[]} items
 * @param {(item: Item) => string | undefined} nameOf items without a name are in no group
 * @returns {Item[][]}
 */
function groupBy(items, nameOf) {
  const byName = Map.groupBy(items, nameOf);
  byName.delete(undefined);
  return [...byName.values()];
}
