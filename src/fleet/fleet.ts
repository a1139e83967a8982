/** The nodes of one locker: the events about their standings, and the waits until enough of them may vote. */
import type { Clock, Instant } from "../clock/clock.ts";
import { Latch } from "../clock/latch.ts";
import type { NodeTime } from "../clock/node-time.ts";
import { ConfigError } from "../errors.ts";
import { type Events, watchable } from "../events.ts";
import type { SafetyTerms } from "../node/configuration.ts";
import type { Fleet, FleetNodeState, Outlook, Pause } from "../node/fleet.ts";
import { OWN_KEYS, type OwnKeys } from "../node/key-names.ts";
import { quorumOf } from "../node/majority.ts";
import type { Connection, ConnectionTimes } from "../redis/connection.ts";
import type { Servers } from "../redis/servers.ts";
import { Activity } from "./schedule/activity.ts";
import { type AdmissionReport, admissionReport } from "./guard/admission-report.ts";
import { Admission } from "./guard/admission.ts";
import { declareAll, JUST_NOW_MS, readAgain } from "./guard/declaration.ts";
import type { NodeGuard } from "./guard/node-guard.ts";
import type { ServerInfo } from "./guard/node-status.ts";
import { ClientNotes } from "./lists/client-notes.ts";
import { type ListTerms, ListWatch } from "./lists/list-watch.ts";
import { RedisNode, type RedisNodeEvents, type RedisNodeTerms } from "./redis-node.ts";
import { Schedule } from "./schedule/schedule.ts";
import { type WarningTerms, warnAbout } from "./guard/server-warnings.ts";
import { firstPause, pauseAfter, type Standing } from "./standing.ts";

export interface FleetTerms extends WarningTerms, Pick<RedisNodeTerms, "forgetAfterMs"> {
  /** The age at which an outage counts as long (L10). */
  readonly outageMs?: number;
  /** What a cluster knows of a new primary. */
  readonly pause?: Pause | undefined;
  readonly safety: SafetyTerms;
  readonly learnFloor: (floor: number) => void;
  readonly times: ConnectionTimes;
  readonly servers: Servers;
  /** Shared by the primaries of a cluster. Any other fleet has its own. */
  readonly activity?: Activity;
  /** In a cluster, those of the slot that stands for its primary (D4). */
  readonly ownKeys?: OwnKeys | undefined;
  /** Absent in a cluster, whose clients have no list of nodes. */
  readonly lists?: ListTerms;
  /** For the simulation: gets a function that describes each node without a vote and without a next step. */
  readonly watchSchedule?: ((neglected: () => readonly string[]) => void) | undefined;
}

/** A wait rechecks the nodes this often, even without a change. */
const CHANGE_MS = 5_000;
/** How often a wait looks at a recovering node: a late reply ends the doubt about a session, and reports no change. */
const RECOVERING_MS = 50;
/** How long the first attempt waits for nodes beyond the quorum: a lock on more nodes survives more failures. */
const LAGGARDS_MS = 50;

export class RedisFleet implements Fleet {
  readonly nodes: readonly RedisNode[];
  readonly lists: ListWatch | undefined;
  readonly notes: ClientNotes | undefined;
  readonly activity: Activity;
  onNodeReturn: (() => void) | undefined;
  readonly #terms: FleetTerms;
  readonly #quorum: number;
  readonly #clock: Clock;
  readonly #events: Events;
  readonly #admission: Admission;
  readonly #report: AdmissionReport;
  readonly #schedule: Schedule;
  readonly #waiting = new Set<Latch>();
  readonly #closing = new AbortController();
  #reported: readonly FleetNodeState[] = [];
  /** The last run id that each node was admitted with. */
  #identities: readonly (string | undefined)[] = [];
  #pause: Pause;
  #changedAt: Instant;
  #openedAt: Instant | undefined;
  #recovery: Promise<void> | undefined;
  #isJudging = false;

