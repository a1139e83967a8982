/**
 * The WAITs of one connection (G10). WAIT blocks its connection until its timeout while a replica is missing, so a WAIT for each call would
 * pile up. Here one is in flight at a time, and covers all calls that were answered before it was sent.
 * Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file (spec/audit.md).
 */
import type { Clock, Instant } from "../../clock/clock.ts";

export interface WaitRequest {
  readonly replicas: number;
  readonly timeoutMs: number;
  /** Whether to count the server's replicas after the WAIT. */
  readonly countsOnline: boolean;
}

export interface WaitResult {
  /** How many replicas have all writes of the session. */
  readonly acknowledged: number;
  readonly online?: number | undefined;
}

/** Trusted to change `session` with the socket. */
interface WaitingConnection {
  readonly session: number;
  call(command: string, ...args: (string | number)[]): Promise<unknown>;
}

/** The callers that share one WAIT. */
interface Group {
  readonly session: number;
  request: WaitRequest;
  readonly result: Promise<WaitResult | undefined>;
}

/** How a shortage has been checked so far. */
export interface ReplicaChecks {
  readonly count: number;
  /** The reply to the last check, or to the WAIT that fell short. */
  readonly lastAt: Instant;
}

interface Shortage {
  readonly session: number;
  readonly request: WaitRequest;
  readonly result: WaitResult;
  checks: ReplicaChecks;
  checking?: Promise<void> | undefined;
}

export class ReplicaWaits {
  readonly #connection: WaitingConnection;
  readonly #clock: Clock;
  /** Its WAIT has not been sent yet. */
  #next: Group | undefined;
  #last: Promise<unknown> = Promise.resolve();
  #shortage: Shortage | undefined;

  constructor(connection: WaitingConnection, clock: Clock) {
    this.#connection = connection;
    this.#clock = clock;
  }

  /** The result of a WAIT that fell short, until the replicas have caught up. Meanwhile a request for a lock would be in vain. */
  get shortage(): WaitResult | undefined {
    return this.#present?.result;
  }

  /** Set during a shortage. fleet/schedule/next-step.ts says when it is checked again. */
  get checks(): ReplicaChecks | undefined {
    return this.#present?.checks;
  }

  get #present(): Shortage | undefined {
    return this.#shortage?.session === this.#connection.session ? this.#shortage : undefined;
  }

  /** Call after the reply to a write. Undefined if the session has ended: WAIT covers only the writes of its own. */
  wait(request: WaitRequest): Promise<WaitResult | undefined> {
    const { session } = this.#connection;
    if (this.#next?.session === session) {
      if (request.countsOnline) this.#next.request = request;
      return this.#next.result;
    }
    const group: Group = { session, request, result: this.#last.then(() => this.#send(group)) };
    this.#next = group;
    this.#last = group.result.catch(() => {});
    return group.result;
  }

  /** Asks whether the replicas have caught up. The slots of a cluster share the question. */
  async checkShortage(): Promise<void> {
    const shortage = this.#present;
    if (shortage !== undefined) await (shortage.checking ??= this.#check(shortage));
  }

  async #send(group: Group): Promise<WaitResult | undefined> {
    const { session, request } = group;
    if (this.#next === group) this.#next = undefined;
    if (session !== this.#connection.session) return undefined;
    if (this.shortage !== undefined) return this.shortage;
    const [acknowledged, online] = await Promise.all([
      this.#acknowledged(request),
      request.countsOnline ? this.#online() : undefined,
    ]);
    if (acknowledged < request.replicas) {
      const checks = { count: 0, lastAt: this.#clock.coarseNow() };
      this.#shortage = { session, request, result: { acknowledged }, checks };
    }
    return { acknowledged, online };
  }

  /** WAIT never gets a timeout of 0, which means none. */
  async #acknowledged({ replicas, timeoutMs }: WaitRequest): Promise<number> {
    return Number(await this.#connection.call("WAIT", replicas, Math.max(1, Math.round(timeoutMs)))) || 0;
  }

  async #online(): Promise<number> {
    return replicasIn(String(await this.#connection.call("INFO", "replication")));
  }

  /** Ending a shortage is always safe, even after an error: the next grant has its own WAIT. */
  async #check(shortage: Shortage): Promise<void> {
    const { request, checks } = shortage;
    const isOver = (await this.#acknowledged(request).catch(() => Infinity)) >= request.replicas;
    shortage.checks = { count: checks.count + 1, lastAt: this.#clock.coarseNow() };
    shortage.checking = undefined;
    if (isOver && this.#shortage === shortage) this.#shortage = undefined;
  }
}

/** A backup connects as a replica, but is never `online`. */
export function replicasIn(info: string): number {
  return info.match(/^slave\d+:.*\bstate=online\b/gm)?.length ?? 0;
}
