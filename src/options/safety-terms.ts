/**
 * The defaults of the options that safety depends on. settings.ts only rejects values; it never changes one.
 * Kernel: one holder and rising fences depend on this file.
 */
import { halvedTtlMs, storedTtlMs, TTL_MS_MAX } from "../clock/validity.ts";
import { DRIFT_FACTOR, type Terms } from "../rules.ts";
import type { QuorumOptions } from "./options.ts";

export const DAY_MS = 86_400_000;
/** The default of `ttlMs`, and of the horizon. */
export const TTL_MS = 10_000;

export interface SafetyValues extends Omit<Terms, "servers"> {
  readonly ttlMs: number;
  readonly maxTtlMs: number;
  readonly nodeTimeoutMs: number;
  /** `first-use` is `strict` here: it only adds a call of `init`. */
  readonly restartGuard: "strict" | "trust";
  readonly quarantineTtlMs: number;
}

export function safetyValuesOf(mode: string, given: Partial<QuorumOptions>): SafetyValues {
  const {
    clockWindowMs = mode === "quorum" ? 100 : 0,
    driftFactor = mode === "memory" ? 0.01 : DRIFT_FACTOR,
  } = given;
  // Only a window above 1.6 s needs a longer horizon.
  const {
    quarantineTtlMs = Math.max(TTL_MS, halvedTtlMs({ clockWindowMs, driftFactor })),
    maxTtlMs = TTL_MS_MAX,
  } = given;
  const ttlMs = storedTtlMs(given.ttlMs ?? TTL_MS, { clockWindowMs, driftFactor });
  // Memory loses its locks only together with their holders.
  const isGuarded = given.restartGuard !== "trust" && mode !== "memory";
  return {
    ttlMs,
    maxTtlMs,
    nodeTimeoutMs: given.nodeTimeoutMs ?? Math.min(ttlMs / 20, quarantineTtlMs / 20, 250),
    driftFactor,
    clockWindowMs,
    isGuarded,
    restartGuard: isGuarded ? "strict" : "trust",
    quarantineTtlMs,
    horizonMs: quarantineTtlMs,
    hasForeignClients: given.redlockClients === true,
  };
}
