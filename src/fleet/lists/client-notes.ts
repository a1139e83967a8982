/**
 * Leaves the notes of G15 and G16 on the servers, and passes on those of other clients. It follows the check-ups, so no lock waits for
 * it, and it sends nothing while the servers grant no locks.
 */
import type { Clock, Instant } from "../../clock/clock.ts";
import { QUARANTINE_TTL_MS_MAX, quarantineMs, type ValidityRules } from "../../clock/validity.ts";
import type { RestartGuard, SafetyValues } from "../../node/configuration.ts";
import type { Marker } from "../../node/lock-node.ts";
import { admittedUsOf } from "../../node/marker-text.ts";
import type { Connection, Reading } from "../../redis/connection.ts";
import { guardWords } from "../guard/admission-report.ts";
import type { NodeGuard } from "../guard/node-guard.ts";
import { RECENT_US } from "../guard/recorded-ttls.ts";
import * as record from "./list-record.ts";
import { KEPT_MS, type Note, NOTES_MAX, type Sighting } from "./list-record.ts";

/** The options that decide a client's quarantine. */
export interface ClientGuard extends Pick<SafetyValues, "clockWindowMs" | "quarantineTtlMs" | "maxTtlMs"> {
  readonly restartGuard: RestartGuard;
}

/** Below the 5 s between check-ups, and above the time that the replies of one check-up take. */
const ROUND_PAUSE_MS = 2_000;

export class ClientNotes {
  /** Set by a command that admits servers but is no client: it passes on the notes of others, and leaves none of its own. */
  isUnlisted = false;
  /** The longest ttl of the locker's valid leases; 0 without one. */
  heldTtlMs: () => number = () => 0;
  readonly #nodes: readonly NodeGuard[];
  readonly #connections: readonly Connection[];
  readonly #guard: ClientGuard & ValidityRules;
  readonly #guardText: string;
  readonly #clock: Clock;
  readonly #firstRunIds: (string | undefined)[] = [];
  /** By node: the last notes that were sent, which its reading may not show yet. */
  readonly #sent: { incarnation: string; notes: readonly Note[]; written: Promise<void> }[] = [];
  /** Each node's marker and long quarantine at the last round. */
  #markers: readonly (Marker | undefined)[] = [];
  #longQuarantinesMs: readonly number[] = [];
  #roundAt: Instant = -Infinity;

  constructor(
    nodes: readonly NodeGuard[],
    connections: readonly Connection[],
    guard: ClientGuard & ValidityRules,
    clock: Clock,
  ) {
    this.#nodes = nodes;
    this.#connections = connections;
    this.#guard = guard;
    this.#guardText = guardText(guard, nodes.length);
    this.#clock = clock;
  }

