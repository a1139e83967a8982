/** Whoever names a primary: a majority of Sentinels, a majority of a cluster's primaries, or the address itself (M1). */
import type { Instant } from "../clock/clock.ts";
import type { Cause } from "../support/cause.ts";

/** What a server has turned away (M6). It counts each kind apart, and only a probe sends a knock. */
export type Refusal = "connection" | "login" | "knock";

export type Confirmation =
  | {
      readonly fault?: undefined;
      /** Set if it counts from before its question. */
      readonly askedAt?: Instant;
      /** Set if it is only for some hash slots, or only until something is learned. */
      readonly holds?: (slot: number | undefined) => boolean;
    }
  | Denial;

export interface Denial {
  readonly fault: string;
  readonly cause?: Cause;
  /** Set if a server behind the address has turned the probe away. */
  readonly refusal?: Refusal | undefined;
  /** The address has led to another server. */
  readonly hasMoved?: boolean;
}
