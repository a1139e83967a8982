/**
 * Notices of releases: a node tells the locker that has waited longest that a key is free (rules Q1–Q4). The locker hears notices on one
 * extra connection per node, opened when a call has to wait and closed after a while without waiting calls. Safety never depends on a
 * notice: a lost, late, doubled or forged one costs time or an attempt, and a timer always runs beside it.
 */
import type { Instant, Timer } from "../clock/clock.ts";
import { Fifo } from "../clock/fifo.ts";
import { Latch, sleep } from "../clock/latch.ts";
import type { NoticeSource, SharedKeys } from "../node/lock-node.ts";
import type { LinePlace } from "../protocol/contract.ts";
import type { AcquirerContext } from "./acquirer.ts";
import { LineWatch, type WatchedCall, WATCHED_CALLS_MIN } from "./line-watch.ts";
import { addTo, removeFrom } from "./local-queue.ts";

/** `background`: for the end of the connections. */
interface NoticeTerms extends Pick<
  AcquirerContext,
  "noticeSources" | "quorum" | "clock" | "background" | "nodeTime" | "closing"
> {
  /** The name of this locker in the nodes' lines. */
  readonly waiter: string;
  /** How long the connections stay open after the last waiting call. */
  readonly idleMs: number;
  /** Whether a call of this locker has the key or wants it: a notice of the key then keeps no other locker waiting. */
  readonly isInUse: (key: string) => boolean;
}

const HELD_IN_A_ROW_MIN = 16;
/**
 * So many calls ask for their locks at a time after they were told. Where thousands are told at once, the others sleep on: awake, each would keep its objects
 * alive until its turn, and cost the garbage collector as much as all the rest.
 */
const AWAKE_MAX = 256;

export class ReleaseNotices {
  readonly terms: NoticeTerms;
  /** By key. Nearly always one subscription: that of the first ticket in the local queue. */
  readonly #subscriptions = new Map<string, NoticeSubscription[]>();
  readonly #open = new Set<NoticeSubscription>();
  readonly #watch: LineWatch;
  #idle: Timer | undefined;
  /** The calls that were told, and have not rested or ended since. */
  readonly #awake = new Set<NoticeSubscription>();
  /** Those that were told when too many were awake. */
  readonly #told = new Fifo<NoticeSubscription>();
  /** How many calls in a row found their key held when they asked first. */
  #heldInARow = 0;

  constructor(terms: NoticeTerms) {
    this.terms = terms;
    this.#watch = new LineWatch(terms, {
      isListening: () => this.isListening,
      foundFree: () => (this.#heldInARow = 0),
    });
    void sleep(terms.clock, Infinity, [terms.closing]).then(() => this.#open.forEach((each) => each.wake()));
  }

  get isListening(): boolean {
    const { noticeSources, quorum } = this.terms;
    return noticeSources.filter(({ isListening }) => isListening).length >= quorum;
  }

  get calls(): number {
    return this.#open.size;
  }

  noteFirstAttempt(isGranted: boolean): void {
    this.#heldInARow = isGranted ? 0 : this.#heldInARow + 1;
  }

  /** Whether a call had better begin with a place in the line: hundreds wait, and none of the last ones found its key free. */
  get expectsToWait(): boolean {
    return this.#heldInARow >= HELD_IN_A_ROW_MIN && this.calls >= WATCHED_CALLS_MIN;
  }

  /** False where the nodes cannot be asked for it. */
  beginInLine(subscription: NoticeSubscription, leftMs: number, entered: () => void): boolean {
    return subscription.keys.length === 1 && this.#watch.enter(subscription, leftMs, entered);
  }

  /** Makes the subscription of one call; nothing is heard before `open`. */
  subscribe(keys: readonly string[], sharedKeys?: SharedKeys): NoticeSubscription {
    return new NoticeSubscription(keys, this, sharedKeys !== undefined);
  }

  close(): void {
    this.#idle?.cancel();
    for (const source of this.terms.noticeSources) source.deafen(this.terms.waiter);
  }

