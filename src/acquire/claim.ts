/** Q9: decides whether a waiting call asks the nodes to reserve its keys, and for how long. */
import type { Instant } from "../clock/clock.ts";
import type { Denial } from "../protocol/contract.ts";

/** A call whose attempt takes longer loses every race against a near one, and claims at once. Lower, a busy machine would count as far. */
export const NEAR_MS = 5;
/** A near call claims after it has lost this many races. After one, five processes on loopback lost 15% of their turns to reservations. */
const RACES_MAX = 2;
/** The same for attempts without a place in the queues. */
const LOSSES_MAX = 3;
/**
 * A spare bid claims after it has lost this many races. If all bids claimed at once, one waiter would idle every slot, and halve the turns at
 * 10 ms. L8: near clients get many turns during each race of a distant one.
 */
const SPARE_RACES_MAX = { near: 3, distant: 1 };
/** A reservation covers the rest of an attempt in flight, a pause (C7, C9) and the next attempt. Longer, a hung waiter idles the key longer. */
const RESERVED = { roundTrips: 2.5, extraMs: 25 };
/** A call that the nodes can't serve would idle the key at each turn. After such a denial, it makes no claim for this many reservations. */
const SUSPENDED_RESERVATIONS = 10;
const UNSERVED: readonly Denial["why"][] = ["unreachable", "slow"];
/** The same after more than this many STALE denials in a row: the failed attempts of earlier releases can outbid every proposal. */
const STALE_IN_A_ROW_MAX = 3;
/** How long a call for several keys keeps the free ones reserved. It doubles each time: longer holders need more, and idle keys cost others. */
const GATHERING = { msMin: 250, msMax: 5_000, reservedMsMin: 128, renewals: 3 };

/** A locker listens for notices for 5 s after its last waiting call. Among clients 10 ms away, claims from the start cost 12% of the turns. */
const REMEMBERED = { forMs: 5_000, tookMsMin: 20 };
/** Bounds memory. A forgotten key costs its next call a round trip. */
const KEYS_MAX = 10_000;

/** The keys on which a distant locker has recently lost an attempt. Its next call claims them with its first attempt, a round trip or two sooner. */
export class RecentClaims {
  readonly #byKey = new Map<string, { readonly tookMs: number; readonly until: Instant }>();

  note([key = ""]: readonly string[], tookMs: number, now: Instant): void {
    if (tookMs < REMEMBERED.tookMsMin) return;
    if (this.#byKey.size >= KEYS_MAX) this.#byKey.clear();
    this.#byKey.set(key, { tookMs, until: now + REMEMBERED.forMs });
  }

  has([key = ""]: readonly string[]): boolean {
    return this.#byKey.size > 0 && this.#byKey.has(key);
  }

  /** The claim with which a new call starts, if any. */
  claimFor([key = ""]: readonly string[], now: Instant): Claim | undefined {
    const recent = this.#byKey.get(key);
    if (recent === undefined) return undefined;
    if (now < recent.until) return new Claim(recent.tookMs);
    this.#byKey.delete(key);
    return undefined;
  }
}

function reservedMs(attemptMs: number): number {
  return RESERVED.roundTrips * attemptMs + RESERVED.extraMs;
}

/** What a call knows of a denied attempt, besides the denial. */
export interface Loss {
  readonly tookMs: number;
  /** Whether the call has had a place in the nodes' queues. */
  readonly wasQueued: boolean;
  readonly wasNotified: boolean;
  readonly isSpare: boolean;
}

export class Claim {
  #lostRaces = 0;
  #losses = 0;
  #staleInARow = 0;
  #slowestMs: number;
  #suspendedUntil: Instant = 0;
  #blockedOn: readonly string[] = [];
  #gatheringMs = 0;
  #gathersUntil: Instant = 0;
  /** For how long a node reserves a key for this call; 0 if the call has no claim. */
  ms: number;
  /** Whether the call claims all its keys, and not only the one that it waits for. */
  isGathering = false;

  /** `tookMs`: the duration of an earlier call's attempt, for a call that claims from its start. */
  constructor(tookMs = 0) {
    this.#slowestMs = tookMs;
    this.ms = tookMs > 0 ? reservedMs(tookMs) : 0;
  }

  /** Whether the call settles a split vote by its age. A near call probes instead (C7): its quick repeats would split the votes of those who probe. */
  get settlesByAge(): boolean {
    return this.ms > 0 && (this.isGathering || this.#slowestMs > NEAR_MS);
  }

  /** The longest pause after which the reservations of a gathering call still stand. */
  get renewalMs(): number | undefined {
    return this.isGathering ? this.ms / GATHERING.renewals : undefined;
  }

  noteDenial({ why, heldNodeKeys }: Denial, loss: Loss, now: Instant): void {
    this.#staleInARow = why === "stale" ? this.#staleInARow + 1 : 0;
    const isUnserved = UNSERVED.includes(why) || this.#staleInARow > STALE_IN_A_ROW_MAX;
    if (isUnserved && this.ms > 0) this.#suspendedUntil = now + SUSPENDED_RESERVATIONS * this.ms;
    if (!isUnserved) this.#count(why, loss);
    const claims = !isUnserved && now >= this.#suspendedUntil && this.#isDue(loss);
    this.ms = claims ? reservedMs(this.#slowestMs) : 0;
    if (heldNodeKeys.length > 0) this.#noteBlocked(heldNodeKeys, now);
    this.isGathering = claims && now < this.#gathersUntil;
    if (this.isGathering) this.ms = Math.max(this.ms, GATHERING.reservedMsMin);
  }

  #count(why: Denial["why"], { tookMs, wasNotified }: Loss): void {
    this.#losses++;
    if (wasNotified || why !== "held") this.#lostRaces++;
    this.#slowestMs = Math.max(this.#slowestMs, tookMs);
  }

  #isDue({ isSpare, wasQueued }: Loss): boolean {
    const isDistant = this.#slowestMs > NEAR_MS;
    if (isSpare) return this.#lostRaces >= (isDistant ? SPARE_RACES_MAX.distant : SPARE_RACES_MAX.near);
    if (isDistant) return true;
    return wasQueued ? this.#lostRaces >= RACES_MAX : this.#losses >= LOSSES_MAX;
  }

  /** A call that is blocked on one key after another may never find them free together. */
  #noteBlocked(keys: readonly string[], now: Instant): void {
    const before = this.#blockedOn;
    this.#blockedOn = keys;
    if (before.length === 0 || now < this.#gathersUntil || keys.every((key) => before.includes(key))) return;
    this.#gatheringMs = Math.min(Math.max(2 * this.#gatheringMs, GATHERING.msMin), GATHERING.msMax);
    this.#gathersUntil = now + this.#gatheringMs + 2 * this.ms;
  }
}
