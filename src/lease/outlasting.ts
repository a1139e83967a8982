/** Which ttl carries a lease through a failover or a restart (E4). For `doctor` and the manual: no vote depends on it. */
import { guardMs, type ValidityRules, validityMs } from "../clock/validity.ts";
import { BEAT_FRACTION } from "./extender.ts";
import { RETRY_FRACTION } from "./round-step.ts";

/** How long Sentinels leave a client without a confirmed primary: in a planned failover, and in a crash beyond `down-after-milliseconds`. */
export const SENTINEL_OUTAGE_MS = { planned: 2_000, crash: 3_000 } as const;

export interface Interruption {
  /** From the old server's last reply until the client has admitted the next one. */
  readonly outageMs: number;
  /** `handOverMs` if the next server may have replaced a primary, and otherwise 0 (P4). */
  readonly handOverMs: number;
}

/** At the worst moment, which is just before an extension. */
export function outlasts(
  ttlMs: number,
  { outageMs, handOverMs }: Interruption,
  rules: ValidityRules,
): boolean {
  const leftMs = validityMs(ttlMs, rules) - BEAT_FRACTION * ttlMs - outageMs;
  // The next try may be a retry delay away, and must succeed before the signal aborts.
  return leftMs >= handOverMs && (1 - RETRY_FRACTION) * leftMs >= guardMs(ttlMs);
}

/** In whole seconds. */
export function ttlThatOutlasts(interruption: Interruption, rules: ValidityRules): number {
  let ttlMs = 1_000 * Math.ceil((interruption.outageMs + interruption.handOverMs + 1) / 1_000);
  while (!outlasts(ttlMs, interruption, rules)) ttlMs += 1_000;
  return ttlMs;
}
