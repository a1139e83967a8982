/** The findings of `doctor` on the Sentinels of one primary. Pure. */
import { extendsInQuarantine } from "../../fleet/guard/admission-rules.ts";
import { outlasts, SENTINEL_OUTAGE_MS, ttlThatOutlasts } from "../../lease/outlasting.ts";
import { quorumOf } from "../../node/majority.ts";
import type { Settings } from "../../options/settings.ts";
import { handOverMs } from "../../redis/mandate/mandate.ts";
import { isSamePrimary, type Primary } from "../../redis/mandate/sentinel.ts";
import { remedyFor } from "../../redis/remedies.ts";
import { resetAdvice, type SentinelReport, type SentinelState } from "../../redis/sentinel/report.ts";
import type { Check } from "./finding.ts";

/** `stopsLocks`: whether the node does not vote, and would need more of the Sentinels than it gets. */
export function checkSentinels(report: SentinelReport, stopsLocks: boolean): Check[] {
  return [
    checkMajority(report, stopsLocks),
    ...report.sentinels.map((each) => checkSentinel(each, report)),
    ...checkGone(report),
  ];
}

function checkMajority(report: SentinelReport, stopsLocks: boolean): Check {
  const { primary, confirming, setSize, sentinels, fault } = report;
  // Two addresses may lead to one Sentinel.
  const reached = new Set(sentinels.flatMap((each) => (each.primary ? [each.id ?? each.address] : []))).size;
  const naming =
    primary === undefined
      ? ""
      : `; ${nameOf(primary)} is confirmed by ${confirming}, ${quorumOf(setSize)} needed`;
  const detail = `${reached} of ${Math.max(setSize, reached)} Sentinels reached${naming}`;
  if (fault === undefined) return { check: "sentinels", verdict: "good", detail };
  return stopsLocks
    ? { check: "sentinels", verdict: "bad", detail, advice: `this node cannot vote: ${fault}` }
    : { check: "sentinels", verdict: "warning", detail, advice: `clients may miss a failover: ${fault}` };
}

function checkSentinel(
  { address, isListed, primary, fault, cause }: SentinelState,
  report: SentinelReport,
): Check {
  const check = "sentinel";
  const name = isListed ? address : `${address} (announced by another Sentinel)`;
  const naming = primary === undefined ? "" : ` names ${nameOf(primary)} at epoch ${primary.epoch}`;
  if (fault !== undefined || primary === undefined) {
    const detail = `${name}${naming}: ${fault ?? "no answer"}`;
    const advice =
      remedyFor(cause) ??
      `${address} does not count for the majority: check that it runs, monitors ${report.primaryName}, and can be reached from this host`;
    return { check, verdict: "warning", detail, advice };
  }
  if (isSamePrimary(primary, report.primary)) return { check, verdict: "good", detail: name + naming };
  return {
    check,
    verdict: "warning",
    detail: `${name}${naming}, which is not the primary that clients follow`,
    advice: `${address} may have missed a failover: if it does not catch up within seconds, check that it reaches the other Sentinels and the primary`,
  };
}

/** Without a majority, the report's fault has this advice already. */
function checkGone({ gone, primaryName, fault }: SentinelReport): Check[] {
  if (gone.length === 0 || fault !== undefined) return [];
  const detail = `still counted, but unreachable: ${gone.join(", ")}`;
  return [{ check: "sentinels", verdict: "warning", detail, advice: resetAdvice(primaryName, gone) }];
}

const ENDS_ANYWAY: Check = {
  check: "ttl",
  verdict: "warning",
  detail: "with staleAfterMs, no ttl carries a lease through a failover",
  advice: "if running work must survive one, remove staleAfterMs",
};

/** E4: whether a lease that is extended automatically lasts until the new primary extends it. Empty if no Sentinel tells its timing. */
export function checkTtl({ downAfterMs }: SentinelReport, settings: Settings): Check[] {
  if (downAfterMs === undefined) return [];
  const { ttlMs, restartGuard } = settings;
  if (restartGuard !== "trust" && !extendsInQuarantine(1, settings, true)) return [ENDS_ANYWAY];
  const handOver = { handOverMs: restartGuard === "trust" ? 0 : handOverMs("sentinel", settings) };
  const planned = { ...handOver, outageMs: SENTINEL_OUTAGE_MS.planned };
  const crash = { ...handOver, outageMs: downAfterMs + SENTINEL_OUTAGE_MS.crash };
  const [check, subject] = ["ttl", `ttlMs ${ttlMs} carries a lease through`];
  const aCrash = `a crash (down-after-milliseconds ${downAfterMs})`;
  if (outlasts(ttlMs, crash, settings))
    return [
      {
        check,
        verdict: "good",
        detail: `${subject} a planned failover and ${aCrash}, if the replica has its lock`,
      },
    ];
  const isPlannedCovered = outlasts(ttlMs, planned, settings);
  const detail = isPlannedCovered
    ? `${subject} a planned failover, but may not through ${aCrash}`
    : `ttlMs ${ttlMs} may not carry a lease through a planned failover, or through ${aCrash}`;
  const forPlanned = isPlannedCovered
    ? ""
    : `${ttlThatOutlasts(planned, settings)} for a planned failover, and `;
  const price =
    restartGuard === "trust" ? "a crashed holder's lock" : "a crashed holder's lock, and the quarantine,";
  const advice = `if running work must survive, give ttlMs ${forPlanned}${ttlThatOutlasts(crash, settings)} for a crash; ${price} will then last longer too`;
  return [{ check, verdict: "warning", detail, advice }];
}

function nameOf({ host, port }: Primary): string {
  return `${host}:${port}`;
}
