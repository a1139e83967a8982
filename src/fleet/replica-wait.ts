/** G10: a grant counts only once `waitReplicas` replicas have it. A release may be lost in a failover: the lock then expires. */
import type { Clock, Instant } from "../clock/clock.ts";
import type { Faulted, Vote } from "../node/lock-node.ts";

export interface ReplicaTerms {
  readonly waitReplicas: number;
  readonly nodeTimeoutMs: number;
}

/** Sentinel reconfigures the other replicas in about 1 s. Less risks two masters; more blocks locks longer. */
const AFTER_DEPARTURE_MS = 3_000;

type Call = (command: string, ...args: (string | number)[]) => Promise<unknown>;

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

  async wait(call: Call, terms: ReplicaTerms, isNewLock: boolean): Promise<Faulted | undefined> {
    const { waitReplicas, nodeTimeoutMs } = terms;
    const [count, info] = await Promise.all([
      call("WAIT", waitReplicas, Math.max(1, Math.round(nodeTimeoutMs))),
      // If WAIT covers all replicas, none can leave unnoticed.
      isNewLock && this.most > waitReplicas ? call("INFO", "replication").then(String) : undefined,
    ]);
    if (!(Number(count) >= waitReplicas))
      return fault(`${Number(count)} of ${waitReplicas} replicas have it`);
    return info === undefined || this.see(replicasIn(info)) ? undefined : REPLICA_LEFT;
  }
}

/** A backup connects as a replica, but is never `online`. */
export function replicasIn(info: string): number {
  return info.match(/^slave\d+:.*\bstate=online\b/gm)?.length ?? 0;
}

/** Also replaces each grant within a batched extension (K3). */
export function withoutGrant(vote: Vote, instead: Faulted): Vote {
  const counted = (one: Vote): Vote => (one.kind === "granted" ? instead : one);
  return vote.each === undefined ? counted(vote) : { ...counted(vote), each: vote.each.map(counted) };
}

function fault(why: string): Faulted {
  return { kind: "faulted", reason: "replicas", detail: `granted, but ${why}`, sent: true };
}
