/**
 * Quorum mode: asks independent nodes at once, and ends at the verdict, so a dead minority costs no time (L2).
 * The algorithm itself is in quorum/attempt.ts, and quorum/tally.ts counts the votes. A round is plain until a node
 * refuses: see contest.ts.
 */
import type { Clock } from "../clock/clock.ts";
import type { LockNode, Vote } from "../node/lock-node.ts";
import { quorumOf } from "../node/majority.ts";
import { Contest } from "./contest.ts";
import type { Poll, Voters } from "./context.ts";
import { Round } from "./round.ts";
import { NodePatience, type RoundTrips } from "./silence.ts";
import type { Tally } from "./tally.ts";

export class Quorum implements Voters {
  readonly nodes: readonly LockNode[];
  readonly quorum: number;
  readonly patience: NodePatience;
  readonly #clock: Clock;

  constructor(nodes: readonly LockNode[], clock: Clock, roundTrips: RoundTrips) {
    this.nodes = nodes;
    this.quorum = quorumOf(nodes.length);
    this.patience = new NodePatience(roundTrips);
    this.#clock = clock;
  }

  poll(tally: Tally, poll: Poll): Promise<void> {
    return new Promise((resolve) => {
      const { nodes, patience } = this;
      const round = new Round(this.#clock, tally, (timeout) => {
        if (timeout !== undefined) for (const index of tally.silentNodes()) patience.late.add(index);
        resolve(tally.close(timeout));
      });
      let contest: Contest | undefined;
      const contested = () => (contest ??= new Contest(this.#clock, round, tally, poll, patience));
      const onVote = (vote: Vote, index: number): void => {
        if (patience.late.size > 0 && tally.asked[index] === true) patience.late.delete(index);
        if (round.hasEnded) return;
        if (contest !== undefined || vote.kind === "refused") contested().onVote(vote);
        else if (tally.isClosed) round.end();
      };
      if (poll.breaksTie === true) contested().breakTie(this.#tiebreakOrder(), onVote);
      else tally.askAll(onVote);
      round.wait(nodes, poll);
    });
  }

  /** Responsive nodes by run id, an order that all clients share. */
  #tiebreakOrder(): number[] {
    const { nodes, patience } = this;
    const identity = (index: number) => nodes[index]?.identity ?? "";
    return [...nodes.keys()]
      .filter((index) => nodes[index]?.isHealthy === true && !patience.late.has(index))
      .sort((a, b) => (identity(a) < identity(b) ? -1 : 1));
  }
}
