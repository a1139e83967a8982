/** Releases a lock and waits for the confirmations (K5). Nodes that miss it are retried in the background. */
import { assert } from "../support/assert.ts";
import type { Instant } from "../clock/clock.ts";
import type { ClientContext } from "./context.ts";
import type { HeldLock, ReleaseReport } from "./held-lock.ts";
import { Round } from "./round.ts";

/** `beganAt`: when the lease ended. Waits for silent nodes until `endsAt`, and longer for busy ones. */
export function release(
  { clock, rules: { nodeTimeoutMs }, voters: { nodes, quorum } }: ClientContext,
  lock: HeldLock,
  beganAt: Instant = clock.coarseNow(),
  endsAt: Instant = clock.coarseNow() + nodeTimeoutMs,
): Promise<ReleaseReport> {
  return new Promise((resolve) => {
    const silent = lock.releaseEverywhere(true, (vote, index) => {
      const place = silent.indexOf(index);
      assert(place >= 0, "a node replied twice to one release");
      // The order of `silent` does not matter, so its last entry fills the gap.
      silent[place] = silent.at(-1) ?? index;
      silent.pop();
      if (vote.kind === "granted") count.missing--;
      if (count.missing === 0 || silent.length === 0) round.end();
    });
    // Nodes that never had the lock may be dead: they count for the outcome, but do not shorten the wait.
    const needed = Math.min(quorum, silent.length);
    const spare = needed + (nodes.length - silent.length) - quorum;
    const count = { t0: endsAt - nodeTimeoutMs, missing: needed, silentNodes: () => silent };
    const round = new Round(clock, count, () => resolve(lock.report(beganAt, count.missing <= spare)));
    if (silent.length === 0) round.end();
    else round.wait(nodes, { timeoutMs: nodeTimeoutMs, patienceMs: Infinity });
  });
}
