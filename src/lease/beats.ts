/**
 * Schedules automatic extensions, for thousands of leases. A beat is one timer for all extensions that are due within a few ms. Those that
 * can be batched also share one request (K3).
 */
import { type Clock, type Instant, nextMicrotask, type Timer } from "../clock/clock.ts";
import { LOCKS_PER_CALL_MAX } from "../node/wire/commands.ts";
import type { LockProtocol } from "../quorum/contract.ts";
import type { Extender } from "./extender.ts";

/** A longer beat makes larger batches, and extends leases earlier than they need. */
const BEAT_MS_MAX = 50;

/** A beat that waits for no timer, and so comes before other callbacks of this turn of the event loop. */
export const AT_ONCE: Instant = -Infinity;

export interface Beat {
  readonly instant: Instant;
  readonly extenders: (Extender | undefined)[];
  readonly timer: Timer | undefined;
  size: number;
}

export class Beats {
  readonly #clock: Clock;
  readonly #protocol: Pick<LockProtocol, "extendTogether">;
  readonly #usualTtlMs: number;
  readonly #beats = new Map<Instant, Beat>();

  constructor(clock: Clock, protocol: Pick<LockProtocol, "extendTogether">, usualTtlMs: number) {
    this.#clock = clock;
    this.#protocol = protocol;
    this.#usualTtlMs = usualTtlMs;
  }

  /** Schedules the extension for the last beat before `dueAt`. */
  add(extender: Extender, dueAt: Instant, ttlMs: number): void {
    const beatMs = Math.min(BEAT_MS_MAX, ttlMs / 200);
    const instant = Math.floor(dueAt / beatMs) * beatMs;
    extender.beat = this.#beats.get(instant) ?? this.#create(instant);
    extender.beat.size++;
    extender.index = extender.beat.extenders.push(extender) - 1;
  }

  remove(extender: Extender): void {
    const { beat, index } = extender;
    if (beat === undefined) return;
    extender.beat = beat.extenders[index] = undefined;
    beat.size--;
    if (beat.size > 0) return;
    beat.timer?.cancel();
    this.#beats.delete(beat.instant);
  }

  #create(instant: Instant): Beat {
    const run = () => this.#extendAll(beat);
    // Each lease's own timer decides whether it keeps the process alive.
    const timer = instant === AT_ONCE ? undefined : this.#clock.at(instant, run, true);
    if (timer === undefined) nextMicrotask(run);
    const beat: Beat = { instant, extenders: [], timer, size: 0 };
    this.#beats.set(instant, beat);
    return beat;
  }

  #extendAll({ extenders }: Beat): void {
    const batches = new Map<number, Extender[]>();
    const alone: Extender[] = [];
    const isSupported = this.#protocol.extendTogether !== undefined;
    for (const each of extenders) {
      if (each === undefined) continue;
      this.remove(each);
      const batch = isSupported ? this.#batchOf(each) : undefined;
      if (batch === undefined) alone.push(each);
      else if (batches.get(batch)?.push(each) === undefined) batches.set(batch, [each]);
    }
    for (const together of batches.values())
      while (together.length > 1) this.#extendTogether(together.splice(0, LOCKS_PER_CALL_MAX));
    for (const each of [...batches.values(), alone].flat()) each.renewAlone();
  }

  #batchOf(extender: Extender): number | undefined {
    const { lock, terms } = extender.control;
    const hasLimit = terms.call.maxHoldMs < Infinity || terms.call.lockDelayMs > 0;
    return !hasLimit && !extender.isInFlight && extender.isServedBy(this.#usualTtlMs)
      ? lock.batch
      : undefined;
  }

  #extendTogether(extenders: readonly Extender[]): void {
    const beganAt = this.#clock.coarseNow();
    const due = () => extenders.filter(({ hasEnded }) => !hasEnded).map(({ control }) => control.lock);
    // Starts after all are marked, since user code may run then and extend or release one of them.
    const inFlight = Promise.resolve().then(() => this.#protocol.extendTogether?.(due, this.#usualTtlMs));
    for (const each of extenders) each.joinBatch();
    void inFlight.then(() => extenders.forEach((each) => each.leaveBatch(beganAt)));
  }
}
