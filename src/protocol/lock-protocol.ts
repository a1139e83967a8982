/**
 * One attempt to acquire, in every mode (rules C1–C6, X1): propose, ask, read the clock again, grant or undo. This file does not know how
 * nodes are asked and counted (quorum/, single/), nor how calls wait between attempts (acquire/).
 */
import { assert } from "../assert.ts";
import type { Instant } from "../clock/clock.ts";
import { agreeing, validityMs } from "../clock/validity.ts";
import type { NodeReport } from "../errors.ts";
import { holderOf } from "../node/holder.ts";
import type { AcquireRequest, Request, SharedKeys, Vote, Waiter } from "../node/lock-node.ts";
import type {
  Adoption,
  AttemptRequest,
  AttemptWay,
  Denial,
  DetachedLock,
  Grant,
  LinePlace,
  LockProtocol,
} from "./contract.ts";
import { cameTooLate, type ProtocolContext, VotedLock, withVote } from "./held-lock.ts";
import { classify, failedByDelay, heldNodeKeysOf, reportsOf, reportsOnLine } from "./report.ts";
import type { Ballot, Poll } from "./voters.ts";

const NO_KEYS: readonly string[] = [];
/** So often leases are extended together again whose request came too late (N8). */
const LATE_REPEATS = 8;
/** C3: a session bears no silence that is longer than four node timeouts. */
const DOUBLINGS_MAX = 2;

export class VotingProtocol implements LockProtocol {
  readonly #context: ProtocolContext;
  /** That of every call which begins in a line: 100,000 may. */
  readonly #waiting: Denial;
  /** A call has no attempt under way any more, and had none. */
  readonly #leave = (): void => this.#context.attemptLimit.leave(-Infinity);

