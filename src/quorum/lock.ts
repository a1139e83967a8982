/**
 * A lock on a majority of the voters: how it is acquired, extended, adopted and given up, and until when its client may rely on it.
 * Kernel: one holder and rising fences depend on this file.
 */
import type { Instant } from "../clock/clock.ts";
import { isShared, type SharedKeys } from "../lease/lock-keys.ts";
import { type Claim, lastingMs, type Stamps, stampOf } from "../rules.ts";
import type { Answer } from "../single/voter.ts";
import { FIRST_KEEPER, type Grant, type Kind, type Lock, type Place, type Request } from "../table/calls.ts";
import { holderOf } from "../table/holder.ts";
import { meetOldLocks } from "../upgrade/bridge.ts";
import type { Fleet, Fleets } from "./fleet.ts";
import { Releasing } from "./release.ts";
import { type Claimant, endsLease, isByRival, Round } from "./round.ts";

/** The lock that a call wants. */
export interface Wish {
  readonly nodeKeys: readonly string[];
  readonly sharedKeys: SharedKeys;
  readonly owner: string;
  readonly note: string | undefined;
  readonly ttlMs: number;
  /** A grant with less validity is given back. */
  readonly minValidityMs: number;
  /** Another library's lock, which it takes over (C11). Only one of 0.8.0 has a fence, and keeps it (U6). */
  readonly foreign?: Pick<Lock, "holder" | "keeper" | "fence">;
  /** A command's test lock on one key. */
  readonly isProbe?: boolean;
}

/** The result of `lease.release`. */
export interface ReleaseReport {
  /**
   * `released`: a quorum of nodes confirmed the release within the validity. `expired`: the validity had ended before the release; nodes that still
   * had the lock released it anyway. `uncertain`: too few nodes confirmed in time; the others are retried in the background until the ttl expires.
   * `detached`: the lock was left to an adopter, or to expire.
   */
  readonly outcome: "released" | "expired" | "uncertain" | "detached";
  /** Names of the nodes that may still hold the lock, at most until its ttl expires. */
  readonly uncertain: readonly string[];
}

/** Whoever renews a lock. */
interface Renewer {
  /** Called before a round moves the times, so that a lease which has ended meanwhile stays ended. */
  beforeWin(): void;
  /** Called whenever a round wins or proves the lock gone, and when the last answer of one that has not won has come. */
  onRound(round: Round): void;
}

/** What the thread that renews a lock reports of it. */
export type LockTimes = Pick<HeldLock, "endsAt" | "validUntil" | "confirmedAt" | "ttlMs" | "waiters">;

/** One attempt. Resolves to its round if that has lost, and then leaves nothing behind. */
export function attempt(fleets: Fleets, wish: Wish, place?: Place): Promise<HeldLock | Round> {
  const turn = fleets.shared.gate.enter("lock");
  return turn === undefined ? ask(fleets, wish, place) : turn.then(ask.bind(undefined, fleets, wish, place));
}

/** Not async: a suspended function would be a tenth of all that a lock allocates. */
function ask(fleets: Fleets, wish: Wish, place: Place | undefined): Promise<HeldLock | Round> {
  const { nodeKeys: keys, sharedKeys, ttlMs, foreign } = wish;
  const fleet = fleets.of(keys);
  const enlisted = fleet.upkeep?.beforeLock(ttlMs);
  const holder = foreign?.holder ?? holderOf(wish.owner, fleet.shared.unique(), wish.note);
  const shape = foreign ? takingShapeOf(wish) : wish.isProbe ? "p" : shapeOf(keys, sharedKeys);
  const keeper = foreign?.keeper ?? FIRST_KEEPER;
  const round = new Round(fleet, {
    kind: "lock",
    keys,
    shape,
    holder,
    ttlMs,
    fence: foreign?.fence ?? 0,
    keeper,
    from: keeper,
    place,
  });
  return round.decided.then(() => {
    fleet.shared.gate.leave("lock");
    return (
      enlisted?.then((mayLock) => outcomeOf(fleet, wish, round, mayLock)) ??
      outcomeOf(fleet, wish, round, true)
    );
  });
}

