/** For the command line: computes what ADMIT and MANDATE would store, so that a locker decides as any other and writes nothing. */
import type { Clock } from "../../clock/clock.ts";
import { type MandateRecord, recordMandate, type RecordRequest } from "../../redis/mandate/record.ts";
import type { SafetyTerms } from "../../node/configuration.ts";
import type { Faulted, Marker } from "../../node/lock-node.ts";
import { markerText } from "../../node/marker-text.ts";
import { type AdmitReply, admit, type AdmitRequest } from "../../node/format/admission.ts";
import type { Connection } from "../../redis/connection.ts";
import type { ServerInfo } from "../guard/node-status.ts";
import { faultOf } from "../faults.ts";
import { storedMandate } from "./stored-mandate.ts";

export class DryRun {
  readonly #connection: Connection;
  readonly #terms: SafetyTerms;
  readonly #clock: Clock;
  /** The last reading, with the marker that the server really has. */
  #server: ServerInfo | undefined;
  /** The marker that ADMIT would have stored in place of that one. */
  #marker: Marker | undefined;

  constructor(connection: Connection, terms: SafetyTerms, clock: Clock) {
    this.#connection = connection;
    this.#terms = terms;
    this.#clock = clock;
  }

  /** Whether the incarnation exists only in this run, so that the scripts refuse its requests. */
  get hasOwnIncarnation(): boolean {
    return this.#marker !== undefined && this.#marker.incarnation !== this.#server?.marker?.incarnation;
  }

  /** The reading as it would be if this run had written. */
  overlaid(server: ServerInfo): ServerInfo {
    const stored = (each?: ServerInfo) => [each?.runId, each?.marker && markerText(each.marker)].join();
    if (stored(server) !== stored(this.#server)) this.#marker = undefined;
    this.#server = server;
    return { ...server, marker: this.#marker ?? server.marker };
  }

  admit(request: AdmitRequest): Promise<AdmitReply | Faulted> {
    const server = this.#server;
    if (server === undefined) throw new Error("bug: an admission without a reading");
    const old = this.#marker ?? server.marker;
    const facts = { ...server, wasReplica: server.wasReplica === true, history: old?.history ?? "" };
    const reply = admit(old, facts, request, this.#terms, this.#nowUs());
    if (reply.kind === "admitted") this.#marker = reply.marker;
    return Promise.resolve(reply);
  }

  async writeMandate(request: RecordRequest): Promise<MandateRecord | Faulted> {
    try {
      return recordMandate(await storedMandate(this.#connection), request, this.#nowUs());
    } catch (error) {
      return faultOf(error);
    }
  }

  #nowUs(): number {
    const { nodeUs = 0, answeredAt = 0 } = this.#server ?? {};
    return nodeUs + Math.round((this.#clock.coarseNow() - answeredAt) * 1_000);
  }
}
