/** The default locker options of scenarios, scaled to a TTL of one second. */
import { withDefaults } from "../../../src/for-lab.ts";
import type { LockerPlan, Scenario } from "./scenario.ts";

export interface PlannedOptions extends Required<Omit<LockerPlan, "nodeTimeoutMs" | "addressMoveMs">> {
  readonly addressMoveMs: number | undefined;
  readonly nodeTimeoutMs: number | undefined;
}

export function lockerOptionsOf({ locker: plan = {} }: Pick<Scenario, "locker">): PlannedOptions {
  const { mode = "quorum", ttlMs = 1_000, maxTtlMs = ttlMs, clockWindowMs = 50, nodeTimeoutMs } = plan;
  const { quarantineTtlMs = maxTtlMs, restartGuard = "strict", addressMoveMs } = plan;
  return {
    mode,
    ttlMs,
    maxTtlMs,
    quarantineTtlMs,
    clockWindowMs,
    nodeTimeoutMs,
    restartGuard,
    addressMoveMs,
  };
}

/** A program keeps its own settings, so the referee assumes those of the library. */
export function withLibraryDefaults(plan: LockerPlan): LockerPlan {
  const { mode = "quorum" } = plan;
  const { waitMs: _, ...applied } = withDefaults({ ...plan, mode, nodes: [ANY_NODE] });
  return { ...plan, mode, ...applied };
}

/** Stands in for the servers while options are checked. It is never dialled. */
export const ANY_NODE = "redis://127.0.0.1:1";

/** The minimum quarantine after data loss, allowing for a clock that is off by the window. */
export function silentMs({ quarantineTtlMs, clockWindowMs }: PlannedOptions): number {
  return quarantineTtlMs - clockWindowMs;
}
