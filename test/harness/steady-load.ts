/** A service that holds leases and takes short locks during maintenance, and lists what that has cost it. */
import { setTimeout } from "node:timers/promises";

import { Redis } from "ioredis";

import type { Lease, Locker } from "../../src/index.ts";
import { Redlock } from "../../src/integrations/redlock/index.ts";

export interface Cost {
  readonly failedCalls: readonly string[];
  readonly lostLeases: readonly string[];
}

export const NO_COST: Cost = { failedCalls: [], lostLeases: [] };

export interface Load {
  /** Ends the work, and releases the leases. */
  stop(): Promise<Cost>;
}

const CALL_PAUSE_MS = 100;

/** Resolves after `ms`, or when `signal` aborts. */
type Pause = (ms: number, signal: AbortSignal) => Promise<void>;

const realPause: Pause = (ms, signal) => setTimeout(ms, undefined, { signal }).catch(() => {});

let loads = 0;

/** Holds two leases by `autoExtend` and one by `extend()`. A call waits for half a TTL, so a quarantine of the majority fails it. */
export async function startLoad(locker: Locker, ttlMs: number, pause = realPause): Promise<Load> {
  const name = `load:${loads++}`;
  const hold = (job: string, autoExtend: boolean): Promise<Lease> =>
    locker.acquire(`${name}:${job}`, { ttlMs, autoExtend, waitMs: ttlMs / 2 });
  const leases = await Promise.all([hold("a", true), hold("b", true), hold("manual", false)]);
  const calls = new Repeating(pause);
  calls.every(CALL_PAUSE_MS, () => locker.using(`${name}:short`, { waitMs: ttlMs / 2 }, () => {}));
  calls.every(ttlMs / 3, () => leases[2].extend());
  return {
    async stop() {
      const failedCalls = await calls.stop();
      const lostLeases = leases.filter((lease) => !lease.isHeld()).map(({ key }) => key);
      await Promise.all(leases.map((lease) => lease.release()));
      return { failedCalls, lostLeases };
    },
  };
}

/** The same through holdfast/redlock, which quarantines a server for `maxTtlMs`. */
export async function startRedlockLoad(
  urls: readonly string[],
  ttlMs: number,
  maxTtlMs: number,
): Promise<Load> {
  const name = `load:${loads++}`;
  const clients = urls.map((url) => new Redis(url).on("error", () => {}));
  const redlock = new Redlock(clients, { holdfast: { maxTtlMs } }).on("error", () => {});
  await redlock.using([`${name}:short`], ttlMs, { retryCount: -1 }, () => Promise.resolve());
  const calls = new Repeating(realPause);
  const job = redlock.using([`${name}:job`], ttlMs, async (signal) => {
    await calls.stopped;
    signal.throwIfAborted();
  });
  const lost = job.then(
    () => [],
    (error: unknown) => [messageOf(error)],
  );
  calls.every(CALL_PAUSE_MS, () => redlock.using([`${name}:short`], ttlMs, () => Promise.resolve()));
  return {
    async stop() {
      const cost = { failedCalls: await calls.stop(), lostLeases: await lost };
      for (const client of clients) client.disconnect();
      return cost;
    },
  };
}

class Repeating {
  readonly #stopping = new AbortController();
  readonly stopped = new Promise((resolve) => this.#stopping.signal.addEventListener("abort", resolve));
  readonly #failures: string[] = [];
  readonly #loops: Promise<void>[] = [];
  readonly #pause: Pause;

  constructor(pause: Pause) {
    this.#pause = pause;
  }

  every(pauseMs: number, call: () => Promise<unknown>): void {
    const { signal } = this.#stopping;
    const loop = async (): Promise<void> => {
      for (;;) {
        await this.#pause(pauseMs, signal);
        if (signal.aborted) return;
        await call().catch((error: unknown) => this.#failures.push(messageOf(error)));
      }
    };
    this.#loops.push(loop());
  }

  async stop(): Promise<readonly string[]> {
    this.#stopping.abort();
    await Promise.all(this.#loops);
    return this.#failures;
  }
}

function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