  constructor(
    connections: readonly Connection[],
    terms: FleetTerms,
    clock: Clock,
    nodeTime: NodeTime,
    events: Events,
  ) {
    const { safety, learnFloor, forgetAfterMs, ownKeys = OWN_KEYS } = terms;
    this.#terms = terms;
    this.#quorum = quorumOf(connections.length);
    this.#clock = clock;
    this.#events = events;
    this.#changedAt = clock.coarseNow();
    this.#pause = terms.pause ?? firstPause(this.#changedAt);
    this.activity = terms.activity ?? new Activity(clock);
    const changed = () => this.#changed();
    const nodeEvents: RedisNodeEvents = {
      read: (guard, server) => this.#judge(guard, server),
      changed,
      needsChanged: () => {
        this.#revokePermits();
        this.#schedule.plan();
      },
      permitted: ({ index }) => {
        if (this.#reported[index]?.state === "quarantined") changed();
      },
      activity: this.activity,
    };
    const nodeTerms = {
      safety,
      fleetSize: connections.length,
      ownKeys,
      nodeTime,
      forgetAfterMs,
      timers: terms.servers.clock(true),
    };
    this.nodes = connections.map(
      (connection, index) => new RedisNode(connection, { ...nodeTerms, index }, clock, nodeEvents),
    );
    const guards = this.nodes.map(({ guard }) => guard);
    const context = { nodes: guards, terms: safety, quorum: this.#quorum, learnFloor, clock, nodeTime };
    this.lists = terms.lists && new ListWatch(guards, connections, terms.lists, clock, changed);
    for (const node of this.nodes) node.lists = this.#ownLists;
    this.notes = terms.lists && new ClientNotes(guards, connections, terms.lists.guard, clock);
    this.#report = admissionReport({ ...context, warn: terms.warn }, events, changed, this.notes);
    this.#admission = new Admission(context, this.#report);
    // A server under two addresses shows only when it is read (G2).
    const names = this.nodes.map(({ name }) => name);
    const twin = names.find((name, index) => names.indexOf(name) !== index);
    if (twin !== undefined)
      throw new ConfigError(`nodes: ${twin} is named twice; a quorum needs independent servers`);
    const { nodes, activity } = this;
    this.#schedule = new Schedule({ nodes, activity, states: () => this.#reported, changed }, terms);
    for (const node of this.nodes) node.open();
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
    this.#prepareToLock();
    const { safety, times } = this.#terms;
    const began = this.#clock.now();
    // Even a call that may not wait gives a check the time that a vote would: old readings say nothing either way.
    const checkMs = () =>
      this.nodes.some((node) => node.isAskingAuthority) ? 2 * times.connectTimeoutMs : 0;
    const checkedBy = () => Math.max(deadline, began + safety.nodeTimeoutMs + checkMs());
    for (;;) {
      const fault = this.misconfigured();
      if (fault !== undefined) throw fault;
      for (const node of this.nodes) node.checkMandate();
      if (this.#closed || this.#count(isGranting) >= this.#quorum) {
        await this.#allDecided(LAGGARDS_MS);
        return true;
      }
      const isChecking = this.nodes.some(({ guard }) => guard.wasAdmitted) && this.#awaitsRecovery();
      const leftMs = (isChecking ? checkedBy() : deadline) - this.#clock.now();
      if (leftMs <= 0 || signal?.aborted === true || this.#needsOperator()) return false;
      await this.#nextChange(Math.min(leftMs, ...this.#standings().map(lastsMs)), signal);
    }
  }

  recovery(): Promise<void> | undefined {
    if (!this.#awaitsRecovery()) return undefined;
    return (this.#recovery ??= this.#recovered().finally(() => (this.#recovery = undefined)));
  }

  get outlook(): Outlook {
    // A first connection has had its time by now.
    if (this.#openedAt !== undefined && this.#awaitsRecovery()) return "recovering";
    const { pause } = this;
    const { outageMs = 0 } = this.#terms;
    if (pause.outSince !== undefined)
      return this.#clock.coarseNow() < pause.outSince + outageMs && !this.#needsOperator() ? "away" : "out";
    const granting = this.nodes.filter((node) => isGranting(node.standing()));
    const quarantined = this.#count(({ kind }) => kind === "quarantined");
    if (granting.length < this.#quorum)
      return granting.length + quarantined < this.#quorum ? "out" : "quarantined";
    return outageMs > 0 && granting.filter(({ isSilent }) => !isSilent).length < this.#quorum
      ? "away"
      : "votes";
  }

  /** Each failed dial and each check-up reports a change. Without either, this process was frozen, and the outage may be over. */
  get pause(): Pause {
    const now = this.#clock.coarseNow();
    const wasFrozen = now - this.#changedAt > 2 * (CHANGE_MS + this.#terms.times.connectTimeoutMs);
    if (wasFrozen && this.#pause.outSince !== undefined) {
      this.#pause = { ...this.#pause, outSince: now };
      this.#changedAt = now;
    }
    return this.#pause;
  }

  async examined(): Promise<void> {
    const waking = this.#wake();
    if (waking !== undefined) await waking;
    await this.#allDecided(2 * this.#terms.times.connectTimeoutMs);
    await this.#readForDeclaration();
  }

  async init(resetsFences = false): Promise<readonly FleetNodeState[]> {
    await this.examined();
    await declareAll({
      nodes: this.nodes,
      terms: this.#terms.safety,
      clock: this.#clock,
      closing: this.#closing.signal,
      decided: () => this.#allDecided(2 * this.#terms.times.connectTimeoutMs),
      declare: async ({ guard }, wanted) => {
        while (guard.isAdmitting) await this.#nextChange();
        const declaration = wanted();
        if (declaration) await this.#admission.admit(guard, { ...declaration, resetsFloor: resetsFences });
      },
    });
    const admitted = this.nodes.filter(({ guard }) => guard.status.kind === "admitted");
    if (resetsFences) await Promise.all(admitted.map((node) => node.resetFences()));
    return this.state();
  }

  /** Counts as a use, so that the next call sees current states (G13). */
  state(): readonly FleetNodeState[] {
    this.activity.use();
    return this.#states();
  }

  /** Emits the state of every node, changed or not. */
  reportAgain(): void {
    this.#changed(true);
  }

  misconfigured(): ConfigError | undefined {
    return this.#report.misconfigured();
  }

  async close(): Promise<void> {
    this.#closing.abort();
    this.#admission.close();
    this.#schedule.close();
    this.lists?.close();
    this.#changed();
    await Promise.all(this.nodes.map((node) => node.close()));
  }

  /** Readers and dry runs take no lock of a user, so they leave no entry and are never refused (G17). */
  get #ownLists(): ListWatch | undefined {
    return this.#terms.safety.access === "writer" ? this.lists : undefined;
  }

  #prepareToLock(): void {
    this.activity.use();
    this.#ownLists?.join();
  }

  get #closed(): boolean {
    return this.#closing.signal.aborted;
  }

  #states(): FleetNodeState[] {
    return this.nodes.map((node, index) => node.state(this.#reported[index]?.state));
  }

  #standings(): Standing[] {
    return this.nodes.map((node) => node.standing());
  }

  #count(isCounted: (standing: Standing) => boolean): number {
    return this.#standings().filter(isCounted).length;
  }

  /** Counts as a use (G13). After a quiet time, settles when a quorum has been read again, or cannot be. */
  #wake(): Promise<void> | undefined {
    this.activity.use();
    return this.activity.phase === "waking" ? this.recovery() : undefined;
  }

  /** The reply for a mandate may call for a new admission (P5). A node that had no session can be asked only in the second turn. */
  async #recovered(): Promise<void> {
    for (let turn = 1; turn <= 2 && !this.#closed; turn++) {
      for (const node of this.nodes) node.checkMandate();
      while (!this.#closed && this.#awaitsRecovery()) await this.#nextChange(RECOVERING_MS);
    }
  }

  /** Whether the recovering nodes decide if a quorum votes now, or at least after its quarantines. */
  #awaitsRecovery(): boolean {
    const countOf = (wanted: Standing["kind"]) => this.#count(({ kind }) => kind === wanted);
    const [votes, recovering] = [countOf("votes"), countOf("recovering")];
    const isShort = (able: number) => able < this.#quorum && able + recovering >= this.#quorum;
    return isShort(votes) || isShort(votes + countOf("quarantined"));
  }

  /** A declaration needs clocks that were read just now (G3), and the server's present ids. An admission may have failed for their change. */
  async #readForDeclaration(): Promise<void> {
    const since = this.#clock.coarseNow() - JUST_NOW_MS;
    const outdated = this.nodes.filter(
      ({ guard: { status } }) =>
        status.kind === "unadmitted" || (status.server?.answeredAt ?? Infinity) < since,
    );
    if (outdated.length === 0) return;
    for (const node of this.nodes) void node.reread();
    // Waits for no other node, since a lock may be granted and forgotten meanwhile.
    await readAgain(outdated, this.#clock, this.#closing.signal);
  }

  #isOpen(): boolean {
    const known = this.#count((standing) => standing.kind !== "out" && !isUndecided(standing));
    return known >= this.#quorum || this.#count(isUndecided) === 0 || this.#needsOperator();
  }

