/**
 * What the readings under one name show of replicas and failovers. Behind an address, that decides which servers need a mandate (P1, P4).
 * Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file (spec/audit.md).
 */

/** The fields of INFO that bear on it. */
export interface Replication {
  readonly runId: string;
  readonly replicationId: string;
  readonly nodeUs: number;
  readonly replicas?: number | undefined;
  /** How often a replica or a backup has left this process. */
  readonly departedReplicas?: number | undefined;
  /** A replica or a backup has connected within `repl-backlog-ttl`, an hour by default. */
  readonly hasBacklog?: boolean | undefined;
  /** It has been promoted since it created its backlog. */
  readonly wasReplica?: boolean | undefined;
  /** It is a service whose INFO would not show that. */
  readonly hidesPromotion?: boolean | undefined;
}

export type Lineage =
  | "standalone" // It has shown no sign of a replica.
  | "doubtful" // It has or may have had a backlog, perhaps for a replica that left to become the primary.
  | "replicated" // It has had a replica.
  | "successor"; // It was promoted, or follows a server that had replicas.

/** On an older session, a backlog may have come and gone before the first reading. Redis frees one after an hour by default. */
const UNSEEN_MS = 60_000;

export class ServerHistory {
  lineage: Lineage = "standalone";
  /** A time of the node after which the name has led to this process. */
  reachedUs = 0;
  #last: Replication | undefined;

  get runId(): string | undefined {
    return this.#last?.runId;
  }

  get hidesPromotion(): boolean {
    return this.#last?.hidesPromotion === true;
  }

  /** `reachedAgoMs`: since the name last led to this server. */
  noteReading(server: Replication, reachedAgoMs: number): void {
    const isSameProcess = server.runId === this.runId;
    this.lineage = this.#lineageAfter(server, isSameProcess);
    if (!isSameProcess) {
      this.reachedUs = server.nodeUs - reachedAgoMs * 1_000;
      if (this.lineage === "standalone" && reachedAgoMs > UNSEEN_MS) this.lineage = "doubtful";
    }
    this.#last = server;
  }

  /** Call before asking the authority, and call the result if it confirms this process. */
  expectConfirmation(): () => void {
    const before = this.#last;
    return () => {
      this.reachedUs = before?.nodeUs ?? 0;
      const hasBacklog = before?.hasBacklog === true || this.#last?.hasBacklog === true;
      if (this.lineage === "doubtful" && !hasBacklog) this.lineage = "standalone";
    };
  }

  #lineageAfter(server: Replication, isSameProcess: boolean): Lineage {
    const { lineage } = this;
    if (lineage === "successor" || server.wasReplica === true) return "successor";
    // A promoted replica that has restarted shows no trace of its promotion.
    if (lineage === "replicated") return isSameProcess ? "replicated" : "successor";
    if ((server.replicas ?? 0) > 0) return "replicated";
    // With a new replication id, a backlog may have come and gone while this client was quiet (G13).
    const hadBacklog = lineage === "doubtful" || server.replicationId !== this.#last?.replicationId;
    return server.hasBacklog === true || (isSameProcess && hadBacklog) ? "doubtful" : "standalone";
  }
}
