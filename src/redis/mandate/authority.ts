/**
 * Whoever names a primary, and how long its word counts (P1).
 * Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file (spec/audit.md).
 */
import type { Instant } from "../../clock/clock.ts";

/** A longer mandate lengthens the quarantine after a failover; a shorter one must be renewed more often. */
export const MANDATE_MS = 2_000;

/** `askedAt`: the client's clock before its question. A quarantine counts by a node's clock, and this one may be slower by `driftFactor`. */
export function mandateEnd(askedAt: Instant, driftFactor: number): Instant {
  return askedAt + MANDATE_MS * (1 - driftFactor);
}

/** `held` also stands for a server that needs none. `lapsed`: nothing speaks against the server, but no mandate covers it now. */
export type MandateState = "held" | "lapsed" | "denied";

/** What a server turned away (P6). It counts each kind apart, and only a probe sends a knock (redis/address/knock.ts). */
export type Refusal = "connection" | "login" | "knock";

export type Confirmation =
  | {
      /** Grows with every failover that Sentinels carry out. An address and a cluster report 0. */
      readonly epoch: number;
      /** Set if the reply rests on a question from before the call. */
      readonly askedAt?: Instant;
    }
  | {
      readonly fault: string;
      /** Set if a server behind the address turned the probe away. */
      readonly refusal?: Refusal | undefined;
    };

/** A majority of a cluster's primaries (cluster.ts), a majority of Sentinels (sentinel.ts), or the address itself (address.ts). */
export interface Authority {
  readonly kind: "cluster" | "sentinel" | "address";
  /** Asks whether the process `runId`, which the present session reaches, is the primary. `knocks`: for an address (P6). Never rejects. */
  confirm(runId: string, knocks?: boolean): Promise<Confirmation>;
  /** For a cluster: asks whether the server with these IDs may begin a quarantine (D1). Never rejects. */
  confirmAdmission?(incarnation: string): Promise<Confirmation>;
  /** For an address: how long ago it last led to the server of the present session, which a locker may have joined long after its dial. */
  reachedAgoMs?(): number;
}
