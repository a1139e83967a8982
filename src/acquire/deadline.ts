/** When a wait ends. An explicit `waitMs` is obeyed; the default one starts over when a quarantine of its own length ends. */
import type { Clock, Instant } from "../clock/clock.ts";
import { type Ends, Latch } from "../clock/latch.ts";
import { QUARANTINE_TTL_MS_MAX, quarantineMs } from "../clock/validity.ts";
import { handOverMs } from "../redis/mandate/mandate.ts";
import type { SafetyValues } from "../node/configuration.ts";
import { type Fleet, votersOf } from "../node/fleet.ts";

export interface Wait {
  readonly began: Instant;
  readonly waitMs: number;
  /** Neither the call nor its locker gave `waitMs`. */
  readonly isDefaultWait: boolean;
  readonly nodeKeys: readonly string[];
}

/** A call ignores a quarantine that begins later than this many waits after it, so that it settles even while a server keeps restarting. */
const WAITS_MAX = 3;

/** For clocks that differ. */
const MEASURING_MS = 1_000;

export function deadlineOf(
  wait: Wait,
  fleet: Pick<Fleet, "pause" | "partFor">,
  terms: SafetyValues,
): Instant {
  const { began, waitMs, isDefaultWait, nodeKeys } = wait;
  const pause = isDefaultWait ? votersOf(fleet, nodeKeys).pause : undefined;
  if (pause === undefined || pause.noticedAt > began + WAITS_MAX * waitMs) return began + waitMs;
  const leftMs = pause.endsAt - Math.max(began, pause.noticedAt);
  return (leftMs > longestOwnPauseMs(terms) ? began : Math.max(began, pause.endsAt)) + waitMs;
}

/** Another program's ttl can make a quarantine last for a day, which nothing in the caller's options would let it expect. */
function longestOwnPauseMs(terms: SafetyValues): number {
  const ttlMs = Math.min(terms.maxTtlMs, QUARANTINE_TTL_MS_MAX);
  return quarantineMs(ttlMs, terms) + handOverMs("address", terms) + MEASURING_MS;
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
