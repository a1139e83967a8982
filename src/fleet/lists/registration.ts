/** A locker's list of nodes on one server: its entry there, and the rivals that this server shows (G17). */
import type { Clock, Instant } from "../../clock/clock.ts";
import { type Connection, ConnectionEndedError, type Reading } from "../../redis/connection.ts";
import type { NodeGuard } from "../guard/node-guard.ts";
import { RECENT_US } from "../guard/recorded-ttls.ts";
import * as record from "./list-record.ts";
import { type ListEntry, REWRITE_MS, type Sighting } from "./list-record.ts";
import * as lists from "./rival-lists.ts";

/** How long a client relies on a renewal. It outlasts a check-up and `REWRITE_MS`, and ends before `RECENT_US` on a slow clock too. */
const RELIED_MS = 10_000;
/** More would show an idle client behind more jobs that have come and gone since. */
const CONNECTIONS_MAX = 4;

/** Asked once for each session, even if the server refuses. */
const CONNECTION_ID: Reading<unknown> = {
  name: "client id",
  ask: (server) => server.call("CLIENT", "ID").catch(() => {}),
};

export class Registration {
  readonly node: NodeGuard;
  rivals: readonly lists.Rival[] = [];
  /** The rival that keeps our list out, if any. */
  prevailing: lists.Rival | undefined;
  /** Since when our list has been in use here without a break; Infinity if it isn't. */
  sinceUs: number = Infinity;
  /** The renewal that is under way. */
  pending: Promise<void> | undefined;
  readonly #connection: Connection;
  readonly #clock: Clock;
  readonly #changed: () => void;
  #sighting: Sighting | undefined;
  /** The last renewal by any client, as far as this one knows. */
  #renewedAt: Instant = -Infinity;
  #written: { readonly at: Instant; readonly incarnation?: string | undefined; sinceUs: number } | undefined;
  /** The last attempt that wrote nothing, and the session and record that it was for. */
  #declined: { readonly at: Instant; readonly basis: string } | undefined;
  /** A lapsed rival that has a client connected. */
  #idleRival: lists.Rival | undefined;
  #isOverdue = false;
  #usedSince: Instant | undefined;

  constructor(node: NodeGuard, connection: Connection, clock: Clock, changed: () => void) {
    this.node = node;
    this.#connection = connection;
    this.#clock = clock;
    this.#changed = changed;
  }

  /** No rival can enter here until this instant. */
  get until(): Instant {
    return this.#renewedAt + RELIED_MS;
  }

  /** Whether the grants of other servers wait for this one. */
  get isAwaited(): boolean {
    const { kind } = this.node.status;
    // A connection that was only reset is about to be back.
    const isAway = kind === "unreachable" && this.#connection.phase !== "reconnecting";
    return !isAway && kind !== "excluded" && !this.#isOverdue;
  }

  stopWaiting(): void {
    this.#isOverdue = this.until <= this.#clock.coarseNow();
  }

