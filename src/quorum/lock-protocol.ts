/**
 * Connects the kernel to what can only cost time: the limits (C8), timeouts and the nodes' queues.
 * Trusted: the kernel relies on this file to report each node's reply to a read once, and as that node's, since an adoption relies on
 * it (spec/audit.md).
 */
import type { Instant, Timer } from "../clock/clock.ts";
import { afterEachPause } from "../clock/running-time.ts";
import { reliableMs } from "../clock/validity.ts";
import { readAll } from "../node/inspection.ts";
import type { Waiter } from "../node/lock-node.ts";
import { abandonedBy } from "./abandoned.ts";
import { adopt, type Adoption, type DetachedLock } from "./adopt.ts";
import type { AttemptLimit } from "./attempt-limit.ts";
import { attempt, type AttemptPlan, type AttemptRequest } from "./attempt.ts";
import type { ClientContext, KernelContext } from "./context.ts";
import type { AttemptOptions, Denial, HandOver, LockProtocol } from "./contract.ts";
import { denialOf, queuedDenial } from "./denial.ts";
import { extendTogether } from "./extend-together.ts";
import { handOver } from "./hand-over.ts";
import type { Grant, HeldLock, ReleaseReport, VotedLock } from "./held-lock.ts";
import { Queueing } from "./queueing.ts";
import { Release } from "./release.ts";
import { isClockVote } from "./report.ts";
import { attemptTimeoutMs } from "./silence.ts";
import type { Tally } from "./tally.ts";

/** How often a batched extension is repeated if it arrived too late (N8). Extending each lock alone would take even longer. */
const LATE_REPEATS = 8;
/** What a lock in a batch costs, beside one that is extended alone (C8). With less, so many are in flight that they arrive too late. */
const BATCHED_WEIGHT = 1 / 2;

export interface ProtocolContext extends ClientContext {
  readonly attemptLimit: AttemptLimit;
  readonly extensionLimit: AttemptLimit;
}

export class VotingProtocol implements LockProtocol, KernelContext {
  readonly voters: ProtocolContext["voters"];
  readonly shardName: string;
  readonly rules: ProtocolContext["rules"];
  readonly clock: ProtocolContext["clock"];
  readonly entropy: ProtocolContext["entropy"];
  readonly nodeTime: ProtocolContext["nodeTime"];
  readonly proposals: ProtocolContext["proposals"];
  readonly attemptLimit: AttemptLimit;
  readonly extensionLimit: AttemptLimit;
  #queued: Denial | undefined;
  readonly #freeUnusedSlot = (): void => this.attemptLimit.freeSlot(-Infinity);

  constructor(context: ProtocolContext) {
    this.voters = context.voters;
    this.shardName = context.shardName ?? "";
    this.rules = context.rules;
    this.clock = context.clock;
    this.entropy = context.entropy;
    this.nodeTime = context.nodeTime;
    this.proposals = context.proposals;
    this.attemptLimit = context.attemptLimit;
    this.extensionLimit = context.extensionLimit;
  }

