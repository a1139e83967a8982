/**
 * Decides whether one server may vote. It encodes the calls of the VOTE script and decodes their replies; no other code turns a reply of
 * Redis into a granted lock.
 *
 * A server that restarts or fails over may forget a lock that is still valid, and grant it again. So admission.ts gives each incarnation
 * (the time between two data losses) a quarantine that outlasts such locks, and this file enforces it: a grant counts only if it comes
 * from the incarnation that this client admitted, after its quarantine. The exception is `extendInQuarantine`. The grant must then pass
 * vote-checks.ts.
 *
 * `restartGuard: "trust"` does without quarantines and mandates. spec/glossary.md explains the terms, and spec/algorithm.md has the
 * numbered rules.
 * Kernel: mutual exclusion and growing fences (S1, S2) depend on this file (spec/audit.md).
 */
import type { Clock, Instant } from "../../clock/clock.ts";
import type { NodeTime } from "../../clock/node-time.ts";
import { MANDATE_MS, mandateEnd, type MandateState } from "../../redis/mandate/authority.ts";
import { Mandate, type NamedConnection, type WriteRecord } from "../../redis/mandate/mandate.ts";
import type { Reader } from "../../redis/reader.ts";
import type { SafetyTerms } from "../../node/configuration.ts";
import type { OwnKeys } from "../../node/key-names.ts";
import type { Faulted, Marker, Request, Vote } from "../../node/lock-node.ts";
import { firstFloorOf, knownNode, parseMarker } from "../../node/marker-text.ts";
import type { AdmitReply, AdmitRequest } from "../../node/format/admission.ts";
import type { Answer } from "../../node/wire/batch.ts";
import { decodeVotes } from "../../node/wire/replies.ts";
import * as codec from "../../node/wire/script-codec.ts";
import type { Wire } from "../../node/wire/wire.ts";
import type { ReplicaWaits } from "../../redis/requests/replica-waits.ts";
import { quarantineOf, uncheckedQuarantineEndUs } from "./admission-rules.ts";
import { IncarnationWatch } from "./incarnation-watch.ts";
import { mayEvict, type NodeStatus, type ServerInfo } from "./node-status.ts";
import { ReplicaWatch } from "./replica-wait.ts";
import { READING_MS, VoteChecks } from "./vote-checks.ts";
import {
  continuesLease,
  IN_QUARANTINE,
  passedIncarnationCheck,
  type Requests,
  UNCONFIRMED,
  withEach,
  withoutLocks,
  withReply,
} from "./votes.ts";

export interface NodeTerms {
  readonly safety: SafetyTerms;
  readonly index: number;
  readonly fleetSize: number;
  readonly ownKeys: OwnKeys;
  /** How long a released key's record stays while there is room (N11). Infinity, the default: every record stays for `fenceTtlMs`. */
  readonly forgetAfterMs?: number;
  readonly nodeTime: Pick<NodeTime, "estimateUs" | "nodeUs" | "observe">;
}

/** Trusted to return each command's own reply, and to change `session` with the socket. */
interface Transport extends NamedConnection, Reader {
  readonly name: string;
  /** The prefix of the user's client. */
  readonly keyPrefix: string;
  readonly server?: { readonly replicas: Pick<ReplicaWaits, "wait"> } | undefined;
}

/**
 * What the guard needs from its `RedisNode`. Safety relies only on `admit` and `writeMandate`, which must run their script and return its
 * reply.
 */
export interface GuardHost {
  /** Reads the server's INFO, time and marker, or joins a reading asked for since `since`. Resolves once admission.ts has judged it. */
  reread(since?: Instant): Promise<void>;
  redial(): void;
  /** Resolves once an `askAuthority` has settled whose mandate could last until `neededAt`, whether this call started it or an earlier one. */
  renewMandate(neededAt: Instant): Promise<void>;
  readonly changed: () => void;
  replicasFellShort(): void;
  /** Turns an error into a failed vote. Without an error, the vote says that the connection has ended. */
  faultOf(error?: unknown): Faulted;
  admit(request: AdmitRequest): Promise<AdmitReply | Faulted>;
  readonly writeMandate: WriteRecord;
}