  add(subscription: NoticeSubscription): void {
    this.#idle?.cancel();
    this.#open.add(subscription);
    for (const key of subscription.keys) addTo(this.#subscriptions, key, subscription);
    const ready = (): void => {
      if (this.isListening) for (const each of this.#open) each.listeningBegan();
    };
    for (const source of this.terms.noticeSources)
      source.listen(this.terms.waiter, (key) => this.#onNotice(source, key), ready);
  }

  /** `leavesLines`: whether this locker leaves the nodes' lines of those keys for which no other call of it waits. */
  remove(subscription: NoticeSubscription, leavesLines: boolean): void {
    this.#open.delete(subscription);
    this.#watch.delete(subscription);
    for (const key of subscription.keys) removeFrom(this.#subscriptions, key, subscription);
    const left = leavesLines ? subscription.keys.filter((key) => !this.#subscriptions.has(key)) : [];
    if (left.length > 0) for (const source of this.terms.noticeSources) this.#leaveAt(source, left);
    if (this.#open.size > 0) return;
    const { clock, background, idleMs } = this.terms;
    this.#idle = background.at(clock.coarseNow() + idleMs, () => this.close());
  }

  /** Q5: whether the call need not ask whether it still has to wait, since that is asked for all calls together. */
  watches(subscription: NoticeSubscription): boolean {
    if (this.#watch.has(subscription)) return true;
    return this.calls >= WATCHED_CALLS_MIN && subscription.keys.length === 1 && this.#watch.add(subscription);
  }

  /** Whether another call of this locker waits for one of these keys. */
  isShared(keys: readonly string[]): boolean {
    return keys.some((key) => (this.#subscriptions.get(key)?.length ?? 0) > 1);
  }

  /** The call was told, and wakes up as soon as fewer others are awake. */
  wake(subscription: NoticeSubscription): void {
    if (this.#awake.has(subscription)) return;
    this.#told.push(subscription);
    this.#wakeNext();
  }

  /** The call rests again, or is over. */
  rest(subscription: NoticeSubscription): void {
    if (this.#awake.delete(subscription)) this.#wakeNext();
  }

  #wakeNext(): void {
    while (this.#awake.size < AWAKE_MAX) {
      const next = this.#told.shift();
      if (next === undefined) return;
      if (!next.isTold || this.#awake.has(next)) continue;
      this.#awake.add(next);
      next.wake();
    }
  }

  #leaveAt(source: NoticeSource, keys: readonly string[]): void {
    source.ask({ op: "leave", keys, waiter: this.terms.waiter }, () => {});
  }

  #onNotice(source: NoticeSource, key: string): void {
    const subscriptions = this.#subscriptions.get(key);
    if (subscriptions !== undefined) for (const subscription of subscriptions) subscription.notify();
    // No call of this locker wants the key: leaving the line wakes the next locker, which would otherwise wait for its timer.
    else if (!this.terms.isInUse(key)) this.#leaveAt(source, [key]);
  }
}

/** The subscription of one call, which hears notices while the call sleeps and while an attempt runs. */
export class NoticeSubscription implements WatchedCall {
  readonly keys: readonly string[];
  readonly #notices: ReleaseNotices;
  readonly #isReader: boolean;
  #since: Instant | undefined;
  #hasJoined = false;
  #latch: Latch | undefined;
  /** Whether a node has said that one of the keys is free, since the last attempt began. */
  isTold = false;

  constructor(keys: readonly string[], notices: ReleaseNotices, isReader: boolean) {
    this.keys = keys;
    this.#notices = notices;
    this.#isReader = isReader;
  }

  /** No place while an attempt is under way: if it is granted, nobody waits. A reader may join others that have the key, so only an attempt finds its place. */
  get place(): Instant | undefined {
    return this.#isReader || this.#latch === undefined ? undefined : this.#since;
  }

  /** Whether the locker would hear notices: the subscription is open, and a quorum of nodes is listened to. */
  get canJoin(): boolean {
    return this.#since !== undefined && this.#notices.isListening;
  }

  /** Q5. The call stands in a line. */
  get isWatched(): boolean {
    return this.#notices.watches(this);
  }

  /** The place that the next attempt asks for; undefined while a notice would not be heard. */
  join(): LinePlace | undefined {
    if (this.#since === undefined || !this.canJoin) return undefined;
    this.#hasJoined = true;
    // A locker has one place in each line: if another call waits for one of these keys, the places must stay.
    const leavesOthers = this.keys.length > 1 && !this.#notices.isShared(this.keys);
    return { id: this.#notices.terms.waiter, since: this.#since, leavesOthers };
  }

  /** Q5: the call gets its place together with others, before it asks for the lock. */
  beginInLine(leftMs: number, entered: () => void): boolean {
    this.open();
    if (!this.#isReader && this.#notices.beginInLine(this, leftMs, entered)) this.#hasJoined = true;
    return this.#hasJoined;
  }

  /** Begins to listen; idempotent. */
  open(): void {
    if (this.#since !== undefined) return;
    this.#since = this.#notices.terms.clock.coarseNow();
    this.#notices.add(this);
  }

  /** Ends the subscription, and leaves the nodes' lines unless a grant has done so: a node removes the locker it grants to. */
  close({ isGranted }: { readonly isGranted: boolean }): void {
    this.forget();
    this.rest();
    if (this.#since === undefined) return;
    this.#since = undefined;
    this.#notices.remove(this, this.#hasJoined && !isGranted);
  }

  /** The call was refused, and lets others ask that were told, too. */
  rest(): void {
    this.#notices.rest(this);
  }

  /** Forgets earlier notices, because a new attempt begins. */
  forget(): void {
    this.isTold = false;
    this.#latch = undefined;
  }

  /**
   * Sleeps until a notice, until listening begins, for `ms`, or until the signal aborts or the locker closes. A notice of one node is enough: the holder released
   * on all nodes at once, so that an attempt made now arrives at the other nodes after the release.
   */
  sleep(ms: number, signal?: AbortSignal): Promise<unknown> {
    const { clock, closing } = this.#notices.terms;
    this.open(); // The end of the locker wakes all open subscriptions: 100,000 calls need no place of their own at its signal.
    this.#latch = new Latch(clock, closing.aborted ? 0 : ms, signal && [signal]);
    this.rest();
    if (this.isTold) this.#notices.wake(this);
    return this.#latch.settled;
  }

  /** A node says that one of the keys is free. */
  notify(): void {
    this.isTold = true;
    if (this.#latch !== undefined) this.#notices.wake(this);
  }

  wake(): void {
    this.#latch?.settle();
  }

  listeningBegan(): void {
    if (!this.#hasJoined) this.#latch?.settle();
  }
}
