/** The voters that decide a key together: whether a quorum of them can vote, and if not, since and until when. */
import { type Clock, type Instant, nextMicrotask } from "../clock/clock.ts";
import { type Ends, hasAborted, Latch } from "../clock/latch.ts";
import type { ConfigError } from "../errors.ts";
import { watchable } from "../events.ts";
import { outageMsOf } from "../options/settings.ts";
import { quorumOf, type Terms } from "../rules.ts";
import { type FleetNodeState, type Standing, stateOf } from "../single/standing.ts";
import type { Voter } from "../single/voter.ts";
import { withCause } from "../support/cause.ts";
import { Outbox } from "./outbox.ts";
import type { FleetContext, Shared } from "./shared.ts";
import type { Upkeep } from "./upkeep.ts";

export type { FleetNodeState };

/** The fleets of one shard: one, or those of a cluster. */
export interface Fleets {
  readonly shared: Shared;
  readonly all: readonly Fleet[];
  readonly pause: Pause;
  /** Set once the servers show that the configuration can never work. */
  readonly fault: ConfigError | undefined;
  /** Whether any holder's release would be heard. */
  readonly isListening: boolean;
  /** The one that decides these keys now. */
  of(nodeKeys: readonly string[]): Fleet;
  state(): readonly FleetNodeState[];
  /** Settles when a quorum has been read, or every server has been tried once. */
  opened(): Promise<void>;
  /** True once a quorum may vote; false at the deadline, on abort, or if waiting can't help. */
  ready(deadline: Instant, signal?: AbortSignal): Promise<boolean>;
  /** `heard` gets each key that this client may take. `ready` is called whenever a subscription begins. */
  listen(heard: (key: string) => void, ready: () => void): void;
  stopListening(): void;
  close(): Promise<void>;
}

export interface Equipment {
  readonly voters: readonly Voter[];
  readonly upkeep?: Upkeep | undefined;
  /** Of another fleet with the same voters. */
  readonly outbox?: Outbox;
  /** Its cluster. */
  readonly fleets?: Fleets;
  /** It joins a locker that has opened, so each call waits for its first connection. */
  readonly isLate?: boolean;
}

/**
 * - `recovering`: it depends on a new connection or a check that is under way.
 * - `away`: servers are silent or out, and calls still wait for them.
 * - `quarantined`: a quorum can vote at a known time.
 * - `out`: none can, and no call waits for that.
 */
export type Outlook = "votes" | "recovering" | "away" | "quarantined" | "out";

/** A time in which no quorum can vote: a quarantine, or an outage. */
export interface Pause {
  /** When this client learned of the pause that ends at `endsAt`. */
  readonly noticedAt: Instant;
  /** The last known end. -Infinity until the client has reached its servers. */
  readonly endsAt: Instant;
  /** Set during an outage, whose end is unknown. */
  readonly outSince?: Instant | undefined;
  /** Quarantines have followed each other for longer than a default wait, so a call waits for only one of them. */
  readonly isEndless?: boolean | undefined;
}

/** A later end within this margin is the same quarantine, measured again. */
const SAME_END_MS = 1_000;
const FROZEN_MS = 10_000;
/** How long a first call waits for the slower servers, so that its lock is on all of them. */
const LAGGARDS_MS = 50;

export class Fleet implements Fleets {
  readonly shared: Shared;
  readonly voters: readonly Voter[];
  /** One gap for each voter, which rounds copy. */
  readonly unanswered: readonly undefined[];
  readonly terms: Terms;
  readonly quorum: number;
  readonly clock: Clock;
  readonly outbox: Outbox;
  /** Absent in memory. */
  readonly upkeep: Upkeep | undefined;
  /** By server. */
  standings: readonly Standing[];
  /** Set if it is only for a cluster's slot in quarantine. */
  youth: Standing | undefined;
  /** Whether a quorum takes new locks, and the requests of leases. */
  canLock = true;
  canRenew = true;

