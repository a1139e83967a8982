/**
 * Which master serves which slot. With a guard, every poll asks each server for its slot map, and the mandate rests on those (D1).
 * Trusted: the kernel relies on this file to give the mandate the primaries' own replies (spec/audit.md).
 */
import type { Clock, Instant, Timer } from "../clock/clock.ts";
import { Latch } from "../clock/latch.ts";
import { type Activity, QUIET_CHECK_MS } from "../fleet/schedule/activity.ts";
import { messageOf } from "../support/text.ts";
import type { ConnectionTimes, NodeInput } from "../redis/connection.ts";
import type { Address } from "../redis/address/address-map.ts";
import { atAddress } from "../redis/address/other-address.ts";
import { hasRemedy } from "../redis/remedies.ts";
import { otherTrouble, type Trouble, troubleOf } from "../redis/trouble.ts";
import { isOfService } from "../fleet/guard/server-info.ts";
import { Link } from "../redis/link.ts";
import type { Servers } from "../redis/servers.ts";
import { quorumOf } from "../node/majority.ts";
import { type Confirmation, MANDATE_MS } from "../redis/mandate/authority.ts";
import { ClusterMandate, ownerIn, SETTLE_MS } from "../redis/mandate/cluster.ts";
import type { SafetyTerms } from "../node/configuration.ts";
import { rangesIn } from "./slot-map.ts";
import { SLOT_COUNT } from "./slots.ts";
import { bestSource, type ClusterView, type ReadMap, readMapOf, type SignedMap, viewIn } from "./views.ts";

/** A server of the cluster. */
export class Member extends Link {
  view: ClusterView | undefined;
  map: ReadMap | undefined;
  /** When the last poll began to which it has replied, with or without a map. */
  polledAt: Instant = -Infinity;
  /** When its present IDs were first offered for an admission, so that all its slots share one poll. */
  admitting: { readonly incarnation: string; readonly at: Instant } | undefined;
  /** Its error for CLUSTER INFO. */
  refusal: Trouble | undefined;
  /** Why the servers that it names cannot be dialled. */
  mapFault: Trouble | undefined;
  /** Until then it stays connected even without slots, since one may be moving to it. */
  wantedUntil: Instant = -Infinity;
}

export interface TopologyTerms {
  readonly servers: Servers;
  readonly times: ConnectionTimes;
  readonly safety: Pick<SafetyTerms, "restartGuard" | "driftFactor">;
  /** Without one, the polls never become rare. */
  readonly activity?: Activity;
}

export interface SlotUser {
  readonly slot: number;
  servedBy(link: Member | undefined): void;
  up(): void;
  down(trouble: Trouble): void;
}

/** How often the servers are polled. */
const POLL_MS = 5_000;
const POLL_IN_TROUBLE_MS = 200;
/** With a guard, an answer must come several times in one mandate. */
const POLLS_PER_MANDATE = 4;
/** How long a candidate may count votes: twice the default `cluster-node-timeout`. */
const ELECTION_MS = 30_000;
/** Longer than the time between two extensions of most leases. */
const TARGET_MS = 60_000;
const NOT_SERVED: Confirmation = { fault: "it no longer serves the slot" };

