/**
 * Keeps a locker's list of servers and its horizon in use on those servers, and refuses the locker beside a rival list that was there
 * first (C9, C10). A rival has the same key prefix, and a majority that can miss a majority of ours.
 */
import { hash } from "node:crypto";

import type { Instant } from "../clock/clock.ts";
import { Latch } from "../clock/latch.ts";
import { afterRunning } from "../clock/running-time.ts";
import { DAY_MS } from "../options/safety-terms.ts";
import { type Horizon, mayMiss, quorumOf, reliedSinceUs, type Terms } from "../rules.ts";
import type { RedisVoter } from "../single/redis-voter.ts";
import { printable } from "../support/text.ts";
import { enlist, type Run } from "../table/calls.ts";
import { Bridge } from "../upgrade/bridge.ts";
import type { FleetContext, Shared } from "./shared.ts";

interface ListedNode {
  readonly name: string;
  readonly runId?: string | undefined;
  /** A client that knows the server by another name may have stored its list before the restart. */
  readonly formerRunId?: string | undefined;
}

export interface List {
  readonly prefix: string;
  /** Empty without named shards. */
  readonly shard: string;
  readonly nodes: readonly ListedNode[];
  /** Those that all clients of a key should share. Empty if unknown. */
  readonly options: string;
}

export interface Sighting {
  readonly voter: RedisVoter;
  readonly list: List;
  readonly isOwn?: boolean;
  /** For how long it stays in use. */
  readonly leftUs: number;
}

/** For how long a check lets locks count. The list then stays in use until the last of them can have ended. */
const CHECKED_MS = 10_000;
const MARGIN_MS = 2_000;
/** A list that has yet to be accepted holds its places for this long, so that two rivals that refuse each other can soon try again. */
const TRIAL_MS = 1_000;
/** Holds no place, but lets `doctor` and `init` tell a part of a fleet from the whole. */
const NOTED_MS = 1;
/** The longest wait for a slow server. A shorter one misses more rivals there; a longer one delays first locks beside a server that hangs. */
const GRACE_MS_MAX = 500;

export const LISTS_ADVICE =
  "Give all clients of a keyPrefix the same nodes, and change the nodes or the mode in steps: see docs/operations.md";

/** What a list needs of its `Fleet`. */
export interface ListedFleet {
  readonly shared: Shared;
  readonly canLock: boolean;
  readonly isSettled: boolean;
  readonly roundTripMs: number;
  timeUs(now: Instant): number;
  settled(ms: number): Promise<void>;
}

/** What a list needs of its `Upkeep`. */
interface ListedServers {
  readonly terms: Terms;
  readonly voters: readonly RedisVoter[];
  readonly bridges: readonly Bridge[];
  onChange(): void;
}

export class Lists {
  /** Why no server may vote. */
  refusal: string | undefined;
  readonly #upkeep: ListedServers;
  readonly #fleet: ListedFleet;
  readonly #shard: string;
  readonly #context: FleetContext;
  /** By server: the last other options that the observer has heard of. */
  readonly #reported: string[] = [];
  /** By server. */
  readonly #notings: Promise<void>[] = [];
  #refusedUntil: Instant = -Infinity;
  /** Until when the list has its places, and until when grants count without another check. */
  #acceptedUntil: Instant = -Infinity;
  #checkedUntil: Instant = -Infinity;
  /** Until when a check waits for no server that is slower than a quorum, since `ready` has seen no rival. */
  #lookedUntil: Instant = -Infinity;
  #checking: Promise<boolean> | undefined;
  /** Of the locks whose holders can't be told of a loss, the one that ends last. */
  #whole = { ms: 0, sinceUs: 0, until: -Infinity };
  /** Since when this client may have relied on its own horizon. */
  #sinceUs: number | undefined;

  constructor(upkeep: ListedServers, fleet: ListedFleet, shard: string, context: FleetContext) {
    this.#upkeep = upkeep;
    this.#fleet = fleet;
    this.#shard = shard;
    this.#context = context;
  }

