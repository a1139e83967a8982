import type { Instant } from "../clock/clock.ts";

/** C8: back-pressure from the servers (redis/limit.ts). An operation enters before it reads the clock. */
export interface AttemptLimit {
  readonly hasRoom: boolean;
  /** Enters at once, even without room. */
  enter(): void;
  /** Waits for a place, in order of arrival. */
  entered(): Promise<void>;
  /** Lets all that wait enter. */
  admitAll(): void;
  leave(began: Instant): void;
  /** `late`: by node, whether the operation arrived too late (N8). */
  narrow(began: Instant, late: readonly boolean[]): void;
}
