/**
 * Release notices: a node notifies the longest waiting locker that a key is free (Q1–Q4). A lost, late,
 * repeated or forged notice only costs time or an attempt, because a timer always runs beside it.
 */
import type { Instant, Timer } from "../clock/clock.ts";
import { Fifo } from "../clock/fifo.ts";
import { Latch, sleep } from "../clock/latch.ts";
import { labelText } from "../node/client-name.ts";
import type { NoticeSource } from "../node/fleet.ts";
import type { SharedKeys } from "../node/lock-node.ts";
import type { Denial, QueuePlace } from "../quorum/contract.ts";
import type { AcquirerContext } from "./acquirer.ts";
import type { Claim, QueueFacts } from "./claim.ts";
import { QueueWatch } from "./queue-watch.ts";
import { addTo, removeFrom } from "./rows.ts";

type Shared = "noticeSources" | "quorum" | "clock" | "background" | "nodeTime" | "closing";

interface NoticeTerms extends Pick<AcquirerContext, Shared> {
  /** The name of this locker in the nodes' queues. */
  readonly waiter: string;
  /** How long the locker keeps listening after its last waiting call. */
  readonly idleMs: number;
  /** Whether a call of this locker holds or wants the key. */
  readonly isInUse: (key: string) => boolean;
}

/** How many notified calls are woken at a time (C8). More would only wait for the limit, which doubled the garbage collector's work. */
const AWAKE_MAX = 256;
/** Each label is a subscription on every node. Further calls are listed under the locker's owner. */
const LABELS_MAX = 500;
const NO_KEYS: readonly string[] = [];

export class ReleaseNotices {
  readonly terms: NoticeTerms;
  readonly watch: QueueWatch = new QueueWatch(this);
  readonly #byKey = new Map<string, NoticeSubscription[]>();
  readonly #open = new Set<NoticeSubscription>();
  readonly #awake = new Set<NoticeSubscription>();
  readonly #toWake = new Fifo<NoticeSubscription>();
  /** With the functions that remove the label from the nodes. */
  readonly #labeled = new Map<NoticeSubscription, readonly (() => void)[]>();
  #labelsMade = 0;
  #idle: Timer | undefined;

