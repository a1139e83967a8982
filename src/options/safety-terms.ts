/** The options that S1 to S3 depend on, with their defaults. settings.ts only rejects values; it never changes one. */
import { DRIFT_FACTOR, QUARANTINE_TTL_MS_MAX } from "../clock/validity.ts";
import type { GuardTerms } from "../fleet/admission-rules.ts";
import type { KeptTerms } from "../node/stored-keys.ts";

export type SafetyTerms = GuardTerms & KeptTerms & Readonly<{ waitReplicas: number } & Flags>;
type Flags = { infoInScripts: boolean; reentrant: boolean };
export type SafetyOptions = Partial<SafetyTerms & { mode: string; redlockClients: boolean }>;

export const DAY_MS = 86_400_000;
/** D1. Lengthens every quarantine; the masters are polled four times per mandate. */
const MANDATE_MS = 2_000;

export function safetyTermsOf(given: SafetyOptions, maxTtlMs: number): SafetyTerms {
  const { mode } = given;
  const restartGuard = given.restartGuard ?? (mode === "quorum" ? "strict" : "trust");
  const fenceTtlMs = given.fenceTtlMs ?? Math.max(DAY_MS, leastFenceTtlMs(maxTtlMs));
  return {
    ...independentTermsOf(given),
    restartGuard,
    maxTtlMs,
    quarantineTtlMs: given.quarantineTtlMs ?? Math.min(maxTtlMs, QUARANTINE_TTL_MS_MAX),
    mandateMs: mode === "cluster" && restartGuard !== "trust" ? MANDATE_MS : 0,
    waitReplicas: given.waitReplicas ?? 0,
    infoInScripts: given.infoInScripts ?? true,
    allowEviction: given.allowEviction ?? false,
    fenceTtlMs,
    lingerMs: given.redlockClients || given.allowEviction ? 0 : fenceTtlMs, // N10
  };
}

function independentTermsOf({ mode, driftFactor, clockWindowMs, staleAfterMs, reentrant }: SafetyOptions) {
  return {
    driftFactor: driftFactor ?? (mode === "memory" ? 0.01 : DRIFT_FACTOR),
    clockWindowMs: clockWindowMs ?? (mode === "quorum" ? 100 : 0),
    staleAfterMs: staleAfterMs ?? 0,
    reentrant: reentrant ?? false,
  };
}

/** A fence must outlive its lock: a release may arrive before its acquire, and an unused key must keep its last fence. */
export function leastFenceTtlMs(maxTtlMs: number): number {
  return 2 * Math.min(maxTtlMs, DAY_MS);
}
