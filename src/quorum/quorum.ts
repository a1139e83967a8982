/**
 * Quorum mode: asks many independent nodes at once; their majority decides. One lost or hung node changes nothing: a round settles at the moment of the
 * verdict, and votes after it go to `late`. Knows nothing of locks.
 */
import { assert } from "../assert.ts";
import { type Clock, deadline, type Instant, type Timer } from "../clock/clock.ts";
import type { NodeTime } from "../clock/node-time.ts";
import { agreeing } from "../clock/validity.ts";
import { notAsked, timedOut } from "../node/faults.ts";
import type { Granted, LockNode, Vote } from "../node/lock-node.ts";
import { silenceEnds } from "../protocol/silence.ts";
import type { Ballot, Poll, Voters } from "../protocol/voters.ts";
import { canDecideWithoutTheSilent, isAboutTheAttempt, NodePatience, quorumOf, verdict } from "./tally.ts";

export class Quorum implements Voters {
  readonly nodes: readonly LockNode[];
  readonly quorum: number;
  readonly #context: RoundContext;

  /** `clockWindowMs`: W; 0 for no window. */
  constructor(
    nodes: readonly LockNode[],
    clock: Clock,
    nodeTime: Pick<NodeTime, "roundTripMs">,
    clockWindowMs: number,
  ) {
    const patience = new NodePatience(nodes.length, nodeTime);
    const quorum = quorumOf(nodes.length);
    this.nodes = nodes;
    this.quorum = quorum;
    this.#context = { nodes, clock, quorum, clockWindowMs: clockWindowMs || Infinity, patience };
  }

  poll(poll: Poll): Promise<Ballot> {
    return new Promise((settle) => {
      const round = new Round(this.#context, poll, settle);
      if (poll.probeFirst === true) probeFirst(round, this.#probeOrder());
      else round.askAll();
    });
  }

  /** The healthy nodes that answer, in an order that all clients of these servers share, whatever order they configured. */
  #probeOrder(): number[] {
    const { nodes, patience } = this.#context;
    const identity = (index: number) => nodes[index]?.identity ?? "";
    return nodes
      .map((_, index) => index)
      .filter((index) => nodes[index]?.isHealthy === true && !patience.isLate(index))
      .sort((a, b) => (identity(a) < identity(b) ? -1 : 1));
  }
}

/**
 * Rule C7: after a split vote contenders meet at one node first, and only the winner there goes on to the other nodes. A node that cannot
 * vote, or does not answer in its usual time, is passed over. A node that refuses the key ends the round; the other nodes are not asked.
 */
function probeFirst(round: Round, order: readonly number[]): void {
  const [first, ...others] = order;
  if (first === undefined) return round.askAll();
  const next = () => probeFirst(round, others);
  round.probe(
    first,
    (vote) => {
      if (vote.kind === "granted") round.askAll();
      else if (vote.kind === "refused" && (vote.reason === "held" || vote.reason === "stale")) round.close();
      else next();
    },
    next,
  );
}

interface RoundContext {
  readonly nodes: readonly LockNode[];
  readonly quorum: number;
  /** W: grants count together only where the times of their nodes lie within it; Infinity for no window. */
  readonly clockWindowMs: number;
  readonly clock: Clock;
  readonly patience: NodePatience;
}

const NOT_ASKED = notAsked("excluded", "not asked in this round");
const TWIN = notAsked("excluded", "its server was asked under another name in this round");

/** One round trip to all nodes. */
export class Round implements Ballot {
  readonly votes: (Vote | undefined)[];
  readonly asked: boolean[];
  /** The verdict; false until it has fallen. */
  won = false;
  readonly #context: RoundContext;
  readonly #poll: Poll;
  readonly #beganAt: Instant;
  #timer: Timer;
  /** When the round ends without a verdict. */
  #endsAt: Instant;
  /** When the nodes were asked; the probed node (C7) was asked a little earlier. */
  #askedAt: Instant;
  /** How long it took until enough nodes had spoken to decide without the silent ones. */
  #quorumTookMs: number | undefined;
  readonly #settle: (ballot: Ballot) => void;
  readonly #probedServers: string[] = [];
  /** How many grants count together (C4). */
  #granted = 0;
  #voted = 0;
  /** The times of the first and the last node among the grants, by the nodes' own clocks. */
  #earliestUs = Infinity;
  #latestUs = -Infinity;
  /** How many of the failed nodes may grant another attempt. */
  #contested = 0;
  #isOver = false;
  /** How many nodes were asked and have not answered. */
  #silent = 0;
  #completion: Promise<void> | undefined;
  #complete: (() => void) | undefined;

  constructor(context: RoundContext, poll: Poll, settle: (ballot: Ballot) => void) {
    const { nodes, clock } = context;
    this.#context = context;
    this.#poll = poll;
    this.#settle = settle;
    this.votes = nodes.map(() => undefined);
    this.asked = nodes.map(() => false);
    this.#beganAt = clock.coarseNow();
    this.#askedAt = this.#beganAt;
    this.#endsAt = this.#askedAt + poll.timeoutMs;
    this.#timer = deadline(clock, this.#endsAt, () => this.#timeOut());
  }

