/** The nodes of one locker: their states, the events about them, and the waits until enough of them may vote. */
import type { Clock, Instant } from "../clock/clock.ts";
import { Latch, within } from "../clock/latch.ts";
import type { NodeTime } from "../clock/node-time.ts";
import { leadMs } from "../clock/validity.ts";
import { ConfigError } from "../errors.ts";
import type { Events } from "../events.ts";
import type { Fleet, FleetNodeState } from "../node/fleet.ts";
import type { OwnKeys } from "../node/key-names.ts";
import type { KeptTerms } from "../node/memory/stored-keys.ts";
import type { Connection, ConnectionTimes } from "../redis/connection.ts";
import type { Servers } from "../redis/servers.ts";
import { Activity } from "./activity.ts";
import { type AdmissionReport, admissionReport } from "./admission-report.ts";
import { Admission, type AdmissionTerms } from "./admission.ts";
import { Checkups } from "./checkups.ts";
import { type ListTerms, ListWatch } from "./list-watch.ts";
import { RedisNode } from "./redis-node.ts";
import { withRemedy } from "./remedies.ts";
import type { ReplicaTerms } from "./replica-wait.ts";
import type { ServerInfo } from "./node-status.ts";

export interface FleetTerms extends AdmissionTerms, KeptTerms, ReplicaTerms {
  readonly ttlMs: number;
  readonly times: ConnectionTimes;
  readonly servers: Servers;
  /** Moves the check-ups by this fraction of their period, so that thousands of slots are not checked at once. */
  readonly beatShift?: number;
  /** Shared by the slots of a cluster. Any other fleet has its own. */
  readonly activity?: Activity;
  /** Differ for each slot of a cluster. */
  readonly ownKeys?: OwnKeys | undefined;
  /** N11: how long after its release the record of a key is forgotten; Infinity for `fenceTtlMs`. */
  readonly forgetAfterMs: number;
  /** G2: the database of each node, if the databases of one server may each have a vote. */
  readonly databases?: readonly number[] | undefined;
  /** Absent in a cluster, whose clients have no list of nodes. */
  readonly lists?: ListTerms;
}

/** A wait rechecks the nodes this often, even without a change. */
const CHANGE_MS = 5_000;
/** The maximum age of a clock reading for `init`, and its wait for a new one: half of what G3 allows. */
const JUST_NOW_MS = 500;
/** How long the first attempt waits for nodes beyond the quorum: a lock on more nodes survives more failures. */
const LAGGARDS_MS = 50;
/** How often a reconnection is looked at: a late reply ends the doubt about a session, and changes no state. */
const RECONNECTION_MS = 50;
/** K7: how long `close` waits for a new connection that can take unconfirmed releases. */
const LAST_DIAL_MS = 2_000;

export class RedisFleet implements Fleet {
  readonly nodes: readonly RedisNode[];
  readonly lists: ListWatch | undefined;
  readonly activity: Activity;
  readonly #terms: FleetTerms;
  readonly #clock: Clock;
  readonly #events: Events;
  readonly #admission: Admission;
  readonly #report: AdmissionReport;
  readonly #checkups: Checkups;
  readonly #waiting = new Set<Latch>();
  #lastStates: readonly string[] = [];
  #openedAt: Instant | undefined;
  #reconnection: Promise<void> | undefined;
  #closed = false;

  constructor(
    connections: readonly Connection[],
    terms: FleetTerms,
    clock: Clock,
    nodeTime: NodeTime,
    events: Events,
  ) {
    this.#terms = terms;
    this.#clock = clock;
    this.#events = events;
    this.activity = terms.activity ?? new Activity(clock);
    const used = () => this.activity.use();
    const nodeTerms = {
      ...terms,
      usualTtlMs: terms.ttlMs,
      leadMs: leadMs(terms.clockWindowMs),
      fleetSize: connections.length,
      nodeTime,
    };
    const changed = () => this.#changed();
    const met = (node: RedisNode, server: ServerInfo) => this.#admission.met(node, server);
    this.nodes = connections.map(
      (connection, index) =>
        new RedisNode(connection, { ...nodeTerms, index }, clock, { met, changed, used }),
    );
    const context = { nodes: this.nodes, terms, clock, nodeTime };
    this.lists = terms.lists && new ListWatch(this.nodes, connections, terms.lists, clock);
    this.#report = admissionReport(context, events, changed);
    this.#admission = new Admission(context, this.#report);
    // A server under two addresses shows only when it is met (G2).
    const names = this.nodes.map(({ name }) => name);
    const twin = names.find((name, index) => names.indexOf(name) !== index);
    if (twin !== undefined)
      throw new ConfigError(`nodes: ${twin} is named twice; a quorum needs independent servers`);
    this.#checkups = new Checkups(this.nodes, terms, this.activity, changed);
    for (const node of this.nodes) node.open();
  }

