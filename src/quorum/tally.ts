/**
 * Sends one request to the nodes and counts their votes (C3, C4). Each server votes at most once.
 * Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file, which decides whether a quorum has granted
 * (spec/audit.md).
 */
import { assert } from "../support/assert.ts";
import type { Instant } from "../clock/clock.ts";
import { agreeing } from "../clock/validity.ts";
import { notAsked } from "../node/faults.ts";
import type { Faulted, LockNode, Request, Vote } from "../node/lock-node.ts";
import { quorumOf } from "../node/majority.ts";

interface TallyContext {
  readonly voters: { readonly nodes: readonly LockNode[] };
  readonly rules: { readonly clockWindowMs: number; readonly nodeTimeoutMs: number };
}

/** One request for all nodes, or one for each; undefined leaves a node out. */
type Requests = Request | ((index: number) => Request | undefined);
type VoteListener = (vote: Vote, index: number) => void;

const NOT_ASKED = notAsked("excluded", "not asked in this round");
const SAME_SERVER = notAsked("excluded", "its server was asked under another name in this round");

export class Tally {
  readonly context: TallyContext;
  /** The client's clock before the first request was sent, and its estimate of the nodes' time at that instant. */
  readonly t0: Instant;
  readonly tauUs: number;
  #votes: (Vote | undefined)[];
  #asked: boolean[];
  #isClosed = false;
  #timeout: Faulted | undefined;
  readonly #countsFromUs: readonly number[] | undefined;
  #requests: Requests | undefined;
  #won = false;
  #voted = 0;
  #pending = 0;
  #tiebreakServers: string[] | undefined;
  #lateListeners: VoteListener[] | undefined;

  /** `countsFromUs`: by node, the earliest time of a grant that counts (E2, K4); by default all count. */
  constructor(
    context: TallyContext,
    t0: Instant,
    tauUs: number,
    requests?: Requests,
    countsFromUs?: readonly number[],
  ) {
    this.context = context;
    this.t0 = t0;
    this.tauUs = tauUs;
    const { length } = context.voters.nodes;
    this.#votes = Array<Vote | undefined>(length);
    this.#asked = Array<boolean>(length);
    for (let index = 0; index < length; index++) {
      this.#votes[index] = undefined;
      this.#asked[index] = false;
    }
    this.#requests = requests;
    this.#countsFromUs = countsFromUs;
  }

  /** By node. Late votes are added, but never change `won`. */
  get votes(): readonly (Vote | undefined)[] {
    return this.#votes;
  }

  /** By node: whether it was sent a request. */
  get asked(): readonly boolean[] {
    return this.#asked;
  }

  /** Whether the verdict stands. */
  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Set if the poll timed out. */
  get timeout(): Faulted | undefined {
    return this.#timeout;
  }

  get won(): boolean {
    return this.#won;
  }

