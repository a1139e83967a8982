/** Waits for a key without taking it: reads it, and stands beside its line as a watcher. */
import type { Instant, Timer } from "../clock/clock.ts";
import { Latch } from "../clock/latch.ts";
import { afterRunning } from "../clock/running-time.ts";
import { ConfigError, type NodeReport, QueueFullError, QuorumUnreachableError } from "../errors.ts";
import { nodeKeyOf } from "../locker/call.ts";
import type { LockerParts } from "../locker/environment.ts";
import type { Shard } from "../locker/shard.ts";
import { namedOptions, number } from "../options/checks.ts";
import type { FreeOptions } from "../options/options.ts";
import { isSnapshot, readAll, type Replies } from "../quorum/reads.ts";
import { reportsOfReads } from "../quorum/reports.ts";
import { outside } from "../support/callbacks.ts";
import { despitePauses } from "../waiting/patience.ts";
import type { Notices } from "../waiting/notices.ts";

/** The result of one poll. Callers woken together get the same object. */
export interface KeyState {
  readonly isFree: boolean;
  /** Whether a quorum replied. */
  readonly isKnown: boolean;
  readonly freeInMs: number;
  readonly nodes: readonly NodeReport[];
}

interface Caller {
  readonly deadline: Instant;
  readonly latch: Latch;
  /** Set after the first poll, which every caller gets however early its deadline. */
  timeout?: Timer;
  state?: KeyState;
}

/** Shared by all callers that wait for one key. */
interface Watch {
  readonly shard: Shard;
  readonly nodeKey: string;
  readonly callers: Set<Caller>;
  /** Settles when another poll is due. */
  next: Latch | undefined;
}

/** The mean interval between polls, in case a notice is lost. */
const RECHECK_MS = 500;
/** The same without notices. */
const POLL_MS = 50;
/** Redis drops a key only once its clock is past the expiry. */
const EXPIRY_MS = 2;

export class FreeWaits {
  readonly #parts: LockerParts;
  readonly #watches = new Map<string, Watch>();

  constructor(parts: LockerParts) {
    this.#parts = parts;
  }

