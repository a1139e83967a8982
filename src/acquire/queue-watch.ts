/**
 * For hundreds of waiting calls: asks the nodes in batches whether each still has to wait (STAY, Q5). With a
 * timer and an attempt each, 100,000 calls would saturate a server.
 */
import type { Instant, Timer } from "../clock/clock.ts";
import type { Vote } from "../node/lock-node.ts";
import { scoreOf } from "../node/format/claims.ts";
import type { NoticeSubscription as Call, ReleaseNotices } from "./release-notices.ts";

/** Fewer calls poll for themselves, which finds a dead holder sooner. */
const WATCHED_CALLS_MIN = 500;
/** Ten keys per ms, a tenth of a server's capacity. A slow batch is followed by a pause four times as long. */
const SWEEP = { keys: 500, pauseMsMin: 50, pauseFactor: 4, intervalMsMin: 500 };
/** New calls join at a higher rate, with pauses for the extensions of this process. */
const JOIN = { keys: 1_024, pauseMsMin: 5, pauseFactor: 1 / 4, leftMsMin: 2_000, heldInARowMin: 16 };
/** A slower batch means a paused process or server, not load. */
const TOOK_MS_MAX = 250;
/** The time to connect for notices; after it, new calls make attempts. */
const BATCHES_WITHOUT_NOTICES_MAX = 20;

export class QueueWatch {
  readonly #notices: ReleaseNotices;
  readonly #calls = new Set<Call>();
  /** Calls without a place yet, each with its pending `onJoined`. */
  readonly #joining = new Map<Call, (() => void) | undefined>();
  /** The rest of the current pass over all calls. */
  #sweep: Iterator<Call, undefined> | undefined;
  #sweepBeganAt = -Infinity;
  #sweptAt = -Infinity;
  #batchBeganAt = -Infinity;
  #tookMs = 0;
  #batchesWithoutNotices = 0;
  #heldInARow = 0;
  #timer: Timer | undefined;
  /** Requests of the current batch that still lack a quorum of replies. */
  #pending = 0;

  constructor(notices: ReleaseNotices) {
    this.#notices = notices;
  }

  /** Whether new calls skip their first attempt. With 20,000 waiting, each then takes 2.2 kB instead of 3.7. */
  get expectsToWait(): boolean {
    return this.#heldInARow >= JOIN.heldInARowMin && this.#notices.calls >= WATCHED_CALLS_MIN;
  }

  noteFirstAttempt(isGranted: boolean): void {
    this.#heldInARow = isGranted ? 0 : this.#heldInARow + 1;
  }

  /** Watches a call that has its place. False if the call must poll for itself. */
  add(call: Call): boolean {
    if (this.#calls.has(call) || this.#joining.has(call)) return true;
    if (this.#notices.calls < WATCHED_CALLS_MIN || !this.#canWatch(call)) return false;
    this.#calls.add(call);
    if (this.#timer === undefined) this.#schedule();
    return true;
  }

  /** Gets a place for a new call. False if it must start with an attempt, as readers do (J5). */
  join(call: Call, leftMs: number, onJoined: () => void): boolean {
    const { clock, nodeTime } = this.#notices.terms;
    if (call.isReader || leftMs < JOIN.leftMsMin || nodeTime === undefined || !this.#canWatch(call))
      return false;
    if (this.#batchesWithoutNotices >= BATCHES_WITHOUT_NOTICES_MAX && !this.#notices.isListening)
      return false;
    const hasRoom = this.#joining.size < JOIN.keys;
    this.#joining.set(call, hasRoom ? undefined : onJoined);
    if (hasRoom) clock.whenRead(onJoined);
    if (this.#joining.size === 1) this.#schedule();
    return true;
  }

  delete(call: Call): void {
    this.#calls.delete(call);
    this.#endJoin(call);
    if (this.#calls.size + this.#joining.size === 0) this.#schedule();
  }

  #canWatch({ keys }: Call): boolean {
    return keys.length === 1 && this.#notices.terms.noticeSources.every(({ supportsStay }) => supportsStay);
  }

  #endJoin(call: Call): void {
    const onJoined = this.#joining.get(call);
    this.#joining.delete(call);
    onJoined?.();
  }

  /** A batch waits for a quorum's replies to the last one, so busy servers are asked less. */
  #schedule(): void {
    if (this.#pending > 0) return;
    const { terms, isListening } = this.#notices;
    const now = terms.clock.coarseNow();
    const entryMs = isListening
      ? Math.max(JOIN.pauseMsMin, JOIN.pauseFactor * this.#tookMs)
      : SWEEP.pauseMsMin;
    const at = Math.min(this.#joining.size > 0 ? now + entryMs : Infinity, this.#sweepAt);
    this.#timer?.cancel();
    this.#timer = at === Infinity ? undefined : terms.clock.at(Math.max(now, at), () => this.#sendBatch());
  }

  get #sweepAt(): Instant {
    if (this.#calls.size === 0) return Infinity;
    const resumesAt = this.#sweptAt + Math.max(SWEEP.pauseMsMin, SWEEP.pauseFactor * this.#tookMs);
    return this.#sweep ? resumesAt : Math.max(resumesAt, this.#sweepBeganAt + SWEEP.intervalMsMin);
  }

  #sendBatch(): void {
    const { terms, isListening } = this.#notices;
    this.#batchBeganAt = terms.clock.coarseNow();
    this.#batchesWithoutNotices = isListening ? 0 : this.#batchesWithoutNotices + 1;
    this.#pending = 1;
    // New calls must not starve the sweep, or the nodes' queues would expire.
    if (this.#batchBeganAt >= this.#sweepAt) this.#continueSweep(this.#batchBeganAt);
    if (isListening || this.#batchesWithoutNotices >= BATCHES_WITHOUT_NOTICES_MAX) {
      for (const call of this.#joining.keys()) {
        this.#endJoin(call);
        this.#calls.add(call);
        if (isListening) this.#ask(call, true);
        else call.notify();
      }
    }
    this.#onQuorum();
  }

  #continueSweep(now: Instant): void {
    this.#sweptAt = now;
    if (this.#sweep === undefined) this.#sweepBeganAt = now;
    this.#sweep ??= this.#calls.values();
    for (let asked = 0; asked < SWEEP.keys && this.#sweep !== undefined; asked++) {
      const call: Call | undefined = this.#sweep.next().value;
      if (call === undefined) this.#sweep = undefined;
      else if (!call.isNotified) this.#ask(call, false);
    }
  }

  #ask(call: Call, isNew: boolean): void {
    const { nodeTime, noticeSources, quorum, waiter } = this.#notices.terms;
    let [replies, refusals] = [0, 0];
    const onVote = ({ kind }: Vote): void => {
      if (kind === "refused" && ++refusals === quorum && this.#calls.has(call)) {
        if (isNew) this.#heldInARow = 0;
        call.notify();
      }
      if (++replies === quorum) this.#onQuorum();
    };
    this.#pending++;
    // Only a sleeping writer joins, since an attempt in flight may be granted.
    const since = call.isReader || call.latch === undefined ? undefined : call.since;
    const us = since === undefined ? undefined : nodeTime?.estimateUs(since);
    const request = { op: "stay", keys: call.keys, waiter, sinceUs: us && scoreOf(us) } as const;
    for (const source of noticeSources) source.ask(request, onVote);
  }

  #onQuorum(): void {
    if (--this.#pending > 0) return;
    this.#tookMs = Math.min(this.#notices.terms.clock.coarseNow() - this.#batchBeganAt, TOOK_MS_MAX);
    this.#schedule();
  }
}
