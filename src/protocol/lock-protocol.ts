/** Connects the kernel to what can only cost time: the limits (C8), timeouts and the nodes' queues. */
import type { Instant } from "../clock/clock.ts";
import { validityMs } from "../clock/validity.ts";
import { readAll } from "../node/inspection.ts";
import type { Vote, Waiter } from "../node/lock-node.ts";
import { adopt, type Adoption, type DetachedLock } from "./adopt.ts";
import type { AttemptLimit } from "./attempt-limit.ts";
import { attempt, type AttemptPlan, type AttemptRequest } from "./attempt.ts";
import type { ClientContext, KernelContext } from "./context.ts";
import type { AttemptWay, Denial, HandOver, LockProtocol, QueuePlace } from "./contract.ts";
import { denialOf, queuedDenial } from "./denial.ts";
import { extendTogether } from "./extend-together.ts";
import { handOver } from "./hand-over.ts";
import type { Grant, HeldLock, VotedLock } from "./held-lock.ts";
import { release } from "./release.ts";
import { isHeldVote } from "./report.ts";
import { attemptTimeoutMs } from "./silence.ts";
import type { Tally } from "./tally.ts";

/** Repeats of a common extension that arrived too late (N8). Single extensions would be later still. */
const LATE_REPEATS = 8;

export interface ProtocolContext extends ClientContext {
  readonly attemptLimit: AttemptLimit;
  readonly extensionLimit: AttemptLimit;
}

export class VotingProtocol implements LockProtocol {
  readonly #context: ProtocolContext & KernelContext;
  #queued: Denial | undefined;
  readonly #leaveUnused = (): void => this.#context.attemptLimit.leave(-Infinity);

  constructor(context: ProtocolContext) {
    const { clock, extensionLimit, rules, voters } = context;
    this.#context = {
      ...context,
      release: (lock, beganAt, endsAt) => release(context, lock, beganAt, endsAt),
      readAll: (nodeKeys, onReply) => readAll(voters.nodes, nodeKeys, clock, rules.nodeTimeoutMs, onReply),
      async limitExtension(extend) {
        if (extensionLimit.hasRoom) extensionLimit.enter();
        else await extensionLimit.entered();
        const outcome = await extend();
        const { tally } = outcome;
        if (tally !== undefined && cameTooLate(tally)) extensionLimit.narrow(tally.t0, tally.votes);
        extensionLimit.leave(tally?.t0 ?? -Infinity);
        return outcome;
      },
    };
  }

  attempt(request: AttemptRequest, way?: AttemptWay): Promise<Grant | Denial> {
    const { attemptLimit } = this.#context;
    if (!attemptLimit.hasRoom && way?.goesFirst !== true)
      return attemptLimit.entered().then(() => this.#start(request, way));
    attemptLimit.enter();
    return this.#start(request, way);
  }

  adopt(detached: DetachedLock, ttlMs: number, minValidityMs: number): Promise<Adoption> {
    return adopt(this.#context, detached, ttlMs, minValidityMs);
  }

  async handOver(from: HeldLock, request: AttemptRequest): Promise<HandOver> {
    this.#context.attemptLimit.enter(); // C8: it never waits, or the key would sit idle.
    const plan = new Plan(this.#context, request);
    const handed = await handOver(from as VotedLock, request, plan);
    plan.end(handed.outcome);
    return handed;
  }

  get extendTogether(): LockProtocol["extendTogether"] {
    if (!this.#context.voters.nodes.every((node) => node.extendsTogether === true)) return undefined;
    return async (due, ttlMs) => {
      for (let repeats = 0; repeats <= LATE_REPEATS; repeats++) {
        const { tally } = await this.#context.limitExtension(() =>
          extendTogether(due() as VotedLock[], ttlMs),
        );
        if (tally === undefined || !cameTooLate(tally)) return;
      }
    };
  }

  #start(request: AttemptRequest, way?: AttemptWay): Promise<Grant | Denial> {
    const context = this.#context;
    if (way?.hasEnded === true) {
      context.clock.whenRead(this.#leaveUnused); // Draining 100,000 calls in one turn would delay extensions.
      return new Promise<never>(() => {});
    }
    if (way?.startsInQueue?.(this.#leaveUnused))
      return Promise.resolve((this.#queued ??= queuedDenial(context)));
    const plan = new Plan(context, request, way);
    return attempt(context, request, plan).then(plan.end);
  }
}

/** N8. If a quorum granted anyway, the refusal comes from one wrong clock and not from load. */
function cameTooLate({ won, votes }: Tally): boolean {
  return !won && votes.some((vote) => vote?.kind === "refused" && vote.reason === "clock");
}

class Plan implements AttemptPlan<Denial> {
  readonly isAttempt = true;
  readonly probeFirst: boolean;
  readonly timeoutMs: number;
  readonly patienceMs: number;
  readonly #context: ProtocolContext;
  readonly #nodeKeys: readonly string[];
  readonly #way: AttemptWay | undefined;
  #place: QueuePlace | undefined;

  constructor(context: ProtocolContext, call: AttemptRequest, way?: AttemptWay) {
    const { nodeTimeoutMs } = context.rules;
    const validMs = validityMs(call.ttlMs, context.rules);
    this.probeFirst = way?.probeFirst === true;
    this.patienceMs = validMs - call.minValidityMs;
    const longerMs = way?.silences ? attemptTimeoutMs(nodeTimeoutMs, way.silences) : 0;
    this.timeoutMs = Math.max(Math.min(nodeTimeoutMs, validMs), Math.min(longerMs, this.patienceMs));
    this.#context = context;
    this.#nodeKeys = call.nodeKeys;
    this.#way = way;
  }

  waiter(t0: Instant, tauUs: number): Waiter | undefined {
    this.#place = this.#way?.queuePlace?.();
    if (this.#place === undefined) return undefined;
    const { id, since, leavesOthers } = this.#place;
    return { id, sinceUs: tauUs - Math.round((t0 - since) * 1_000), leavesOthers };
  }

  deny(tally: Tally, isRepeat: boolean): Denial {
    const { attemptLimit, rules } = this.#context;
    const denial = denialOf(tally, this.#nodeKeys, rules, isRepeat);
    const isLate = (vote?: Vote) =>
      vote?.kind === "refused" && vote.reason === "clock" && vote.nowUs > tally.tauUs;
    if ((denial.why === "stale" || denial.why === "unreachable") && tally.votes.some(isLate))
      attemptLimit.narrow(tally.t0, tally.votes);
    return denial;
  }

  readonly end = (outcome: Grant | Denial): Grant | Denial => {
    const { attemptLimit, voters } = this.#context;
    attemptLimit.leave(outcome.tally?.t0 ?? -Infinity);
    if (outcome.kind === "denied" || this.#place === undefined) return outcome;
    // Q2: a node that refused has queued the winner, and would keep readers out for it (J5).
    const request = { op: "leave", keys: this.#nodeKeys, waiter: this.#place.id } as const;
    const leave = (vote: Vote | undefined, index: number) =>
      isHeldVote(vote) && voters.nodes[index]?.ask(request, () => {});
    outcome.tally?.votes.forEach(leave);
    outcome.tally?.onLateVote(leave);
    return outcome;
  };
}
