/** Records one client's history. Open leases are tracked because an extension, a loss or a clock jump moves their expiry. */
import type { HoldfastEvent, Lease, NodeReport } from "../../../src/index.ts";
import type { Operation, SemaphoreFact } from "../../history/history.ts";
import { validityMs } from "../../sim/promised.ts";
import type { HistoryTerms } from "./client-history.ts";

/** Clock readings this close together count as simultaneous. */
const SIMULTANEOUS_MS = 1;

export interface LedgerTerms extends HistoryTerms {
  /** How many grants a lease needs. */
  readonly quorum: number;
  readonly ttlMs: number;
  readonly clockWindowMs: number;
  /** The name of a node in the history, by its address. */
  readonly nameOf: (address: string) => string;
}

interface Held {
  readonly lease: Lease;
  /** Its end, as last recorded. */
  until: number;
}

export class Ledger {
  readonly #terms: LedgerTerms;
  readonly #held = new Map<Operation, Held>();
  /** Keyed by holder, since permits in different slots can have the same fence. */
  readonly #grants = new Map<string, readonly NodeReport[]>();
  #operations = 0;

  constructor(terms: LedgerTerms) {
    this.#terms = terms;
  }

  acquiring(keys: readonly string[], mustSucceed = false): Operation {
    const { client, life } = this.#terms;
    const op = `${client}#${life > 1 ? `${life}:` : ""}${++this.#operations}`;
    this.#terms.record({ ...this.#fact(op), type: "acquiring", keys, mustSucceed });
    return op;
  }

  acquired(op: Operation, lease: Lease, minValidityMs: number, semaphore?: SemaphoreFact): void {
    const { keys, holder, fence, shared } = lease;
    const { quorum } = this.#terms;
    const fact = this.#fact(op);
    const until = this.#endOf({ lease, until: fact.at });
    const remainingMs = Math.max(until - fact.at, this.#validityAtQuorumMs(holder));
    this.#recordGrants(lease, fact.at, until);
    this.#held.set(op, { lease, until });
    const grant = { keys, holder, fence, quorum, until, remainingMs, minValidityMs };
    const kind = { ...(semaphore && { semaphore }), ...(shared.length > 0 && { shared }) };
    this.#terms.record({ ...fact, type: "acquired", ...grant, ...kind });
  }

  notAcquired(op: Operation, code: string): void {
    this.#terms.record({ ...this.#fact(op), type: "not-acquired", code });
  }

  asked(op: Operation, lease: Lease): boolean {
    const fact = this.#fact(op);
    const isHeld = lease.isHeld();
    this.#terms.record({ ...fact, type: "asked", isHeld });
    return isHeld;
  }

  counted(op: Operation, key: string, read: number): void {
    this.#terms.record({ ...this.#fact(op), type: "counted", key, read });
  }

  releasing(op: Operation): void {
    this.#held.delete(op);
    this.#terms.record({ ...this.#fact(op), type: "releasing" });
  }

  released(op: Operation, outcome: string): void {
    this.#terms.record({ ...this.#fact(op), type: "released", outcome });
  }

  heard(event: HoldfastEvent): void {
    if (event.type === "acquired") this.#grants.set(event.holder, event.nodes);
    else if (event.type === "clock-jump" || event.type === "clock-rate") this.#recordClockJump();
    else if (event.type === "extended") this.#extended(event);
    else if (event.type === "lost") this.#lost(event);
  }

  #extended({ keys, fence, durationMs }: HoldfastEvent & { type: "extended" }): void {
    const [op, held] = this.#find(keys, fence) ?? [];
    if (op === undefined || held === undefined) return;
    const fact = this.#fact(op);
    const startedAt = fact.at - durationMs;
    held.until = this.#endOf(held);
    this.#terms.record({ ...fact, type: "extended", startedAt, startedBy: startedAt, until: held.until });
  }

  #lost({ keys, fence, cause, marginMs }: HoldfastEvent & { type: "lost" }): void {
    const [op] = this.#find(keys, fence) ?? [];
    if (op === undefined) return;
    const fact = this.#fact(op);
    this.#terms.record({ ...fact, type: "lost", cause, until: fact.at + marginMs });
    if (cause === "gone") this.#held.delete(op);
  }

  #recordClockJump(): void {
    for (const [op, held] of this.#held) {
      const fact = this.#fact(op);
      held.until = this.#endOf(held);
      this.#terms.record({ ...fact, type: "shortened", until: held.until });
    }
  }

  /**
   * Retries if the process stalled between the two clock readings. An expired lease doesn't tell when it ended, so its end moves no later:
   * validity that began and ended within a pause, which the holder never saw, is not recorded.
   */
  #endOf({ lease, until }: Held): number {
    for (;;) {
      const now = this.#terms.now();
      const leftMs = lease.remainingMs();
      if (leftMs === 0) return Math.min(until, this.#terms.now());
      if (this.#terms.now() < now + SIMULTANEOUS_MS) return now + leftMs;
    }
  }

  /** The validity left when the q-th grant was read, so that a pause after the decision is not held against the lock. */
  #validityAtQuorumMs(holder: string): number {
    const { quorum, ttlMs, clockWindowMs } = this.#terms;
    const latencies = (this.#grants.get(holder) ?? []).flatMap(({ verdict, latencyMs }) =>
      verdict === "granted" && latencyMs !== undefined ? [latencyMs] : [],
    );
    const decisive = latencies.sort((a, b) => a - b)[quorum - 1];
    return decisive === undefined ? 0 : validityMs(ttlMs, clockWindowMs) - decisive;
  }

  /** Each node executed the request between the start of the attempt and now. */
  #recordGrants({ keys, holder }: Lease, at: number, until: number): void {
    const { ttlMs, clockWindowMs, nameOf } = this.#terms;
    const beganAt = Math.min(at, until - validityMs(ttlMs, clockWindowMs));
    for (const { node, verdict } of this.#grants.get(holder) ?? []) {
      if (verdict !== "granted") continue;
      const vote = { type: "vote", request: "acquire", vote: "granted" } as const;
      const [before, after] = [keys.map(() => null), keys.map(() => holder)];
      this.#terms.record({ at: beganAt, by: at, node: nameOf(node), keys, holder, before, after, ...vote });
    }
    this.#grants.delete(holder);
  }

  #find(keys: readonly string[], fence: number): [Operation, Held] | undefined {
    return [...this.#held].find(([, { lease }]) => lease.fence === fence && lease.key === keys[0]);
  }

  #fact(op: Operation): { at: number; client: string; op: Operation } {
    return { at: this.#terms.now(), client: this.#terms.client, op };
  }
}
