/** Which ttl a node's quarantine waits out (G3). Only messages depend on it. */
import { quarantineMs, unslewed } from "../../clock/validity.ts";
import type { SafetyValues } from "../../node/configuration.ts";
import type { NodeGuard } from "./node-guard.ts";

/** Undefined unless it is longer than the locker's `quarantineTtlMs`. The guard keeps only the length, so this inverts `quarantineMs`. */
export function longQuarantineTtlMs({ status, mandate }: NodeGuard, terms: SafetyValues): number | undefined {
  if (status.kind !== "admitted") return undefined;
  const lengthMs = status.quarantineMs - mandate.extraQuarantineMs(status.marker);
  if (lengthMs <= quarantineMs(terms.quarantineTtlMs, terms)) return undefined;
  const ttlMs = Math.round((lengthMs - 2 * terms.clockWindowMs) / (1 + unslewed(terms)));
  return quarantineMs(ttlMs, terms) > lengthMs ? ttlMs - 1 : ttlMs;
}
