/**
 * Cluster mode: routes each call to the node of its hash slot, and reports the masters as the fleet.
 * Trusted: the kernel relies on this file to pass on the client's key prefix unchanged, and to repeat a declaration of `init` only for
 * the incarnation that it first saw (G4, spec/audit.md).
 */
import type { Instant, Timer } from "../clock/clock.ts";
import { sleep, within } from "../clock/latch.ts";
import { ConfigError } from "../errors.ts";
import { readAgain } from "../fleet/guard/declaration.ts";
import { Activity } from "../fleet/schedule/activity.ts";
import { PendingReleases, RETRIES_MAX } from "../fleet/schedule/pending-releases.ts";
import { VOTE } from "../fleet/scripts/node-scripts.ts";
import { firstPause, type Standing, standingOfSeed } from "../fleet/standing.ts";
import type { Fleet, FleetNodeState, NoticeSource, Part, Pause } from "../node/fleet.ts";
import type { LeaveRequest, LockNode, ReleaseRequest, Vote } from "../node/lock-node.ts";
import { ownKeysOf } from "../node/reserved-names.ts";
import { callKeysOf, voteCall } from "../node/wire/script-codec.ts";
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
import { type ClusterContext, Primary } from "./primary.ts";
import { declareSlots, UnusedSlots } from "./slot-admissions.ts";
import { Slot, type SlotHome } from "./slot-node.ts";
import { slotOf, tagOf } from "./slots.ts";
import { type Member, Topology } from "./topology.ts";

/** A slot that is remembered has its marker in each call, which spares the script a third of its work. So many are, beside those in trouble. */
const RECENT_SLOTS = 128;
const CLEANING_MS = 30_000;
const RELEASES_MS = 250;
const CHANGE_MS_MAX = 1_000;
const DECLARATION_TURNS = 3;

export class Cluster implements Fleet, LockProtocol, NoticeSource, SlotHome {
  readonly activity: Activity;
  readonly context: ClusterContext;
  readonly #topology: Topology;
  /** Set while a call waits. */
  #listenAt: ((link: Member) => void) | undefined;
  readonly #slots = new Map<number, Slot>();
  #last: { readonly nodeKey?: string; readonly slot: number } = { slot: 0 };
  #slotsMax = RECENT_SLOTS;
  /** In the order of the masters. */
  #primaries: readonly Primary[] = [];
  #byMaster: ReadonlyMap<Member | undefined, Primary> = new Map();
  /** Stands in for all slots that have no server, so that their calls wait and fail like any other. */
  #unserved: Primary | undefined;
  /** Aborts at the next change. */
  #change = new AbortController();
  readonly #unused: UnusedSlots;
  readonly #releases: PendingReleases;
  readonly #firstPause: Pause;
  #cleaning: Timer | undefined;
  #releasing: Timer | undefined;
  #isClosed = false;

