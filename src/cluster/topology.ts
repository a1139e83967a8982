/**
 * Which primary serves which slot. Each poll asks every server for its slot map, and the mandate rests on those (M7).
 * Trusted: the kernel relies on this file to give the mandate the primaries' own replies.
 */
import type { Clock, Instant, Timer } from "../clock/clock.ts";
import { Latch } from "../clock/latch.ts";
import { afterRunning } from "../clock/running-time.ts";
import { atAddress } from "../redis/address/other-address.ts";
import type { Confirmation } from "../redis/authority.ts";
import {
  type Address,
  ConnectionEndedError,
  type ConnectionTimes,
  type NodeInput,
} from "../redis/connection.ts";
import { Link } from "../redis/link.ts";
import type { Servers } from "../redis/servers.ts";
import { otherTrouble, type Trouble, troubleOf } from "../redis/trouble.ts";
import { lackingIds, readInfo } from "../single/reading.ts";
import { outside } from "../support/callbacks.ts";
import { messageOf } from "../support/text.ts";
import { rangesIn } from "./slot-map.ts";
import { SLOT_COUNT } from "./slots.ts";
import { bestSource, type ClusterView, type ReadMap, readMapOf, type SignedMap, viewIn } from "./views.ts";
import { SETTLE_MS, Witnesses } from "./witnesses.ts";

/** A server of the cluster. */
export class Member extends Link {
  /** In the map that this client follows. */
  id = "";
  view: ClusterView | undefined;
  map: ReadMap | undefined;
  /** When the last poll began to which it has replied, with or without a map. */
  polledAt: Instant = -Infinity;
  /** How many polls it has yet to answer. */
  openPolls = 0;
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
  readonly isGuarded: boolean;
  /** Whether a call is in progress or a lease is held. */
  readonly isBusy: () => boolean;
}

/** Between two polls while a primary is away or the map is in doubt. Otherwise only mandates ask. */
const POLL_MS = { busy: 200, idle: 1_000 } as const;
/** A server that hangs gets no further polls. */
const OPEN_POLLS_MAX = 4;
/** The mandates of all primaries share a poll of this age. */
const SHARED_MS = 100;
/** Longer than the time between two extensions of most leases. */
const TARGET_MS = 60_000;
/** Has no common divisor with the number of slots, so its multiples visit them all. */
const HOME_STRIDE = 7_919;

const UNCONFIRMED: Confirmation = {
  fault: "a majority of the masters has not confirmed lately that it still serves its slots",
};
const NONE: ReadonlySet<number> = new Set();

export class Topology {
  /** The primaries that serve slots; empty until the map was read. */
  masters: readonly Member[] = [];

  readonly #witnesses = new Witnesses((id) => this.#mastersById.get(id)?.map);
  readonly #seeds: readonly NodeInput[];
  readonly #terms: TopologyTerms;
  readonly #clock: Clock;
  readonly #changed: (moved: ReadonlySet<number>) => void;
  readonly #links = new Map<string, Member>();
  readonly #seedNames: string[] = [];
  /** The slots that have been found half moved since their owner last changed. */
  readonly #open = new Set<number>();
  /** The map that this client follows. */
  #map: SignedMap = { ranges: [], signature: "" };
  /** Whether no primary has another. */
  #isAgreed = false;
  /** By slot. */
  #owners: readonly (Member | undefined)[] = [];
  #slotsByOwner: ReadonlyMap<Member, readonly number[]> = new Map();
  #mastersById: ReadonlyMap<string, Member> = new Map();
  #isStale = true;
  #polledAt: Instant = -Infinity;
  #next: Timer | undefined;
  #nextAt: Instant = Infinity;
  /** Those who wait for replies, each with the test that ends its wait. */
  readonly #waits = new Map<Latch, () => boolean>();
  #isClosed = false;

  /** `changed` gets the slots that have another server now. */
  constructor(
    seeds: readonly NodeInput[],
    terms: TopologyTerms,
    clock: Clock,
    changed: (moved: ReadonlySet<number>) => void,
  ) {
    this.#seeds = seeds;
    this.#terms = terms;
    this.#clock = clock;
    this.#changed = changed;
  }

  open(): void {
    this.#dialSeeds();
    this.#planPoll(POLL_MS.busy);
  }

