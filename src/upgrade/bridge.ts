/**
 * A link that knows whether 0.8.0 uses its server. While it does, calls take the bridge in script.ts. Otherwise they pass unchanged.
 * Kernel: one holder and rising fences depend on this file during an upgrade.
 */
import type { Clock, Instant, Paced } from "../clock/clock.ts";
import type { Settings } from "../options/settings.ts";
import type { AnsweredAt, ConnectionTimes, Failed, NodeInput } from "../redis/connection.ts";
import { Link } from "../redis/link.ts";
import type { Reader } from "../redis/reader.ts";
import type { Servers } from "../redis/servers.ts";
import { evictedOf, type Info, processOf } from "../single/reading.ts";
import { BY_HASH, type Head, HORIZON_LASTS_MS } from "../table/calls.ts";
import { OWN_PREFIX, TABLE } from "../table/names.ts";
import { Words, wordsOf } from "../table/words.ts";
import { ANNOUNCE, BRIDGE } from "./script.ts";
import * as stored from "./stored.ts";

/** After the last sign of a client of 0.8.0. Longer keeps locks slow after an upgrade; shorter misses a client that locks seldom. */
const IN_USE_MS = 3_600_000;
/** After one of its locks has been in the way. A reading follows within 5 s. */
const MET_MS = 30_000;
/** An adoption is repeated every 250 ms. One that is given up leaves its lock for this long at most beyond its TTL. */
const PROLONGED_MS = 5_000;
const OPERATIONS: ReadonlySet<string | undefined> = new Set([
  "take",
  "give",
  "revoke",
  "note",
  "read",
  "prolong",
]);

/** The texts of a marker and of the record of clients. */
export type Traces = readonly (string | null)[];

type OwnList = stored.Listed & { readonly options: string };

export class Bridge extends Link {
  readonly #clock: Clock & Paced;
  readonly #settings: Settings;
  /** The longest time for which this client relies on a round; 0 without a guard. */
  #recordedMs = 0;
  #until: Instant = -Infinity;
  /** At the last reading. A client that is quiet or frozen makes none, and must not take that for the end of 0.8.0. */
  #wasInUse = false;
  #markerName = "";
  #marker: stored.Marker | undefined;
  /** Since when the server has lost no lock of 0.8.0. */
  #intactSinceUs = Infinity;
  /** The longest horizon of 0.8.0, from which date on it counts, and until when this client remembers it. */
  #old = { ms: 0, sinceUs: 0, until: -Infinity };

  constructor(
    servers: Servers,
    input: NodeInput,
    times: ConnectionTimes,
    { clock, settings }: { readonly clock: Clock & Paced; readonly settings: Settings },
  ) {
    super(servers, input, times);
    this.#clock = clock;
    this.#settings = settings;
    this.#recordedMs = settings.isGuarded ? Math.ceil(settings.quarantineTtlMs) : 0;
  }

  get isInUse(): boolean {
    return this.#wasInUse || this.#clock.coarseNow() < this.#until;
  }

  /** Call for a lock of 0.8.0. Returns whether the calls so far have not taken the bridge. */
  meet(forMs: number = MET_MS): boolean {
    const wasInUse = this.isInUse;
    this.#until = Math.max(this.#until, this.#clock.coarseNow() + forMs);
    return !wasInUse;
  }

  override run(command: readonly Words[], now: Instant, answered: AnsweredAt, failed: Failed): void {
    const bridged = this.#wasInUse || now < this.#until ? bridgedCall(command, this.#recordedMs) : undefined;
    if (bridged === undefined) return super.run(command, now, answered, failed);
    const unwrap: AnsweredAt = (both, at) => {
      const [reply, joinedMs] = Array.isArray(both) ? (both as unknown[]) : [both];
      if (Number(joinedMs) > 0) this.meet(Number(joinedMs));
      answered(reply, at);
    };
    super.run(bridged, now, unwrap, failed);
  }

