/** The default locker options of scenarios, scaled to a TTL of one second. */
import { DRIFT_FACTOR, quarantineMs, type ValidityRules } from "../../clock/validity.ts";
import type { LockerPlan } from "./scenario.ts";

export interface PlannedOptions extends Required<Omit<LockerPlan, "nodeTimeoutMs">> {
  readonly nodeTimeoutMs: number | undefined;
  readonly rules: ValidityRules;
}

export function lockerOptionsOf(plan: LockerPlan = {}): PlannedOptions {
  const { mode = "quorum", ttlMs = 1_000, maxTtlMs = ttlMs, clockWindowMs = 50, nodeTimeoutMs } = plan;
  const rules = { driftFactor: DRIFT_FACTOR, clockWindowMs };
  const restartGuard = plan.restartGuard ?? "strict";
  return { mode, ttlMs, maxTtlMs, clockWindowMs, nodeTimeoutMs, restartGuard, rules };
}

/** The minimum quarantine after data loss, allowing for a clock that is off by the window. */
export function silentMs({ maxTtlMs, clockWindowMs, rules }: PlannedOptions): number {
  return quarantineMs(maxTtlMs, rules) - clockWindowMs;
}
