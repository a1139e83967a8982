/** `tryUsing` on a locker, a workspace, a named lock and a semaphore, in every mode. */
import { describe, expect, test } from "vitest";

import {
  AcquireTimeoutError,
  DeadlockError,
  type HoldfastEvent,
  type Lease,
  LeaseLostError,
  type Locker,
  QuorumUnreachableError,
  type RunResult,
  type TryPermitOptions,
  UpgradeError,
} from "../../../src/index.ts";
import { POOL } from "../../../lab/sim/semaphores.ts";
import { aborted, failure } from "../../harness/failure.ts";
import { Site } from "../support/site.ts";
import { AT_ONCE_MS, KEY, MODES, play, TTL_MS } from "./play.ts";

/** Much longer than the simulated event loop takes to write a release. */
const ONE_WAY_MS = 10;
const SKIPPED = { ran: false };
const never = () => expect.unreachable("the body ran");

/** What named locks and semaphores have in common. */
interface Form {
  acquire(options?: { waitMs: number }): Promise<Lease>;
  tryUsing<T>(body: (lease: Lease) => T | Promise<T>): Promise<RunResult<T>>;
  tryUsing<T>(options: TryPermitOptions, body: (lease: Lease) => T | Promise<T>): Promise<RunResult<T>>;
}

/** A named lock calls the `tryUsing` of its locker or workspace. */
const FORMS: readonly (readonly [string, (locker: Locker) => Form])[] = [
  ["a lock", (locker) => locker.lock(KEY)],
  ["a workspace's lock", (locker) => locker.workspace("tenant").lock(KEY)],
  ["a semaphore", (locker) => locker.semaphore(POOL, { permits: 1 })],
];

describe.each(MODES)("$name", (mode) => {
  describe.each(FORMS)("%s", (_, lockOf) => {
    test("runs the body if the key is free, extends the lease meanwhile, and releases it", () =>
      play(mode, async ({ client, sleep }) => {
        const [mine, theirs] = [lockOf(await client()), lockOf(await client())];
        const result = await mine.tryUsing(async (lease) => {
          await sleep(2.5 * TTL_MS);
          expect(await theirs.tryUsing(never)).toStrictEqual(SKIPPED);
          return lease.isHeld();
        });
        expect(result).toStrictEqual({ ran: true, value: true });
        expect(await theirs.tryUsing(() => undefined)).toStrictEqual({ ran: true, value: undefined });
      }));

    test("skips at once if this locker or another holds the key, whatever the locker's waitMs", () =>
      play(mode, async ({ client, now }) => {
        const events: HoldfastEvent[] = [];
        const options = { waitMs: 60_000, observer: (event: HoldfastEvent) => events.push(event) };
        const [mine, theirs] = [lockOf(await client(options)), lockOf(await client(options))];
        await mine.acquire();
        for (const lock of [mine, theirs]) {
          const began = now();
          expect(await lock.tryUsing(never)).toStrictEqual(SKIPPED);
          expect(now() - began).toBeLessThan(AT_ONCE_MS);
        }
        const failed = events.filter(({ type }) => type === "acquire-failed");
        expect(failed).toMatchObject([{ code: "CONTENDED" }, { code: "CONTENDED" }]);
      }));

    test("rejects with the very error of an inner lock that timed out, and releases", () =>
      play(mode, async ({ client }) => {
        const [mine, theirs] = [await client(), await client()];
        await theirs.acquire(`${KEY}:inner`);
        let inner: unknown;
        const body = async () => {
          inner = await failure(mine.using(`${KEY}:inner`, { waitMs: 0 }, never));
          throw inner;
        };
        expect(await failure(lockOf(mine).tryUsing(body))).toBe(inner);
        expect(inner).toBeInstanceOf(AcquireTimeoutError);
        expect(await lockOf(theirs).tryUsing(() => 1)).toEqual({ ran: true, value: 1 });
      }));

    test("rejects with LeaseLostError if the lease ends before the body", () =>
      play(mode, async ({ client }) => {
        const call = lockOf(await client()).tryUsing({ maxHoldMs: 700 }, ({ signal }) => aborted(signal));
        expect(await failure(call)).toBeInstanceOf(LeaseLostError);
      }));

    test("holdAtLeastMs makes later calls skip until it has passed", () =>
      play(mode, async ({ client, sleep }) => {
        const [mine, theirs] = [lockOf(await client()), lockOf(await client())];
        expect(await mine.tryUsing({ holdAtLeastMs: 1_000 }, () => 1)).toEqual({ ran: true, value: 1 });
        await sleep(900);
        expect([await mine.tryUsing(never), await theirs.tryUsing(never)]).toEqual([SKIPPED, SKIPPED]);
        await sleep(200);
        expect(await theirs.tryUsing(() => 2)).toEqual({ ran: true, value: 2 });
      }));

    test("an aborted call rejects with the signal's reason, on a free key and on a held one", () =>
      play(mode, async ({ client }) => {
        const lock = lockOf(await client());
        const reason = new Error("stop");
        const stop = new AbortController();
        const underWay = failure(lock.tryUsing({ signal: stop.signal }, never));
        stop.abort(reason);
        expect(await underWay).toBe(reason);
        await lock.acquire({ waitMs: AT_ONCE_MS });
        expect(await failure(lock.tryUsing({ signal: stop.signal }, never))).toBe(reason);
      }));
  });

  test("several keys: skips if one is held, and leaves the others free", () =>
    play(mode, async ({ client }) => {
      const [mine, theirs] = [await client(), await client()];
      const keys = [`${KEY}:a`, `${KEY}:b`];
      await theirs.using(`${KEY}:b`, async () => {
        expect(await mine.tryUsing(keys, never)).toEqual(SKIPPED);
        expect(await theirs.tryUsing(`${KEY}:a`, () => 1)).toEqual({ ran: true, value: 1 });
      });
      expect(await mine.tryUsing(keys, (lease) => lease.keys)).toEqual({ ran: true, value: keys });
    }));

  test("beside a reader, a reader runs and a writer skips", () =>
    play(mode, async ({ client }) => {
      const [mine, theirs] = [(await client()).workspace("w"), (await client()).workspace("w")];
      await theirs.acquire(KEY, { shared: true });
      expect(await mine.tryUsing(KEY, { shared: [KEY] }, () => 1)).toEqual({ ran: true, value: 1 });
      expect(await mine.tryUsing(KEY, never)).toEqual(SKIPPED);
    }));

  test("a nested call skips, unless within or reentrant lets it share the outer lease", () =>
    play(mode, async ({ client }) => {
      const locker = await client();
      const { ran } = await locker.tryUsing(KEY, async (outer) => {
        expect(await locker.tryUsing(KEY, never)).toEqual(SKIPPED);
        for (const options of [{ within: outer }, { reentrant: true }]) {
          const inner = await locker.tryUsing(KEY, options, (lease) => lease === outer && locker.depth(KEY));
          expect(inner).toEqual({ ran: true, value: 2 });
        }
        expect(outer.isHeld()).toBe(true);
      });
      expect(ran).toBe(true);
    }));

  test("a nested call that the outer lease doesn't cover rejects like using", () =>
    play(mode, async ({ client }) => {
      const locker = await client({ reentrant: true });
      await locker.using(KEY, { shared: true }, async () => {
        expect(await failure(locker.tryUsing([KEY, `${KEY}:more`], never))).toBeInstanceOf(DeadlockError);
        expect(await failure(locker.tryUsing(KEY, never))).toBeInstanceOf(UpgradeError);
      });
    }));

  test("a semaphore runs the body if enough permits are free, and skips it otherwise", () =>
    play(mode, async ({ client }) => {
      const poolOf = async () => (await client()).semaphore(POOL, { permits: 3 });
      const [mine, theirs] = [await poolOf(), await poolOf()];
      await theirs.using(async () => {
        expect(await mine.tryUsing({ permits: 3 }, never)).toEqual(SKIPPED);
        expect(await mine.tryUsing({ all: true }, never)).toEqual(SKIPPED);
        const nested = await mine.tryUsing({ permits: 2 }, () => mine.tryUsing(never));
        expect(nested).toEqual({ ran: true, value: SKIPPED });
      });
      expect(await mine.tryUsing({ all: true }, ({ slots }) => slots)).toEqual({
        ran: true,
        value: [0, 1, 2],
      });
    }));
});

