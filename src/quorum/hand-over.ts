/** Passes a lock to another call of this process in one round trip, with a new fence (X1, X2). */
import { within } from "../clock/latch.ts";
import { attempt, type AttemptPlan, type AttemptRequest } from "./attempt.ts";
import type { Denial, HandOver } from "./contract.ts";
import type { VotedLock } from "./held-lock.ts";

export async function handOver(
  from: VotedLock,
  call: AttemptRequest,
  plan: AttemptPlan<Denial>,
): Promise<HandOver> {
  const { clock, rules } = from.context;
  const beganAt = clock.coarseNow();
  const outcome = await attempt(from.context, call, plan, from);
  if (outcome.kind === "denied")
    return { outcome, report: await from.release(beganAt, beganAt + rules.nodeTimeoutMs) };
  // Nodes that missed the exchange still have the old lock. The keys are not free, so no waiter is notified.
  const replied = within(clock, rules.nodeTimeoutMs, Promise.resolve(outcome.tally?.complete()));
  void replied.then(() => from.releaseEverywhere(false));
  return { outcome, report: from.report(beganAt, true) };
}
