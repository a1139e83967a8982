/** Checks liveness in one sweep over the history. */
import { Refusal } from "./search.mjs";

/** @typedef {import("./leases.mjs").Fact} Fact */
/** @typedef {import("./leases.mjs").Lease} Lease */
/** @typedef {{ at: number, refusal: Refusal }} Finding */

/**
 * After everything was repaired, every client gets the lock (L1).
 *
 * @param {readonly Fact[]} facts
 * @returns {Finding[]}
 */
export function failedRecoveries(facts) {
  const got = new Set(facts.flatMap(({ type, op }) => (type === "acquired" ? [op] : [])));
  return facts
    .filter(({ type, mustSucceed, op }) => type === "acquiring" && mustSucceed && !got.has(op))
    .map(({ at, op, keys }) => ({ at, refusal: new Refusal("L1", `${op} never got ${keys.join(", ")}`) }));
}

/** @typedef {{ at: number, what: string, by: 1 | -1 }} Change the start (1) or end (-1) of an interval; intervals of one name may overlap */

/**
 * A free key that a client wants is taken soon while a majority of nodes can vote (L2), also after a node came back (L4). Only a history with a
 * fact `pace` has what this needs.
 *
 * @param {readonly Fact[]} facts
 * @param {readonly Lease[]} leases
 * @returns {Finding[]}
 */
export function idleLocks(facts, leases) {
  const pace = facts.find(({ type }) => type === "pace");
  if (pace === undefined) return [];
  const nodes = outages(facts, pace);
  const keys = new Set(facts.flatMap((fact) => (fact.type === "acquiring" ? fact.keys : [])));
  return [...keys].flatMap((key) => {
    const changes = [...nodes, ...pendingCalls(facts, key), ...lockedPeriods(facts, leases, key, pace)];
    return idlePeriods(changes, pace).map(({ at, isReturn }) => {
      const [promise, when] = isReturn ? ["L4", " after a node came back"] : ["L2", ""];
      return {
        at,
        refusal: new Refusal(
          promise,
          `${key} was free and wanted for more than ${pace["promptMs"]} ms${when}`,
        ),
      };
    });
  });
}

const [WANTED, TAKEN] = ["wanted", "taken"];

/**
 * The moments from which the key was wanted and free for too long, while a majority could vote.
 *
 * @param {readonly Change[]} changes
 * @param {Fact} pace
 */
function idlePeriods(changes, { at: start, nodes, quorum, promptMs }) {
  /** @type {Map<string, number>} */
  const active = new Map();
  const isActive = (/** @type {string} */ what) => (active.get(what) ?? 0) > 0;
  const canVote = () => nodes.filter((/** @type {string} */ node) => !isActive(node)).length >= quorum;
  const queue = [...changes, { at: start, what: "the beginning", by: 1 }].sort((a, b) => a.at - b.at);
  /** @type {{ at: number, isReturn: boolean }[]} */
  const found = [];
  /** @type {{ at: number, isReturn: boolean } | undefined} */
  let since;
  for (let index = 0; index < queue.length;) {
    const at = queue[index]?.at ?? 0;
    const couldVote = canVote();
    for (; queue[index]?.at === at; index++) {
      const { what = "", by = 0 } = queue[index] ?? {};
      active.set(what, (active.get(what) ?? 0) + by);
    }
    if (at < start || !canVote() || !isActive(WANTED) || isActive(TAKEN)) since = undefined;
    else since ??= { at, isReturn: !couldVote && at > start };
    const next = queue[index]?.at ?? Infinity;
    if (since !== undefined && next - since.at > promptMs && found.at(-1) !== since) found.push(since);
  }
  return found;
}

/**
 * The intervals in which a node could not vote: during a fault or a quarantine, and for `returnMs` afterwards.
 *
 * @param {readonly Fact[]} facts
 * @param {Fact} pace
 * @returns {Change[]}
 */
function outages(facts, { returnMs }) {
  const active = new Set();
  return facts.flatMap(({ at, type, node, silentUntil, target, condition, isOn }) => {
    if (type === "memory-lost") return interval(node, at, silentUntil + returnMs);
    const name = `${target} ${condition}`;
    if (type !== "condition" || active.has(name) === isOn) return [];
    if (isOn) active.add(name);
    else active.delete(name);
    return [{ at: isOn ? at : at + returnMs, what: target, by: isOn ? 1 : -1 }];
  });
}

/**
 * The intervals in which a client waited for this key alone: from the call to its result, or to a crash of the client.
 *
 * @param {readonly Fact[]} facts
 * @param {string} key
 * @returns {Change[]}
 */
function pendingCalls(facts, key) {
  const calls = facts.filter(
    ({ type, keys }) => type === "acquiring" && keys.length === 1 && keys[0] === key,
  );
  return calls.flatMap((call) =>
    interval(WANTED, call.at, facts.find((fact) => endsCall(fact, call))?.at ?? Infinity),
  );
}

/**
 * @param {Fact} fact
 * @param {Fact} call
 */
function endsCall({ at, type, op, client }, call) {
  if (type === "crashed") return client === call["client"] && at >= call.at;
  return (type === "acquired" || type === "not-acquired") && op === call["op"];
}

/**
 * The intervals in which the nodes may have had a lock on the key: until its confirmed release, or until it expired.
 *
 * @param {readonly Fact[]} facts
 * @param {readonly Lease[]} leases
 * @param {string} key
 * @param {Fact} pace
 * @returns {Change[]}
 */
function lockedPeriods(facts, leases, key, { lockMs }) {
  const crashes = facts.filter(({ type }) => type === "crashed");
  return [
    ...crashes.flatMap(({ at }) => interval(TAKEN, at, at + lockMs)),
    ...leases
      .filter(({ keys }) => keys.includes(key))
      .flatMap(({ op, acquiredAt }) => {
        const own = facts.filter((fact) => fact["op"] === op);
        const release = own.find(({ type, outcome }) => type === "released" && outcome === "released");
        const ends = own.flatMap(({ until }) => (until === undefined ? [] : [until]));
        return interval(TAKEN, acquiredAt, release?.at ?? Math.max(...ends) + lockMs);
      }),
  ];
}

/**
 * @param {string} what
 * @param {number} from
 * @param {number} to
 * @returns {Change[]}
 */
function interval(what, from, to) {
  if (to <= from) return [];
  return [
    { at: from, what, by: 1 },
    { at: to, what, by: -1 },
  ];
}
