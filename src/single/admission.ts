/**
 * Reads one server whenever it may have changed, begins its incarnations, and says whether it may vote.
 * Kernel: one holder and rising fences depend on this file.
 */

import type { Clock, Instant, Paced } from "../clock/clock.ts";
import { Reckoning } from "../clock/reckoning.ts";
import { ServerClock } from "../clock/server-clock.ts";
import { ByAddress } from "../mandate/address.ts";
import { Mandate, type Source } from "../mandate/mandate.ts";
import { BySentinels } from "../mandate/sentinels.ts";
import type { Settings } from "../options/settings.ts";
import { isRemote } from "../redis/address/route.ts";
import { ConnectionEndedError } from "../redis/connection.ts";
import type { Link } from "../redis/link.ts";
import type { Reader } from "../redis/reader.ts";
import { isMendedByRedial, otherTrouble, type Trouble, TroubleError, troubleOf } from "../redis/trouble.ts";
import type { Horizon, Terms } from "../rules.ts";
import * as calls from "../table/calls.ts";
import { TABLE } from "../table/names.ts";
import { Bridge, type Traces } from "../upgrade/bridge.ts";
import { isRight, nextHead } from "./incarnations.ts";
import * as reading from "./reading.ts";
import {
  excluded,
  explained,
  quarantined,
  recovering,
  refusing,
  type Standing,
  unconnected,
  VOTES,
  withoutMandate,
} from "./standing.ts";
import { TableWatch } from "./table-watch.ts";
import type { Releaser } from "./voter.ts";

/** What a voter needs of the servers that it votes with. */
export interface Peers {
  readonly settings: Settings;
  readonly terms: Terms;
  readonly clock: Clock & Paced;
  /** For timers that must not keep the process alive. */
  readonly background: Clock;
  readonly waiter: string;
  readonly outbox: { give(releaser: Releaser, servers: number): void; flush(): void };
  unique(): string;
  random(): number;
  noteHorizons(read: readonly Horizon[]): void;
  /** The length of the quarantine of an incarnation with this date (C9). */
  horizonMs(dateUs: number, link?: Link): number;
  /** The servers' estimated time. */
  timeUs(now: Instant): number;
  /** An earlier voter that has the same server. */
  twinOf(voter: Admission): Admission | undefined;
  /** Why this server must not vote beside the others. */
  objectionTo(voter: Admission): string | undefined;
  onTime(voter: Admission, moment: reading.Moment): void;
  /** Of a lone server, which goes on counting. */
  onMarkAhead(voter: Admission, aheadMs: number): void;
  onChange(): void;
}

/** The shortest idle timeout that Redis can have. */
const IDLE_MS = 1_000;
/** A date is lowered only by more than this, or every check would write. */
export const DATE_SLACK_US = 50_000;

export const HAS_CHANGED = "lost its memory (restarted, flushed or promoted) and is not admitted yet";
const UNDATED =
  "it is new or has lost its data, and its quarantine begins once a majority of the nodes has told the time";
const OTHER_VERSION = "its table was written by a later version of holdfast: upgrade this client";

type Found = reading.Reading & { readonly traces?: Traces | undefined };
type Examination = [PromiseSettledResult<reading.Info>, PromiseSettledResult<Found>];

export abstract class Admission {
  readonly name: string;
  readonly index: number;
  readonly link: Link;
  readonly clock: ServerClock = new ServerClock();
  /** Only of a lone server. */
  protected readonly reckoning: Reckoning | undefined;
  readonly table: TableWatch;
  readonly mandate: Mandate;
  standing: Standing;
  /** Of the last reading, also of an earlier session. */
  info: reading.Info | undefined;
  found: reading.Reading | undefined;
  /** The head that the next client will write, if this one is read-only. */
  due: calls.Head | undefined;
  isDating = false;
  protected readonly peers: Peers;
  /** The error of its last call, and the lack of replicas at its last vote. */
  protected refusal: Trouble | undefined;
  /** Of its process, and of the one before that this client has seen. */
  runId: string | undefined;
  formerRunId: string | undefined;
  protected shortage: string | undefined;
  /** When its time was last noted. */
  protected heardAt: Instant = -Infinity;
  /** The session in which it was read last, unless a reply has shown a change since. */
  #examined: number | undefined;
  #examining: Promise<void> | undefined;
  #greeting: { readonly reader: Reader; readonly reading: Promise<Examination> } | undefined;
  /** What the last reading has found against it. */
  #objection: Standing | undefined;
  /** The last session in which it was found fit. */
  #admittedIn: number | undefined;

