/** What the Redis servers of a fleet need besides locks: check-ups, dates for their incarnations, and sweeps. */
import type { Clock, Instant, Paced, Timer } from "../clock/clock.ts";
import type { Ends } from "../clock/latch.ts";
import { RateWatch } from "../clock/rate-watch.ts";
import { ConfigError } from "../errors.ts";
import type { Watchable } from "../events.ts";
import type { Succession } from "../mandate/mandate.ts";
import type { Settings } from "../options/settings.ts";
import type { ShardSettings } from "../options/shard-settings.ts";
import { hostIn } from "../redis/address/name-lookups.ts";
import type { ConnectionTimes } from "../redis/connection.ts";
import type { Link } from "../redis/link.ts";
import { dateOf, type Horizon, type Terms } from "../rules.ts";
import { type Moment, readTime, runIdOf } from "../single/reading.ts";
import type { Admission, Peers } from "../single/admission.ts";
import { RedisVoter } from "../single/redis-voter.ts";
import { outside } from "../support/callbacks.ts";
import { SWEEP_STEP } from "../table/calls.ts";
import { Bridge } from "../upgrade/bridge.ts";
import { type ListedFleet, Lists } from "./lists.ts";
import type { Outbox } from "./outbox.ts";
import type { FleetContext } from "./shared.ts";

/** Between two check-ups: while a server has no vote, while the locker is in use, and while it is quiet. The last keeps a NAT's entry. */
const CHECK_MS = { troubled: 500, inUse: 5_000, quiet: 285_000 } as const;
/** For how long a locker stays in use after a call, and after somebody has read its nodes' states. */
const IN_USE_MS = { called: 10_000, watched: 300_000 } as const;
/** Longer than several node timeouts, so that releases can still queue behind their unanswered acquires. */
const SILENCE_MS_MIN = 1_000;
/** How long `close` waits for a new session that can take the releases which were lost with the last one. */
const LAST_DIAL_MS = 2_000;
/** Keeps CLIENT LIST readable. */
const CLIENT_NAME_LENGTH_MAX = 100;
const INDEPENDENT = "a quorum needs independent servers";

/** What the upkeep needs of its `Fleet`. */
interface KeptFleet extends ListedFleet {
  readonly terms: Terms;
  readonly quorum: number;
  readonly outbox: Outbox;
  of(nodeKeys: readonly string[]): { readonly upkeep: Upkeep | undefined };
  restate(haveChanged: boolean): void;
  until(isDone: () => boolean, deadline: Instant, ends?: Ends): Promise<void>;
}

type VoterOf = (link: Link, index: number, peers: Peers) => RedisVoter;

export function timesOf({
  mode,
  nodeTimeoutMs,
  connectTimeoutMs,
  owner,
  unref,
  waitReplicas,
}: Settings): ConnectionTimes {
  const clientName = `holdfast:${owner}`.replaceAll(/[^!-~]/gu, "_").slice(0, CLIENT_NAME_LENGTH_MAX);
  const silenceMs = Math.max(SILENCE_MS_MIN, 4 * nodeTimeoutMs);
  return {
    connectTimeoutMs,
    silenceMs,
    clientName,
    isExclusive: waitReplicas > 0,
    isOfCluster: mode === "cluster",
    unref,
  };
}

export class Upkeep implements Peers, Watchable {
  readonly voters: readonly RedisVoter[];
  /** Their links. */
  readonly bridges: readonly Bridge[];
  readonly settings: Settings;
  readonly terms: Terms;
  readonly clock: Clock & Paced;
  readonly background: Clock;
  readonly waiter: string;
  readonly lists: Lists;
  /** Set once the servers show that the configuration can never work. */
  fault: ConfigError | undefined;
  readonly #fleet: KeptFleet;
  readonly #context: FleetContext;
  readonly #rate: RateWatch;
  /** By server: what it was when it last changed. */
  #known: readonly string[] = [];
  /** By server: the session and the head of the last try to date it. */
  readonly #dated: string[] = [];
  #lives: readonly string[] = [];
  /** Of the servers' time from this client's. Every call needs it, and it changes only when a time is noted. */
  #offsetUs: number | undefined;
  /** Since when too few of its names lead to different servers. */
  #twinsSince: Instant = Infinity;
  #isCalled = false;
  #inUseUntil: Instant;
  #checkAt: Instant = Infinity;
  #writeAt: Instant = -Infinity;
  #timer: Timer | undefined;
  #isClosed = false;