/** An encoded call of VOTE. The caller is trusted to send it at once, and to give the server's reply to `decode`. */
export interface VoteCall {
  readonly wire: Wire;
  readonly requests: Requests;
  /** Receives the votes from `decode`. After an error, or if `decode` returns false, the caller must pass it failed votes instead. */
  readonly answer: Answer;
  readonly decode: Decode;
}

/**
 * Under `restartGuard: "trust"`, how long the script may skip INFO after it has verified the incarnation. A longer time saves few INFO
 * calls, and lets a promotion go unnoticed for longer (G11).
 */
export const INCARNATION_CHECK_MS = 100;

export class NodeGuard {
  readonly host: GuardHost;
  readonly transport: Transport;
  readonly terms: SafetyTerms;
  readonly clock: Clock;
  readonly markerKey: string;
  readonly releaseKeys: codec.CallKeys;
  readonly index: number;
  readonly fleetSize: number;
  /** Set only by holdfast/redlock, where each database of a server has its own vote. Otherwise a server has one (G2). */
  readonly database: number | undefined;
  readonly watch: IncarnationWatch = new IncarnationWatch();
  readonly mandate: Mandate;
  /** The leading arguments of a call while the node may not vote. They name no incarnation, so the script grants no lock (N1). */
  readonly unadmittedHead: Wire;
  status: NodeStatus = { kind: "connecting" };
  /** Whether the node had already been admitted on the same session when it got its present status. */
  wasJustAdmitted = false;
  /** The last reading, kept while the node is unreachable. */
  server: ServerInfo | undefined;
  wasAdmitted = false;
  /** Whether an ADMIT is under way. */
  isAdmitting = false;
  /** The session whose ACL user was refused a key. Its calls omit the list of records, which only serves to delete old ones (N11). */
  sessionWithoutList: number | undefined;
  /** Whether the server has refused INFO in a script (G1). */
  refusesInfo = false;
  #replicas: ReplicaWatch;
  readonly #nodeTime: NodeTerms["nodeTime"];
  readonly #callKeys: codec.CallKeys;
  readonly #keysWithoutList: codec.CallKeys;
  #head: Wire;
  #anySlotHead: Wire | undefined;
  #incarnationCheck = { session: -1, until: -Infinity, untilUs: 0 };
  /** Set once the quarantine is over and no `staleAfterMs` applies, so that `mayVote` need not read the clock. */
  #votesForGood = false;
  /** When the last INFO was asked for. */
  #readAt: Instant = -Infinity;
  #readSession: number | undefined;
  #admittedSession: number | undefined;

  constructor(transport: Transport, terms: NodeTerms, clock: Clock, host: GuardHost) {
    const { safety, index, ownKeys } = terms;
    safety.configuration?.assertTerms(safety);
    this.host = host;
    this.index = index;
    this.fleetSize = terms.fleetSize;
    this.database = safety.databases?.[index];
    this.#replicas = new ReplicaWatch(clock);
    this.mandate = new Mandate(transport, safety, clock, (usedUntil) =>
      this.watch.confirmed(usedUntil, transport.authority.kind !== "address"),
    );
    this.transport = transport;
    this.terms = safety;
    this.#nodeTime = terms.nodeTime;
    this.clock = clock;
    this.markerKey = ownKeys.marker;
    this.releaseKeys = codec.releaseKeysOf(ownKeys);
    this.#callKeys = codec.callKeysOf(ownKeys, Number.isFinite(terms.forgetAfterMs));
    this.#keysWithoutList = codec.callKeysOf(ownKeys);
    this.#head = this.unadmittedHead = this.headFor(undefined, 0);
  }

  get name(): string {
    return this.transport.name;
  }

  /** Whether a failover could replace this server, judging by the last reading or a later marker. Its grants then need a mandate (P1). */
  get needsMandate(): boolean {
    return this.watch.needsMandate;
  }

  /** A new term begins with each incarnation, and each time that the Sentinels name it again (E5, E6). */
  get firstFloor(): number | undefined {
    const [{ status }, { leadMs }] = [this, this.terms];
    if (status.kind !== "admitted") return undefined;
    const namedAgainUs = this.mandate.namedAgainUs(status.marker);
    return Math.max(firstFloorOf(status.marker, leadMs), namedAgainUs && namedAgainUs + leadMs * 1_000);
  }

