/**
 * A hash slot is a node whose server can change. It has the protocol, guard and marker of a single server.
 * Requests that no server executed are retried briefly, so callers do not notice a resharding (D2).
 * Trusted: the kernel relies on this file to forward requests, votes and the key prefix unchanged, with the facts of the slot's own
 * server (spec/audit.md).
 */
import type { Clock, Instant } from "../clock/clock.ts";
import type { NodeTime } from "../clock/node-time.ts";
import { surelyExpiredMs } from "../clock/validity.ts";
import { Events, type HoldfastEvent } from "../events.ts";
import { type FleetTerms, RedisFleet } from "../fleet/fleet.ts";
import type { NodeGuard } from "../fleet/guard/node-guard.ts";
import type { ServerInfo } from "../fleet/guard/node-status.ts";
import type { RedisNode } from "../fleet/redis-node.ts";
import type { SafetyTerms } from "../node/configuration.ts";
import type { Pause } from "../node/fleet.ts";
import type { Faulted, LockNode, NodeSnapshot, ReleaseRequest, Request, Vote } from "../node/lock-node.ts";
import { ownKeysOf } from "../node/reserved-names.ts";
import { type ProtocolContext, VotingProtocol } from "../quorum/lock-protocol.ts";
import { Proposals } from "../quorum/proposals.ts";
import { Single } from "../single/single.ts";
import { SlotConnection } from "./slot-connection.ts";
import { SLOT_COUNT, tagOf } from "./slots.ts";
import type { Member, Topology } from "./topology.ts";

/** What the slots of a cluster share. */
export interface ClusterContext extends Omit<ProtocolContext, "voters" | "rules" | "nodeTime" | "proposals"> {
  readonly terms: Omit<FleetTerms, "learnFloor" | "ownKeys">;
  /** Its timers follow the option `unref`. */
  readonly background: Clock;
  readonly events: Events;
  readonly createNodeTime: () => NodeTime;
  /** The prefix of the user's client. */
  readonly keyPrefix: string;
  readonly attachTo: (masters: readonly Member[]) => void;
  readonly masterChanged: () => void;
}

/** Retries end at this fraction of the node timeout, so that the last reply arrives in time. */
const PATIENCE = 0.8;
/** The first pause between retries, doubled each time. */
const AGAIN_MS = 5;

export class Slot implements LockNode {
  readonly number: number;
  readonly fleet: RedisFleet;
  readonly protocol: VotingProtocol;
  readonly events: SlotEvents;
  isOpen = false;
  readonly #node: RedisNode;
  readonly #clock: Clock;
  readonly #terms: SafetyTerms;
  /** Until then the slot may have a lock of this client, or a release that the server has not confirmed. */
  #usedUntil: Instant = 0;

  constructor(number: number, topology: Topology, context: ClusterContext, pause?: Pause) {
    const { terms, clock, background, keyPrefix } = context;
    const nodeTime = context.createNodeTime();
    const proposals = new Proposals(terms.safety.leadMs);
    this.number = number;
    this.#clock = clock;
    this.#terms = terms.safety;
    this.events = new SlotEvents(context.events, context.masterChanged);
    const connection = new SlotConnection(number, keyPrefix, topology, background);
    const learnFloor = (floor: number): void => proposals.learnFloor(floor);
    const fleetTerms = {
      ...terms,
      ownKeys: ownKeysOf(tagOf(number)),
      learnFloor,
      pause,
      beatShift: number / SLOT_COUNT,
    };
    this.fleet = new RedisFleet([connection], fleetTerms, background, nodeTime, this.events);
    const [node] = this.fleet.nodes;
    if (node === undefined) throw new Error("bug: a slot without a node");
    this.#node = node;
    const voters = new Single(this, clock);
    this.protocol = new VotingProtocol({ ...context, voters, rules: terms.safety, nodeTime, proposals });
    this.#usedUntil = clock.coarseNow();
  }

  get name(): string {
    return this.#node.name;
  }