  /** A reading that finds a lock of 0.8.0 is repeated, since only its record has its end. */
  override async ask(command: readonly Words[]): Promise<unknown> {
    const wasInUse = this.isInUse;
    const reply = await super.ask(command);
    if (wasInUse || !showsOldLock(command, reply)) return reply;
    this.meet();
    return super.ask(command);
  }

  /** Sent with each reading of the table. Never rejects. */
  readTraces(server: Reader, table: string): Promise<Traces | undefined> {
    this.#markerName = stored.markerBeside(table);
    const names = table === TABLE ? [this.#markerName, stored.CLIENTS] : [this.#markerName];
    const name = `MGET ${names.join(" ")}`;
    return server.read({ name, ask: (connection) => connection.call("MGET", ...names) }).then(
      (reply) => (Array.isArray(reply) ? (reply as Traces) : undefined),
      () => undefined,
    );
  }

  /** Returns whether the server may have lost locks that 0.8.0 still relies on. */
  note(traces: Traces | undefined, info: Info, nowUs: number, head: Head | undefined): boolean {
    const [text, clients] = traces ?? [];
    const marker = stored.parseMarker(text ?? "", nowUs);
    if (marker === undefined) this.#noteLoss();
    this.#marker = marker;
    this.#intactSinceUs = Infinity;
    this.#wasInUse = this.#clock.coarseNow() < this.#until;
    if (marker === undefined) return false;
    const notes = stored.notesIn(clients ?? "");
    const agoMs = (nowUs - Math.max(marker.writtenUs, ...notes.map(({ atUs }) => atUs))) / 1_000;
    this.meet(IN_USE_MS - Math.max(0, Math.min(agoMs, sinceFirstTableMs(head, nowUs))));
    this.#wasInUse = this.isInUse;
    if (!this.#wasInUse) return false;
    const recent = notes.filter(({ ms, atUs }) => nowUs < atUs + 1_000 * (ms + HORIZON_LASTS_MS));
    const longestMs = Math.max(marker.longestMs, marker.horizonMs, ...recent.map(({ ms }) => ms));
    this.#noteHorizon(longestMs, head?.isUsed === true ? nowUs : 0);
    const sinceUs = intactSinceUs(marker, info);
    // One slot's marker says nothing of another slot's losses.
    if (this.#settings.mode !== "cluster") this.#intactSinceUs = sinceUs;
    return nowUs < sinceUs + 1_000 * marker.longestMs && marker.longestMs > 0 && agoMs < IN_USE_MS;
  }

  /** U3. However long ago the last reading was, 0.8.0 may have used its horizon until the marker was lost. */
  #noteLoss(): void {
    if (this.#wasInUse && this.#marker !== undefined) this.#noteHorizon(this.#old.ms, this.#old.sinceUs);
  }

  /** An incarnation that has granted locks is not quarantined again for a client that comes later. */
  #noteHorizon(ms: number, sinceUs: number): void {
    const [old, now] = [this.#old, this.#clock.coarseNow()];
    if (ms < old.ms && now < old.until) return;
    const until = now + Math.max(ms, HORIZON_LASTS_MS);
    this.#old = { ms, sinceUs: ms <= old.ms ? Math.min(sinceUs, old.sinceUs) : sinceUs, until };
  }

  /** U3. For how long an incarnation of this date waits for locks of 0.8.0, by what all servers have shown. */
  static quarantineMs(all: readonly Bridge[], dateUs: number, own?: Link): number {
    let longestMs = 0;
    for (const each of all) {
      const { ms, sinceUs, until } = each.#old;
      if (ms > longestMs && sinceUs <= dateUs && each.#clock.coarseNow() < until) longestMs = ms;
    }
    if (longestMs === 0 || !(own instanceof Bridge) || own.#intactSinceUs === Infinity) return longestMs;
    return unservedMs(longestMs, dateUs - own.#intactSinceUs, own.#settings.clockWindowMs);
  }

  /** U4, U7. Resolves to the lists of 0.8.0 that were in use before this one, and never rejects. Undefined if there is nothing to tell. */
  announce(list: OwnList, horizonMs: number, isListed: boolean): Promise<stored.Earlier[]> | undefined {
    if (this.#settings.isGuarded) this.#recordedMs = Math.ceil(horizonMs);
    const hasClients = this.isInUse && this.#settings.mode !== "cluster";
    const isDue = hasClients || this.#recordedMs > (this.#marker?.ttlMs ?? Infinity);
    return isDue ? this.#announce(list, hasClients, isListed) : undefined;
  }

  async #announce(list: OwnList, hasClients: boolean, isListed: boolean): Promise<stored.Earlier[]> {
    const [ms, id] = [this.#recordedMs, stored.listIdOf(list)];
    const keys = hasClients ? [this.#markerName, stored.CLIENTS] : [this.#markerName];
    const entry = isListed ? [id, stored.listTextOf(list, ms)] : [];
    const note = stored.noteIdOf(list.options, list.nodes.length, ms);
    const reply = await this.call("EVAL", ANNOUNCE, keys.length, ...keys, ms, note, ...entry).catch(() => []);
    const [nowUs, text] = Array.isArray(reply) ? (reply as unknown[]) : [];
    return stored.earlierLists(String(text), isListed ? id : undefined, Number(nowUs), this.#old.ms);
  }
}

/** A client of 0.8.0 may leave no sign until a marker has a TTL for it to forget, and the first of today's clients records one. */
function sinceFirstTableMs(head: Head | undefined, nowUs: number): number {
  if (head === undefined) return 0;
  return head.past === "new" ? (nowUs - head.beganUs) / 1_000 : Infinity;
}

/** Infinity if the server may have lost data since the marker was written. */
function intactSinceUs({ replicationId, evicted, sinceUs }: stored.Marker, info: Info): number {
  return processOf(info).endsWith(replicationId) && Number(evictedOf(info)) <= evicted ? sinceUs : Infinity;
}

/** What is left of a quarantine for locks of `ttlMs`, on a server that had lost none for `intactUs`. A marker's time may be 3.5 W early. */
export function unservedMs(ttlMs: number, intactUs: number, clockWindowMs: number): number {
  return Math.max(0, Math.min(ttlMs, Math.ceil(ttlMs + 4 * clockWindowMs - intactUs / 1_000)));
}

/** Undefined for a call that has nothing to do with a lock. */
export function bridgedCall(command: readonly Words[], horizonMs: number): Words[] | undefined {
  const [count, table = "", ...rest] = wordsOf(command.slice(1));
  const keys = rest.splice(0, Number(count) - 1);
  if (command[0] !== BY_HASH || keys.length === 0 || !OPERATIONS.has(rest[0])) return undefined;
  const more = [
    stored.markerBeside(table),
    ...keys.map(stored.recordOf),
    ...keys.map(stored.readersOf),
    stored.ledgerBeside(table),
  ];
  return [
    BY_HASH,
    new Words([`${3 * keys.length + 3}`, table, ...keys, ...more, BRIDGE, `${horizonMs}`, ...rest]),
  ];
}

/** U6. Keeps a lock of 0.8.0 from ending while its adoption waits for a quarantine. */
export function prolonging(table: string, keys: readonly string[], holder: string): Words {
  return new Words([`${keys.length + 1}`, table, ...keys, "prolong", holder, `${PROLONGED_MS}`]);
}

/** A job's schedule has the form of such a lock, in both formats. */
function showsOldLock(command: readonly Words[], reply: unknown): boolean {
  const words = command[1]?.list ?? [];
  if (words[Number(words[0]) + 1] !== "read" || !Array.isArray(reply)) return false;
  const isOld = (about: unknown, at: number) =>
    Array.isArray(about) &&
    about.length <= 3 &&
    stored.isOldLock(about[0]) &&
    !words[at + 2]?.includes(OWN_PREFIX);
  return reply.slice(3).some(isOld);
}

/** Call with the values that have refused an attempt. Returns whether it is worth repeating over the bridge. */
export function meetOldLocks(
  bridges: readonly Bridge[] | undefined,
  values: readonly unknown[],
  isOld = false,
): boolean {
  return (
    (isOld || values.some(stored.isOldLock)) && bridges?.map((each) => each.meet()).includes(true) === true
  );
}
