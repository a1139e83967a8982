/**
 * Reads one node's INFO, time and marker, one reading at a time, and drops a reading whose session has ended: it may describe another server.
 * Kernel: mutual exclusion and growing fences (S1, S2) depend on this file (docs/audit.md).
 */
import type { Clock } from "../../clock/clock.ts";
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

export class ServerReadings {
  readonly #connection: ReadConnection;
  readonly #markerKey: string;
  readonly #serverMode: ServerMode;
  readonly #clock: Clock;
  readonly #listener: ReadingListener;
  #current: { readonly session: number; readonly judged: Promise<void> } | undefined;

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
    return this.#current?.session === this.#connection.session;
  }

  /** Sends the queries of a reading. `reader` may be the greeting of a session that is not up yet (G12). */
  ask(reader: Reader): Promise<ServerInfo> {
    return readServerInfo(reader, this.#clock, this.#markerKey, this.#serverMode);
  }

  /** Resolves once a new reading, or the one under way, has been judged. `asked`: from the greeting of the present session. */
  async refresh(asked?: Promise<ServerInfo>): Promise<void> {
    const { session, isReady } = this.#connection;
    if (!isReady) return;
    if (!this.isUnderWay) {
      const judged = (asked ?? this.ask(this.#connection)).then(
        (server) => this.#end(session, () => this.#listener.read(server)),
        (error: unknown) => this.#end(session, () => this.#listener.refused(error)),
      );
      this.#current = { session, judged };
    }
    await this.#current?.judged;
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

  #end(session: number, report: () => void): void {
    if (session !== this.#connection.session) return;
    this.#current = undefined;
    report();
  }
}