export class Topology {
  /** The masters that serve slots; empty until the map was read. */
  masters: readonly Member[] = [];
  readonly #mandate: ClusterMandate;
  readonly #isGuarded: boolean;
  readonly #seeds: readonly NodeInput[];
  readonly #terms: TopologyTerms;
  readonly #clock: Clock;
  readonly #changed: () => void;
  readonly #links = new Map<string, Member>();
  readonly #seedNames: string[] = [];
  readonly #users = new Set<SlotUser>();
  /** The slots that have been found open since their owner last changed. None of them can stand for it (D4). */
  readonly #open = new Set<number>();
  /** By master, while all masters have the same map: its mandate for any of its slots. */
  #mandates: Map<Member, Confirmation> | undefined;
  /** The map that this client follows. */
  #map: SignedMap = { ranges: [], signature: "" };
  /** By slot. */
  #owners: readonly (Member | undefined)[] = [];
  #slotsByOwner: ReadonlyMap<Member, readonly number[]> = new Map();
  #mastersById: ReadonlyMap<string, Member> = new Map();
  #isStale = true;
  /** The latest election that any server reported. */
  #epoch = 0;
  #epochHeardAt: Instant = -Infinity;
  #next: Timer | undefined;
  #nextAt: Instant = Infinity;
  /** Those who wait for replies, each with the test that ends its wait. */
  readonly #waits = new Map<Latch, () => boolean>();
  /** From a quiet time until a majority of the masters has replied. */
  #waking: Promise<void> | undefined;
  #isClosed = false;

  constructor(seeds: readonly NodeInput[], terms: TopologyTerms, clock: Clock, changed: () => void) {
    this.#mandate = new ClusterMandate((id) => this.#mastersById.get(id)?.map, terms.safety.driftFactor);
    this.#isGuarded = terms.safety.restartGuard !== "trust";
    this.#seeds = seeds;
    this.#terms = terms;
    this.#clock = clock;
    this.#changed = changed;
  }

  open(): void {
    this.#terms.activity?.onWake(() => this.#wake());
    this.#dialSeeds();
    this.#planPoll(POLL_IN_TROUBLE_MS);
  }

  /** After a quiet time, settles when the map counts again, or has had as long as a new connection (G13). */
  get waking(): Promise<unknown> | undefined {
    return this.#terms.activity?.phase === "waking" ? this.#waking : undefined;
  }

