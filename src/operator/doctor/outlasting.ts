/** How long a lease must rely on one round to outlive a failover (M3). For `doctor` and the manual: no vote depends on it. */
import { guardMs } from "../../clock/validity.ts";
import { BEAT_FRACTION } from "../../lease/renewal.ts";
import { type Terms, validityMs } from "../../rules.ts";

/** How long Sentinels leave a client without a confirmed primary: in a planned failover, and in a crash beyond `down-after-milliseconds`. */
export const SENTINEL_OUTAGE_MS = { planned: 2_000, crash: 3_000 } as const;

export interface Interruption {
  /** From the old server's last reply until the client has admitted the next one. */
  readonly outageMs: number;
  /** What a successor adds to its quarantine, or 0 (M2). */
  readonly handOverMs: number;
}

type Margins = Omit<Terms, "servers" | "horizonMs">;

/** At the worst moment, which is just before an extension. Under a guard, `ttlMs` is also the horizon. */
export function outlasts(ttlMs: number, { outageMs, handOverMs }: Interruption, margins: Margins): boolean {
  const leftMs = validityMs(ttlMs, { ...margins, horizonMs: ttlMs }) - BEAT_FRACTION * ttlMs - outageMs;
  return leftMs >= Math.max(handOverMs, guardMs(ttlMs));
}

/** In whole seconds. */
export function ttlThatOutlasts(interruption: Interruption, margins: Margins): number {
  let ttlMs = 1_000 * Math.ceil((interruption.outageMs + interruption.handOverMs + 1) / 1_000);
  while (!outlasts(ttlMs, interruption, margins)) ttlMs += 1_000;
  return ttlMs;
}