  constructor(seeds: readonly NodeInput[], context: Omit<ClusterContext, "keyPrefix" | "masterChanged">) {
    const [first = ""] = seeds;
    const { background } = context;
    this.activity = new Activity(background);
    this.#firstPause = firstPause(background.coarseNow());
    const terms = { ...context.terms, activity: this.activity };
    const masterChanged = () => {
      // Ahead of the next attempts, which would take a lock that nobody has for a holder's (L9).
      this.#releases.collect(RETRIES_MAX);
      this.#admitUnused();
    };
    this.#unused = new UnusedSlots(context);
    this.context = { ...context, terms, keyPrefix: keyPrefixOf(first), masterChanged };
    this.#releases = new PendingReleases(
      background,
      { ask: (request, reply) => this.slotOf(request.keys).askOnce(request, reply) },
      () => this.#planReleases(),
    );
    const leaveLimits = () => this.#primaries.forEach((primary) => primary.leaveLimits());
    context.closing.addEventListener("abort", leaveLimits, { once: true });
    this.#topology = new Topology(seeds, terms, background, () => this.#changed());
    this.#topology.open();
    this.#planCleaning();
  }

  /** One for each primary, with the marker of its home slot. */
  get nodes(): readonly LockNode[] {
    return this.#primaries.map(({ node }) => node);
  }

  /** The masters, or the seeds while the slots are unknown. */
  get links(): readonly Member[] {
    return this.#primaries.length > 0 ? this.#topology.masters : this.#topology.servers;
  }

  attempt(request: AttemptRequest, options?: AttemptOptions): Promise<Grant | Denial> {
    const slot = this.slotOf(request.nodeKeys);
    return this.#isAwake(slot)
      ? slot.protocol.attempt(request, options)
      : this.#primaryOpened(slot).then(() => slot.protocol.attempt(request, options));
  }

  async adopt(lock: DetachedLock, ttlMs: number, minValidityMs: number): Promise<Adoption> {
    const slot = await this.#examinedSlot(lock.nodeKeys);
    return slot.protocol.adopt(lock, ttlMs, minValidityMs);
  }

  handOver(from: HeldLock, request: AttemptRequest): Promise<HandOver> {
    // The lock's own slot, so that the exchange follows its earlier requests.
    const [own] = from.nodes;
    return (own instanceof Slot ? own : this.slotOf(from.nodeKeys)).protocol.handOver(from, request);
  }

  protocolThrough(node: LockNode): LockProtocol {
    return this.#slot(this.#homeOf(node)).protocol;
  }

  tagFor(node: LockNode): string {
    return `{${tagOf(this.#homeOf(node))}}`;
  }

  #homeOf(node: LockNode): number {
    const primary = this.#primaries.find((each) => each.node === node);
    if (primary === undefined) throw new Error("bug: a node of another cluster");
    return primary.home;
  }

  home(nodeKey: string): Promise<Part> {
    return this.#examinedSlot([nodeKey]);
  }

  slotOf([nodeKey = ""]: readonly string[]): Slot {
    return this.partFor(nodeKey);
  }

  partFor(nodeKey: string): Slot {
    // A call asks several times in a row.
    if (nodeKey !== this.#last.nodeKey)
      this.#last = { nodeKey, slot: slotOf(this.context.keyPrefix + nodeKey) };
    return this.#slot(this.#last.slot);
  }

  primaryOf(slot: number): Primary {
    const primary = this.#byMaster.get(this.#topology.ownerOf(slot));
    if (primary !== undefined) return primary;
    if (this.#unserved !== undefined) return this.#unserved;
    this.#unserved = new Primary(slot, this.#topology, this.context, this.pause);
    if (this.#isClosed) void this.#unserved.close();
    return this.#unserved;
  }

  keep(slot: Slot): void {
    this.#slots.set(slot.number, slot);
  }

  noteUnadmitted(primary: Primary): void {
    if (!this.#admitsUnused) return;
    // Its home slot may have been flushed too.
    void primary.node.reread().then(() => this.#unused.consider(primary, true));
  }

  ensureReleased(request: ReleaseRequest, until: Instant): void {
    this.#releases.ensureReleased(request, until, () => {});
  }

  /** True while notices arrive from every master that can be reached. */
  get isListening(): boolean {
    const reachable = this.#topology.masters.filter(({ isReady }) => isReady);
    return reachable.length > 0 && reachable.every((link) => link.isListening);
  }

  /** PUBLISH counts only the subscribers of its own server, so a waiter subscribes at every master, and ignores forwarded copies. */
  listen(waiter: string, heard: (key: string) => void, ready: () => void): void {
    const ownerOf = (key: string) => this.#topology.ownerOf(slotOf(this.context.keyPrefix + key));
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
    const [last] = this.#primaries.map(({ fleet }) => fleet.pause).sort((a, b) => b.endsAt - a.endsAt);
    return last === undefined ? this.#firstPause : { ...last, outSince: undefined };
  }

  async opened(): Promise<void> {
    await this.#wake();
    while (!this.#isClosed && this.misconfigured() === undefined && !this.#isDecided())
      await this.#nextChange();
    await Promise.all(this.#primaries.map((primary) => primary.opened()));
  }

  async ready(deadline: Instant, signal?: AbortSignal): Promise<boolean> {
    const { clock, terms } = this.context;
    const waking = this.#wake()?.then(() => true);
    const wakingMs = Math.max(deadline - clock.now(), terms.safety.nodeTimeoutMs);
    if (waking !== undefined && (await within(clock, wakingMs, waking, [signal])) !== true) return false;
    while (!this.#isClosed && this.#primaries.length === 0) {
      const fault = this.misconfigured();
      if (fault !== undefined) throw fault;
      if (clock.now() >= deadline || signal?.aborted === true || this.#needsOperator()) return false;
      await this.#nextChange(deadline - clock.now(), signal);
    }
    const ready = await Promise.all(this.#primaries.map((primary) => primary.ready(deadline, signal)));
    return ready.every(Boolean);
  }

  async examined(): Promise<void> {
    const { clock, terms } = this.context;
    await within(clock, 2 * terms.times.connectTimeoutMs, this.opened());
    await Promise.all(this.#primaries.map(({ fleet }) => fleet.examined()));
  }

  markerKeysOf(index: number): readonly string[] {
    const link = this.links[index];
    return (link ? this.#topology.slotsOf(link) : []).map((slot) => ownKeysOf(tagOf(slot)).marker);
  }

  async init(resetsFences = false): Promise<readonly FleetNodeState[]> {
    await this.examined();
    const reporting = this.#primaries.map(({ home }) => home);
    await Promise.all(this.#primaries.map(({ fleet }) => fleet.init(resetsFences)));
    await this.#declareAllBut(reporting, resetsFences);
    for (const slot of this.#slots.values()) slot.forgetMarker();
    return this.state();
  }

  /**
   * Declares each master's slots free of locks, while the incarnation that `init` first declared there lasts (G4). Only refused slots,
   * which may have moved, are tried again: a declared one may have voted, and been flushed. A slot that is missed stays in quarantine,
   * which is safe.
   */
  async #declareAllBut(declared: readonly number[], resetsFences: boolean): Promise<void> {
    const declaredIn = ({ guard: { status } }: Primary) =>
      status.kind === "admitted" && status.marker.declared === "init" ? status.marker.incarnation : undefined;
    const first = new Set(this.#primaries.flatMap((primary) => declaredIn(primary) ?? []));
    let left: ReadonlySet<number> | undefined;
    for (let turns = 1; ; turns++) {
      const isLeft = (slot: number) => left?.has(slot) ?? !declared.includes(slot);
      const declaring = this.#primaries.flatMap((primary) => {
        const { server } = primary.guard.status;
        if (server === undefined || !first.has(declaredIn(primary) ?? "")) return [];
        return declareSlots(
          primary,
          { server, slots: primary.slots.filter(isLeft), resetsFloor: resetsFences },
          this.context,
        );
      });
      left = new Set((await Promise.all(declaring)).flat());
      if (left.size === 0 || turns === DECLARATION_TURNS || this.#isClosed) return;
      this.#topology.noteMove();
      await this.#nextChange();
      // Only a new reading shows a flush.
      await readAgain(
        this.#primaries.map(({ node }) => node),
        this.context.clock,
      );
    }
  }

  /** With a guard, the quarantines of all slots of a server begin together (D3). */
  #admitUnused(): void {
    if (this.#admitsUnused) for (const primary of this.#primaries) this.#unused.consider(primary);
  }

  get #admitsUnused(): boolean {
    const { restartGuard, access } = this.context.terms.safety;
    return restartGuard !== "trust" && access === "writer";
  }

  state(): readonly FleetNodeState[] {
    if (this.#primaries.length > 0) return this.#primaries.flatMap((primary) => primary.state());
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
    this.#releasing?.cancel();
    this.#releases.close((request) => this.#leaveRelease(request));
    await Promise.all([...this.#primaries, this.#unserved].map(async (primary) => primary?.close()));
    await this.#topology.close();
  }

  /** Leaves an unconfirmed release to the shared connection, which sends it when the server is back (K7). The call can grant nothing. */
  #leaveRelease(request: ReleaseRequest): void {
    const { number } = this.slotOf(request.keys);
    const { guard, connection } = this.primaryOf(number);
    const keys = callKeysOf(ownKeysOf(tagOf(number)));
    const call = voteCall([guard.encode(request)], guard.unadmittedHead, 0, 0, keys);
    connection.server?.leftReleases.add({ script: VOTE, call });
  }

  #slot(number: number): Slot {
    let slot = this.#slots.get(number);
    if (slot === undefined) {
      if (this.#slots.size >= this.#slotsMax) this.#dropIdleSlots();
      slot = new Slot(number, this);
      this.#slots.set(number, slot);
    }
    return slot;
  }

  /** A lease keeps its own. */
  #dropIdleSlots(): void {
    for (const [number, slot] of this.#slots) if (slot.isIdle) this.#slots.delete(number);
    this.#slotsMax = 2 * this.#slots.size + RECENT_SLOTS;
  }

  /** Counts as a use (G13). After a quiet time, settles when the map is current again. */
  #wake(): Promise<unknown> | undefined {
    this.activity.use();
    return this.#topology.waking;
  }

  #isAwake({ number }: Slot): boolean {
    return (
      this.primaryOf(number).isOpen && this.activity.phase !== "quiet" && this.#topology.waking === undefined
    );
  }

  /** A new primary gets as much time for its admission as a new connection. */
  async #primaryOpened({ number }: Slot): Promise<void> {
    const { clock, terms } = this.context;
    await this.#wake();
    await within(clock, 2 * terms.times.connectTimeoutMs, this.primaryOf(number).opened());
  }

  async #examinedSlot(nodeKeys: readonly string[]): Promise<Slot> {
    const { clock, terms } = this.context;
    const slot = this.slotOf(nodeKeys);
    if (!this.#isAwake(slot)) await this.#primaryOpened(slot);
    const examining = slot.examined();
    if (examining !== undefined) await within(clock, terms.safety.nodeTimeoutMs, examining);
    return slot;
  }

  #isDecided(): boolean {
    return this.#primaries.length > 0 || this.state().every(({ state }) => state !== "connecting");
  }

  /** Only an operator can help. */
  #needsOperator(): boolean {
    return this.#topology.servers.every((link) => standingOf(link).needsOperator === true);
  }

  #changed(): void {
    if (!this.#isClosed) this.#choosePrimaries();
    this.#admitUnused();
    for (const link of this.#topology.masters) this.#listenAt?.(link);
    this.#change.abort("changed");
    this.#change = new AbortController();
  }

  /** Each master keeps its primary, or takes over the one whose home slot has come to it, unless that slot is leaving again. */
  #choosePrimaries(): void {
    const topology = this.#topology;
    const former = this.#unserved === undefined ? this.#primaries : [...this.#primaries, this.#unserved];
    const chosen = topology.masters.flatMap((master): [Member, Primary][] => {
      const home = topology.homeOf(master);
      const able = former.filter(
        (each) =>
          topology.ownerOf(each.home) === master && (!topology.isOpen(each.home) || each.home === home),
      );
      const known = able.find((each) => each.master === master) ?? able[0];
      // An outage is as old for a new primary as for its server (L10).
      const pause = this.#byMaster.get(master)?.fleet.pause ?? this.pause;
      return home === undefined ? [] : [[master, known ?? new Primary(home, topology, this.context, pause)]];
    });
    this.#byMaster = new Map(chosen);
    this.#primaries = chosen.map(([, primary]) => primary);
    if (topology.ownerOf(this.#unserved?.home ?? -1) !== undefined) this.#unserved = undefined;
    for (const primary of former)
      if (!this.#primaries.includes(primary) && primary !== this.#unserved) void primary.close();
    for (const [master, primary] of chosen) primary.report(master);
  }

  async #nextChange(withinMs: number = CHANGE_MS_MAX, signal?: AbortSignal): Promise<void> {
    await sleep(this.context.clock, Math.min(withinMs, CHANGE_MS_MAX), [this.#change.signal, signal]);
  }

  #planCleaning(): void {
    const { background } = this.context;
    this.#cleaning = background.at(background.coarseNow() + CLEANING_MS, () => {
      if (this.#slots.size > RECENT_SLOTS) this.#dropIdleSlots();
      this.#admitUnused();
      this.#planCleaning();
    });
  }

  #planReleases(): void {
    const { background } = this.context;
    this.#releasing ??= background.at(background.coarseNow() + RELEASES_MS, () => {
      this.#releasing = undefined;
      this.#releases.collect(RETRIES_MAX);
      if (this.#releases.size > 0) this.#planReleases();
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
