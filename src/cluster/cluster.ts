/**
 * Cluster mode: routes each call to the node of its hash slot, and reports the masters as the fleet.
 * Trusted: the kernel relies on this file to pass on the client's key prefix unchanged, and to repeat a declaration of `init` only for
 * the incarnation that it first saw (G4, spec/audit.md).
 */
import type { Instant, Timer } from "../clock/clock.ts";
import { sleep, within } from "../clock/latch.ts";
import { ConfigError } from "../errors.ts";
import { Activity } from "../fleet/schedule/activity.ts";
import { readAgain } from "../fleet/guard/declaration.ts";
import { incarnationOf } from "../fleet/guard/node-status.ts";
import { firstPause, type Standing, standingOfSeed } from "../fleet/standing.ts";
import type { Fleet, FleetNodeState, NoticeSource, Pause } from "../node/fleet.ts";
import type { LeaveRequest, LockNode, Vote } from "../node/lock-node.ts";
import { ownKeysOf } from "../node/reserved-names.ts";
import { withCause } from "../node/with-cause.ts";
import type {
  Adoption,
  AttemptRequest,
  AttemptOptions,
  Denial,
  DetachedLock,
  Grant,
  HandOver,
  HeldLock,
  LockProtocol,
} from "../quorum/contract.ts";
import type { NodeInput } from "../redis/connection.ts";
import { keyPrefixOf } from "../redis/ioredis/ioredis-dialler.ts";
import { declareSlots, type AdmittedMaster, UnusedSlots } from "./slot-admissions.ts";
import { type ClusterContext, Slot } from "./slot-node.ts";
import { slotOf, tagOf } from "./slots.ts";
import { type Member, Topology } from "./topology.ts";

/** An idle slot is dropped after this time; reopening it takes one round trip. */
const IDLE_MS = 30_000;
const CHANGE_MS_MAX = 1_000;
const DECLARATION_TURNS = 3;

export class Cluster implements Fleet, LockProtocol, NoticeSource {
  readonly activity: Activity;
  readonly #context: ClusterContext;
  readonly #topology: Topology;
  /** Set while a call waits. */
  #listenAt: ((link: Member) => void) | undefined;
  readonly #slots = new Map<number, Slot>();
  /** One slot of each master, which reports that master's state. */
  #reporters: readonly Slot[] = [];
  /** Aborts at the next change. */
  #change = new AbortController();
  readonly #unused: UnusedSlots;
  readonly #firstPause: Pause;
  #cleaning: Timer | undefined;
  #isClosed = false;

  constructor(seeds: readonly NodeInput[], context: Omit<ClusterContext, "keyPrefix" | "masterChanged">) {
    const [first = ""] = seeds;
    const { background } = context;
    this.activity = new Activity(background);
    this.#firstPause = firstPause(background.coarseNow());
    const terms = { ...context.terms, activity: this.activity };
    const masterChanged = () => this.#admitUnused();
    this.#unused = new UnusedSlots(context, () => this.#admittedMasters());
    this.#context = { ...context, terms, keyPrefix: keyPrefixOf(first), masterChanged };
    this.#topology = new Topology(seeds, terms, background, () => this.#changed());
    this.#topology.open();
    this.#planCleaning();
  }

  get nodes(): readonly LockNode[] {
    return this.#reporters;
  }

  /** The masters, or the seeds while the slots are unknown. */
  get links(): readonly Member[] {
    return this.#reporters.length > 0 ? this.#topology.masters : this.#topology.servers;
  }

  attempt(request: AttemptRequest, options?: AttemptOptions): Promise<Grant | Denial> {
    const slot = this.slotOf(request.nodeKeys);
    return this.#isAwake(slot)
      ? slot.protocol.attempt(request, options)
      : this.#slotOpened(slot).then(() => slot.protocol.attempt(request, options));
  }

  async adopt(lock: DetachedLock, ttlMs: number, minValidityMs: number): Promise<Adoption> {
    const slot = this.slotOf(lock.nodeKeys);
    await this.#slotOpened(slot);
    return slot.protocol.adopt(lock, ttlMs, minValidityMs);
  }

  handOver(from: HeldLock, request: AttemptRequest): Promise<HandOver> {
    return this.slotOf(from.nodeKeys).protocol.handOver(from, request);
  }

  protocolThrough(node: LockNode): LockProtocol {
    return this.#reporter(node).protocol;
  }

  tagFor(node: LockNode): string {
    return `{${tagOf(this.#reporter(node).number)}}`;
  }