  async whenFree(key: string, options: FreeOptions): Promise<boolean> {
    const { settings, clock, shards } = this.#parts;
    const { signal } = namedOptions(options, { waitMs: true, signal: true });
    const waitMs = number("waitMs", options.waitMs, settings.waitMs);
    if (settings.readOnly) throw new ConfigError("whenFree needs a locker without the option readOnly");
    const nodeKey = nodeKeyOf(key, settings);
    signal?.throwIfAborted();
    const [began, nodeKeys] = [clock.coarseNow(), [nodeKey]];
    const isBounded = options.waitMs !== undefined || settings.hasWait;
    const wait = { began, nodeKeys, waitMs, isBounded, once: false, outageMs: settings.defaultWaitMs };
    const ask = () => this.#stateBy(nodeKey, () => shards.deadlineOf(wait), signal);
    // With `waitMs: 0`, it asks again while it waits for the servers.
    const isDecided = (state: KeyState | undefined) => waitMs > 0 || state?.isKnown === true;
    const state = await despitePauses(this.#parts, () => shards.fleetOf(nodeKeys), {
      signal,
      ask,
      isDecided,
    });
    if (state?.isKnown !== true) signal?.throwIfAborted();
    return this.#known(nodeKey, state).isFree;
  }

  /** Resolves when the key is free, or at the deadline. Rejects like `Locker.whenFree`. */
  async wait(nodeKey: string, deadline: () => Instant, signal: AbortSignal | undefined): Promise<KeyState> {
    return this.#known(nodeKey, await this.#stateBy(nodeKey, deadline, signal));
  }

  #known(nodeKey: string, state: KeyState | undefined): KeyState {
    if (state?.isKnown === true) return state;
    const { shards } = this.#parts;
    shards.throwIfClosed();
    const { quorum } = shards.fleetOf([nodeKey]);
    throw new QuorumUnreachableError("it is unknown whether the key is free", quorum, state?.nodes ?? []);
  }

  async #stateBy(
    nodeKey: string,
    deadline: () => Instant,
    signal?: AbortSignal,
  ): Promise<KeyState | undefined> {
    const { shards } = this.#parts;
    shards.throwIfClosed();
    const shard = shards.of([nodeKey]);
    if (!shard.isOpen) await shard.opened(deadline(), signal);
    const until = deadline();
    const { state } = await this.#join(shard, nodeKey, until, signal);
    if (state?.isFree === true) return state;
    signal?.throwIfAborted();
    shards.throwIfClosed();
    return deadline() > until ? this.#stateBy(nodeKey, deadline, signal) : state;
  }

  async #join(shard: Shard, nodeKey: string, deadline: Instant, signal?: AbortSignal): Promise<Caller> {
    const { clock, closing, settings } = this.#parts;
    let watch = this.#watches.get(nodeKey);
    if (watch === undefined) {
      watch = { shard, nodeKey, callers: new Set(), next: undefined };
      this.#watches.set(nodeKey, watch);
    }
    if (watch.callers.size > settings.queueLengthMax) throw new QueueFullError(settings.queueLengthMax);
    const waitMs = Math.max(2 * settings.nodeTimeoutMs, deadline - clock.now());
    const caller: Caller = { deadline, latch: new Latch(clock, waitMs, [signal, closing], afterRunning) };
    watch.callers.add(caller);
    if (watch.callers.size === 1) outside(() => void this.#run(watch));
    else watch.next?.settle(); // The deadline may come before the next regular poll.
    await caller.latch.settled;
    this.#leave(watch, caller);
    return caller;
  }

  #leave({ callers, nodeKey, next }: Watch, caller: Caller): void {
    caller.latch.settle();
    caller.timeout?.cancel();
    if (!callers.delete(caller) || callers.size > 0) return;
    this.#watches.delete(nodeKey);
    next?.settle();
  }

  async #run(watch: Watch): Promise<void> {
    const { clock } = this.#parts;
    const { callers, nodeKey, shard } = watch;
    const { notices } = shard.acquirer.home;
    const wake = () => watch.next?.settle();
    notices?.watchers.set(nodeKey, wake);
    let isListening = false;
    while (callers.size > 0) {
      // A notice, or a caller, that comes during the poll calls for another.
      const next = (watch.next = new Latch(clock, Infinity));
      const present = [...callers];
      const state = await this.#poll(watch);
      for (const caller of present) this.#report(watch, caller, state);
      if (callers.size === 0 || state.isFree) continue;
      if (!isListening) notices?.begin();
      isListening = true;
      const timer = clock.at(clock.coarseNow() + this.#pauseMs(state, notices), wake);
      await next.settled;
      timer.cancel();
    }
    notices?.unwatch(nodeKey, wake);
    if (isListening) notices?.end();
  }

  #pauseMs(
    { isKnown, freeInMs }: { readonly isKnown: boolean; readonly freeInMs: number },
    notices: Notices | undefined,
  ): number {
    const usualMs = notices?.isListening === true && isKnown ? RECHECK_MS : POLL_MS;
    return Math.min(usualMs * (0.5 + this.#parts.entropy.random()), freeInMs + EXPIRY_MS);
  }

  #report(watch: Watch, caller: Caller, state: KeyState): void {
    const { clock } = this.#parts;
    caller.state = state;
    if (state.isFree || clock.now() >= caller.deadline) this.#leave(watch, caller);
    else if (watch.callers.has(caller))
      caller.timeout ??= clock.at(caller.deadline, () => caller.latch.settle());
  }

  /** Only servers that may vote count: one that has lost its data shows every key as free. */
  async #poll({ shard: { fleets, acquirer }, nodeKey }: Watch): Promise<KeyState> {
    const fleet = fleets.of([nodeKey]);
    const place = { sinceUs: Number.MAX_SAFE_INTEGER, staysMs: 4 * RECHECK_MS, claimMs: 0, owner: "" };
    if (acquirer.home.notices?.isListening === true)
      for (const voter of fleet.voters)
        void voter.order({ op: "queue", key: nodeKey, isWatcher: true, place });
    const stateOf = (replies: Replies) => {
      const counted = replies
        .filter((_, server) => fleet.standings[server]?.kind === "votes")
        .filter(isSnapshot);
      const keys = counted.flatMap((reply) => (reply.head === undefined ? [] : reply.keys));
      const heldMs = keys.filter(({ holder }) => holder !== undefined).map(({ remainingMs }) => remainingMs);
      // One more free node may be enough.
      return {
        isFree: keys.length - heldMs.length >= fleet.quorum,
        isKnown: keys.length >= fleet.quorum,
        freeInMs: Math.min(...heldMs),
        held: heldMs.length,
      };
    };
    const replies = await readAll(
      fleet,
      [nodeKey],
      (some) => stateOf(some).isFree || stateOf(some).held >= fleet.quorum,
    );
    return { ...stateOf(replies), nodes: reportsOfReads(fleet, replies) };
  }
}
