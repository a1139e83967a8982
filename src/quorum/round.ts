/**
 * One request to every voter, and the count of their answers. It is decided as soon as more answers could change nothing.
 * Kernel: one holder and rising fences depend on this file, which gives `count` each server's own vote, once.
 */
import type { Instant, Timer } from "../clock/clock.ts";
import { deadline } from "../clock/running-time.ts";
import {
  type Claim,
  count,
  fits,
  isKnown,
  mayHaveHadRival,
  validityMs,
  type Vote,
  type Win,
} from "../rules.ts";
import type { Standing } from "../single/standing.ts";
import type { Answer, Ballot, Voter } from "../single/voter.ts";
import type { Grant, Kind, Place, Refusal, Request } from "../table/calls.ts";
import type { Fleet } from "./fleet.ts";

/** The lock of a lease, for which a round is an extension or an adoption. */
export interface Claimant {
  claim(): Claim;
  /** Called after each answer, also once the round is decided. */
  onAnswer(round: Round): void;
}

/** Once a quorum has answered without a winner, a server that has been quiet for this many round trips may hang. */
const PATIENT_TRIPS = 4;
const PATIENT_MS_MIN = 2;

/**
 * What lasts for a round trip is no literal, here and elsewhere on a lock's way. With many in flight, V8 would make those in its old space,
 * where they keep all that they refer to until a full garbage collection. So a round copies its request.
 */
export class Round implements Ballot {
  readonly kind: Kind;
  readonly keys: readonly string[];
  readonly shape: string;
  readonly holder: string;
  readonly ttlMs: number;
  readonly fence: number;
  readonly keeper: string;
  readonly from: string;
  readonly place: Place | undefined;
  /** Read before anything is sent. */
  readonly t0: Instant;
  /** Until when it makes a lease valid, if it wins (C1). */
  readonly validUntil: Instant;
  /** By server. */
  readonly answers: (Answer | undefined)[];
  readonly tookMs: (number | undefined)[];
  /** One bit for each server that it was sent to. */
  readonly sentTo: number = 0;
  /** And for each whose connection has ended before its answer. */
  diedOn = 0;
  /** The first count that has won a new lock, and the last one of any other round. */
  win: Win | undefined;
  /** The lease can never again have a quorum. */
  isGone = false;
  isDecided = false;
  /** Its lock has taken the win, which it does only for its last round. */
  hasCounted = false;
  /** For a round that is decided. */
  onLateAnswer: ((server: number, answer: Answer) => void) | undefined;
  readonly decided: Promise<void>;
  readonly #fleet: Fleet;
  readonly #claimant: Claimant | undefined;
  #grants = 0;
  /** How many of the servers that it was sent to have not even timed out. */
  #missing = 0;
  #resolve: (() => void) | undefined;
  #complete: PromiseWithResolvers<void> | undefined;
  #timer: Timer | undefined;

