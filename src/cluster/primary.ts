/**
 * A cluster's primary, as one locker uses it: one clock, one series of readings, one schedule and one limit for all its hash slots. It is a
 * fleet of one node, whose marker is that of its home slot (D4). After a failover it follows that slot to the next primary.
 * Trusted: the kernel relies on this file to ask the server that serves a slot, on the session that it names, and to report an
 * incarnation as ended only if that server lacks the slot's seal (spec/audit.md).
 */
import type { Clock, Entropy, Instant } from "../clock/clock.ts";
import { within } from "../clock/latch.ts";
import type { NodeTime } from "../clock/node-time.ts";
import { Events, type HoldfastEvent } from "../events.ts";
import { faultOf, oddReply } from "../fleet/faults.ts";
import { type FleetTerms, RedisFleet } from "../fleet/fleet.ts";
import { guardWords } from "../fleet/guard/admission-report.ts";
import type { MovingSlot, Step } from "../fleet/guard/key-by-key.ts";
import type { NodeGuard } from "../fleet/guard/node-guard.ts";
import { type MarkerReading, readMarker } from "../fleet/guard/node-status.ts";
import type { SlotServer } from "../fleet/guard/slot-guard.ts";
import type { RedisNode } from "../fleet/redis-node.ts";
import { SlotRecords } from "../fleet/schedule/slot-records.ts";
import { ADMIT, runScript } from "../fleet/scripts/node-scripts.ts";
import type { FleetNodeState, Pause } from "../node/fleet.ts";
import type { AdmitReply } from "../node/format/admission.ts";
import { sealsOf, versionsOf } from "../node/key-names.ts";
import type { Faulted } from "../node/lock-node.ts";
import { SEALED } from "../node/marker-text.ts";
import { ownKeysOf } from "../node/reserved-names.ts";
import { ONE_KEY_SCRIPT } from "../node/scripts.ts";
import { decodeAdmission } from "../node/wire/replies.ts";
import type { Wire } from "../node/wire/wire.ts";
import { Proposals } from "../quorum/proposals.ts";
import { ConnectionEndedError } from "../redis/connection.ts";
import type { Confirmation } from "../redis/mandate/authority.ts";
import { createShares, type Shares } from "../redis/requests/limit.ts";
import type { Sender } from "../redis/requests/request-queue.ts";
import { askedAddressOf } from "../redis/trouble.ts";
import { describeOpenSlots, OPEN_SLOT_ADVICE, stuckSlots } from "./open-slots.ts";
import { SlotConnection } from "./slot-connection.ts";
import { tagOf } from "./slots.ts";
import type { Member, Topology } from "./topology.ts";

/** What the primaries and slots of a cluster share. */
export interface ClusterContext {
  readonly terms: Omit<FleetTerms, "learnFloor" | "ownKeys">;
  readonly clock: Clock;
  /** Its timers follow the option `unref`. */
  readonly background: Clock;
  readonly entropy: Entropy;
  readonly events: Events;
  readonly closing: AbortSignal;
  readonly createNodeTime: () => NodeTime;
  /** The prefix of the user's client. */
  readonly keyPrefix: string;
  readonly masterChanged: () => void;
}

/**
 * The primaries divide one server's share of attempts, since calls of different slots can't be merged. With a whole share each, a busy
 * process read its replies after their mandate had ended. A smaller part than this would slow down the keys of one hash tag.
 */
const PARTS_MAX = 8;
/** Long enough for the error of `ready()`. */
const STUCK_SHOWN_MS = 5_000;

export class Primary implements SlotServer {
  readonly connection: SlotConnection;
  readonly fleet: RedisFleet;
  readonly node: RedisNode;
  readonly guard: NodeGuard;
  readonly nodeTime: NodeTime;
  readonly proposals: Proposals;
  readonly limits: Shares;
  readonly records: SlotRecords;
  readonly options: string;
  /** The slots that have unwritten requests. */
  readonly senders: Set<Sender> = new Set();
  /** The master that it reports. Undefined for one that only stands in while a slot has no server. */
  master: Member | undefined;
  isOpen = false;

