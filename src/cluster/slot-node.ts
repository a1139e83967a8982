/**
 * A hash slot is a node whose server can change. It sends through its present primary, and keeps only its marker and its own trouble.
 * So it has no timer, and a locker may make and drop one for each lock (D4).
 * Requests that no server executed are retried briefly, so callers do not notice a resharding (D2).
 * Trusted: the kernel relies on this file to forward requests, votes and the key prefix unchanged, with the facts of the slot's own
 * server (spec/audit.md).
 */
import type { Instant } from "../clock/clock.ts";
import { sleep, within } from "../clock/latch.ts";
import { faultOf, unsent } from "../fleet/faults.ts";
import type { Requests } from "../fleet/guard/votes.ts";
import { fitServerOf, type KnownSlot, SlotGuard } from "../fleet/guard/slot-guard.ts";
import type { Caller } from "../fleet/scripts/script-calls.ts";
import { pauseAfter, type Standing, withheldVote } from "../fleet/standing.ts";
import type { FleetNodeState, Outlook, Part, Pause } from "../node/fleet.ts";
import type {
  Faulted,
  LockNode,
  NodeSnapshot,
  QuarantineCause,
  ReleaseRequest,
  Request,
  Vote,
} from "../node/lock-node.ts";
import { ownKeysOf } from "../node/reserved-names.ts";
import type { Answer } from "../node/wire/batch.ts";
import { releaseKeysOf } from "../node/wire/script-codec.ts";
import { withCause } from "../node/with-cause.ts";
import type { LockProtocol } from "../quorum/contract.ts";
import { VotingProtocol } from "../quorum/lock-protocol.ts";
import { prolongedBy, sinceCause } from "../quorum/report.ts";
import type { Sender } from "../redis/requests/request-queue.ts";
import { Single } from "../single/single.ts";
import type { ClusterContext, Primary } from "./primary.ts";
import { SlotRefusal } from "./slot-connection.ts";
import { tagOf } from "./slots.ts";

/** What a slot needs from its cluster. */
export interface SlotHome {
  readonly context: ClusterContext;
  primaryOf(slot: number): Primary;
  /** The slot knows something that a new one wouldn't. */
  keep(slot: Slot): void;
  /** The slot has needed an admission, so others of its primary may too (D3). */
  noteUnadmitted(primary: Primary): void;
  ensureReleased(request: ReleaseRequest, until: Instant): void;
}

/** Retries end at this share of the node timeout, so that the last reply arrives in time. */
const RETRY_SHARE_OF_TIMEOUT = 0.8;
/** The first pause between retries, doubled each time. */
const AGAIN_MS = 5;
/** Another client may end a quarantine with `init` (G4). */
const QUARANTINE_MS = 1_000;
/** No event ends a slot's trouble, so a call that waits tries again this often. A trouble that nobody meets for longer is forgotten. */
const TROUBLE_POLL_MS = 100;
const TROUBLE_MS = 5_000;
/** A call's default wait counts from the end of a pause, so that is remembered for longer. */
const PAUSE_KEPT_MS = 30_000;

const EXAMINED: Standing = {
  kind: "recovering",
  state: undefined,
  detail: "not examined yet",
  withholds: "not-admitted",
};
const UNADMITTED: Standing = { kind: "out", state: "unadmitted", detail: "waits for its admission" };
const NO_PAUSE: Pause = { noticedAt: -Infinity, endsAt: -Infinity };

export class Slot implements LockNode, Part {
  readonly number: number;
  readonly nodes: readonly LockNode[] = [this];
  readonly #home: SlotHome;
  readonly #guard: SlotGuard;
  readonly #sender: Sender;
  #protocol: { readonly of: Primary; readonly value: LockProtocol } | undefined;
  #caller: (Caller & { readonly of: Primary }) | undefined;
  #examining: Promise<void> | undefined;
  #examinedAt: Instant = -Infinity;
  /** Why it grants no lock, although its primary would. */
  #trouble: { readonly standing: Standing; readonly until: Instant } | undefined;
  #pause: Pause | undefined;
  #keptUntil: Instant = -Infinity;