  /** Call after each reading of a node and each change of its state, unless the client is read-only. */
  consider(): void {
    if (!this.#isDue()) return;
    this.#roundAt = this.#clock.coarseNow();
    this.#markers = this.#nodes.map(admittedMarker);
    this.#longQuarantinesMs = this.#nodes.map((node) => this.#longQuarantineMs(node));
    const sightings = this.#nodes.map(record.sightingOf);
    // A restart takes a server's notes, and the clients behind them may be asleep.
    const kept = sightings.length > 1 ? notesToKeep(sightings.flatMap((each) => each ?? [])) : [];
    for (const node of this.#nodes) this.#note(node, sightings[node.index]?.notes ?? [], kept);
  }

  /** Resolves once the notes that are under way have been written. */
  async settled(): Promise<void> {
    await Promise.all(this.#sent.flatMap(({ written }) => written));
  }

  /** Whether clients like the one that admitted this server may be locking. A marker outlives its client by months. */
  mayAdmitterRun(node: NodeGuard): boolean {
    const { nowUs = 0, marker, notes = [] } = record.sightingOf(node) ?? {};
    if (marker === undefined) return false;
    const noted = notes.filter(({ kind, text }) => kind === "guard" && text.startsWith(`${marker.options} `));
    return nowUs - Math.max(admittedUsOf(marker), ...noted.map(({ value }) => value)) <= RECENT_US;
  }

  #isDue(): boolean {
    const hasPaused = this.#clock.coarseNow() - this.#roundAt >= ROUND_PAUSE_MS;
    return this.#nodes.some((node, index) => {
      const [marker, last] = [admittedMarker(node), this.#markers[index]];
      if (marker === undefined) return false;
      if (marker.incarnation !== last?.incarnation) return true;
      if (this.#longQuarantineMs(node) > (this.#longQuarantinesMs[index] ?? 0)) return true;
      // A grant leaves a trace in the marker: its ttl, or a new `turnUs` once a check-up has cleared that ttl (N3).
      return hasPaused && (marker.ttlMs + marker.earlierTtlMs > 0 || marker.turnUs !== last.turnUs);
    });
  }

  /** A server may refuse, for lack of memory or rights. Other clients then don't learn of this one. */
  #note(node: NodeGuard, stored: readonly Note[], kept: readonly Note[]): void {
    const [{ status, index }, sent] = [node, this.#sent[node.index]];
    if (status.kind !== "admitted") return;
    const { incarnation } = status.marker;
    const known = sent?.incarnation === incarnation ? [...stored, ...sent.notes] : stored;
    const nowUs = status.server.nodeUs + Math.round((this.#roundAt - status.server.answeredAt) * 1_000);
    const long: Note = { kind: "quarantine", text: incarnation, value: this.#longQuarantinesMs[index] ?? 0 };
    const own: Note[] = [
      { kind: "guard", text: this.#guardText, value: nowUs },
      ...(isNews(long, known) ? [long] : []),
      ...this.#heldNotes(node, nowUs),
    ];
    // All of `kept` go along, so that other notes never push them out.
    const notes = this.isUnlisted ? kept : [...own, ...kept];
    if (!notes.some((note) => isNews(note, known))) return;
    const name = JSON.stringify(notes.map(({ kind, text }) => [kind, text]));
    const ask: Reading<void>["ask"] = (server) => record.writeNotes(server, notes);
    const written = Promise.resolve(this.#connections[index]?.read({ name, ask })).catch(() => {});
    this.#sent[index] = { incarnation, notes, written };
  }

  /**
   * A holder can't restore a lock that a quorum has lost (E2), so only this note shows that the quarantine protects one (G16). After a
   * flush, only our own leases count: test suites flush their servers and call `init`.
   */
  #heldNotes(node: NodeGuard, nowUs: number): Note[] {
    const [runId, now] = [node.server?.runId, this.#clock.coarseNow()];
    const hasRestarted = (this.#firstRunIds[node.index] ??= runId) !== runId;
    if (!node.quarantineLeftMs(now)) return [];
    const ttlMs = Math.max(this.heldTtlMs(), hasRestarted ? node.watch.formerTtlMs(now) : 0);
    return ttlMs > 0 ? [{ kind: "held", text: `ttlMs=${Math.ceil(ttlMs)}`, value: nowUs }] : [];
  }

  /**
   * The quarantine's length if a longer lock or a failover has raised it, and otherwise 0. For a strict client, the length is provisional
   * until the marker says what the node forgot (G3, P4).
   */
  #longQuarantineMs({ status }: NodeGuard): number {
    const guard = this.#guard;
    if (status.kind !== "admitted" || status.votesFrom <= this.#clock.coarseNow()) return 0;
    if (guard.restartGuard === "strict" && status.marker.forgotTtlMs === undefined) return 0;
    return status.quarantineMs > quarantineMs(guard.quarantineTtlMs, guard) ? status.quarantineMs : 0;
  }
}

function isNews({ kind, text, value }: Note, known: readonly Note[]): boolean {
  const same = known.filter((note) => note.kind === kind && note.text === text);
  const lead = value - Math.max(0, ...same.map((note) => note.value));
  return lead > (kind === "quarantine" ? 0 : record.REWRITE_MS * 1_000);
}

function admittedMarker({ status }: NodeGuard): Marker | undefined {
  return status.kind === "admitted" ? status.marker : undefined;
}

/** Begins with the words of a marker. */
export function guardText(guard: ClientGuard, nodes: number): string {
  return `${guardWords(guard, nodes)} maxTtlMs=${guard.maxTtlMs}`;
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

/** The latest note of each guard that clients of a quorum use. */
export function guardNotes(sightings: readonly Sighting[]): { note: Note; guard: ClientGuard }[] {
  const all = sightings.flatMap((sighting) => [...sighting.notes, guessFrom(sighting)]);
  const described = new Set(all.filter(({ kind }) => kind === "guard").map(({ text }) => wordsIn(text)));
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

/** A short job may leave only a marker, which doesn't show when it last ran. So it counts as seen today. */
function guessFrom({ nowUs, marker }: Sighting): Note {
  const dayUs = 86_400_000_000;
  return { kind: "guess", text: wordsIn(marker?.options ?? ""), value: nowUs - (nowUs % dayUs) + dayUs };
}

const WORDS = /^restartGuard=(strict|trust) clockWindowMs=([\d.]+) quarantineTtlMs=([\d.]+) nodes=(\d+)/;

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
