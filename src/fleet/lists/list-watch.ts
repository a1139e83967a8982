/**
 * Tells other clients of our list of nodes, and warns of theirs. It follows the check-ups, so no lock waits for it, and it sends nothing
 * while the servers grant no locks.
 */
import type { Clock, Instant } from "../../clock/clock.ts";
import type { Marker } from "../../node/lock-node.ts";
import type { Connection, NodeInput, Reading } from "../../redis/connection.ts";
import { keyPrefixOf } from "../../redis/ioredis/ioredis-dialler.ts";
import type { NodeGuard } from "../guard/node-guard.ts";
import { ENTRIES_MAX, idOf, type ListEntry, type NodeList, readEntries, writeEntry } from "./list-record.ts";
import * as lists from "./other-lists.ts";

export interface ListTerms extends Omit<NodeList, "nodes"> {
  readonly maxTtlMs: number;
  readonly warn: (code: string, message: string) => void;
}

/** The settings of a locker that say which keys it may lock on a list. */
interface KeySettings extends Pick<ListTerms, "maxTtlMs"> {
  readonly keyPrefix: string;
  readonly shards: readonly { readonly name: string; readonly nodes: readonly NodeInput[] }[];
}

/** `nodes` is the list of one of the shards. */
export function listTermsOf(
  nodes: readonly NodeInput[],
  { keyPrefix, shards, maxTtlMs }: KeySettings,
  warn: ListTerms["warn"] = () => {},
): ListTerms {
  const [clientPrefix = ""] = nodes.map(keyPrefixOf);
  const shard = shards.find((each) => each.nodes === nodes)?.name ?? "";
  return { prefix: clientPrefix + keyPrefix, shard, maxTtlMs, warn };
}

/** Below the 5 s between check-ups, and above the time that the replies of one check-up take. */
const ROUND_PAUSE_MS = 2_000;
/** A younger entry is left alone, so a thousand clients with one list write as little as one. */
const REWRITE_US = 3_000_000;

const ENTRIES: Reading<readonly ListEntry[]> = { name: "lists", ask: readEntries };

export class ListWatch {
  readonly #nodes: readonly NodeGuard[];
  readonly #connections: readonly Connection[];
  readonly #terms: ListTerms;
  readonly #clock: Clock;
  readonly #beganAt: Instant;
  /** Each node's marker at the last round. */
  #markers: readonly (Marker | undefined)[] = [];
  #roundAt: Instant = -Infinity;
  #isInRound = false;

  constructor(
    nodes: readonly NodeGuard[],
    connections: readonly Connection[],
    terms: ListTerms,
    clock: Clock,
  ) {
    this.#nodes = nodes;
    this.#connections = connections;
    this.#terms = terms;
    this.#clock = clock;
    this.#beganAt = clock.coarseNow();
  }

  /** Call after each reading of a node and each change of its state, unless the client is read-only. */
  consider(): void {
    if (!this.#isInRound && this.#isDue()) void this.#round();
  }

  /** Reads the entries of all nodes that are connected. */
  async read(): Promise<lists.OwnList> {
    const { prefix, shard } = this.#terms;
    return { prefix, shard, nodes: await Promise.all(this.#nodes.map((node) => this.#sighted(node))) };
  }

  #isDue(): boolean {
    if (this.#nodes.some(({ status }) => status.kind === "connecting")) return false;
    const hasPaused = this.#clock.coarseNow() - this.#roundAt >= ROUND_PAUSE_MS;
    return this.#nodes.some((node, index) => {
      const [marker, last] = [admittedMarker(node), this.#markers[index]];
      if (marker === undefined) return false;
      if (marker.incarnation !== last?.incarnation) return true;
      // N3: a grant notes its ttl, and the check-up that clears the note moves the turn.
      return hasPaused && (marker.ttlMs + marker.earlierTtlMs > 0 || marker.turnUs !== last.turnUs);
    });
  }

  async #round(): Promise<void> {
    this.#isInRound = true;
    this.#roundAt = this.#clock.coarseNow();
    this.#markers = this.#nodes.map(admittedMarker);
    const own = await this.read();
    const other = lists.conflictingList(own, this.#roundAt - this.#beganAt);
    if (other !== undefined) this.#terms.warn("HOLDFAST_NODES", warningOf(other, own.nodes.length));
    await Promise.all(own.nodes.map((_, index) => this.#enter(own, index)));
    this.#isInRound = false;
    this.consider();
  }

  async #sighted({ name, status, index }: NodeGuard): Promise<lists.SightedNode> {
    if (status.kind !== "admitted" && status.kind !== "unadmitted") return { name };
    const { runId, marker, nodeUs, answeredAt } = status.server;
    const entries = await this.#connections[index]?.read(ENTRIES).catch(() => undefined);
    const nowUs = nodeUs + Math.round((this.#clock.coarseNow() - answeredAt) * 1_000);
    return { name, runId, sighting: entries && { nowUs, marker, entries } };
  }

  /** A server may refuse the entry, for lack of memory or rights. Other clients then don't learn of this one. */
  async #enter(own: lists.OwnList, index: number): Promise<void> {
    const sighting = own.nodes[index]?.sighting;
    if (sighting === undefined || this.#markers[index] === undefined || !needsEntry(own, sighting)) return;
    const entry = lists.nextEntry(own, sighting, this.#terms.maxTtlMs);
    const write: Reading<void> = { name: idOf(own), ask: (server) => writeEntry(server, entry) };
    await this.#connections[index]?.read(write).catch(() => {});
  }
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
  return !isKnown || entries.filter((entry) => ageUs(entry) <= lists.RECENT_US).length < ENTRIES_MAX / 2;
}

function warningOf(other: lists.OtherList, named: number): string {
  const risk = "the majorities of the two lists may not overlap, so two processes can hold one lock";
  const when = other.names === undefined ? "if clients with that list still run, " : "";
  return `${lists.describedList(other, named)}: ${when}${risk}. ${lists.LISTS_ADVICE}`;
}
