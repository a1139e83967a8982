/**
 * Records our list of nodes and our quarantine on the servers, and warns of other lists. It follows the check-ups, so no lock waits for it, and it sends nothing
 * while the servers grant no locks.
 */
import type { Clock, Instant } from "../../clock/clock.ts";
import { quarantineMs, type ValidityRules } from "../../clock/validity.ts";
import type { Marker } from "../../node/lock-node.ts";
import type { Connection, NodeInput, Reading } from "../../redis/connection.ts";
import { keyPrefixOf } from "../../redis/ioredis/ioredis-dialler.ts";
import type { NodeGuard } from "../guard/node-guard.ts";
import { RECENT_US } from "../guard/recorded-ttls.ts";
import { type ClientGuard, DEFAULT_GUARD, guardText, notesToKeep } from "./client-guards.ts";
import {
  ENTRIES_MAX,
  idOf,
  type ListEntry,
  type ListRecord,
  type NodeList,
  type Note,
  readRecord,
  writeRecord,
} from "./list-record.ts";
import * as lists from "./other-lists.ts";

export interface ListTerms extends Omit<NodeList, "nodes"> {
  readonly guard: ClientGuard & ValidityRules;
  readonly warn: (code: string, message: string) => void;
}

/** The settings of a locker that say which keys it may lock on a list. */
interface KeySettings extends ClientGuard, ValidityRules {
  readonly keyPrefix: string;
  readonly shards: readonly { readonly name: string; readonly nodes: readonly NodeInput[] }[];
}

/** `nodes` is the list of one of the shards. */
export function listTermsOf(
  nodes: readonly NodeInput[],
  settings: KeySettings,
  warn: ListTerms["warn"] = () => {},
): ListTerms {
  const [clientPrefix = ""] = nodes.map(keyPrefixOf);
  const shard = settings.shards.find((each) => each.nodes === nodes)?.name ?? "";
  return { prefix: clientPrefix + settings.keyPrefix, shard, guard: settings, warn };
}

/** Below the 5 s between check-ups, and above the time that the replies of one check-up take. */
const ROUND_PAUSE_MS = 2_000;
/** A younger entry is left alone, so a thousand clients with one list write as little as one. */
const REWRITE_US = 3_000_000;

const RECORD: Reading<ListRecord> = { name: "lists", ask: readRecord };

export class ListWatch {
  /** Set by a command that admits servers but is no client: it passes on the notes of others, and leaves nothing of its own. */
  isUnlisted = false;
  /** The longest ttl of the locker's valid leases; 0 without one. */
  heldTtlMs: () => number = () => 0;
  readonly #nodes: readonly NodeGuard[];
  readonly #connections: readonly Connection[];
  readonly #terms: ListTerms;
  readonly #guardText: string;
  readonly #clock: Clock;
  readonly #beganAt: Instant;
  /** By node: what to call once the client that admitted it shows up. */
  readonly #admitterReports = new Map<NodeGuard, () => void>();
  /** The nodes that got our note before the first round. */
  readonly #notedEarly = new Set<NodeGuard>();
  readonly #firstRunIds: (string | undefined)[] = [];
  /** Each node's marker and long quarantine at the last round. */
  #markers: readonly (Marker | undefined)[] = [];
  #longQuarantinesMs: readonly number[] = [];
  #roundAt: Instant = -Infinity;
  #round: Promise<void> | undefined;

  constructor(
    nodes: readonly NodeGuard[],
    connections: readonly Connection[],
    terms: ListTerms,
    clock: Clock,
  ) {
    this.#nodes = nodes;
    this.#connections = connections;
    this.#terms = terms;
    this.#guardText = guardText(terms.guard, nodes.length);
    this.#clock = clock;
    this.#beganAt = clock.coarseNow();
  }

