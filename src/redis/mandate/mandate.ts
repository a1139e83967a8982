/**
 * The mandate of one node. A replaced primary may go on granting locks, so its votes count only shortly after its authority has named it
 * (P1), and the next primary's quarantine is longer by that time (P4, P5). fleet/schedule/next-step.ts only decides when to ask.
 * Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file (spec/audit.md).
 */
import type { Clock, Instant } from "../../clock/clock.ts";
import { quarantineMs } from "../../clock/validity.ts";
import type { SafetyTerms } from "../../node/configuration.ts";
import type { Marker } from "../../node/lock-node.ts";
import { type Authority, type Confirmation, MANDATE_MS, mandateEnd } from "./authority.ts";
import { type Replication, ServerHistory } from "./history.ts";
import type { MandateRecord, RecordRequest } from "./record.ts";
import { type OpenSession, RefusedProbes } from "./address.ts";

export interface NamedConnection extends OpenSession {
  readonly session: number;
  readonly authority: Authority;
}

/** A mandate is for one process, on one session, at one epoch. */
interface Held {
  readonly session: number;
  readonly runId: string;
  readonly epoch: number;
  readonly until: Instant;
}

/** Runs the MANDATE script. */
export type WriteRecord = (request: RecordRequest) => Promise<MandateRecord | { readonly detail: string }>;

/** How long after its quarantine a restarted server may still be replaced by a replica that it no longer shows (P1). */
const SETTLING_MS = 60_000;
const SESSION_ENDED = "the connection ended";

export class Mandate {
  /** Why the last question confirmed nothing; undefined after a confirmation. */
  fault: string | undefined;
  readonly #connection: NamedConnection;
  readonly #source: Authority["kind"];
  readonly #terms: SafetyTerms;
  readonly #clock: Clock;
  readonly #confirmed: (usedUntil: Instant) => void;
  readonly #history = new ServerHistory();
  #refusedProbes: RefusedProbes | undefined;
  #held: Held | undefined;
  #record: MandateRecord | undefined;
  /** When a record at another epoch replaced the first (P5). A vote from before then has skipped the new quarantine. */
  #namedAgainAt: Instant = -Infinity;

  constructor(
    connection: NamedConnection,
    terms: SafetyTerms,
    clock: Clock,
    confirmed: (usedUntil: Instant) => void,
  ) {
    this.#connection = connection;
    this.#source = connection.authority.kind;
    this.#terms = terms;
    this.#clock = clock;
    this.#confirmed = confirmed;
  }

  /** Call with every reading of the server. */
  noteReading(server: Replication): void {
    const reachedAgoMs = this.#connection.authority.reachedAgoMs?.() ?? Infinity;
    if (this.#source === "address" && !this.hasRead(server.runId))
      this.#refusedProbes = new RefusedProbes(this.#connection, this.#terms, this.#clock, reachedAgoMs);
    this.#refusedProbes?.noteReading(server);
    this.#history.noteReading(server, reachedAgoMs);
  }

  /** Whether the last reading was of this process. Otherwise `isNeeded` would not know of its replicas. */
  hasRead(runId: string): boolean {
    return this.#history.runId === runId;
  }

  /** Whether the server needs a mandate, and the next one under this name will wait for that mandate to end (P4). */
  get #bindsSuccessor(): boolean {
    const isReplicated = this.#history.lineage === "replicated" || this.#isSuccessor;
    return this.#isGuarded && (this.#source !== "address" || isReplicated);
  }

  /** Whether there is evidence of an earlier primary under this name. */
  get hasPredecessor(): boolean {
    return this.#history.lineage === "successor" || (this.#record?.epoch ?? 0) > 0;
  }

