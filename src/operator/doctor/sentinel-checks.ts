/** The findings of `doctor` on the Sentinels of one primary. Pure. */
import type { Settings } from "../../options/settings.ts";
import { remedyFor } from "../../redis/remedies.ts";
import { resetAdvice, type SentinelReport, type SentinelState } from "../../redis/sentinel/report.ts";
import { isSamePrimary, type Primary } from "../../redis/sentinel/witnesses.ts";
import { handOverMs, quorumOf } from "../../rules.ts";
import type { Check } from "./finding.ts";
import { outlasts, SENTINEL_OUTAGE_MS, ttlThatOutlasts } from "./outlasting.ts";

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

/** Whether a lease that is extended automatically lasts until the new primary extends it (M3). Empty if no Sentinel tells its timing. */
export function checkTtl({ downAfterMs }: SentinelReport, settings: Settings): Check[] {
  if (downAfterMs === undefined) return [];
  const { ttlMs, horizonMs, isGuarded } = settings;
  const handOver = { handOverMs: isGuarded ? handOverMs(0, settings) : 0 };
  const planned = { ...handOver, outageMs: SENTINEL_OUTAGE_MS.planned };
  const crash = { ...handOver, outageMs: downAfterMs + SENTINEL_OUTAGE_MS.crash };
  const [option, reliedMs] =
    isGuarded && horizonMs < ttlMs ? ["quarantineTtlMs", horizonMs] : ["ttlMs", ttlMs];
  const [check, subject] = ["ttl", `${option} ${reliedMs}`];
  const aCrash = `a crash (down-after-milliseconds ${downAfterMs})`;
  if (outlasts(reliedMs, crash, settings))
    return [
      {
        check,
        verdict: "good",
        detail: `${subject} carries a lease through a planned failover and ${aCrash}`,
      },
    ];
  const isPlannedCovered = outlasts(reliedMs, planned, settings);
  const detail = isPlannedCovered
    ? `${subject} carries a lease through a planned failover, but may not through ${aCrash}`
    : `${subject} may not carry a lease through a planned failover, or through ${aCrash}`;
  const forPlanned = isPlannedCovered
    ? ""
    : `${ttlThatOutlasts(planned, settings)} for a planned failover, and `;
  const [options, price] = isGuarded
    ? ["both ttlMs and quarantineTtlMs at least", "a crashed holder's lock, and the quarantine,"]
    : ["ttlMs", "a crashed holder's lock"];
  const advice = `if running work must survive, give ${options} ${forPlanned}${ttlThatOutlasts(crash, settings)} for a crash; ${price} will then last longer too`;
  return [{ check, verdict: "warning", detail, advice }];
}

function nameOf({ host, port }: Primary): string {
  return `${host}:${port}`;
}
