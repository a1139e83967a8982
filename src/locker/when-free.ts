/**
 * Waits until nobody holds a key, and takes nothing: asks the nodes with a proposal that no node grants, and stands in their lines, so that the release of the
 * holder wakes it (Q8). All callers of this process that wait for a key share one wait.
 */
import { nodeKeyOf } from "../acquire/call.ts";
import type { NoticeSubscription } from "../acquire/release-notices.ts";
import { outside } from "../callbacks.ts";
import type { Instant, Timer } from "../clock/clock.ts";
import { type Latch, latchForAnswers, sleep } from "../clock/latch.ts";
import { ConfigError, type NodeReport, QueueFullError, QuorumUnreachableError } from "../errors.ts";
import { holderOf } from "../node/holder.ts";
import type { AcquireRequest, Vote } from "../node/lock-node.ts";
import { freeTerms } from "../options/call-options.ts";
import type { FreeOptions } from "../options/options.ts";
import { reportsOf } from "../protocol/report.ts";
import type { LockerParts } from "./environment.ts";
import type { Shard } from "./shard.ts";

/** How long a caller waits. */
export interface Patience {
  readonly deadline: Instant;
  readonly signal: AbortSignal | undefined;
}

/** The end of a wait: the same object for all callers that heard of it together. */
export interface Freed {
  /** No holder can have a quorum. */
  readonly isFree: boolean;
  /** What each node said last. */
  readonly nodes: readonly NodeReport[];
}

interface Seen extends Freed {
  /** Whether enough nodes answered to tell. */
  readonly isKnown: boolean;
  /** When the holder loses its quorum if it does nothing. */
  readonly freeInMs: number;
}

/** A wait that is in the nodes' lines looks again after about this time, since a notice may be lost. */
const RECHECK_MS = 500;
/** The same where no notice can come. */
const POLL_MS = 50;
/** Redis drops a key when its clock has passed the expiry. */
const EXPIRY_MS = 2;
/** The last place in each line, so that nobody who wants the key waits for a look. An exact integer, and odd as that of a reader. */
const LAST_US = Number.MAX_SAFE_INTEGER;

export class FreeWaits {
  readonly #parts: LockerParts;
  readonly #waits = new Map<string, FreeWait>();

  constructor(parts: LockerParts) {
    this.#parts = parts;
  }

  /** See `Locker.whenFree`. */
  async whenFree(key: string, given: FreeOptions): Promise<boolean> {
    const { settings, clock } = this.#parts;
    const { waitMs, signal } = freeTerms(given, settings);
    if (settings.readOnly) throw new ConfigError("a locker with the option readOnly waits for no key");
    const nodeKey = nodeKeyOf(key, settings);
    signal?.throwIfAborted();
    const { isFree } = await this.wait(nodeKey, { deadline: clock.coarseNow() + waitMs, signal });
    return isFree;
  }

  /**
   * Settles when the key is free, or when the patience is over; every caller gets one look. Rejects with the reason of the caller's signal, with a
   * `LockerClosedError`, and with a `QuorumUnreachableError` where too few nodes could say anything at the end.
   */
  async wait(nodeKey: string, patience: Patience): Promise<Freed> {
    const { shards } = this.#parts;
    const { queueLengthMax } = this.#parts.settings;
    const { deadline, signal } = patience;
    shards.refuseClosed();
    const shard = shards.of([nodeKey]);
    if (!shard.isOpen) await shard.opened(deadline, signal);
    const wait = this.#waits.get(nodeKey) ?? new FreeWait(this.#parts, shard, nodeKey, this.#waits);
    if (wait.size > queueLengthMax) throw new QueueFullError(queueLengthMax);
    const seen = await wait.join(patience);
    if (seen?.isFree === true) return seen;
    signal?.throwIfAborted();
    shards.refuseClosed();
    if (seen?.isKnown === true) return seen;
    const { quorum } = shard.deciders;
    throw new QuorumUnreachableError("it is unknown whether the key is free", quorum, seen?.nodes ?? []);
  }
}

interface Caller {
  readonly deadline: Instant;
  /** At the deadline, once the nodes have said something: until then a short patience lasts longer. */
  end?: Timer;
  readonly latch: Latch;
  seen: Seen | undefined;
}

/** The wait for one key. It ends with its last caller, and is among `waits` until then. */
class FreeWait {
  readonly #parts: LockerParts;
  readonly #shard: Shard;
  readonly #nodeKey: string;
  readonly #waits: Map<string, FreeWait>;
  readonly #callers = new Set<Caller>();
  readonly #subscription: NoticeSubscription | undefined;
  /** Aborts when nobody waits any more. */
  readonly #deserted = new AbortController();

  constructor(parts: LockerParts, shard: Shard, nodeKey: string, waits: Map<string, FreeWait>) {
    this.#parts = parts;
    this.#shard = shard;
    this.#nodeKey = nodeKey;
    this.#waits = waits;
    this.#subscription = shard.acquirer.notices?.subscribe([nodeKey]);
    waits.set(nodeKey, this);
  }

  get size(): number {
    return this.#callers.size;
  }

