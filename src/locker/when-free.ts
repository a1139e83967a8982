/** Waits for a key without taking it: polls with a proposal that no node grants, and queues for the release notice (Q8). */
import { nodeKeyOf } from "../acquire/call.ts";
import type { NoticeSubscription } from "../acquire/release-notices.ts";
import { outside } from "../support/callbacks.ts";
import type { Instant, Timer } from "../clock/clock.ts";
import { Latch, sleep } from "../clock/latch.ts";
import { afterRunning } from "../clock/running-time.ts";
import { ConfigError, type NodeReport, QueueFullError, QuorumUnreachableError } from "../errors.ts";
import { despitePauses } from "../node/patience.ts";
import { holderOf } from "../node/holder.ts";
import { isReservation, scoreOf } from "../node/format/claims.ts";
import type { AcquireRequest, Vote } from "../node/lock-node.ts";
import { namedOptions, number } from "../options/checks.ts";
import type { FreeOptions } from "../options/options.ts";
import { reportsOf } from "../quorum/report.ts";
import type { LockerParts } from "./environment.ts";
import type { Shard } from "./shard.ts";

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
  readonly subscription: NoticeSubscription | undefined;
  readonly ended: AbortController;
}

/** The mean interval between polls, in case a notice is lost. */
const RECHECK_MS = 500;
/** The same without notices. */
const POLL_MS = 50;
/** Redis drops a key only once its clock is past the expiry. */
const EXPIRY_MS = 2;
/** Last in every queue, so that a poll delays no acquire. It has no claim (Q9). */
const LAST_US = scoreOf(Number.MAX_SAFE_INTEGER);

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
    const state = await despitePauses(this.#parts, shards.of(nodeKeys).fleet, {
      nodeKeys,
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
    const { quorum } = shards.of([nodeKey]).backend;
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
    if (!shard.isAwake) await shard.opened(deadline(), signal);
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
      const subscription = shard.acquirer.notices?.subscribe([nodeKey]);
      watch = { shard, nodeKey, subscription, callers: new Set(), ended: new AbortController() };
      this.#watches.set(nodeKey, watch);
    }
    if (watch.callers.size > settings.queueLengthMax) throw new QueueFullError(settings.queueLengthMax);
    const waitMs = Math.max(2 * settings.nodeTimeoutMs, deadline - clock.now());
    const caller: Caller = { deadline, latch: new Latch(clock, waitMs, [signal, closing], afterRunning) };
    watch.callers.add(caller);
    if (watch.callers.size === 1) outside(() => void this.#run(watch));
    else watch.subscription?.notify(); // The deadline may come before the next regular poll.
    await caller.latch.settled;
    this.#leave(watch, caller);
    return caller;
  }

  #leave({ callers, nodeKey, ended }: Watch, caller: Caller): void {
    caller.latch.settle();
    caller.timeout?.cancel();
    if (!callers.delete(caller) || callers.size > 0) return;
    this.#watches.delete(nodeKey);
    ended.abort();
  }

  async #run(watch: Watch): Promise<void> {
    const { callers, subscription } = watch;
    try {
      while (callers.size > 0) {
        subscription?.beginAttempt();
        const present = [...callers]; // The reply may be outdated for callers that join later.
        const isQueued = subscription?.canJoin === true;
        const state = await this.#poll(watch);
        for (const caller of present) this.#report(watch, caller, state);
        if (callers.size > 0 && !state.isFree) await this.#pause(watch, state, isQueued);
      }
    } catch {
      for (const caller of callers) this.#leave(watch, caller); // The servers are gone for good, as after `close`.
    }
    subscription?.close({ isGranted: false });
  }

  #report(watch: Watch, caller: Caller, state: KeyState): void {
    const { clock } = this.#parts;
    caller.state = state;
    if (state.isFree || clock.now() >= caller.deadline) this.#leave(watch, caller);
    else if (watch.callers.has(caller))
      caller.timeout ??= clock.at(caller.deadline, () => caller.latch.settle());
  }

  async #poll({ shard, nodeKey, subscription }: Watch): Promise<KeyState> {
    const { quorum, fleetOf } = shard.backend;
    const { nodes } = await fleetOf(nodeKey);
    const { clock, entropy, settings } = this.#parts;
    const keys = [nodeKey];
    // A locker has one place per queue. If an acquire holds it, its notices reach this subscription too.
    const id = shard.acquirer.notices?.isShared(keys) === true ? undefined : subscription?.join()?.id;
    const waiter = id === undefined ? undefined : { id, sinceUs: LAST_US, leavesOthers: false };
    const proposal = 0; // Above no fence, so never granted (N7).
    const holder = holderOf("look", proposal, entropy.unique());
    const request: AcquireRequest = { op: "acquire", keys, holder, proposal, tauUs: 0, ttlMs: 1 };
    const votes: (Vote | undefined)[] = nodes.map(() => undefined);
    const heldMs: number[] = [];
    let free = 0;
    const latch = new Latch(clock, settings.nodeTimeoutMs, [], afterRunning);
    nodes.forEach((node, index) => {
      // Queues as a reader, which blocks no waiter (J5). Only the second, exclusive request detects other readers.
      if (waiter !== undefined) node.ask({ ...request, waiter, shared: keys }, () => {});
      node.ask(request, (vote) => {
        votes[index] = vote;
        if (isFreeOn(vote)) free++;
        else if (vote.kind === "refused" && vote.reason === "held")
          heldMs.push(vote.remainingMs < 0 ? Infinity : vote.remainingMs);
        if (Math.max(free, heldMs.length) >= quorum || !votes.includes(undefined)) latch.settle();
      });
    });
    await latch.settled;
    const ballot = { won: false, votes, asked: votes.map(() => true) };
    const reports = reportsOf(nodes, ballot, { nodeKeys: keys, tauUs: 0, clockWindowMs: 0 });
    return {
      isFree: free >= quorum,
      isKnown: free + heldMs.length >= quorum,
      freeInMs: Math.min(...heldMs), // One more free node may be enough.
      nodes: reports.map((report, index) =>
        isFreeOn(votes[index]) ? { ...report, reason: "free", detail: "free" } : report,
      ),
    };
  }

  async #pause({ subscription, ended }: Watch, { freeInMs }: KeyState, isQueued: boolean): Promise<void> {
    const { entropy, clock } = this.#parts;
    subscription?.open();
    if (!isQueued && subscription?.canJoin === true) return; // Just subscribed: poll again to join the queues.
    const usualMs = subscription === undefined ? POLL_MS : RECHECK_MS;
    const ms = Math.min(usualMs * (0.5 + entropy.random()), freeInMs + EXPIRY_MS);
    await (subscription?.sleep(ms, ended.signal) ?? sleep(clock, ms, [ended.signal]));
  }
}

function isFreeOn(vote: Vote | undefined): boolean {
  if (vote?.kind !== "refused") return false;
  return vote.reason === "stale" || (vote.reason === "held" && isReservation(vote.holder));
}