  become(status: NodeStatus): void {
    if (this.status.kind === "admitted") this.#admittedSession = this.transport.session;
    this.wasJustAdmitted = this.#admittedSession === this.transport.session;
    this.status = status;
    this.server = status.server ?? this.server;
    this.#votesForGood = false;
    this.#anySlotHead = undefined;
    this.wasAdmitted ||= status.kind === "admitted";
    if (status.kind === "admitted") this.#learn(status.marker);
    // A new session may reach another server, or pass the login.
    if (status.kind === "excluded") this.host.redial();
    this.host.changed();
  }

  /** The rest of the quarantine by the node's clock or this client's, whichever is longer, so that a jump of one cannot shorten it (N2). */
  quarantineLeftMs(now: Instant): number {
    const { status } = this;
    if (status.kind !== "admitted" || status.votesFrom === -Infinity) return 0;
    const ageMs = ((this.#nodeTime.nodeUs(this.index, now) ?? Infinity) - status.marker.sinceUs) / 1_000;
    return Math.max(0, Math.ceil(Math.max(status.quarantineMs - ageMs, status.votesFrom - now)));
  }

  mandateState(now?: Instant): MandateState {
    const { status } = this;
    if (!this.needsMandate || status.kind !== "admitted") return "held";
    if (this.mandate.covers(status.server.runId, this.transport.session, now ?? this.clock.now()))
      return "held";
    return this.mandate.fault === undefined ? "lapsed" : "denied";
  }

  /** Whether the server needs a mandate, and the last request for one failed. An earlier mandate may still be valid (P1). */
  get isMandateRefused(): boolean {
    return this.status.kind === "admitted" && this.needsMandate && this.mandate.fault !== undefined;
  }

  /** This and `now` only decide when renewal.ts asks. */
  get mandateMs(): number {
    return mandateEnd(0, this.terms.driftFactor);
  }

  get now(): Instant {
    return this.clock.coarseNow();
  }

  async askAuthority(): Promise<void> {
    if (this.status.kind !== "admitted") return;
    await this.mandate.renew(this.status.server.runId, this.status.marker);
    const { status } = this;
    // A new Sentinel epoch means that another primary may have served meanwhile, so the server must be admitted again (P5).
    if (status.kind === "admitted" && this.mandate.lacksRecord(status.marker)) void this.host.reread();
  }

  /** Whether the last INFO is too old for a request sent at `instant`, whose grant must then wait for a new one (G14). */
  isReadingOldAt(instant: Instant): boolean {
    return instant > this.#readAt + READING_MS;
  }

  /** Makes grants wait for a new INFO, however recent the last one is (G14). */
  outdateReading(): void {
    this.#readAt = -Infinity;
  }

  /** Call with each new INFO, before the status changes: admission depends on what it shows of the server's replication (G10, G14, P1). */
  noteReading(server: ServerInfo): void {
    this.#readAt = server.askedAt;
    this.#readSession = this.transport.session;
    if (server.runId !== this.server?.runId) this.#replicas = new ReplicaWatch(this.clock);
    this.#replicas.see(server.replicas ?? 0);
    this.mandate.noteReading(server);
    this.watch.needsMandate = this.mandate.isNeeded(server, server.marker);
  }

  /**
   * Records when the known incarnation was last heard, since a successor that began earlier may lack its grants (G6). `hasPassed`: the
   * script verified the incarnation. Other replies are ignored until this session has had a reading, since a new server may have sent
   * them.
   */
  noteReply(askedAt: Instant, at: Instant, hasPassed: boolean): void {
    if (hasPassed || this.#readSession === this.transport.session) this.watch.heard(askedAt, at, hasPassed);
  }

  /** Whether scripts skip INFO, and so cannot see a change of the server's ids (G1). */
  get skipsInfo(): boolean {
    return !this.terms.infoInScripts || this.refusesInfo || (this.server?.lacks.length ?? 0) > 0;
  }

  /**
   * Lockers whose calls have the same `name` may share one ADMIT. The name omits the two times that differ between lockers. That is safe
   * because each locker checks the incarnation's start again on the reply, in admission.ts (G6).
   */
  admitCall(request: AdmitRequest): { readonly name: string; readonly call: () => Wire } {
    const [marker, { clockWindowMs }] = [this.markerKey, this.terms];
    const facts = this.skipsInfo ? { isAll: true, evictedKeys: this.server?.evictedKeys } : { isAll: false };
    const name = JSON.stringify([marker, clockWindowMs, facts, { ...request, tauUs: 0, notBeforeUs: 0 }]);
    return {
      name,
      call: () => codec.admitCall(marker, codec.admissionWire(request, this.terms, facts)),
    };
  }

  /**
   * Whether the node is admitted, out of quarantine, and within `staleAfterMs` of its last contact, by this client's clock. The script
   * checks the quarantine again by the node's clock (N2, G7).
   */
  readonly mayVote = (): boolean => {
    const { status } = this;
    if (this.#votesForGood || status.kind !== "admitted") return this.#votesForGood;
    const now = this.clock.now();
    this.#votesForGood = now >= status.votesFrom && status.votesUntil === Infinity;
    return now >= status.votesFrom && now <= status.votesUntil;
  };

  /** A request omits the ttl that the head of its call carries, so both are encoded here, from the same terms. */
  encode(request: Request): codec.EncodedRequest {
    return codec.encodeRequest(codec.withKeyPrefix(request, this.transport.keyPrefix), this.terms.ttlMs);
  }

  vote(requests: Requests, answer: Answer): VoteCall {
    const head = this.mayVote() ? this.#head : this.unadmittedHead;
    return this.#call(requests, head, uncheckedQuarantineEndUs(this.status), this.mayVote, answer);
  }

  /**
   * Lets a valid lease extend or restore its lock on a node in quarantine, so that it survives a restart or failover (E4). Returns
   * undefined for other requests, and if the lease ends before the last mandate for a former primary does: that primary could still grant
   * the key.
   *
   * If the node refuses, the caller gets `refusal` ("quarantined"). A missing lock is no loss here, since the quarantine keeps rivals out.
   */
  extendInQuarantine(request: Request, refusal: Vote, reply: (vote: Vote) => void): VoteCall | undefined {
    const { status } = this;
    if (!continuesLease(request) || status.kind !== "admitted") return undefined;
    const { marker } = status;
    const counts = () => this.#outlastsOtherMandates(marker, request.validUntil);
    if (!counts()) return undefined;
    const counted = (vote: Vote): Vote => {
      if (vote.kind === "granted") return counts() ? { ...vote, quarantine: refusal } : UNCONFIRMED;
      return vote.kind === "refused" ? withReply(refusal, vote, marker) : vote;
    };
    return this.#call([this.encode(request)], this.headFor(marker, 0), 0, counts, ([vote = refusal]) =>
      reply(withEach(vote, counted)),
    );
  }

  #outlastsOtherMandates({ incarnation }: Marker, validUntil: Instant = -Infinity): boolean {
    const { status } = this;
    if (status.kind !== "admitted" || status.marker.incarnation !== incarnation) return false;
    return validUntil >= status.extendsFrom;
  }

  /**
   * Encodes a call, with the decoder that judges its reply. Grants before `fromUs`, by the node's clock, don't count. If the votes have to
   * wait for a new INFO, `isAllowed` says afterwards whether the node may still cast them.
   */
  #call(requests: Requests, head: Wire, fromUs: number, isAllowed: () => boolean, answer: Answer): VoteCall {
    const { server, needsMandate } = this;
    const checks = new VoteChecks(
      this,
      requests,
      this.skipsInfo,
      head === this.unadmittedHead ? undefined : isAllowed,
    );
    const { session, askedAt } = checks;
    const provenUntilUs = checks.skippedInfo ? Number.MAX_SAFE_INTEGER : this.#provenUntilUs(checks);
    const keys = session === this.sessionWithoutList ? this.#keysWithoutList : this.#callKeys;
    const wire = codec.voteCall(requests, head, this.#nodeTime.estimateUs(askedAt), provenUntilUs, keys);
    const decode: Decode = (reply, onVotes) => {
      const at = this.clock.coarseNow();
      const found = decodeVotes(reply, requests, at - askedAt);
      if (found === undefined) return false;
      const { nowUs, marker } = found;
      const votes = nowUs < fromUs ? withoutLocks(requests, found.votes, IN_QUARANTINE) : found.votes;
      const hasPassed = passedIncarnationCheck(requests, votes);
      if (!checks.awaitsReading) this.noteReply(askedAt, at, hasPassed);
      this.#nodeTime.observe(this.index, nowUs, askedAt, at);
      if (this.terms.restartGuard === "trust" && nowUs > provenUntilUs && hasPassed)
        this.#incarnationCheck = {
          session,
          until: at + INCARNATION_CHECK_MS,
          untilUs: nowUs + INCARNATION_CHECK_MS * 1_000,
        };
      if ((marker !== undefined && this.#noteMarker(marker, session)) || needsMandate)
        checks.mandated = server;
      onVotes?.(votes);
      checks.apply(votes, answer);
      return true;
    };
    return { wire, requests, answer, decode };
  }

  /** Until when, by its clock, the script may skip INFO (G11). */
  #provenUntilUs({ session, askedAt }: VoteChecks): number {
    const proof = this.#incarnationCheck;
    return session === proof.session && askedAt < proof.until ? proof.untilUs : 0;
  }

  /** Learns from the marker that a reply carries if the client's copy is outdated. True if it shows that the server needs a mandate (P1). */
  #noteMarker(text: unknown, session: number): boolean {
    const marker = parseMarker(text);
    if (marker === undefined || this.server === undefined) return false;
    const wasRefused = this.isMandateRefused;
    if (session === this.transport.session) this.#learn(marker);
    if (this.isMandateRefused !== wasRefused) this.host.changed();
    return this.mandate.isNeeded(this.server, marker);
  }

  async replicaFault(session: number, isNewLock: boolean): Promise<Faulted | undefined> {
    // WAIT covers only the writes of its own session, so it would succeed on a new one.
    if (session !== this.transport.session) return this.host.faultOf();
    const watch = this.#replicas;
    const request = watch.requestFor(this.terms, isNewLock);
    try {
      const result = await this.transport.server?.replicas.wait(request);
      if (result === undefined) return this.host.faultOf();
      if (result.acknowledged < request.replicas) this.host.replicasFellShort();
      return watch.faultOf(request, result);
    } catch (error) {
      return this.host.faultOf(error);
    }
  }

  /** Updates the copy of the marker that calls carry. Ignores the marker of another incarnation, which admission.ts must judge first. */
  #learn(marker: Marker): void {
    const { status } = this;
    if (status.kind !== "admitted" || marker.incarnation !== status.marker.incarnation) return;
    this.#head = this.headFor(marker, status.quarantineMs);
    this.watch.needsMandate = this.mandate.isNeeded(status.server, marker);
  }

