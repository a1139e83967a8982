/** When a wait ends that makes no attempts of its own, such as one in the local queue. */
import type { Clock, Instant } from "../clock/clock.ts";
import { type Ends, Latch } from "../clock/latch.ts";
import { type Fleet, votersOf } from "../node/fleet.ts";
import { patienceEnd, startOf, type Timeouts, type Wait } from "../node/patience.ts";

/** In an outage it waits for the servers, and otherwise for holders (L10). */
export function deadlineOf(
  wait: Wait,
  fleet: Pick<Fleet, "outlook" | "pause" | "partFor">,
  { clock, settings }: { readonly clock: Clock; readonly settings: Timeouts },
): Instant {
  if (wait.isBounded) return wait.began + wait.waitMs;
  const voters = votersOf(fleet, wait.nodeKeys);
  const [{ pause }, now] = [voters, clock.coarseNow()];
  const deadline = startOf(wait, pause, settings) + wait.waitMs;
  const isOut = pause?.outSince !== undefined || (now >= deadline && voters.outlook === "away");
  return isOut ? patienceEnd(wait, voters, settings, wait.began) : deadline;
}

/** Settles at a deadline that may move on: it is read again whenever it seems to have come. */
export function latchUntil(clock: Clock, deadline: () => Instant, ends: Ends): Latch {
  let at = deadline();
  return new Latch(clock, at - clock.now(), ends, (_, __, settle) => {
    const check = (): void => {
      const former = at;
      at = deadline();
      if (at > former) timer = clock.at(at, check);
      else settle();
    };
    let timer = clock.at(at, check);
    return { cancel: () => timer.cancel() };
  });
}