  /** `sinceUs`: what the locker knows from all its servers, which outlasts a data loss of this one. */
  judge(own: lists.OwnList, sinceUs: number): void {
    const [sighted, now] = [own.nodes[this.node.index], this.#clock.coarseNow()];
    const sighting = (this.#sighting = sighted?.sighting);
    const last = this.#lastRenewal(own);
    this.#usedSince ??= now;
    this.#renewedAt = last.at;
    if (now < this.until) this.#isOverdue = false;
    this.sinceUs = Math.min(sinceUs, now < this.until ? last.sinceUs : Infinity);
    this.rivals = sighted === undefined ? [] : lists.rivalsOn(own, sighted);
    if (sighting === undefined || this.sinceUs < Infinity) this.#idleRival = undefined;
    this.prevailing = this.rivals.find((rival) => lists.prevails(rival, this.sinceUs)) ?? this.#idleRival;
  }

  /** Writes the entry if it is due. A locker that is refused only asks again whether an idle rival is still connected. */
  renew(own: lists.OwnList, maxTtlMs: number, isRefused: boolean): void {
    const [{ status }, sighting, now] = [this.node, this.#sighting, this.#clock.coarseNow()];
    if (status.kind !== "admitted" || sighting === undefined || this.pending !== undefined) return;
    const basis = `${this.#connection.session} ${status.server.clients}`;
    const declinedAt = this.#declined?.basis === basis ? this.#declined.at : -Infinity;
    if (now - Math.max(this.#renewedAt, declinedAt) <= REWRITE_MS) return;
    if (isRefused && this.#idleRival === undefined) return;
    this.pending = this.#enter({ ...own, maxTtlMs }, sighting, isRefused).then((isWritten) => {
      this.#declined = isWritten === false ? { at: now, basis } : undefined;
      this.pending = undefined;
      this.#changed();
    });
  }

  #lastRenewal(own: lists.OwnList): { readonly at: Instant; readonly sinceUs: number } {
    const [sighting, written, { server }] = [this.#sighting, this.#written, this.node.status];
    if (sighting === undefined || server === undefined) return { at: -Infinity, sinceUs: Infinity };
    const { firstUs = Infinity, lastUs = -Infinity } = lists.ownEntry(own, sighting) ?? {};
    const at = server.askedAt - Math.abs(sighting.nowUs - lastUs) / 1_000;
    const isKept = written !== undefined && written.incarnation === sighting.marker?.incarnation;
    return isKept && written.at > at ? written : { at, sinceUs: firstUs };
  }

  /** Undefined if it has only found that no idle rival is left. */
  async #enter(own: record.NewEntry, sighting: Sighting, isRefused: boolean): Promise<boolean | undefined> {
    const lapsed = this.rivals.filter((rival) => !lists.isInUse(rival));
    const [at, firstUs] = [this.#clock.coarseNow(), this.sinceUs < Infinity ? this.sinceUs : undefined];
    if (firstUs === undefined) this.#idleRival = await this.#connectedAmong(lapsed, sighting);
    if (this.#idleRival !== undefined) return false;
    if (isRefused) return undefined;
    const entry = { ...own, firstUs, connections: await this.#connectionsOf(own, sighting, at) };
    const dropped = lapsed.map((rival) => rival.entry);
    const ask = (server: Pick<Connection, "call">) => record.writeEntry(server, entry, sighting, dropped);
    // Infinity: without room or the right to write, the list gets no seniority here, and only the readings are judged.
    const writtenUs = isCrowded(own, sighting)
      ? Infinity
      : await this.#connection
          .read({ name: record.idOf(own), ask })
          .catch((error: unknown) => (error instanceof ConnectionEndedError ? undefined : Infinity));
    if (writtenUs === undefined) await this.node.host.reread();
    else this.#written = { at, incarnation: sighting.marker?.incarnation, sinceUs: firstUs ?? writtenUs };
    return writtenUs !== undefined;
  }

  /** A short job never becomes idle, so it doesn't ask for its id. */
  async #connectionsOf(own: record.NodeList, sighting: Sighting, now: Instant): Promise<number[]> {
    const isLasting = now - (this.#usedSince ?? now) > REWRITE_MS;
    const id = isLasting ? await this.#connection.read(CONNECTION_ID, Infinity).catch(() => {}) : undefined;
    const ids = [id, ...connectionsIn(lists.ownEntry(own, sighting), sighting)];
    return [...new Set(ids)].filter((each) => typeof each === "number").slice(0, CONNECTIONS_MAX);
  }

  /** An idle client renews nothing, so only its connection shows that it is there. A server that doesn't tell shows none. */
  async #connectedAmong(
    rivals: readonly lists.Rival[],
    sighting: Sighting,
  ): Promise<lists.Rival | undefined> {
    for (const rival of rivals) {
      const ids = connectionsIn(rival.entry, sighting);
      if (ids.length === 0) continue;
      const listed = await this.#connection.call("CLIENT", "LIST", "ID", ...ids).catch(() => "");
      // The connection that asks may have served a locker with that list before.
      if (/ cmd=(?!client(\|list)? )/.test(String(listed))) return { ...rival, leftMs: RECENT_US / 1_000 };
    }
    return undefined;
  }
}

function connectionsIn(entry: ListEntry | undefined, { marker }: Sighting): readonly number[] {
  return (entry && lists.isOfIncarnation(entry, marker) ? entry.connections : undefined) ?? [];
}

/** With a locker for each of many tenants, further entries with the same nodes would only push each other out. */
function isCrowded(own: record.NodeList, sighting: Sighting): boolean {
  const { nowUs, entries } = sighting;
  return (
    lists.ownEntry(own, sighting) === undefined &&
    entries.some(({ nodes }) => record.idOf({ ...own, nodes }) === record.idOf(own)) &&
    entries.filter(({ lastUs }) => Math.abs(nowUs - lastUs) <= RECENT_US).length >= record.ENTRIES_MAX / 2
  );
}