  /**
   * The number of grants, late ones included, whose node clocks lie within one window, which bounds the harm of a wrong clock (C4). Grants
   * in quarantine count only if every node has granted (E4).
   */
  grants(): number {
    const { clockWindowMs } = this.context.rules;
    const timesUs = this.#votes.map((vote, index) =>
      vote?.kind === "granted" && vote.nowUs >= (this.#countsFromUs?.[index] ?? 0) ? vote.nowUs : NaN,
    );
    const all = agreeing(timesUs, clockWindowMs);
    if (all === this.#votes.length || !this.#votes.some(isGrantInQuarantine)) return all;
    const ofVotersUs = timesUs.map((us, index) => (isGrantInQuarantine(this.#votes[index]) ? NaN : us));
    return agreeing(ofVotersUs, clockWindowMs);
  }

  /** Asks every node that was not asked yet. `onVote` also gets late votes. */
  askAll(onVote: VoteListener): void {
    for (let index = 0; index < this.#votes.length; index++) this.#ask(index, onVote);
  }

  /** Asks one node ahead of the others (C7). */
  breakTie(index: number, onVote: VoteListener): void {
    const server = this.context.voters.nodes[index]?.identity;
    this.#ask(index, onVote);
    if (server !== undefined) (this.#tiebreakServers ??= []).push(server);
  }

  /** Ends the count: an undecided tally is lost. `timeout` becomes the vote of each silent node. */
  close(timeout?: Faulted): void {
    this.#isClosed = true;
    this.#requests = undefined; // Frees them: a lease may keep its tally for as long as it lives.
    if (timeout === undefined) return;
    this.#timeout = timeout;
    for (const index of this.silentNodes()) this.#votes[index] = timeout;
  }

  silentNodes(): number[] {
    return this.#asked.flatMap((asked, index) => (asked && this.#votes[index] === undefined ? [index] : []));
  }

  onLateVote(listener: VoteListener): void {
    if (this.#pending > 0) (this.#lateListeners ??= []).push(listener);
  }

  /** Resolves when every node that was asked has voted or timed out; a hung node may never vote. */
  complete(): Promise<void> {
    if (this.#pending === 0 || this.timeout !== undefined) return Promise.resolve();
    return new Promise((resolve) => {
      this.onLateVote(() => {
        if (this.#pending === 0) resolve();
      });
    });
  }

  /** The votes so far on one of several locks that a request extends (K3). */
  part(place: number): Tally {
    const part = new Tally(this.context, this.t0, this.tauUs, undefined, this.#countsFromUs);
    part.#votes = this.#votes.map((vote) => vote?.each?.[place] ?? vote);
    part.#asked = this.#asked;
    part.#won = part.grants() >= quorumOf(this.#votes.length);
    return part;
  }

  #ask(index: number, onVote: VoteListener): void {
    const node = this.context.voters.nodes[index];
    const isCounted = this.#votes[index] !== undefined;
    if (node === undefined || this.#asked[index] === true || isCounted || this.#isClosed) return;
    const request = typeof this.#requests === "function" ? this.#requests(index) : this.#requests;
    if (request === undefined) return this.#count(NOT_ASKED, index, onVote);
    // Since the tiebreak, this node's address may have moved to the tiebreak server (G2).
    if (this.#tiebreakServers?.includes(node.identity ?? "")) return this.#count(SAME_SERVER, index, onVote);
    this.#asked[index] = true;
    this.#pending++;
    let hasReplied = false;
    node.ask(request, (vote) => {
      assert(!hasReplied, "a node replied twice to one request");
      hasReplied = true;
      this.#pending--;
      this.#count(vote, index, onVote);
    });
  }

  #count(vote: Vote, index: number, onVote: VoteListener): void {
    assert(this.#isClosed || this.#votes[index] === undefined, "a node would vote twice in a round");
    this.#votes[index] = vote;
    if (!this.#isClosed) {
      // Won as soon as a quorum has granted, and lost as soon as that is out of reach (C3).
      const granted = this.grants();
      const quorum = quorumOf(this.#votes.length);
      this.#voted++;
      const silent = this.#votes.length - this.#voted;
      this.#won = granted >= quorum;
      if (this.#won || (granted + silent < quorum && !this.#mayBeUnanimous())) this.close();
    } else if (this.#lateListeners !== undefined) {
      for (const listener of this.#lateListeners) listener(vote, index);
      if (this.#pending === 0) this.#lateListeners = undefined;
    }
    onVote(vote, index);
  }

  /** Whether every node may still grant, which would make the grants in quarantine count (E4). */
  #mayBeUnanimous(): boolean {
    const votes = this.#votes;
    const isUndecided = votes.includes(undefined) && votes.some(isGrantInQuarantine);
    return isUndecided && votes.every((vote) => vote === undefined || vote.kind === "granted");
  }
}

function isGrantInQuarantine(vote: Vote | undefined): boolean {
  return vote?.kind === "granted" && vote.quarantine !== undefined;
}
