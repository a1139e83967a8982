/** The default locker options of scenarios, scaled to a TTL of one second. */
import { HAS_TABLE, withDefaults } from "../../../src/for-lab.ts";
import { quarantineMs } from "../../sim/promised.ts";
import type { LockerPlan, Scenario } from "./scenario.ts";

export interface PlannedOptions extends Required<Omit<LockerPlan, "nodeTimeoutMs" | "addressMoveMs">> {
  readonly addressMoveMs: number | undefined;
  readonly nodeTimeoutMs: number | undefined;
}

export function lockerOptionsOf({ locker: plan = {} }: Pick<Scenario, "locker">): PlannedOptions {
  const { mode = "quorum", ttlMs = 1_000, maxTtlMs = ttlMs, clockWindowMs = 50, nodeTimeoutMs } = plan;
  const restartGuard = plan.restartGuard ?? "strict";
  const { addressMoveMs } = plan;
  return { mode, ttlMs, maxTtlMs, clockWindowMs, nodeTimeoutMs, restartGuard, addressMoveMs };
}

/** Scenarios count on a quarantine of their `maxTtlMs`. The core with a table must be told that. */
export function quarantineFor({ maxTtlMs }: PlannedOptions): { readonly quarantineTtlMs?: number } {
  return HAS_TABLE ? { quarantineTtlMs: maxTtlMs } : {};
}

/** A program keeps its own settings, so the referee assumes those of the library. */
export function withLibraryDefaults(plan: LockerPlan): LockerPlan {
  const { mode = "quorum" } = plan;
  const { ttlMs, maxTtlMs, clockWindowMs, restartGuard } = withDefaults({ ...plan, mode, nodes: [ANY_NODE] });
  return { ...plan, mode, ttlMs, maxTtlMs, clockWindowMs, restartGuard };
}

/** Stands in for the servers while options are checked. It is never dialled. */
export const ANY_NODE = "redis://127.0.0.1:1";

/** The minimum quarantine after data loss, allowing for a clock that is off by the window. */
export function silentMs({ maxTtlMs, clockWindowMs }: PlannedOptions): number {
  return quarantineMs(maxTtlMs, clockWindowMs) - clockWindowMs;
}