  attempt(request: AttemptRequest, options?: AttemptOptions): Promise<Grant | Denial> {
    const { attemptLimit } = this;
    if (!attemptLimit.hasRoom && options?.bypassesLimit !== true)
      return attemptLimit.waitForSlot().then(() => this.#start(request, options));
    attemptLimit.takeSlot();
    return this.#start(request, options);
  }

  release(lock: HeldLock, beganAt?: Instant, endsAt?: Instant): Promise<ReleaseReport> {
    return new Release(this, lock, beganAt, endsAt).report;
  }

  afterEachPause(ms: number, run: () => void): Timer {
    return afterEachPause(this.clock, ms, run);
  }

  async limitExtension<T extends { readonly tally?: Tally | undefined }>(
    extend: () => Promise<T>,
    weight?: number,
  ): Promise<T> {
    const { extensionLimit } = this;
    if (extensionLimit.hasRoom) extensionLimit.takeSlot(weight);
    else await extensionLimit.waitForSlot(weight);
    const outcome = await extend();
    const { tally } = outcome;
    if (tally?.won === false) narrow(extensionLimit, tally);
    extensionLimit.freeSlot(tally?.t0 ?? -Infinity, weight);
    return outcome;
  }

  readAll(...[nodeKeys, onReply]: Parameters<KernelContext["readAll"]>): Promise<void> {
    return readAll(this.voters.nodes, nodeKeys, this.clock, this.rules.nodeTimeoutMs, onReply);
  }

  adopt(detached: DetachedLock, ttlMs: number, minValidityMs: number): Promise<Adoption> {
    return adopt(this, detached, ttlMs, minValidityMs);
  }

  handOver(from: HeldLock, request: AttemptRequest): Promise<HandOver> {
    this.attemptLimit.takeSlot(); // A handover never waits for a slot, or the key would sit idle (C8).
    return handOver(from as VotedLock, request, new Plan(this, request));
  }

  get extendTogether(): LockProtocol["extendTogether"] {
    if (!this.voters.nodes.every((node) => node.extendsTogether === true)) return undefined;
    return async (due, ttlMs) => {
      for (let repeats = 0; repeats <= LATE_REPEATS; repeats++) {
        const extend = () => extendTogether(due() as VotedLock[], ttlMs);
        const { tally } = await this.limitExtension(extend, Math.ceil(due().length * BATCHED_WEIGHT));
        if (tally === undefined || tally.won || !tally.votes.some(isClockVote)) return;
      }
    };
  }

  /** The call has its slot in the limit. It makes no attempt if it has ended meanwhile, or starts in the nodes' queue (Q5). */
  #start(request: AttemptRequest, options: AttemptOptions | undefined): Promise<Grant | Denial> {
    if (options?.hasEnded === true) {
      // Not at once: the next call would start, and draining 100,000 ended calls in one turn would delay extensions.
      this.clock.whenRead(this.#freeUnusedSlot);
      return new Promise<never>(() => {});
    }
    if (options?.startsInQueue?.(this.#freeUnusedSlot) === true) {
      this.#queued ??= queuedDenial(this);
      return Promise.resolve(this.#queued);
    }
    return attempt(this, request, new Plan(this, request, options));
  }
}

/** Narrows the limit of the servers that a failed request reached too late (C8, N8). */
function narrow(limit: AttemptLimit, { t0, tauUs, votes }: Tally): void {
  const late = votes.map((vote) => isClockVote(vote) && vote.nowUs > tauUs);
  if (late.includes(true)) limit.narrow(t0, late);
}

class Plan implements AttemptPlan<Denial> {
  readonly isAttempt = true;
  readonly breaksTie: boolean;
  readonly timeoutMs: number;
  readonly longestMs: number;
  readonly waiter: Waiter | undefined;
  readonly queueing: Queueing | undefined;
  readonly #context: ProtocolContext;
  readonly #nodeKeys: readonly string[];

  constructor(context: ProtocolContext, call: AttemptRequest, options?: AttemptOptions) {
    const { nodeTimeoutMs } = context.rules;
    const validMs = reliableMs(call.ttlMs, context.rules);
    this.breaksTie = options?.breaksTie === true;
    this.longestMs = validMs - call.minValidityMs;
    const longerMs = options?.timeoutsInARow ? attemptTimeoutMs(nodeTimeoutMs, options.timeoutsInARow) : 0;
    this.timeoutMs = Math.max(Math.min(nodeTimeoutMs, validMs), Math.min(longerMs, this.longestMs));
    const place = options?.queuePlace?.();
    this.queueing = place && new Queueing(context, call, place);
    this.waiter = this.queueing?.waiter;
    this.#context = context;
    this.#nodeKeys = call.nodeKeys;
  }

  deny(tally: Tally, isRepeat: boolean, holder: string): Denial {
    const abandoned = abandonedBy(this.#context.rules);
    abandoned.note(holder, tally);
    const denial = denialOf(tally, this.#nodeKeys, this.#context, isRepeat, abandoned);
    if (denial.why === "stale" || denial.why === "unreachable") narrow(this.#context.attemptLimit, tally);
    return denial;
  }

  end<Outcome extends Grant | Denial>(outcome: Outcome): Outcome {
    this.#context.attemptLimit.freeSlot(outcome.tally?.t0 ?? -Infinity);
    if (outcome.kind === "granted" && outcome.tally !== undefined) this.queueing?.onGranted(outcome.tally);
    return outcome;
  }
}
