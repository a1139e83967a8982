/**
 * The Sentinels of one primary (M4). Client libraries ask one Sentinel when they connect, and stay with its answer. This class asks all of
 * them, opens sessions to the primary with the highest epoch, and ends those sessions as soon as another one is named.
 * Trusted: the kernel relies on this file to ask the Sentinels again for each mandate, about the server that the connection reaches.
 */
import type { Cause } from "../../support/cause.ts";
import type { Clock, Timer } from "../../clock/clock.ts";
import { Latch } from "../../clock/latch.ts";
import { afterRunning } from "../../clock/running-time.ts";
import type { Dialler, DialTerms, SentinelAccess, Session } from "../connection.ts";
import { DialledConnection, type DialTimes } from "../session/dialled-connection.ts";
import { quorumOf } from "../../rules.ts";
import type { Confirmation } from "../authority.ts";
import { withRemedy } from "../remedies.ts";
import { otherTrouble, type Trouble, TroubleError } from "../trouble.ts";
import {
  causeAtSentinel,
  listAdvice,
  mapAdvice,
  resetAdvice,
  type SentinelReport,
  type SentinelState,
  troubleOfSet,
} from "./report.ts";
import { PrimaryChoice } from "./primary-choice.ts";
import { SentinelPeer } from "./sentinel-peer.ts";
import {
  type Address,
  confirms,
  countListed,
  isSamePrimary,
  type Primary,
  type SentinelView,
  type Tally,
  tally,
} from "./witnesses.ts";

const REPLACED = "a Sentinel has found another server at the address of the primary";
const ALL_UNREACHABLE = "All sentinels are unreachable";
const NO_ANSWER = otherTrouble("no answer");
const NO_PRIMARY = "no Sentinel has named a primary yet";

/** How often Sentinels that disagree are asked again. Not every change is announced, and not every user may subscribe. */
const REPOLL_MS = 100;

export class Sentinels {
  readonly kind = "sentinel";
  readonly #access: SentinelAccess;
  readonly #times: DialTimes;
  readonly #clock: Clock;
  readonly #onNewPrimary: () => void;
  /** By address. */
  readonly #peers = new Map<string, SentinelPeer>();
  #listed: readonly SentinelPeer[] = [];
  #discovers = true;
  #poll = 0;
  /** All open sessions lead to it. */
  #primary: Primary | undefined;
  /** Whether a session to `#primary` has ever opened. */
  #hasReached = false;
  /** The last trouble with which a dial failed before it had an address. */
  #unreached: Trouble | undefined;
  readonly #choice = new PrimaryChoice((witnesses) => this.#tally(witnesses));
  readonly #sessions = new Set<DialTerms>();
  readonly #waits = new Set<() => void>();
  readonly #closing = new AbortController();

  constructor(access: SentinelAccess, times: DialTimes, clock: Clock, onNewPrimary: () => void) {
    this.#access = access;
    // A dial of the primary waits one connect timeout for a reply, so a dropped connection must show well before that.
    const silentMs = Math.min(times.silenceMs, 2 * times.connectTimeoutMs) / 8;
    this.#times = { ...times, stall: { idleMs: 0, silentMs } };
    this.#clock = clock;
    this.#onNewPrimary = onNewPrimary;
  }

  /** Of the primary, as the Sentinels announce it. */
  get address(): string | undefined {
    return this.#primary && nameOf(this.#primary);
  }

