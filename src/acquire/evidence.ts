/**
 * C10: whether a call has seen a holder, and not only a rival's attempt. One value on a quorum is a holder. So is a value that stays for
 * longer than an attempt lasts: a holder's other nodes may be down, or missing from this client's list. Pure.
 */
import type { Instant } from "../clock/clock.ts";
import type { Denial } from "../protocol/contract.ts";

export interface Evidence {
  readonly showsHolder: boolean;
  /** The values that the last attempts have all found on a minority, since when, and how often. */
  readonly staying: readonly string[];
  readonly since: Instant;
  readonly sightings: number;
}

export const NO_EVIDENCE: Evidence = { showsHolder: false, staying: [], since: 0, sightings: 0 };
const HOLDER: Evidence = { ...NO_EVIDENCE, showsHolder: true };

/** A rival undoes a lost attempt within three of its round trips, or the default node timeout. */
const ATTEMPT_LIFETIME = { ms: 250, roundTrips: 4 } as const;
/** Two would not do: after one stall, two rivals can each find the vote whose release is still in the other's socket. */
const SIGHTINGS_MIN = 3;

export function evidenceAfter(evidence: Evidence, denial: Denial, now: Instant): Evidence {
  const { showsHolder, isLostProbe, rivals = [], roundTripMs } = denial;
  if (evidence.showsHolder || showsHolder === true) return HOLDER;
  if (isLostProbe === true) return evidence;
  const staying = evidence.staying.filter((value) => rivals.includes(value));
  if (staying.length === 0) return { showsHolder: false, staying: rivals, since: now, sightings: 1 };
  const sightings = evidence.sightings + 1;
  const lifetimeMs = Math.max(ATTEMPT_LIFETIME.ms, ATTEMPT_LIFETIME.roundTrips * roundTripMs);
  const hasStayed = sightings >= SIGHTINGS_MIN && now - evidence.since > lifetimeMs;
  return hasStayed ? HOLDER : { ...evidence, staying, sightings };
}
