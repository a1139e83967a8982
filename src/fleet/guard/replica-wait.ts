/**
 * A grant counts only once `waitReplicas` replicas have it (G10). A release may be lost in a failover: the lock then expires.
 * Kernel: mutual exclusion and growing fences (S1, S2) depend on this file (spec/audit.md).
 */
import type { Clock, Instant } from "../../clock/clock.ts";
import type { Faulted } from "../../node/lock-node.ts";
import type { WaitRequest, WaitResult } from "../../redis/requests/replica-waits.ts";

export interface ReplicaTerms {
  readonly waitReplicas: number;
  readonly nodeTimeoutMs: number;
}

/** Sentinel reconfigures the other replicas in about 1 s. Less risks two masters; more blocks locks longer. */
const AFTER_DEPARTURE_MS = 3_000;

export const REPLICA_LEFT: Faulted = fault("a replica has just left the server, and may be the new master");

export class ReplicaWatch {
  /** Includes replicas that left within `AFTER_DEPARTURE_MS`. */
  most = 0;
  readonly #clock: Clock;
  #fewerSince: Instant | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** False while a replica that left may be the new master. */
  see(replicas: number): boolean {
    const now = this.#clock.now();
    if (replicas < this.most && now < (this.#fewerSince ??= now) + AFTER_DEPARTURE_MS) return false;
    this.most = replicas;
    this.#fewerSince = undefined;
    return true;
  }

  requestFor({ waitReplicas, nodeTimeoutMs }: ReplicaTerms, isNewLock: boolean): WaitRequest {
    // If WAIT covers all replicas, none can leave unnoticed.
    const countsOnline = isNewLock && this.most > waitReplicas;
    return { replicas: waitReplicas, timeoutMs: nodeTimeoutMs, countsOnline };
  }

  faultOf(
    { replicas, countsOnline }: WaitRequest,
    { acknowledged, online = 0 }: WaitResult,
  ): Faulted | undefined {
    if (acknowledged < replicas) return fault(`${acknowledged} of ${replicas} replicas have it`);
    return !countsOnline || this.see(online) ? undefined : REPLICA_LEFT;
  }
}

function fault(why: string): Faulted {
  return {
    kind: "faulted",
    reason: "replicas",
    cause: "lacks-replicas",
    detail: `granted, but ${why}`,
    sent: true,
  };
}