  constructor(fleet: Fleet, request: Request, claimant?: Claimant) {
    const { voters, clock, terms } = fleet;
    const isNew = request.kind === "lock";
    this.kind = request.kind;
    this.keys = request.keys;
    this.shape = request.shape;
    this.holder = request.holder;
    this.ttlMs = request.ttlMs;
    this.fence = request.fence;
    this.keeper = request.keeper;
    this.from = request.from;
    this.place = request.place;
    this.t0 = clock.now();
    this.answers = fleet.unanswered.slice();
    this.#fleet = fleet;
    this.#claimant = claimant;
    // Votes that can make no quorum would only be in the way of others.
    const canWin = isNew ? fleet.canLock : fleet.canRenew;
    for (let server = 0; server < voters.length; server++) {
      const voter = voters[server] as Voter;
      const standing = fleet.standings[server] as Standing;
      if (!canWin || standing.takes === "none" || (isNew && standing.takes === "leases"))
        this.answers[server] = { reason: "withheld", detail: standing.detail, standing };
      else if (isNew) this.answers[server] = voter.backlog;
      if (this.answers[server] !== undefined) continue;
      this.sentTo |= 1 << server;
      this.#missing++;
    }
    if (this.sentTo !== 0) fleet.outbox.take(this, this.sentTo);
    this.validUntil = this.t0 + validityMs(this.ttlMs, terms);
    this.tookMs = fleet.unanswered.slice();
    this.decided = new Promise((resolve) => (this.#resolve = resolve));
    if (this.sentTo === 0) this.#decideLater();
  }

  /** Whether a server that has timed out, or was not waited for, may still answer. */
  get isPending(): boolean {
    return this.#missing > 0 || (this.#isOpposed && this.answers.some(hasTimedOut));
  }

  /** Whether any answer is no grant. */
  get #isOpposed(): boolean {
    return this.#grants + this.#missing < this.answers.length;
  }

  get votes(): readonly Grant[] {
    return this.#grants === this.answers.length ? (this.answers as Grant[]) : this.answers.filter(isGrant);
  }

  /** The votes whose stamps its lease keeps, late ones included. Few locks need them, so a new lock's are counted only here. */
  get counted(): readonly Vote[] {
    const win = this.#claimant === undefined ? this.win && count(this.votes, this.#fleet.terms) : this.win;
    return win?.votes ?? [];
  }

  /** A quorum has granted it, but at times too far apart, as after a late request (C2). */
  get isMisfit(): boolean {
    const { quorum, terms } = this.#fleet;
    const times = this.votes.map(({ nowUs }) => nowUs);
    return times.length >= quorum && !fits(Math.max(...times), 0, Math.min(...times), terms);
  }

  /** The refusals that name another client. */
  get rivals(): Refusal[] {
    return this.answers.filter(isByRival);
  }

  /** How many servers can't have the lock any more. */
  get refusals(): number {
    return this.answers.filter(endsLease).length;
  }

  /** Resolves once every server has answered or is silent. */
  complete(): Promise<void> {
    return this.#missing > 0 ? (this.#complete ??= Promise.withResolvers()).promise : Promise.resolve();
  }

  hear(server: number, answer: Answer, at: Instant): void {
    if (this.answers[server] === undefined) this.#missing--;
    this.answers[server] = answer;
    this.tookMs[server] = answer.reason === "timeout" ? undefined : at - this.t0;
    if (answer.reason === "unreachable") this.diedOn |= 1 << server;
    this.#count(answer);
    this.#claimant?.onAnswer(this);
    this.onLateAnswer?.(server, answer);
    if (this.#missing === 0) this.#complete?.resolve();
    if (!this.isDecided) this.#decideIfClear(at);
  }

  #count(answer: Answer): void {
    const { quorum, terms } = this.#fleet;
    const claim = this.#claimant?.claim();
    const isEnough = answer.reason === undefined && ++this.#grants >= quorum;
    if (isEnough && (claim !== undefined || this.win === undefined))
      this.win = count(this.votes, terms, claim) ?? this.win;
    if (claim !== undefined && this.win === undefined) this.isGone = this.#isGone(claim);
  }

  #decideIfClear(at: Instant): void {
    if (this.win !== undefined || this.isGone || this.#missing === 0) this.#decide();
    else if (this.kind === "keep" && this.#grants >= this.#fleet.quorum) this.#decide();
    else if (this.kind === "lock" && (this.#grants >= this.#fleet.quorum || this.#isOpposed))
      this.#giveUpIfLost(at);
  }

  /** A valid lease is gone if a quorum may have had another holder. Any other needs a quorum that has kept its entries (C5, C6). */
  #isGone(claim: Claim): boolean {
    const { quorum, terms } = this.#fleet;
    const lacks = (answer: Answer | undefined): boolean => {
      if (answer === undefined || answer.reason !== undefined) return endsLease(answer);
      return claim.isValid ? mayHaveHadRival(answer, claim, terms) : !isKnown(answer, claim);
    };
    return this.answers.filter(lacks).length >= (claim.isValid ? quorum : terms.servers - quorum + 1);
  }

  /** An attempt that can't win still listens while the missing answers could show a holder. */
  #giveUpIfLost(at: Instant): void {
    const { clock, quorum, voters } = this.#fleet;
    const { rivals, votes } = this;
    const missing = voters.filter((_, server) => this.answers[server] === undefined);
    const most = Math.max(
      0,
      ...rivals.map(({ holder }) => rivals.filter((each) => each.holder === holder).length),
    );
    if (most >= quorum || Math.max(most, votes.length) + missing.length < quorum) return this.#decide();
    if (rivals.length + votes.length < quorum) return;
    const tripMs = Math.max(at - this.t0, ...missing.map(({ roundTripMs }) => roundTripMs));
    const quietMs = Math.min(...missing.map(({ quietForMs }) => quietForMs));
    const leftMs = Math.max(PATIENT_MS_MIN, PATIENT_TRIPS * tripMs) - quietMs;
    if (leftMs <= 0) this.#decide();
    else this.#timer ??= deadline(clock, at + leftMs, () => this.#decide());
  }

  /** A loop of calls that need no reply must let the process read its sockets, or it would never reconnect. */
  #decideLater(): void {
    this.#fleet.clock.whenRead(() => this.#decide());
  }

  #decide(): void {
    this.isDecided = true;
    this.#timer?.cancel();
    this.#resolve?.();
  }
}

const isGrant = (answer: Answer | undefined): answer is Grant =>
  answer !== undefined && answer.reason === undefined;
const hasTimedOut = (answer: Answer | undefined): boolean => answer?.reason === "timeout";

const ENDS_LEASE: ReadonlySet<Answer["reason"]> = new Set(["held", "foreign", "missing", "kept", "revoked"]);

export function endsLease(answer: Answer | undefined): boolean {
  return ENDS_LEASE.has(answer?.reason);
}

export function isByRival(answer: Answer | undefined): answer is Refusal {
  return answer?.reason === "held" || answer?.reason === "foreign" || answer?.reason === "reserved";
}
