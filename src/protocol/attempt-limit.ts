import type { Instant } from "../clock/clock.ts";
import type { Vote } from "../node/lock-node.ts";

/** C8: back-pressure from the servers (redis/limit.ts). An operation enters before it reads the clock. */
export interface AttemptLimit {
  readonly hasRoom: boolean;
  /** Enters at once, even without room. */
  enter(): void;
  /** Waits for a place, in order of arrival. */
  entered(): Promise<void>;
  leave(began: Instant): void;
  /** Reports that the operation reached its nodes too late (N8). */
  narrow(began: Instant, votes: readonly (Vote | undefined)[]): void;
}
