/**
 * The defaults of the options that safety depends on (S1–S3). settings.ts only rejects values; it never changes one.
 * Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file (spec/audit.md).
 */
import { DRIFT_FACTOR, leadMs, QUARANTINE_TTL_MS_MAX, storedTtlMs, TTL_MS_MAX } from "../clock/validity.ts";
import type { RestartGuard, SafetyValues } from "../node/configuration.ts";

export type SafetyOptions = { readonly mode: string; readonly restartGuard?: RestartGuard | undefined } & {
  readonly [Name in Exclude<keyof SafetyValues, "restartGuard">]?: SafetyValues[Name] | undefined;
};

export { TTL_MS_MAX };
export const DAY_MS = 86_400_000;
/** The default of `ttlMs`, and so of the quarantine. */
export const TTL_MS = 10_000;
/**
 * The default time for an address to move to a new primary (P3). Enough for proxies, virtual addresses and DNS records with a TTL of a few
 * seconds; more pauses locks longer after a failover.
 */
const ADDRESS_MOVE_MS = 5_000;

// oxlint-disable-next-line complexity -- One default for each option reads best as one list.
export function safetyValuesOf(given: SafetyOptions): SafetyValues {
  const { mode } = given;
  const clockWindowMs = given.clockWindowMs ?? (mode === "quorum" ? 100 : 0);
  const driftFactor = given.driftFactor ?? (mode === "memory" ? 0.01 : DRIFT_FACTOR);
  const ttlMs = storedTtlMs(given.ttlMs ?? TTL_MS, { clockWindowMs, driftFactor });
  const quarantineTtlMs = given.quarantineTtlMs ?? Math.min(given.maxTtlMs ?? ttlMs, QUARANTINE_TTL_MS_MAX);
  const fenceTtlMs = given.fenceTtlMs ?? Math.max(DAY_MS, leastFenceTtlMs(quarantineTtlMs));
  // Memory loses its locks only together with their holders.
  const restartGuard = given.restartGuard === "trust" || mode === "memory" ? "trust" : "strict";
  return {
    ttlMs,
    maxTtlMs: given.maxTtlMs ?? TTL_MS_MAX,
    horizonMs: restartGuard === "trust" ? Infinity : quarantineTtlMs,
    nodeTimeoutMs: given.nodeTimeoutMs ?? Math.min(ttlMs / 20, quarantineTtlMs / 20, 250),
    driftFactor,
    clockWindowMs,
    leadMs: leadMs(clockWindowMs),
    staleAfterMs: given.staleAfterMs ?? 0,
    reentrant: given.reentrant ?? false,
    restartGuard,
    quarantineTtlMs,
    addressMoveMs: given.addressMoveMs ?? ADDRESS_MOVE_MS,
    isAddressMovable: typeof given.addressMoveMs === "number",
    waitReplicas: given.waitReplicas ?? 0,
    infoInScripts: given.infoInScripts ?? true,
    allowEviction: given.allowEviction ?? false,
    redlockClients: given.redlockClients ?? false,
    fenceTtlMs,
    // Redis must delete a lock at its end if other libraries wait for that, or if the record of that end may be evicted (N10).
    lingerMs: given.redlockClients || given.allowEviction ? 0 : fenceTtlMs,
    serverMode: mode === "cluster" ? "cluster" : "standalone",
  };
}

/** A fence must outlive its lock: a release may arrive before its acquire, and an unused key must keep its last fence. */
export function leastFenceTtlMs(quarantineTtlMs: number): number {
  return 2 * Math.min(quarantineTtlMs, DAY_MS);
}