  constructor(
    fleet: KeptFleet,
    { name, nodes }: ShardSettings,
    voterOf: VoterOf = (...parts) => new RedisVoter(...parts),
  ) {
    const { context, waiter } = fleet.shared;
    const { settings, clock, background, events } = context;
    this.settings = settings;
    this.terms = fleet.terms;
    this.clock = clock;
    this.background = background;
    this.waiter = waiter;
    this.#fleet = fleet;
    this.#context = context;
    this.#inUseUntil = clock.coarseNow() + IN_USE_MS.called;
    const [servers, times] = [context.servers(), timesOf(settings)];
    this.bridges = nodes.map((node) => new Bridge(servers, node, times, context));
    this.voters = this.bridges.map((link, index) => voterOf(link, index, this));
    const twin = this.voters.find((voter) =>
      this.voters.some((other) => other.index < voter.index && other.name === voter.name),
    );
    if (twin !== undefined) throw new ConfigError(`nodes: ${twin.name} is named twice; ${INDEPENDENT}`);
    this.lists = new Lists(this, fleet, name, context);
    this.#rate = new RateWatch(nodes.length, fleet.quorum, clock, (rate) =>
      events.emit(() => ({ type: "clock-rate", rate })),
    );
  }

  get equipment(): { readonly voters: readonly RedisVoter[]; readonly upkeep: Upkeep } {
    return { voters: this.voters, upkeep: this };
  }

  open(): void {
    this.#fleet.restate(false);
    for (const voter of this.voters) voter.open();
  }

  // For the voters

  get outbox(): Outbox {
    return this.#fleet.outbox;
  }

  unique(): string {
    return this.#fleet.shared.unique();
  }

  random(): number {
    return this.#context.entropy.random();
  }

  noteHorizons(read: readonly Horizon[]): void {
    this.#fleet.shared.noteHorizons(read);
  }

  horizonMs(dateUs: number = Infinity, link?: Link): number {
    return Math.max(this.#fleet.shared.horizonMs(dateUs), Bridge.quarantineMs(this.bridges, dateUs, link));
  }

  timeUs(now: Instant): number {
    return Math.round(now * 1_000 + (this.#offsetUs ??= this.#fleet.timeUs(now) - now * 1_000));
  }

  /** Of two names that lead to one server, only the first has a vote. */
  objectionTo(voter: Admission): string | undefined {
    const first = this.twinOf(voter);
    return first === undefined ? this.lists.refusal : sameAs(first);
  }

  onTime({ clock, index, table }: Admission, { nowUs, askedAt, answeredAt }: Moment): void {
    const offset = { low: nowUs - answeredAt * 1_000, high: nowUs - askedAt * 1_000, at: answeredAt };
    clock.observe(offset);
    this.#offsetUs = undefined;
    // A jump could pass for a rate, and speed up the clock by which this client waits out a quarantine.
    if (!table.isYoung) this.#rate.observe(index, offset);
  }

  onMarkAhead({ name }: Admission, aheadMs: number): void {
    const what = `its fences are ${Math.round(aheadMs)} ms ahead of its clock, which was ahead and has been corrected`;
    this.#context.warn(
      "HOLDFAST_FENCES",
      `${name}: ${what}. They go on rising by 1, but would fall if it lost its data before it has caught up`,
    );
  }

  onChange(): void {
    if (this.#isClosed) return;
    for (const voter of this.voters) if (this.#isDateDue(voter)) void this.#date(voter);
    for (const voter of this.voters) voter.restate();
    const [known, lives] = [this.#known, this.#lives];
    this.#known = this.voters.map(
      ({ standing, isSilent, table }) =>
        `${standing.kind} ${standing.state} ${standing.takes} ${isSilent} ${table.text}`,
    );
    this.#lives = this.voters.map(({ standing, table, link }) =>
      standing.takes === "none" ? "" : `${link.session} ${table.head?.name}`,
    );
    const returned = this.voters.filter(
      ({ index }) => this.#lives[index] !== "" && this.#lives[index] !== lives[index],
    );
    this.#noteTwins();
    this.#fleet.restate(this.#known.some((text, index) => text !== known[index]));
    this.#plan();
    if (returned.length === 0) return;
    this.lists.onReturn(returned);
    this.#fleet.shared.onReturn((nodeKeys) => this.#fleet.of(nodeKeys).upkeep === this);
  }

  // For the locker

  /** Call before each attempt. Undefined, or whether its grant may count (C10). */
  beforeLock(ttlMs: number): Promise<boolean> | undefined {
    const isStale = !this.#isCalled && !this.terms.isGuarded && this.#isQuiet;
    if (!this.#isCalled) this.#use(IN_USE_MS.called);
    this.#isCalled = true;
    const listed = this.lists.beforeLock(ttlMs);
    return isStale ? this.#staysFit(listed) : listed;
  }

  /** Without a guard, only a reading shows that a server has begun to evict. */
  async #staysFit(listed: Promise<boolean> | undefined): Promise<boolean> {
    const fleet = this.#fleet;
    for (const voter of this.voters) void voter.examine();
    const isRead = () => this.voters.filter(({ isExamining }) => !isExamining).length >= fleet.quorum;
    await fleet.until(isRead, this.clock.now() + this.settings.nodeTimeoutMs);
    return (await listed) !== false && fleet.canLock;
  }

  get #isQuiet(): boolean {
    return this.clock.coarseNow() > this.#inUseUntil + CHECK_MS.inUse;
  }

  /** Somebody reads the states regularly, so they stay current. */
  watch(): void {
    void this.wake();
    this.#use(IN_USE_MS.watched);
  }

  /** After a quiet time, resolves once the servers have been read again. */
  wake(): Promise<unknown> | undefined {
    const wasQuiet = this.#isQuiet;
    this.#use(IN_USE_MS.called);
    return wasQuiet ? this.examineAll() : undefined;
  }

  /** Resolves once every server has been read after this call, is silent, or has no connection. */
  async examineAll(): Promise<void> {
    for (const voter of this.voters) void voter.examine();
    const isDone = () => this.voters.every(({ isExamining, isDating }) => !isExamining && !isDating);
    const deadline = this.clock.now() + 2 * this.settings.connectTimeoutMs;
    await this.#fleet.until(isDone, deadline);
  }

  async close(): Promise<void> {
    const mayRepay = ({ owesReleases, link }: RedisVoter) =>
      owesReleases && (link.phase === "reconnecting" || link.phase === "doubted");
    // A silent connection is replaced within a second, and its releases are sent again.
    const mayConfirm = ({ isSilent, link, standing }: RedisVoter) =>
      this.#fleet.shared.unconfirmed?.isConfirmed === false &&
      (isSilent || (!link.isReady && standing.silentSince !== undefined));
    const isDone = () => !this.voters.some((voter) => mayRepay(voter) || mayConfirm(voter));
    await this.#fleet.shared.undoing.allEnded();
    await this.#fleet.until(isDone, this.clock.now() + LAST_DIAL_MS, []);
    this.#isClosed = true;
    this.#timer?.cancel();
    await Promise.all(this.voters.map((voter) => voter.close()));
  }

  #use(forMs: number): void {
    this.#inUseUntil = Math.max(this.#inUseUntil, this.clock.coarseNow() + forMs);
    this.#plan();
  }

  /** Only ever brings the next check-up forward. */
  #plan(): void {
    const now = this.clock.coarseNow();
    const isTroubled = this.voters.some(
      ({ link, standing }) => link.isReady && standing.kind !== "votes" && standing.kind !== "recovering",
    );
    const everyMs = isTroubled ? CHECK_MS.troubled : now < this.#inUseUntil ? CHECK_MS.inUse : CHECK_MS.quiet;
    const ends = this.voters.map(({ standing, isExamining }) =>
      isExamining ? Infinity : (standing.quarantine?.endsAt ?? Infinity),
    );
    const checkAt = Math.min(now + everyMs, ...ends.map((at) => Math.max(at, now + 1)));
    if (this.#isClosed || checkAt >= this.#checkAt) return;
    this.#checkAt = checkAt;
    this.#timer?.cancel();
    this.#timer = outside(() => this.#context.background.at(checkAt, () => this.#checkUp()));
  }

  #checkUp(): void {
    const now = this.clock.coarseNow();
    const isLocking = this.#isCalled || this.#fleet.shared.isBusy();
    this.#isCalled = false;
    this.#checkAt = Infinity;
    if (isLocking) this.#use(IN_USE_MS.called);
    else this.#plan();
    // A troubled server is read more often than anything needs to be written.
    const writes = now >= this.#writeAt;
    if (writes) this.#writeAt = now + CHECK_MS.inUse - CHECK_MS.troubled;
    if (writes || this.lists.refusal !== undefined) this.lists.onCheckUp(now < this.#inUseUntil);
    for (const voter of this.voters) {
      const isDue = voter.link.isReady && !voter.isExamining && (writes || voter.standing.kind !== "votes");
      if (isDue) void this.#check(voter, writes, writes && isLocking);
    }
  }

  async #check(voter: RedisVoter, writes: boolean, sweeps: boolean): Promise<void> {
    if (this.#isQuiet && voter.standing.kind === "votes" && (await voter.isUnchanged())) return;
    await voter.examine();
    if (!voter.isFit) return;
    // One of their names may lead elsewhere by now.
    const first = this.twinOf(voter);
    for (const { link } of first === undefined ? [] : [first, voter]) link.redial();
    const now = this.clock.coarseNow();
    const skewMs = (voter.clock.estimateUs(now) - this.#fleet.timeUs(now)) / 1_000;
    this.#context.events.emit(() => ({ type: "node-clock", node: voter.name, skewMs }));
    // The date may be from a clock that was ahead.
    if (voter.table.isYoung && (writes || voter.table.head?.dateUs === Infinity)) await this.#date(voter);
    if (sweeps) await sweep(voter);
  }

  /** After a failure, only a check-up tries again. */
  #isDateDue({ index, link, table }: RedisVoter): boolean {
    return table.head?.dateUs === Infinity && this.#dated[index] !== `${link.session} ${table.text}`;
  }

  /** Asks every server for its time, now that the incarnation has been seen (C7). Each further reply can only lower the date. */
  async #date(voter: RedisVoter): Promise<void> {
    const { name = "" } = voter.table.head ?? {};
    const clocks = this.voters.filter((each) => each.isFit && this.twinOf(each) === undefined);
    if (
      voter.isDating ||
      !clocks.includes(voter) ||
      this.settings.readOnly ||
      clocks.length < this.#fleet.quorum
    )
      return;
    // A client without a guard asks no other primary of a cluster (M7).
    if (this.settings.mode === "cluster" && !this.terms.isGuarded) return;
    voter.isDating = true;
    const { succession, text } = voter.table;
    this.#dated[voter.index] = `${voter.link.session} ${text}`;
    if (succession?.hasPredecessor !== true || (await voter.mandate.confirmDate([])))
      await this.#dateBy(clocks, voter, name, succession);
    voter.isDating = false;
    this.onChange();
  }

  async #dateBy(
    clocks: readonly RedisVoter[],
    voter: RedisVoter,
    name: string,
    succession?: Succession,
  ): Promise<void> {
    const timesUs: number[] = [];
    const dates = clocks.map(async ({ link }) => {
      timesUs.push((await readTime(link, this.clock)).nowUs);
      const dateUs = dateOf(timesUs, this.terms);
      if (dateUs === undefined) throw new Error("too few times");
      if (voter.table.succession?.key === succession?.key) await voter.date(name, dateUs);
      if (!voter.isDating) this.onChange();
    });
    await Promise.any(dates).catch(() => {});
  }

  twinOf(voter: Admission): RedisVoter | undefined {
    const { databases = [] } = this.#context;
    const identityOf = ({ info, index }: Admission) =>
      info && runIdOf(info) && `${runIdOf(info)} ${databases[index]}`;
    return this.voters.find(
      (other) => other.index < voter.index && identityOf(other) && identityOf(other) === identityOf(voter),
    );
  }

  /** Under different host names or after a reconnect, a stale DNS record may explain it, so the other servers go on. */
  #noteTwins(): void {
    const [now, twins] = [
      this.clock.coarseNow(),
      this.voters.filter((voter) => voter.isFit && this.twinOf(voter)?.isFit),
    ];
    const lacksQuorum = this.voters.length - twins.length < this.#fleet.quorum;
    this.#twinsSince = lacksQuorum ? Math.min(this.#twinsSince, now) : Infinity;
    for (const voter of twins) {
      const first = this.twinOf(voter) as RedisVoter;
      const detail = `${voter.name}: ${sameAs(first)}`;
      const isFromTheStart = voter.link.session === 1 && first.link.session === 1;
      const isTooLong = now - this.#twinsSince >= this.settings.addressMoveMs;
      if (isFromTheStart && (isTooLong || hostIn(voter.name) === hostIn(first.name)))
        this.fault ??= new ConfigError(`nodes: ${detail}; ${INDEPENDENT}`);
      else
        this.#context.warn(
          "HOLDFAST_SAME_SERVER",
          `${detail}. Unless a DNS record is stale, correct the list: ${INDEPENDENT}`,
        );
    }
  }
}

/** Goes on while a page has many ended entries. */
async function sweep(voter: RedisVoter): Promise<void> {
  for (let removed: unknown = Infinity; voter.isFit && Number(removed) > SWEEP_STEP / 10;)
    removed = await voter.sweep();
}

function sameAs({ name, info }: RedisVoter): string {
  return `it is the same server as ${name} (run_id ${info && runIdOf(info)}), which has its vote under that name`;
}