  /** All servers that this client is connected to, or wants to be. */
  get servers(): readonly Member[] {
    return [...this.#links.values()];
  }

  /** Why no slot has a server, if every seed has always failed for a reason that an operator must remove. An outdated one comes first (T1). */
  get seedFault(): Trouble | undefined {
    if (this.#slotsByOwner.size > 0) return undefined;
    const isRefused = ({ session, phase, lastError }: Member) =>
      session === 0 && phase === "down" && hasRemedy(lastError.cause);
    const faults = this.servers.every(isRefused) ? this.servers.map(({ lastError }) => lastError) : [];
    return faults.find(({ isOutdated }) => isOutdated?.()) ?? faults[0];
  }

  ownerOf(slot: number): Member | undefined {
    return this.#owners[slot];
  }

  slotsOf(link: Member): readonly number[] {
    return this.#slotsByOwner.get(link) ?? [];
  }

  /** The replicas of a master that this client is connected to, or wants to be. */
  replicasOf(master: Member): readonly Member[] {
    const range = this.#map.ranges.find(({ id }) => this.#mastersById.get(id) === master);
    return range?.replicas.flatMap(({ host, port }) => this.#links.get(`${host}:${port}`) ?? []) ?? [];
  }

  /** The slot that is to stand for this master (D4). A resharding begins with the lowest. */
  homeOf(link: Member): number | undefined {
    const slots = this.slotsOf(link);
    const middle = slots.length >> 1;
    const isStable = (slot: number) => !this.#open.has(slot);
    return this.#open.size === 0
      ? slots[middle]
      : (slots.slice(middle).find(isStable) ?? slots.find(isStable) ?? slots[0]);
  }

  /** The server to which `source` is moving a slot. */
  targetAt({ host, port }: Address, source: Member): Member {
    const address = { host: host || hostOf(source), port };
    const link = this.#links.get(`${address.host}:${port}`) ?? this.#linkTo(atAddress(source.input, address));
    link.wantedUntil = this.#clock.coarseNow() + TARGET_MS;
    return link;
  }

  isOpen(slot: number): boolean {
    return this.#open.has(slot);
  }

  noteOpen(slot: number): void {
    if (this.#open.has(slot)) return;
    this.#open.add(slot);
    this.#changed();
  }

  /** The last mandate of this master for the slot, however old, by the maps that have come (D1). */
  mandateFor(slot: number, link: Member | undefined): Confirmation {
    if (link === undefined || this.#owners[slot] !== link) return NOT_SERVED;
    const reply =
      this.#mandates?.get(link) ??
      this.#mandate.confirm(slot, ownerIn(this.#map.ranges, slot) ?? "", -Infinity);
    this.#mandates?.set(link, reply);
    return reply;
  }

  /** The mandate of this master for the slot (D1). */
  confirm(slot: number, link: Member | undefined): Promise<Confirmation> {
    const askedAt = this.#clock.now();
    return this.#decide(slot, link, (id) => this.#mandate.confirm(slot, id, askedAt));
  }

  /** Whether this master may begin a quarantine of the slot (D1). `incarnation` has its IDs, from a reading that has come by now. */
  confirmAdmission(slot: number, link: Member | undefined, incarnation: string): Promise<Confirmation> {
    const read =
      link?.admitting?.incarnation === incarnation ? link.admitting : { incarnation, at: this.#clock.now() };
    if (link !== undefined) link.admitting = read;
    return this.#decide(slot, link, (id) =>
      this.#mandate.confirmAdmission(slot, id, this.#clock.now(), read.at),
    );
  }

  attach(user: SlotUser): void {
    this.#users.add(user);
    user.servedBy(this.#owners[user.slot]);
  }

  detach(user: SlotUser): void {
    this.#users.delete(user);
  }

  noteMove(): void {
    this.#isStale = true;
    this.#planPoll(0);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#next?.cancel();
    for (const latch of this.#waits.keys()) latch.settle();
    await Promise.all(this.servers.map((link) => link.close()));
  }

  #dialSeeds(): void {
    this.#seeds.forEach((input, index) => {
      const name = this.#seedNames[index];
      if (name === undefined || !this.#links.has(name)) this.#seedNames[index] = this.#linkTo(input).name;
    });
  }

  #linkTo(input: NodeInput): Member {
    const link = new Member(this.#terms.servers, input, this.#terms.times);
    const known = this.#links.get(link.name);
    if (known !== undefined) return known;
    this.#links.set(link.name, link);
    link.open({ up: () => this.#up(link), down: (trouble) => this.#down(link, trouble) });
    return link;
  }

  #up(link: Member): void {
    link.view = link.map = this.#mandates = undefined;
    void this.#ask(link);
    this.#notify(link, (user) => user.up());
    this.#forgetOthers();
  }

  #down(link: Member, trouble: Trouble): void {
    link.view = link.map = this.#mandates = undefined;
    this.#notify(link, (user) => user.down(trouble));
    this.#planPoll(0);
    this.#changed();
  }

  #notify(link: Member, notify: (user: SlotUser) => void): void {
    for (const user of this.#users) if (this.#owners[user.slot] === link) notify(user);
  }

  #planPoll(withinMs: number): void {
    const at = this.#clock.coarseNow() + withinMs;
    if (this.#isClosed || at >= this.#nextAt) return;
    this.#next?.cancel();
    this.#nextAt = at;
    this.#next = this.#clock.at(at, () => {
      this.#nextAt = Infinity;
      this.#poll();
    });
  }

  #poll(): void {
    if (this.#isClosed) return;
    const { activity } = this.#terms;
    const isInTrouble = this.#isStale || this.#waits.size > 0 || this.masters.some(({ isReady }) => !isReady);
    if (isInTrouble) activity?.use();
    const due = activity?.dueCheck() ?? "full";
    if (due === "full") return this.#pollAll(isInTrouble);
    if (due === "rare") for (const link of this.masters) void this.#ask(link, false);
    this.#planPoll(QUIET_CHECK_MS);
  }

  #pollAll(isInTrouble: boolean): void {
    if (this.#links.size > this.masters.length) this.#forgetOthers();
    const ready = this.servers.filter(({ isReady }) => isReady);
    // The servers may all have new addresses: the user's names lead there.
    if (ready.length === 0) this.#dialSeeds();
    // Without a guard, the map is read only if it may have changed.
    const withMap =
      this.#isGuarded || isInTrouble || this.#clock.coarseNow() < this.#epochHeardAt + ELECTION_MS;
    // The elections only decide between maps that differ.
    const isCalm = this.#isGuarded && !isInTrouble && this.#mandates !== undefined;
    for (const link of ready) void this.#ask(link, withMap, isCalm && link.map ? link.view : undefined);
    const usualMs = this.#isGuarded ? MANDATE_MS / POLLS_PER_MANDATE : POLL_MS;
    this.#planPoll(isInTrouble ? Math.min(POLL_IN_TROUBLE_MS, usualMs) : usualMs);
  }

  #wake(): void {
    const { silenceMs, connectTimeoutMs } = this.#terms.times;
    const wokeAt = this.#clock.now();
    const hasMajority = () =>
      this.masters.filter(({ polledAt }) => polledAt >= wokeAt).length >= quorumOf(this.masters.length);
    this.#waking = this.#pollUntil(hasMajority, silenceMs + 2 * connectTimeoutMs).then(
      () => (this.#waking = undefined),
    );
  }

  /** The last polls answer at once while they count. Otherwise it waits for new ones, as long as for a new connection. */
  async #decide(
    slot: number,
    link: Member | undefined,
    rule: (id: string) => Confirmation,
  ): Promise<Confirmation> {
    let decision = NOT_SERVED;
    const isFinal = () => {
      const isServed = link !== undefined && this.#owners[slot] === link;
      decision = isServed ? rule(ownerIn(this.#map.ranges, slot) ?? "") : NOT_SERVED;
      return !isServed || "epoch" in decision;
    };
    await this.#pollUntil(isFinal, 2 * this.#terms.times.connectTimeoutMs);
    return decision;
  }

  async #pollUntil(isDone: () => boolean, withinMs: number): Promise<void> {
    if (isDone() || this.#isClosed) return;
    const latch = new Latch(this.#clock, withinMs);
    this.#waits.set(latch, isDone);
    if (this.#waits.size === 1) this.#poll();
    await latch.settled;
    this.#waits.delete(latch);
  }

  /** Without the map, it only watches for elections. `known`: a view that needn't be asked for again. */
  async #ask(link: Member, withMap = true, known?: ClusterView): Promise<void> {
    const askedAt = this.#clock.now();
    try {
      const [info, slots] = await Promise.all([
        known === undefined && link.call("CLUSTER", "INFO"),
        withMap && link.call("CLUSTER", "SLOTS").catch(() => undefined),
      ]);
      const view = known ?? viewIn(info);
      if (view === undefined || this.#isClosed) return;
      link.refusal = undefined;
      link.view = view;
      this.#noteEpoch(view.epoch);
      if (withMap) this.#noteMap(link, readMapOf(rangesIn(slots, hostOf(link)), askedAt));
    } catch (error) {
      await this.#onRefusal(link, troubleOf(error), askedAt);
    }
    if (link.isReady) link.polledAt = askedAt;
    for (const [latch, isDone] of this.#waits) if (isDone()) latch.settle();
  }

  /** A service that hides its shards behind one address refuses CLUSTER. It counts as a cluster of one shard (D1). */
  async #onRefusal(link: Member, refusal: Trouble, askedAt: Instant): Promise<void> {
    const isService = await link.call("INFO").then(isOfService, () => false);
    if (!link.isReady || this.#isClosed) return;
    if (isService) return this.#assignAllSlots(link, askedAt);
    link.refusal = refusal;
    this.#changed();
  }

  #assignAllSlots(link: Member, askedAt: Instant): void {
    this.#isStale = false;
    // A service that has named its shards once has only failed to reply.
    if (this.masters.length > 0 && this.#map.signature !== link.name) return;
    const [, port] = /:(\d+)$/.exec(link.name) ?? [];
    const all = { first: 0, last: SLOT_COUNT - 1, host: hostOf(link), port: Number(port), id: link.name };
    this.#mandates = undefined;
    link.map = { ranges: [{ ...all, replicas: [] }], signature: link.name, askedAt };
    if (this.masters.length === 0) this.#tryToApplyMap(link.map, link);
  }

  /** The voters learn of an election before its winner has announced itself. */
  #noteEpoch(epoch: number): void {
    if (epoch <= this.#epoch) return;
    this.#epoch = epoch;
    this.#epochHeardAt = this.#clock.coarseNow();
    this.#terms.activity?.use();
    this.#planPoll(SETTLE_MS);
  }

  #noteMap(link: Member, map: ReadMap | undefined): void {
    const isCalm = this.#mandates !== undefined && !this.#isStale && map?.signature === link.map?.signature;
    link.map = map;
    this.#mandates = isCalm ? new Map() : undefined;
    if (isCalm) return;
    const source = bestSource(this.servers, this.#isGuarded);
    if (source?.map === undefined) return;
    if (this.#isStale || source.map.signature !== this.#map.signature) {
      this.#isStale = false;
      this.#tryToApplyMap(source.map, source);
    }
    const agrees = (each: Member) => each.map === undefined || each.map.signature === this.#map.signature;
    if (this.masters.every(agrees)) this.#mandates = new Map();
  }

  /** Creating a client runs the user's code, which may throw. */
  #tryToApplyMap(map: SignedMap, source: Member): void {
    try {
      this.#applyMap(map, source);
      source.mapFault = undefined;
    } catch (error) {
      source.mapFault = otherTrouble(
        `its cluster names a server for which no client can be created: ${messageOf(error)}`,
      );
      this.#isStale = true;
      this.#changed();
    }
  }

  #applyMap(map: SignedMap, source: Member): void {
    const owners = Array<Member | undefined>(SLOT_COUNT).fill(undefined);
    const slotsByOwner = new Map<Member, number[]>();
    const mastersById = new Map<string, Member>();
    for (const { first, last, host, port, id } of map.ranges) {
      const link =
        mastersById.get(id) ??
        this.#links.get(`${host}:${port}`) ??
        this.#linkTo(atAddress(source.input, { host, port }));
      mastersById.set(id, link);
      owners.fill(link, first, last + 1);
      const slots = slotsByOwner.get(link) ?? [];
      for (let slot = first; slot <= last; slot++) slots.push(slot);
      slotsByOwner.set(link, slots);
    }
    const former = this.#owners;
    this.#map = map;
    this.#owners = owners;
    this.#slotsByOwner = slotsByOwner;
    this.masters = [...slotsByOwner.keys()];
    this.#mastersById = mastersById;
    const isNew = owners.some((owner, slot) => owner !== former[slot]) || former.length === 0;
    for (const user of this.#users)
      if (former[user.slot] !== owners[user.slot]) user.servedBy(owners[user.slot]);
    this.#forgetOthers();
    if (!isNew) return;
    for (const slot of this.#open) if (owners[slot] !== former[slot]) this.#open.delete(slot);
    this.#changed();
  }

  /** Drops servers without slots once a master is reachable. A replica stays until its master has accepted the credentials (T1). */
  #forgetOthers(): void {
    if (!this.masters.some(({ isReady }) => isReady)) return;
    const kept = this.masters.flatMap((master) => [
      master,
      ...(master.session === 0 ? this.replicasOf(master) : []),
    ]);
    for (const [address, link] of this.#links) {
      if (kept.includes(link) || this.#clock.coarseNow() < link.wantedUntil) continue;
      this.#links.delete(address);
      void link.close();
    }
  }
}

/** A server behind the path of a socket is on this machine. */
function hostOf({ name }: Member): string {
  const [, host = "127.0.0.1"] = /^([^/]+):\d+(?:\/\d+)?$/.exec(name) ?? [];
  return host;
}
