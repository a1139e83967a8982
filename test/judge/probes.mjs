/** Checks the calls for free keys, and what their lockers said, against the times in which the servers were steady. */
import { Refusal } from "./search.mjs";

/** @typedef {import("./leases.mjs").Fact} Fact */
/** @typedef {{ at: number, refusal: Refusal }} Finding */

/**
 * @param {readonly Fact[]} facts
 * @returns {Finding[]}
 */
export function brokenProgress(facts) {
  const ordered = facts.toSorted((a, b) => a.at - b.at);
  const changes = ordered.filter(
    ({ type, isHarmless }) => type === "steady" || (type === "fault" && !isHarmless),
  );
  /** The `steady` fact that holds all through these times, if any. */
  const steadyIn = (/** @type {number} */ from, to = from) => {
    const last = changes.findLast(({ at }) => at <= to);
    return last?.type === "steady" && last.at <= from ? last : undefined;
  };
  const probes = ordered.filter(({ type }) => type === "probed");
  const survivors = new Set(facts.flatMap(({ type, op }) => (type === "must-survive" ? [op] : [])));
  return ordered.flatMap((fact) => {
    const { at, type, client, op } = fact;
    const steady = steadyIn(fact["startedAt"] ?? at, at);
    const broken = {
      L5:
        (type === "probed" && isMissed(fact, steadyIn(at))) ||
        (type === "acquiring" && hangs(fact, ordered, changes.at(-1))),
      L6: type === "probed" && isBehindOthers(fact, probes, steady),
      L7: type === "lost" && survivors.has(op),
      R1: type === "told" && isFalse(fact, ordered, steadyIn),
      R2:
        (type === "probed" && isSettled(steady, fact["startedAt"]) && contradictsLocker(fact, steady)) ||
        (type === "alarmed" && isFalseAlarm(fact, probes, steady)),
    };
    return Object.entries(broken).flatMap(([promise, isBroken]) =>
      isBroken ? [{ at, refusal: new Refusal(promise, `by the fact "${type}" of ${client}`) }] : [],
    );
  });
}

/**
 * @param {Fact | undefined} steady
 * @param {number} at
 * @returns {steady is Fact}
 */
function isSettled(steady, at) {
  return steady !== undefined && at >= steady.at + steady["settleMs"];
}

/**
 * @param {Fact} probe
 * @param {Fact | undefined} steady
 */
function isMissed({ at, startedAt, isGranted, mustSucceed }, steady) {
  if (mustSucceed && !isGranted) return true;
  if (!steady?.["isFit"]) return false;
  const isOverdue = at > steady.at + steady["returnMs"];
  if (isGranted) return isOverdue && at - startedAt > steady["settleMs"];
  // A call that doesn't wait for holders still waits for a quarantine.
  return isOverdue || isSettled(steady, startedAt);
}

/**
 * @param {Fact} call
 * @param {readonly Fact[]} facts
 * @param {Fact | undefined} last the last change of the servers
 */
function hangs({ at, op, client, waitMs }, facts, last) {
  if (waitMs === undefined || !last?.["isFit"]) return false;
  const due = Math.max(last.at + last["returnMs"], at + 1.1 * waitMs + last["settleMs"]);
  return !facts.some((fact) =>
    fact.type === "crashed"
      ? fact["client"] === client && fact.at >= at
      : fact.type.endsWith("acquired") && fact["op"] === op && fact.at <= due,
  );
}

/**
 * @param {Fact} probe
 * @param {readonly Fact[]} probes
 * @param {Fact | undefined} steady
 */
function isBehindOthers({ at, age, round, startedAt, isGranted, mustSucceed }, probes, steady) {
  const first = probes.find((other) => round !== undefined && other["round"] === round && other["isGranted"]);
  if (first === undefined) return false;
  if (!isGranted && mustSucceed && first["mustSucceed"]) return true;
  if (!isSettled(steady, startedAt) || !steady["isFit"]) return false;
  // Only a process that knew the previous server may know of a failover, and so of a longer quarantine.
  const mayKnowMore = steady["hidesFailovers"] && first["age"] === "new" && age !== "new";
  const isExcused = mayKnowMore && at < steady.at + steady["returnMs"];
  return !isGranted || (at - first.at > steady["settleMs"] && !isExcused);
}

/**
 * @param {Fact} told
 * @param {readonly Fact[]} facts
 * @param {(from: number, to: number) => Fact | undefined} steadyIn
 */
function isFalse({ at, since = at, client, message }, facts, steadyIn) {
  const ends = [...message.matchAll(/(?:in quarantine for|may vote in) (\d+) ms/g)].map(
    ([, ms]) => at + Number(ms),
  );
  for (const fact of facts) {
    if (fact.type === "repaired" && fact.at >= since - 2_000) return false;
    if (fact.type !== "probed" || fact["client"] !== client || fact["startedAt"] < at) continue;
    if (fact["isGranted"] && message.includes("waiting will not help")) return true;
    const steady = steadyIn(at, fact.at);
    const isJudged = ends.length > 0 && isSettled(steady, at) && steady["isFit"];
    if (
      isJudged &&
      fact.at > Math.max(...ends) + 1_000 &&
      (!fact["isGranted"] || fact["startedAt"] < Math.max(...ends))
    )
      return true;
    if (fact["isGranted"]) return isJudged && fact.at < Math.min(...ends) - 150;
  }
  return false;
}

/**
 * Until locks must be back, a quarantine may end between a locker's word and its call.
 *
 * @param {Fact} probe
 * @param {Fact} steady
 */
function contradictsLocker({ startedAt, isGranted, before = {}, after = {} }, steady) {
  const mayEnd = steady["isFit"] && startedAt < steady.at + steady["returnMs"];
  const [earlier, later] = [Object.values(before), Object.values(after)];
  if (isGranted) return later.includes(false) || (!mayEnd && earlier.includes(false));
  return earlier.includes(true) || (!mayEnd && later.includes(true));
}

/**
 * @param {Fact} alarm
 * @param {readonly Fact[]} probes
 * @param {Fact | undefined} steady
 */
function isFalseAlarm({ at, client }, probes, steady) {
  if (!steady?.["isFit"] || at < steady.at + steady["returnMs"]) return false;
  const own = probes.filter((probe) => probe["client"] === client && probe["isGranted"]);
  const isWaking = (/** @type {Fact} */ probe) =>
    probe["age"] === "idle" && at <= probe["startedAt"] + steady["settleMs"];
  return own.some((probe) => probe["startedAt"] >= steady.at && probe.at < at && !isWaking(probe));
}
