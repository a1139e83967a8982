/**
 * One locker's view of one Redis server. It joins three parts:
 * - standing.ts says whether the server may vote now, from the facts gathered here. `ask` sends or withholds each request accordingly.
 * - guard/node-guard.ts decides which replies count as votes.
 * - schedule/ decides when the periodic checks run, and calls the `check…` methods.
 *
 * Trusted: the kernel relies on this file to forward requests, replies and `INFO` unchanged, and to report a lost connection
 * (spec/audit.md).
 */
import type { Cause } from "../support/cause.ts";
import { type Clock, type Instant, nextMicrotask } from "../clock/clock.ts";
import type { NodeTime } from "../clock/node-time.ts";
import { ReplyWatch } from "../clock/running-time.ts";
import { MandateRenewal } from "../redis/mandate/renewal.ts";
import type { FleetNodeState } from "../node/fleet.ts";
import type { Faulted, LockNode, NodeSnapshot, ReleaseRequest, Request, Vote } from "../node/lock-node.ts";
import * as codec from "../node/wire/script-codec.ts";
import { withCause } from "../node/with-cause.ts";
import { type Connection, ConnectionEndedError } from "../redis/connection.ts";
import type { Reader } from "../redis/reader.ts";
import type { WaitResult } from "../redis/requests/replica-waits.ts";
import type { Server } from "../redis/server.ts";
import { withRemedy } from "../redis/remedies.ts";
import { troubleOf } from "../redis/trouble.ts";
import { type Activity, QUIET_CHECK_MS } from "./schedule/activity.ts";
import { DryRun } from "./scripts/dry-run.ts";
import { Distance } from "./distance.ts";
import { faultOf } from "./faults.ts";
import { type GuardHost, NodeGuard, type NodeTerms } from "./guard/node-guard.ts";
import type { ListWatch } from "./lists/list-watch.ts";
import { HAS_VOTE, loadVote, resetFences, VOTE } from "./scripts/node-scripts.ts";
import type { NodeStatus, ServerInfo } from "./guard/node-status.ts";
import type { StepFacts } from "./schedule/next-step.ts";
import { PendingReleases, RETRIES_MAX } from "./schedule/pending-releases.ts";
import { longQuarantineTtlMs } from "./guard/quarantine-ttl.ts";
import { ScriptCalls } from "./scripts/script-calls.ts";
import { writeUnlessPremature } from "./scripts/stored-mandate.ts";
import { isUnchanged } from "./guard/server-info.ts";
import { ServerReadings } from "./guard/server-readings.ts";
import { SpentRecords } from "./schedule/spent-records.ts";
import { type NodeFacts, type Standing, standingOf, VOTES, withheldVote } from "./standing.ts";

export interface RedisNodeEvents {
  /** Called with each new reading of the server. */
  read(guard: NodeGuard, server: ServerInfo): void;
  /** The node's standing may have changed. */
  readonly changed: () => void;
  /** The node's background work (`stepFacts`) may have changed, although its standing has not. */
  readonly needsChanged: () => void;
  /** The node gets a permit. Its quarantine may have ended just now, and no lock may precede the report of that (T2). */
  permitted(guard: NodeGuard): void;
  /** Is told of each request. */
  readonly activity: Pick<Activity, "use">;
}

export interface RedisNodeTerms extends NodeTerms {
  readonly forgetAfterMs: number;
  readonly nodeTime: NodeTerms["nodeTime"] & Pick<NodeTime, "noteTrip" | "promptAt">;
  /** The clock that all lockers of the process share, so that they need only one alarm to time their replies. */
  readonly timers?: Clock;
}

/** The queries that are sent together with the login, which saves the first lock a round trip (G12). */
interface FirstQueries {
  readonly greeting: Reader;
  readonly hasVote: Promise<boolean>;
  readonly server: Promise<ServerInfo>;
}