  /** Metrics hold it weakly. It isn't the upkeep itself, through which a log of an event would reach the passwords. */
  readonly #watched = { watch: (): void => this.upkeep?.watch() };
  readonly #context: FleetContext;
  readonly #fleets: Fleets | undefined;
  readonly #looks = new Set<Latch>();
  #pause: Pause;
  #statedAt: Instant;
  #change = new AbortController();
  #states: readonly FleetNodeState[] = [];
  /** Since when quarantines have followed each other, and those of the first. */
  #quarantined: { readonly since: Instant; readonly incarnations: string } | undefined;
  #openedAt: Instant | undefined;
  #isClosed = false;

  constructor(shared: Shared, equip: (fleet: Fleet) => Equipment) {
    const { settings, clock } = shared.context;
    const now = clock.coarseNow();
    this.shared = shared;
    this.terms = shared.terms;
    this.quorum = quorumOf(shared.terms.servers);
    this.clock = clock;
    this.#statedAt = now;
    this.#pause = {
      noticedAt: now,
      endsAt: -Infinity,
      outSince: settings.mode === "memory" ? undefined : now,
    };
    this.#context = shared.context;
    const { voters, upkeep, outbox = new Outbox(voters, clock), fleets, isLate } = equip(this);
    this.#openedAt = isLate === true ? now : undefined;
    this.voters = voters;
    this.upkeep = upkeep;
    this.outbox = outbox;
    this.#fleets = fleets;
    this.standings = voters.map(({ standing }) => standing);
    this.unanswered = voters.map(() => undefined);
  }

  get all(): readonly Fleet[] {
    return [this];
  }

  of(nodeKeys: readonly string[]): Fleet {
    return this.#fleets === undefined ? this : this.#fleets.of(nodeKeys);
  }

  get fault(): ConfigError | undefined {
    return this.upkeep?.fault;
  }

  /** Any holder's release reaches one of a quorum of servers. */
  get isListening(): boolean {
    return this.voters.filter(({ isListening }) => isListening).length >= this.quorum;
  }

  listen(heard: (key: string) => void, ready: () => void): void {
    for (const voter of this.voters) voter.listen(heard, ready);
  }

  stopListening(): void {
    for (const voter of this.voters) voter.stopListening();
  }

  /** Aborts when any server's standing changes. */
  get change(): AbortSignal {
    return this.#change.signal;
  }

  /** In an outage, each failed dial and each check-up restates it. Without either, this process was frozen, and the outage may be over. */
  get pause(): Pause {
    const now = this.clock.coarseNow();
    if (
      this.#pause.outSince === undefined ||
      now - this.#statedAt < FROZEN_MS + 2 * this.#context.settings.connectTimeoutMs
    )
      return this.#pause;
    this.#statedAt = now;
    return (this.#pause = { ...this.#pause, outSince: now });
  }

  /** The time in which a quorum can reply. */
  get roundTripMs(): number {
    return this.voters.map(({ roundTripMs }) => roundTripMs).sort((a, b) => a - b)[this.quorum - 1] ?? 0;
  }

  /** No quorum is possible until an operator steps in. */
  get needsOperator(): boolean {
    return (
      this.#count(({ needsOperator, isOutdated }) => needsOperator === true && isOutdated?.() !== true) >
      this.voters.length - this.quorum
    );
  }

  get outlook(): Outlook {
    const { quorum, pause } = this;
    const [votes, recovering, quarantined] = (["votes", "recovering", "quarantined"] as const).map((wanted) =>
      this.#count(({ kind }) => kind === wanted),
    ) as [number, number, number];
    const isShort = (able: number) => able < quorum && able + recovering >= quorum;
    // A first connection has had its time by then.
    if (this.#openedAt !== undefined && (isShort(votes) || isShort(votes + quarantined))) return "recovering";
    if (this.#awaitsRedial(recovering)) return "recovering";
    const outageMs = outageMsOf(this.#context.settings);
    if (pause.outSince !== undefined)
      return this.clock.coarseNow() < pause.outSince + outageMs && !this.needsOperator ? "away" : "out";
    if (votes < quorum) return votes + quarantined < quorum ? "out" : "quarantined";
    return outageMs > 0 && this.#voting.filter(({ isSilent }) => !isSilent).length < quorum
      ? "away"
      : "votes";
  }

  get #voting(): Voter[] {
    return this.voters.filter(({ standing }) => standing.kind === "votes");
  }

  /** A NAT may have dropped idle connections, and new ones would make a quorum. */
  #awaitsRedial(recovering: number): boolean {
    const heard = this.#voting.filter(({ isSilent }) => !isSilent).length;
    const doubted = this.#voting.filter(({ isSilent, isDoubted }) => isSilent && isDoubted).length;
    return doubted > 0 && heard < this.quorum && heard + doubted + recovering >= this.quorum;
  }

  /** The servers' estimated time: the median, which a minority of wrong clocks can't move. 0 before the first reply. */
  timeUs(now: Instant): number {
    const times = this.voters.filter(({ clock }) => clock.isKnown).map(({ clock }) => clock.estimateUs(now));
    return times.sort((a, b) => a - b)[times.length >> 1] ?? 0;
  }

  /** Runs `run` once the servers refuse every request that was sent before this call, unless the locker closes first. */
  afterDeadline(run: () => void): void {
    this.clock.at(this.clock.coarseNow() + 1.1 * this.terms.horizonMs, run, true);
  }

  namesOf(servers: number): string[] {
    return this.voters.filter((_, server) => servers & (1 << server)).map(({ name }) => name);
  }

  state(): readonly FleetNodeState[] {
    const now = this.clock.coarseNow();
    return this.voters.map(({ name }, server) => {
      const state = stateOf(name, this.standings[server] as Standing, this.#states[server], now);
      const link = this.upkeep?.voters[server]?.link;
      const address = link?.isReady === true ? link.sentinels?.address : undefined;
      return address === undefined ? state : withCause({ ...state, address }, state.cause);
    });
  }

  /** Call when the standings may have changed. */
  restate(haveChanged: boolean): void {
    const now = this.clock.coarseNow();
    this.standings = this.voters.map(({ standing }) => (standing.takes === "all" && this.youth) || standing);
    this.canLock = this.#count(({ takes }) => takes === "all") >= this.quorum;
    this.canRenew = this.#count(({ takes }) => takes !== "none") >= this.quorum;
    this.#pause = this.#pauseAt(now);
    this.#statedAt = now;
    const former = this.#states;
    this.#states = this.state();
    for (const look of this.#looks) look.settle();
    if (haveChanged) this.wake();
    if (this.youth !== undefined) return;
    const news = this.#states.filter(({ state }, server) => state !== former[server]?.state);
    // The first come before `createLocker` has returned, and an observer may use its locker.
    if (former.length === 0) nextMicrotask(() => this.report(news));
    else this.report(news);
  }

  report(states: readonly FleetNodeState[]): void {
    for (const { node, state, detail } of this.upkeep ? states : [])
      this.#context.events.emit(() => watchable({ type: "node", node, state, detail }, this.#watched));
  }

  async opened(): Promise<void> {
    const isKnown = ({ kind }: Standing) => kind === "votes" || kind === "quarantined";
    await this.until(() => this.#count(isKnown) >= this.quorum || this.isSettled || this.needsOperator);
    this.#openedAt ??= this.clock.now();
    await this.settled(this.#openedAt + LAGGARDS_MS - this.clock.now());
  }

  /** Waits until no server is being connected or checked, for at most `ms`. */
  async settled(ms: number): Promise<void> {
    await this.until(() => this.isSettled, this.clock.now() + ms);
  }

  async ready(deadline: Instant, signal?: AbortSignal): Promise<boolean> {
    const ends = [signal, this.#context.closing];
    const hasQuorum = () => this.#count(({ kind }) => kind === "votes") >= this.quorum;
    const isOver = () => hasQuorum() || this.needsOperator || this.fault !== undefined || this.#isClosed;
    // The operator may have stepped in.
    if (this.needsOperator) await this.upkeep?.examineAll();
    do {
      await this.upkeep?.wake();
      await this.until(isOver, deadline, ends);
      await this.#hearLaggards();
    } while (!isOver() && this.clock.now() < deadline && !hasAborted(ends));
    if (this.upkeep?.fault !== undefined) throw this.upkeep.fault;
    return hasQuorum() || this.#context.closing.aborted;
  }

  /** A slower server may show that the list of nodes is wrong. */
  async #hearLaggards(): Promise<void> {
    if (this.outlook === "recovering") await this.settled(this.#context.settings.nodeTimeoutMs);
    if (this.canLock) await this.settled(LAGGARDS_MS);
    if (this.canLock) await this.upkeep?.lists.noted();
    if (this.canLock) this.upkeep?.lists.look();
  }

  /** Looks again whenever anything has happened to a server. */
  async until(
    isDone: () => boolean,
    deadline: Instant = Infinity,
    ends: Ends = [this.#context.closing],
  ): Promise<void> {
    while (!isDone() && this.clock.now() < deadline && !hasAborted(ends) && !this.#isClosed) {
      const look = new Latch(this.clock, deadline - this.clock.now(), ends);
      this.#looks.add(look);
      await look.settled;
      this.#looks.delete(look);
    }
  }

  /** Asks every voter. Resolves to their answers once all have answered or are silent, or sooner if `areEnough`. */
  async askAll<T>(
    ask: (voter: Voter) => Promise<T>,
    areEnough?: (answers: readonly (T | undefined)[]) => boolean,
  ): Promise<(T | undefined)[]> {
    const answers: (T | undefined)[] = [...this.unanswered];
    const enough = Promise.withResolvers<void>();
    const asked = this.voters.map(async (voter, server) => {
      answers[server] = await ask(voter);
      if (areEnough?.(answers) === true) enough.resolve();
    });
    await Promise.race([enough.promise, Promise.all(asked)]);
    return [...answers];
  }

  async close(): Promise<void> {
    await this.upkeep?.close();
    this.#isClosed = true;
    for (const look of this.#looks) look.settle();
    this.wake();
  }

  get isSettled(): boolean {
    return this.#count(({ kind }) => kind === "recovering") === 0;
  }

  #count(isCounted: (standing: Standing) => boolean): number {
    return this.standings.filter(isCounted).length;
  }

  wake(): void {
    const change = this.#change;
    this.#change = new AbortController();
    change.abort(0);
  }

  /** When a quorum last replied. */
  #heardAt(now: Instant): Instant {
    return (
      this.voters.map(({ standing }) => standing.silentSince ?? now).sort((a, b) => b - a)[this.quorum - 1] ??
      now
    );
  }

  #longerPause(now: Instant, endsAt: Instant): Pause {
    const incarnations = String(this.upkeep?.voters.map(({ table }) => table.head?.name));
    const first = (this.#quarantined ??= { since: now, incarnations });
    // The end of one quarantine may move too, with a client's clock or a longer horizon.
    const isEndless =
      incarnations !== first.incarnations && now - first.since > this.#context.settings.defaultWaitMs;
    return { noticedAt: now, endsAt, isEndless };
  }

  #pauseAt(now: Instant): Pause {
    const { pause: last, quorum, standings } = this;
    const votesAt = ({ quarantine, kind }: Standing) =>
      quarantine?.endsAt ?? (kind === "votes" ? now : Infinity);
    const endsAt = standings.map(votesAt).sort((a, b) => a - b)[quorum - 1] ?? Infinity;
    if (endsAt === Infinity) return { ...last, outSince: last.outSince ?? this.#heardAt(now) };
    if (this.#count(({ kind }) => kind === "votes") >= quorum) this.#quarantined = undefined;
    else if (endsAt > last.endsAt + SAME_END_MS) return this.#longerPause(now, endsAt);
    if (last.outSince !== undefined && last.endsAt <= now) return { noticedAt: last.outSince, endsAt };
    // `init` ends a quarantine early.
    const isEndless = last.isEndless === true && this.#quarantined !== undefined;
    return { noticedAt: last.noticedAt, endsAt: Math.min(endsAt, last.endsAt), isEndless };
  }
}
