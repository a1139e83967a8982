/**
 * What a node does for the waiters of its keys (Q1 to Q10, J5). lua/queue.lua has the same rules.
 * Kernel: mutual exclusion (S1) depends on this file, which may delete or replace a reservation but never a lock (spec/audit.md).
 */
import type { AcquireRequest, Refusal, SharedKeys, StayRequest, Waiter } from "../lock-node.ts";
import { claimantIn, reservationFor } from "../format/claims.ts";
import { isRun, type Offer, scoreAfter } from "./open-time.ts";
import { OPEN_TIME } from "../format/queue.ts";
import { isShared, READERS } from "../format/readers.ts";
import type { StoredKey } from "./stored-keys.ts";
import { isReader, type Notify, scoreIn, type Woken } from "./wait-queue.ts";

/** `growth`: at maxmemory. `everything`: on a replica, with too few replicas, or after a disk error. */
export type WriteRefusal = "growth" | "everything";

type Asker = Pick<AcquireRequest, "waiter" | "shared" | "tauUs" | "isTopUp">;

export class Waiters {
  readonly #notify: Notify;
  readonly #refuses: WriteRefusal | undefined;
  readonly #nowUs: number;

  constructor(notify: Notify, refuses: WriteRefusal | undefined, nowUs: number) {
    this.#nowUs = nowUs;
    this.#notify = notify;
    this.#refuses = refuses;
  }

  /** Queues the waiter of an acquire that found `held` held, and returns its rank (Q1). */
  join(keys: readonly StoredKey[], held: StoredKey, waiter: Waiter, shared: SharedKeys): number | undefined {
    const ahead = this.#refuses === undefined ? held.join(waiter, isShared(shared, held.name)) : undefined;
    const others = keys.filter((key) => key !== held);
    if (waiter.leavesOthers) for (const other of others) this.leave(other, waiter.id);
    else this.claim(others, { waiter, shared });
    return ahead;
  }