describe.each(FORMS)("%s on three servers", (_, lockOf) => {
  test.each(["dead", "cut off"])("rejects instead of skipping if two servers are %s", async (fault) => {
    const site = new Site(3, {});
    const { locker } = await site.open("a");
    await site.simulation.run(locker.ready());
    const away = site.servers.slice(0, 2);
    if (fault === "dead") for (const server of away) server.kill();
    else site.cut("a", ...away);
    const error = await site.simulation.run(failure(lockOf(locker).tryUsing(never)));
    expect(error).toBeInstanceOf(QuorumUnreachableError);
  });

  test.each([
    { ofLocker: undefined, ofCall: undefined, roundTrips: 1 },
    { ofLocker: undefined, ofCall: false, roundTrips: 0 },
    { ofLocker: false, ofCall: undefined, roundTrips: 0 },
    { ofLocker: false, ofCall: true, roundTrips: 1 },
  ])(
    "with awaitRelease $ofLocker on the locker and $ofCall on the call, it settles $roundTrips round trips after the body",
    async ({ ofLocker, ofCall, roundTrips }) => {
      const site = new Site(3, { awaitRelease: ofLocker });
      const { locker } = await site.open("a");
      const { network } = site.simulation;
      network.weather = { ...network.weather, delayMsMin: ONE_WAY_MS, delayMsMax: ONE_WAY_MS };
      const now = () => site.simulation.clock.now();
      const call = lockOf(locker).tryUsing({ awaitRelease: ofCall }, now);
      const afterMs = await site.simulation.run(
        call.then((result) => (result.ran ? now() - result.value : NaN)),
      );
      expect(afterMs / (2 * ONE_WAY_MS)).toBeCloseTo(roundTrips, 0);
    },
  );
});