  /** Call after each reading of a node and each change of its state, unless the client is read-only. */
  consider(): void {
    if (this.#nodes.some(({ status }) => status.kind === "connecting")) this.#noteEarly();
    else if (this.#round === undefined && this.#isDue()) this.#round = this.#exchange();
  }

  /** Resolves once the round that is under way has ended. */
  async settled(): Promise<void> {
    await this.#round;
  }

  /** Reads the records of all nodes that are connected. */
  async read(): Promise<lists.OwnList> {
    const { prefix, shard } = this.#terms;
    return { prefix, shard, nodes: await Promise.all(this.#nodes.map((node) => this.#sighted(node))) };
  }

  /** Calls `report` once, when clients like the one that admitted `node` may be locking. A marker outlives its client by months. */
  whenAdmitterRuns(node: NodeGuard, report: () => void): void {
    const { marker, nodeUs = 0 } = node.status.server ?? {};
    this.#admitterReports.delete(node);
    if (marker !== undefined && lists.wasJustAdmitted(marker, nodeUs)) return report();
    this.#admitterReports.set(node, report);
    // A client that only reads has no rounds.
    void this.read().then((own) => this.#reportAdmitters(own));
  }

  #reportAdmitters(own: lists.OwnList): void {
    if (this.#nodes.some(({ status }) => status.kind === "connecting")) return;
    for (const [node, report] of this.#admitterReports) {
      const sighting = own.nodes[node.index]?.sighting;
      if (sighting === undefined || !lists.mayAdmitterRun(own, sighting)) continue;
      this.#admitterReports.delete(node);
      report();
    }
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

  async #exchange(): Promise<void> {
    this.#roundAt = this.#clock.coarseNow();
    this.#markers = this.#nodes.map(admittedMarker);
    this.#longQuarantinesMs = this.#nodes.map((node) => this.#longQuarantineMs(node));
    const own = await this.read();
    const other = lists.conflictingList(own, this.#roundAt - this.#beganAt);
    if (other !== undefined) this.#terms.warn("HOLDFAST_NODES", warningOf(other, own.nodes.length));
    this.#reportAdmitters(own);
    // A restart takes a server's notes, and the clients behind them may be asleep.
    const kept = own.nodes.length > 1 ? notesToKeep(lists.sightingsOf(own)) : [];
    await Promise.all(own.nodes.map((_, index) => this.#enter(own, index, kept)));
    this.#round = undefined;
    this.consider();
  }

  async #sighted({ name, status, index }: NodeGuard): Promise<lists.SightedNode> {
    if (status.kind !== "admitted" && status.kind !== "unadmitted") return { name };
    const { runId, marker, nodeUs, answeredAt } = status.server;
    const record = await this.#connections[index]?.read(RECORD).catch(() => undefined);
    const nowUs = nodeUs + Math.round((this.#clock.coarseNow() - answeredAt) * 1_000);
    return { name, runId, sighting: record && { nowUs, marker, ...record } };
  }

  async #enter(own: lists.OwnList, index: number, kept: readonly Note[]): Promise<void> {
    const [sighting, marker] = [own.nodes[index]?.sighting, this.#markers[index]];
    if (sighting === undefined || marker === undefined) return;
    const hasEntry = !this.isUnlisted && needsEntry(own, sighting);
    const entries = hasEntry ? [lists.nextEntry(own, sighting, this.#terms.guard.maxTtlMs)] : [];
    // All of `kept` go along, so that other notes never push them out.
    const notes = [...(this.isUnlisted ? [] : this.#ownNotes(index, marker, sighting)), ...kept];
    if (hasEntry || notes.some((note) => isNews(note, sighting)))
      await this.#write(index, idOf(own), { entries, notes });
  }

  #ownNotes(index: number, { incarnation }: Marker, sighting: lists.Sighting): Note[] {
    const long: Note = { kind: "quarantine", text: incarnation, value: this.#longQuarantinesMs[index] ?? 0 };
    const { nowUs } = sighting;
    return [
      this.#ownNote(nowUs),
      ...(isNews(long, sighting) ? [long] : []),
      ...this.#heldNotes(index, nowUs),
    ];
  }

  /**
   * A holder can't restore a lock that a quorum has lost (E2), so only this note shows that the quarantine protects one (G16). After a
   * flush, only our own leases count: test suites flush their servers and call `init`.
   */
  #heldNotes(index: number, nowUs: number): Note[] {
    const [node, now] = [this.#nodes[index], this.#clock.coarseNow()];
    const runId = node?.server?.runId;
    const hasRestarted = (this.#firstRunIds[index] ??= runId) !== runId;
    if (!node?.quarantineLeftMs(now)) return [];
    const ttlMs = Math.max(this.heldTtlMs(), hasRestarted ? node.watch.formerTtlMs(now) : 0);
    return ttlMs > 0 ? [{ kind: "held", text: `ttlMs=${Math.ceil(ttlMs)}`, value: nowUs }] : [];
  }

  /** A round waits for all nodes, and a short job may end sooner. Readers of the notes assume the default anyway. */
  #noteEarly(): void {
    if (this.isUnlisted || this.#terms.guard.quarantineTtlMs <= DEFAULT_GUARD.quarantineTtlMs) return;
    for (const node of this.#nodes) {
      if (node.status.kind !== "admitted" || this.#notedEarly.has(node)) continue;
      this.#notedEarly.add(node);
      void this.#write(node.index, "early", {
        entries: [],
        notes: [this.#ownNote(node.status.server.nodeUs)],
      });
    }
  }

  /** A server may refuse, for lack of memory or rights. Other clients then don't learn of this one. */
  async #write(index: number, name: string, record: ListRecord): Promise<void> {
    const ask: Reading<void>["ask"] = (server) => writeRecord(server, record);
    await this.#connections[index]?.read({ name: name + this.#guardText, ask }).catch(() => {});
  }

  #ownNote(nowUs: number): Note {
    return { kind: "guard", text: this.#guardText, value: nowUs };
  }

  /**
   * The quarantine's length if a longer lock or a failover has raised it, and otherwise 0. For a strict client, the length is provisional
   * until the marker says what the node forgot (G3, P4).
   */
  #longQuarantineMs({ status }: NodeGuard): number {
    const { guard } = this.#terms;
    if (status.kind !== "admitted" || status.votesFrom <= this.#clock.coarseNow()) return 0;
    if (guard.restartGuard === "strict" && status.marker.forgotTtlMs === undefined) return 0;
    return status.quarantineMs > quarantineMs(guard.quarantineTtlMs, guard) ? status.quarantineMs : 0;
  }
}

function isNews({ kind, text, value }: Note, { notes }: ListRecord): boolean {
  const known = notes.find((note) => note.kind === kind && note.text === text)?.value ?? 0;
  return value - known > (kind === "quarantine" ? 0 : REWRITE_US);
}

function admittedMarker({ status }: NodeGuard): Marker | undefined {
  return status.kind === "admitted" ? status.marker : undefined;
}

function needsEntry(own: NodeList, sighting: lists.Sighting): boolean {
  const { nowUs, entries } = sighting;
  const ageUs = ({ lastUs }: ListEntry): number => Math.abs(nowUs - lastUs);
  const last = lists.ownEntry(own, sighting);
  if (last !== undefined) return ageUs(last) > REWRITE_US;
  // With a locker for each of many tenants, the entries would only push each other out.
  const isKnown = entries.some((entry) => idOf({ ...own, nodes: entry.nodes }) === idOf(own));
  return !isKnown || entries.filter((entry) => ageUs(entry) <= RECENT_US).length < ENTRIES_MAX / 2;
}

function warningOf(other: lists.OtherList, named: number): string {
  const risk = "the majorities of the two lists may not overlap, so two processes can hold one lock";
  const when = other.names === undefined ? "if clients with that list still run, " : "";
  return `${lists.describedList(other, named)}: ${when}${risk}. ${lists.LISTS_ADVICE}`;
}