  constructor(context: ProtocolContext) {
    this.#context = context;
    this.#waiting = {
      kind: "denied",
      why: "held",
      isLasting: false,
      freeInMs: undefined,
      roundTripMs: context.rules.nodeTimeoutMs / 4,
      ahead: 0,
      heldNodeKeys: NO_KEYS,
      reports: () => reportsOnLine(context.voters.nodes),
      complete: () => Promise.resolve(),
    };
  }

  /** Makes one attempt, and a second one at once where the nodes only wanted a larger fence or a better time (C6). */
  attempt(request: AttemptRequest, way?: AttemptWay): Promise<Grant | Denial> {
    const { attemptLimit } = this.#context;
    if (!attemptLimit.hasRoom && way?.goesFirst !== true)
      return attemptLimit.entered().then(() => this.#begin(request, way));
    attemptLimit.enter();
    return this.#begin(request, way);
  }

  #begin(request: AttemptRequest, way?: AttemptWay): Promise<Grant | Denial> {
    if (way === undefined) return this.attemptNow(request);
    if (way.isOver === true) {
      this.#context.clock.whenRead(this.#leave); // 100,000 at once would hold up the process, which may have leases to extend.
      return new Promise<never>(() => {});
    }
    // C8: those that begin in a line wait for each other, too. So they leave the nodes, and the other processes of a busy machine, some of their time.
    return way.beginsInLine?.(this.#leave) === true
      ? Promise.resolve(this.#waiting)
      : this.attemptNow(request, way);
  }

  async adopt(detached: DetachedLock, ttlMs: number, minValidityMs: number): Promise<Adoption> {
    const { nodeKeys, holder, fence, largestProposal } = detached;
    const lock = new VotedLock(this.#context, this, detached, holder, fence, largestProposal);
    this.#context.proposals.learn(nodeKeys, largestProposal);
    return { lock, outcome: await lock.adopt(ttlMs, minValidityMs) };
  }

  get extendTogether(): LockProtocol["extendTogether"] {
    const { voters } = this.#context;
    if (!voters.nodes.every((node) => node.extendsTogether === true)) return undefined;
    return (wanted, ttlMs) => this.#extendTogether(wanted as () => readonly VotedLock[], ttlMs);
  }

  /**
   * K3: a process with thousands of leases extends dozens in each beat, and the way of a single extension costs it ten times as much as a place in a common
   * one. All nodes had all of the locks before (E2). A lock that is not extended then has to be asked for alone.
   */
  async #extendTogether(
    wanted: () => readonly VotedLock[],
    ttlMs: number,
    repeats = LATE_REPEATS,
  ): Promise<void> {
    const { clock, voters, rules, extensionLimit } = this.#context;
    if (extensionLimit.hasRoom) extensionLimit.enter();
    else await extensionLimit.entered();
    const t0 = clock.now();
    const locks = wanted();
    const [first] = locks;
    if (first === undefined) return extensionLimit.leave(t0);
    const ends = locks.map(({ validUntil }) => validUntil);
    const remainingMs = Math.min(...ends) - t0;
    // No extension shortens a validity.
    if (remainingMs <= 0 || Math.max(...ends) > t0 + validityMs(ttlMs, rules))
      return extensionLimit.leave(t0);
    for (const lock of locks) lock.noteRequest(t0, ttlMs);
    const request = { ...first.extendRequest(ttlMs, t0), others: locks };
    const decided: { ballot?: Ballot } = {};
    const ballot = await voters.poll({
      request: () => request,
      timeoutMs: Math.min(rules.nodeTimeoutMs, remainingMs / 2),
      // A busy server answers a later request no sooner.
      patienceMs: remainingMs,
      late: (index, vote) => {
        locks.forEach((lock, place) => lock.recordVote(index, vote.each?.[place] ?? vote));
        const votes = decided.ballot && withVote(decided.ballot, index, vote);
        if (votes === undefined) return;
        // In a quorum, the last node answers late every time, and all locks are extended by then.
        locks.forEach((lock, place) => {
          if (lock.extendedAt < t0) lock.extendedLate(votesOn(place, votes), t0, ttlMs);
        });
      },
    });
    decided.ballot = ballot;
    const isLate = cameTooLate(ballot);
    if (isLate) extensionLimit.narrow(t0);
    extensionLimit.leave(t0);
    // Where servers are so busy that requests come too late, as many single ones would come later still.
    if (isLate && repeats > 0) return this.#extendTogether(wanted, ttlMs, repeats - 1);
    const isPlain = ballot.votes.every((vote) => vote?.each === undefined);
    const at = clock.now();
    locks.forEach((lock, place) =>
      lock.renewed(isPlain ? ballot : this.#ballotOn(place, ballot), t0, ttlMs, at),
    );
  }

  /** C4: what the nodes said of one of several locks. Nodes that refused another one count for this one. */
  #ballotOn(place: number, ballot: Ballot): Ballot {
    const { voters, rules } = this.#context;
    const votes = votesOn(place, ballot.votes);
    const times = votes.flatMap((vote) => (vote?.kind === "granted" ? [vote.nowUs] : []));
    const won = agreeing(times, rules.clockWindowMs) >= voters.quorum;
    return { won, asked: ballot.asked, votes, complete: () => ballot.complete() };
  }

  /** The caller has entered the attempt limit. `from`: a lock that counts as free (X1). */
  attemptNow(
    call: AttemptRequest,
    way?: AttemptWay,
    from?: VotedLock,
    isRepeat = false,
  ): Promise<Grant | Denial> {
    const { voters, attemptLimit } = this.#context;
    const attempt = new Attempt(this.#context, this, call, way, from);
    return voters.poll(attempt).then((ballot) => {
      const { lock, t0, tauUs } = attempt;
      if (attempt.decide(ballot)) {
        attemptLimit.leave(t0);
        return (attempt.grant = new VotedGrant(attempt, ballot));
      }
      const denial = this.#denial(ballot, lock, tauUs, isRepeat);
      // Other attempts may have met a quorum of this attempt's votes, and wait for their end. No one waits for the end of a minority.
      lock.releaseEverywhere(denial.why === "slow" || denial.why === "unreachable");
      if (failedByDelay(denial.why, ballot, tauUs)) attemptLimit.narrow(t0);
      if (denial.why === "stale" && !isRepeat) return this.attemptNow(call, way, from, true);
      attemptLimit.leave(t0);
      return denial;
    });
  }

  #denial(ballot: Ballot, lock: VotedLock, tauUs: number, isRepeat: boolean): Denial {
    const { voters, rules } = this.#context;
    const { nodeTimeoutMs, clockWindowMs } = rules;
    const { nodeKeys } = lock; // A call that waits keeps its last denial, and needs no lock for that.
    const terms = { quorum: voters.quorum, nodeTimeoutMs, clockWindowMs, isRepeat };
    const { why, isLasting, isSilent, freeInMs, roundTripMs, ahead } = classify(ballot, terms);
    // Each field by its name: to copy them would take ten times as long.
    return {
      kind: "denied",
      why,
      isLasting,
      isSilent,
      freeInMs,
      roundTripMs,
      ahead,
      heldNodeKeys: nodeKeys.length > 1 ? heldNodeKeysOf(ballot, nodeKeys) : NO_KEYS,
      reports: () => reportsOf(voters.nodes, ballot, { nodeKeys, tauUs, clockWindowMs }),
      complete: () => ballot.complete(),
    };
  }
}

/** What the nodes said of one of several locks. */
function votesOn(place: number, votes: Ballot["votes"]): Ballot["votes"] {
  return votes.map((vote) => vote?.each?.[place] ?? vote);
}

/**
 * What one attempt asks of the nodes (C1), and what their votes say of its lock (C4). Thousands may be under way, so this is a few objects, and no closures; all
 * are of classes (see `UsualRequest` in script-codec.ts).
 */
class Attempt implements Poll {
  readonly isAttempt = true;
  readonly probeFirst: boolean;
  readonly timeoutMs: number;
  readonly patienceMs: number;
  /** C1: before the first byte. */
  readonly t0: Instant;
  readonly tauUs: number;
  readonly lock: VotedLock;
  readonly #context: ProtocolContext;
  readonly #call: AttemptRequest;
  readonly #from: VotedLock | undefined;
  readonly #place: LinePlace | undefined;
  readonly #request: Extract<Request, { readonly op: "acquire" | "exchange" }>;
  /** Set once the lock is granted. */
  grant: Grant | undefined;

  /** `from`: a lock that counts as free (X1). */
  constructor(
    context: ProtocolContext,
    protocol: VotingProtocol,
    call: AttemptRequest,
    way?: AttemptWay,
    from?: VotedLock,
  ) {
    const { clock, entropy, nodeTime, proposals, rules } = context;
    const { nodeKeys: keys, owner, note, ttlMs, minValidityMs } = call;
    this.t0 = clock.now();
    this.tauUs = nodeTime.estimateUs(this.t0);
    // C1: a fresh holder and a fresh proposal for every attempt, so that votes of an earlier one can never count.
    const proposal = proposals.next(keys, this.tauUs);
    const holder = holderOf(owner, proposal, entropy.unique(), note);
    this.lock = new VotedLock(context, protocol, call, holder, proposal);
    this.probeFirst = way?.probeFirst === true;
    this.patienceMs = validityMs(ttlMs, rules) - minValidityMs;
    // C3: another request would only wait behind this one, and make a busy server slower.
    const doublings = Math.min(way?.silences ?? 0, DOUBLINGS_MAX);
    const patientMs = Math.min(rules.nodeTimeoutMs * 2 ** doublings, this.patienceMs);
    this.timeoutMs = Math.max(Math.min(rules.nodeTimeoutMs, validityMs(ttlMs, rules)), patientMs);
    this.#context = context;
    this.#call = call;
    this.#from = from;
    this.#place = way?.linePlace?.();
    this.#request =
      from === undefined
        ? new Acquire(this.lock, this.tauUs, ttlMs, this.#waiter())
        : { op: "exchange", keys, holder, proposal, tauUs: this.tauUs, ttlMs, from: from.holder };
  }

  request(): Request {
    return this.#request;
  }

  late(index: number, vote: Vote): void {
    this.lock.recordVote(index, vote);
    this.#from?.recordExchangeVote(index, vote);
    if (this.grant === undefined) return;
    this.#leaveLine(index, vote);
    this.grant.settle();
  }

  /** Whether the lock is granted. */
  decide(ballot: Ballot): boolean {
    const { lock } = this;
    const { ttlMs, minValidityMs } = this.#call;
    lock.recordBallot(ballot, this.t0, ttlMs);
    if (this.#from !== undefined)
      ballot.votes.forEach((vote, index) => vote && this.#from?.recordExchangeVote(index, vote));
    // C4: the clock is read again, after the q-th reply: a lock that expired while its votes travelled must not be returned.
    const isGranted = ballot.won && lock.validUntil - this.#context.clock.now() >= minValidityMs;
    if (!isGranted) return false;
    assert(lock.fence === this.#request.proposal, "a lock's fence is not the one that the nodes granted");
    if (this.#place !== undefined) ballot.votes.forEach((vote, index) => this.#leaveLine(index, vote));
    return true;
  }

  /** Q2: a node that refused an attempt that was won has its waiter in the line, and would keep readers out for it (J5). */
  #leaveLine(index: number, vote: Vote | undefined): void {
    if (this.#place === undefined || vote?.kind !== "refused" || vote.reason !== "held") return;
    const request = { op: "leave", keys: this.lock.nodeKeys, waiter: this.#place.id } as const;
    this.#context.voters.nodes[index]?.ask(request, () => {});
  }

  /** That of rule Q1, in node time. */
  #waiter(): Waiter | undefined {
    if (this.#place === undefined) return undefined;
    const { id, since, leavesOthers } = this.#place;
    return { id, sinceUs: this.tauUs - Math.round((this.t0 - since) * 1_000), leavesOthers };
  }
}

class Acquire implements AcquireRequest {
  readonly op = "acquire";
  readonly keys: readonly string[];
  readonly holder: string;
  readonly proposal: number;
  readonly tauUs: number;
  readonly ttlMs: number;
  readonly waiter: Waiter | undefined;
  readonly shared: SharedKeys;

  constructor(lock: VotedLock, tauUs: number, ttlMs: number, waiter: Waiter | undefined) {
    this.keys = lock.nodeKeys;
    this.holder = lock.holder;
    this.proposal = lock.fence;
    this.tauUs = tauUs;
    this.ttlMs = ttlMs;
    this.waiter = waiter;
    this.shared = lock.sharedKeys;
  }
}

/** A lease keeps it, and all that it refers to. */
class VotedGrant implements Grant {
  readonly kind = "granted";
  readonly lock: VotedLock;
  #ballot: Ballot;
  readonly #tauUs: number;

  constructor({ lock, tauUs }: Attempt, ballot: Ballot) {
    this.lock = lock;
    this.#ballot = ballot;
    this.#tauUs = tauUs;
  }

  reports(): NodeReport[] {
    return this.lock.reports(this.#ballot, this.#tauUs);
  }

  complete(): Promise<void> {
    return this.#ballot.complete();
  }

  settle(): void {
    if (this.lock.isOnAllNodes) this.#ballot = unanimous(this.#ballot.votes.length);
  }
}

/** By the number of nodes. */
const unanimousBallots: Ballot[] = [];

function unanimous(nodes: number): Ballot {
  return (unanimousBallots[nodes] ??= {
    won: true,
    asked: Array<boolean>(nodes).fill(true),
    votes: Array<Vote>(nodes).fill({ kind: "granted", nowUs: 0 }),
    complete: () => Promise.resolve(),
  });
}