  readonly #topology: Topology;
  readonly #context: ClusterContext;
  /** The slots that the last `ready` has found half moved, while that is recent. */
  #stuck = { slots: [] as readonly number[], until: -Infinity };
  readonly #closing = new AbortController();

  constructor(home: number, topology: Topology, context: ClusterContext, pause: Pause) {
    const { terms, clock, background, keyPrefix } = context;
    const { safety } = terms;
    this.#topology = topology;
    this.#context = context;
    this.options = guardWords(safety, 1) + SEALED;
    this.nodeTime = context.createNodeTime();
    this.proposals = new Proposals(safety.leadMs);
    const roundTripMs = () => this.connection.server?.connection.health?.roundTripMs ?? 0;
    const parts = () => Math.min(topology.masters.length, PARTS_MAX);
    this.limits = createShares(clock, this.#closing.signal, roundTripMs, parts);
    if (context.closing.aborted) this.leaveLimits();
    this.connection = new SlotConnection(home, keyPrefix, topology, background);
    const events = new PrimaryEvents(context, () => this.master !== undefined);
    // Each slot has a floor of its own.
    const fleetTerms = { ...terms, ownKeys: ownKeysOf(tagOf(home)), learnFloor: () => {}, pause };
    this.fleet = new RedisFleet([this.connection], fleetTerms, background, this.nodeTime, events);
    const [node] = this.fleet.nodes;
    if (node === undefined) throw new Error("bug: a primary without a node");
    this.node = node;
    this.guard = node.guard;
    const markerKeyOf = (slot: number) => ownKeysOf(tagOf(slot)).marker;
    const recordTerms = { ...fleetTerms, index: 0, fleetSize: 1, nodeTime: this.nodeTime, markerKeyOf };
    this.records = new SlotRecords(this.connection, node.scripts.memory, recordTerms, background);
  }

  get home(): number {
    return this.connection.slot;
  }

  get keyPrefix(): string {
    return this.connection.keyPrefix;
  }

  get session(): number {
    return this.connection.session;
  }

  get listsRecords(): boolean {
    return (
      Number.isFinite(this.#context.terms.forgetAfterMs) && this.session !== this.guard.sessionWithoutList
    );
  }

  /** The master's slots. */
  get slots(): readonly number[] {
    return this.master === undefined ? [] : this.#topology.slotsOf(this.master);
  }

  /** Whether requests may be sent without a look at the standing (G21). */
  hasPermit(): boolean {
    const { node } = this;
    return node.isPermitted || (node.standingForLock().withholds === undefined && node.hasPermit);
  }

  async opened(): Promise<void> {
    await this.fleet.opened();
    this.isOpen = true;
  }

  /** Also waits for the slots that are being moved (D6). */
  async ready(deadline: Instant, signal?: AbortSignal): Promise<boolean> {
    const { clock, terms } = this.#context;
    const askNodes = () =>
      within(clock, terms.safety.nodeTimeoutMs, this.connection.call("CLUSTER", "NODES"));
    const [isReady, slots] = await Promise.all([
      this.fleet.ready(deadline, signal),
      stuckSlots(askNodes, clock, deadline, [signal, this.#closing.signal]),
    ]);
    this.#stuck = { slots, until: clock.now() + STUCK_SHOWN_MS };
    return isReady && (slots.length === 0 || this.#closing.signal.aborted);
  }

  state(): readonly FleetNodeState[] {
    const [states, { slots, until }] = [this.fleet.state(), this.#stuck];
    if (slots.length === 0 || this.#context.clock.coarseNow() > until) return states;
    const detail = (own: string) => `${own}, but ${describeOpenSlots(slots)}: ${OPEN_SLOT_ADVICE}`;
    return states.map((state) => ({ ...state, detail: detail(state.detail) }));
  }

  report(master: Member): void {
    const former = this.master;
    this.master = master;
    if (former !== master) this.limits.attachTo([master]);
    if (former === undefined) this.fleet.reportAgain();
  }

  mandateFor(slot: number): Confirmation {
    return this.#topology.mandateFor(slot, this.#link);
  }

  confirm(slot: number): Promise<Confirmation> {
    // So that `nodes()` shows it, if the primary has lost the mandate for all its slots.
    this.node.checkMandate();
    return this.#topology.confirm(slot, this.#link);
  }

  confirmAdmission(slot: number, incarnation: string): Promise<Confirmation> {
    return this.#topology.confirmAdmission(slot, this.#link, incarnation);
  }

  /** The slots of one turn share the time. */
  readMarker(key: string): Promise<MarkerReading> {
    const { connection } = this;
    const read = (command: string, ...args: string[]) =>
      args.length > 0
        ? connection.call(command, ...args)
        : connection.read({ name: command, ask: (server) => server.call(command) });
    return readMarker(read, this.#context.clock, key);
  }

  admit(call: Wire): Promise<AdmitReply | Faulted> {
    const decoded = (reply: unknown) => decodeAdmission(reply) ?? oddReply(reply);
    return runScript(this.connection, ADMIT, call).then(decoded, (error: unknown) => faultOf(error));
  }

  /** An ASK says that a key has left, or was deleted before. A seal that comes back needs a version that never left. */
  async endIncarnation(slot: number): Promise<boolean> {
    const { marker } = ownKeysOf(tagOf(slot));
    const areGone = [...sealsOf(marker), ...versionsOf(marker)].map(async (name) =>
      this.#link?.call("DEL", name).then(
        () => true,
        (error: unknown) => askedAddressOf(error) !== undefined,
      ),
    );
    return (await Promise.all(areGone)).every(Boolean);
  }

  async atOwner([key, ...args]: Step): ReturnType<MovingSlot["atOwner"]> {
    const [link, call] = [this.#link, [ONE_KEY_SCRIPT, 1, key, ...args]];
    if (link === undefined) throw new ConnectionEndedError();
    try {
      return { reply: await link.call("EVAL", ...call) };
    } catch (error) {
      const address = askedAddressOf(error);
      // WAIT covers only this server's writes (G10).
      if (address === undefined || this.#context.terms.safety.waitReplicas > 0) throw error;
      const target = this.#topology.targetAt(address, link);
      return {
        atTarget: async () => (await Promise.all([target.call("ASKING"), target.call("EVAL", ...call)]))[1],
      };
    }
  }

  /** A closing locker returns its places at the server. */
  leaveLimits(): void {
    this.#closing.abort();
  }

  async close(): Promise<void> {
    this.master = undefined;
    this.leaveLimits();
    for (const sender of this.senders) this.connection.server?.queue.drain(sender);
    await this.records.close();
    await this.fleet.close();
  }

  get #link(): Member | undefined {
    return this.connection.isReady ? this.connection.link : undefined;
  }
}

const OF_A_SERVER: ReadonlySet<HoldfastEvent["type"]> = new Set(["node", "node-clock", "mixed-options"]);

/** Passes on the events about a server only while it reports a master. */
class PrimaryEvents extends Events {
  readonly #context: Pick<ClusterContext, "events" | "masterChanged">;
  readonly #reports: () => boolean;

  constructor(context: Pick<ClusterContext, "events" | "masterChanged">, reports: () => boolean) {
    super();
    this.#context = context;
    this.#reports = reports;
  }

  override get isHeard(): boolean {
    return this.#context.events.isHeard;
  }

  override emit(make: () => HoldfastEvent): void {
    const [event, reports] = [make(), this.#reports()];
    if (reports && event.type === "node") this.#context.masterChanged();
    if (reports || !OF_A_SERVER.has(event.type)) this.#context.events.emit(() => event);
  }
}