  /** No quorum is possible until an operator steps in. */
  #needsOperator(): boolean {
    return this.#count(({ needsOperator }) => needsOperator === true) > this.nodes.length - this.#quorum;
  }

  async #allDecided(withinMs: number): Promise<void> {
    const deadline = this.#clock.now() + withinMs;
    while (!this.#closed && this.#count(isUndecided) > 0) {
      const leftMs = deadline - this.#clock.now();
      if (leftMs <= 0) return;
      await this.#nextChange(leftMs);
    }
  }

  /** Reports only the result: a node is unadmitted for a moment before its admission begins. */
  #judge(guard: NodeGuard, server: ServerInfo): void {
    this.#isJudging = true;
    try {
      this.#admission.judge(guard, server);
    } finally {
      this.#isJudging = false;
    }
    this.#changed();
  }

  #changed(reportsAll = false): void {
    this.#revokePermits();
    if (this.#isJudging) return;
    const now = this.#clock.coarseNow();
    this.#pause = pauseAfter(this.pause, this.#standings(), now);
    this.#changedAt = now;
    for (const each of this.#waiting) each.settle();
    if (this.#closed) return;
    // Each failed dial of a dead node comes here, and the old markers of a quiet locker still show its last lock (G13).
    if (this.#terms.safety.access === "writer" && this.activity.phase !== "quiet") this.notes?.consider();
    this.lists?.consider(this.activity.phase === "quiet");
    for (const node of this.nodes) warnAbout(node, this.#terms);
    this.#reportStates(reportsAll);
  }

  #revokePermits(): void {
    for (const node of this.nodes) node.hasPermit = false;
  }

  #reportStates(reportsAll: boolean): void {
    const [former, states] = [this.#reported, this.#states()];
    // A hash slot takes the name of each master that serves it.
    const changed = states.filter(
      ({ node, state }, index) => reportsAll || former[index]?.state !== state || former[index].node !== node,
    );
    this.#reported = states;
    for (const { node, state, detail } of changed)
      this.#events.emit(() => watchable({ type: "node", node, state, detail }, this.activity));
    if (changed.length > 0) this.#schedule.noteNewStates(former);
    this.#schedule.plan();
    const known = this.#identities;
    this.#identities = this.nodes.map(({ identity }, index) => identity ?? known[index]);
    const isBack = (state: FleetNodeState, index: number) =>
      hasReturned(former[index], state, known[index] !== this.#identities[index]);
    if (states.length > 1 && states.some(isBack)) this.onNodeReturn?.();
  }

  async #nextChange(withinMs: number = CHANGE_MS, signal?: AbortSignal): Promise<void> {
    const change = new Latch(this.#clock, Math.min(withinMs, CHANGE_MS), [signal]);
    this.#waiting.add(change);
    await change.settled;
    this.#waiting.delete(change);
  }
}

/** How long a standing may last without an event that reports its end. */
function lastsMs({ kind, quarantine, withholds }: Standing): number {
  return quarantine?.leftMs ?? (kind === "recovering" && withholds === undefined ? RECOVERING_MS : Infinity);
}

function isGranting({ kind, isTooFar }: Standing): boolean {
  return kind === "votes" && isTooFar !== true;
}

/** `isNewProcess`: a quick restart in a quarantine need not change the reported state. */
function hasReturned(
  former: FleetNodeState | undefined,
  { state }: FleetNodeState,
  isNewProcess: boolean,
): boolean {
  if (former?.state !== "quarantined") return state === "quarantined";
  return state === "admitted" || isNewProcess;
}

/** A request would be withheld now, and may be sent in a moment. */
function isUndecided({ kind, withholds }: Standing): boolean {
  return kind === "recovering" && withholds !== undefined;
}