  /** The check is sent just before the attempt, so it costs no round trip. */
  beforeLock(lockMs: number): Promise<boolean> | undefined {
    const now = this.#context.clock.coarseNow();
    this.#fleet.shared.isDeclaring = false;
    if (this.#context.notesWholeTtl === true && this.#fleet.canLock && this.#noteWhole(lockMs, now))
      return this.#check();
    if (now < this.#checkedUntil || this.#context.settings.readOnly) return undefined;
    return (this.#checking ??= this.#checkOnce());
  }

  #checkOnce(): Promise<boolean> {
    return this.#check().finally(() => (this.#checking = undefined));
  }

  /** The check is sent just before the extension. */
  beforeExtension(lockMs: number): void {
    const { clock, notesWholeTtl } = this.#context;
    if (notesWholeTtl === true && this.#noteWhole(lockMs, clock.coarseNow())) void this.#check();
  }

  /** Returns whether the servers have yet to hear of so long a lock. */
  #noteWhole(lockMs: number, now: Instant): boolean {
    const ms = Math.min(lockMs, DAY_MS);
    const isLonger = ms > this.#horizonMs;
    const sinceUs = isLonger ? this.#earliestUs(now) : this.#whole.sinceUs;
    // The lock that ends last is at least as long as what is left of any other.
    if (isLonger || (now < this.#whole.until && now + ms > this.#whole.until))
      this.#whole = { ms, sinceUs, until: now + ms };
    return isLonger;
  }

  /** No right clock shows less. */
  #earliestUs(now: Instant): number {
    return Math.max(0, this.#fleet.timeUs(now) - 1_000 * this.#upkeep.terms.clockWindowMs);
  }

  /** A young table has lost what other clients had stored too. */
  #horizonsFor({ link, table }: RedisVoter): Horizon[] {
    const [now, { horizons, terms }] = [this.#context.clock.coarseNow(), this.#fleet.shared];
    const sinceUs = (this.#sinceUs ??= this.#earliestUs(now));
    const own = { ms: terms.horizonMs, sinceUs: table.head ? reliedSinceUs(sinceUs, table.head) : sinceUs };
    const whole = now < this.#whole.until ? [this.#whole] : [];
    const dateUs = table.head?.dateUs ?? Infinity;
    const oldMs = Bridge.quarantineMs(this.#upkeep.bridges, dateUs, link);
    const lost = [...horizons, ...(oldMs > own.ms ? [{ ms: oldMs, sinceUs: 0 }] : [])];
    return terms.isGuarded ? [own, ...whole, ...(table.isYoung ? lost : [])] : [];
  }

  /** Those of all servers, at their last readings. */
  get runs(): Run[] {
    return this.#upkeep.voters.flatMap(({ found }) => found?.runs ?? []);
  }

  /** Each server gets those of the others, so that they outlive a rolling restart. */
  get #runsToStore(): Run[] {
    const { clock, isOnlooker, settings } = this.#context;
    const own = { quarantineMs: settings.quarantineTtlMs, atUs: this.#fleet.timeUs(clock.coarseNow()) };
    return isOnlooker === true ? this.runs : [own, ...this.runs];
  }

  /** For a client that takes no lock. Resolves once every fit server has the runs of the others. */
  async spreadRuns(): Promise<void> {
    await Promise.all(this.#upkeep.voters.filter(({ isFit }) => isFit).map((voter) => this.#ask(voter, 0)));
  }

  /** The lists that each fit server had at its last reading, in the order of their arrival. */
  get seen(): Sighting[] {
    return this.#upkeep.voters.flatMap((voter) => {
      const { lists = "", nowUs = 0 } = (voter.isFit && voter.found) || {};
      return [...lists.matchAll(/^(\d+) (\S+) (.*)$/gm)].map(([, endsUs, id, text = ""]) => ({
        voter,
        list: JSON.parse(text) as List,
        isOwn: id === this.#id,
        leftUs: Number(endsUs) - nowUs,
      }));
    });
  }

  /** By the last readings: a rival in use, and whether it was there first. */
  get rival(): (Sighting & { readonly prevails: boolean }) | undefined {
    const inUse = this.seen.filter(({ leftUs }) => leftUs > 0);
    const at = inUse.findIndex(({ list }) => areRivals(this.own, list));
    const found = inUse[at];
    return (
      found && {
        ...found,
        prevails: !inUse.slice(0, at).some(({ voter, isOwn }) => isOwn && voter === found.voter),
      }
    );
  }

  /** For `ready`, which takes no place. */
  look(): void {
    const { rival } = this;
    if (rival?.prevails === true && !this.#context.settings.readOnly) this.#yieldTo(rival);
    else this.#lookedUntil = this.#context.clock.coarseNow() + CHECKED_MS;
  }

  /** A client that is only ready holds no place, and may lock soon. */
  #reportOtherOptions(): void {
    const { own } = this;
    for (const { voter, list, leftUs } of this.seen) {
      const { options: others } = list;
      const isNews = !["", own.options, this.#reported[voter.index]].includes(others);
      if (!isNews || leftUs < -1_000 * CHECKED_MS || !shareKeys(own, list)) continue;
      this.#reported[voter.index] = others;
      this.#context.events.emit(() => ({
        type: "mixed-options",
        node: voter.name,
        own: own.options,
        others,
      }));
    }
  }

  onCheckUp(isInUse: boolean): void {
    if (isInUse && !this.#context.settings.readOnly) this.#reportOtherOptions();
    const now = this.#context.clock.coarseNow();
    if (this.refusal !== undefined || (isInUse && now < this.#acceptedUntil) || now < this.#whole.until)
      void this.#check();
    else if (isInUse && this.#acceptedUntil > -Infinity) void this.beforeLock(0);
  }

  /** A server that was away has seen no check, and a new incarnation knows no horizon. */
  onReturn(voters: readonly RedisVoter[]): void {
    if (this.#context.settings.readOnly) return;
    this.#reportOtherOptions();
    this.#checkedUntil = -Infinity;
    if (this.#context.clock.coarseNow() < this.#acceptedUntil) void this.beforeLock(0);
    else
      for (const voter of voters)
        if (voter.table.isYoung || voter.found?.horizons.some(({ ms }) => ms >= this.#horizonMs) !== true)
          this.#notings[voter.index] = this.#ask(voter, NOTED_MS);
  }

  /** Resolves once each server that has been told of this client's horizon has replied, or is silent. */
  async noted(): Promise<void> {
    await Promise.all(Object.values(this.#notings));
  }

  get #horizonMs(): number {
    const { ms, until } = this.#whole;
    return Math.max(this.#upkeep.terms.horizonMs, this.#context.clock.coarseNow() < until ? ms : 0);
  }

  get #graceMs(): number {
    const { clock, settings } = this.#context;
    return clock.coarseNow() < this.#lookedUntil
      ? 2 * this.#fleet.roundTripMs
      : Math.min(GRACE_MS_MAX, settings.nodeTimeoutMs / 2);
  }

  get #id(): string {
    return hash("sha1", nameOf(this.own));
  }

  get own(): List {
    const { voters } = this.#upkeep;
    const { keyPrefix, isGuarded, clockWindowMs, quarantineTtlMs } = this.#context.settings;
    const nodes = voters.map(({ name, runId, formerRunId }) => ({ name, runId, formerRunId }));
    return {
      prefix: (voters[0]?.link.keyPrefix ?? "") + keyPrefix,
      shard: this.#shard,
      nodes,
      options: `restartGuard=${isGuarded ? "strict" : "trust"} clockWindowMs=${clockWindowMs} quarantineTtlMs=${quarantineTtlMs}`,
    };
  }

  /** Resolves to whether the list is accepted. A list that is refused only reads. */
  async #check(): Promise<boolean> {
    const { clock, settings } = this.#context;
    const graceMs = this.#graceMs;
    if (!this.#fleet.isSettled) await this.#fleet.settled(graceMs);
    const askedAt = clock.coarseNow();
    const lastsMs = CHECKED_MS + MARGIN_MS + (settings.isGuarded ? this.#horizonMs : settings.ttlMs);
    const isRefused = () => clock.coarseNow() < this.#refusedUntil;
    const [wasRefused, wasAccepted] = [isRefused(), askedAt < this.#acceptedUntil];
    const voters = this.#upkeep.voters.filter(({ isFit }) => isFit);
    const answers = voters.map((voter) =>
      this.#ask(voter, wasRefused ? 0 : wasAccepted ? lastsMs : TRIAL_MS),
    );
    const grace = new Latch(clock, graceMs, [], afterRunning);
    await Promise.race([
      Promise.all(answers.filter((_, at) => voters[at]?.isSilent !== true)),
      grace.settled,
    ]);
    grace.settle();
    if (wasRefused || isRefused()) return false;
    if (voters.length >= quorumOf(this.#upkeep.voters.length)) {
      [this.#checkedUntil, this.#acceptedUntil] = [askedAt + CHECKED_MS, askedAt + lastsMs];
      if (!wasAccepted) for (const voter of voters) void this.#ask(voter, lastsMs);
    }
    if (this.refusal !== undefined) this.#refuse(undefined);
    return true;
  }

  async #ask(voter: RedisVoter, lastsMs: number): Promise<void> {
    const { own } = this;
    const parse = (reply: unknown) =>
      (reply as [string, number][]).map(([text, leftUs]) => ({ list: JSON.parse(text) as List, leftUs }));
    const announced = this.#upkeep.bridges[voter.index]?.announce(own, this.#horizonMs, lastsMs > NOTED_MS);
    const earlier = await voter.run(
      enlist(
        this.#horizonsFor(voter),
        this.#id,
        JSON.stringify(this.#fleet.shared.isDeclaring ? { ...own, options: "" } : own),
        lastsMs,
        this.#runsToStore,
        voter.tableOf(undefined),
      ),
      parse,
    );
    if ("reason" in earlier || (lastsMs <= NOTED_MS && this.refusal === undefined)) return;
    for (const { list, leftUs } of announced ? await announced : [])
      earlier.push({ list: { ...list, options: "" }, leftUs });
    for (const each of earlier.filter(({ list }) => areRivals(own, list))) this.#yieldTo({ ...each, voter });
  }

  #yieldTo(rival: Sighting): void {
    // Of two rivals that have refused each other, the same one always tries again first.
    const pauseMs = nameOf(this.own) < nameOf(rival.list) ? 0 : TRIAL_MS;
    const freeAt = this.#context.clock.coarseNow() + rival.leftUs / 1_000;
    this.#refusedUntil = Math.max(this.#refusedUntil, freeAt + pauseMs);
    this.#checkedUntil = this.#acceptedUntil = -Infinity;
    this.#refuse(`${describedRival(rival)}. ${LISTS_ADVICE}`);
  }

  #refuse(refusal: string | undefined): void {
    this.refusal = refusal;
    if (refusal !== undefined)
      this.#context.warn("HOLDFAST_NODES", `this client gets no lock while ${refusal}`);
    this.#upkeep.onChange();
  }
}

function nameOf({ prefix, shard, nodes }: List): string {
  return JSON.stringify([prefix, shard, nodes.map(({ name }) => name).sort()]);
}

export function describedRival({ voter, list }: Sighting): string {
  const names = list.nodes.map(({ name }) => name).join(", ");
  return printable(
    `other clients use ${voter.name} with the nodes [${names}] and the same keyPrefix, and the majorities of the two lists may not overlap`,
  );
}

/** Two shards of one configuration never share a key. */
export function shareKeys(one: List, other: List): boolean {
  return one.prefix === other.prefix && (one.shard === other.shard || one.shard === "" || other.shard === "");
}

/** A server that one side could not identify counts as shared: clients may know it under different addresses. */
export function sharedServers(one: List, other: List): number {
  const unmatched = (own: List, theirs: List) =>
    own.nodes.filter((node) => !theirs.nodes.some((each) => isSameServer(node, each)));
  const [ours, theirs] = [unmatched(one, other), unmatched(other, one)];
  const unknown = [...ours, ...theirs].filter(({ runId }) => runId === undefined).length;
  const matched = Math.min(one.nodes.length - ours.length, other.nodes.length - theirs.length);
  // The server that has both entries is on both lists.
  return Math.max(1, matched + Math.min(unknown, ours.length, theirs.length));
}

function isSameServer(one: ListedNode, other: ListedNode): boolean {
  const isOthers = (id: string | undefined) =>
    id !== undefined && (id === other.runId || id === other.formerRunId);
  return one.name === other.name || isOthers(one.runId) || isOthers(one.formerRunId);
}

function areRivals(one: List, other: List): boolean {
  return shareKeys(one, other) && mayMiss(one.nodes.length, other.nodes.length, sharedServers(one, other));
}