  /** A waiter that is no longer queued may have been notified, and passes that on (Q4). A writer that leaves unblocks readers (J5). */
  leave(key: StoredKey, waiter: string): boolean {
    if (this.#refuses === "everything") return false;
    const wasThere = key.queue?.delete(waiter) === true;
    if (key.value === waiter || key.claimant?.id === waiter) {
      key.free(); // The key was reserved for the waiter that leaves (J7, Q9).
      return this.#offer(key);
    }
    const { holder } = key.state;
    if (wasThere) return holder === READERS && this.wakeFirst(key, true) !== undefined;
    return holder === undefined && this.#offer(key);
  }

  /** Checks that a waiter is still queued behind another holder, in case its notice was lost (Q5). */
  stay(key: StoredKey, { waiter, sinceUs }: StayRequest): Refusal | undefined {
    const { holder } = key.state;
    const missing = { reason: "missing", key: 0, holder } as const;
    if (holder === undefined || holder === waiter || key.claimant?.id === waiter) return missing;
    if (key.queue?.has(waiter) === true) {
      if (this.#refuses !== "everything") key.renewQueue();
      return undefined;
    }
    if (sinceUs === undefined || !key.isRecorded || this.#refuses !== undefined) return missing;
    return key.join({ id: waiter, sinceUs }, false) === undefined ? missing : undefined;
  }

  /** Notifies the first waiter that is still subscribed, or the readers at the front (Q3). */
  wakeFirst({ name, queue }: StoredKey, onlyReaders = false): Woken | undefined {
    return queue?.wakeFirst((waiter) => this.#notify(waiter, name), onlyReaders);
  }

  /** Notifies the first waiter of a free key. Its claim counts unless the key is in its open time (Q10). `proposal`: of a lock just released. */
  handOn(key: StoredKey, proposal?: number): Woken | undefined {
    const woken = this.wakeFirst(key);
    const sinceUs = woken?.reservation && claimantIn(woken.reservation.value)?.score;
    const reserves = mayReserve(key, { nowUs: this.#nowUs, sinceUs, proposal });
    return reserves ? woken : woken && { ...woken, reservation: undefined };
  }

  /** Whether a waiting writer keeps this reader out (J5). A top-up counts as older than every waiting writer. */
  isBehindWriter({ queue }: StoredKey, { tauUs, isTopUp, waiter }: Asker): boolean {
    const sinceUs = waiter?.sinceUs ?? (isTopUp === true ? 0 : tauUs);
    return queue?.hasWriterBefore(sinceUs, waiter?.id, this.#notify) === true;
  }

  /** Whether the key is reserved, but counts as free for an acquire (Q9). A reader's reservation admits other readers. */
  yields(key: StoredKey, request: Asker): boolean {
    const { claimant } = key;
    if (claimant === undefined) return false;
    if (isReservedFrom(key, request)) return true;
    return (
      isShared(request.shared, key.name) && isReader(claimant.score) && !this.isBehindWriter(key, request)
    );
  }

  /** The new holder waits no longer (Q2). */
  beforeGrant(key: StoredKey, waiter: Waiter | undefined): void {
    putBack(key, waiter?.id);
    if (waiter !== undefined) key.queue?.delete(waiter.id);
  }

  /**
   * A refused waiter that has a claim joins the queues of its keys, and reserves those that no other client holds (Q9). A free key goes to
   * the first waiter instead, if that is another one.
   */
  claim(keys: readonly StoredKey[], request: Pick<Asker, "waiter" | "shared">): void {
    const { waiter, shared } = request;
    if (waiter === undefined || this.#refuses !== undefined) return;
    for (const key of keys) {
      const reads = isShared(shared, key.name);
      const reservation = reservationFor(waiter.id, scoreIn(waiter.sinceUs, reads));
      const ahead = reservation && key.join(waiter, reads);
      if (reservation === undefined || ahead === undefined) continue;
      if (key.value === undefined && ahead > 0) {
        this.#offer(key);
      } else if (
        (key.value === undefined || isReservedFrom(key, request)) &&
        mayReserve(key, { nowUs: this.#nowUs, sinceUs: waiter.sinceUs })
      ) {
        putBack(key, waiter.id);
        key.setValue(reservation.value, reservation.ttlMs);
      }
    }
  }

  /** Notifies the first waiter of a free key (Q3, Q9). A lock that has ended stays, since its end counts as a fence (N4). */
  #offer(key: StoredKey): boolean {
    const woken = this.handOn(key);
    const reservation = key.value === undefined ? woken?.reservation : undefined;
    if (reservation !== undefined) key.setValue(reservation.value, reservation.ttlMs);
    return woken !== undefined;
  }
}

/** Whether a claim may become a reservation. It stores the key's run or its open time (Q10). */
function mayReserve(key: StoredKey, offer: Offer): boolean {
  const score = scoreAfter(key.queue?.get(OPEN_TIME), offer);
  if (score === undefined) key.queue?.delete(OPEN_TIME);
  else key.join({ id: OPEN_TIME, sinceUs: score }, false);
  return score !== undefined && isRun(score);
}

/** A waiter whose reservation another one takes gets its place in the queue back (Q9). */
function putBack(key: StoredKey, taker: string | undefined): void {
  const { claimant } = key;
  if (claimant === undefined || claimant.id === taker) return;
  key.join({ id: claimant.id, sinceUs: claimant.score }, isReader(claimant.score));
}

/** Whether the key is reserved for the request's waiter, or for one that began to wait later (Q9). */
function isReservedFrom(key: StoredKey, { waiter, shared }: Pick<Asker, "waiter" | "shared">): boolean {
  const { claimant } = key;
  if (claimant === undefined || waiter === undefined) return false;
  return claimant.id === waiter.id || scoreIn(waiter.sinceUs, isShared(shared, key.name)) < claimant.score;
}