  /**
   * A server that has had no replica cannot be replaced by one (P1). Its first replica changes its replication id, which the marker in any
   * later reply shows, even if this client has not read INFO since.
   */
  isNeeded(server: Replication, marker: Marker | undefined): boolean {
    if (this.#bindsSuccessor || !this.#isGuarded) return this.#bindsSuccessor;
    if (this.#history.lineage === "doubtful") return true;
    return (
      marker !== undefined && (marker.replicationId !== server.replicationId || this.#isUnsettled(marker))
    );
  }

  /** A primary that has restarted shows none of its replicas, and one of them may take its place (P1). */
  #isUnsettled(marker: Marker): boolean {
    const youthMs = quarantineMs(this.#terms.quarantineTtlMs, this.#terms) + SETTLING_MS;
    return marker.declared !== "init" && this.#history.reachedUs < marker.sinceUs + youthMs * 1_000;
  }

  /** Whether a mandate for this session lasts until this instant (P1). */
  covers(runId: string, session: number, instant: Instant): boolean {
    const held = this.#held;
    if (held?.session !== session || held.runId !== runId || this.#isRecordOutdated) return false;
    return instant >= this.#namedAgainAt && instant <= held.until;
  }

  /** Asks the authority. True if it has confirmed this process, whose present marker is `marker`. */
  async renew(runId: string, marker?: Marker): Promise<boolean> {
    const { session } = this.#connection;
    const [calledAt, noteConfirmation] = [this.#clock.now(), this.#history.expectConfirmation()];
    const reply = await this.#ask(runId, marker);
    if (session !== this.#connection.session) return false;
    if ("fault" in reply) {
      this.fault = reply.fault;
      return false;
    }
    const { epoch, askedAt = calledAt } = reply;
    this.#held = { session, runId, epoch, until: mandateEnd(askedAt, this.#terms.driftFactor) };
    noteConfirmation();
    // The server counts as in use until the mandate ends, unless its successor's quarantine covers that time anyway (G6).
    this.#confirmed(this.#bindsSuccessor ? askedAt : askedAt + MANDATE_MS);
    this.fault = undefined;
    return true;
  }

  /** A cluster's quarantine counts from the admission, which therefore waits for this (D1). Undefined elsewhere, and without a guard. */
  confirmAdmission(incarnation: string): Promise<Confirmation> | undefined {
    return this.#isGuarded ? this.#connection.authority.confirmAdmission?.(incarnation) : undefined;
  }

  /** When the Sentinels named this incarnation again, by its clock; 0 if they never did. Another primary may have served until then (P5). */
  namedAgainUs({ incarnation }: Marker): number {
    const record = this.#record;
    return record?.incarnation === incarnation && !record.isFirst ? record.sinceUs : 0;
  }

  /** Whether the incarnation must not be admitted before `record` has succeeded (P5). */
  lacksRecord({ incarnation }: Marker): boolean {
    const isWanted = this.#source === "sentinel" || (this.#source === "address" && this.#isSuccessor);
    return (
      this.#isGuarded && isWanted && (this.#record?.incarnation !== incarnation || this.#isRecordOutdated)
    );
  }

  /**
   * Stores on the node when its first mandate was given, from which its quarantine counts (P5). Obtains a new mandate, and only then
   * estimates the node's time and lets `write` run the script. Resolves to the fault, if any.
   */
  async record(
    server: Replication,
    marker: Marker,
    write: WriteRecord,
    confirmedTauUs: () => number,
  ): Promise<string | undefined> {
    const { session } = this.#connection;
    const isConfirmed = await this.renew(server.runId, marker);
    if (!isConfirmed || this.#held === undefined) return this.fault ?? SESSION_ENDED;
    const reply = await write({
      incarnation: marker.incarnation,
      epoch: this.#held.epoch,
      tauUs: confirmedTauUs(),
      clockWindowMs: this.#terms.clockWindowMs,
    });
    if ("detail" in reply) return reply.detail;
    if (session !== this.#connection.session) return SESSION_ENDED;
    if (this.#isRecordOutdated) this.#namedAgainAt = this.#clock.now();
    this.#record = reply;
    return undefined;
  }

  /**
   * The incarnation's age at which every mandate for another primary has ended, and so how much longer its quarantine is (P4). 0 if its
   * server has replaced no other, or was declared new since it did.
   */
  extraQuarantineMs(marker: Marker): number {
    if (this.#source === "cluster")
      return this.#terms.restartGuard === "trust" || marker.declared === "init" ? 0 : MANDATE_MS;
    const record = this.#record;
    if (record?.incarnation !== marker.incarnation || (record.epoch === 0 && !this.#isSuccessor)) return 0;
    if (marker.declared === "init" && (record.isFirst || marker.sinceUs >= record.sinceUs)) return 0;
    const namedAfterMs = Math.ceil(Math.max(0, record.sinceUs - marker.sinceUs) / 1_000);
    return namedAfterMs + handOverMs(this.#source, this.#terms);
  }

  #ask(runId: string, marker: Marker | undefined): Promise<Confirmation> {
    const confirm = (knocks?: boolean) => this.#connection.authority.confirm(runId, knocks);
    return this.#refusedProbes?.confirm(confirm, marker?.declared === "init") ?? confirm();
  }

  get #isGuarded(): boolean {
    return this.#terms.restartGuard !== "trust" && this.#terms.access !== "reader";
  }

  /** Whether the server may have taken the place of another primary (P4). */
  get #isSuccessor(): boolean {
    const isMovable =
      this.#source === "address" && (this.#terms.isAddressMovable || this.#history.hidesPromotion);
    return isMovable || this.#history.lineage === "successor";
  }

  /** The Sentinels have named this server again, so another one may have been the primary in between. */
  get #isRecordOutdated(): boolean {
    return this.#record !== undefined && this.#record.epoch !== this.#held?.epoch;
  }
}

/**
 * How long after the first mandate for a new primary a client can still have one for the old (P4). A node's clock counts it, which may be
 * fast by `driftFactor`, while an address moves in real time.
 */
export function handOverMs(
  source: Authority["kind"],
  terms: Pick<SafetyTerms, "addressMoveMs" | "driftFactor">,
): number {
  return MANDATE_MS + (source === "address" ? Math.ceil(terms.addressMoveMs / (1 - terms.driftFactor)) : 0);
}
