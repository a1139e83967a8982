/**
 * A cluster's primary as a voter. Each of its slots is one more table, whose head comes with every vote, so the client keeps nothing of
 * a healthy slot but its mark. The table of one slot, its home, stands for the server in check-ups and reports.
 * Kernel: one holder and rising fences depend on this file.
 */
import { type Source, successionAfter } from "../mandate/mandate.ts";
import type { AnsweredAt, Failed } from "../redis/connection.ts";
import type { Link } from "../redis/link.ts";
import { otherTrouble, redirectionIn, refusesLogin, type Trouble, troubleOf } from "../redis/trouble.ts";
import { handOverMs, mandateMs } from "../rules.ts";
import { HAS_CHANGED, type Peers } from "../single/admission.ts";
import { RedisVoter } from "../single/redis-voter.ts";
import { scanTables } from "../single/scan.ts";
import type { Quarantine, Standing } from "../single/standing.ts";
import type { Answer, Ballot, Batch, Fault, Releaser, Scan } from "../single/voter.ts";
import * as calls from "../table/calls.ts";
import type { Words } from "../table/words.ts";
import { giveApart, type Move, readerOf, takeApart } from "./half-moved.ts";
import type { SlotMarks } from "./slot-marks.ts";
import { type SlotHead, SlotTables, type TablesOwner } from "./slot-tables.ts";
import { tableOf } from "./slots.ts";
import type { Member, Topology } from "./topology.ts";

/** What a voter needs of its cluster. */
export interface Slots {
  readonly topology: Topology;
  readonly marks: SlotMarks;
  slotOf(nodeKey: string): number;
  of(nodeKeys: readonly string[]): Pick<Peers, "outbox">;
  /** Undefined ends a slot's quarantine. `isWanted`: a call or a lease has met it. */
  noteYouth(slot: number, voter: PrimaryVoter, quarantine: Quarantine | undefined, isWanted: boolean): void;
}

/** One step of a sweep takes so many slots. More would cost a quiet cluster more commands; fewer would keep crashed holders for longer. */
const SWEPT_SLOTS = 16;
/** A slot's table with more fields keeps no ended entry. */
const CROWD = 8;

/** Errors by which a server says that it has not run the request. */
const UNSERVED: Partial<Record<Trouble["cause"], Trouble>> = {
  moved: otherTrouble("another server of the cluster serves the key now"),
  migrating: otherTrouble("the key's slot is being moved to another server of the cluster"),
  "cluster-down": otherTrouble(
    "the cluster is down: it has lost a part of its slots, or most of its masters",
  ),
};
const CHANGED: Fault = { reason: "not-admitted", detail: HAS_CHANGED };
const UNDATED: Fault = {
  reason: "not-admitted",
  detail:
    "the slot is new here or has lost its data, and its quarantine begins once every master of the cluster names this server",
};

export class PrimaryVoter extends RedisVoter implements TablesOwner {
  readonly tables: SlotTables;
  readonly #member: Member;
  readonly #cluster: Slots;
  readonly #handOverMs: number;
  readonly #move: Move;
  /** Replies that have waited for those of plain keys. */
  readonly #outOfOrder = new WeakSet<object>();
  #home: number;
  /** Of the home, when the other slots were last considered. */
  #walked = "";
  #lastSlot: number | undefined;
  #swept: number;

  constructor(link: Link, member: Member, peers: Peers, cluster: Slots) {
    const { topology } = cluster;
    const succession = successionAfter(handOverMs(0, peers.terms));
    const source: Source = {
      lastsMs: mandateMs(peers.terms),
      succession,
      confirm: () => topology.confirm(member),
      confirmDate: (slots) => topology.confirmAdmission(member, slots),
    };
    super(link, 0, peers, source);
    this.tables = new SlotTables(this, peers);
    this.#member = member;
    this.#cluster = cluster;
    this.#handOverMs = succession.handOverMs;
    // WAIT covers only this server's writes.
    const mayFollow = peers.settings.waitReplicas === 0;
    this.#move = { link, targetAt: (address) => (mayFollow ? topology.reach(address, member) : undefined) };
    this.#home = topology.homeOf(member);
    this.#swept = Math.floor(peers.random() * this.slots.length);
  }

  override get slots(): readonly number[] {
    return this.#cluster.topology.slotsOf(this.#member);
  }

  get hasSeenUse(): boolean {
    const { hasSeenUse, head } = this.table;
    // `init` declares the home last, so a table that is missing beside it was lost.
    return hasSeenUse || this.#lastSlot !== undefined || head?.dateUs === 0;
  }