/**
 * A request that is not sent fails in a microtask, so that no release is owed for it. Beyond this many, the reply waits for a turn of the
 * event loop: a loop of failing calls would otherwise starve the timers and sockets that bring the node back.
 */
const UNSENT_IN_TURN_MAX = 64;

export class RedisNode implements LockNode {
  readonly guard: NodeGuard;
  readonly scripts: ScriptCalls;
  /** From a request that finds the server voting until the fleet's next change: requests are sent without a look at the standing (G21). */
  hasPermit = false;
  /** Set by its fleet, if the locker keeps a list of nodes in use (G17). */
  lists: Pick<ListWatch, "checked" | "refusal"> | undefined;
  readonly #connection: Connection;
  readonly #clock: Clock;
  readonly #terms: RedisNodeTerms;
  readonly #events: RedisNodeEvents;
  readonly #readings: ServerReadings;
  readonly #renewal: MandateRenewal;
  readonly #pendingReleases: PendingReleases;
  readonly #spent: SpentRecords;
  readonly #dryRun: DryRun | undefined;
  /** Measures the round trip to the server. Undefined for a hash slot, of which there are thousands. */
  readonly #distance: Distance | undefined;
  readonly #replyWatch: ReplyWatch;
  #reportedShortage: WaitResult | undefined;
  /** Why the last script of an admission failed. */
  #admissionCause: Cause | undefined;
  #wasAdmissionLate = false;
  #unsentInTurn = 0;