  /** A lock whose record is evicted ends only by Redis's expiry (N10). */
  get lingerMs(): number {
    return this.server && mayEvict(this.server) ? 0 : this.terms.lingerMs;
  }

  /** `marker`: or only a name for it (D4). */
  headFor(marker: Marker | string | undefined, quarantineMs: number): Wire {
    const { lingerMs } = this;
    const terms = { ...this.terms, lingerMs, quarantineMs, usualTtlMs: this.terms.ttlMs };
    const known =
      typeof marker === "object"
        ? knownNode(marker, terms)
        : { marker: marker ?? "", floor: 0, votesFromUs: 0 };
    return codec.callHead(known, terms, terms.usualTtlMs);
  }

  /** For a hash slot whose marker is unknown: any incarnation of this process may vote, after the shortest quarantine (D4). */
  get anySlotHead(): Wire {
    const ownMs = quarantineOf(0, this.terms);
    return (this.#anySlotHead ??= this.headFor(this.server?.runId, ownMs && ownMs + MANDATE_MS));
  }

  /**
   * Call before a request is sent in one of this primary's hash slots. The result applies the server's own checks to the votes, which came
   * under the slot's `marker` (G10, G14, G19). slot-guard.ts has the rest.
   */
  checksOfSlot(
    requests: Requests,
    skippedInfo: boolean,
  ): (votes: readonly Vote[], marker: Marker | undefined, answer: Answer) => void {
    const checks = new VoteChecks(this, requests, skippedInfo, () => true);
    return (votes, marker, answer) => {
      if (marker !== undefined && checks.status.kind === "admitted")
        checks.status = { ...checks.status, marker };
      checks.apply(votes, answer);
    };
  }
}

type Decode = (reply: unknown, onVotes?: Answer) => boolean;