  constructor(number: number, home: SlotHome) {
    const { terms, clock } = home.context;
    this.number = number;
    this.#home = home;
    this.#guard = new SlotGuard(number, ownKeysOf(tagOf(number)), terms.safety, clock);
    this.#sender = {
      batches: [],
      unwritten: 0,
      isOnly: true,
      send: (requests, answer) => this.#send(requests, answer),
    };
  }

  get #primary(): Primary {
    return this.#home.primaryOf(this.number);
  }

  get #now(): Instant {
    return this.#home.context.clock.coarseNow();
  }

  get name(): string {
    const primary = this.#primary;
    return primary.master === undefined ? `slot ${this.number}` : primary.node.name;
  }

  get identity(): string | undefined {
    return this.#primary.node.identity;
  }

  get isHealthy(): boolean {
    return this.#primary.node.isHealthy;
  }

  get isQuarantined(): boolean {
    return this.standing().kind === "quarantined";
  }

  get firstFloor(): number | undefined {
    const primary = this.#primary;
    return fitServerOf(primary) && this.#guard.firstFloorAt(primary);
  }

  get isFlushed(): boolean {
    return this.#primary.connection.isReady && this.#sender.unwritten === 0;
  }

  /** While its votes wait for a mandate it counts as replying, so that they don't time out as silence. */
  get heardAt(): Instant {
    return this.#guard.waitingVotes > 0 ? this.#now : this.#primary.node.heardAt;
  }

  /** Whether a new slot would serve as well. */
  get isIdle(): boolean {
    return this.#examining === undefined && this.#sender.unwritten === 0 && this.#now > this.#keptUntil;
  }

  /** A lease keeps the limits that it began with, and follows the slot in all else. */
  get protocol(): LockProtocol {
    const of = this.#primary;
    if (this.#protocol?.of === of) return this.#protocol.value;
    const { clock, entropy, terms } = this.#home.context;
    const { attemptLimit, extensionLimit } = of.limits;
    const value = new VotingProtocol({
      voters: new Single(this, clock),
      rules: terms.safety,
      clock,
      entropy,
      nodeTime: this,
      proposals: this,
      attemptLimit,
      extensionLimit,
    });
    this.#protocol = { of, value };
    return value;
  }

  estimateUs(now: Instant): number {
    return this.#primary.nodeTime.estimateUs(now);
  }

  /** A proposal (C2). The floor is the slot's own. */
  next(keys: readonly string[], tauUs: number): number {
    const primary = this.#primary;
    const floor = this.#guard.knownAt(primary)?.marker.floor ?? 0;
    if (floor >= tauUs) primary.proposals.learn(keys, floor);
    return primary.proposals.next(keys, tauUs);
  }

  learn(keys: readonly string[], fence: number): void {
    this.#primary.proposals.learn(keys, fence);
  }

  standing(): Standing {
    return this.#standingAt(this.#primary);
  }

  state(): readonly FleetNodeState[] {
    const primary = this.#primary;
    const [shared, standing] = [primary.fleet.state(), this.#standingAt(primary)];
    const isUnadmitted =
      standing.kind === "votes" && this.#examinedAt > -Infinity && this.#guard.knownAt(primary) === undefined;
    const { state, detail, cause, quarantine } = isUnadmitted ? UNADMITTED : standing;
    if (state === undefined || state === "connecting" || primary.master === undefined) return shared;
    const left = quarantine && { quarantine: { cause: quarantine.cause, remainingMs: quarantine.leftMs } };
    return [withCause({ node: this.name, state, detail, ...left }, cause)];
  }

  get outlook(): Outlook {
    const primary = this.#primary;
    const { outlook } = primary.fleet;
    if (outlook !== "votes" && outlook !== "quarantined") return outlook;
    const { kind } = this.#standingAt(primary);
    if (kind !== "out") return kind === "recovering" && this.#examining === undefined ? "votes" : kind;
    const { outageMs = 0 } = this.#home.context.terms;
    return this.#now < (this.pause.outSince ?? -Infinity) + outageMs ? "away" : "out";
  }

  get pause(): Pause {
    const { pause } = this.#primary.fleet;
    if (this.#pause === undefined || pause.outSince !== undefined) return pause;
    const own = this.#notePause();
    return { ...(own.endsAt > pause.endsAt ? own : pause), outSince: own.outSince };
  }

  recovery(): Promise<void> | undefined {
    return this.#primary.fleet.recovery() ?? this.#examining;
  }

  async ready(deadline: Instant): Promise<boolean> {
    const { clock, closing } = this.#home.context;
    for (;;) {
      if (!(await this.#primary.fleet.ready(deadline))) return false;
      await within(clock, deadline - clock.now(), Promise.resolve(this.examined()), [closing]);
      const { kind, quarantine } = this.standing();
      const leftMs = deadline - clock.now();
      if (kind === "votes" || closing.aborted) return true;
      if (leftMs <= 0) return false;
      await sleep(clock, Math.min(leftMs, QUARANTINE_MS, quarantine?.leftMs ?? TROUBLE_POLL_MS), [closing]);
      if (quarantine === undefined) return true;
    }
  }

  /** Settles when the marker is known, or has been tried. One in quarantine is read again after a while. */
  examined(): Promise<void> | undefined {
    const primary = this.#primary;
    const known = this.#guard.knownAt(primary);
    const isOld =
      known !== undefined && this.#leftMs(primary, known) > 0 && this.#now - known.readAt >= QUARANTINE_MS;
    if (known === undefined || isOld) this.#examine(primary);
    return this.#examining;
  }

  /** `init` has declared it. */
  forgetMarker(): void {
    this.#guard.forget();
  }

  ask(request: Request, reply: (vote: Vote) => void): void {
    if (request.op === "leave" || request.op === "stay") return this.askOnce(request, reply);
    const beganAt = this.#now;
    this.#askOrGoKeyByKey(request, (vote) => {
      if (isUnexecuted(vote))
        this.#repeat((answered) => this.#askOrGoKeyByKey(request, answered), reply, vote, beganAt);
      else reply(vote);
    });
  }

  #askOrGoKeyByKey(request: Request, reply: (vote: Vote) => void): void {
    if (request.op !== "extend" && request.op !== "release") return this.askOnce(request, reply);
    this.askOnce(request, (vote) => {
      if (vote.kind !== "faulted" || vote.cause !== "migrating") reply(vote);
      else void this.#guard.keyByKey(this.#primary, request, vote).then(reply);
    });
  }

  askOnce(request: Request, reply: (vote: Vote) => void): void {
    const primary = this.#primary;
    primary.fleet.activity.use();
    // A release needs no admission: it only removes what its sender wrote.
    if (!("tauUs" in request)) return this.#put(primary, request, reply);
    const isUsual = this.#pause === undefined && this.#examining === undefined && primary.hasPermit();
    const standing = isUsual ? undefined : this.#standingAt(primary);
    if (standing?.withholds !== undefined) return this.#withhold(primary, standing, request, reply);
    if (request.op === "acquire") primary.records.note(this.number, request);
    this.#put(primary, request, (vote) => {
      this.#onVote(primary, vote);
      // The next turn knows the quarantine, and so whether a lease may go on in it (E4).
      const isNews = vote.kind === "refused" && vote.reason === "quarantined" && this.isQuarantined;
      if (isNews) this.askOnce(request, reply);
      else reply(vote);
    });
  }

  ensureReleased(request: ReleaseRequest, until: Instant, reply: (vote: Vote) => void): void {
    this.ask(request, (vote) => {
      if (vote.kind !== "granted" || vote.owesTombstone === true) this.#home.ensureReleased(request, until);
      reply(vote);
    });
  }

  inspect(keys: readonly string[], reply: (answer: NodeSnapshot | Faulted) => void): void {
    const beganAt = this.#now;
    const ask = (answered: typeof reply) => {
      const primary = this.#primary;
      const { connection, node } = primary;
      if (!connection.isReady) return node.inspect(keys, answered);
      const [judge, askedAt] = [this.#guard.expectMarker(primary), this.#now];
      const heard = (answer: NodeSnapshot | Faulted) => {
        if ("marker" in answer) {
          judge({ marker: answer.marker, nodeUs: answer.nowUs, askedAt });
          this.#onMarker(primary);
        }
        answered(answer);
      };
      node.scripts.inspect(
        keys.map((key) => connection.keyPrefix + key),
        heard,
        this.#callerAt(primary),
      );
    };
    ask((answer) => this.#repeat(ask, reply, answer, beganAt));
  }

  #callerAt(primary: Primary): Caller {
    if (this.#caller?.of === primary) return this.#caller;
    const { keys } = this.#guard;
    this.#caller = {
      of: primary,
      markerKey: keys.marker,
      releaseKeys: releaseKeysOf(keys),
      vote: (requests, answer) => this.#guard.vote(primary, requests, answer),
      ownFault: (error) => this.#ownFault(error),
    };
    return this.#caller;
  }

  #ownFault(error: unknown): Faulted | undefined {
    if (!(error instanceof SlotRefusal) || error.refusal === "cluster-down") return undefined;
    const fault = unsent("unreachable", new SlotRefusal(error.refusal, this.number).message, {
      cause: error.refusal,
    });
    this.#noteTrouble("excluded", fault);
    return fault;
  }

  #standingAt(primary: Primary): Standing {
    const shared = primary.node.standing();
    if (shared.withholds !== undefined && shared.quarantine === undefined) return shared;
    const known = this.#guard.knownAt(primary);
    if (known !== undefined && this.#leftMs(primary, known) > (shared.quarantine?.leftMs ?? 0))
      return this.#quarantined(primary, known, shared);
    if (shared.quarantine !== undefined) return shared;
    if (known === undefined && this.#examining !== undefined) return EXAMINED;
    return this.#trouble !== undefined && this.#now < this.#trouble.until ? this.#trouble.standing : shared;
  }

  /** By the node's clock or this client's, whichever is longer, so that a jump of one cannot shorten it (N2). */
  #leftMs({ nodeTime }: Primary, { marker, quarantineMs, votesFrom }: KnownSlot): number {
    if (votesFrom === -Infinity || this.#guard.watch.hasLeftQuarantine) return 0;
    const now = this.#now;
    const ageMs = ((nodeTime.nodeUs(0, now) ?? Infinity) - marker.sinceUs) / 1_000;
    return Math.max(0, Math.ceil(Math.max(quarantineMs - ageMs, votesFrom - now)));
  }

  /** It has the cause of the primary's last quarantine if it began with that one, and otherwise the slot has come later. */
  #quarantined(primary: Primary, known: KnownSlot, shared: Standing): Standing {
    const [{ status, name }, { marker, quarantineMs }] = [primary.guard, known];
    const isShared = status.kind === "admitted" && status.votesFrom + quarantineMs > known.votesFrom;
    const wasUsed = this.#guard.watch.hasPredecessor || marker.turnUs + marker.ttlMs > 0;
    const cause: QuarantineCause =
      isShared && status.cause !== "new" ? status.cause : wasUsed ? "data-loss" : "new";
    const [leftMs, ttlMs] = [this.#leftMs(primary, known), shared.quarantine?.ttlMs];
    const why = isShared ? sinceCause(cause, name) : `, since slot ${this.number} is new on this server`;
    const quarantine = { cause, endsAt: this.#now + leftMs, leftMs, primary: name, ttlMs };
    const detail = `may vote in ${leftMs} ms${why}${prolongedBy(ttlMs)}`;
    return { kind: "quarantined", state: "quarantined", detail, withholds: "quarantined", quarantine };
  }

  #withhold(primary: Primary, standing: Standing, request: Request, reply: (vote: Vote) => void): void {
    const { node, guard, nodeTime } = primary;
    const isUnknown = this.#guard.knownAt(primary) === undefined;
    if (standing.withholds === "quarantined") void this.examined();
    else if (standing.kind === "recovering" && standing !== EXAMINED && guard.status.kind === "admitted")
      void node.reread();
    else if (standing.withholds === "replicas") guard.host.replicasFellShort();
    const withheld = withheldVote(isUnknown && this.#examining ? EXAMINED : standing, this.#now, nodeTime);
    const call =
      withheld.kind === "refused" &&
      this.#guard.extendInQuarantine(primary, request, withheld, (vote) => {
        this.#onVote(primary, vote);
        reply(vote);
      });
    if (call) node.scripts.run(call, this.#callerAt(primary));
    // Not in a microtask: a loop of failing calls would starve the timers and sockets that bring the slot back.
    else this.#home.context.clock.whenRead(() => reply(withheld));
  }

  #put(primary: Primary, request: Request, reply: (vote: Vote) => void): void {
    const { connection, guard, senders } = primary;
    if (!connection.isReady) return primary.node.ask(request, reply);
    connection.server?.queue.put(this.#sender, guard.encode(request), reply);
    if (this.#sender.unwritten > 0) senders.add(this.#sender);
  }

  #send(requests: Requests, answer: Answer): void {
    const primary = this.#primary;
    if (this.#sender.unwritten === 0) primary.senders.delete(this.#sender);
    primary.node.scripts.send(requests, answer, this.#callerAt(primary));
  }

  #onVote(primary: Primary, vote: Vote): void {
    if (vote.kind === "faulted" && !vote.sent) return;
    const known = this.#guard.knownAt(primary);
    if (known !== undefined) this.#trouble = undefined;
    const isDue = known === undefined || (known.isDue && this.#now - this.#examinedAt > QUARANTINE_MS);
    if (isDue) this.#examine(primary);
    this.#onMarker(primary);
  }

  #examine(primary: Primary): void {
    if (this.#examining !== undefined || fitServerOf(primary) === undefined) return;
    const end = (result: boolean | Faulted) => {
      this.#examining = undefined;
      this.#examinedAt = this.#now;
      if (result === true) this.#home.noteUnadmitted(primary);
      if (typeof result === "object") this.#noteTrouble("unadmitted", result);
      else if (this.#trouble?.standing.state === "unadmitted") this.#trouble = undefined;
      this.#onMarker(primary);
    };
    this.#examining = this.#guard
      .examine(primary)
      .then(end, (error: unknown) => end(this.#ownFault(error) ?? faultOf(error)));
    this.#home.keep(this);
  }

  /** A quarantine, and a ttl that would lengthen the next one, are worth remembering (G3, G8). */
  #onMarker(primary: Primary): void {
    const known = this.#guard.knownAt(primary);
    if (known === undefined) return;
    const ttlMs = Math.max(known.marker.ttlMs, known.marker.earlierTtlMs);
    if (ttlMs > this.#home.context.terms.safety.horizonMs) this.#keepUntil(this.#now + ttlMs);
    if (this.#pause !== undefined || this.#leftMs(primary, known) > 0) this.#notePause();
  }

  #noteTrouble(state: Standing["state"], { detail, cause }: Faulted): void {
    this.#trouble = { standing: { kind: "out", state, detail, cause }, until: this.#now + TROUBLE_MS };
    this.#notePause();
  }

  #notePause(): Pause {
    const [standing, now] = [this.standing(), this.#now];
    const isOut = standing === this.#trouble?.standing;
    const last = this.#pause ?? NO_PAUSE;
    if (!isOut && standing.kind !== "votes" && standing.kind !== "quarantined") return last;
    this.#pause = pauseAfter(last, [isOut ? EXAMINED : standing], now);
    this.#keepUntil((isOut ? now : this.#pause.endsAt) + PAUSE_KEPT_MS);
    return this.#pause;
  }

  #keepUntil(instant: Instant): void {
    this.#keptUntil = Math.max(this.#keptUntil, instant);
    this.#home.keep(this);
  }

  /** Replies with `answer`, or asks again if no server has executed the request. */
  #repeat<Reply extends Vote | NodeSnapshot>(
    ask: (answered: (answer: Reply) => void) => void,
    reply: (answer: Reply) => void,
    answer: Reply,
    beganAt: Instant,
    pauseMs = AGAIN_MS,
  ): void {
    const { clock, terms } = this.#home.context;
    const [now, examining] = [this.#now, this.#examining];
    const deadline = beganAt + RETRY_SHARE_OF_TIMEOUT * terms.safety.nodeTimeoutMs;
    if (!isUnexecuted(answer) || now + pauseMs > deadline) return reply(answer);
    const again = () => ask((next) => this.#repeat(ask, reply, next, beganAt, 2 * pauseMs));
    if (examining === undefined || pauseMs > AGAIN_MS) clock.at(now + pauseMs, again);
    else void within(clock, deadline - now, examining).then(again);
  }
}

/** Retries would make a backlog worse, and would not bring a replica back, but would hold up calls to the other masters (C8). */
function isUnexecuted(vote: Vote | NodeSnapshot): boolean {
  if (!("kind" in vote)) return false;
  if (vote.kind === "refused") return vote.reason === "unadmitted";
  if (vote.kind !== "faulted" || vote.sent || vote.isLasting === true) return false;
  return vote.reason !== "backlog" && vote.reason !== "replicas";
}