  constructor(connection: Connection, terms: RedisNodeTerms, clock: Clock, events: RedisNodeEvents) {
    const { safety, ownKeys } = terms;
    this.#connection = connection;
    this.#clock = clock;
    this.#terms = terms;
    this.#events = events;
    this.guard = new NodeGuard(connection, terms, clock, this.#guardHost());
    this.scripts = new ScriptCalls(connection, this.guard, terms, clock);
    this.#dryRun = safety.access === "dry-run" ? new DryRun(connection, safety, clock) : undefined;
    this.#replyWatch = new ReplyWatch(clock, terms.timers);
    const noteTrip = (ms: number) => terms.nodeTime.noteTrip(terms.index, ms);
    this.#distance =
      safety.serverMode === "cluster" ? undefined : new Distance(safety, this.#replyWatch, noteTrip);
    this.#renewal = new MandateRenewal(this.guard, connection.authority.kind, events);
    const where = { markerKey: ownKeys.marker, serverMode: safety.serverMode };
    this.#readings = new ServerReadings(connection, where, clock, {
      read: (server) => this.#onReading(this.#dryRun?.overlaid(server) ?? server),
      markerRead: (server) => {
        if (this.#predatesAdmission(server)) return;
        this.#distance?.note(server, this.#terms.nodeTime.promptAt(this.#terms.index));
        events.read(this.guard, server);
      },
      refused: (error) => this.#onRefusedReading(error),
    });
    this.#spent = new SpentRecords(connection, this.scripts.memory, terms, clock);
    this.#pendingReleases = new PendingReleases(clock, this, events.needsChanged);
  }

  get name(): string {
    return this.#connection.name;
  }

  get fleetSize(): number {
    return this.guard.fleetSize;
  }

  get identity(): string | undefined {
    const { status, database } = this.guard;
    if (status.kind !== "admitted") return undefined;
    return database ? `${status.server.runId}/${database}` : status.server.runId;
  }

  /** Whether a dry run has admitted an incarnation that the server does not store. */
  get isAdmittedInDryRun(): boolean {
    return this.#dryRun?.hasOwnIncarnation === true;
  }

  get obstacle(): LockNode["obstacle"] {
    const far = this.#distance?.tooFar;
    return far && { cause: "too-far", detail: far.detail };
  }

  /** It has a session, and owes a reply for longer than a node timeout. */
  get isSilent(): boolean {
    return this.#connection.server?.connection.health?.isSilent === true;
  }

  get isHealthy(): boolean {
    return this.guard.status.kind === "admitted" && !this.isSilent;
  }

  get isQuarantined(): boolean {
    return this.standing().kind === "quarantined";
  }

  /** The shared connection reports its end and a shortage of replicas only later (G21). */
  get isPermitted(): boolean {
    const { isReady, server } = this.#connection;
    return this.hasPermit && isReady && server?.replicas.shortage === undefined && this.guard.mayVote();
  }

  get firstFloor(): number | undefined {
    return this.guard.firstFloor;
  }

  get isAskingAuthority(): boolean {
    return this.#renewal.isAsking;
  }

  get isFlushed(): boolean {
    return this.#connection.isReady && this.scripts.unwritten === 0;
  }

  /** Whether one request may extend several locks. Not in a cluster, where each lock has the node of its slot. */
  get extendsTogether(): boolean {
    return this.#connection.keyPrefix === "" && this.#terms.safety.serverMode !== "cluster";
  }

  /** When the server last replied. While its votes wait for a mandate it counts as replying, so that they don't time out as silence. */
  get heardAt(): Instant {
    if (this.#renewal.hasWaitingVotes) return this.#clock.coarseNow();
    return this.#clock.coarseNow() - (this.#connection.server?.connection.health?.quietForMs ?? Infinity);
  }

  standing(): Standing {
    const now = this.#clock.coarseNow();
    return standingOf(this.#facts(now), now);
  }

  /** For a request. No grant rests on the permit: the guard checks each call when it is sent, and when its reply comes (G21). */
  standingForLock(): Standing {
    if (this.isPermitted) return VOTES;
    const standing = this.standing();
    if (standing.withholds === undefined) this.#events.permitted(this.guard);
    // After a refusal, the last mandate ends without an event.
    this.hasPermit = standing.withholds === undefined && !this.guard.isMandateRefused;
    return standing;
  }

  stepFacts(): Omit<StepFacts, "quarantineLeftMs"> {
    const { isReady, server } = this.#connection;
    return {
      mandate: this.#renewal.need,
      isAdmissionDenied: this.guard.status.kind === "unadmitted" && this.guard.mandate.fault !== undefined,
      replicaChecks: server?.replicas.checks,
      distance: isReady && this.guard.status.server ? this.#distance : undefined,
      owesReleases: isReady && this.#pendingReleases.size > 0,
    };
  }

  /** The standing as `nodes()` shows it. `last`: the state of the last event. */
  state(last: FleetNodeState["state"] = "connecting"): FleetNodeState {
    const { state = last, detail, cause, quarantine } = this.standing();
    const address = this.#primaryAddress;
    const shown = {
      node: this.name,
      state,
      detail: state === "connecting" ? state : detail,
      ...(address !== undefined && { address }),
      ...(quarantine && { quarantine: { cause: quarantine.cause, remainingMs: quarantine.leftMs } }),
    };
    return withCause(shown, cause);
  }

  open(): void {
    let first: FirstQueries | undefined;
    this.#connection.open({
      greet: (greeting) => {
        this.#distance?.noteRequest();
        first = { greeting, hasVote: greeting.read(HAS_VOTE), server: this.#readings.ask(greeting) };
        first.server.catch(() => {}); // The session may never come up.
      },
      up: (greeting) => {
        this.guard.mandate.fault = undefined;
        void this.reread(first?.greeting === greeting ? first : undefined);
      },
      down: ({ detail }) => this.guard.become({ kind: "unreachable", detail }),
    });
  }

  async close(): Promise<void> {
    const { server } = this.#connection;
    this.#pendingReleases.close((request) => server && this.#handReleaseTo(server, request));
    await this.#spent.close();
    this.#connection.server?.queue.drain(this.scripts);
    this.#replyWatch.close();
    await this.#connection.close();
  }

  ask(request: Request, reply: (vote: Vote) => void): void {
    this.#events.activity.use();
    if ("tauUs" in request) {
      reply = this.lists?.checked(this.guard.index, request, reply) ?? reply;
      const standing = this.standingForLock();
      if (standing.withholds !== undefined) return this.#withhold(standing, request, reply);
      this.#renewal.noteRequest();
      if (request.op === "acquire") this.#spent.note(request);
    }
    // A release needs no admission: it only removes what its sender wrote.
    else if (!this.#connection.isReady) return this.#replyUnsent(reply, this.scripts.notConnected());
    this.#connection.server?.queue.put(this.scripts, this.guard.encode(request), reply);
  }

  ensureReleased(request: ReleaseRequest, until: Instant, reply: (vote: Vote) => void): void {
    this.#pendingReleases.ensureReleased(request, until, reply);
  }

  inspect(keys: readonly string[], reply: (snapshot: NodeSnapshot | Faulted) => void): void {
    if (this.#connection.isReady) this.scripts.inspect(this.#prefixed(keys), reply);
    else this.#replyUnsent(reply, this.scripts.notConnected());
  }

  /** Reads the server's INFO, time and marker. Resolves once that reading, or one that was under way, has been judged. */
  reread(first?: FirstQueries, since?: Instant): Promise<void> {
    const isStarting = this.#connection.isReady && !this.#readings.isUnderWay;
    if (isStarting && first === undefined) this.#distance?.noteRequest();
    if (isStarting && this.guard.status.kind !== "admitted") loadVote(this.#connection, first?.hasVote);
    return this.#readings.refresh(first?.server, since);
  }

  /** The check-up of a locker in use, which notices changes that no vote shows (G13). */
  checkFully(): void {
    void this.reread();
    this.checkMandate();
  }

  /** Renews a lapsed mandate. Otherwise only the next request would find that the server is no longer the primary (P1). */
  checkMandate(): void {
    this.#renewal.askIfLapsed();
  }

  renewMandate(): void {
    void this.#renewal.ask();
  }

  repeatReleases(): void {
    if (this.#connection.isReady) this.#pendingReleases.collect(RETRIES_MAX);
  }

  async checkReplicas(): Promise<void> {
    await this.#connection.server?.replicas.checkShortage();
  }

  /** The frequent check of a node that waits for its admission, or for the end of its quarantine. */
  checkMarker(): void {
    const { status } = this.guard;
    // An unadmitted primary of a cluster may have been promoted or demoted, which only a full reading shows.
    const isPrimary = this.#terms.safety.serverMode === "cluster";
    const isKnown = status.kind === "admitted" || (status.kind === "unadmitted" && !isPrimary);
    if (isKnown) this.#distance?.noteRequest();
    void (isKnown ? this.#readings.refreshMarker(status.server) : this.reread());
  }

  /**
   * The rare check of an idle locker: one INFO, and a full reading only if that has changed. A cluster's topology does it for all
   * slots (G13).
   */
  checkQuietly(): void {
    const { server } = this.guard.status;
    this.#spent.collect();
    if (server === undefined || this.#terms.safety.serverMode === "cluster") return;
    void isUnchanged(this.#connection, server, QUIET_CHECK_MS).then(
      (isSame) => (isSame ? undefined : this.reread()),
      () => this.reread(), // Reports the cause.
    );
  }

  /** Call when an idle locker is used again. The server may have changed meanwhile, or the connection been dropped unnoticed (G14). */
  wake(): void {
    this.guard.outdateReading();
    this.#connection.server?.connection.health?.endQuietTime();
    void this.reread();
  }

  /** For `doctor`: tries to write and replicate `key`. */
  async writeFault(key: string, ttlMs: number): Promise<Faulted | undefined> {
    const { session, keyPrefix } = this.#connection;
    try {
      // By script, as locks are: before Redis 6.2, min-replicas-to-write does not stop scripts.
      const script = "return redis.pcall('SET', KEYS[1], '', 'PX', ARGV[1])";
      await this.#connection.call("EVAL", script, 1, keyPrefix + key, ttlMs);
    } catch (error) {
      return faultOf(error);
    }
    return this.#terms.safety.waitReplicas === 0 ? undefined : this.guard.replicaFault(session, false);
  }

  /** Lowers fences that are more than `leadMs` ahead of the node's clock, since no proposal can pass them. */
  resetFences(): Promise<void> {
    const { configuration, leadMs, serverMode } = this.#terms.safety;
    configuration?.assertDeclaration({ declared: undefined, resetsFloor: true });
    return resetFences(this.#connection, leadMs, serverMode !== "cluster");
  }

  #guardHost(): GuardHost {
    const noted = <Reply extends object>(reply: Reply | Faulted) => {
      this.#admissionCause = "cause" in reply ? reply.cause : undefined;
      return reply;
    };
    return {
      reread: (since) => this.reread(undefined, since),
      redial: () => this.#connection.redial(exclusionCause(this.guard.status)),
      renewMandate: (neededAt) => this.#renewal.askForVote(neededAt),
      changed: this.#events.changed,
      replicasFellShort: () => this.#reportShortage(),
      admit: (request) =>
        (this.#dryRun ?? this.scripts)
          .admit(request)
          .then(noted)
          .then((reply) => {
            this.#rereadIfLate(reply.kind === "clock" && this.guard.status.kind === "unadmitted");
            return reply;
          }),
      writeMandate: (request) =>
        writeUnlessPremature(this.#connection, this.#dryRun ?? this.scripts, request).then(noted),
      faultOf: (error = new ConnectionEndedError()) => faultOf(error),
    };
  }

  /**
   * The node refuses an ADMIT that a stall has delayed. A new reading retries it at once, so that the stall fails no call (L10). A second
   * refusal in a row may mean a wrong clock, and waits for the schedule.
   */
  #rereadIfLate(isLate: boolean): void {
    if (isLate && !this.#wasAdmissionLate) void this.reread();
    this.#wasAdmissionLate = isLate;
  }

  #facts(now: Instant): NodeFacts {
    const { guard } = this;
    const { phase, lastError, denialCause, server } = this.#connection;
    const shortage = server?.replicas.shortage;
    const reading = this.#readings.isUnderWay ? "reading" : "nothing";
    return {
      phase,
      lastError,
      silentSince: server?.connection.silentSince,
      hasLoggedIn: this.scripts.hasLoggedIn,
      heardAt: guard.watch.askedAt,
      status: guard.status,
      wasJustAdmitted: guard.wasJustAdmitted,
      wasAdmitted: guard.wasAdmitted,
      check: guard.isAdmitting && guard.status.kind !== "admitted" ? "admission" : reading,
      isReadingOld: guard.isReadingOldAt(now),
      quarantineLeftMs: guard.quarantineLeftMs(now),
      longTtlMs: () => longQuarantineTtlMs(guard, this.#terms.safety),
      mandate: guard.mandateState(now),
      isMandateAsked: this.#renewal.isAsking,
      mandateFault: guard.mandate.fault,
      denialCause,
      admissionCause: this.#admissionCause,
      shortage: shortage && { ...shortage, wanted: this.#terms.safety.waitReplicas },
      refusal: this.scripts.refusal,
      isFull: this.scripts.memory.isFull,
      distance: this.#distance,
      rivalList: this.lists?.refusal,
      address: () => this.#primaryAddress ?? this.name,
    };
  }

  /** Where the Sentinels have led the connection; undefined without Sentinels. */
  get #primaryAddress(): string | undefined {
    return this.#connection.isReady ? this.#connection.server?.primaryAddress : undefined;
  }

  /** Answers for a server that may not vote, unless the request continues a lease in its quarantine (E4). */
  #withhold(standing: Standing, request: Request, reply: (vote: Vote) => void): void {
    const { withholds } = standing;
    const withheld = withheldVote(standing, this.#clock.coarseNow(), this.#terms.nodeTime);
    const extension = withholds === "quarantined" && this.guard.extendInQuarantine(request, withheld, reply);
    if (extension) {
      this.scripts.run(extension);
      return this.#renewal.noteRequest();
    }
    if (withholds === "replicas") this.#reportShortage();
    // An admitted node stops voting after `staleAfterMs` without contact, until a new reading has been judged (G7).
    if (standing.kind === "recovering" && this.guard.status.kind === "admitted") void this.reread();
    this.#replyUnsent(reply, withheld);
  }

  #replyUnsent<Reply>(reply: (vote: Reply) => void, vote: Reply): void {
    if (this.#unsentInTurn++ === 0) this.#clock.whenRead(() => (this.#unsentInTurn = 0));
    if (this.#unsentInTurn <= UNSENT_IN_TURN_MAX) nextMicrotask(() => reply(vote));
    else this.#clock.whenRead(() => reply(vote));
  }

  /** Reports once that too few replicas acknowledge writes. In a cluster, another slot of the server may have found that out. */
  #reportShortage(): void {
    const shortage = this.#connection.server?.replicas.shortage;
    if (shortage === undefined || shortage === this.#reportedShortage) return;
    this.#reportedShortage = shortage;
    this.#events.changed();
  }

  /** If the replies to a reading and to a later ADMIT arrive together, the ADMIT is judged first. The reading must not undo it. */
  #predatesAdmission({ marker, answeredAt }: ServerInfo): boolean {
    const { status } = this.guard;
    if (status.kind !== "admitted") return false;
    return answeredAt < status.server.answeredAt && marker?.incarnation !== status.marker.incarnation;
  }

  #onReading(server: ServerInfo): void {
    if (this.#predatesAdmission(server)) return;
    const { guard, scripts } = this;
    if (guard.server !== undefined && guard.server.runId !== server.runId) scripts.forgetRefusal();
    guard.noteReading(server);
    scripts.memory.noteReading(server);
    this.#distance?.note(server, this.#terms.nodeTime.promptAt(this.#terms.index));
    this.#connection.server?.identify(server.runId);
    this.#events.read(guard, server);
    if (this.#connection.isReady) scripts.recheckRefusal();
    this.#pendingReleases.collect();
    this.#spent.collect();
    if (this.#spent.needsCheckUps) this.#events.activity.use();
  }

  /** A connection that ended reports its end itself, with a better reason. */
  #onRefusedReading(error: unknown): void {
    const trouble = troubleOf(error);
    const [{ cause }, detail] = [trouble, `it refused the first queries: ${withRemedy(trouble)}`];
    if (this.#connection.isReady) this.guard.become({ kind: "excluded", cause, detail, server: undefined });
  }

  /**
   * Leaves a closing locker's unconfirmed release to the shared connection, which sends it when the server is back (K7). The call may
   * bypass the guard: it names no incarnation and no time, so it can grant nothing.
   */
  #handReleaseTo(server: Server, request: ReleaseRequest): void {
    const { safety, ownKeys } = this.#terms;
    const unknown = { marker: "", floor: 0, votesFromUs: 0 };
    const head = codec.callHead(unknown, { ...safety, quarantineMs: 0 }, safety.ttlMs);
    const call = codec.voteCall([this.guard.encode(request)], head, 0, 0, codec.callKeysOf(ownKeys));
    server.leftReleases.add({ script: VOTE, call });
  }

  #prefixed(keys: readonly string[]): string[] {
    return keys.map((key) => this.#connection.keyPrefix + key);
  }
}

function exclusionCause(status: NodeStatus): Cause | undefined {
  if (status.kind !== "excluded") return undefined;
  return status.server?.role === "slave" ? "replica" : status.cause;
}