  /** How long a primary must be silent before the slowest of the Sentinels agrees to a failover. */
  get downAfterMs(): number | undefined {
    return Math.max(0, ...this.#repliedSince(1).map(({ downAfterMs }) => downAfterMs ?? 0)) || undefined;
  }

  /** It grows with each failover, and no session outlives it. */
  get epoch(): number {
    return this.#primary?.epoch ?? 0;
  }

  /** Opens a session to the primary, after at least one Sentinel has named it anew. */
  async open(terms: DialTerms): Promise<Session> {
    const { signal } = terms;
    const { connectTimeoutMs } = this.#times;
    this.#readSettings();
    const poll = this.#pollAll();
    await this.#until(
      () => this.#viewsSince(poll).length > 0 || this.#isOver(poll),
      connectTimeoutMs,
      signal,
    );
    signal.throwIfAborted();
    if (this.#viewsSince(poll).length === 0) {
      const detail = `${ALL_UNREACHABLE}: ${this.#faultsSince(poll).join("; ")}`;
      this.#unreached = troubleOfSet(detail, this.#causesSince(poll), this.#peers.size - 1);
      throw new TroubleError(this.#unreached);
    }
    // The first to reply may have missed a failover. Every majority has a Sentinel that has not.
    const isAwaited = (peer: SentinelPeer) => !peer.isDown && !hasSettled(peer, poll);
    const hasHeardEnough = () => this.#hasQuorum(poll) || !this.#all.some(isAwaited);
    await this.#until(hasHeardEnough, connectTimeoutMs / 4, signal);
    signal.throwIfAborted();
    if (this.#primary === undefined) throw new Error(NO_PRIMARY);
    this.#sessions.add(terms);
    signal.addEventListener("abort", () => this.#sessions.delete(terms), { once: true });
    const session = await this.#access.open("primary", this.#access.translated(this.#primary), terms);
    this.#hasReached ||= !signal.aborted;
    return session;
  }

  /** The present primary is unreachable, or a replica. */
  noteFailure(): void {
    if (this.#primary !== undefined) this.#choice.noteFailure(this.#primary);
  }

  /** Call when the connection is down. Adds to the trouble that the user did not choose the address. */
  noteOutage(trouble: Trouble): Trouble {
    if (this.#primary === undefined || trouble === this.#unreached) return trouble;
    this.noteFailure();
    const isOnlyUs = !this.#hasReached && this.#repliedSince(1).some(({ reachesPrimary }) => reachesPrimary);
    const advice = isOnlyUs ? mapAdvice(trouble.cause, this.#access.mapOption) : "";
    return {
      cause: trouble.cause === "expects-tls" ? "sentinel-tls" : trouble.cause,
      detail: `${trouble.detail} (the Sentinels announce ${this.address} as the primary${advice})`,
    };
  }

  async confirm(runId: string): Promise<Confirmation> {
    const primary = this.#primary;
    if (primary === undefined) return { fault: NO_PRIMARY };
    const poll = this.#pollAll();
    const count = () => this.#tally(this.#viewsSince(poll).filter((view) => confirms(view, primary, runId)));
    const isHopeless = () => this.#isOver(poll) && !this.#hasQuorum(poll);
    const repolling = this.#repollWhileDivided(poll);
    const isDecided = () => this.#primary !== primary || count().isMajority || isHopeless();
    await this.#until(isDecided, 2 * this.#times.connectTimeoutMs);
    repolling.cancel();
    if (this.#primary !== primary) return { fault: this.#moveDetail() };
    // The announced address may be a name or a proxy, which can move without a failover.
    if (this.#all.some(({ formerRunId, isRemembered }) => isRemembered && formerRunId === runId)) {
      for (const { ended } of Array.from(this.#sessions)) ended(REPLACED);
      return { fault: REPLACED };
    }
    const found = count();
    if (found.isMajority) return {};
    const spare = found.setSize - quorumOf(found.setSize);
    const trouble = troubleOfSet(this.#whyNoMajority(found, poll), this.#causesSince(poll), spare);
    return { fault: withRemedy(trouble), cause: trouble.cause };
  }

  /** Asks all Sentinels anew, and waits until each has replied or failed, for two connect timeouts at most. Needs no primary. */
  async report(): Promise<SentinelReport> {
    const poll = this.#pollAll();
    await this.#until(() => this.#isOver(poll), 2 * this.#times.connectTimeoutMs);
    const [primary, views] = [this.#primary, this.#viewsSince(poll)];
    const runId = views.find((view) => view.runId && isSamePrimary(view.primary, primary))?.runId;
    const found = this.#tally(views.filter((view) => primary && confirms(view, primary, runId ?? "unknown")));
    return {
      primaryName: this.#access.primaryName,
      primary,
      confirming: found.count,
      setSize: found.setSize,
      downAfterMs: this.downAfterMs,
      fault: found.isMajority ? undefined : this.#whyNoMajority(found, poll),
      sentinels: this.#all.map((peer) => this.#stateOf(peer, poll)),
      gone: this.#goneSince(poll),
    };
  }

  async close(): Promise<void> {
    this.#closing.abort();
    await Promise.all(this.#all.map((peer) => peer.close()));
  }

  get #all(): SentinelPeer[] {
    return [...this.#peers.values()];
  }

  #readSettings(): void {
    const { listed, discovers } = this.#access.settings();
    this.#discovers = discovers;
    this.#listed = listed.map((address) => this.#peerAt(address));
  }

  /** Asks the Sentinels that are connected. */
  #beginPoll(): number {
    const poll = ++this.#poll;
    for (const peer of this.#peers.values()) void peer.ask();
    return poll;
  }

  /** Dials the others too. */
  #pollAll(): number {
    const poll = this.#beginPoll();
    for (const peer of this.#peers.values()) peer.open();
    return poll;
  }

  #repollWhileDivided(poll: number): Timer {
    const plan = (): Timer =>
      this.#clock.at(this.#clock.coarseNow() + REPOLL_MS, () => {
        timer = plan();
        if (this.#hasQuorum(poll)) this.#beginPoll();
      });
    let timer = plan();
    return { cancel: () => timer.cancel() };
  }

  #isOver(poll: number): boolean {
    return this.#all.every((peer) => hasSettled(peer, poll));
  }

  /** Whether those that have replied would be a majority if they agreed. */
  #hasQuorum(poll: number): boolean {
    return this.#tally(this.#viewsSince(poll)).isMajority;
  }

  async #until(isDone: () => boolean, withinMs: number, signal?: AbortSignal): Promise<void> {
    if (isDone()) return;
    const latch = new Latch(this.#clock, withinMs, [signal, this.#closing.signal], afterRunning);
    const check = (): void => {
      if (isDone()) latch.settle();
    };
    this.#waits.add(check);
    await latch.settled;
    this.#waits.delete(check);
  }

  /** Those that have replied to a question that was sent during this poll or a later one. */
  #repliedSince(poll: number): SentinelPeer[] {
    return this.#all.filter(({ viewPoll }) => viewPoll >= poll);
  }

  #viewsSince(poll: number): SentinelView[] {
    return this.#repliedSince(poll).flatMap(({ view }) => view ?? []);
  }

  #tally(witnesses: readonly SentinelView[]): Tally {
    const sizes = this.#all.map(({ view, isRemembered }) => (isRemembered ? (view?.setSize ?? 0) : 0));
    return tally(witnesses, { listed: this.#listedCount, largest: Math.max(0, ...sizes) });
  }

  get #listedCount(): number {
    return countListed(this.#listed.map(({ view }) => view));
  }

  #stateOf(peer: SentinelPeer, poll: number): SentinelState {
    const isListed = this.#listed.includes(peer);
    const view = peer.viewPoll >= poll ? peer.view : undefined;
    const trouble = view === undefined ? (peer.fault ?? NO_ANSWER) : peer.fault;
    const { id, primary, setSize } = view ?? {};
    const fault = trouble && trouble.detail + (isListed ? "" : this.#origin(peer, trouble.cause, poll));
    const cause = trouble && causeAtSentinel(trouble.cause);
    return { address: peer.name, isListed, id, primary, setSize, fault, cause };
  }

  #origin(peer: SentinelPeer, cause: Cause, poll: number): string {
    const isOnlyUs = peer.view === undefined && !this.#goneSince(poll).includes(peer.name);
    return ` (another Sentinel announced this address${isOnlyUs ? mapAdvice(cause, this.#access.mapOption) : ""})`;
  }

  #faultsSince(poll: number): string[] {
    return this.#all
      .map((peer) => this.#stateOf(peer, poll))
      .flatMap(({ address, fault }) => (fault === undefined ? [] : `Sentinel ${address}: ${fault}`));
  }

  #causesSince(poll: number): Cause[] {
    return this.#all.flatMap((peer) => this.#stateOf(peer, poll).cause ?? []);
  }

  /** As this client would dial them. */
  #goneSince(poll: number): string[] {
    const others = this.#repliedSince(poll).flatMap((peer) => peer.others);
    const reached = [...others.filter(({ isConnected }) => isConnected), ...this.#viewsSince(poll)];
    const gone = others.filter((other) => !reached.some(({ id }) => id === other.id));
    return [...new Set(gone.map((other) => nameOf(this.#access.translated(other))))];
  }

  #whyNoMajority({ count, setSize }: Tally, poll: number): string {
    const named = `${count} of ${setSize} Sentinels name ${this.address} as the primary, and ${quorumOf(setSize)} must`;
    const parts = [this.#primary === undefined ? NO_PRIMARY : named, ...this.#faultsSince(poll)];
    const [replied, gone] = [this.#tally(this.#viewsSince(poll)), this.#goneSince(poll)];
    if (!replied.isMajority && gone.length > 0) parts.push(resetAdvice(this.#access.primaryName, gone));
    const isListTooLong = replied.count > 0 && replied.count < quorumOf(this.#listedCount);
    const hasForgotten = this.#viewsSince(poll).every((view) => view.setSize < this.#listedCount);
    if (isListTooLong && hasForgotten) parts.push(listAdvice(this.#listedCount));
    return parts.join("; ");
  }

  #changed(): void {
    if (this.#closing.signal.aborted) return;
    const claims = this.#repliedSince(1).flatMap((peer) =>
      peer.view ? { view: peer.view, listedAs: this.#listed.includes(peer) ? peer.name : undefined } : [],
    );
    this.#follow(this.#choice.choose(claims, this.#primary));
    this.#updatePeers(this.#hasQuorum(1));
    for (const check of this.#waits) check();
  }

  #follow(primary: Primary | undefined): void {
    if (primary === undefined || isSamePrimary(primary, this.#primary)) return;
    this.#primary = primary;
    this.#hasReached = false;
    for (const { ended, moved = ended } of Array.from(this.#sessions)) moved(this.#moveDetail());
    // Primaries that fail in turn keep the backoff.
    if (!this.#choice.hasFailed(primary)) this.#onNewPrimary();
  }

  #moveDetail(): string {
    return `the Sentinels now name ${this.address} as the primary`;
  }

  /** Only a majority may make this client forget a Sentinel: the others could be cut off with an old primary. */
  #updatePeers(hasMajority: boolean): void {
    const wanted = new Set(this.#listed);
    const listedIds = new Set(this.#listed.map(({ view, isReady }) => (isReady ? view?.id : undefined)));
    const reporters = this.#discovers ? this.#repliedSince(1) : [];
    for (const other of reporters.flatMap(({ others }) => others)) {
      // Sentinels never forget a dead one, which would be dialled forever.
      const isNeeded = other.isConnected || !hasMajority;
      if (isNeeded && !listedIds.has(other.id)) wanted.add(this.#peerAt(this.#access.translated(other)));
    }
    if (!hasMajority) return;
    for (const [name, peer] of this.#peers) {
      if (wanted.has(peer) || (peer.isReady && !listedIds.has(peer.view?.id))) continue;
      this.#peers.delete(name);
      void peer.close();
    }
  }

  #peerAt(address: Address): SentinelPeer {
    const name = nameOf(address);
    const known = this.#peers.get(name);
    if (known !== undefined) return known;
    // Sentinels are many, and a dead one is dialled every second. Only a session that is being replaced may need other credentials.
    const open = (terms: DialTerms) => {
      const reusesCredentials = terms.reusesCredentials === true || !peer.isReady;
      return this.#access.open("sentinel", address, { ...terms, reusesCredentials });
    };
    const dialler: Dialler = { name, open };
    const peer: SentinelPeer = new SentinelPeer(
      name,
      (events) => new DialledConnection(dialler, this.#times, this.#clock, events),
      {
        primaryName: this.#access.primaryName,
        clock: this.#clock,
        poll: () => this.#poll,
        changed: () => this.#changed(),
        renamed: () => this.#choice.forgetFailures(),
        announced: () => void this.#beginPoll(),
      },
    );
    this.#peers.set(name, peer);
    peer.open();
    return peer;
  }
}

function hasSettled({ viewPoll, failedPoll }: SentinelPeer, poll: number): boolean {
  return viewPoll >= poll || failedPoll >= poll;
}

function nameOf({ host, port }: Address): string {
  return `${host}:${port}`;
}
