/** One locker's view of a server: whether its incarnation may vote (admission.ts), and what its replies mean as votes. */
import { type Clock, type Instant, nextMicrotask } from "../clock/clock.ts";
import { Fifo } from "../clock/fifo.ts";
import type { NodeTime } from "../clock/node-time.ts";
import { OWN_KEYS } from "../node/key-names.ts";
import type {
  Faulted,
  Granted,
  LockNode,
  NodeSnapshot,
  Refused,
  ReleaseRequest,
  Request,
  Vote,
} from "../node/lock-node.ts";
import type { Admission, AdmitRequest } from "../node/node-admission.ts";
import { decodeAdmission, decodeSnapshot } from "../node/replies.ts";
import { decodeVotes, votesOn } from "../node/replies.ts";
import {
  admissionWire,
  admitCall,
  callKeysOf,
  type EncodedRequest,
  encodeRequest,
  forgetCall,
  inspectCall,
  loneReleaseCall,
  mustOutlive,
  voteCall,
} from "../node/script-codec.ts";
import { decodeSpent } from "../node/upkeep-codec.ts";
import { spentCall, probeOf } from "../node/upkeep-codec.ts";
import { type Wire, wireOf } from "../node/wire.ts";
import { type Connection, type Script, ConnectionEndedError, isMendedByRedial } from "../redis/connection.ts";
import type { Answer, Sender } from "../redis/request-queue.ts";
import { messageOf } from "../text.ts";
import type { FleetTerms } from "./fleet.ts";
import { IncarnationWatch } from "./incarnation-watch.ts";
import { ADMIT, FORGET, INSPECT, loadVote, resetFences, SPENT, VOTE } from "./node-scripts.ts";
import { type NodeStatus, CurrentStatus, type StatusTerms } from "./node-status.ts";
import { PendingReleases } from "./pending-releases.ts";
import { faultOf, oddReply, unsent, withRemedy } from "./remedies.ts";
import { type Lack, lackOf, type ReplicaTerms, ReplicaWatch } from "./replica-wait.ts";
import { readServerAgain, readServerInfo, type ServerInfo, weaknessOf } from "./server-info.ts";
import { SpentRecords } from "./spent-records.ts";

export interface RedisNodeEvents {
  /** The server introduced itself, for the first time on a connection or again. */
  met(node: RedisNode, server: ServerInfo): void;
  changed(node: RedisNode): void;
}

export interface RedisNodeTerms
  extends
    StatusTerms,
    ReplicaTerms,
    Pick<FleetTerms, "forgetAfterMs" | "ownKeys" | "serverMode" | "infoInScripts"> {
  /** The node's place among the nodes of its fleet. */
  readonly index: number;
  /** Whether the fleet has no other node. */
  readonly isOnly: boolean;
  readonly nodeTime: Pick<NodeTime, "estimateUs" | "observe">;
}

/** Why the server gives no votes, in its words, since the last call or request that it refused so. */
interface Refusal {
  readonly detail: string;
  /** Where whole calls are refused: a request that shows whether the next one would be. */
  readonly probe: EncodedRequest | undefined;
}

export class RedisNode implements LockNode {
  /** Its place among the nodes of its fleet. */
  readonly index: number;
  readonly watch: IncarnationWatch = new IncarnationWatch();
  readonly current: CurrentStatus;
  readonly #connection: Connection;
  readonly #clock: Clock;
  readonly #terms: RedisNodeTerms;
  readonly #events: RedisNodeEvents;
  readonly #sender: Sender;
  readonly #pendingReleases: PendingReleases;
  readonly #spent: SpentRecords;
  readonly #markerKey: string;
  readonly #callKeys: Wire;
  readonly #waitingKey: Wire;
  #replicas: ReplicaWatch;
  /** The session on which an introduction is under way; undefined where none is. */
  #introducing: number | undefined;
  /** The server that introduced itself last. */
  #runId: string | undefined;
  #refusal: Refusal | undefined;
  /** Whether the server refuses INFO in scripts. */
  #refusesInfo = false;

