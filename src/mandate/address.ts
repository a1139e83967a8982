/**
 * The mandate behind an address: a new connection, the probe, leads to the same process (M5).
 * Kernel: one holder depends on this file.
 */
import type { Clock, Instant } from "../clock/clock.ts";
import { within } from "../clock/latch.ts";
import type { Settings } from "../options/settings.ts";
import { isRemote, isWatchedBySentinels, resolvesElsewhere, routeOf } from "../redis/address/route.ts";
import type { Confirmation, Denial } from "../redis/authority.ts";
import type { Route } from "../redis/connection.ts";
import type { Link } from "../redis/link.ts";
import { briefHandOverMs, briefMandateMs, handOverMs, mandateMs, type Terms } from "../rules.ts";
import { type Info, lackingIds, processOf, runIdOf, wasPromoted } from "../single/reading.ts";
import { replicasIn } from "../single/replicas.ts";
import { digestOf, type Head } from "../table/calls.ts";
import type { Source, Succession } from "./mandate.ts";
import { RefusedProbes } from "./refused-probes.ts";

/** What the readings under this address have shown. */
type Past =
  | "standalone" // No sign of a replica.
  | "doubtful" // It has or may have had a backlog, perhaps for a replica that has left to become the primary.
  | "replicated" // It has had a replica.
  | "successor"; // It was promoted, follows a server with replicas, or has taken the address from one that still ran.

/** On an older session, a backlog may have come and gone before the first reading. Redis frees one after an hour by default. */
const UNSEEN_MS = 60_000;
/** For how long after its quarantine a restarted server may be replaced by a replica that it no longer shows. */
const SETTLING_MS = 60_000;

/** Of a mandate. The next probe begins after half of it, and must have its result before the end. */
const PATIENCE = 0.3;

const WATCHED =
  "Sentinels watch it, and after their failover this address would still lead to the old primary: give the Sentinels, as in redis+sentinel://host:26379/name; or set addressMoveMs, if this address follows each failover";

export class ByAddress implements Source {
  readonly #link: Link;
  readonly #settings: Settings;
  readonly #terms: Terms;
  readonly #clock: Clock;
  readonly #headOf: () => Head | undefined;
  #past: Past = "standalone";
  #last: { readonly info: Info; readonly nowUs: number } | undefined;
  /** A time of the server after which the address has led to it. */
  #reachedUs = 0;
  /** The same by this client's clock. */
  #ledHereAt: Instant = -Infinity;
  /** A time of the server after which the address still led to the process before. */
  #leftUs = -Infinity;
  #route: { readonly session: number; readonly is: Route } | undefined;
  #refused: RefusedProbes | undefined;
  readonly #excuse: Confirmation = { holds: () => !this.#mayHaveReplicas };
  /** The last probe has failed slowly, and counted all the same. */
  #isExcusing = false;
  /** Of this process. Sentinels that no longer reach it are about to replace it. */
  #isWatched = false;

  constructor(
    link: Link,
    peers: { settings: Settings; terms: Terms; clock: Clock },
    headOf: () => Head | undefined,
  ) {
    this.#link = link;
    this.#settings = peers.settings;
    this.#terms = peers.terms;
    this.#clock = peers.clock;
    this.#headOf = headOf;
  }