  #reporter(node: LockNode): Slot {
    const reporter = this.#reporters.find((slot) => slot === node);
    if (reporter === undefined) throw new Error("bug: a node of another cluster");
    return reporter;
  }

  async home(nodeKey: string): Promise<Fleet> {
    const slot = this.slotOf([nodeKey]);
    if (!this.#isAwake(slot)) await this.#slotOpened(slot);
    return slot.fleet;
  }

  slotOf([nodeKey = ""]: readonly string[]): Slot {
    return this.#slot(slotOf(this.#context.keyPrefix + nodeKey));
  }

  /** True while notices arrive from every master that can be reached. */
  get isListening(): boolean {
    const reachable = this.#topology.masters.filter(({ isReady }) => isReady);
    return reachable.length > 0 && reachable.every((link) => link.isListening);
  }

  /** PUBLISH counts only the subscribers of its own server, so a waiter subscribes at every master, and ignores forwarded copies. */
  listen(waiter: string, heard: (key: string) => void, ready: () => void): void {
    const ownerOf = (key: string) => this.#topology.ownerOf(slotOf(this.#context.keyPrefix + key));
    this.#listenAt ??= (link) => link.listen(waiter, (key) => ownerOf(key) === link && heard(key), ready);
    this.#topology.masters.forEach(this.#listenAt);
  }

  label(text: string): () => void {
    const labels = this.#topology.masters.map((link) => link.label(text));
    return () => labels.forEach((remove) => remove());
  }

  stopListening(): void {
    this.#listenAt = undefined;
    for (const link of this.#topology.servers) link.stopListening();
  }

  ask(request: LeaveRequest, reply: (vote: Vote) => void): void {
    this.slotOf(request.keys).ask(request, reply);
  }

  /** The latest of the masters' pauses. An outage concerns only the slots of its master. */
  get pause(): Pause {
    const [last] = this.#reporters.map(({ fleet }) => fleet.pause).sort((a, b) => b.endsAt - a.endsAt);
    return last === undefined ? this.#firstPause : { ...last, outSince: undefined };
  }

  partFor(nodeKey: string): Fleet | undefined {
    return this.#slots.get(slotOf(this.#context.keyPrefix + nodeKey))?.fleet;
  }

  async opened(): Promise<void> {
    await this.#wake();
    while (!this.#isClosed && this.misconfigured() === undefined && !this.#isDecided())
      await this.#nextChange();
    await Promise.all(this.#reporters.map((slot) => slot.opened()));
  }

  async ready(deadline: Instant, signal?: AbortSignal): Promise<boolean> {
    const { clock, terms } = this.#context;
    const waking = this.#wake()?.then(() => true);
    const wakingMs = Math.max(deadline - clock.now(), terms.safety.nodeTimeoutMs);
    if (waking !== undefined && (await within(clock, wakingMs, waking, [signal])) !== true) return false;
    while (!this.#isClosed && this.#reporters.length === 0) {
      const fault = this.misconfigured();
      if (fault !== undefined) throw fault;
      if (clock.now() >= deadline || signal?.aborted === true || this.#needsOperator()) return false;
      await this.#nextChange(deadline - clock.now(), signal);
    }
    const ready = await Promise.all(this.#reporters.map(({ fleet }) => fleet.ready(deadline, signal)));
    return ready.every(Boolean);
  }

  async examined(): Promise<void> {
    const { clock, terms } = this.#context;
    await within(clock, 2 * terms.times.connectTimeoutMs, this.opened());
    await Promise.all(this.#reporters.map(({ fleet }) => fleet.examined()));
  }

  markerKeysOf(index: number): readonly string[] {
    const link = this.links[index];
    return (link ? this.#topology.slotsOf(link) : []).map((slot) => ownKeysOf(tagOf(slot)).marker);
  }

  async init(resetsFences = false): Promise<readonly FleetNodeState[]> {
    await this.examined();
    const reporting = this.#reporters.map(({ number }) => number);
    await Promise.all(this.#reporters.map(({ fleet }) => fleet.init(resetsFences)));
    await this.#declareAllBut(reporting, resetsFences);
    return this.state();
  }

  /**
   * Declares each master's slots free of locks, while the incarnation that `init` first declared there lasts (G4). Only refused slots,
   * which may have moved, are tried again: a declared one may have voted, and been flushed. A slot that is missed stays in quarantine,
   * which is safe.
   */
  async #declareAllBut(declared: readonly number[], resetsFences: boolean): Promise<void> {
    const { clock, terms } = this.#context;
    const declaredIn = ({ server: { marker } }: AdmittedMaster) =>
      marker?.declared === "init" ? marker.incarnation : undefined;
    const first = this.#admittedMasters().flatMap((master) => declaredIn(master) ?? []);
    let left: ReadonlySet<number> | undefined;
    for (let turns = 1; ; turns++) {
      const isLeft = (slot: number) => left?.has(slot) ?? !declared.includes(slot);
      const masters = this.#admittedMasters()
        .filter((master) => first.some((name) => name === declaredIn(master)))
        .map((master) => ({ ...master, slots: master.slots.filter(isLeft) }));
      const refused = await Promise.all(
        masters.map((each) => declareSlots(each, terms.safety, resetsFences)),
      );
      left = new Set(refused.flat());
      if (left.size === 0 || turns === DECLARATION_TURNS || this.#isClosed) return;
      this.#topology.noteMove();
      await this.#nextChange();
      // Only a new reading shows a flush.
      await readAgain(this.#reporters, clock);
    }
  }

  #admittedMasters(): AdmittedMaster[] {
    return this.#reporters.flatMap(({ number, server, guard }) => {
      const link = this.#topology.ownerOf(number);
      if (server === undefined || link === undefined) return [];
      const confirmAdmission = (slot: number) =>
        this.#topology.confirmAdmission(slot, link, incarnationOf(server));
      return [{ connection: link, server, guard, slots: this.#topology.slotsOf(link), confirmAdmission }];
    });
  }

  /** With a guard, the quarantines of all slots of a server begin together (D3). */
  #admitUnused(): void {
    const { restartGuard, access } = this.#context.terms.safety;
    if (restartGuard !== "trust" && access === "writer" && !this.#isClosed) this.#unused.startWalks();
  }

  state(): readonly FleetNodeState[] {
    if (this.#reporters.length > 0) return this.#reporters.flatMap(({ fleet }) => fleet.state());
    return this.#topology.servers.map((link) => stateOf(link));
  }

  /** A server without cluster mode can never become one of a cluster. */
  misconfigured(): ConfigError | undefined {
    for (const { name, refusal } of this.#topology.servers) {
      if (refusal?.cause === "no-cluster")
        return new ConfigError(
          `nodes: ${name} does not run in cluster mode; for one server give mode: "single"`,
        );
    }
    return undefined;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#cleaning?.cancel();
    this.#unused.close();
    this.stopListening();
    this.#changed();
    await Promise.all([...this.#slots.values()].map((slot) => slot.close()));
    await this.#topology.close();
  }

  #slot(number: number): Slot {
    let slot = this.#slots.get(number);
    if (slot === undefined) {
      // An outage is as old for a new slot as for its server (L10).
      const owner = this.#topology.ownerOf(number);
      const reporter = this.#reporters.find((each) => this.#topology.ownerOf(each.number) === owner);
      slot = new Slot(number, this.#topology, this.#context, reporter?.fleet.pause ?? this.pause);
      this.#slots.set(number, slot);
    }
    return slot;
  }

  /** Counts as a use (G13). After a quiet time, settles when the map is current again. */
  #wake(): Promise<unknown> | undefined {
    this.activity.use();
    return this.#topology.waking;
  }

  #isAwake(slot: Slot): boolean {
    return slot.isOpen && this.activity.phase !== "quiet" && this.#topology.waking === undefined;
  }

  /** A new slot gets as much time for its admission as a new connection. */
  async #slotOpened(slot: Slot): Promise<void> {
    const { clock, terms } = this.#context;
    await this.#wake();
    await within(clock, 2 * terms.times.connectTimeoutMs, slot.opened());
  }

  #isDecided(): boolean {
    return this.#reporters.length > 0 || this.state().every(({ state }) => state !== "connecting");
  }

  /** Only an operator can help. */
  #needsOperator(): boolean {
    return this.#topology.servers.every((link) => standingOf(link).needsOperator === true);
  }

  #changed(): void {
    if (!this.#isClosed) this.#chooseReporters();
    this.#admitUnused();
    for (const link of this.#topology.masters) this.#listenAt?.(link);
    this.#context.attachTo(this.#topology.masters);
    this.#change.abort("changed");
    this.#change = new AbortController();
  }

  #chooseReporters(): void {
    const former = this.#reporters;
    this.#reporters = this.#topology.masters.flatMap((link) => {
      const known = former.find(({ number }) => this.#topology.ownerOf(number) === link);
      const [number = known?.number] = known === undefined ? this.#topology.slotsOf(link) : [];
      return number === undefined ? [] : [this.#slot(number)];
    });
    for (const slot of former) slot.events.reportsServer = false;
    for (const slot of this.#reporters) slot.events.reportsServer = true;
    for (const slot of this.#reporters) if (!former.includes(slot)) slot.fleet.reportAgain();
  }

  async #nextChange(withinMs: number = CHANGE_MS_MAX, signal?: AbortSignal): Promise<void> {
    await sleep(this.#context.clock, Math.min(withinMs, CHANGE_MS_MAX), [this.#change.signal, signal]);
  }

  #planCleaning(): void {
    const { background } = this.#context;
    this.#cleaning = background.at(background.coarseNow() + IDLE_MS, () => {
      for (const [number, slot] of this.#slots) {
        if (!slot.isIdle(IDLE_MS) || this.#reporters.includes(slot)) continue;
        this.#slots.delete(number);
        void slot.close();
      }
      this.#admitUnused();
      this.#planCleaning();
    });
  }
}

function standingOf({ phase, lastError, refusal, mapFault }: Member): Standing {
  return standingOfSeed({ phase, lastError }, refusal ?? mapFault);
}

function stateOf(seed: Member): FleetNodeState {
  const { state = "connecting", detail, cause } = standingOf(seed);
  return withCause({ node: seed.name, state, detail: seed.phase === "connecting" ? state : detail }, cause);
}