function outcomeOf(
  fleet: Fleet,
  wish: Wish,
  round: Round,
  mayLock: boolean,
): HeldLock | Round | Promise<HeldLock | Round> {
  if (mayLock && round.win !== undefined && round.validUntil - fleet.clock.now() > wish.minValidityMs)
    return new HeldLock(fleet, round, wish.sharedKeys, round);
  if (wish.foreign === undefined) undo(fleet, round);
  else if (round.keeper !== FIRST_KEEPER) void fleet.shared.undoing.during(disown(fleet, round));
  const holders = round.rivals.flatMap(({ reason, holder }) => (reason === "foreign" ? holder : []));
  return meetOldLocks(fleet.upkeep?.bridges, holders) ? attempt(fleet, wish, round.place) : round;
}

/** Where a quorum has refused, the other servers will too, so only their answers call for a release. */
function undo(fleet: Fleet, round: Round): void {
  const { ttlMs, answers, t0, sentTo } = round;
  const release = (servers: number): Releasing => {
    const releasing = new Releasing(fleet, round, true, servers, t0 + 2 * ttlMs);
    releasing.repeatOn(servers & round.diedOn);
    void fleet.shared.undoing.during(releasing.decided);
    return releasing;
  };
  const isRefused = round.rivals.length >= fleet.quorum;
  const spared = answers.reduce(
    (bits, answer, server) => (hasNoLock(answer) || (isRefused && !answer) ? bits | (1 << server) : bits),
    0,
  );
  const first = (sentTo & ~spared) === 0 ? undefined : release(sentTo & ~spared);
  round.onLateAnswer = (server, answer) => {
    if ((spared & (1 << server)) === 0) first?.repeatIfOvertaken(server);
    else if (!hasNoLock(answer)) release(1 << server);
  };
}

function hasNoLock(answer: Answer | undefined): boolean {
  return answer?.reason === "late" || answer?.reason === "quarantined" || isByRival(answer);
}

function disown(
  fleet: Fleet,
  { keys, holder, keeper }: Pick<Lock, "keys" | "holder" | "keeper">,
): Promise<unknown> {
  return Promise.all(
    fleet.of(keys).voters.map((voter) => voter.order({ op: "disown", keys, holder, keeper })),
  );
}

function shapeOf(keys: readonly string[], sharedKeys: SharedKeys): string {
  let shape = "";
  for (const key of keys) shape += isShared(sharedKeys, key) ? "s" : "x";
  return shape;
}

function takingShapeOf({ nodeKeys, sharedKeys, foreign }: Wish): string {
  return nodeKeys.map((key) => (foreign?.fence !== 0 && isShared(sharedKeys, key) ? "r" : "t")).join("");
}

export class HeldLock implements Claimant, Lock {
  readonly nodeKeys: readonly string[];
  readonly holder: string;
  readonly fence: number;
  readonly keeper: string;
  readonly from: string;
  sharedKeys: SharedKeys;
  /** No other client gets the keys before this, whatever the servers lose (C1). */
  validUntil: Instant = -Infinity;
  /** The same if they lose nothing. Between the two, a confirmation can continue the lease. */
  endsAt: Instant = -Infinity;
  /** Of the extension that has set `endsAt`. */
  ttlMs = 0;
  /** The starts of the last round that has won, and of the last one among those that was an extension. */
  confirmedAt: Instant = -Infinity;
  extendedAt: Instant = -Infinity;
  /** How many other clients waited at the last extension. */
  waiters = 0;
  /** Of its requests while it is valid. */
  validKind: Kind = "extend";
  /** The last one, until `retireRound`. Only its votes count. */
  round: Round | undefined;
  releasing: Releasing | undefined;
  renewer: Renewer | undefined;
  readonly #fleet: Fleet;
  #stamps: Stamps;
  /** The last request that has kept it after its lease. */
  #keeping: Round | undefined;
  /** The TTL by which the last round extends the lock; 0 if it only confirms it. */
  #extendsMs = 0;
  #isRestoring = false;
  /** The start of the last round that has won. */
  #wonAt: Instant = -Infinity;
  /** An earlier round whose late answers have since proved it gone. */
  #goneIn: Round | undefined;
  /** When the servers end it, by the TTLs that they were asked for. */
  #askedUntil: Instant = -Infinity;
  /** One bit for each server that may have it. */
  #servers: number;
  /** And for each on which a request of an earlier round has died. */
  #diedOn = 0;

