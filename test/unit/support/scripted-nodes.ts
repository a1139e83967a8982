/** The kernel on three nodes that reply only when the test says so. A validity is 2 ms less than its ttl, and τ is the client's time. */
import { afterEachPause } from "../../../src/clock/running-time.ts";
import { VirtualClock } from "../../../lab/sim/virtual-clock.ts";
import { type DetectedLoss, type LeaseLimits, LeaseState } from "../../../src/lease/lease-state.ts";
import { LockKeys } from "../../../src/lease/lock-keys.ts";
import type { Faulted, LockNode, Request, Vote } from "../../../src/node/lock-node.ts";
import { attempt, type AttemptRequest, type RefusalKind } from "../../../src/quorum/attempt.ts";
import type { KernelContext, Poll } from "../../../src/quorum/context.ts";
import { Grant, type VotedLock } from "../../../src/quorum/held-lock.ts";
import type { Tally } from "../../../src/quorum/tally.ts";
import { votesOf } from "./votes.ts";

export const TTL_MS = 10_000;
export const VALID_MS = TTL_MS - 2;
export const TIMEOUT: Faulted = { kind: "faulted", reason: "timeout", detail: "", sent: true };
export const WAITER = { id: "waiter", sinceUs: 2, leavesOthers: true };

export class ScriptedNodes {
  readonly clock = new VirtualClock(0);
  /** The requests that each node has received. */
  readonly requests: Request[][] = [[], [], []];
  readonly polls: Poll[] = [];
  /** The fences that the client has learned. */
  readonly learned: number[] = [];
  /** The instant until which the last release is repeated. */
  releasesUntil: number | undefined;
  /** What `readAll` finds on each node: the holder of each key, separated by commas, or `fault` for a timeout. */
  holders: readonly string[] = [];
  readonly context: KernelContext;
  readonly #replies: ((vote: Vote) => void)[][] = [[], [], []];
  #timeOut = () => {};

  constructor(rules: Partial<KernelContext["rules"]> = {}) {
    let proposal = 100;
    this.context = {
      voters: {
        nodes: this.requests.map((_, index) => this.#node(index)),
        quorum: 2,
        poll: (tally, poll) => this.#poll(tally, poll),
      },
      rules: { driftFactor: 0, clockWindowMs: 0, nodeTimeoutMs: 250, maxTtlMs: 100_000, ...rules },
      clock: this.clock,
      entropy: { random: () => 0, unique: () => "unique" },
      nodeTime: { estimateUs: (now) => now * 1_000 },
      proposals: { next: () => ++proposal, learn: (_, fence) => void this.learned.push(fence) },
      limitExtension: (extend) => extend(),
      afterEachPause: (ms, run) => afterEachPause(this.clock, ms, run),
      release: () => Promise.reject(new Error("not part of the kernel")),
      readAll: (_, onReply) => {
        const replyOf = (holders: string) =>
          holders === "fault"
            ? TIMEOUT
            : {
                nowUs: 0,
                marker: undefined,
                keys: holders.split(",").map((holder) => ({ holder, remainingMs: 1, fence: 1 })),
              };
        for (const [index, holder] of this.holders.entries()) {
          const isDecided = onReply(replyOf(holder), index);
          if (isDecided) break;
        }
        return Promise.resolve();
      },
    };
  }

  /** Gives the nodes these first floors, as new incarnations do. */
  setFloors(...floors: (number | undefined)[]): void {
    this.context.voters.nodes.forEach((node, index) => Object.assign(node, { firstFloor: floors[index] }));
  }

  /** The last request to each node. */
  get latest(): (Request | undefined)[] {
    return this.requests.map((requests) => requests.at(-1));
  }

  /** Each node replies to its latest or oldest open request: see `votesOf`. */
  async reply(
    votes: string | readonly (Vote | undefined)[],
    to: "latest" | "oldest" = "latest",
  ): Promise<void> {
    await this.clock.advance(0);
    for (const [index, vote] of (typeof votes === "string" ? votesOf(votes) : votes).entries())
      if (vote !== undefined) this.#replies[index]?.splice(to === "latest" ? -1 : 0, 1)[0]?.(vote);
    await this.clock.advance(0);
  }

  /** Runs a round, which times out unless these votes decide it. */
  async round<T>(work: Promise<T>, votes: string | readonly (Vote | undefined)[], tookMs = 0): Promise<T> {
    await this.clock.advance(0);
    this.clock.skip(tookMs);
    await this.reply(votes);
    this.#timeOut();
    return work;
  }

  attempt(more: Partial<AttemptRequest> = {}, why: RefusalKind = "held", from?: VotedLock) {
    const call = { nodeKeys: ["k"], owner: "me", ttlMs: TTL_MS, minValidityMs: 1, ...more };
    const plan = { timeoutMs: 250, waiter: WAITER, deny: () => ({ why }), end: <T>(outcome: T) => outcome };
    return attempt(this.context, call, plan, from);
  }

  async acquire(votes = "g g g", more: Partial<AttemptRequest> = {}) {
    const grant = await this.round(this.attempt(more), votes);
    if (!(grant instanceof Grant)) throw new Error(`${votes} is no grant`);
    const { nodeKeys, sharedKeys } = grant.lock;
    const asked = new LockKeys(nodeKeys, { shared: sharedKeys !== undefined }, { keyPrefix: "" });
    const limits = { asked, maxHoldMs: Infinity, lockDelayMs: 0, reserveMs: 0 };
    const lease = (own: Partial<LeaseLimits> = {}) =>
      new RecordingLease(grant, { ...limits, ...own }, this.clock);
    return { grant, lock: grant.lock as VotedLock, lease };
  }

  #poll(tally: Tally, poll: Poll): Promise<void> {
    this.polls.push(poll);
    return new Promise((resolve) => {
      this.#timeOut = () => resolve(tally.isClosed ? undefined : tally.close(TIMEOUT));
      tally.askAll(() => tally.isClosed && resolve());
    });
  }

  #node(index: number): LockNode {
    const ask: LockNode["ask"] = (request, reply) => {
      this.requests[index]?.push(request);
      this.#replies[index]?.push(reply);
    };
    const ensureReleased: LockNode["ensureReleased"] = (request, until, reply) => {
      this.releasesUntil = until;
      ask(request, reply);
    };
    const name = `n${index}`;
    return {
      name,
      identity: name,
      isHealthy: true,
      extendsTogether: true,
      ask,
      ensureReleased,
      inspect: () => {},
    };
  }
}

class RecordingLease extends LeaseState<DetectedLoss> {
  readonly events: string[] = [];

  protected afterRunningFor(ms: number, run: () => void) {
    return this.clock.at(this.clock.now() + ms, run);
  }

  override end(): void {
    super.end();
  }

  override atExpiry(run: () => void): void {
    super.atExpiry(run);
  }

  onLateExtension({ t0 }: Tally): void {
    this.events.push(`extended at ${t0}`);
  }

  protected onWatched(): void {}

  protected onLost(cause: DetectedLoss): void {
    this.events.push(cause);
  }

  protected onAborted(): void {
    this.events.push("aborted");
  }

  protected reasonFor(cause: DetectedLoss): DetectedLoss {
    return cause;
  }
}