  get lastsMs(): number | undefined {
    const { isAddressMovable, isGuarded, readOnly } = this.#settings;
    const isFixed = this.#knownRoute === "fixed";
    if (!isGuarded || readOnly || (isFixed && !this.#mayHaveReplicas)) return undefined;
    return isFixed || isAddressMovable ? mandateMs(this.#terms) : briefMandateMs(this.#terms);
  }

  get succession(): Succession | undefined {
    const terms = this.#terms;
    if (!this.#isSuccessor && this.#knownRoute === "fixed") return undefined;
    const extraMs = this.#isSuccessor
      ? handOverMs(this.#settings.addressMoveMs, terms)
      : briefHandOverMs(terms);
    return {
      key: this.#link.name,
      epoch: 0,
      needsOwnDate: this.#mayBeNewName,
      elsewhereUs: this.#leftUs - 1_000 * extraMs,
      hasPredecessor: this.#isSuccessor,
      handOverMs: extraMs,
      contestMs: this.#isSuccessor ? extraMs : briefMandateMs(terms) / (1 - terms.driftFactor),
    };
  }

  get #mayBeNewName(): boolean {
    return isRemote(this.#link) && this.#knownRoute !== "fixed" && this.#settings.needsOwnDates;
  }

  get reachedAt(): Instant {
    return this.#clock.now() - (this.#link.probe?.reachedAgoMs() ?? Infinity);
  }

  async noteReading(info: Info, nowUs: number, head: Head | undefined): Promise<string | undefined> {
    const isSameProcess = this.#last !== undefined && runIdOf(info) === runIdOf(this.#last.info);
    this.#past = this.#pastAfter(info, isSameProcess);
    this.#last = { info, nowUs };
    if (!isSameProcess) this.#begin(nowUs);
    const [replicas, syncs] = [
      replicasIn(info),
      Number(info.get("sync_full")) + Number(info.get("sync_partial_ok")),
    ];
    this.#refused?.noteReading({ replicas, departedReplicas: syncs - Number(info.get("connected_slaves")) });
    // The route decides whether the name needs a date. Otherwise it can wait until after the first lock.
    const isSettled =
      head?.process === processOf(info) &&
      (this.#mayBeNewName ? digestOf(this.#link.name) in head.names : head.isUsed || head.dateUs === 0);
    if (!isSettled && this.#settings.isGuarded) await this.#findRoute(info);
    this.#isWatched ||= await this.#showsSentinels(info);
    return this.#isWatched ? WATCHED : undefined;
  }

  async #showsSentinels(info: Info): Promise<boolean> {
    const { isAddressMovable, needsIds } = this.#settings;
    // Each Sentinel subscribes to a channel.
    if (!needsIds || isAddressMovable || !(Number(info.get("pubsub_channels")) > 0)) return false;
    if (!this.#mayHaveReplicas || (await this.#findRoute(info)) === "forwarded") return false;
    return isWatchedBySentinels(this.#link);
  }

  /** After a slow failure was excused, so is a slow probe, or every vote would wait for its timeout. Its result still counts. */
  async confirm(runId: string): Promise<Confirmation> {
    const probed = this.#probe(runId);
    if (!this.#isExcusing) return probed;
    return (await within(this.#clock, this.#patienceMs, probed)) ?? this.#excuse;
  }

  get #patienceMs(): number {
    return PATIENCE * briefMandateMs(this.#terms);
  }

  async #probe(runId: string): Promise<Confirmation> {
    const [last, askedAt] = [this.#last, this.#clock.now()];
    if (last !== undefined && this.#knownRoute === undefined) void this.#findRoute(last.info);
    const probe = (knocks: boolean) => this.#link.confirm(runId, knocks);
    const isDeclared = this.#headOf()?.dateUs === 0;
    const found = await (this.#refused?.confirm(probe, isDeclared, !this.#mayHaveReplicas) ?? probe(false));
    if (found.fault === undefined && last !== undefined) this.#noteReached(last, askedAt);
    const reply = found.fault === undefined ? found : this.#afterFailure(found);
    this.#isExcusing = reply === this.#excuse && this.#clock.now() > askedAt + this.#patienceMs;
    return reply;
  }

  /** A failed probe confirms a server without replicas, unless it shows another server. */
  #afterFailure(reply: Denial): Confirmation {
    if (reply.hasMoved === true || this.#mayHaveReplicas) return reply;
    if (resolvesElsewhere(this.#link))
      return { fault: `its name has another address now, and ${reply.fault}` };
    return this.#excuse;
  }

  get #knownRoute(): Route | undefined {
    return (
      this.#link.dialler.route ?? (this.#route?.session === this.#link.session ? this.#route.is : undefined)
    );
  }

  async #findRoute(info: Info): Promise<Route> {
    const { session } = this.#link;
    const is = this.#knownRoute ?? (await routeOf(this.#link, Number(info.get("tcp_port"))));
    this.#route = { session, is };
    return is;
  }

  /** A service that hides its IDs would hide a promotion too. */
  get #isSuccessor(): boolean {
    const info = this.#last?.info;
    const hidesPromotion = info !== undefined && lackingIds(info).length > 0 && !info.has("master_replid2");
    return this.#past === "successor" || this.#settings.isAddressMovable || hidesPromotion;
  }

  get isUnsettled(): boolean {
    return this.lastsMs !== undefined && this.#isYoung;
  }

  get #isYoung(): boolean {
    const dateUs = this.#headOf()?.dateUs ?? Infinity;
    return dateUs > 0 && this.#reachedUs < dateUs + 1_000 * (this.#terms.horizonMs + SETTLING_MS);
  }

  get #mayHaveReplicas(): boolean {
    return this.#past !== "standalone" || this.#isYoung || this.#isSuccessor;
  }

  #begin(nowUs: number): void {
    const agoMs = this.#clock.now() - this.reachedAt;
    this.#leftUs = nowUs - (1_000 * (this.#clock.now() - this.#ledHereAt)) / (1 - this.#terms.driftFactor);
    [this.#reachedUs, this.#ledHereAt] = [nowUs - 1_000 * agoMs, this.reachedAt];
    this.#isExcusing = this.#isWatched = false;
    this.#refused = new RefusedProbes(this.#link, this.#settings, this.#clock, agoMs);
    if (this.#past === "standalone" && agoMs > UNSEEN_MS) this.#past = "doubtful";
  }

  /** `before`: the last reading before the probe. */
  #noteReached(before: { readonly info: Info; readonly nowUs: number }, askedAt: Instant): void {
    [this.#reachedUs, this.#ledHereAt] = [before.nowUs, askedAt];
    if (this.#past === "doubtful" && !hasBacklog(before.info) && !hasBacklog(this.#last?.info))
      this.#past = "standalone";
  }

  /** Whether the next process is one. A promoted replica that has restarted shows no trace of its promotion. */
  get #leavesSuccessor(): boolean {
    const left = this.#link.probe?.leftRunId;
    return (
      this.#past === "replicated" ||
      (left !== undefined && this.#last !== undefined && left === runIdOf(this.#last.info))
    );
  }

  #pastAfter(info: Info, isSameProcess: boolean): Past {
    const past = this.#past;
    if (past === "successor" || wasPromoted(info) || (!isSameProcess && this.#leavesSuccessor))
      return "successor";
    if (past === "replicated" || replicasIn(info) > 0) return "replicated";
    return hasBacklog(info) || (isSameProcess && this.#mayHaveHadBacklog(info)) ? "doubtful" : "standalone";
  }

  /** With a new replication ID, one may have come and gone while this client was quiet. */
  #mayHaveHadBacklog(info: Info): boolean {
    return this.#past === "doubtful" || info.get("master_replid") !== this.#last?.info.get("master_replid");
  }
}

function hasBacklog(info: Info | undefined): boolean {
  return info?.get("repl_backlog_active") === "1";
}