  constructor(connection: Connection, terms: RedisNodeTerms, clock: Clock, events: RedisNodeEvents) {
    this.#clock = clock;
    this.#replicas = new ReplicaWatch(clock);
    this.#terms = terms;
    this.index = terms.index;
    const { ownKeys = OWN_KEYS } = terms;
    this.#markerKey = ownKeys.marker;
    this.#callKeys = callKeysOf(ownKeys);
    this.#waitingKey = wireOf([ownKeys.waiting]);
    this.#events = events;
    this.current = new CurrentStatus(terms, clock, () => this.meet());
    this.#connection = connection;
    this.#sender = { unwritten: new Fifo(), isOnly: terms.isOnly, send: this.#send.bind(this) };
    this.#spent = new SpentRecords(clock, {
      forgetAfterMs: terms.forgetAfterMs,
      exchange: (keys, forgetAfterMs) =>
        this.#run(SPENT, spentCall(this.#prefixed(keys), forgetAfterMs, ownKeys.spent)).then(decodeSpent),
      forget: (request) => this.#run(FORGET, forgetCall(request, this.#markerKey)),
    });
    this.#pendingReleases = new PendingReleases(
      clock,
      (request, reply) => this.ask(request, reply),
      () => this.#connection.isReady,
    );
  }

  get name(): string {
    return this.#connection.name;
  }

  get status(): NodeStatus {
    return this.current.status;
  }

  get identity(): string | undefined {
    const { status } = this;
    return status.kind === "admitted" ? status.server.runId : undefined;
  }

  /** The server's words where it answers calls with errors: an admitted node is able to vote only where there are none. */
  get refusal(): string | undefined {
    return this.#refusal?.detail;
  }

  /** What the server promises less than Redis, unless the options say it already. */
  get weakness(): string | undefined {
    const { status } = this;
    const mayVote = status.kind === "admitted" || status.kind === "unadmitted";
    if (!mayVote || this.#terms.infoInScripts === false) return undefined;
    return weaknessOf(status.server, this.#refusesInfo);
  }

  get isHealthy(): boolean {
    return this.status.kind === "admitted" && this.#connection.server?.connection.health?.isSilent !== true;
  }

  /** In a cluster, each lock has the node of its slot. */
  get extendsTogether(): boolean {
    return this.#connection.keyPrefix === "" && this.#terms.serverMode !== "cluster";
  }

  get heardAt(): Instant {
    return this.#clock.coarseNow() - (this.#connection.server?.connection.health?.quietForMs ?? Infinity);
  }

  open(): void {
    this.#connection.open({
      up: () => this.meet(),
      down: (detail) => this.become({ kind: "unreachable", detail }),
    });
  }

  async close(): Promise<void> {
    this.#pendingReleases.close();
    await this.#spent.close();
    await this.#connection.close();
  }

  ask(request: Request, reply: (vote: Vote) => void): void {
    const answer = this.#connection.isReady ? this.current.answerBefore(request) : this.#unreachable();
    if (answer !== undefined) return nextMicrotask(() => reply(answer));
    if (request.op === "release") this.#spent.note(request);
    this.#connection.server?.queue.put(this.#sender, this.#encoded(request), reply);
  }

  ensureReleased(request: ReleaseRequest, until: Instant, reply: (vote: Vote) => void): void {
    this.#pendingReleases.ensureReleased(request, until, reply);
  }

  inspect(keys: readonly string[], reply: (snapshot: NodeSnapshot | Faulted) => void): void {
    if (!this.#connection.isReady) return nextMicrotask(() => reply(this.#unreachable()));
    this.#connection.run(
      INSPECT,
      inspectCall(this.#prefixed(keys), this.#markerKey),
      (answer) => reply(decodeSnapshot(answer) ?? oddReply(answer)),
      (error) => reply(faultOf(error)),
    );
  }

  /** Asks the server to introduce itself, unless an introduction is under way on this session. */
  meet(): void {
    const { session } = this.#connection;
    if (this.#introducing === session || !this.#connection.isReady) return;
    this.#introducing = session;
    if (this.status.kind !== "admitted") loadVote(this.#connection);
    // The introduction of a server whose session was replaced meanwhile does not count.
    const isPresent = (): boolean => this.#introducing === session && this.#connection.session === session;
    readServerInfo(this.#connection, this.#clock, this.#markerKey, this.#terms.serverMode).then(
      (server) => isPresent() && this.#met(server),
      (error: unknown) => {
        if (!isPresent()) return;
        this.#introducing = undefined;
        // A connection that ended reports its end itself, with a better reason.
        const detail = `it refused the first queries: ${messageOf(error)}`;
        if (this.#connection.isReady) this.become({ kind: "excluded", detail, server: undefined });
      },
    );
  }

  /** Looks at the server's time and marker alone, and has it introduce itself again where there is more to learn. */
  look(): void {
    const { status } = this;
    if (status.kind !== "admitted" && status.kind !== "unadmitted") return this.meet();
    const { session } = this.#connection;
    const isPresent = (): boolean =>
      this.#introducing !== session && this.#connection.session === session && this.#connection.isReady;
    if (!isPresent()) return;
    readServerAgain(this.#connection, this.#clock, this.#markerKey, status.server).then(
      (server) => {
        if (!isPresent()) return;
        if (server === undefined) this.meet();
        else this.#events.met(this, server);
      },
      () => {}, // The next introduction finds out why.
    );
  }

  /** Dials a server again that is of no use now: another dial may reach its replacement, or be let in. */
  redial(reason: string): void {
    this.#connection.redial(reason);
  }

  /** An excluded node is dialled again for as long as it is excluded: every new introduction leads here. */
  become(status: NodeStatus): void {
    this.current.become(status);
    if (status.kind === "excluded") this.redial(status.detail);
    this.#events.changed(this);
  }

  admit(request: AdmitRequest): Promise<Admission | Faulted> {
    const isAll = !this.current.asksInScripts;
    return new Promise((resolve) =>
      this.#connection.run(
        ADMIT,
        admitCall(this.#markerKey, admissionWire(request, this.#terms, { isAll })),
        (answer) => resolve(decodeAdmission(answer) ?? oddReply(answer)),
        (error) => {
          if (this.#learnsToDoWithoutInfo(error)) return resolve(this.admit(request));
          // A node that votes may refuse to write its marker for a while: the requests for votes judge that.
          if (this.status.kind !== "admitted") this.redial(messageOf(error));
          resolve(faultOf(error));
        },
      ),
    );
  }

  /** Why the server would keep no lock, though it were admitted: it refuses to write `key`, or too few replicas have it. */
  async writeFault(key: string, ttlMs: number): Promise<Faulted | undefined> {
    const { session, keyPrefix } = this.#connection;
    try {
      // By script, as locks are: before Redis 6.2, min-replicas-to-write does not stop scripts.
      const script = "return redis.pcall('SET', KEYS[1], '', 'PX', ARGV[1])";
      await this.#connection.call("EVAL", script, 1, keyPrefix + key, ttlMs);
    } catch (error) {
      return faultOf(error);
    }
    if (this.#terms.waitReplicas === 0) return undefined;
    return (await lackOf([], this.#connection, this.#terms, session, this.#replicas))?.fault;
  }

  /** Lowers fences that lie further in the future than the node's clock allows; rejects when the server refuses or the connection ends. */
  resetFences(): Promise<void> {
    return resetFences(this.#connection, this.#terms.leadMs, this.#terms.serverMode !== "cluster");
  }

  #met(met: ServerInfo): void {
    const asks = this.#terms.infoInScripts !== false && !this.#refusesInfo && met.lacks.length === 0;
    this.current.asksInScripts = asks;
    // The marker must not differ from what this client sees: scripts without INFO see no evictions.
    const server = asks ? met : { ...met, evictedKeys: 0 };
    this.#introducing = undefined;
    if (this.#runId !== undefined && this.#runId !== server.runId) {
      this.#refusal = undefined;
      this.#replicas = new ReplicaWatch(this.#clock);
    }
    this.#replicas.see(server.replicas ?? 0);
    this.#runId = server.runId;
    this.#connection.server?.identify(server.runId);
    this.#events.met(this, server);
    if (this.#refusal?.probe !== undefined) this.#send([this.#refusal.probe], () => {});
    this.#pendingReleases.collect();
    this.#spent.collect();
  }

  /** Resolves to the reply; undefined where the server gave none. */
  #run(script: Script, call: Wire): Promise<unknown> {
    if (!this.#connection.isReady) return Promise.resolve(undefined);
    return new Promise((resolve) => {
      this.#connection.run(script, call, resolve, () => resolve(undefined));
    });
  }

  #send(requests: readonly EncodedRequest[], answer: Answer): void {
    if (!this.#connection.isReady)
      return nextMicrotask(() => answer(Array<Vote>(requests.length).fill(this.#unreachable())));
    const loneRelease = this.#refusal === undefined && loneReleaseCall(requests, this.#waitingKey);
    if (loneRelease) this.#release(loneRelease, requests, answer);
    else this.#vote(requests, answer);
  }

  #release(call: Wire, requests: readonly EncodedRequest[], answer: Answer): void {
    const askedAt = this.#clock.coarseNow();
    const inFull = () => this.#vote(requests, answer);
    this.#connection.run(
      VOTE,
      call,
      (reply) => {
        const at = this.#clock.coarseNow();
        if (reply !== 1 && reply !== 2) return inFull();
        this.watch.heard(askedAt, at);
        const nowUs = this.#terms.nodeTime.estimateUs(at);
        const granted: Granted = { kind: "granted", nowUs, tookMs: at - askedAt };
        answer([reply === 2 ? { ...granted, woke: true } : granted]);
      },
      inFull,
    );
  }

  #vote(requests: readonly EncodedRequest[], answer: Answer): void {
    const [first] = requests;
    const fail = (fault: Faulted) => answer(requests.map(() => fault));
    const askedAt = this.#clock.coarseNow();
    const { session } = this.#connection;
    const provenUntilUs = this.current.provenUntilUs(session);
    const tauUs = this.#terms.nodeTime.estimateUs(askedAt);
    this.#connection.run(
      VOTE,
      voteCall(requests, this.current.callHead, tauUs, provenUntilUs, this.#callKeys),
      (reply) => {
        const at = this.#clock.coarseNow();
        // A reply that is a number grants everything.
        const count =
          typeof reply === "number"
            ? requests.length
            : requests.reduce((locks, { letter }) => locks + letter.length, 0);
        const found = decodeVotes(reply, count, at - askedAt);
        if (found === undefined) return fail(oddReply(reply));
        const { nowUs, marker } = found;
        const votes = votesOn(requests, found.votes);
        this.watch.heard(askedAt, at);
        this.#terms.nodeTime.observe(this.index, nowUs, askedAt, at);
        if (nowUs > provenUntilUs && isProof(requests, votes)) this.current.noteProof(nowUs, session);
        if (marker !== undefined && session === this.#connection.session) this.current.learnMarker(marker);
        if (this.#refusal !== undefined) this.#noteAnswers(requests, votes, this.#refusal);
        for (const vote of found.votes) if (vote.kind !== "granted") this.#heed(vote, session);
        if (this.#terms.waitReplicas === 0 || !requests.some(mustOutlive)) return answer(votes);
        void lackOf(requests, this.#connection, this.#terms, session, this.#replicas).then((lack) =>
          answer(lack === undefined ? votes : withoutGrants(requests, votes, lack)),
        );
      },
      (error) => {
        if (this.#learnsToDoWithoutInfo(error)) return this.#vote(requests, answer);
        if (!(error instanceof ConnectionEndedError))
          this.#doubt({ detail: messageOf(error), probe: first && probeOf(first) }, session);
        fail(faultOf(error));
      },
    );
  }

  /** G1: true once, if the server refuses INFO in scripts and a client that trusts it can go on without. */
  #learnsToDoWithoutInfo(error: unknown): boolean {
    const { isOnly, restartGuard } = this.#terms;
    const isNews = this.current.asksInScripts && /command is not allowed from script/i.test(messageOf(error));
    if (!isNews || !isOnly || restartGuard !== "trust") return false;
    this.#refusesInfo = true;
    this.current.asksInScripts = false;
    return true;
  }

  #heed(vote: Refused | Faulted, session: number): void {
    if (showsOtherMemory(vote)) this.meet();
    else if (vote.kind === "faulted" && isMendedByRedial(vote.detail))
      this.#doubt({ detail: vote.detail, probe: undefined }, session);
  }

  /** Lock requests are the first to see that a server was demoted or does not let this client in any more. */
  #doubt({ detail, probe }: Refusal, session: number): void {
    if (session !== this.#connection.session) return;
    this.#refusal = { detail: withRemedy(detail), probe };
    this.#events.changed(this);
    if (isMendedByRedial(detail)) this.redial(detail);
  }

  /** A server that refused whole calls has answered one; a server that refused a lock must grant or deny one, since releases prove less. */
  #noteAnswers(requests: readonly EncodedRequest[], votes: readonly Vote[], { probe }: Refusal): void {
    if (probe === undefined && !votes.some((vote, index) => isDecision(requests[index], vote))) return;
    this.#refusal = undefined;
    this.#events.changed(this);
  }

  #unreachable(): Faulted {
    const { lastError } = this.#connection;
    const detail = `not connected: ${withRemedy(lastError)}`;
    return unsent("unreachable", detail, this.current.isLasting(lastError));
  }

  /** The encoding that all nodes share, unless this node's client prefixes its keys. */
  #encoded(request: Request): EncodedRequest {
    if (this.#connection.keyPrefix === "") return encodeRequest(request, this.#terms.usualTtlMs);
    const keys = this.#prefixed(request.keys);
    const shared = "shared" in request && request.shared && this.#prefixed(request.shared);
    return encodeRequest({ ...request, keys, ...(shared && { shared }) }, this.#terms.usualTtlMs);
  }

  #prefixed(keys: readonly string[]): string[] {
    return keys.map((key) => this.#connection.keyPrefix + key);
  }
}

/** G11: a request for a lock that the server did not refuse as a stranger has compared its memory. */
function isProof(requests: readonly EncodedRequest[], votes: readonly Vote[]): boolean {
  return votes.some((vote, index) => isDecision(requests[index], vote) && !showsOtherMemory(vote));
}

/** Whether the server granted or denied a lock: releases prove less. */
function isDecision(request: EncodedRequest | undefined, vote: Vote): boolean {
  return request !== undefined && mustOutlive(request) && vote.kind !== "faulted";
}

/** N1: the node's memory is another one than this client knew. */
function showsOtherMemory(vote: Vote): boolean {
  return vote.kind === "refused" && vote.reason === "unadmitted";
}

/** Releases and leaves may be lost with a master: a lock that comes back expires. */
function withoutGrants(
  requests: readonly EncodedRequest[],
  votes: readonly Vote[],
  { fault, concerns }: Lack,
): Vote[] {
  const counted = (vote: Vote): Vote => (vote.kind === "granted" ? fault : vote);
  return votes.map((vote, index) => {
    const request = requests[index];
    if (request === undefined || !concerns(request)) return vote;
    // K3: the replicas lack each of the locks that one request extended.
    return vote.each === undefined ? counted(vote) : { ...counted(vote), each: vote.each.map(counted) };
  });
}
