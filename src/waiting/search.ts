/** A call after its first refusal: what its attempts have shown, when it asks again, and when it gives up. */
import type { Instant } from "../clock/clock.ts";
import { hasAborted } from "../clock/latch.ts";
import { pausedMs } from "../clock/running-time.ts";
import { OptionRangeError } from "../errors.ts";
import { isSingleTry } from "../locker/call.ts";
import type { Fleet } from "../quorum/fleet.ts";
import { reportsOf, reportsOfStates } from "../quorum/reports.ts";
import type { Round } from "../quorum/round.ts";
import type { FleetContext } from "../quorum/shared.ts";
import { syncResult } from "../support/callbacks.ts";
import type { Place } from "../table/calls.ts";
import { READERS } from "../table/names.ts";
import type { Denial, Why } from "./denial.ts";
import type { LineEntry, Lines } from "./lines.ts";
import type { Notices } from "./notices.ts";
import { contactMsOf, deadlineOf, patienceEnd, patienceMsOf, retryMs } from "./patience.ts";

/** A value that stays on a minority for this long and four round trips is a holder's, whose other servers are down. A rival gives its votes back. */
const HOLDER_MS = 250;
/** The mean time between two attempts of a call that will be told, in case a notice is lost. It grows by 1 ms for each waiting call. */
const RECHECK_MS = 500;
const RECHECK_MS_MAX = 15_000;
/** The same for a call that won't. */
const POLL_MS = { least: 25, trips: 8 } as const;
/** After so many failures in a row, a call pauses at least this long. */
const PACE = { failures: 16, ms: 20 } as const;
/** A waiter that has lost a race has the key reserved once it has waited this long (W2). */
const CLAIM_AFTER_MS = 50;
const CLAIM_MS_MAX = 1_000;
/** A single try gives up after so many grants in a row that didn't count. */
const MISFITS_MAX = 3;
/** The random pause after a split vote doubles up to this many round trips. */
const SPLIT_TRIPS_MAX = 64;

/** Answers that say nothing of a server as it is now. */
const OUTDATED: ReadonlySet<string | undefined> = new Set([
  "not-admitted",
  "withheld",
  "unreachable",
  "late",
]);

/** What a search needs of its `Acquisition`. */
interface Searcher extends LineEntry {
  readonly home: FleetContext & { readonly lines: Lines; readonly notices: Notices | undefined };
  readonly fleet: Fleet;
  sleep(ms: number, isWakeable: boolean, change?: AbortSignal): Promise<void>;
}

export class Search {
  attempts = 0;
  /** The last one, or the last that showed a holder if the others decide nothing. */
  denial: Denial | undefined;
  /** The key in whose line on the servers it may stand. */
  joined: string | undefined;
  readonly #acquisition: Searcher;
  /** How many attempts in a row have failed for the same reason. */
  #failures = 0;
  #why: Why | undefined;
  #tripMs = 0;
  /** The values of the last attempt, and when each was first seen. */
  #seen = new Map<string | undefined, Instant>();
  /** What is left of the retry strategy's delay. */
  #restMs = 0;
  #wasShutOut = false;
  #isLikelyHeld = false;
  #claims = false;
  #listens = false;
  /** Since when too few servers vote, without the pauses of this process. */
  #outSince: Instant = Infinity;
  #patientSince: Instant;

  constructor(acquisition: Searcher) {
    this.#acquisition = acquisition;
    this.#patientSince = acquisition.call.began;
  }