  /** `origin`: the round that has won it, or the stamps of a token. */
  constructor(fleet: Fleet, lock: Lock, sharedKeys: SharedKeys, origin: Round | Stamps) {
    this.#fleet = fleet;
    this.nodeKeys = lock.keys;
    this.holder = lock.holder;
    this.fence = lock.fence || ((origin instanceof Round ? origin.win?.fence : undefined) ?? 0);
    this.keeper = lock.keeper;
    this.sharedKeys = sharedKeys;
    this.from = lock.from;
    this.#stamps = origin instanceof Round ? NO_STAMPS : origin;
    this.#servers = origin instanceof Round ? origin.sentTo : 2 ** fleet.voters.length - 1;
    if (!(origin instanceof Round)) return;
    this.round = origin;
    this.#extendsMs = origin.ttlMs;
    this.#count(origin);
  }

  /** In a cluster, that changes with the server of its slot. */
  get fleet(): Fleet {
    return this.#fleet.of(this.nodeKeys);
  }

  get keys(): readonly string[] {
    return this.nodeKeys;
  }

  /** By server: what the lease knows of the votes that have counted (C5). */
  get stamps(): Stamps {
    const stamps = this.#stamps.slice();
    for (const vote of this.round?.counted ?? []) stamps[vote.server] = stampOf(vote);
    // The copy has no spare room.
    return stamps.slice();
  }

