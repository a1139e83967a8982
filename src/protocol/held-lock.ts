/**
 * A lock that the nodes granted to this client, and the operations on it: extend (K3, K4, E2), verify, release (K5), hand over (X1), adopt
 * (H1). The same object undoes a failed attempt (C5), since for the nodes both are releases.
 */
import { assert } from "../assert.ts";
import { type Clock, deadline, type Entropy, type Instant, type Timer } from "../clock/clock.ts";
import { within } from "../clock/latch.ts";
import type { NodeTime } from "../clock/node-time.ts";
import {
  agreeing,
  surelyExpiredMs,
  ttlForValidityMs,
  validityMs,
  type ValidityRules,
} from "../clock/validity.ts";
import type { NodeReport } from "../errors.ts";
import { readAll } from "../node/inspection.ts";
import type { Extended, ExtendRequest, Request, SharedKeys, Vote } from "../node/lock-node.ts";
import { isHeldBy } from "../node/readers.ts";
import type { AttemptLimit } from "./attempt-limit.ts";
import type { Adoption, AttemptRequest, HandOver, HeldLock, ReleaseReport, Renewal } from "./contract.ts";
import type { VotingProtocol } from "./lock-protocol.ts";
import { NodeStandings } from "./node-standings.ts";
import type { Proposals } from "./proposals.ts";
import { reportsOf } from "./report.ts";
import type { Ballot, Voters } from "./voters.ts";

const NO_NODES: readonly string[] = [];
const NO_INDICES: readonly number[] = [];
const NO_REPORTS = (): NodeReport[] => [];

type Findings = Awaited<ReturnType<HeldLock["verify"]>>;

/** What all attempts and locks of a client work with. */
export interface ProtocolContext {
  readonly voters: Voters;
  readonly rules: ValidityRules & { readonly nodeTimeoutMs: number; readonly maxTtlMs: number };
  readonly clock: Clock;
  readonly entropy: Entropy;
  readonly nodeTime: NodeTime;
  readonly proposals: Proposals;
  readonly attemptLimit: AttemptLimit;
  readonly extensionLimit: AttemptLimit;
}

export class VotedLock implements HeldLock, Extended {
  readonly nodeKeys: readonly string[];
  readonly holder: string;
  readonly fence: number;
  sharedKeys: SharedKeys;
  keeper: HeldLock["keeper"] = undefined;
  /** Releases carry this proposal, so that nodes refuse late top-ups too (K4). */
  largestProposal: number;
  ttlMs = 0;
  extendedAt: Instant = -Infinity;
  validUntil: Instant = -Infinity;
  hasToldWaiter = false;
  waiting = 0;
  wire: Extended["wire"];
  readonly #context: ProtocolContext;
  readonly #protocol: VotingProtocol;
  readonly #standings: NodeStandings;
  /** What the nodes said to the last extension, where it failed; votes that came later are in it, too. */
  #whyFailed: () => NodeReport[] = NO_REPORTS;
  /** After this instant no node holds the lock, whatever messages were lost. */
  #expiresBy: Instant = -Infinity;

  constructor(
    context: ProtocolContext,
    protocol: VotingProtocol,
    { nodeKeys, sharedKeys }: Pick<AttemptRequest, "nodeKeys" | "sharedKeys">,
    holder: string,
    fence: number,
    largestProposal: number = fence,
  ) {
    this.#context = context;
    this.#protocol = protocol;
    this.#standings = new NodeStandings(context.voters.nodes.length);
    this.nodeKeys = nodeKeys;
    this.sharedKeys = sharedKeys;
    this.holder = holder;
    this.fence = fence;
    this.largestProposal = largestProposal;
  }

  /** K3: a lock of one key, which all nodes have. */
  get isPlain(): boolean {
    return this.nodeKeys.length === 1 && this.sharedKeys === undefined && this.#standings.isOnAllNodes;
  }

  get isOnAllNodes(): boolean {
    return this.#standings.isOnAllNodes;
  }

  share(): void {
    this.sharedKeys = this.nodeKeys;
  }

  /** Records the votes of the acquire that was asked at `t0`. */
  recordBallot(ballot: Ballot, t0: Instant, ttlMs: number): void {
    this.#count(ballot);
    this.noteRequest(t0, ttlMs);
    this.#promise(t0, ttlMs, t0 + validityMs(ttlMs, this.#context.rules));
  }

