/**
 * Reads one node's INFO, time and marker, and drops a reading whose session has ended: it may describe another server.
 * Kernel: mutual exclusion and growing fences (S1, S2) depend on this file (spec/audit.md).
 */
import type { Clock, Instant } from "../../clock/clock.ts";
import type { Reader } from "../../redis/reader.ts";
import type { ServerInfo } from "./node-status.ts";
import { readServerAgain, readServerInfo, type ServerMode } from "./server-info.ts";

/** Trusted to change `session` with the socket. */
interface ReadConnection extends Reader {
  readonly session: number;
  readonly isReady: boolean;
}

export interface ReadingListener {
  /** INFO, time and marker. */
  read(server: ServerInfo): void;
  /** The last reading, with a new time and an unchanged marker. */
  markerRead(server: ServerInfo): void;
  refused(error: unknown): void;
}

interface Reading {
  readonly session: number;
  readonly askedAt: Instant;
  readonly judged: Promise<void>;
}

/** More would only pile up on a server that hangs. */
const OPEN_READINGS_MAX = 2;

export class ServerReadings {
  readonly #connection: ReadConnection;
  readonly #markerKey: string;
  readonly #serverMode: ServerMode;
  readonly #clock: Clock;
  readonly #listener: ReadingListener;
  /** Of one session, oldest first, which is the order of their replies. */
  #open: readonly Reading[] = [];

  constructor(
    connection: ReadConnection,
    { markerKey, serverMode }: { readonly markerKey: string; readonly serverMode: ServerMode },
    clock: Clock,
    listener: ReadingListener,
  ) {
    this.#connection = connection;
    this.#markerKey = markerKey;
    this.#serverMode = serverMode;
    this.#clock = clock;
    this.#listener = listener;
  }

  get isUnderWay(): boolean {
    return this.#open[0]?.session === this.#connection.session;
  }

  /** Sends the queries of a reading. `reader` may be the greeting of a session that is not up yet (G12). */
  ask(reader: Reader): Promise<ServerInfo> {
    return readServerInfo(reader, this.#clock, this.#markerKey, this.#serverMode);
  }

  /**
   * Resolves once a reading that was asked for since `since` has been judged: one under way, or a new one. A busy process that waited for
   * an older one would need another, and one more of its pauses (L12). `asked`: from the greeting of the present session.
   */
  async refresh(asked?: Promise<ServerInfo>, since: Instant = -Infinity): Promise<void> {
    if (!this.#connection.isReady) return;
    if (!this.isUnderWay) this.#open = [];
    const recent = this.#open.find(({ askedAt }) => askedAt >= since);
    await (recent ?? this.#open[OPEN_READINGS_MAX - 1] ?? this.#begin(asked)).judged;
  }

  /** Reads only time and marker, and INFO if the marker has changed. */
  async refreshMarker(known: ServerInfo): Promise<void> {
    const { session } = this.#connection;
    const isWanted = () =>
      !this.isUnderWay && this.#connection.session === session && this.#connection.isReady;
    if (!isWanted()) return;
    // After an error, the next INFO reports the cause.
    const server = await readServerAgain(this.#connection, this.#clock, this.#markerKey, known).catch(
      () => null,
    );
    if (server === null || !isWanted()) return;
    if (server === undefined) await this.refresh();
    else this.#listener.markerRead(server);
  }

  #begin(asked: Promise<ServerInfo> | undefined): Reading {
    const [{ session }, askedAt] = [this.#connection, this.#clock.coarseNow()];
    const judged = (asked ?? this.ask(this.#connection)).then(
      (server) => this.#end(session, () => this.#listener.read(server)),
      (error: unknown) => this.#end(session, () => this.#listener.refused(error)),
    );
    const reading = { session, askedAt, judged };
    this.#open = [...this.#open, reading];
    return reading;
  }

  #end(session: number, report: () => void): void {
    if (session !== this.#connection.session) return;
    this.#open = this.#open.slice(1);
    report();
  }
}
