/** What a few processes do while an operation runs, and what it costs them. */
import type { ProbeFact } from "../../history/history.ts";
import type { Reply, Request } from "../adapters/messages.ts";
import type { Site } from "../compare/site.ts";
import type { Measurements } from "../results/result.ts";
import type { StartServers } from "../servers/server-node.ts";
import type { Probe } from "./holdfast.ts";
import { SETTLE_MS } from "./times.ts";

export interface Routine {
  /** Resolves when the operator is done. */
  operate(site: Site): Promise<unknown>;
  /** No library could connect during it, so no process is restarted. */
  readonly refusesNewProcesses?: boolean;
}

export interface Operation extends Routine {
  readonly name: string;
  readonly title: string;
  /** It has three independent servers. */
  readonly isQuorum?: boolean;
  /** Undefined for servers without a replica. */
  readonly failover: "sentinel" | "address" | undefined;
  readonly start: StartServers;
  /** The next server may have a lock whose release only the last one got, and keeps that until it expires. */
  readonly replacesServer?: boolean;
  /** Under `strict`, it may not fit into the validity that a lease with the default TTL has left. */
  readonly outlastsLease?: boolean;
}

/** What holdfast promises in an operation, beside exclusion. The load records the facts by which L5 to L7, R1 and R2 are judged. */
export interface Promised {
  /** From the end of the operation until locks are back. */
  readonly returnMs: number;
  readonly keepsLease: boolean;
}

export interface Pace {
  /** The load runs this long before the operation, plus up to 3 s, and `afterMs` after it. */
  readonly beforeMs: number;
  readonly afterMs: number;
  readonly workMs: number;
  readonly restMs: number;
  /** How long the other libraries may retry one call. */
  readonly waitMs: number;
  /** A call that takes longer counts as failed. It also bounds the wait for the last turns. */
  readonly patienceMs: number;
  /** Three processes share one key, or else one process takes a new key for each turn. */
  readonly isContended: boolean;
}

export interface Cost {
  /** Of the acquires that succeeded. */
  readonly latenciesMs: readonly number[];
  readonly calls: number;
  /** Why each call failed. */
  readonly failures: readonly string[];
  readonly lostLeases: number;
  /** The longest wait of one process for a turn, over failed calls too. */
  readonly longestPauseMs: number;
}

/** `JOB` keeps one key, which `RIVAL` asks for all the time. The others take turns with other keys. */
const [JOB, RIVAL, STEADY, RESTARTED] = [1, 2, 3, 4];
export const IDLE = 5;

export function processesFor({ isContended }: Pace): number {
  return isContended ? IDLE : STEADY;
}

const RESTART_EVERY_MS = 6_000;
const POLL_MS = 50;
const PROBE_EVERY_MS = 500;

/** Without `promised`, the lock is only measured. */
export function costOf(routine: Routine, site: Site, pace: Pace, promised?: Promised): Promise<Cost> {
  return new Load(site, pace, promised).during(routine);
}

export function measurementsOf({ calls, failures, lostLeases, longestPauseMs }: Cost): Measurements {
  return {
    calls,
    "failed calls": failures.length,
    "lost leases": lostLeases,
    "longest pause ms": Math.round(longestPauseMs),
    "first failure": failures[0],
  };
}

class Load {
  readonly #site: Site;
  readonly #pace: Pace;
  readonly #promised: Promised | undefined;
  readonly #failures: string[] = [];
  /** By client: how long its last release took, which delays its next turn. */
  readonly #releaseMs = new Map<number, number>();
  readonly #latenciesMs: number[] = [];
  #lostLeases = 0;
  #longestPauseMs = 0;
  #isOperating = false;
  #endedAt = Infinity;

  constructor(site: Site, pace: Pace, promised: Promised | undefined) {
    this.#site = site;
    this.#pace = pace;
    this.#promised = promised;
  }

