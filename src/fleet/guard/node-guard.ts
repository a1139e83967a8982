/**
 * Writes and reads the calls of the VOTE script, under the restart guard and the mandate. No other code turns a reply of Redis into a granted lock.
 * Kernel: S1 and S2 hang on this file (docs/audit.md).
 */
import type { Clock, Instant } from "../../clock/clock.ts";
import type { NodeTime } from "../../clock/node-time.ts";
import type { OpenSession } from "../../redis/mandate/address.ts";
import type { MandateState } from "../../redis/mandate/authority.ts";
import { Mandate, type NamedConnection, type WriteRecord } from "../../redis/mandate/mandate.ts";
import type { SafetyTerms } from "../../node/configuration.ts";
import type { OwnKeys } from "../../node/key-names.ts";
import type {
  AcquireRequest,
  ExtendRequest,
  Faulted,
  Marker,
  Refused,
  Request,
  Vote,
} from "../../node/lock-node.ts";
import { knownNode, parseMarker } from "../../node/marker-text.ts";
import type { Admission, AdmitRequest } from "../../node/memory/node-admission.ts";
import type { Answer } from "../../node/wire/batch.ts";
import { decodeVotes } from "../../node/wire/replies.ts";
import * as codec from "../../node/wire/script-codec.ts";
import type { Wire } from "../../node/wire/wire.ts";
import type { ReplicaWaits } from "../../redis/requests/replica-waits.ts";
import { uncheckedQuarantineEndUs } from "./admission-rules.ts";
import { IncarnationWatch } from "./incarnation-watch.ts";
import type { NodeStatus, ServerInfo } from "./node-status.ts";
import { REPLICA_LEFT, ReplicaWatch, withEach, withoutGrant } from "./replica-wait.ts";

export interface NodeTerms {
  readonly safety: SafetyTerms;
  readonly index: number;
  readonly fleetSize: number;
  readonly ownKeys: OwnKeys;
  /** N11: how long a released key's record stays while there is room. Infinity, the default: every record stays for `fenceTtlMs`. */
  readonly forgetAfterMs?: number;
  readonly nodeTime: Pick<NodeTime, "estimateUs" | "nodeUs" | "observe">;
}

/** Trusted to return each command's own reply, and to change `session` with the socket. */
interface Transport extends NamedConnection {
  readonly name: string;
  /** The prefix of the user's client. */
  readonly keyPrefix: string;
  readonly server?: { readonly replicas: Pick<ReplicaWaits, "wait"> } | undefined;
}

/** What the guard asks of the node that holds it. Only the last two are trusted: to run their script, and return its reply. */
export interface GuardHost {
  /** Resolves once a new reading of the server, or one that was under way, has been judged. */
  reread(): Promise<void>;
  redial(): void;
  /** Resolves once `askAuthority` has settled, whether this call started it or an earlier one. */
  renewMandate(): Promise<void>;
  readonly changed: () => void;
  replicasFellShort(): void;
  /** Without an error: the session has ended. */
  faultOf(error?: unknown): Faulted;
  admit(request: AdmitRequest): Promise<Admission | Faulted>;
  readonly writeMandate: WriteRecord;
}

export type Requests = readonly codec.EncodedRequest[];

/** A call of VOTE. Its holder is trusted to send it at once, and to give the server's reply to `decode`. */
export interface VoteCall {
  readonly wire: Wire;
  readonly requests: Requests;
  /** `decode` calls it. The holder does so with faults after an error, or if `decode` returns false. */
  readonly answer: Answer;
  readonly decode: Decode;
}

/** How a call was sent. */
interface Sent {
  readonly session: number;
  /** The server, if its votes count only under a mandate. */
  readonly mandated: ServerInfo | undefined;
}

/** How a call was sent while the last INFO was old (G14). */
interface SentEarly extends Sent {
  readonly askedAt: Instant;
  readonly incarnation: string;
  readonly isAllowed: () => boolean;
}

/** G14: a little more than the time between check-ups, so that a locker in use never waits for one. */
const READING_MS = 6_000;

/** G11: longer saves few INFO calls; it is also how long a promotion can go unnoticed. */
export const INCARNATION_CHECK_MS = 100;

