/**
 * Cluster mode: a fleet of one voter for each primary, and the way from a key to it. A slot in quarantine has a fleet of its own for that
 * time, so that its calls wait like any others.
 * Trusted: the kernel relies on this file to pass on the client's key prefix.
 */
import type { Instant, Timer } from "../clock/clock.ts";
import { hasAborted, sleep } from "../clock/latch.ts";
import { ConfigError } from "../errors.ts";
import { Fleet, type FleetNodeState, type Fleets, type Pause } from "../quorum/fleet.ts";
import type { Shared } from "../quorum/shared.ts";
import { timesOf, Upkeep } from "../quorum/upkeep.ts";
import type { NodeInput } from "../redis/connection.ts";
import { keyPrefixOf } from "../redis/ioredis/ioredis-dialler.ts";
import { type Quarantine, quarantined, stateOf } from "../single/standing.ts";
import { outside } from "../support/callbacks.ts";
import { describeOpenSlots, OPEN_SLOT_ADVICE, stuckSlots } from "./open-slots.ts";
import { PrimaryVoter, type Slots } from "./primary-voter.ts";
import { SlotMarks } from "./slot-marks.ts";
import { slotOf } from "./slots.ts";
import { type Member, Topology } from "./topology.ts";
import { standingOfSeed, Vacancy } from "./vacancy.ts";

/** How often the slots in quarantine are read again, since `init` or another date may end one early. */
const YOUNG_MS = 1_000;
/** Long enough for the error of `ready()`. */
const STUCK_SHOWN_MS = 5_000;

interface Primary {
  readonly fleet: Fleet;
  readonly voter: PrimaryVoter;
  /** The slots that the last `ready` has found half moved, while that is recent. */
  stuck?: { readonly slots: readonly number[]; readonly until: Instant };
}

export class Cluster implements Fleets, Slots {
  readonly shared: Shared;
  readonly topology: Topology;
  readonly marks: SlotMarks = new SlotMarks();

  readonly #keyPrefix: string;
  readonly #primaries = new Map<Member, Primary>();
  /** By slot. */
  readonly #young = new Map<number, Fleet>();
  /** For the slots without a server. */
  readonly #vacant: Fleet;
  readonly #closing = new Set<Promise<void>>();
  /** Set while a call waits. */
  #listenAt: ((primary: Primary) => void) | undefined;
  #lastKey: string | undefined;
  #lastSlot = 0;
  #change = new AbortController();
  #timer: Timer | undefined;
  #isClosed = false;