  constructor(link: Link, index: number, peers: Peers, source?: Source) {
    this.name = link.name;
    this.index = index;
    this.link = link;
    const { clock, settings, terms } = peers;
    this.reckoning = terms.servers === 1 ? new Reckoning(terms) : undefined;
    this.table = new TableWatch(terms, this.reckoning, clock, (dateUs) => peers.horizonMs(dateUs, link));
    this.standing = unconnected(link, false, false);
    this.peers = peers;
    const named = () =>
      link.dialler.sentinels
        ? new BySentinels(link, terms, settings.isAddressMovable ? settings.addressMoveMs : 0)
        : new ByAddress(link, peers, () => this.table.stored);
    if (source === undefined && isRemote(link)) this.table.address = link.name;
    this.mandate = new Mandate(source ?? named(), link, peers, () => this.update());
  }

  /** Called when the server may take requests again. */
  protected abstract onFit(): void;

  /** Of a cluster's primary. */
  get slots(): readonly number[] {
    return [];
  }

  /** The name of the table of a cluster's slot. Without one, that of the table which `table` watches. */
  tableOf(_slot: number | undefined): string {
    return TABLE;
  }

  open(): void {
    this.link.open({
      greet: (reader) => (this.#greeting = { reader, reading: this.#readAll(reader) }),
      up: (reader) => {
        const greeting = this.#greeting;
        this.refusal = this.shortage = this.#greeting = undefined;
        this.onFit();
        void this.examine(reader && greeting?.reader === reader ? greeting.reading : undefined);
      },
      stays: () => this.peers.onChange(),
      down: () => {
        this.#objection = undefined;
        this.update();
      },
    });
  }

  /** Whether it has been read in this session, and found fit. */
  get isFit(): boolean {
    return this.link.isReady && this.#examined === this.link.session && this.#objection === undefined;
  }

  /** Reads the server after this call, and begins an incarnation if one is due (T1). */
  examine(greeted?: Promise<Examination>): Promise<void> {
    const examining = Promise.resolve(this.#examining)
      .then(() => this.#examine(greeted))
      .then(() => {
        if (this.#examining === examining) this.#examining = undefined;
        this.update();
      });
    this.#examining = examining;
    this.update();
    return examining;
  }

  get #hasWorked(): boolean {
    return this.#admittedIn !== undefined;
  }

  /** Whether one command shows that it is still the same primary. */
  async isUnchanged(): Promise<boolean> {
    if (this.mandate.source.isUnsettled === true) return false;
    const info = await reading.readInfo(this.link).catch(() => undefined);
    if (info === undefined || reading.isFull(info)) return false;
    return isRight(this.table, info, this.peers.settings) && this.#objectionTo(info) === undefined;
  }

  get isExamining(): boolean {
    return this.#examining !== undefined;
  }

  async #examine(greeted?: Promise<Examination>): Promise<void> {
    const { link } = this;
    const { session } = link;
    if (!link.isReady) return;
    try {
      const examination = await (greeted ?? this.#readAll(link));
      if (link.session !== session) return;
      this.#objection = await this.#judge(examination);
    } catch (error) {
      if (error instanceof ConnectionEndedError) return;
      this.#objection = refusing(
        this.troubleOfReading(error),
        "refused the first queries",
        this.#hasWorked,
        "none",
      );
    }
    if (link.session === session) this.#examined = session;
  }

  #readAll(server: Reader): Promise<Examination> {
    return Promise.allSettled([reading.readInfo(server), this.#readTable(server)]);
  }

  /** In a cluster, 0.8.0 keeps up the marker of a primary's middle slot. */
  async #readTable(server: Reader): Promise<Found> {
    const { link, slots } = this;
    const [found, traces] = await Promise.all([
      reading.readTable(server, this.peers.clock, this.tableOf(undefined)),
      link instanceof Bridge ? link.readTraces(server, this.tableOf(slots[slots.length >> 1])) : undefined,
    ]);
    return { ...found, traces };
  }

  protected troubleOfReading(error: unknown): Trouble {
    const trouble = troubleOf(error);
    if (isMendedByRedial(trouble.cause)) this.link.redial(trouble.cause);
    return trouble;
  }

  async #judge([info, found]: Examination): Promise<Standing | undefined> {
    if (info.status === "rejected") throw info.reason;
    this.#identify(info.value);
    const objection = this.#objectionTo(info.value);
    // For a Sentinel or a cluster's server, its mode explains more than the command that it refuses.
    if (found.status === "rejected" && (objection === undefined || found.reason instanceof TroubleError))
      throw found.reason;
    if (found.status === "rejected" || objection !== undefined) return objection;
    // Its table is another voter's. Seeing it would make the return to its own server look like a rollback.
    if (this.peers.twinOf(this) !== undefined) return undefined;
    return this.#admitUnderMandate(info.value, found.value);
  }

  async #admitUnderMandate(info: reading.Info, found: Found): Promise<Standing | undefined> {
    const { link, mandate, table } = this;
    const { session } = link;
    const objection = await mandate.source.noteReading?.(info, found.nowUs, calls.parseHead(found.head));
    if (objection !== undefined) return excluded(objection, true);
    if (link.session !== session) throw new ConnectionEndedError();
    table.succession = this.peers.terms.isGuarded ? mandate.source.succession : undefined;
    await this.#admit(info, found);
    await mandate.check(this.runId);
    return table.text !== "" && table.head === undefined ? excluded(OTHER_VERSION, true) : undefined;
  }