  constructor(terms: NoticeTerms) {
    this.terms = terms;
    // One listener for all calls.
    void sleep(terms.clock, Infinity, [terms.closing]).then(() => {
      for (const { latch } of this.#open) latch?.settle();
    });
  }

  get isListening(): boolean {
    return this.terms.noticeSources.filter(({ isListening }) => isListening).length >= this.terms.quorum;
  }

  get calls(): number {
    return this.#open.size;
  }

  /** The subscription gets no notices before `open`. */
  subscribe(keys: readonly string[], sharedKeys?: SharedKeys, owner?: string): NoticeSubscription {
    return new NoticeSubscription(keys, this, sharedKeys !== undefined, owner);
  }

  close(): void {
    this.#idle?.cancel();
    for (const source of this.terms.noticeSources) source.stopListening(this.terms.waiter);
  }

  add(subscription: NoticeSubscription): void {
    this.#idle?.cancel();
    this.#open.add(subscription);
    for (const key of subscription.keys) addTo(this.#byKey, key, subscription);
    const onListening = (): void => {
      if (this.isListening) for (const { hasJoined, latch } of this.#open) if (!hasJoined) latch?.settle();
    };
    for (const source of this.terms.noticeSources)
      source.listen(this.terms.waiter, (key) => this.#onNotice(source, key), onListening);
    this.#label(subscription);
  }

  #label(subscription: NoticeSubscription): void {
    const [{ owner, keys: nodeKeys }, { waiter, noticeSources }] = [subscription, this.terms];
    if (owner === undefined || waiter.startsWith(`${owner}#`) || this.#labeled.size >= LABELS_MAX) return;
    const text = labelText({ waiter, owner, nodeKeys }, this.#labelsMade++);
    this.#labeled.set(
      subscription,
      noticeSources.flatMap((source) => source.label?.(text) ?? []),
    );
  }

  remove(subscription: NoticeSubscription): void {
    const { clock, background, idleMs } = this.terms;
    this.#open.delete(subscription);
    this.watch.delete(subscription);
    this.#labeled.get(subscription)?.forEach((remove) => remove());
    this.#labeled.delete(subscription);
    for (const key of subscription.keys) removeFrom(this.#byKey, key, subscription);
    if (this.#open.size === 0) this.#idle = background.at(clock.coarseNow() + idleMs, () => this.close());
  }

  /** The locker stays in the nodes' queue of a key for which another call waits (Q4). */
  leaveQueues({ keys }: NoticeSubscription): void {
    const left = keys.filter((key) => !this.isShared([key]));
    if (left.length > 0) for (const source of this.terms.noticeSources) this.#leave(source, left);
  }

  /** Whether several calls wait for one of these keys. */
  isShared(keys: readonly string[]): boolean {
    return keys.some((key) => (this.#byKey.get(key)?.length ?? 0) > 1);
  }

  wake(subscription: NoticeSubscription): void {
    if (!this.#awake.has(subscription)) this.#toWake.push(subscription);
    this.#wakeNext();
  }

  /** The call's attempt has ended, so another call may wake. */
  noteAsleep(subscription: NoticeSubscription): void {
    if (this.#awake.delete(subscription)) this.#wakeNext();
  }

  #wakeNext(): void {
    while (this.#awake.size < AWAKE_MAX && this.#toWake.size > 0) {
      const next = this.#toWake.shift();
      if (next?.isNotified !== true || this.#awake.has(next)) continue;
      this.#awake.add(next);
      next.latch?.settle();
    }
  }

  #leave(source: NoticeSource, keys: readonly string[]): void {
    source.ask({ op: "leave", keys, waiter: this.terms.waiter }, () => {});
  }

  #onNotice(source: NoticeSource, key: string): void {
    const subscriptions = this.#byKey.get(key);
    if (subscriptions !== undefined) for (const subscription of subscriptions) subscription.notify(key);
    else if (!this.terms.isInUse(key)) this.#leave(source, [key]); // Passes the notice on (Q4).
  }
}

/** Receives the notices for one call, while it sleeps and during its attempts. */
export class NoticeSubscription {
  readonly keys: readonly string[];
  readonly isReader: boolean;
  readonly owner: string | undefined;
  /** Undefined unless the subscription is open. */
  since: Instant | undefined;
  /** Undefined during an attempt. */
  latch: Latch | undefined;
  /** The keys for which a notice has arrived since the last attempt began. */
  freed: readonly string[] = NO_KEYS;
  /** Whether any attempt asked for a place in the nodes' queues. */
  hasJoined = false;
  #lastAttemptJoined = false;
  readonly #notices: ReleaseNotices;

  constructor(keys: readonly string[], notices: ReleaseNotices, isReader: boolean, owner?: string) {
    this.keys = keys;
    this.isReader = isReader;
    this.owner = owner;
    this.#notices = notices;
  }

  get isNotified(): boolean {
    return this.freed.length > 0;
  }

  /** Whether a notice would arrive. */
  get canJoin(): boolean {
    return this.since !== undefined && this.#notices.isListening;
  }

  /** The place that the next attempt asks for. */
  join(claim?: Pick<Claim, "ms" | "isGathering">): QueuePlace | undefined {
    this.#lastAttemptJoined = this.canJoin;
    if (this.since === undefined || !this.#lastAttemptJoined) return undefined;
    this.hasJoined = true;
    // A locker has one place per key, which another of its calls may still need (Q4).
    const hasOthers = this.keys.length > 1 && claim?.isGathering !== true;
    const leavesOthers = hasOthers && !this.#notices.isShared(this.keys);
    // A claim covers every key whose queue the call doesn't leave (Q9).
    const claimMs = hasOthers && !leavesOthers ? 0 : (claim?.ms ?? 0);
    return { id: this.#notices.terms.waiter, since: this.since, leavesOthers, claimMs };
  }

  /** Joins without an attempt, if the watch takes the call (Q5). */
  startInQueue(leftMs: number, onJoined: () => void): boolean {
    this.open();
    this.hasJoined = this.#lastAttemptJoined = this.#notices.watch.join(this, leftMs, onJoined);
    return this.hasJoined;
  }

  /** After a denial that gave it a place, the watch takes the call if it can (Q5). */
  factsAfter(denial: Denial | undefined): QueueFacts {
    const { calls, isListening, watch } = this.#notices;
    if (!this.#lastAttemptJoined) return { place: isListening ? "can join" : "not listening", calls };
    return { place: denial?.ahead !== undefined && watch.add(this) ? "watched" : "asked", calls };
  }

  open(): void {
    if (this.since !== undefined) return;
    this.since = this.#notices.terms.clock.coarseNow();
    this.#notices.add(this);
  }

  /** A grant has already removed the locker from the nodes' queues (Q2). */
  close({ isGranted }: { readonly isGranted: boolean }): void {
    this.beginAttempt();
    this.#notices.noteAsleep(this);
    if (!isGranted) this.leaveQueues();
    if (this.since !== undefined) this.#notices.remove(this);
    this.since = undefined;
  }

  leaveQueues(): void {
    if (this.since !== undefined && this.hasJoined) this.#notices.leaveQueues(this);
  }

  /** Earlier notices no longer count. */
  beginAttempt(): void {
    this.freed = NO_KEYS;
    this.latch = undefined;
  }

  /** Ends early on a notice, on an abort, when the locker closes, or when the call can first join a queue. */
  sleep(ms: number, signal?: AbortSignal): Promise<unknown> {
    const { clock, closing } = this.#notices.terms;
    this.open();
    this.latch = new Latch(clock, closing.aborted ? 0 : ms, signal && [signal]);
    this.#notices.noteAsleep(this);
    if (this.isNotified) this.#notices.wake(this);
    return this.latch.settled;
  }

  /** One node's notice is enough: the release went to all nodes at once, ahead of any attempt made now. */
  notify(key: string = this.keys[0] ?? ""): void {
    if (!this.freed.includes(key)) this.freed = this.keys.length === 1 ? this.keys : [...this.freed, key];
    if (this.latch !== undefined) this.#notices.wake(this);
  }
}