  /** The time until the servers end it. */
  get leftMs(): number {
    return Math.ceil(this.#askedUntil - this.#fleet.clock.now());
  }

  /** The round whose answers explain a loss. */
  get evidence(): Round | undefined {
    return this.#goneIn ?? this.round;
  }

  /** Young servers may explain its loss. There, only its plain key keeps other libraries out while its holder stops. */
  get isLostWithData(): boolean {
    const { quorum, voters, standings } = this.fleet;
    const isYoung = standings.map(({ takes }) => takes === "leases");
    const refusals =
      this.evidence?.answers.filter((answer, server) => endsLease(answer) && !isYoung[server]) ?? [];
    return isYoung.includes(true) && refusals.length <= voters.length - quorum;
  }

  /** A quorum has said that it lacks the lock. */
  get isRefused(): boolean {
    return (this.evidence?.refusals ?? 0) >= this.fleet.quorum;
  }

  /** The servers that may have it. */
  get serverNames(): string[] {
    return this.fleet.namesOf(this.#servers);
  }

  claim(): Claim {
    return {
      fence: this.fence,
      stamps: this.#stamps,
      isValid: this.#fleet.clock.now() < this.validUntil,
      validUntil: this.validUntil,
      isAdoption: this.round?.kind === "adopt",
      trustsDisks: !this.#fleet.terms.isGuarded,
    };
  }

  /** Begins a round that extends the lock by `ttlMs`. With 0, it only confirms the lock, and puts it back where that is missing. */
  renew(ttlMs: number, kind: Kind = this.claim().isValid ? this.validKind : "confirm"): Round {
    this.fleet.upkeep?.lists.beforeExtension(ttlMs);
    this.#stamps = this.stamps;
    this.#leaveRound();
    this.#extendsMs = ttlMs;
    this.#isRestoring = false;
    this.round = new Round(this.fleet, this.#request(kind, Math.max(1, ttlMs, this.leftMs)), this);
    this.#servers |= this.round.sentTo;
    return this.round;
  }

  /** Like a confirmation, but it moves no time. An observer that hears of no round then still knows the validity. */
  restore(): Round {
    const round = this.renew(0);
    this.#isRestoring = true;
    return round;
  }

  onAnswer(round: Round): void {
    this.#diedOn |= round.diedOn;
    if (this.releasing !== undefined) return;
    if (round !== this.round) return this.#onEarlierAnswer(round);
    if (round.win !== undefined) this.#onWinningAnswer(round);
    else if (round.isGone || !round.isPending) this.renewer?.onRound(round);
  }

  #onWinningAnswer(round: Round): void {
    const { renewer } = this;
    if (!round.hasCounted) {
      renewer?.beforeWin();
      this.#count(round);
      renewer?.onRound(round);
    }
    // An adopter reads the round first.
    if (renewer !== undefined) this.retireRound();
  }

  /** A round that has won and has all its answers leaves only stamps. Keeping it would make a renewal take half as long again. */
  retireRound(): void {
    const { round } = this;
    if (round?.win === undefined || round.isPending || this.#fleet.shared.context.keepsRounds) return;
    this.#stamps = this.stamps;
    this.#diedOn |= round.diedOn;
    this.round = undefined;
  }

  /** Every round since the last win can prove the lock gone. The last round's answer may be queued far behind. */
  #onEarlierAnswer(round: Round): void {
    if (!round.isGone || round.t0 <= this.#wonAt) return;
    this.#goneIn = round;
    this.renewer?.onRound(round);
  }

  #count(round: Round): void {
    const { t0, validUntil, win } = round;
    round.hasCounted = true;
    this.#wonAt = t0;
    this.#goneIn = undefined;
    if (this.#isRestoring) return;
    this.confirmedAt = t0;
    this.validUntil = Math.max(this.validUntil, validUntil);
    this.waiters = 0;
    for (const { waiters } of (win?.votes ?? []) as readonly Grant[])
      this.waiters = Math.max(this.waiters, waiters);
    if (this.#extendsMs === 0) return;
    const endsAt = t0 + lastingMs(this.#extendsMs, this.#fleet.terms);
    this.extendedAt = t0;
    this.#askedUntil = Math.max(this.#askedUntil, t0 + this.#extendsMs);
    if (endsAt > this.endsAt) this.ttlMs = this.#extendsMs;
    this.endsAt = Math.max(this.endsAt, endsAt);
  }

  /** From the next round on, other readers may share its keys. */
  share(): void {
    this.sharedKeys = this.nodeKeys;
  }

  /** The lease must have ended. `wakes`: whether waiters hear of it. */
  release(wakes = true): Releasing {
    const until = Math.max(this.#askedUntil, (this.round?.t0 ?? 0) + (this.round?.ttlMs ?? 0));
    this.releasing ??= new Releasing(this.fleet, this, wakes, this.#servers, until);
    this.#leaveRound();
    this.releasing.repeatOn(this.#diedOn);
    return this.releasing;
  }

  /** The lease must have ended. The servers keep the lock for exactly `ttlMs`, and those that lack it get it. */
  keep(ttlMs: number): Round {
    this.#leaveRound();
    return (this.#keeping = new Round(this.fleet, this.#request("keep", Math.max(1, Math.ceil(ttlMs)))));
  }

  /** The lease must have ended, so no vote counts. Servers that have lost the lock get it for the rest of its TTL. */
  mend(): void {
    this.#servers |= new Round(this.fleet, this.#request("mend", Math.max(1, this.leftMs))).sentTo;
  }

  /** After an adoption that has failed: the token's lock is free for another. */
  disown(): Promise<unknown> {
    return disown(this.fleet, this);
  }

  /** The last round's requests may yet arrive, and even after the release. */
  #leaveRound(): void {
    const { round } = this;
    this.#diedOn |= round?.diedOn ?? 0;
    if (round?.isPending === true) round.onLateAnswer = this.#onLateAnswer.bind(this);
  }

  /**
   * A request that was sent again after NOSCRIPT, or on a session that was replaced, can run behind a later one. If that was the lock's
   * release or keeping, the server gets it again.
   */
  #onLateAnswer(server: number): void {
    const keeping = this.#keeping;
    if (this.releasing !== undefined) this.releasing.repeatIfOvertaken(server);
    else if (keeping?.answers[server] !== undefined)
      this.keep(keeping.t0 + keeping.ttlMs - this.#fleet.clock.now());
  }

  #request(kind: Kind, ttlMs: number): Request {
    const { nodeKeys: keys, holder, fence, keeper } = this;
    return {
      kind,
      keys,
      shape: shapeOf(keys, this.sharedKeys),
      holder,
      ttlMs,
      fence,
      keeper,
      from: this.from,
      place: undefined,
    };
  }
}

const NO_STAMPS: Stamps = [];