  /** Records one vote, in time or after the verdict: on the node a late grant holds the lock all the same. */
  recordVote(index: number, vote: Vote): void {
    this.#standings.recordVote(index, vote);
    if (vote.kind === "refused" && (vote.reason === "held" || vote.reason === "stale")) {
      this.#context.proposals.learn(this.nodeKeys, vote.fence);
    }
  }

  extend(ttlMs: number, until: Instant = Infinity): Promise<Renewal> {
    const { extensionLimit, voters } = this.#context;
    // E2: votes that came after the last extension had failed may prove it. The lock must not be put back.
    if (this.#standings.isGoneFrom(voters.quorum))
      return Promise.resolve({ kind: "lost", cause: "gone", reports: this.#whyFailed });
    // C8, before the clock is read: extensions wait for each other, and never behind attempts.
    if (!extensionLimit.hasRoom) return extensionLimit.entered().then(() => this.#extend(ttlMs, until));
    extensionLimit.enter();
    return this.#extend(ttlMs, until);
  }

  /** A process may hold thousands of leases, so this creates few objects. */
  #extend(askedTtlMs: number, until: Instant): Promise<Renewal> {
    const { clock, voters, rules, extensionLimit } = this.#context;
    const t0 = clock.now();
    const remainingMs = this.validUntil - t0;
    if (remainingMs <= 0) {
      extensionLimit.leave(t0);
      return Promise.resolve({ kind: "lost", cause: "expired", reports: () => [] });
    }
    // A shorter ttl would end the promised validity early on some nodes.
    const leastTtlMs = ttlForValidityMs(remainingMs, rules);
    const wantedTtlMs =
      until === Infinity ? askedTtlMs : Math.min(askedTtlMs, ttlForValidityMs(until - t0, rules));
    const ttlMs = Math.min(Math.max(wantedTtlMs, leastTtlMs), rules.maxTtlMs);
    this.noteRequest(t0, ttlMs);
    const extend = this.extendRequest(ttlMs, t0);
    const heldBefore = this.#standings.holders();
    let topUp: Request | undefined;
    let decided: Ballot | undefined;
    const polled = voters.poll({
      request: (index) => {
        if (this.#mayBeOn(index)) return extend;
        this.#standings.restore(index);
        return (topUp ??= this.#topUp(extend));
      },
      counts: (index) => heldBefore[index] === true, // E2
      timeoutMs: Math.min(rules.nodeTimeoutMs, remainingMs / 2),
      // A busy server answers a later request no sooner.
      patienceMs: remainingMs,
      late: (index, vote) => {
        this.recordVote(index, vote);
        if (decided?.won === false && heldBefore[index] === true)
          this.extendedLate(withVote(decided, index, vote), t0, ttlMs, heldBefore);
      },
    });
    return polled.then((ballot) => {
      decided = ballot;
      if (cameTooLate(ballot)) extensionLimit.narrow(t0);
      extensionLimit.leave(t0);
      return this.#extended(ballot, t0, ttlMs, clock.now());
    });
  }

  /** A node may have the lock for this ttl from now on, whatever the client learns of it. */
  noteRequest(t0: Instant, ttlMs: number): void {
    this.#expiresBy = Math.max(this.#expiresBy, t0 + surelyExpiredMs(ttlMs, this.#context.rules));
  }

  /** The nodes have answered an extension that was asked for at `t0`, and their answers were there at `at`. */
  #extended(ballot: Ballot, t0: Instant, ttlMs: number, at: Instant): Renewal {
    if (this.renewed(ballot, t0, ttlMs, at)) {
      const reports = () => this.reports(ballot, this.#context.nodeTime.estimateUs(t0));
      return { kind: "renewed", reports, complete: () => ballot.complete() };
    }
    const reports = this.#whyFailed;
    if (at >= this.validUntil) return { kind: "lost", cause: "expired", reports };
    return this.#standings.isGoneFrom(this.#context.voters.quorum)
      ? { kind: "lost", cause: "gone", reports }
      : { kind: "unknown", reports };
  }

  /** The same, and whether the extension counts. A process may hold thousands of leases, so this creates no object. */
  renewed(ballot: Ballot, t0: Instant, ttlMs: number, at: Instant): boolean {
    this.#count(ballot);
    this.waiting = waitingIn(ballot);
    // K3: a renewal that completes after the old validity says nothing about the time between.
    if (ballot.won && at < this.validUntil) {
      this.#standings.renew();
      this.#prolong(t0, ttlMs);
      return true;
    }
    this.#whyFailed = () => this.reports(ballot, this.#context.nodeTime.estimateUs(t0));
    return false;
  }

  /**
   * K3: a node that had been given up for silent has answered the extension of `t0` after all. That counts while the old validity lasts, and nobody else can
   * have had a quorum since (E2). `heldBefore`: by node; default all.
   */
  extendedLate(votes: Ballot["votes"], t0: Instant, ttlMs: number, heldBefore?: readonly boolean[]): void {
    const { clock, voters, rules } = this.#context;
    if (t0 <= this.extendedAt || this.#standings.isGoneFrom(voters.quorum)) return;
    const times = votes.flatMap((vote, index) =>
      vote?.kind === "granted" && heldBefore?.[index] !== false ? [vote.nowUs] : [],
    );
    if (agreeing(times, rules.clockWindowMs) < voters.quorum) return;
    if (clock.now() < this.validUntil) this.keeper?.confirmedLate(t0, () => this.#prolong(t0, ttlMs));
  }

  release(
    beganAt: Instant = this.#context.clock.coarseNow(),
    endsAt: Instant = this.#context.clock.coarseNow() + this.#context.rules.nodeTimeoutMs,
  ): Promise<ReleaseReport> {
    return new Promise((resolve) => {
      const answers = new ReleaseAnswers(this.#context, endsAt, (isConfirmed) =>
        resolve(this.#report(beganAt, isConfirmed)),
      );
      answers.expect(this.releaseEverywhere(true, answers));
    });
  }

  abandon(): ReleaseReport {
    return this.#report(this.#context.clock.now(), false);
  }

  async handOver(request: AttemptRequest): Promise<HandOver> {
    const { clock, rules, attemptLimit } = this.#context;
    attemptLimit.enter(); // C8: a hand-over ends a hold, so the attempts in the queue profit from it.
    const beganAt = clock.coarseNow();
    const outcome = await this.#protocol.attemptNow(request, undefined, this);
    // X2: short of a quorum, both locks are released everywhere.
    if (outcome.kind === "denied")
      return { outcome, report: await this.release(beganAt, beganAt + rules.nodeTimeoutMs) };
    // Nodes that did not confirm it may still hold this lock: when all nodes have answered, or after one node timeout, they get a release. No waiter is told,
    // since the keys are not free.
    void within(clock, rules.nodeTimeoutMs, outcome.complete()).then(() => this.releaseEverywhere(false));
    return { outcome, report: this.#report(beganAt, true) };
  }

  /** Records a vote on the attempt that takes the place of this lock: a node that granted it holds this lock no longer. */
  recordExchangeVote(index: number, vote: Vote): void {
    if (vote.kind === "granted") this.#standings.clear(index);
  }

  /** K8: a confirmation that comes after the end of the validity says nothing about the time between. */
  #report(beganAt: Instant, isConfirmed: boolean): ReleaseReport {
    const { nodes } = this.#context.voters;
    const uncertain = this.#standings.isOnNoNode
      ? NO_NODES
      : this.#standings.possible().map((index) => nodes[index]?.name ?? "");
    if (beganAt >= this.validUntil) return { outcome: "expired", uncertain };
    const isInTime = isConfirmed && this.#context.clock.now() < this.validUntil;
    return { outcome: isInTime ? "released" : "uncertain", uncertain };
  }

  async verify(): Promise<Findings> {
    const state = await this.#inspectNodes();
    return this.#context.clock.now() >= this.validUntil ? "lost" : state;
  }

  /**
   * H1: only nodes that hold the lock before the extension count, as in any extension (E2). The process that detached the lock has put it back
   * on no node since, so a quorum that holds the lock now has held it all the time. A lock that is extended too late (C4, S6) is left as it
   * is: its token stays good, and the adoption may be tried again.
   */
  async adopt(ttlMs: number, minValidityMs: number): Promise<Adoption["outcome"]> {
    const { clock, voters, rules, nodeTime } = this.#context;
    voters.nodes.forEach((_, index) => this.#standings.doubt(index));
    // A node without the lock may still get it from a late top-up (K4): such a node gets the release, too.
    const state = await this.#inspectNodes((index, isHeld) => isHeld && this.#standings.hold(index));
    const heldBefore = this.#standings.holders();
    const t0 = clock.now();
    const request = this.extendRequest(ttlMs, t0);
    const ballot = await voters.poll({
      request: (index) => (heldBefore[index] === true ? request : undefined),
      timeoutMs: Math.min(rules.nodeTimeoutMs, validityMs(ttlMs, rules)),
      late: (index, vote) => this.recordVote(index, vote),
    });
    this.recordBallot(ballot, t0, ttlMs);
    const reports = () => this.reports(ballot, nodeTime.estimateUs(t0));
    const leftMs = this.validUntil - clock.now();
    if (ballot.won && leftMs > 0 && leftMs >= minValidityMs)
      return { kind: "renewed", reports, complete: () => ballot.complete() };
    this.validUntil = -Infinity;
    if (ballot.won) return { kind: "slow", reports };
    return state === "lost" ? { kind: "lost", cause: "gone", reports } : { kind: "unknown", reports };
  }

  /** Asks all nodes whether they hold the lock, reading only; `record` gets each answer. Settles with the answer of a quorum. */
  async #inspectNodes(record: (index: number, isHeld: boolean) => unknown = () => {}): Promise<Findings> {
    const { clock, voters, rules } = this.#context;
    let [held, gone] = [0, 0];
    await readAll(voters.nodes, this.nodeKeys, clock, rules.nodeTimeoutMs, (answer, index) => {
      if ("kind" in answer) return false;
      const isHeld = answer.keys.every((key) => isHeldBy(key, this.holder));
      if (isHeld) held++;
      else gone++;
      record(index, isHeld);
      return Math.max(held, gone) >= voters.quorum;
    });
    if (gone >= voters.quorum) return "lost";
    return held >= voters.quorum ? "held" : "unknown";
  }

  /**
   * C5: sends a release to every node where the lock is or may still arrive, at once, behind the acquire on its connection; and again
   * until the lock is surely gone. A node that refused, or was never reached, has nothing to release. `wakes`: a waiter is told.
   * Returns the indices of those that were not asked.
   */
  releaseEverywhere(wakes: boolean, answers?: ReleaseAnswers): readonly number[] {
    const { nodeKeys: keys, holder, largestProposal: proposal, sharedKeys: shared } = this;
    const request = { op: "release", keys, holder, proposal, wakes, shared } as const;
    let without = NO_INDICES;
    const { nodes } = this.#context.voters;
    for (let index = 0; index < nodes.length; index++) {
      const node = nodes[index];
      if (node === undefined || this.#standings.of(index) === "absent") {
        without = [...without, index];
        continue;
      }
      node.ensureReleased(request, this.#expiresBy, (vote) => {
        if (vote.kind === "granted") {
          this.#standings.clear(index);
          if (vote.woke === true) this.hasToldWaiter = true;
        }
        answers?.hear(index, vote);
      });
    }
    return without;
  }

  #mayBeOn(index: number): boolean {
    const standing = this.#standings.of(index);
    return standing === "holds" || standing === "unsure";
  }

  extendRequest(ttlMs: number, t0: Instant): ExtendRequest {
    const tauUs = this.#context.nodeTime.estimateUs(t0);
    return { op: "extend", keys: this.nodeKeys, holder: this.holder, tauUs, ttlMs, shared: this.sharedKeys };
  }

  /**
   * K4: gives the lock again to a node that is without it, by an ACQUIRE of the same value with a fresh proposal. A node that still has some of several keys
   * refuses until those keys have expired (N5).
   */
  #topUp({ keys, holder, tauUs, ttlMs, shared }: ExtendRequest): Request {
    const proposal = this.#context.proposals.next(keys, tauUs);
    this.largestProposal = Math.max(this.largestProposal, proposal);
    return { op: "acquire", keys, holder, proposal, tauUs, ttlMs, shared, isTopUp: true };
  }

  /** The votes on a request for this lock that was made at `tauUs`, for people. */
  reports(ballot: Ballot, tauUs: number): NodeReport[] {
    const { voters, rules } = this.#context;
    const { clockWindowMs } = rules;
    return reportsOf(voters.nodes, ballot, { nodeKeys: this.nodeKeys, tauUs, clockWindowMs });
  }

  #count(ballot: Ballot): void {
    for (let index = 0; index < ballot.votes.length; index++) {
      const vote = ballot.votes[index];
      if (vote !== undefined) this.recordVote(index, vote);
      else if (ballot.asked[index] === true) this.#standings.doubt(index);
    }
  }

  #prolong(t0: Instant, ttlMs: number): void {
    const { rules } = this.#context;
    this.#promise(t0, ttlMs, Math.max(this.validUntil, t0 + validityMs(ttlMs, rules)));
  }

  #promise(askedAt: Instant, ttlMs: number, validUntil: Instant): void {
    assert(validUntil >= this.validUntil, "a promised validity would shrink");
    this.extendedAt = askedAt;
    this.ttlMs = ttlMs;
    this.validUntil = validUntil;
  }
}

/** The nodes' answers to one release. A process may wait for those to a thousand releases. */
class ReleaseAnswers {
  readonly #context: ProtocolContext;
  readonly #settle: (isConfirmed: boolean) => void;
  #timer: Timer;
  /** How many nodes have not answered. */
  #open = 0;
  /** How many have to confirm the release, so that the next attempt meets a quorum without the lock: others may be dead, and grant nothing. */
  #missing = 0;
  /** The same, where each node counts that is without the lock: never more. */
  #toFree = 0;
  /** Those that have answered, where others have not, and those that were not asked. */
  #answered = NO_INDICES;
  #hadMoreTime = false;
  #isOver = false;

  /** `settle` is called once: at `endsAt`, or later where enough of the nodes that have not answered answer others, and are only busy. */
  constructor(context: ProtocolContext, endsAt: Instant, settle: (isConfirmed: boolean) => void) {
    this.#context = context;
    this.#settle = settle;
    this.#timer = this.#endAt(endsAt);
  }

  /** All nodes but these were asked, which are without the lock, and none has answered yet. */
  expect(without: readonly number[]): void {
    const { nodes, quorum } = this.#context.voters;
    this.#open = nodes.length - without.length;
    this.#missing = Math.min(quorum, this.#open);
    this.#toFree = quorum - without.length;
    this.#answered = without;
    if (this.#open === 0) this.#end();
  }

  hear(index: number, vote: Vote): void {
    assert(this.#open > 0, "a node answered a release twice");
    this.#open--;
    if (vote.kind === "granted") {
      this.#missing--;
      this.#toFree--;
    }
    if (this.#missing <= 0 || this.#open === 0) this.#end();
    else this.#answered = [...this.#answered, index];
  }

  #endAt(instant: Instant): Timer {
    const { clock, rules } = this.#context;
    return deadline(clock, instant, () => {
      const now = clock.coarseNow();
      // A process that stood still may have sent the request a moment ago.
      const stoodStill = !this.#hadMoreTime && now - instant > rules.nodeTimeoutMs / 4;
      if (!stoodStill && !this.#areBusy(now)) return this.#end();
      this.#hadMoreTime = true;
      this.#timer = this.#endAt(now + rules.nodeTimeoutMs);
    });
  }

  /** A node counts as heard when the first question after a rest was sent: only what came in the second half of the time was an answer. */
  #areBusy(now: Instant): boolean {
    const { voters, rules } = this.#context;
    const since = now - rules.nodeTimeoutMs / 2;
    const busy = voters.nodes.filter(
      ({ heardAt = -Infinity }, index) => heardAt > since && !this.#answered.includes(index),
    );
    return busy.length >= this.#missing;
  }

  #end(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#timer.cancel();
    this.#settle(this.#toFree <= 0);
  }
}

/** The node `index` has answered late. */
export function withVote({ votes }: Ballot, index: number, vote: Vote): Ballot["votes"] {
  return votes.map((each, other) => (other === index ? vote : each));
}

/** Q7: each node has a line of its own; the longest one is nearest to the truth. */
function waitingIn({ votes }: Ballot): number {
  let most = 0;
  for (const vote of votes) if (vote?.kind === "granted") most = Math.max(most, vote.waiting ?? 0);
  return most;
}

/** N8: whether an extension failed since nodes read its τ too late. Where enough others grant it, the clock of one node is wrong. */
export function cameTooLate({ won, votes }: Ballot): boolean {
  return !won && votes.some((vote) => vote?.kind === "refused" && vote.reason === "clock");
}
