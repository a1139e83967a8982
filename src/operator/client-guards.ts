/**
 * Which restart guards the clients of a quorum use, and so how long the slowest of them keeps a restarted server out. Pure. Only advice
 * depends on it: each client applies its own quarantine (G3). The readiness probe in docs/kubernetes.yaml repeats `quarantineLeft`.
 */
import { DRIFT_FACTOR } from "../clock/validity.ts";
import {
  type GuardTerms,
  outstandingTtlMs,
  provisionalQuarantineMs,
  quarantineOf,
} from "../fleet/guard/admission-rules.ts";
import { type ClientGuard, guardNotes } from "../fleet/lists/client-notes.ts";
import type { Sighting } from "../fleet/lists/list-record.ts";
import type { Marker } from "../node/lock-node.ts";

export interface SeenGuard extends ClientGuard {
  /** Inferred from the marker of a client that closed before it had left a note. */
  readonly isGuess: boolean;
  /** The time since such a client last ran. */
  readonly seenMsAgo: number;
}

export const DEFAULT_GUARD: ClientGuard = {
  restartGuard: "strict",
  clockWindowMs: 100,
  quarantineTtlMs: 10_000,
  maxTtlMs: 10_000,
};

/** The guards of the quorum clients that any of these servers has seen. */
export function guardsSeen(sightings: readonly Sighting[]): SeenGuard[] {
  const nowUs = Math.min(...sightings.map((sighting) => sighting.nowUs));
  return guardNotes(sightings).map(({ note, guard }) => ({
    ...guard,
    isGuess: note.kind === "guess",
    seenMsAgo: Math.max(0, (nowUs - note.value) / 1_000),
  }));
}

export interface QuarantineLeft<Guard> {
  /** Negative once it has ended; -Infinity if there was none. */
  readonly leftMs: number;
  /** The one that waits longest. Undefined if a longer lock or a client's `quarantine` note decides instead. */
  readonly guard: Guard | undefined;
}

export interface AdmittedSighting extends Sighting {
  readonly marker: Marker;
  /** What a failover adds to every quarantine (P4). It also voids a declaration. */
  readonly failoverMs: number;
}

/** The time until this server's quarantine has ended for all of `guards` (N2, G3). `others` are the other servers of its quorum. */
export function quarantineLeft<Guard extends ClientGuard>(
  { nowUs, marker, notes, failoverMs }: AdmittedSighting,
  others: readonly Sighting[],
  guards: readonly Guard[],
): QuarantineLeft<Guard> {
  const { forgotTtlMs, incarnation, sinceUs } = marker;
  if (failoverMs === 0 && marker.declared === "init") return { leftMs: -Infinity, guard: undefined };
  const notedMs = others.map((other) => (other.marker ? outstandingTtlMs(other.marker, other.nowUs) : 0));
  const lengthMs = (guard: Guard, ttlMs: number): number => {
    if (guard.restartGuard === "trust") return 0;
    const terms = termsOf(guard);
    const provisionalMs = provisionalQuarantineMs(forgotTtlMs !== undefined, others.length + 1, terms);
    return Math.max(quarantineOf(ttlMs, terms), provisionalMs) + failoverMs;
  };
  const longestMs = Math.max(
    0,
    ...guards.map((guard) => lengthMs(guard, forgotTtlMs ?? Math.max(0, ...notedMs))),
    ...notes
      .filter(({ kind, text }) => kind === "quarantine" && text === incarnation)
      .map(({ value }) => value),
  );
  return {
    leftMs: longestMs === 0 ? -Infinity : Math.ceil(longestMs - (nowUs - sinceUs) / 1_000),
    guard: guards.find((guard) => lengthMs(guard, 0) === longestMs),
  };
}

/** With the largest drift allowance that a quarantine can have. */
function termsOf(guard: ClientGuard): GuardTerms {
  const restartGuard = guard.restartGuard === "trust" ? "trust" : "strict";
  return {
    ...guard,
    restartGuard,
    driftFactor: DRIFT_FACTOR,
    staleAfterMs: 0,
    allowEviction: false,
    infoInScripts: true,
  };
}