  complete(): Promise<void> {
    if (this.#silent === 0) return Promise.resolve();
    return (this.#completion ??= new Promise((resolve) => (this.#complete = resolve)));
  }

  /** Rule C7: asks one node, and calls `next` if this node does not answer in its usual time. */
  probe(index: number, heard: (vote: Vote) => void, next: () => void): void {
    if (this.asked[index] === true) return;
    const server = this.#context.nodes[index]?.identity;
    if (server !== undefined) this.#probedServers.push(server);
    const { clock, patience } = this.#context;
    const patienceMs = Math.min(patience.patienceMs(index), this.#poll.timeoutMs);
    const timer = deadline(clock, clock.coarseNow() + patienceMs, () => {
      if (this.#isOver || this.votes[index] !== undefined) return;
      patience.recordSilence(index);
      next();
    });
    this.ask(index, (vote) => {
      timer.cancel();
      heard(vote);
    });
  }

  /** Asks every node that was not asked yet. */
  askAll(): void {
    if (this.#silent > 0 || this.#granted > 0) this.#askedAt = this.#context.clock.coarseNow();
    for (let index = 0; index < this.#context.nodes.length; index++) this.ask(index);
  }

  /** Asks one node, at most once in a round; `heard` gets a vote that comes while the round is open. */
  ask(index: number, heard?: (vote: Vote) => void): void {
    const node = this.#context.nodes[index];
    const isCounted = this.votes[index] !== undefined;
    if (node === undefined || this.asked[index] === true || isCounted || this.#isOver) return;
    const request = this.#poll.request(index);
    if (request === undefined) return this.#count(index, NOT_ASKED);
    // G2: since the probe, another node's address may have come to lead to the probed server.
    if (heard === undefined && this.#probedServers.includes(node.identity ?? ""))
      return this.#count(index, TWIN);
    this.asked[index] = true;
    this.#silent++;
    let hasAnswered = false;
    node.ask(request, (vote) => {
      assert(!hasAnswered, "a node answered a request twice");
      hasAnswered = true;
      if (--this.#silent === 0) this.#complete?.();
      this.#context.patience.recordAnswer(index);
      if (!this.#isOver) {
        this.#count(index, vote);
        heard?.(vote);
      } else {
        this.votes[index] = vote;
        this.#poll.late(index, vote);
      }
    });
  }

  #count(index: number, vote: Vote): void {
    assert(this.votes[index] === undefined, "a node would vote twice in a round");
    this.votes[index] = vote;
    this.#voted++;
    if (this.#isGrant(vote, index)) this.#countGrant(vote.nowUs);
    if (isAboutTheAttempt(vote)) this.#contested++;
    const { nodes, quorum } = this.#context;
    assert(this.#voted <= nodes.length, "a round has more votes than nodes");
    const outcome = verdict(this.#granted, this.#voted - this.#granted, nodes.length, quorum);
    if (outcome === "won") return this.close(true);
    if (canDecideWithoutTheSilent(this.#granted, this.#contested, quorum)) this.#noteQuorum();
    if (outcome === "lost") this.close();
    else if (this.#quorumTookMs !== undefined && this.#poll.isAttempt === true)
      this.#waitForTheSilent(this.#quorumTookMs);
  }

  #isGrant(vote: Vote | undefined, index: number): vote is Granted {
    return vote?.kind === "granted" && (this.#poll.counts?.(index) ?? true);
  }

  /** C4. All grants count together unless a clock is wrong. */
  #countGrant(nowUs: number): void {
    const { clockWindowMs } = this.#context;
    this.#earliestUs = Math.min(this.#earliestUs, nowUs);
    this.#latestUs = Math.max(this.#latestUs, nowUs);
    if (this.#latestUs - this.#earliestUs <= clockWindowMs * 1_000) this.#granted++;
    else
      this.#granted = agreeing(
        this.votes.flatMap((vote, index) => (this.#isGrant(vote, index) ? [vote.nowUs] : [])),
        clockWindowMs,
      );
  }

  #noteQuorum(): void {
    if (this.#quorumTookMs !== undefined) return;
    const { clock, patience } = this.#context;
    this.#quorumTookMs = clock.coarseNow() - this.#askedAt;
    patience.recordQuorum(this.#quorumTookMs);
  }

  /** C3: a quorum has spoken and nothing is decided; each silent node has its usual time and some more to answer. */
  #waitForTheSilent(tookMs: number): void {
    const { clock, patience } = this.#context;
    const patiences = this.#silentNodes().map((index) => patience.patienceMs(index, tookMs));
    const endsAt = this.#askedAt + Math.max(0, ...patiences);
    if (endsAt === this.#askedAt) return this.#giveUpOnTheSilent();
    if (endsAt >= this.#endsAt) return;
    this.#endsAt = endsAt;
    this.#timer.cancel();
    this.#timer = deadline(clock, endsAt, () => this.#giveUpOnTheSilent());
  }

  /** Late grants of the silent nodes are undone like all grants of a failed attempt (C5). */
  #giveUpOnTheSilent(fault?: Vote): void {
    for (const index of this.#silentNodes()) {
      this.votes[index] = fault;
      this.#context.patience.recordSilence(index);
    }
    this.close();
  }

  #silentNodes(): number[] {
    return this.asked.flatMap((asked, index) => (asked && this.votes[index] === undefined ? [index] : []));
  }

  #timeOut(): void {
    const { nodes, clock } = this.#context;
    const ends = this.#silentNodes().map((index) =>
      silenceEnds(nodes[index]?.heardAt, this.#poll, this.#beganAt),
    );
    const end = Math.max(...ends);
    if (end <= clock.coarseNow()) return this.#giveUpOnTheSilent(timedOut(this.#poll.timeoutMs));
    this.#endsAt = end;
    this.#timer = deadline(clock, end, () => this.#timeOut());
  }

  /** Ends the round; nodes that were not asked stay unasked. */
  close(won = false): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#timer.cancel();
    this.won = won;
    this.#settle(this);
  }
}