  /** What the call answers if it ends now. */
  get isHeld(): boolean {
    return this.denial?.why === "held" || (this.#why === "split" && this.#isLikelyHeld);
  }

  /** For an attempt that begins now. */
  claimMs(): number {
    const { call, home, isNotified } = this.#acquisition;
    this.#claims ||=
      isNotified && this.joined !== undefined && home.clock.coarseNow() - call.began > CLAIM_AFTER_MS;
    return this.#claims ? Math.min(CLAIM_MS_MAX, Math.ceil(2.5 * this.#tripMs + 25)) : 0;
  }

  /** Takes an attempt that has lost. Resolves to whether another follows, once it is due. */
  async goesOnAfter(round: Round, place: Place | undefined): Promise<boolean> {
    const { call, home } = this.#acquisition;
    const { why, heldNodeKeys } = this.#note(round);
    if (why === "unreachable") return this.#awaitServers(round);
    this.#outSince = Infinity;
    // A longer time is a pause of this process.
    this.#tripMs = Math.min(Math.max(...round.tookMs.map((ms) => ms ?? 0)), home.settings.nodeTimeoutMs);
    if (isSingleTry(call)) return why !== "held" && this.#awaitVerdict(round);
    this.#follow(heldNodeKeys, place);
    // A notice also ends the pause after a split vote: the key may be reserved for this call by then.
    if (why !== "held") return this.#awaitKey(this.#splitDelayMs(round), why === "split");
    return call.retry !== undefined && this.#isUnannounced(round)
      ? this.#awaitStrategy()
      : this.#awaitKey(this.#holderDelayMs(round, place), true);
  }

  /** Call when the call has ended. `round`: the one that has won. */
  end(round: Round | undefined): void {
    const { home, line } = this.#acquisition;
    const mayStay = round === undefined || round.rivals.length > 0;
    // The locker's next call takes the place over.
    if (this.joined !== undefined && mayStay && (line?.length ?? 0) <= 1) home.notices?.leave(this.joined);
    if (this.#listens) home.notices?.end();
  }

  /** No flood of notices and no retry strategy makes the calls for a key ask without a pause. */
  get #paceMs(): number {
    return (this.#acquisition.line?.failures ?? this.#failures) > PACE.failures ? PACE.ms : 0;
  }

  #note(round: Round): Denial {
    const { call, fleet, line } = this.#acquisition;
    const why = this.#whyOf(round);
    const heldNodeKeys = [...new Set(round.rivals.map(({ key = 0 }) => round.keys[key] ?? ""))];
    // The grants don't say why they were given back, as beside a rival list.
    const states = round.win && !fleet.canLock ? reportsOfStates(fleet.state()) : undefined;
    const denial = {
      why,
      round,
      heldNodeKeys,
      isLasting: fleet.needsOperator,
      reports: () => states ?? reportsOf(fleet, round),
    };
    this.attempts++;
    this.#failures = why === this.#why ? this.#failures + 1 : 1;
    this.#why = why;
    if (why !== "split" || this.denial?.why !== "held" || isSingleTry(call)) this.denial = denial;
    if (line !== undefined) [line.denial, line.failures] = [this.denial, line.failures + 1];
    return denial;
  }

  #whyOf(round: Round): Why {
    const {
      fleet,
      home: { clock },
    } = this.#acquisition;
    const { rivals, votes } = round;
    if (round.win !== undefined) return fleet.canLock ? "slow" : "unreachable";
    if (rivals.length + votes.length < fleet.quorum) return "unreachable";
    if (rivals.length === 0) return "misfit";
    const values = rivals.filter(({ reason }) => reason !== "reserved").map(({ holder }) => holder);
    if (values.some((value) => values.filter((each) => each === value).length >= fleet.quorum)) return "held";
    const [before, now] = [this.#seen, clock.coarseNow()];
    this.#seen = new Map(values.map((value) => [value, before.get(value) ?? now]));
    const isShutOut = votes.length === 0 && values.length >= fleet.quorum;
    // The key then changes hands faster than the call's requests arrive.
    const isBusy = isShutOut && this.#wasShutOut;
    this.#wasShutOut = isShutOut;
    this.#isLikelyHeld =
      isShutOut || values.some((value) => before.has(value)) || rivals.some(({ isLease }) => isLease);
    const stays = this.#seen.values().some((since) => round.t0 - since > HOLDER_MS + 4 * this.#tripMs);
    return isBusy || stays ? "held" : "split";
  }

  /** Moves the call to the line of the key that it waits for, and subscribes. */
  #follow(heldNodeKeys: readonly string[], place: Place | undefined): void {
    const acquisition = this.#acquisition;
    const { lines, notices } = acquisition.home;
    const { key: own, length } = acquisition.line ?? { key: "", length: 0 };
    const key = heldNodeKeys.includes(own) ? own : (heldNodeKeys[0] ?? own);
    if (key !== own && this.joined === own && length === 1) this.#leave(own);
    lines.join(acquisition, key);
    if (place !== undefined) this.joined = key;
    if (this.#listens || notices === undefined) return;
    this.#listens = true;
    notices.begin();
  }

  /** A call that keeps finding another key taken keeps its reservation, or it would win only by luck. */
  #leave(key: string): void {
    const { home, moves } = this.#acquisition;
    if (!this.#claims || moves === 0) home.notices?.leave(key);
  }

  /** No notice will say that the key is free. */
  #isUnannounced({ rivals }: Round): boolean {
    return this.#acquisition.home.notices === undefined || rivals.some(({ reason }) => reason === "foreign");
  }

