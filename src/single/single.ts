/** Single mode: one node, whose vote ends the round. The algorithm is the same as with a quorum: see quorum/attempt.ts. */
import type { Clock } from "../clock/clock.ts";
import type { LockNode } from "../node/lock-node.ts";
import type { Poll, Voters } from "../quorum/context.ts";
import { Round } from "../quorum/round.ts";
import type { Tally } from "../quorum/tally.ts";

export class Single implements Voters {
  readonly nodes: readonly [LockNode];
  readonly quorum = 1;
  readonly #clock: Clock;

  constructor(node: LockNode, clock: Clock) {
    this.nodes = [node];
    this.#clock = clock;
  }

  poll(tally: Tally, poll: Poll): Promise<void> {
    const round = new Round(this.#clock, tally);
    tally.askAll(() => round.end());
    return round.wait(this.nodes, poll);
  }
}
