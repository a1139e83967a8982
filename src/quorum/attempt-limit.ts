import type { Instant } from "../clock/clock.ts";

/** Back-pressure from the servers (redis/requests/limit.ts) (C8). An operation takes a slot before it reads the clock. */
export interface AttemptLimit {
  readonly hasRoom: boolean;
  /** Takes a slot at once, even if none is free. `weight`: for how many operations it counts; default 1. */
  takeSlot(weight?: number): void;
  /** Waits for a free slot and takes it, in order of arrival. */
  waitForSlot(weight?: number): Promise<void>;
  /** Gives every waiting operation a slot, even beyond the limit. */
  admitAll(): void;
  freeSlot(began: Instant, weight?: number): void;
  /** `late`: by node, whether the operation arrived too late (N8). */
  narrow(began: Instant, late: readonly boolean[]): void;
}