  /** The first call asks for its whole line. So while others wait behind it, it also rechecks during a long delay. */
  async #awaitStrategy(): Promise<boolean> {
    const acquisition = this.#acquisition;
    const delayMs = this.#restMs > 0 ? this.#restMs : this.#strategyMs("held");
    if (delayMs === undefined) return false;
    this.#restMs = delayMs;
    do {
      const stepMs = Math.min(this.#restMs, RECHECK_MS);
      this.#restMs -= stepMs;
      if (!(await this.#awaitKey(stepMs, true))) return false;
    } while (this.#restMs > 0 && acquisition.line?.length === 1 && !acquisition.isNotified);
    return true;
  }

  async #awaitKey(delayMs: number, hearsNotices: boolean): Promise<boolean> {
    const { call, home } = this.#acquisition;
    const deadline = () => deadlineOf(call, this.#acquisition.fleet, home);
    const paceMs = this.#paceMs;
    if (paceMs > 0 && !(await this.#pause(paceMs, deadline, false))) return false;
    return this.#pause(delayMs - paceMs, deadline, hearsNotices);
  }

  #holderDelayMs(round: Round, place: Place | undefined): number {
    const { rivals, votes } = round;
    const { call, fleet, home } = this.#acquisition;
    const { entropy, notices } = home;
    const ends = rivals.map(({ remainingMs = 0 }) => remainingMs).sort((a, b) => a - b);
    const freeInMs = (ends[Math.max(0, fleet.quorum - votes.length - 1)] ?? ends.at(-1) ?? 0) + 1;
    if (notices?.isListening !== true || this.#isUnannounced(round))
      return Math.min(freeInMs, this.#pollMs());
    // New readers could otherwise keep slipping in.
    const needsClaim =
      !this.#claims && rivals.some(({ holder }) => holder === READERS) && call.sharedKeys === undefined;
    this.#claims ||= needsClaim;
    if (place === undefined || needsClaim) return 0;
    return Math.min(freeInMs, recheckMs(notices.users) * (0.5 + entropy.random()));
  }

  #pollMs(): number {
    const {
      fleet,
      home: { entropy },
    } = this.#acquisition;
    return Math.max(POLL_MS.least, POLL_MS.trips * fleet.roundTripMs) * (1 + entropy.random());
  }

  /** Undefined if the retry strategy gives up. */
  #strategyMs(why: "held" | "unreachable"): number | undefined {
    const { call, home } = this.#acquisition;
    const delayMs = call.retry?.({ failures: this.#failures, why, chance: home.entropy.random() });
    syncResult(delayMs); // An async strategy is refused below; its rejection must not end the process.
    if (delayMs === undefined || delayMs >= 0) return delayMs;
    throw new OptionRangeError("retry", "give delays of at least 0 ms", delayMs);
  }

  /** Rivals that pause at random don't split the votes again. A reservation ends when its waiter's request arrives. */
  #splitDelayMs(round: Round): number {
    const { call, home } = this.#acquisition;
    const chance = home.entropy.random();
    if (this.#why !== "split") return retryMs(this.#failures - 1) * chance;
    const reservedMs = Math.max(
      ...round.rivals.map(({ reason, remainingMs = 0 }) => (reason === "reserved" ? remainingMs : 0)),
    );
    if (reservedMs > 0 && !isSingleTry(call) && this.joined !== undefined) return reservedMs;
    return Math.max(this.#tripMs, 0.5) * Math.min(2 ** this.#failures, SPLIT_TRIPS_MAX) * chance;
  }

  /** A single try goes on until it knows whether the key is held. */
  async #awaitVerdict(round: Round): Promise<boolean> {
    const { call, fleet } = this.#acquisition;
    if (this.#why !== "split" && this.#failures >= MISFITS_MAX) return false;
    this.#patientSince = Math.max(this.#patientSince, fleet.pause.endsAt);
    return this.#pause(this.#splitDelayMs(round), () => this.#patientSince + patienceMsOf(call), false);
  }

  async #awaitServers({ answers, diedOn }: Round): Promise<boolean> {
    const { call, fleet, home } = this.#acquisition;
    const { clock, settings } = home;
    this.#outSince = Math.min(this.#outSince, clock.coarseNow());
    if (fleet.needsOperator) return false;
    // A new connection or a check that is under way gets its time, whatever the call's bounds.
    const contactMs = this.#outSince + contactMsOf(settings) - clock.coarseNow();
    if (fleet.outlook === "recovering" && contactMs > 0) {
      this.#failures = 0;
      await this.#sleep(contactMs, false, fleet.change);
      return !hasAborted([call.signal, home.closing]);
    }
    // The servers vote again by now, or the connection's end has yet to show.
    const isOutdated = answers.some((answer) => OUTDATED.has(answer?.reason));
    if (!isOutdated || fleet.outlook !== "votes" || this.#failures > MISFITS_MAX) return this.#bearOutage();
    if (diedOn !== 0) await this.#sleep(retryMs(0), false, fleet.change);
    return !hasAborted([call.signal, home.closing]);
  }

  /** Without a retry strategy, the call sleeps until the servers change. */
  async #bearOutage(): Promise<boolean> {
    const { call, fleet, home } = this.#acquisition;
    const { clock, entropy, settings } = home;
    const leftMsNow = () =>
      patienceEnd(call, this.#acquisition.fleet, settings, this.#outSince) - clock.coarseNow();
    const [leftMs, couldLock, hasStrategy] = [
      leftMsNow(),
      fleet.canLock,
      call.retry !== undefined && !isSingleTry(call),
    ];
    const usualMs = couldLock ? retryMs(this.#failures - 1) * entropy.random() : Infinity;
    const delayMs = hasStrategy ? this.#strategyMs("unreachable") : usualMs;
    if (leftMs <= 0 || delayMs === undefined) return false;
    await this.#sleep(
      Math.min(leftMs, Math.max(delayMs, this.#paceMs)),
      false,
      hasStrategy ? undefined : fleet.change,
    );
    // An attempt that is sent would take another timeout.
    return (
      !hasAborted([call.signal, home.closing]) &&
      (delayMs < leftMs || !couldLock || !fleet.canLock || leftMsNow() > 0)
    );
  }

  /** False if the deadline or an abort comes first. */
  async #pause(delayMs: number, deadline: () => Instant, hearsNotices: boolean): Promise<boolean> {
    const { call, home } = this.#acquisition;
    const leftMs = deadline() - home.clock.coarseNow();
    if (leftMs > 0 && delayMs > 0) await this.#sleep(Math.min(delayMs, leftMs), hearsNotices);
    // A timer that is late leaves the call the attempt that was due.
    return (
      !hasAborted([call.signal, home.closing]) &&
      leftMs > 0 &&
      (delayMs < leftMs || deadline() > home.clock.coarseNow())
    );
  }

  /** The pauses of this process don't use up its patience. */
  async #sleep(ms: number, hearsNotices: boolean, change?: AbortSignal): Promise<void> {
    const { clock } = this.#acquisition.home;
    const dueAt = clock.coarseNow() + ms;
    await this.#acquisition.sleep(ms, hearsNotices, change);
    const lateMs = pausedMs(dueAt, clock.coarseNow());
    this.#outSince += lateMs;
    this.#patientSince += lateMs;
  }
}

export function recheckMs(waitingCalls: number): number {
  return Math.min(RECHECK_MS + waitingCalls, RECHECK_MS_MAX);
}