  /** Answers with what was seen last; undefined where the caller has seen nothing. */
  async join({ deadline, signal }: Patience): Promise<Seen | undefined> {
    const { clock, closing, settings } = this.#parts;
    const leastMs = 2 * settings.nodeTimeoutMs;
    const latch = latchForAnswers(clock, Math.max(leastMs, deadline - clock.now()), [signal, closing]);
    const caller: Caller = { deadline, latch, seen: undefined };
    this.#callers.add(caller);
    // Where the servers are gone for good, as after a close.
    const giveUp = (): void => this.#callers.forEach((each) => each.latch.settle());
    if (this.#callers.size === 1) outside(() => void this.#run().catch(giveUp));
    else this.#subscription?.notify(); // A short patience is no longer than the rest between two looks.
    await latch.settled;
    this.#leave(caller);
    return caller.seen;
  }

  #leave(caller: Caller): void {
    caller.end?.cancel();
    if (!this.#callers.delete(caller) || this.#callers.size > 0) return;
    this.#waits.delete(this.#nodeKey);
    this.#deserted.abort();
  }

  async #run(): Promise<void> {
    try {
      while (this.#callers.size > 0) {
        this.#subscription?.forget();
        // An answer says nothing to those who come while it is on its way.
        const asked = [...this.#callers];
        const isInLine = this.#subscription?.canJoin === true;
        const seen = await this.#look();
        this.#tell(asked, seen);
        if (this.#callers.size > 0 && !seen.isFree) await this.#rest(seen, isInLine);
      }
    } finally {
      this.#subscription?.close({ isGranted: false });
    }
  }

  /** Those who need not wait any more, or cannot, leave. */
  #tell(callers: readonly Caller[], seen: Seen): void {
    const { clock } = this.#parts;
    const now = clock.now();
    for (const caller of callers) {
      caller.seen = seen;
      if (seen.isFree || now >= caller.deadline) {
        caller.latch.settle();
        this.#leave(caller);
      } else if (this.#callers.has(caller))
        caller.end ??= clock.at(caller.deadline, () => caller.latch.settle());
    }
  }

  /** Asks all nodes for the key in vain, which can take a place in their lines and never the key. */
  async #look(): Promise<Seen> {
    const { quorum, homeOf } = this.#shard.deciders;
    const { nodes } = await homeOf(this.#nodeKey);
    const { clock, entropy, settings } = this.#parts;
    const keys = [this.#nodeKey];
    // A locker has one place in each line. Where an acquire has it, its notices come here, too.
    const hasPlace = this.#shard.acquirer.notices?.isShared(keys) === true;
    const id = hasPlace ? undefined : this.#subscription?.join()?.id;
    const waiter = id === undefined ? undefined : { id, sinceUs: LAST_US, leavesOthers: false };
    const proposal = 0; // Not above any fence, so that no node grants it (N7).
    const holder = holderOf("look", proposal, entropy.unique());
    const request: AcquireRequest = { op: "acquire", keys, holder, proposal, tauUs: 0, ttlMs: 1 };
    const votes: (Vote | undefined)[] = nodes.map(() => undefined);
    const heldMs: number[] = [];
    let free = 0;
    const latch = latchForAnswers(clock, settings.nodeTimeoutMs);
    nodes.forEach((node, index) => {
      // A reader in line holds up nobody (J5). It is not told whether other readers have the key: the second request asks that.
      if (waiter !== undefined) node.ask({ ...request, waiter, shared: keys }, () => {});
      node.ask(request, (vote) => {
        votes[index] = vote;
        if (isFreeOn(vote)) free++;
        else if (vote.kind === "refused" && vote.reason === "held")
          heldMs.push(vote.remainingMs < 0 ? Infinity : vote.remainingMs);
        // Enough nodes say the same, or all have answered.
        if (Math.max(free, heldMs.length) >= quorum || !votes.includes(undefined)) latch.settle();
      });
    });
    await latch.settled;
    const ballot = { won: false, votes, asked: votes.map(() => true), complete: () => Promise.resolve() };
    const reports = reportsOf(nodes, ballot, { nodeKeys: keys, tauUs: 0, clockWindowMs: 0 });
    return {
      isFree: free >= quorum,
      isKnown: free + heldMs.length >= quorum,
      freeInMs: Math.min(...heldMs), // One node more that is free may be enough.
      nodes: reports.map((report, index) =>
        isFreeOn(votes[index]) ? { ...report, reason: "free", detail: "free" } : report,
      ),
    };
  }

  async #rest({ freeInMs }: Seen, isInLine: boolean): Promise<void> {
    const { entropy, clock } = this.#parts;
    const subscription = this.#subscription;
    const { signal } = this.#deserted;
    subscription?.open();
    // It listens, and stands in no line yet: the next look, at once, joins the lines.
    if (!isInLine && subscription?.canJoin === true) return;
    const usualMs = subscription === undefined ? POLL_MS : RECHECK_MS;
    const ms = Math.min(usualMs * (0.5 + entropy.random()), freeInMs + EXPIRY_MS);
    if (subscription !== undefined) await subscription.sleep(ms, signal);
    else await sleep(clock, ms, [signal]);
  }
}

function isFreeOn(vote: Vote | undefined): boolean {
  return vote?.kind === "refused" && vote.reason === "stale";
}
