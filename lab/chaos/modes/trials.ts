/** The trials of `chaos --modes`: all locks meet one fault at the same time, each on servers of its own, so they share the machine's noise. */
import type { Script, Site, Trial } from "../compare/site.ts";
import { trialOf } from "../compare/trial.ts";
import { watchSaturation } from "../machine/stalls.ts";
import { costOf, measurementsOf, type Pace, processesFor } from "../operations/load.ts";
import { contestantFor } from "../operations/trials.ts";
import { quantile } from "../report/columns.ts";
import { until } from "../run/conduct.ts";
import { CALM, HICCUP_LIMIT_MS, type ModeFault } from "./faults.ts";
import type { ComparedLock, ModesPlan } from "./plan.ts";

/** How long the load goes on after a fault, or after the TTL that began with it. */
const AFTER_MS = 2_000;
/** Beyond a call's wait and a quarantine, for the fault itself. */
const PATIENCE_MS = 20_000;
/** How long a trial waits for the others to start, one of which may have failed. */
const START_MS = 30_000;
/** What a fault takes besides its load, on average: processes start, and the last calls wait for a quarantine. */
const OVERHEAD_MS = 9_000;

export function trialName(fault: Pick<ModeFault, "name">, lock: Pick<ComparedLock, "label">): string {
  return `${fault.name}/${lock.label}`;
}

export function trialsOf(fault: ModeFault, plan: ModesPlan, seed: string): Trial[] {
  const pace = paceOf(fault, plan);
  const ready = new Set<ComparedLock>();
  return plan.locks.map((lock) => {
    const { label, library, servers, restartGuard } = lock;
    const course = servers === 1 ? (fault.onOneServer ?? fault) : fault;
    const script: Script = {
      name: fault.name,
      title: fault.title,
      start: course.start,
      ...(course.failover === undefined ? { aof: true } : { failover: course.failover }),
      clients: processesFor(pace),
      ttlMs: plan.times.ttlMs,
      isTimed: true,
      isUnwatched: true,
      async play(site: Site) {
        // Starting processes would stall the calls of a trial that is already measuring.
        ready.add(lock);
        await until(site.world, START_MS, () => ready.size === plan.locks.length);
        const wasSaturated = watchSaturation();
        const cost = await costOf(course, site, pace);
        site.wasSaturated = fault.name === CALM && wasSaturated();
        const [p50, p99] = [0.5, 0.99].map((share) => quantile(cost.latenciesMs, share));
        return { ...measurementsOf(cost), "acquire p50 ms": p50, "acquire p99 ms": p99 };
      },
    };
    const settings = { locker: { ...plan.given, restartGuard }, hiccupMs: HICCUP_LIMIT_MS };
    const trial = trialOf(script, contestantFor(label, library, servers, settings), seed);
    return {
      ...trial,
      name: trialName(fault, lock),
      locker: { ...trial.locker, mode: servers === 1 ? "single" : "quorum" },
      expect: restartGuard === "strict" ? {} : { breaks: "its servers reply and keep their data" },
    };
  });
}

/** A new key for each turn: on a shared one, the longest wait would depend on whether the fault happened to meet a holder. */
function paceOf({ lastsMs, endangersLease }: ModeFault, { times }: ModesPlan): Pace {
  return {
    beforeMs: 1_000,
    afterMs: AFTER_MS + (endangersLease ? Math.max(0, times.ttlMs - lastsMs) : 0),
    workMs: 0,
    restMs: 25,
    // redis-semaphore makes no attempt if its wait is already over.
    waitMs: Math.max(times.waitMs, 10),
    patienceMs: times.waitMs + times.quarantineTtlMs + PATIENCE_MS,
    isContended: false,
  };
}

export function lengthOfPlan(plan: ModesPlan): number {
  return plan.faults.reduce((ms, fault) => {
    const { quarantineTtlMs, ttlMs } = plan.times;
    const longerQuarantineMs = fault.endangersLease ? Math.max(0, quarantineTtlMs - ttlMs) : 0;
    return ms + OVERHEAD_MS + fault.lastsMs + paceOf(fault, plan).afterMs + longerQuarantineMs;
  }, 0);
}