  get identity(): string | undefined {
    return this.#node.identity;
  }

  get isHealthy(): boolean {
    return this.#node.isHealthy;
  }

  get isQuarantined(): boolean {
    return this.#node.isQuarantined;
  }

  get firstFloor(): number | undefined {
    return this.#node.firstFloor;
  }

  get isFlushed(): boolean {
    return this.#node.isFlushed;
  }

  get heardAt(): Instant {
    return this.#node.heardAt;
  }

  get guard(): NodeGuard {
    return this.#node.guard;
  }

  /** Undefined until admitted. */
  get server(): ServerInfo | undefined {
    const { status } = this.#node.guard;
    return status.kind === "admitted" ? status.server : undefined;
  }

  async opened(): Promise<void> {
    await this.fleet.opened();
    this.isOpen = true;
  }

  reread(): Promise<void> {
    return this.#node.reread();
  }

  /** Whether nothing is lost when this client forgets the slot. */
  isIdle(forMs: number): boolean {
    return this.#clock.coarseNow() > this.#usedUntil + forMs;
  }

  close(): Promise<void> {
    return this.fleet.close();
  }

  ask(request: Request, reply: (vote: Vote) => void): void {
    if (request.op === "leave" || request.op === "stay") return this.#node.ask(request, reply);
    const lockMs = surelyExpiredMs(request.op === "release" ? 0 : request.ttlMs, this.#terms);
    this.#usedUntil = Math.max(this.#usedUntil, this.#clock.coarseNow() + lockMs);
    this.#repeat((answered: (vote: Vote) => void) => this.#node.ask(request, answered), reply);
  }

  ensureReleased(request: ReleaseRequest, until: Instant, reply: (vote: Vote) => void): void {
    this.ask(request, (vote) => {
      if (vote.kind === "granted" && vote.owesTombstone !== true) reply(vote);
      else this.#node.ensureReleased(request, until, reply);
    });
  }

  inspect(keys: readonly string[], reply: (answer: NodeSnapshot | Faulted) => void): void {
    this.#repeat((answered: typeof reply) => this.#node.inspect(keys, answered), reply);
  }

  #repeat<Answer extends Vote | NodeSnapshot>(
    ask: (answered: (answer: Answer) => void) => void,
    reply: (answer: Answer) => void,
  ): void {
    const clock = this.#clock;
    const deadline = clock.coarseNow() + PATIENCE * this.#terms.nodeTimeoutMs;
    const turn = (pauseMs: number): void =>
      ask((answer) => {
        const again = clock.coarseNow() + pauseMs;
        if (!isUnexecuted(answer) || again > deadline) return reply(answer);
        clock.at(again, () => turn(2 * pauseMs));
      });
    turn(AGAIN_MS);
  }
}

/** Retries would make a backlog worse, and would not bring a replica back, but would hold up calls to the other masters (C8). */
function isUnexecuted(vote: Vote | NodeSnapshot): boolean {
  if (!("kind" in vote)) return false;
  if (vote.kind === "refused") return vote.reason === "unadmitted";
  if (vote.kind !== "faulted" || vote.sent || vote.isLasting === true) return false;
  return vote.reason !== "backlog" && vote.reason !== "replicas";
}

const OF_A_SERVER: ReadonlySet<HoldfastEvent["type"]> = new Set(["node", "node-clock", "mixed-options"]);

/** All slots of a master would report the same node events, so only one does. */
class SlotEvents extends Events {
  reportsServer = false;
  readonly #events: Events;
  readonly #nodeChanged: () => void;

  constructor(events: Events, nodeChanged: () => void) {
    super();
    this.#events = events;
    this.#nodeChanged = nodeChanged;
  }

  override get isHeard(): boolean {
    return this.#events.isHeard;
  }

  override emit(make: () => HoldfastEvent): void {
    const event = make();
    if (this.reportsServer && event.type === "node") this.#nodeChanged();
    if (this.reportsServer || !OF_A_SERVER.has(event.type)) this.#events.emit(() => event);
  }
}