  get warning(): string | undefined {
    const { waitReplicas } = this.#terms;
    const few = this.nodes.flatMap(({ name, status }) => {
      const replicas = status.server?.replicas ?? 0;
      return waitReplicas > 0 && replicas > waitReplicas ? [`${name} has ${replicas} replicas`] : [];
    });
    if (few.length === 0) return undefined;
    return `waitReplicas is ${waitReplicas}, and ${few.join(", ")}: after a failover, the new master may lack a lock that another replica has, and two processes may hold it. Give waitReplicas the number of all replicas.`;
  }

  get weakness(): string | undefined {
    const [weak] = this.nodes.filter(({ weakness }) => weakness !== undefined);
    return weak && `${weak.name}: ${weak.weakness}. Two processes can then hold one lock for up to a ttl.`;
  }

  async opened(): Promise<void> {
    const waking = this.#wake();
    if (waking !== undefined) await waking;
    while (!this.#closed && this.misconfigured() === undefined && !this.#isOpen()) await this.#nextChange();
    this.#openedAt ??= this.#clock.now();
    // Counted from the first opening only: later calls must not wait for a node that hangs.
    await this.#allDecided(this.#openedAt + LAGGARDS_MS - this.#clock.now());
  }

  async ready(deadline: Instant, signal?: AbortSignal): Promise<boolean> {
    const waking = this.#wake()?.then(() => true);
    // Even a call that may not wait gets one node timeout: old readings say nothing either way.
    const wakingMs = Math.max(deadline - this.#clock.now(), this.#terms.nodeTimeoutMs);
    if (waking !== undefined && (await within(this.#clock, wakingMs, waking, [signal])) !== true)
      return false;
    for (;;) {
      const fault = this.misconfigured();
      if (fault !== undefined) throw fault;
      if (this.#closed || !this.isOut) {
        await this.#allDecided(LAGGARDS_MS);
        return true;
      }
      const leftMs = deadline - this.#clock.now();
      if (leftMs <= 0 || signal?.aborted === true || this.#needsOperator()) return false;
      const quarantines = this.nodes.map((node) => this.#admission.quarantineLeftMs(node) || Infinity);
      await this.#nextChange(Math.min(leftMs, ...quarantines), signal);
    }
  }

  /** G13: counts as a use. After a quiet time, settles when a quorum has been read again, or cannot be. */
  #wake(): Promise<void> | undefined {
    this.activity.use();
    return this.activity.wasWakingAt(this.#clock.coarseNow()) ? this.reconnection() : undefined;
  }

  /** Undefined unless a quorum depends on nodes that are reconnecting. Otherwise settles when it no longer does, for better or worse. */
  reconnection(): Promise<void> | undefined {
    if (!this.#awaitsReconnection()) return undefined;
    return (this.#reconnection ??= this.#reconnected().finally(() => (this.#reconnection = undefined)));
  }

  async #reconnected(): Promise<void> {
    while (!this.#closed && this.#awaitsReconnection()) await this.#nextChange(RECONNECTION_MS);
  }

  #awaitsReconnection(): boolean {
    const isComing = (node: RedisNode) =>
      node.isReconnecting || (node.status.kind !== "admitted" && this.#admission.isAdmitting(node));
    const coming = this.nodes.filter(isComing).length;
    const able = this.nodes.filter((node) => node.status.kind === "admitted" && !isComing(node)).length;
    return able < this.#terms.quorum && able + coming >= this.#terms.quorum;
  }

  get isOut(): boolean {
    return this.#states().filter(({ state }) => state === "admitted").length < this.#terms.quorum;
  }

  async init(resetsFences = false): Promise<readonly FleetNodeState[]> {
    const waking = this.#wake();
    if (waking !== undefined) await waking;
    await this.#allDecided(2 * this.#terms.times.connectTimeoutMs);
    await this.#readClocks();
    await Promise.all(this.nodes.map((node) => this.#declare(node, resetsFences)));
    return this.state();
  }

  /** Counts as a use, so that a caller that polls sees current states (G13). */
  state(): readonly FleetNodeState[] {
    this.activity.use();
    return this.#states();
  }

  #states(): readonly FleetNodeState[] {
    return this.nodes.map((node) => this.#stateOf(node));
  }

  misconfigured(): ConfigError | undefined {
    return this.#report.misconfigured();
  }

  async close(): Promise<void> {
    const canRetrySoon = (node: RedisNode) => node.hasPendingReleases && node.isReconnecting;
    if (this.nodes.some(canRetrySoon)) await this.#waitWhile(canRetrySoon, LAST_DIAL_MS);
    this.#closed = true;
    this.#admission.close();
    this.#checkups.close();
    this.#changed();
    await Promise.all(this.nodes.map((node) => node.close()));
  }

  /** G3: a declaration needs clocks that were read just now. */
  async #readClocks(): Promise<void> {
    const since = this.#clock.coarseNow() - JUST_NOW_MS;
    const isOld = ({ status }: RedisNode) => (status.server?.answeredAt ?? Infinity) < since;
    if (!this.nodes.some(isOld)) return;
    for (const node of this.nodes) node.meet();
    await this.#waitWhile(isOld, JUST_NOW_MS);
  }

  async #declare(node: RedisNode, resetsFences: boolean): Promise<void> {
    while (this.#admission.isAdmitting(node)) await this.#nextChange();
    await this.#admission.admit(node, { resetsFloor: resetsFences });
    if (resetsFences && node.status.kind === "admitted") await node.resetFences();
  }

  /** A node whose marker is only being renewed votes meanwhile (G12). */
  #isUndecided(node: RedisNode): boolean {
    const { kind } = node.status;
    return kind === "connecting" || (kind !== "admitted" && this.#admission.isAdmitting(node));
  }

  #isOpen(): boolean {
    const admitted = this.nodes.filter(({ status }) => status.kind === "admitted").length;
    const isDecided = admitted >= this.#terms.quorum || !this.nodes.some((node) => this.#isUndecided(node));
    return isDecided || this.#needsOperator();
  }

  /** No quorum is possible until an operator steps in. */
  #needsOperator(): boolean {
    const { length } = this.nodes.filter((node) => node.isLastinglyOut);
    return length > this.nodes.length - this.#terms.quorum;
  }

  #allDecided(withinMs: number): Promise<void> {
    return this.#waitWhile((node) => this.#isUndecided(node), withinMs);
  }

  async #waitWhile(isPending: (node: RedisNode) => boolean, withinMs: number): Promise<void> {
    const deadline = this.#clock.now() + withinMs;
    while (!this.#closed && this.nodes.some(isPending)) {
      const leftMs = deadline - this.#clock.now();
      if (leftMs <= 0) return;
      await this.#nextChange(leftMs);
    }
  }

  #stateOf(node: RedisNode): FleetNodeState {
    const { primaryAddress: address } = node;
    return { ...this.#standingOf(node), ...(address !== undefined && { address }) };
  }

  #standingOf(node: RedisNode): FleetNodeState {
    const { status, name, refusal, mandateFault, replicaShortage } = node;
    const leftMs = this.#admission.quarantineLeftMs(node);
    if (leftMs > 0) return { node: name, state: "quarantined", detail: `may vote in ${leftMs} ms` };
    const detail = "detail" in status ? withRemedy(status.detail) : "connecting";
    if (status.kind !== "admitted") return { node: name, state: status.kind, detail };
    if (mandateFault !== undefined)
      return { node: name, state: "unadmitted", detail: withRemedy(mandateFault) };
    if (replicaShortage !== undefined) return { node: name, state: "excluded", detail: replicaShortage };
    if (refusal === undefined) return { node: name, state: "admitted", detail: "may vote" };
    return { node: name, state: "excluded", detail: `answers no request for a vote: ${refusal}` };
  }

  #changed(): void {
    if (this.#admission.learnWhetherUsed()) this.#admission.considerAll();
    for (const each of this.#waiting) each.settle();
    // G13: each failed dial of a dead node comes here, and the old markers of a quiet locker still show its last lock.
    if (this.#terms.admits && !this.#closed && !this.activity.isQuiet) this.lists?.consider();
    const states = this.#states();
    const changed = states.filter(({ state }, index) => this.#lastStates[index] !== state);
    for (const { node, state, detail } of changed)
      this.#events.emit(() => ({ type: "node", node, state, detail }));
    this.#lastStates = states.map(({ state }) => state);
    if (changed.length > 0) this.#checkups.changed(this.#lastStates);
  }

  async #nextChange(withinMs: number = CHANGE_MS, signal?: AbortSignal): Promise<void> {
    const change = new Latch(this.#clock, Math.min(withinMs, CHANGE_MS), [signal]);
    this.#waiting.add(change);
    await change.settled;
    this.#waiting.delete(change);
  }
}
