/**
 * Which restart guards the clients of a quorum use, and so how long the slowest of them keeps a restarted server out. Pure. Only advice
 * depends on it: each client applies its own quarantine (G3). The readiness probe in docs/kubernetes.yaml repeats `quarantineLeft`.
 */
import { DRIFT_FACTOR, QUARANTINE_TTL_MS_MAX } from "../../clock/validity.ts";
import type { SafetyValues } from "../../node/configuration.ts";
import type { Marker } from "../../node/lock-node.ts";
import { guardWords } from "../guard/admission-report.ts";
import {
  type GuardTerms,
  outstandingTtlMs,
  provisionalQuarantineMs,
  quarantineOf,
} from "../guard/admission-rules.ts";
import { KEPT_MS, type ListEntry, type Note, NOTES_MAX } from "./list-record.ts";
import type { Sighting } from "./other-lists.ts";

/** The options that decide a client's quarantine. */
export type ClientGuard = Pick<
  SafetyValues,
  "restartGuard" | "clockWindowMs" | "quarantineTtlMs" | "maxTtlMs"
>;

export interface SeenGuard extends ClientGuard {
  /** Inferred from what a client without a note has left: one before 0.6.0, or one that closed before it had written it. */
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

/** holdfast/redlock with its defaults. Its entries show only that it accepts any ttl. */
const REDLOCK: ClientGuard = {
  restartGuard: "first-use",
  clockWindowMs: 0,
  quarantineTtlMs: 60_000,
  maxTtlMs: 2 ** 52,
};

/** Begins with the words of a marker. */
export function guardText(guard: ClientGuard, nodes: number): string {
  return `${guardWords(termsOf(guard), nodes)} maxTtlMs=${guard.maxTtlMs}`;
}

/** The guards of the quorum clients that any of these servers has seen. */
export function guardsSeen(sightings: readonly Sighting[]): SeenGuard[] {
  const nowUs = Math.min(...sightings.map((sighting) => sighting.nowUs));
  return guardNotes(sightings).map(({ note, guard }) => ({
    ...guard,
    isGuess: note.kind === "guess",
    seenMsAgo: Math.max(0, (nowUs - note.value) / 1_000),
  }));
}

/** The notes that every server should have: those of the clients that wait longest. */
export function notesToKeep(sightings: readonly Sighting[]): Note[] {
  const oldestUs = Math.min(...sightings.map(({ nowUs }) => nowUs)) - KEPT_MS * 1_000;
  return guardNotes(sightings)
    .filter(({ note }) => note.value >= oldestUs)
    .toSorted((a, b) => b.guard.quarantineTtlMs - a.guard.quarantineTtlMs)
    .slice(0, NOTES_MAX / 2)
    .map(({ note }) => note);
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
  const declared = failoverMs > 0 ? undefined : marker.declared;
  if (declared === "init") return { leftMs: -Infinity, guard: undefined };
  const notedMs = others.map((other) => (other.marker ? outstandingTtlMs(other.marker, other.nowUs) : 0));
  const lengthMs = (guard: Guard, ttlMs: number): number => {
    if (guard.restartGuard === "trust") return 0;
    const terms = termsOf(guard);
    const provisionalMs = provisionalQuarantineMs(forgotTtlMs !== undefined, others.length + 1, terms);
    return Math.max(quarantineOf(declared, ttlMs, terms), provisionalMs) + failoverMs;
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

/** The latest note of each guard. */
function guardNotes(sightings: readonly Sighting[]): { note: Note; guard: ClientGuard }[] {
  const all = sightings.flatMap((sighting) => [...sighting.notes, ...guessesFrom(sighting)]);
  const described = new Set(all.filter(({ kind }) => kind === "guard").map(({ text }) => wordsIn(text)));
  // A marker of this release says nothing that its client's note doesn't.
  const wanted = all.filter(
    ({ kind, text }) => kind === "guard" || (kind === "guess" && !described.has(text)),
  );
  const latest = new Map(
    wanted.toSorted((a, b) => a.value - b.value).map((note) => [note.kind + note.text, note]),
  );
  return [...latest.values()].flatMap((note) => {
    const guard = guardIn(note.text);
    return guard === undefined ? [] : [{ note, guard }];
  });
}

/** Before 0.4.0, a client leaves only a marker, which doesn't show when it last ran. So it counts as seen today. */
function guessesFrom({ nowUs, marker, entries }: Sighting): Note[] {
  const dayUs = 86_400_000_000;
  const guesses = entries
    .filter(({ hasNote }) => hasNote !== true)
    .map((entry) => ({ text: guardText(guardOfEntry(entry), entry.nodes.length), value: entry.lastUs }));
  const admitter = { text: wordsIn(marker?.options ?? ""), value: nowUs - (nowUs % dayUs) + dayUs };
  return [...guesses, admitter].map((guess) => ({ kind: "guess", ...guess }));
}

/** An entry has only `maxTtlMs`, so the other options count as their defaults. */
function guardOfEntry({ maxTtlMs }: ListEntry): ClientGuard {
  if (maxTtlMs >= REDLOCK.maxTtlMs) return REDLOCK;
  return { ...DEFAULT_GUARD, quarantineTtlMs: Math.min(maxTtlMs, QUARANTINE_TTL_MS_MAX), maxTtlMs };
}

const WORDS =
  /^restartGuard=(strict|first-use|trust) clockWindowMs=([\d.]+) quarantineTtlMs=([\d.]+) nodes=(\d+)/;

function wordsIn(text: string): string {
  return WORDS.exec(text)?.[0] ?? "";
}

/** Undefined for a client of a single server. */
function guardIn(text: string): ClientGuard | undefined {
  const [, restartGuard, windowMs, ttlMs, nodes] = WORDS.exec(text) ?? [];
  const quarantineTtlMs = Math.min(Number(ttlMs), QUARANTINE_TTL_MS_MAX);
  if (!(Number(nodes) > 1 && quarantineTtlMs + Number(windowMs) >= 0)) return undefined;
  return {
    restartGuard: restartGuard as ClientGuard["restartGuard"],
    clockWindowMs: Number(windowMs),
    quarantineTtlMs,
    maxTtlMs: Number(/ maxTtlMs=(\d+)/.exec(text)?.[1] ?? quarantineTtlMs),
  };
}

/** With the largest drift allowance that a quarantine can have. */
function termsOf(guard: ClientGuard): GuardTerms {
  return { ...guard, driftFactor: DRIFT_FACTOR, staleAfterMs: 0, allowEviction: false, infoInScripts: true };
}