  async during(routine: Routine): Promise<Cost> {
    if (!(await this.#acquireJob(JOB))) throw new Error("the job could not acquire a free lock");
    const op = this.#site.client(JOB).claim?.op;
    if (this.#promised?.keepsLease === true && op !== undefined)
      this.#site.world.journal.add({ at: this.#site.now(), type: "must-survive", client: `c${JOB}`, op });
    const probes = this.#promised === undefined ? [] : [this.#probe(RIVAL)];
    const jobs = Promise.race([this.#runJob(JOB), this.#runJob(RIVAL), ...probes]);
    const turns = [this.#takeTurns(STEADY, false)];
    if (this.#pace.isContended) turns.push(this.#takeTurns(RESTARTED, !routine.refusesNewProcesses));
    await Promise.race([jobs, Promise.all([this.#operate(routine), ...turns])]);
    const [calls, failures, lostLeases] = [this.#site.calls.length, [...this.#failures], this.#lostLeases];
    return {
      calls,
      failures,
      lostLeases,
      latenciesMs: this.#latenciesMs,
      longestPauseMs: this.#longestPauseMs,
    };
  }

  async #operate(routine: Routine): Promise<void> {
    const site = this.#site;
    // The operation comes at a random point between two extensions.
    await site.sleep(this.#pace.beforeMs + site.prng.int(0, 3_000));
    this.#isOperating = true;
    await routine.operate(site);
    this.#endedAt = site.now() + this.#pace.afterMs;
    const { returnMs } = this.#promised ?? {};
    if (returnMs !== undefined)
      site.world.journal.add({ at: site.now(), type: "steady", isFit: true, settleMs: SETTLE_MS, returnMs });
    if (this.#pace.isContended) await this.#takeTurn(IDLE, "idle");
  }

  /** The last turn begins after the end, so a process that never locks again shows. */
  async #takeTurns(client: number, isRestarted: boolean): Promise<void> {
    const site = this.#site;
    let startedAt = -Infinity;
    for (let isLast = false; !isLast; await site.sleep(this.#pace.restMs)) {
      isLast = site.now() > this.#endedAt;
      const isDue = this.#isOperating && site.now() > startedAt + RESTART_EVERY_MS;
      const isNew = isRestarted && isDue && (startedAt === -Infinity || this.#endedAt === Infinity);
      if (isNew) {
        startedAt = site.now();
        await site.startAnew(client);
      }
      await this.#takeTurn(client, isNew ? "new" : "running");
    }
  }

  /** Repeats a failed call, as a service would for its next request. */
  async #takeTurn(client: number, age: ProbeFact["age"]): Promise<void> {
    const site = this.#site;
    const { workMs, restMs, waitMs, patienceMs, isContended } = this.#pace;
    let hasLock = false;
    const askedAt = site.now();
    while (!hasLock && site.now() < this.#endedAt + patienceMs) {
      const startedAt = site.now();
      const key = isContended ? site.world.key : `${site.world.key}:${site.calls.length}`;
      const answer = await site.acquire(client, { key, waitMs, patienceMs });
      hasLock = this.#count(client, "acquire", startedAt, answer);
      this.#record(
        client,
        { at: site.now(), age, startedAt, mustSucceed: true, isGranted: hasLock },
        answer?.why,
      );
      if (!hasLock) await site.sleep(restMs);
    }
    const pauseMs = (this.#releaseMs.get(client) ?? 0) + site.now() - askedAt;
    this.#longestPauseMs = Math.max(this.#longestPauseMs, pauseMs);
    if (!hasLock) return;
    if (workMs > 0) await site.sleep(workMs);
    const doneAt = site.now();
    this.#count(client, "release", doneAt, await site.client(client).release(patienceMs));
    this.#releaseMs.set(client, site.now() - doneAt);
  }

  /** Asks for a free key without waiting, as a monitor would. Rejects when the world closes. */
  async #probe(client: number): Promise<never> {
    const site = this.#site;
    const { adapter } = site.client(client);
    for (let count = 1; ; count++) {
      await site.sleep(PROBE_EVERY_MS);
      const request: Request = { do: "probe", key: `${site.world.key}:free:${count}` };
      const { before, after, message, ...times } = (await adapter.request(request)) as unknown as Probe;
      const [startedAt, at] = [adapter.toOurs(times.startedAt), adapter.toOurs(times.endedAt)];
      const call = { at, startedAt, waitMs: 0, mustSucceed: false, isGranted: message === undefined };
      this.#record(client, { ...call, age: "running", before, after }, message);
    }
  }

  #record(number: number, probe: Omit<ProbeFact, "type" | "client">, message: string | undefined): void {
    if (this.#promised === undefined) return;
    const [{ journal }, client] = [this.#site.world, `c${number}`];
    journal.add({ ...probe, type: "probed", client });
    if (message !== undefined) journal.add({ at: probe.at, type: "told", client, message });
  }

  #count(client: number, call: "acquire" | "release", askedAt: number, reply: Reply | undefined): boolean {
    const {
      ok = false,
      why = `no reply in ${this.#pace.patienceMs} ms`,
      tookMs = this.#site.now() - askedAt,
    } = reply ?? {};
    this.#site.calls.push({ from: askedAt, to: askedAt + tookMs, hasFailed: !ok });
    if (!ok) this.#failures.push(`${call} of c${client}: ${why}`);
    else if (call === "acquire") this.#latenciesMs.push(tookMs);
    return ok;
  }

  /** Refusals are no failed calls: the key is held on purpose. Rejects when the world closes. */
  async #runJob(client: number): Promise<never> {
    const site = this.#site;
    const isHeld = () => site.client(client).claim !== undefined;
    for (; ; await site.sleep(POLL_MS)) {
      if (!isHeld() && !(await this.#acquireJob(client))) continue;
      while (isHeld()) await site.sleep(POLL_MS);
      this.#lostLeases++;
      await site.release(client);
    }
  }

  async #acquireJob(client: number): Promise<boolean> {
    const terms = {
      key: `${this.#site.world.key}:job`,
      keep: true,
      waitMs: this.#pace.waitMs,
      patienceMs: this.#pace.patienceMs,
    };
    return (await this.#site.acquire(client, terms))?.ok === true;
  }
}
