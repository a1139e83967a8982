/**
 * Whether a call has seen a holder, and not only a rival's attempt (C10). One lock on a quorum shows that at once. Split votes can only
 * suggest it, and later attempts must confirm them. Pure.
 */
import type { Instant } from "../clock/clock.ts";
import type { Denial, Split } from "../quorum/contract.ts";

export interface Evidence {
  readonly showsHolder: boolean;
  /** Enough for a call that has no time left to confirm it. */
  readonly suggestsHolder: boolean;
  /** The values that the last attempts have all found on a minority, since when, and how often. */
  readonly staying: readonly string[];
  readonly since: Instant;
  readonly sightings: number;
  /** The nodes that have granted an attempt of this call, and have not replied since. */
  readonly ownVotes: readonly number[];
  /** The values of the last attempt that found no node free. Empty if there was none. */
  readonly shutOutBy: readonly string[];
}

export const NO_EVIDENCE: Evidence = {
  showsHolder: false,
  suggestsHolder: false,
  staying: [],
  since: 0,
  sightings: 0,
  ownVotes: [],
  shutOutBy: [],
};
const HOLDER: Evidence = { ...NO_EVIDENCE, showsHolder: true, suggestsHolder: true };

/** A rival undoes a lost attempt within three of its round trips, or the default node timeout. */
const ATTEMPT_LIFETIME = { ms: 250, roundTrips: 4 } as const;
/** Two would not do: after one stall, two rivals can each find the vote whose release is still in the other's socket. */
const SIGHTINGS_MIN = 3;

export function evidenceAfter(evidence: Evidence, denial: Denial, now: Instant): Evidence {
  const { showsHolder, isLostTiebreak, split, roundTripMs } = denial;
  if (evidence.showsHolder || showsHolder === true) return HOLDER;
  if (isLostTiebreak === true) return evidence;
  if (split === undefined) return { ...evidence, staying: [] };
  const lifetimeMs = Math.max(ATTEMPT_LIFETIME.ms, ATTEMPT_LIFETIME.roundTrips * roundTripMs);
  const known = afterSplit(evidence, split, now);
  const hasStayed = known.sightings >= SIGHTINGS_MIN && now - known.since > lifetimeMs;
  if (hasStayed || hasChangedHands(evidence, split)) return HOLDER;
  const outlastsAttempt = known.sightings > 1 || split.oldestMs > lifetimeMs;
  return { ...known, suggestsHolder: outlastsAttempt || known.shutOutBy.length > 0 };
}

/** A holder's other nodes may be down, or missing from this client's list. So a value that outlasts an attempt counts as one. */
function afterSplit(
  evidence: Evidence,
  { rivals, granted, silent, isShutOut }: Split,
  now: Instant,
): Evidence {
  // While its own release is on its way, a rival may be taking this call's vote for a holder, and must not be taken for one too.
  const unreleased = evidence.ownVotes.filter((node) => silent.includes(node));
  const staying = unreleased.length > 0 ? [] : evidence.staying.filter((value) => rivals.includes(value));
  return {
    ...evidence,
    ...(staying.length > 0
      ? { staying, since: evidence.since, sightings: evidence.sightings + 1 }
      : { staying: rivals, since: now, sightings: 1 }),
    ownVotes: [...unreleased, ...granted],
    shutOutBy: isShutOut ? rivals : evidence.shutOutBy,
  };
}

/**
 * If holds are shorter than the differences between its round trips, a call finds another holder on each node. It may give way without a
 * quorum's word, since it has no vote that keeps another call from winning, and whoever has one goes on.
 */
function hasChangedHands({ shutOutBy }: Evidence, { rivals, isShutOut }: Split): boolean {
  return isShutOut && shutOutBy.length > 0 && !rivals.some((value) => shutOutBy.includes(value));
}
