/** Releases a lock and waits for the confirmations (K5). Nodes that miss it are retried in the background. */
import { assert } from "../support/assert.ts";
import type { Instant } from "../clock/clock.ts";
import { deadline } from "../clock/deadline.ts";
import type { ClientContext } from "./context.ts";
import type { HeldLock, ReleaseReport } from "./held-lock.ts";
import { silenceEnds } from "./silence.ts";

/** `beganAt`: when the lease ended. Waits for silent nodes until `endsAt`, and longer for busy ones. */
export function release(
  { clock, rules: { nodeTimeoutMs }, voters: { nodes, quorum } }: ClientContext,
  lock: HeldLock,
  beganAt: Instant = clock.coarseNow(),
  endsAt: Instant = clock.coarseNow() + nodeTimeoutMs,
): Promise<ReleaseReport> {
  return new Promise((resolve) => {
    let confirmed = 0;
    let hasEnded = false;
    const pending = lock.releaseEverywhere(true, (vote, index) => {
      const place = pending.indexOf(index);
      assert(place >= 0, "a node replied twice to one release");
      // The order of `pending` does not matter, so its last entry fills the gap.
      pending[place] = pending.at(-1) ?? index;
      pending.pop();
      if (vote.kind === "granted") confirmed++;
      if (!hasEnded && (confirmed >= needed || pending.length === 0)) end();
    });
    // Nodes that never had the lock may be dead: they count for the outcome, but do not shorten the wait.
    const neverHeld = nodes.length - pending.length;
    const needed = Math.min(quorum, pending.length);
    const askedAt = endsAt - nodeTimeoutMs;
    let timer = deadline(clock, endsAt, () => {
      // A timer this late means that the process was paused, and may only just have written its request.
      const now = clock.coarseNow();
      const wasPaused = now - endsAt > nodeTimeoutMs / 4;
      waitForBusyNodes(wasPaused ? now : askedAt);
    });
    if (needed === 0) end();

    /** A node that replies to other requests is busy, not dead. Waits while enough of them are left to supply the missing confirmations. */
    function waitForBusyNodes(writtenAt: Instant): void {
      const poll = { timeoutMs: nodeTimeoutMs, patienceMs: Infinity };
      const ends = pending.map((index) => silenceEnds(nodes[index]?.heardAt, poll, writtenAt));
      const latestFirst = ends.sort((a, b) => b - a);
      const missing = needed - confirmed;
      const until = latestFirst[missing - 1] ?? -Infinity;
      if (until > clock.coarseNow()) timer = deadline(clock, until, () => waitForBusyNodes(askedAt));
      else end();
    }

    function end(): void {
      hasEnded = true;
      timer.cancel();
      resolve(lock.report(beganAt, confirmed + neverHeld >= quorum));
    }
  });
}