  #identify(info: reading.Info): void {
    const runId = reading.runIdOf(info);
    if (runId !== this.runId) this.reckoning?.forget();
    if (runId !== this.runId) [this.runId, this.formerRunId] = [runId, this.runId];
    this.info = info;
    this.link.server?.identify(runId);
  }

  #objectionTo(info: reading.Info): Standing | undefined {
    const { settings, terms } = this.peers;
    const lasting = reading.objectionTo(info, settings, terms.servers === 1);
    if (lasting !== undefined) return excluded(lasting, true);
    const role = reading.objectionToRole(info, terms.servers === 1);
    if (role !== undefined) this.link.redial("replica");
    return role === undefined ? undefined : excluded(role);
  }

  async #admit(info: reading.Info, found: Found): Promise<void> {
    const { table, link } = this;
    const mayRefuse = this.#noteRefusal(info, found);
    this.found = found;
    this.noteTime(found);
    this.peers.noteHorizons(found.horizons);
    if (link instanceof Bridge && link.note(found.traces, info, found.nowUs, calls.parseHead(found.head)))
      table.hasSeenUse = true;
    // A vote may have shown a later head of this incarnation, but the next one would correct that.
    table.see(found.head, found.nowUs);
    if (table.text !== "" && table.head === undefined) return;
    const next = await this.#nextHead(info);
    this.due = this.peers.settings.readOnly ? next : undefined;
    if (mayRefuse) this.refusal = await this.#tryScript();
    if (this.peers.settings.readOnly) return;
    if (!found.hasScript) link.call("SCRIPT", "LOAD", calls.SCRIPT.lua).catch(() => {});
    if (next !== undefined) await this.amend(next);
    if (table.movedDateUs !== undefined) await this.setDate(table.movedDateUs);
    this.shortage = undefined;
    this.#admittedIn = link.session;
    this.onFit();
  }

  /** True if an earlier refusal stands: without the script, a reading doesn't show whether the server would run it. */
  #noteRefusal(info: reading.Info, { hasScript }: reading.Reading): boolean {
    // A cache may be above its limit for a moment, so there only a refusal shows that nothing is left to evict.
    const isStuck = info.get("maxmemory_policy") === "noeviction" || this.refusal?.cause === "out-of-memory";
    const isFull = reading.isFull(info) && isStuck;
    if (!isFull && !hasScript && this.refusal !== undefined) return true;
    this.refusal = isFull ? { cause: "out-of-memory", detail: "" } : undefined;
    return false;
  }

  /** Resolves to the server's refusal, if any. */
  #tryScript(): Promise<Trouble | undefined> {
    return this.link.ask([calls.BY_HASH, calls.read([], "", this.tableOf(undefined))]).then(
      () => undefined,
      (error: unknown) => (error instanceof ConnectionEndedError ? Promise.reject(error) : troubleOf(error)),
    );
  }

  /** Undefined if the server's head is right. */
  async #nextHead(info: reading.Info): Promise<calls.Head | undefined> {
    const [{ link, table }, { settings }] = [this, this.peers];
    if (isRight(table, info, settings)) return undefined;
    return nextHead(table, info, await reading.readStatistics(link, info), settings, this.peers.unique());
  }

  /** Replaces the head that was read last, unless another client has been faster. */
  async amend(head: calls.Head, resetsMark = false): Promise<void> {
    const reply = await this.link.ask([
      calls.BY_HASH,
      calls.amend(this.table.text, head, resetsMark, this.tableOf(undefined)),
    ]);
    const [nowUs, text] = Array.isArray(reply) ? (reply as unknown[]) : [];
    if (typeof nowUs !== "number") throw oddReply(reply);
    this.table.see(typeof text === "string" ? text : "", nowUs);
  }

  async setDate(dateUs: number): Promise<void> {
    const head = this.table.dated(dateUs);
    if (head !== undefined) await this.amend(head);
  }

  /** Dates the incarnation `name`, or lowers its date (C7). */
  async date(name: string, dateUs: number): Promise<void> {
    const { head } = this.table;
    if (head?.name !== name || dateUs + DATE_SLACK_US >= head.dateUs) return;
    await this.setDate(dateUs).catch((error: unknown) => {
      if (!(error instanceof ConnectionEndedError))
        this.#objection = refusing(
          troubleOf(error),
          "refused the date of its quarantine",
          this.#hasWorked,
          "none",
        );
    });
  }

  /** Call after anything that the standing depends on. */
  update(): void {
    this.peers.onChange();
  }

  /** For `Peers.onChange`, since one server's standing can depend on another's. */
  restate(): void {
    this.mandate.restate();
    this.standing = this.#standingOfSession() ?? this.#standingOfTable();
  }

  /** Call when a reply shows another incarnation or process than the last reading. */
  protected noteChange(): void {
    if (this.#examined === undefined) return;
    this.#examined = undefined;
    void this.examine();
  }

  protected noteTime(moment: reading.Moment): void {
    const { clock } = this.peers;
    this.heardAt = moment.answeredAt;
    this.reckoning?.observe(moment.nowUs, clock.coarseNow() - moment.askedAt, clock.steadyNow());
    this.peers.onTime(this, moment);
  }

  /** Undefined if it is connected, has been read, and is the server that its name stands for. */
  #standingOfSession(): Standing | undefined {
    const { link } = this;
    const wasIdle = this.peers.clock.coarseNow() - this.heardAt > IDLE_MS;
    if (!link.isReady) return unconnected(link, this.#hasWorked, wasIdle);
    // It stands until the next reading, since a server with an objection is dialled again and again.
    if (this.#objection !== undefined)
      return this.#isLeaving ? { ...this.#objection, kind: "recovering" } : this.#objection;
    if (this.#examined !== link.session)
      return recovering("not examined yet", this.#hasWorked ? undefined : "connecting");
    const objection = this.peers.objectionTo(this);
    if (objection !== undefined) return excluded(objection);
    const { denial } = this.mandate;
    return denial && withoutMandate(denial);
  }

  #standingOfTable(): Standing {
    const [youth, refusal] = [this.youth(), this.#ofCalls()];
    // A refusal outlasts a quarantine, so it explains more.
    if (refusal !== undefined) return { ...refusal, takes: youth?.takes ?? "all" };
    return youth ?? (this.shortage === undefined ? VOTES : { ...excluded(this.shortage), takes: "leases" });
  }

  /** The server was demoted during this session, and the next one may reach the new primary. */
  get #isLeaving(): boolean {
    const isDemoted = this.refusal?.cause === "replica" || this.info?.get("role") === "slave";
    const isReplaced = this.link.phase === "replacing" || this.#examined !== this.link.session;
    return isDemoted && isReplaced && this.#admittedIn === this.#examined;
  }

  #ofCalls(): Standing | undefined {
    const standing = this.refusal && refusing(this.refusal, "answers no request for a vote", false, "all");
    return standing && this.#isLeaving ? { ...standing, kind: "recovering" } : standing;
  }

  /** Undefined if its incarnation may vote. */
  protected youth(): Standing | undefined {
    const { head, quarantine, isYoung } = this.table;
    if (head === undefined || (this.due !== undefined && this.due.name !== head.name))
      return { kind: "out", state: "unadmitted", takes: "none", detail: HAS_CHANGED };
    if (quarantine !== undefined) return quarantined(quarantine);
    return isYoung
      ? {
          kind: this.isDating ? "recovering" : "out",
          state: "unadmitted",
          takes: "leases",
          detail: UNDATED + explained(this.name, { cause: head.past }),
        }
      : undefined;
  }
}

export function oddReply(reply: unknown): TroubleError {
  const type = Array.isArray(reply) ? "array" : typeof reply;
  return new TroubleError(
    otherTrouble(`unexpected reply of type ${type}, as from a proxy or a server that only resembles Redis`),
  );
}