  constructor(seeds: readonly NodeInput[], shared: Shared) {
    const { settings, background, servers } = shared.context;
    this.shared = shared;
    this.#keyPrefix = keyPrefixOf(seeds[0] ?? "");
    const terms = {
      ...shared.terms,
      servers: servers(),
      times: timesOf(settings),
      isBusy: () => shared.isBusy(),
    };
    this.topology = new Topology(seeds, terms, background, (moved) => this.#onChange(moved));
    this.#vacant = new Fleet(shared, () => ({
      voters: [new Vacancy(this.topology, background)],
      fleets: this,
    }));
    this.topology.open();
    this.#vacant.restate(false);
  }

  get all(): readonly Fleet[] {
    return this.topology.masters.flatMap((master) => this.#primaries.get(master)?.fleet ?? []);
  }

  slotOf(nodeKey: string): number {
    // A call asks several times in a row.
    if (nodeKey !== this.#lastKey) this.#lastSlot = slotOf(this.#keyPrefix + nodeKey);
    this.#lastKey = nodeKey;
    return this.#lastSlot;
  }

  of(nodeKeys: readonly string[]): Fleet {
    const slot = this.slotOf(nodeKeys[0] ?? "");
    return (
      (this.#young.size > 0 ? this.#young.get(slot) : undefined) ?? this.#ownerOf(slot)?.fleet ?? this.#vacant
    );
  }

  /** The last of the primaries' pauses. An outage concerns only the slots of its own. */
  get pause(): Pause {
    const [last] = this.all.map(({ pause }) => pause).sort((a, b) => b.endsAt - a.endsAt);
    return last === undefined ? this.#vacant.pause : { ...last, outSince: undefined };
  }

  get fault(): ConfigError | undefined {
    const seed = this.topology.servers.find(({ refusal }) => refusal?.cause === "no-cluster");
    return (
      seed &&
      new ConfigError(`nodes: ${seed.name} does not run in cluster mode; for one server give mode: "single"`)
    );
  }

  /** The primaries, or the seeds while the slots are unknown. */
  state(): readonly FleetNodeState[] {
    const now = this.shared.context.clock.coarseNow();
    if (this.#primaries.size === 0)
      return this.topology.servers.map((seed) => stateOf(seed.name, standingOfSeed(seed), undefined, now));
    return this.topology.masters.flatMap((master) => {
      const { fleet, stuck } = this.#primaries.get(master) ?? {};
      const states = fleet?.state() ?? [];
      if (stuck === undefined || stuck.slots.length === 0 || now > stuck.until) return states;
      const open = `, but ${describeOpenSlots(stuck.slots)}: ${OPEN_SLOT_ADVICE}`;
      return states.map((state) => ({ ...state, detail: state.detail + open }));
    });
  }

  async opened(): Promise<void> {
    await this.#untilMapped(() => this.state().every(({ state }) => state !== "connecting"));
    await Promise.all(this.all.map((fleet) => fleet.opened()));
  }

  /** Also waits for the slots that are being moved. */
  async ready(deadline: Instant, signal?: AbortSignal): Promise<boolean> {
    await this.#untilMapped(() => this.#vacant.needsOperator, deadline, signal);
    if (this.fault !== undefined) throw this.fault;
    const asked = [...this.#primaries.values()];
    const areReady = await Promise.all(asked.map((primary) => this.#readyAt(primary, deadline, signal)));
    if (this.#isClosed) return true;
    const isOutdated = asked.some(({ fleet }) => !this.all.includes(fleet));
    return isOutdated ? this.ready(deadline, signal) : asked.length > 0 && areReady.every(Boolean);
  }

  get isListening(): boolean {
    const reached = [...this.#primaries.values()].filter(({ voter }) => voter.link.isReady);
    return reached.length > 0 && reached.every(({ voter }) => voter.isListening);
  }

  /** PUBLISH counts only the subscribers of its own server, so a waiter subscribes at each primary, and ignores forwarded copies. */
  listen(heard: (key: string) => void, ready: () => void): void {
    this.#listenAt = (primary) =>
      primary.voter.listen((key) => this.#ownerOf(this.slotOf(key)) === primary && heard(key), ready);
    this.#primaries.forEach(this.#listenAt);
  }

  stopListening(): void {
    this.#listenAt = undefined;
    for (const { voter } of this.#primaries.values()) voter.stopListening();
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#timer?.cancel();
    this.#change.abort();
    const fleets = [...this.all, this.#vacant];
    for (const slot of this.#young.keys()) this.#endYouth(slot);
    await Promise.all([...fleets.map((fleet) => fleet.close()), ...this.#closing]);
    await this.topology.close();
  }

  // For the voters

  noteYouth(slot: number, voter: PrimaryVoter, quarantine: Quarantine | undefined, isWanted: boolean): void {
    const owner = this.#ownerOf(slot);
    if (owner?.voter !== voter || this.#isClosed) return;
    if (quarantine === undefined) return this.#endYouth(slot);
    if (!isWanted && !this.#young.has(slot)) return;
    const { voters, upkeep, outbox } = owner.fleet;
    const fleet = this.#young.getOrInsertComputed(
      slot,
      () => new Fleet(this.shared, () => ({ voters, upkeep, outbox, fleets: this })),
    );
    fleet.youth = quarantined(quarantine);
    fleet.restate(false);
    this.#timer ??= this.#planYouths();
  }

  #endYouth(slot: number): void {
    const fleet = this.#young.get(slot);
    this.#young.delete(slot);
    fleet?.wake();
  }

  #planYouths(): Timer {
    const { background } = this.shared.context;
    const now = background.coarseNow();
    const ends = this.#young.values().map(({ youth }) => youth?.quarantine?.endsAt ?? now);
    const at = ends.reduce((first, each) => Math.min(first, each), now + YOUNG_MS);
    return outside(() => background.at(Math.max(at, now + 1), () => this.#lookAtYouths()));
  }

  /** The next vote shows whether a quarantine has really ended. */
  #lookAtYouths(): void {
    const now = this.shared.context.clock.coarseNow();
    for (const [slot, { youth }] of this.#young)
      if (Number(youth?.quarantine?.endsAt) <= now) this.#endYouth(slot);
    for (const [primary, slots] of Map.groupBy(this.#young.keys(), (slot) => this.#ownerOf(slot)))
      primary?.voter.tables.lookAgain(slots);
    this.#timer = this.#young.size > 0 ? this.#planYouths() : undefined;
  }

  #ownerOf(slot: number): Primary | undefined {
    return this.#primaries.get(this.topology.ownerOf(slot) as Member);
  }

  async #readyAt(primary: Primary, deadline: Instant, signal: AbortSignal | undefined): Promise<boolean> {
    const { clock, closing } = this.shared.context;
    const askNodes = () => primary.voter.link.call("CLUSTER", "NODES");
    const [isReady, slots] = await Promise.all([
      primary.fleet.ready(deadline, signal),
      stuckSlots(askNodes, clock, deadline, [signal, closing]),
    ]);
    primary.stuck = { slots, until: clock.coarseNow() + STUCK_SHOWN_MS };
    // A quarantine may have ended during that question.
    const mayVote =
      isReady || (primary.fleet.outlook === "votes" && (await primary.fleet.ready(deadline, signal)));
    return mayVote && slots.length === 0;
  }

  async #untilMapped(givesUp: () => boolean, deadline = Infinity, signal?: AbortSignal): Promise<void> {
    const { clock, closing } = this.shared.context;
    const isOver = () => this.#isClosed || hasAborted([signal, closing]) || clock.now() >= deadline;
    while (this.#primaries.size === 0 && this.fault === undefined && !givesUp() && !isOver())
      await sleep(clock, deadline - clock.now(), [this.#change.signal, signal, closing]);
  }

  /** `moved`: the slots that have another server now. */
  #onChange(moved: ReadonlySet<number>): void {
    if (this.#isClosed) return;
    const { masters } = this.topology;
    const former = [...this.#primaries];
    for (const master of masters) if (!this.#primaries.has(master)) this.#add(master, former.length > 0);
    for (const slot of moved) {
      this.marks.forget(slot);
      this.#endYouth(slot);
    }
    for (const [master, { fleet, voter }] of former) {
      voter.onMap(moved);
      if (moved.size > 0) fleet.wake();
      if (!masters.includes(master)) this.#drop(master, fleet);
    }
    this.#vacant.restate(true);
    if (moved.size > 0) this.shared.onReturn(([key = ""]) => moved.has(this.slotOf(key)));
    this.#change.abort();
    this.#change = new AbortController();
  }

  #add(master: Member, isLate: boolean): void {
    const fleet = new Fleet(this.shared, (own) => {
      const upkeep = new Upkeep(
        own,
        { name: "", nodes: [master.input] },
        (link, _, peers) => new PrimaryVoter(link, master, peers, this),
      );
      return { ...upkeep.equipment, fleets: this, isLate };
    });
    const primary = { fleet, voter: fleet.voters[0] as PrimaryVoter };
    this.#primaries.set(master, primary);
    fleet.upkeep?.open();
    this.#listenAt?.(primary);
  }

  #drop(master: Member, fleet: Fleet): void {
    const closed = fleet.close().finally(() => this.#closing.delete(closed));
    this.#primaries.delete(master);
    this.#closing.add(closed);
  }
}