  override tableOf(slot: number | undefined): string {
    return tableOf(slot ?? this.#home);
  }

  override slotOf(nodeKey: string | undefined): number | undefined {
    return nodeKey === undefined ? undefined : this.#cluster.slotOf(nodeKey);
  }

  /** Call when the cluster's map has changed. */
  onMap(moved: ReadonlySet<number>): void {
    const { topology } = this.#cluster;
    this.onFit();
    if (this.slots.length === 0) return;
    if (!this.link.isReady) this.update();
    if (moved.size > 0)
      this.tables.walk([...moved].filter((slot) => topology.ownerOf(slot) === this.#member));
    const home = topology.homeOf(this.#member);
    if (home === this.#home) return;
    this.#home = home;
    this.table.forgetNames();
    void this.examine();
  }

  /** A login that has worked for the map may be in rotation, and one that a replica accepts would work after a failover. */
  override restate(): void {
    super.restate();
    const { needsOperator, cause = "other" } = this.standing;
    if (needsOperator !== true || !refusesLogin(cause)) return;
    const isUp = ({ phase }: Member) => phase !== "down";
    if (this.#member.session > 0 || this.#cluster.topology.replicasOf(this.#member).some(isUp))
      this.standing = { ...this.standing, needsOperator: false };
  }

  confirmDate(slots: readonly number[]): Promise<boolean> {
    return this.mandate.confirmDate(slots);
  }

  noteHead({ slot, head, isAmended }: SlotHead): void {
    const now = this.peers.clock.coarseNow();
    if (isAmended) this.#cluster.marks.forget(slot);
    if (slot === this.#home && isAmended) void this.examine();
    if (head !== undefined && head.dateUs < Infinity)
      this.#cluster.noteYouth(slot, this, this.#quarantineOf(head, this.clock.estimateUs(now)), false);
  }

  /** Each slot has its own quarantine, so that of the home stops no request. */
  protected override youth(): Standing | undefined {
    const standing = super.youth();
    const { head, isYoung } = this.table;
    const life = `${head?.name} ${head?.process}`;
    if (head !== undefined && life !== this.#walked) {
      if (isYoung || this.#walked !== "") this.tables.walk(this.slots);
      this.#walked = life;
    }
    return standing && { ...standing, takes: "all" };
  }

  protected override answersIn(
    reply: calls.Taken,
    batch: Batch<Ballot>,
    known: calls.Known,
  ): readonly Answer[] | Fault | Promise<Fault> {
    const { 0: nowUs, 1: mark, 3: refusal } = reply;
    const text = reply[2] ?? known.head;
    const slot = batch.slot as number;
    const head = calls.parseHead(text);
    if (refusal === "changed" || head === undefined || head.process !== this.table.head?.process)
      return this.#tend(slot);
    if (!this.#outOfOrder.has(reply) && this.#cluster.marks.isRolledBack(slot, head, mark))
      return this.#tend(slot, text);
    if (head.isUsed) this.#lastSlot = slot;
    const quarantine = this.#quarantineOf(head, nowUs);
    if (quarantine?.endsAt === Infinity) return this.tables.tend(slot).then(() => UNDATED);
    if (quarantine === undefined) return calls.answersIn(reply, batch.requests, 0, { ...head, isOld: true });
    const { clock } = this.peers;
    const contestedUntil = clock.now() + this.#handOverMs - this.#ageMsOf(head, nowUs);
    this.#cluster.noteYouth(slot, this, quarantine, true);
    return calls.answersIn(reply, batch.requests, 0, { ...head, isOld: false, contestedUntil });
  }

  /** The server's own process may have changed too. */
  async #tend(slot: number, rolledBack?: string): Promise<Fault> {
    await Promise.all([this.tables.tend(slot, rolledBack), this.isExamining || this.examine()]);
    return CHANGED;
  }

  protected override onOtherProcess({ slot }: Batch<Ballot>): Promise<Fault> {
    return this.#tend(slot as number);
  }

  /** By the server's clock, without its recent jumps ahead (C8). */
  #ageMsOf({ dateUs }: calls.Head, nowUs: number): number {
    const reckonedUs = this.reckoning?.at(this.peers.clock.steadyNow())?.nowUs ?? nowUs;
    return (Math.min(nowUs, reckonedUs) - dateUs) / 1_000;
  }

  #quarantineOf(head: calls.Head, nowUs: number): Quarantine | undefined {
    const { clock, terms } = this.peers;
    if (!terms.isGuarded || head.dateUs === 0) return undefined;
    const horizonMs = this.peers.horizonMs(head.dateUs);
    const leftMs = horizonMs + this.#handOverMs - this.#ageMsOf(head, nowUs);
    if (leftMs <= 0) return undefined;
    return {
      cause: head.past,
      endsAt: clock.coarseNow() + leftMs,
      longerMs: horizonMs > terms.horizonMs ? horizonMs : undefined,
    };
  }

  protected override send(
    words: readonly Words[],
    batch: Batch<Ballot> | Batch<Releaser>,
    answered: AnsweredAt,
    failed: Failed,
  ): void {
    this.link.run(words, batch.sentAt, answered, (error) => {
      const detour = this.#detour(error, words, batch);
      if (detour === undefined) failed(error);
      else detour.then((reply) => answered(reply, this.peers.clock.coarseNow()), failed);
    });
  }

  /** A release needs no admission, so it follows its slot at once. Any other request waits for the new map, and is then repeated. */
  #detour(
    error: unknown,
    words: readonly Words[],
    { requests, slot = 0 }: Batch<Ballot> | Batch<Releaser>,
  ): Promise<unknown> | undefined {
    const [{ cause }, { topology }, address] = [troubleOf(error), this.#cluster, redirectionIn(error)];
    const { kind } = requests[0] as Partial<Ballot>;
    if (cause === "moved" && address !== undefined) {
      const mapped = topology.follow(slot, this.#member);
      if (kind === undefined) return topology.reach(address, this.#member).then((link) => link.ask(words));
      return mapped.then(() => Promise.reject(error as Error));
    }
    if (cause !== "migrating") return undefined;
    if (kind === undefined) return giveApart(this.#move, words.slice(1), requests, tableOf(slot));
    // A table that has left the primary may be an old copy, so it only lets a valid lease go on.
    if (kind === "lock" || kind === "adopt" || kind === "confirm") return undefined;
    const timeUs = () => this.clock.estimateUs(this.peers.clock.coarseNow());
    const needsPlainKeys = this.peers.terms.hasForeignClients;
    return takeApart(this.#move, words.slice(1), requests as Ballot[], { needsPlainKeys, timeUs }).then(
      (reply) => {
        if (calls.isTaken(reply)) this.#outOfOrder.add(reply);
        return reply;
      },
    );
  }

  /** One slot's trouble says nothing of the server. */
  protected override faultOf(error: unknown): Fault {
    const { cause } = troubleOf(error);
    const unserved = UNSERVED[cause];
    if (unserved === undefined) return super.faultOf(error);
    if (cause !== "migrating") this.#cluster.topology.noteMove();
    return { reason: cause === "moved" ? "not-admitted" : "error", detail: unserved.detail };
  }

  protected override troubleOfReading(error: unknown): Trouble {
    const [{ cause }, { topology }] = [troubleOf(error), this.#cluster];
    if (cause === "migrating") topology.noteOpen(this.#home);
    else if (UNSERVED[cause] !== undefined) topology.noteMove();
    return UNSERVED[cause] ?? super.troubleOfReading(error);
  }

  protected override repay(releaser: Releaser): void {
    this.#cluster.of(releaser.keys).outbox.give(releaser, 1);
  }

  /** It may be the first request to meet a slot that has moved. */
  override async scan(prefix: string, slots: readonly number[] = this.slots): Promise<Scan | Fault> {
    const { link, peers } = this;
    const found = await scanTables(link, slots.map(tableOf), prefix, peers.clock, readerOf(this.#move));
    const unserved = found.reason === undefined ? undefined : UNSERVED[found.cause ?? "other"];
    if (unserved === undefined) return found;
    this.#cluster.topology.noteMove();
    return { reason: "error", detail: unserved.detail };
  }

  /** Takes the slot that was used last, since one hash tag may have all keys, and the next few of the others. */
  override async sweep(keptUs?: number): Promise<number> {
    const { slots } = this;
    const next = Array.from(
      { length: Math.min(SWEPT_SLOTS, slots.length) },
      () => slots[this.#swept++ % slots.length],
    );
    const removed = await Promise.all(
      [...new Set([this.#lastSlot, ...next])].map((slot) => this.sweepTable(slot, keptUs, CROWD)),
    );
    return removed.reduce((sum: number, each) => sum + (typeof each === "number" ? each : 0), 0);
  }

  override close(): Promise<void> {
    this.tables.close();
    return super.close();
  }
}
