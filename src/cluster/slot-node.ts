/**
 * One hash slot as a node, with the protocol, the guard and the marker of a single server, since at any time one server serves the slot. So a
 * cluster needs no rules of its own for a lock. A request that no server has executed, since the slot is on its way or its new server is being
 * met, is asked again for a moment: callers do not notice a slot that moves.
 */
import type { Clock, Instant } from "../clock/clock.ts";
import type { NodeTime } from "../clock/node-time.ts";
import { leadMs, surelyExpiredMs } from "../clock/validity.ts";
import { Events, type HoldfastEvent } from "../events.ts";
import { type FleetTerms, RedisFleet } from "../fleet/fleet.ts";
import type { RedisNode } from "../fleet/redis-node.ts";
import type { ServerInfo } from "../fleet/server-info.ts";
import { ownKeysOf } from "../node/key-names.ts";
import type { Faulted, LockNode, NodeSnapshot, ReleaseRequest, Request, Vote } from "../node/lock-node.ts";
import type { ProtocolContext } from "../protocol/held-lock.ts";
import { VotingProtocol } from "../protocol/lock-protocol.ts";
import { Proposals } from "../protocol/proposals.ts";
import type { Transport } from "../redis/transport.ts";
import { Single } from "../single/single.ts";
import { SlotConnection } from "./slot-connection.ts";
import { tagOf } from "./slots.ts";
import type { Topology } from "./topology.ts";

/** What the slots of a cluster share. */
export interface ClusterContext extends Omit<ProtocolContext, "voters" | "rules" | "nodeTime" | "proposals"> {
  readonly terms: Omit<FleetTerms, "learnFloor" | "ownKeys"> & { readonly mandateMs: number };
  /** For what goes on while nobody needs the cluster: see `ShardContext`. */
  readonly background: Clock;
  readonly events: Events;
  readonly createNodeTime: () => NodeTime;
  /** The prefix of the user's client. */
  readonly keyPrefix: string;
  /** Called when a master has another state, by the word of the slot that speaks for it. */
  readonly masterChanged: () => void;
}

/** For this part of the node timeout a request is asked again: its answer must come before its caller gives up. */
const PATIENCE = 0.8;
/** The pause before a request is asked again: longer each time. */
const AGAIN_MS = 5;

export class Slot implements LockNode {
  readonly number: number;
  readonly fleet: RedisFleet;
  readonly protocol: VotingProtocol;
  readonly events: SlotEvents;
  /** Whether the server was met, so that requests need not wait for it. */
  isOpen = false;
  readonly #node: RedisNode;
  readonly #clock: Clock;
  readonly #terms: ClusterContext["terms"];
  /** Until then the slot may have a lock of this client, or a release that the server has not confirmed. */
  #usedUntil: Instant = 0;

  constructor(number: number, topology: Topology, context: ClusterContext) {
    const { terms, clock, background, keyPrefix } = context;
    const nodeTime = context.createNodeTime();
    const proposals = new Proposals(leadMs(terms.clockWindowMs));
    this.number = number;
    this.#clock = clock;
    this.#terms = terms;
    this.events = new SlotEvents(context.events, context.masterChanged);
    const transport: Transport = {
      connect: (events) => new SlotConnection(number, keyPrefix, topology, background, events),
      listen: () => {
        throw new Error("bug: notices are heard from the masters, not from slots");
      },
    };
    const learnFloor = (floor: number): void => proposals.learnFloor(floor);
    const fleetTerms = { ...terms, ownKeys: ownKeysOf(tagOf(number)), learnFloor };
    this.fleet = new RedisFleet([transport], fleetTerms, background, nodeTime, this.events);
    const [node] = this.fleet.nodes;
    if (node === undefined) throw new Error("bug: a slot without a node");
    this.#node = node;
    const voters = new Single(this, clock);
    this.protocol = new VotingProtocol({ ...context, voters, rules: terms, nodeTime, proposals });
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

  get heardAt(): Instant {
    return this.#node.heardAt;
  }

  /** What the slot's server said of itself; undefined while it is not admitted. */
  get server(): ServerInfo | undefined {
    const { status } = this.#node;
    return status.kind === "admitted" ? status.server : undefined;
  }

  async opened(): Promise<void> {
    await this.fleet.opened();
    this.isOpen = true;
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

  /** Repeats a question that no server has executed. */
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

/** Nothing was executed, now or later, and the next moment may change that. A full queue is no such case: more requests would not help it. */
function isUnexecuted(vote: Vote | NodeSnapshot): boolean {
  if (!("kind" in vote)) return false;
  if (vote.kind === "refused") return vote.reason === "unadmitted";
  return vote.kind === "faulted" && !vote.sent && vote.isLasting !== true && vote.reason !== "backlog";
}

const OF_A_SERVER: ReadonlySet<HoldfastEvent["type"]> = new Set(["node", "node-clock", "mixed-options"]);

/** The events of one slot. All slots of a server would tell the same of it, so one of them speaks for the server. */
class SlotEvents extends Events {
  /** Whether this slot speaks for its server. */
  speaks = false;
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
    if (this.speaks && event.type === "node") this.#nodeChanged();
    if (this.speaks || !OF_A_SERVER.has(event.type)) this.#events.emit(() => event);
  }
}