export class NodeGuard {
  readonly host: GuardHost;
  readonly index: number;
  readonly fleetSize: number;
  /** G2: nodes on one server each have a vote only if they differ in this. Undefined except in holdfast/redlock. */
  readonly database: number | undefined;
  readonly watch: IncarnationWatch = new IncarnationWatch();
  readonly mandate: Mandate;
  status: NodeStatus = { kind: "connecting" };
  /** Whether the status is from the session on which the last admission ended. */
  wasJustAdmitted = false;
  /** The last reading, kept while the node is unreachable. */
  server: ServerInfo | undefined;
  wasAdmitted = false;
  /** Whether an ADMIT is under way. */
  isAdmitting = false;
  /** N11: the session whose user may not name the list of records. */
  sessionWithoutList: number | undefined;
  /** Whether the server reports no ids, or refuses INFO in scripts. */
  #lacksInfo = false;
  #replicas: ReplicaWatch;
  readonly #transport: Transport;
  readonly #terms: SafetyTerms;
  readonly #nodeTime: NodeTerms["nodeTime"];
  readonly #clock: Clock;
  readonly #markerKey: string;
  readonly #callKeys: codec.CallKeys;
  readonly #keysWithoutList: codec.CallKeys;
  /** Names no incarnation, so the script grants no lock (N1). */
  readonly #unadmittedHead: Wire;
  #head: Wire;
  #incarnationCheck = { session: -1, until: -Infinity, untilUs: 0 };
  /** Saves `mayVote` its clock reading. */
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
    this.#transport = transport;
    this.#terms = safety;
    this.#nodeTime = terms.nodeTime;
    this.#clock = clock;
    this.#markerKey = ownKeys.marker;
    this.#callKeys = codec.callKeysOf(ownKeys, Number.isFinite(terms.forgetAfterMs));
    this.#keysWithoutList = codec.callKeysOf(ownKeys);
    this.#head = this.#unadmittedHead = this.#headFor(undefined, 0);
  }

  get name(): string {
    return this.#transport.name;
  }

  /** For commands on which no vote depends. */
  get connection(): OpenSession {
    return this.#transport;
  }

  /** P1, by the last reading or a later marker. */
  get needsMandate(): boolean {
    return this.watch.needsMandate;
  }

  become(status: NodeStatus): void {
    if (this.status.kind === "admitted") this.#admittedSession = this.#transport.session;
    this.wasJustAdmitted = this.#admittedSession === this.#transport.session;
    this.status = status;
    this.server = status.server ?? this.server;
    this.#votesForGood = false;
    this.wasAdmitted ||= status.kind === "admitted";
    if (status.kind === "admitted") this.#learn(status.marker);
    // A new session may reach another server, or pass the login.
    if (status.kind === "excluded") this.host.redial();
    this.host.changed();
  }

  /** N2: by the node's clock or this client's, whichever leaves more. */
  quarantineLeftMs(now: Instant): number {
    const { status } = this;
    if (status.kind !== "admitted" || status.votesFrom === -Infinity) return 0;
    const ageMs = ((this.#nodeTime.nodeUs(this.index, now) ?? Infinity) - status.marker.sinceUs) / 1_000;
    return Math.max(0, Math.ceil(Math.max(status.quarantineMs - ageMs, status.votesFrom - now)));
  }

  mandateState(now?: Instant): MandateState {
    const { status } = this;
    if (!this.needsMandate || status.kind !== "admitted") return "held";
    if (this.mandate.covers(status.server.runId, this.#transport.session, now ?? this.#clock.now()))
      return "held";
    return this.mandate.fault === undefined ? "lapsed" : "denied";
  }

  /** P1: whether the authority has refused a mandate that the server needs. An earlier one may still last. */
  get isMandateRefused(): boolean {
    return this.status.kind === "admitted" && this.needsMandate && this.mandate.fault !== undefined;
  }

  async askAuthority(): Promise<void> {
    if (this.status.kind !== "admitted") return;
    await this.mandate.renew(this.status.server.runId, this.status.marker);
    const { status } = this;
    if (status.kind === "admitted" && this.mandate.lacksRecord(status.marker)) void this.host.reread(); // P5
  }

  /** G14: whether a grant for a request of this instant must wait for a new INFO. */
  isReadingOldAt(instant: Instant): boolean {
    return instant > this.#readAt + READING_MS;
  }

  /** G14: grants wait for a new INFO, however recent the last one is. */
  outdateReading(): void {
    this.#readAt = -Infinity;
  }

  /** G10, G14, P1: call with each new INFO, before the status changes. */
  noteReading(server: ServerInfo): void {
    this.#readAt = server.askedAt;
    this.#readSession = this.#transport.session;
    if (server.runId !== this.server?.runId) this.#replicas = new ReplicaWatch(this.#clock);
    this.#replicas.see(server.replicas ?? 0);
    this.mandate.noteReading(server);
    this.watch.needsMandate = this.mandate.isNeeded(server, server.marker);
  }

  /** G6. `hasPassed`: the check of the incarnation (N1). Any other reply on a session that hasn't been read may come from the next server. */
  noteReply(askedAt: Instant, at: Instant, hasPassed: boolean): void {
    if (hasPassed || this.#readSession === this.#transport.session) this.watch.heard(askedAt, at, hasPassed);
  }

  noteInfo(isLacking: boolean): void {
    this.#lacksInfo = isLacking;
  }

  /** G1: scripts do without the server's ids only by an option, or under `trust` in a single server that lacks them. */
  get skipsInfo(): boolean {
    const { infoInScripts, restartGuard } = this.#terms;
    const mayLack = this.fleetSize === 1 && restartGuard === "trust";
    return !infoInScripts || (this.#lacksInfo && mayLack);
  }

  /** Lockers may share an ADMIT with the same `name`. It omits their clocks: admission.ts checks G6 again on the reply. */
  admitCall(request: AdmitRequest): { readonly name: string; readonly call: () => Wire } {
    const [marker, { clockWindowMs }] = [this.#markerKey, this.#terms];
    const isAll = this.skipsInfo;
    const name = JSON.stringify([marker, clockWindowMs, isAll, { ...request, tauUs: 0, notBeforeUs: 0 }]);
    return {
      name,
      call: () => codec.admitCall(marker, codec.admissionWire(request, this.#terms, { isAll })),
    };
  }

  /** N2 and G7 by this client's clock; the script checks N2 by the node's. */
  readonly mayVote = (): boolean => {
    const { status } = this;
    if (this.#votesForGood || status.kind !== "admitted") return this.#votesForGood;
    const now = this.#clock.now();
    this.#votesForGood = now >= status.votesFrom && status.votesUntil === Infinity;
    return now >= status.votesFrom && now <= status.votesUntil;
  };

  /** A request omits the ttl that the head of its call carries, so both are encoded here, from the same terms. */
  encode(request: Request): codec.EncodedRequest {
    return codec.encodeRequest(codec.withKeyPrefix(request, this.#transport.keyPrefix), this.#terms.ttlMs);
  }

  vote(requests: Requests, answer: Answer): VoteCall {
    const head = this.mayVote() ? this.#head : this.#unadmittedHead;
    return this.#call(requests, head, uncheckedQuarantineEndUs(this.status), this.mayVote, answer);
  }

  /**
   * E4: the call for an extension or a top-up although the node is in quarantine, if the lock's validity outlasts every mandate for another
   * primary. Undefined otherwise. `refusal` replaces each vote but a grant: the quarantine still protects a lease whose lock the node lacks.
   */
  extendInQuarantine(request: Request, refusal: Vote, reply: (vote: Vote) => void): VoteCall | undefined {
    const { status } = this;
    if (!continuesLease(request) || status.kind !== "admitted") return undefined;
    const { marker } = status;
    const counts = () => this.#outlastsOtherMandates(marker, request.validUntil);
    if (!counts()) return undefined;
    const counted = (vote: Vote): Vote => {
      if (vote.kind === "granted") return counts() ? { ...vote, quarantine: refusal } : UNCONFIRMED;
      return vote.kind === "refused" ? withReply(refusal, vote) : vote;
    };
    return this.#call([this.encode(request)], this.#headFor(marker, 0), 0, counts, ([vote = refusal]) =>
      reply(withEach(vote, counted)),
    );
  }

  #outlastsOtherMandates({ incarnation }: Marker, validUntil: Instant = -Infinity): boolean {
    const { status } = this;
    if (status.kind !== "admitted" || status.marker.incarnation !== incarnation) return false;
    return validUntil >= status.extendsFrom;
  }

  /** `fromUs`: the earliest time of a grant that counts. `isAllowed`: whether the node may still cast these votes, after a new reading. */
  #call(requests: Requests, head: Wire, fromUs: number, isAllowed: () => boolean, answer: Answer): VoteCall {
    const nodeTime = this.#nodeTime;
    const { session } = this.#transport;
    const { server } = this;
    const neededMandate = this.needsMandate;
    const askedAt = this.#clock.coarseNow();
    const isProven = session === this.#incarnationCheck.session && askedAt < this.#incarnationCheck.until;
    const provenUntilUs = this.skipsInfo
      ? Number.MAX_SAFE_INTEGER
      : isProven
        ? this.#incarnationCheck.untilUs
        : 0;
    const keys = session === this.sessionWithoutList ? this.#keysWithoutList : this.#callKeys;
    const wire = codec.voteCall(requests, head, nodeTime.estimateUs(askedAt), provenUntilUs, keys);
    const incarnation =
      head === this.#unadmittedHead ? undefined : this.#unconfirmedIncarnation(requests, askedAt);
    if (incarnation !== undefined) void this.host.reread();
    const decode: Decode = (reply, onVotes) => {
      const at = this.#clock.coarseNow();
      const found = decodeVotes(reply, requests, at - askedAt);
      if (found === undefined) return false;
      const { nowUs, marker } = found;
      const votes = nowUs < fromUs ? withoutLocks(requests, found.votes, IN_QUARANTINE) : found.votes;
      const hasPassed = passedIncarnationCheck(requests, votes);
      if (incarnation === undefined) this.noteReply(askedAt, at, hasPassed);
      nodeTime.observe(this.index, nowUs, askedAt, at);
      if (this.#terms.restartGuard === "trust" && nowUs > provenUntilUs && hasPassed)
        this.#incarnationCheck = {
          session,
          until: at + INCARNATION_CHECK_MS,
          untilUs: nowUs + INCARNATION_CHECK_MS * 1_000,
        };
      const needsMandate = (marker !== undefined && this.#noteMarker(marker, session)) || neededMandate;
      onVotes?.(votes);
      const sent = { session, mandated: needsMandate ? server : undefined };
      if (incarnation === undefined) this.#answer(requests, votes, sent, answer);
      else
        void this.#answerAfterReading(requests, votes, { ...sent, askedAt, incarnation, isAllowed }, answer);
      return true;
    };
    return { wire, requests, answer, decode };
  }

  /** G14: the admitted incarnation, if these requests need a new INFO to confirm it. */
  #unconfirmedIncarnation(requests: Requests, askedAt: Instant): string | undefined {
    const { status } = this;
    const isOld = this.isReadingOldAt(askedAt) && requests.some(codec.acquiresOrExtends);
    return isOld && status.kind === "admitted" ? status.marker.incarnation : undefined;
  }

  /** G14: only INFO shows an eviction, a new eviction policy or a new replica. */
  async #answerAfterReading(
    requests: Requests,
    votes: readonly Vote[],
    sent: SentEarly,
    answer: Answer,
  ): Promise<void> {
    const { session, askedAt } = sent;
    if (this.isReadingOldAt(askedAt)) await this.host.reread();
    // That reading may have been in flight since before a pause of this process.
    if (this.isReadingOldAt(askedAt)) await this.host.reread();
    if (!this.#isConfirmedByReading(sent)) return answer(withoutLocks(requests, votes, UNCONFIRMED));
    // G6: not before now. A refusal from a later incarnation would make that one look as if it had replaced the known one just now.
    this.watch.heard(askedAt, this.#clock.coarseNow());
    const mandated = sent.mandated ?? (this.needsMandate ? this.server : undefined);
    this.#answer(requests, votes, { session, mandated }, answer);
  }

  #isConfirmedByReading({ session, askedAt, incarnation, isAllowed }: SentEarly): boolean {
    const { status } = this;
    if (session !== this.#transport.session || this.isReadingOldAt(askedAt)) return false;
    return status.kind === "admitted" && status.marker.incarnation === incarnation && isAllowed();
  }

  /** Takes the marker in a reply. True if it shows that the server needs a mandate (P1). */
  #noteMarker(text: unknown, session: number): boolean {
    const marker = parseMarker(text);
    if (marker === undefined || this.server === undefined) return false;
    const wasRefused = this.isMandateRefused;
    if (session === this.#transport.session) this.#learn(marker);
    if (this.isMandateRefused !== wasRefused) this.host.changed();
    return this.mandate.isNeeded(this.server, marker);
  }

  #answer(requests: Requests, votes: readonly Vote[], sent: Sent, answer: Answer): void {
    const isFinal = sent.mandated === undefined && this.#terms.waitReplicas === 0;
    if (isFinal || !requests.some(codec.acquiresOrExtends)) answer(votes);
    else void this.#confirmed(requests, votes, sent).then(answer);
  }

  /** The votes, without the grants that lack a mandate (P1) or the replicas (G10). */
  async #confirmed(
    requests: Requests,
    votes: readonly Vote[],
    { session, mandated }: Sent,
  ): Promise<readonly Vote[]> {
    const [fault, replicated] = await Promise.all([
      mandated && this.#mandateFault(mandated.runId, session),
      this.#terms.waitReplicas > 0 ? this.#replicated(requests, votes, session) : votes,
    ]);
    return fault === undefined ? replicated : withoutLocks(requests, replicated, fault);
  }

  /** P1: the mandate must cover the reply, which has come by now. It may be asked for after the vote. */
  async #mandateFault(runId: string, session: number): Promise<Faulted | undefined> {
    const now = this.#clock.now();
    const isCovered = () => this.mandate.covers(runId, session, now);
    if (!isCovered()) await this.host.renewMandate();
    // That question may have been in flight since before a pause of this process.
    if (!isCovered() && this.mandate.fault === undefined) await this.host.renewMandate();
    if (isCovered()) return undefined;
    const detail = `granted, but without a mandate: ${this.mandate.fault ?? "the primary has changed"}`;
    return { kind: "faulted", reason: "not-admitted", detail, sent: true };
  }

  async replicaFault(session: number, isNewLock: boolean): Promise<Faulted | undefined> {
    // WAIT covers only the writes of its own session, so it would succeed on a new one.
    if (session !== this.#transport.session) return this.host.faultOf();
    const watch = this.#replicas;
    const request = watch.requestFor(this.#terms, isNewLock);
    try {
      const result = await this.#transport.server?.replicas.wait(request);
      if (result === undefined) return this.host.faultOf();
      if (result.acknowledged < request.replicas) this.host.replicasFellShort();
      return watch.faultOf(request, result);
    } catch (error) {
      return this.host.faultOf(error);
    }
  }

  async #replicated(requests: Requests, votes: readonly Vote[], session: number): Promise<readonly Vote[]> {
    const fault = await this.replicaFault(session, requests.some(codec.acquires));
    // G10: extensions still count after a replica has left.
    const affected = requests.map(fault === REPLICA_LEFT ? codec.acquires : codec.acquiresOrExtends);
    return votes.map((vote, index) => (fault && affected[index] ? withoutGrant(vote, fault) : vote));
  }

  /** Takes a newer text of the admitted marker. Another incarnation is for admission.ts to judge. */
  #learn(marker: Marker): void {
    const { status } = this;
    if (status.kind !== "admitted" || marker.incarnation !== status.marker.incarnation) return;
    this.#head = this.#headFor(marker, status.quarantineMs);
    this.watch.needsMandate = this.mandate.isNeeded(status.server, marker);
  }

  #headFor(marker: Marker | undefined, quarantineMs: number): Wire {
    const terms = { ...this.#terms, quarantineMs, usualTtlMs: this.#terms.ttlMs };
    const known = marker ? knownNode(marker, terms) : { marker: "", floor: 0, votesFromUs: 0 };
    return codec.callHead(known, terms, terms.usualTtlMs);
  }
}

type Decode = (reply: unknown, onVotes?: Answer) => boolean;

const UNCONFIRMED: Faulted = {
  kind: "faulted",
  reason: "not-admitted",
  detail: "granted, but the server has changed since it was last checked",
  sent: true,
};

const IN_QUARANTINE: Faulted = { ...UNCONFIRMED, detail: "granted, but before its quarantine had ended" };

function continuesLease(request: Request): request is AcquireRequest | ExtendRequest {
  return request.op === "extend" || (request.op === "acquire" && request.isTopUp === true);
}

function withReply(refusal: Vote, reply: Refused): Vote {
  if (refusal.kind !== "refused" || refusal.reason !== "quarantined") return refusal;
  return { ...refusal, reply: reply.reason, holder: reply.reason === "missing" ? reply.holder : undefined };
}

/** Replaces the grants of locks and extensions. A release counts anyway. */
function withoutLocks(requests: Requests, votes: readonly Vote[], fault: Faulted): readonly Vote[] {
  const isAffected = requests.map(codec.acquiresOrExtends);
  return votes.map((vote, index) => (isAffected[index] ? withoutGrant(vote, fault) : vote));
}

/** G6, G11: the script checks the incarnation only for acquires and extensions. */
function passedIncarnationCheck(requests: Requests, votes: readonly Vote[]): boolean {
  const passed = (vote?: Vote) =>
    vote?.kind === "granted" || (vote?.kind === "refused" && vote.reason !== "unadmitted");
  return requests.some((request, index) => codec.acquiresOrExtends(request) && passed(votes[index]));
}
