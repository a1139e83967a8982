/**
 * The node of memory mode: a lock table on the clock of this process.
 * Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file in memory mode (spec/audit.md).
 */
import { nextMicrotask } from "../../clock/clock.ts";
import { leadMs } from "../../clock/validity.ts";
import type { Faulted, LockNode, NodeSnapshot, Request, Vote } from "../lock-node.ts";
import { LockTable } from "./lock-table.ts";

/** The shortest interval between sweeps. It grows with the number of entries, so the cost per request is constant. */
const SWEEP_EVERY_REQUESTS = 10_000;
/** The fences of free keys that are kept, about 4 MB. The floor covers older ones. */
const FENCES_MAX = 10_000;
const LEAD_US = 1_000 * leadMs(0);

export interface MemoryListing {
  readonly nowUs: number;
  readonly keys: readonly {
    readonly name: string;
    readonly snapshot: NodeSnapshot["keys"][number];
    readonly queue: readonly (readonly [waiter: string, sinceUs: number])[];
  }[];
  readonly listeners: readonly string[];
}

export class MemoryNode {
  readonly #listeners = new Map<string, (key: string) => void>();
  readonly #table: LockTable;
  readonly #nowUs: () => number;
  #requests = 0;
  #sweepAt = SWEEP_EVERY_REQUESTS;

  /** `nowUs` must never go back. */
  constructor(nowUs: () => number) {
    this.#nowUs = nowUs;
    // A database may have kept the fences of an earlier process.
    this.#table = new LockTable((waiter, key) => this.#notify(waiter, key), nowUs() - 1);
  }

  ask(request: Request, reply: (vote: Vote) => void): void {
    if (++this.#requests >= this.#sweepAt) this.#sweep();
    nextMicrotask(() => reply(this.#vote(request, this.#nowUs())));
  }

  /** A client's clock jumps after a suspend. A fence from that time would block its key until this clock had caught up (N8). */
  #vote(request: Request, nowUs: number): Vote {
    const isBid = request.op === "acquire" || request.op === "exchange";
    if (isBid && request.proposal > nowUs + LEAD_US) return { kind: "refused", nowUs, reason: "clock" };
    return this.#table.apply(request, nowUs);
  }

  get size(): number {
    return this.#table.size;
  }

  inspect(keys: readonly string[], reply: (answer: NodeSnapshot | Faulted) => void): void {
    nextMicrotask(() => reply(this.#table.inspect(keys, this.#nowUs())));
  }

  list(): MemoryListing {
    const nowUs = this.#nowUs();
    return { nowUs, keys: this.#table.list(nowUs), listeners: [...this.#listeners.keys()] };
  }

  listen(waiter: string, heard: (key: string) => void, ready: () => void): void {
    this.#listeners.set(waiter, heard);
    nextMicrotask(ready);
  }

  deafen(waiter: string): void {
    this.#listeners.delete(waiter);
  }

  #sweep(): void {
    this.#table.sweep(this.#nowUs(), FENCES_MAX);
    this.#sweepAt = this.#requests + Math.max(SWEEP_EVERY_REQUESTS, this.#table.size);
  }

  #notify(waiter: string, key: string | undefined): boolean {
    const heard = this.#listeners.get(waiter);
    if (heard !== undefined && key !== undefined) nextMicrotask(() => heard(key));
    return heard !== undefined;
  }
}

/** Locker and node may come from different versions of this package, so these names must stay (process-memory.ts). */
export type Memory = Pick<MemoryNode, "ask" | "inspect" | "listen" | "deafen" | "list">;

/** The memory as one locker's node. `onTime` gets the time of each vote. */
export function memoryVoter(memory: Memory, onTime: (nowUs: number) => void): LockNode {
  const ask: LockNode["ask"] = (request, reply) =>
    memory.ask(request, (vote) => {
      if (vote.kind !== "faulted") onTime(vote.nowUs);
      reply(vote);
    });
  return {
    name: "memory",
    identity: "memory",
    isMemory: true,
    isHealthy: true,
    ask,
    ensureReleased: (request, _until, reply) => ask(request, reply),
    inspect: (keys, reply) => memory.inspect(keys, reply),
  };
}