  /** All servers that this client is connected to, or wants to be. */
  get servers(): readonly Member[] {
    return [...this.#links.values()];
  }

  ownerOf(slot: number): Member | undefined {
    return this.#owners[slot];
  }

  slotsOf(link: Member): readonly number[] {
    return this.#slotsByOwner.get(link) ?? [];
  }

  /** The slot whose table stands for a primary. It is the first of a fixed order, so all clients agree, and a resharding seldom changes it. */
  homeOf(link: Member): number {
    for (let step = 1; step <= SLOT_COUNT; step++) {
      const slot = (step * HOME_STRIDE) % SLOT_COUNT;
      if (this.#owners[slot] === link && !this.#open.has(slot)) return slot;
    }
    return this.slotsOf(link)[0] ?? 0;
  }

  /** The server to which `source` has redirected a request, once it is connected or has had the time for that. */
  async reach({ host, port }: Address, source: Member): Promise<Member> {
    if (this.#isClosed) throw new ConnectionEndedError();
    const address = { host: host || hostOf(source), port };
    const link = this.#links.get(`${address.host}:${port}`) ?? this.#linkTo(atAddress(source.input, address));
    link.wantedUntil = this.#clock.coarseNow() + TARGET_MS;
    await this.#pollUntil(() => link.isReady || link.phase === "down");
    return link;
  }

  /** Resolves once the map has another server for the slot, or has had the time for that. */
  follow(slot: number, former: Member): Promise<void> {
    this.#isStale ||= this.#owners[slot] === former;
    return this.#pollUntil(() => this.#owners[slot] !== former);
  }

  noteMove(): void {
    this.#isStale = true;
    this.#planPoll(SHARED_MS - (this.#clock.now() - this.#polledAt));
  }

  noteOpen(slot: number): void {
    if (this.#open.has(slot)) return;
    this.#open.add(slot);
    this.#changed(NONE);
  }

  /** The mandate of a primary: for each slot that a majority confirms. */
  async confirm(link: Member): Promise<Confirmation> {
    const since = this.#clock.now() - SHARED_MS - SETTLE_MS;
    const confirmedAt = () => this.#witnesses.confirmedAt(this.homeOf(link), link.id);
    await this.#pollUntil(() => confirmedAt() >= since || !this.masters.includes(link));
    const askedAt = confirmedAt();
    if (askedAt < since) return UNCONFIRMED;
    const agreed = this.#isAgreed ? this.#owners : undefined;
    return {
      askedAt,
      holds: (slot) =>
        slot === undefined ||
        agreed?.[slot] === link ||
        this.#witnesses.confirmedAt(slot, link.id) >= askedAt,
    };
  }

  /** Whether a quarantine may begin in these slots of a primary, or else in its home. Their heads have been read by now. */
  async confirmAdmission(link: Member, given: readonly number[]): Promise<boolean> {
    const [readAt, slots] = [this.#clock.now(), given.length > 0 ? given : [this.homeOf(link)]];
    const isConfirmed = () => slots.every((slot) => this.#witnesses.areUnanimous(slot, link.id, readAt));
    this.#poll();
    await this.#pollUntil(() => isConfirmed() || slots.some((slot) => this.#owners[slot] !== link));
    return isConfirmed();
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
    const onSession = (): void => {
      link.view = link.map = undefined;
      if (link.isReady) void this.#ask(link);
      else this.#planPoll(0);
      this.#endWaits();
      this.#changed(NONE);
    };
    outside(() => link.open({ up: onSession, down: onSession }));
    return link;
  }

  #planPoll(withinMs: number): void {
    const at = this.#clock.coarseNow() + withinMs;
    if (this.#isClosed || at >= this.#nextAt) return;
    this.#next?.cancel();
    this.#nextAt = at;
    this.#next = outside(() =>
      this.#clock.at(at, () => {
        this.#nextAt = Infinity;
        if (this.#isTroubled) this.#poll();
      }),
    );
  }

  #poll(): void {
    if (this.#isClosed) return;
    this.#polledAt = this.#clock.now();
    if (this.#links.size > this.masters.length) this.#forgetOthers();
    const ready = this.servers.filter(({ isReady }) => isReady);
    // The servers may all have new addresses: the user's names lead there.
    if (ready.length === 0) this.#dialSeeds();
    for (const link of ready) if (link.openPolls < OPEN_POLLS_MAX) void this.#ask(link);
    if (this.#isTroubled)
      this.#planPoll(this.#waits.size > 0 || this.#terms.isBusy() ? POLL_MS.busy : POLL_MS.idle);
  }

  get #isTroubled(): boolean {
    return (
      this.#isStale || !this.#isAgreed || this.#waits.size > 0 || this.masters.some(({ isReady }) => !isReady)
    );
  }

  /** Waits for as long as for a new connection. */
  async #pollUntil(isDone: () => boolean): Promise<void> {
    if (isDone() || this.#isClosed) return;
    const latch = new Latch(this.#clock, 2 * this.#terms.times.connectTimeoutMs, [], afterRunning);
    if (this.#clock.now() - this.#polledAt > SHARED_MS) this.#poll();
    this.#waits.set(latch, isDone);
    this.#planPoll(POLL_MS.busy);
    await latch.settled;
    this.#waits.delete(latch);
  }

  #endWaits(): void {
    for (const [latch, isDone] of this.#waits) if (isDone()) latch.settle();
  }

  async #ask(link: Member): Promise<void> {
    const [askedAt, { session }] = [this.#clock.now(), link];
    // The elections only decide between maps that differ.
    const known = this.#isAgreed && !this.#isStale && this.#terms.isGuarded ? link.view : undefined;
    const isFirst = link.polledAt === -Infinity;
    link.openPolls++;
    try {
      const [info, slots] = await Promise.all([
        known === undefined && link.call("CLUSTER", "INFO"),
        link.call("CLUSTER", "SLOTS").catch(() => undefined),
      ]);
      if (link.session !== session || this.#isClosed) return;
      [link.refusal, link.view] = [undefined, known ?? viewIn(info)];
      if (link.view !== undefined) this.#noteMap(link, readMapOf(rangesIn(slots, hostOf(link)), askedAt));
    } catch (error) {
      await this.#onRefusal(link, troubleOf(error), askedAt);
    } finally {
      link.openPolls--;
    }
    if (link.isReady) link.polledAt = askedAt;
    if (isFirst) this.#changed(NONE);
    this.#endWaits();
  }

  /** A service that hides its shards behind one address refuses CLUSTER. It counts as a cluster of one shard. */
  async #onRefusal(link: Member, refusal: Trouble, askedAt: Instant): Promise<void> {
    const isService = await readInfo(link).then(
      (info) => lackingIds(info).length > 0,
      () => false,
    );
    if (!link.isReady || this.#isClosed) return;
    if (isService) return this.#assignAllSlots(link, askedAt);
    link.refusal = refusal;
    this.#changed(NONE);
  }

  #assignAllSlots(link: Member, askedAt: Instant): void {
    this.#isStale = false;
    // A service that has named its shards once has only failed to reply.
    if (this.masters.length > 0 && this.#map.signature !== link.name) return;
    const [, port] = /:(\d+)$/.exec(link.name) ?? [];
    const all = { first: 0, last: SLOT_COUNT - 1, host: hostOf(link), port: Number(port), id: link.name };
    this.#isAgreed = true;
    link.map = { ranges: [{ ...all, replicas: [] }], signature: link.name, askedAt };
    if (this.masters.length === 0) this.#tryToApplyMap(link.map, link);
  }

  #noteMap(link: Member, map: ReadMap | undefined): void {
    link.map = map;
    if (this.#isAgreed && !this.#isStale && map?.signature === this.#map.signature) return;
    const source = bestSource(this.servers, this.#terms.isGuarded);
    this.#isAgreed = false;
    if (source?.map === undefined) return;
    this.#isStale = false;
    if (source.map.signature !== this.#map.signature) this.#tryToApplyMap(source.map, source);
    this.#isAgreed = this.masters.every(
      (each) => each.map === undefined || each.map.signature === this.#map.signature,
    );
    if (!this.#isAgreed) this.#planPoll(POLL_MS.busy);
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
      this.#changed(NONE);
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
      link.id = id;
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
    const moved = new Set(
      former.length === 0 ? [] : owners.keys().filter((slot) => owners[slot] !== former[slot]),
    );
    for (const slot of this.#open) if (moved.has(slot)) this.#open.delete(slot);
    this.#changed(moved);
    this.#forgetOthers();
  }

  replicasOf(master: Member): readonly Member[] {
    const range = this.#map.ranges.find(({ id }) => id === master.id);
    return range?.replicas.flatMap(({ host, port }) => this.#links.get(`${host}:${port}`) ?? []) ?? [];
  }

  /** Drops servers without slots once a master is reachable. A replica stays until its master has accepted the credentials. */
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
