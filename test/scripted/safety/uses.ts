/** The ways in which the callers of a contest get, keep and give up a lease. */
import type { AcquireOptions, Lease } from "../../../src/index.ts";
import { semaphoreOf } from "../../../lab/sim/semaphores.ts";
import type { Client, Prng } from "../../../lab/sim/index.ts";
import { claimsLock, type Referee, type Wanted } from "./referee.ts";

export const TTL_MS = 1_000;
export const MAX_TTL_MS = 2_000;

export interface Caller extends Pick<Client, "locker" | "process"> {
  readonly other: Client;
  readonly prng: Prng;
  readonly referee: Referee;
  readonly tolerate: (error: unknown) => void;
}

export const USES = {
  async expiring(caller) {
    await acquire(caller, { keys: ["k"] }, { ttlMs: caller.prng.pick([TTL_MS, MAX_TTL_MS]) });
    await hold(caller, MAX_TTL_MS);
  },

  async extending(caller) {
    const lease = await acquire(caller, { keys: ["k"] }, { autoExtend: caller.prng.chance(0.5) });
    for (const ttlMs of [undefined, MAX_TTL_MS, TTL_MS]) {
      await hold(caller, 700);
      await lease.extend(ttlMs).finally(() => caller.referee.check());
    }
    await lease.verify();
    await finish(caller, lease, TTL_MS);
  },

  async handOver(caller) {
    await finish(caller, await acquire(caller, { keys: ["k"] }), 90);
    await hold(caller, 300);
  },

  /** Requests share a script call, and extensions a request. */
  async manyLeases(caller) {
    const options = { autoExtend: true, ttlMs: caller.prng.pick([TTL_MS, TTL_MS, MAX_TTL_MS]) };
    const use = async (key: string) =>
      finish(caller, await acquire(caller, { keys: [key] }, options), 2 * MAX_TTL_MS);
    await Promise.all(caller.prng.some(["k", "l", "m", "{k}n"], 0.75).map(use));
  },

  async severalKeys(caller) {
    const keys = caller.prng.pick([["k"], ["l"], ["k", "l"], ["l", "m"]]);
    const abort = new AbortController();
    caller.process.after(caller.prng.between(0, 600), () => abort.abort());
    const granted = caller.referee.expect({ keys });
    const method = caller.prng.pick(["tryAcquire", "acquire", "acquire"] as const);
    const lease = await caller.locker[method](keys, { signal: abort.signal }).catch(() => undefined);
    if (lease !== undefined) await finish(caller, granted(lease), 400);
  },

  async readers(caller) {
    const wanted = { keys: ["k", "l"], shared: caller.prng.pick([[], ["k"], ["k", "l"], ["k", "l"]]) };
    const lease = await acquire(caller, wanted, { autoExtend: true });
    await hold(caller, 500);
    if (caller.prng.chance(0.5)) {
      wanted.shared = wanted.keys;
      await lease.downgrade();
    }
    await finish(caller, lease, 200);
  },

  async semaphore(caller) {
    const all = caller.prng.chance(0.1);
    const granted = caller.referee.expect({ keys: [], part: all ? 1 : 1 / 2 });
    await finish(
      caller,
      granted(await semaphoreOf(caller.locker, "s", 2).acquire({ all, autoExtend: false })),
      1_200,
    );
  },

  async limited(caller) {
    const options = caller.prng.pick<AcquireOptions>([
      { maxHoldMs: 300 },
      { holdAtLeastMs: 400 },
      { lockDelayMs: 200 },
    ]);
    await finish(caller, await acquire(caller, { keys: ["k"] }, { ...options, autoExtend: true }), 600);
  },

  async adopting(caller) {
    const continues = await acquire(caller, { keys: ["k"] });
    const token = await continues.detach();
    await hold(caller, caller.prng.pick([50, MAX_TTL_MS]));
    const granted = caller.referee.expect({ keys: ["k"], continues });
    await finish(caller, granted(await caller.other.locker.adopt(token, { autoExtend: false })), 500);
  },

  /** The inner call may ask for more than the outer lease covers. */
  async nested(caller) {
    const { locker, prng, referee } = caller;
    const draw = () => prng.pick<Wanted>([{ keys: ["k"] }, { keys: ["k"], shared: ["k"] }, { keys: ["l"] }]);
    const [outer, inner] = [draw(), draw()];
    const granted = referee.expect(outer);
    await locker.using(outer.keys, { shared: outer.shared }, async (continues) => {
      granted(continues);
      await hold(caller, 200);
      const entered = referee.expect({ ...inner, continues });
      const options = prng.chance(0.5) ? { within: continues } : { reentrant: true };
      await locker.using(inner.keys, { ...options, shared: inner.shared, waitMs: 100 }, async (lease) => {
        entered(lease);
        await hold(caller, 300);
      });
    });
  },

  /** Tasks that a body starts and does not await: one re-enters, and the other only shares its async context. */
  async unawaited(caller) {
    const { locker, referee } = caller;
    const granted = referee.expect({ keys: ["k"] });
    await locker.using("k", async (within) => {
      granted(within);
      const stranger = locker.using("k", { waitMs: 100 }, (lease) => {
        if (lease === within) referee.breach ??= "re-entry: a call that did not ask for it";
      });
      const inner = locker.using("k", { within }, async () => {
        await hold(caller, 200);
        if (!claimsLock(within) && !within.signal.aborted)
          referee.breach ??= "re-entry: released under a body";
      });
      for (const task of [stranger, inner]) task.catch(caller.tolerate);
      await hold(caller, 100);
    });
  },
} satisfies Record<string, (caller: Caller) => Promise<void>>;

/** Tries to take a key while its lease is valid, last just before the validity ends. Waiting calls would ask too late. */
export async function probe({ locker, process, prng, referee }: Caller, lease: Lease): Promise<void> {
  for (let leftMs = lease.remainingMs(); leftMs > 2 * PROBE_LEAD_MS; leftMs = lease.remainingMs()) {
    await process.sleep(Math.min(prng.between(20, 600), leftMs - PROBE_LEAD_MS));
    if (!lease.isHeld()) return;
    const keys = [prng.pick([lease.key, ...lease.keys])];
    const shared = prng.chance(0.3) ? keys : undefined;
    const granted = referee.expect({ keys, shared });
    const attempt = await locker.attempt(keys, { shared, autoExtend: false });
    if (attempt.outcome === "acquired") await granted(attempt.lease).release();
  }
}

/** Longer than a round trip. */
export const PROBE_LEAD_MS = 8;

function acquire({ locker, referee }: Caller, wanted: Wanted, options: AcquireOptions = {}): Promise<Lease> {
  return locker
    .acquire(wanted.keys, { autoExtend: false, ...options, shared: wanted.shared })
    .then(referee.expect(wanted));
}

async function hold({ process, prng, referee }: Caller, atMostMs: number): Promise<void> {
  await process.sleep(prng.between(0, atMostMs));
  referee.check();
}

async function finish(caller: Caller, lease: Lease, afterAtMostMs: number): Promise<void> {
  await hold(caller, afterAtMostMs);
  await lease.release();
}
