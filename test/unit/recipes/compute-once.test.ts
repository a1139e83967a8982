/** `computeOnce`: one calculation for many callers in many processes. */
import { describe, expect, test } from "vitest";

import type { ComputeOptions } from "../../../src/index.ts";
import {
  client,
  reasonOf,
  ROUND_TRIP_MS,
  timed,
  TTL_MS,
  type World,
  world,
} from "../../scripted/support/sim-world.ts";
import { Traffic } from "../../scripted/support/traffic.ts";

/** A cache that all processes share. A calculation takes a second. */
function cacheOf(here: World, fails: (calculation: number) => boolean = () => false) {
  const cache = { value: undefined as string | undefined, writtenAt: Infinity, calculations: 0, looks: 0 };
  const options = (index: number): ComputeOptions<string> => ({
    waitMs: 60_000,
    read: () => {
      cache.looks++;
      return cache.value;
    },
    compute: async () => {
      const calculation = ++cache.calculations;
      await client(here, index).process.sleep(1_000);
      if (fails(calculation)) throw new Error(`calculation ${calculation} failed`);
      cache.writtenAt = here.now();
      return (cache.value = `value ${calculation}`);
    },
  });
  return { cache, options };
}

test("1,000 callers in four processes share one computation and get its value promptly", async () => {
  const here = await world("a b c d");
  const { cache, options } = cacheOf(here);
  const traffic = new Traffic(here.simulation.servers);
  const ends: number[] = [];
  const calls = here.clients.flatMap(({ locker }, index) =>
    Array.from({ length: 250 }, async () => {
      expect(await locker.computeOnce("price", options(index))).toBe("value 1");
      ends.push(here.now());
    }),
  );
  await here.simulation.run(Promise.all(calls));
  expect([ends.length, cache.calculations]).toEqual([1_000, 1]);
  expect(Math.max(...ends) - cache.writtenAt).toBeLessThan(6 * ROUND_TRIP_MS);
  // Each caller reads at its start, and again under the lock or after the wait.
  expect(cache.looks).toBe(2_000);
  expect(traffic.all.length).toBeLessThan(1_000);
});

test("if a computation fails, only its caller gets the error and another caller takes over", async () => {
  const here = await world("a b");
  const { cache, options } = cacheOf(here, (calculation) => calculation === 1);
  const calls = here.clients.flatMap(({ locker }, index) =>
    Array.from({ length: 10 }, () => reasonOf(locker.computeOnce("price", options(index)))),
  );
  const reasons = (await here.simulation.run(Promise.all(calls))).filter((reason) => reason !== undefined);
  expect(reasons.map(String)).toEqual(["Error: calculation 1 failed"]);
  expect(cache.calculations).toBe(2);
});

test(
  "if computations keep failing, each caller gets its own error after a few reads",
  { tags: ["slow"] },
  async () => {
    const here = await world("a", {}, 1);
    let looks = 0;
    const read = () => {
      looks++;
    };
    const calls = Array.from({ length: 300 }, (_, index) =>
      reasonOf(client(here, 0).locker.computeOnce("price", { read, compute: () => Promise.reject(index) })),
    );
    const { value, tookMs } = await timed(here, Promise.all(calls));
    expect(value).toEqual([...calls.keys()]);
    expect(looks).toBeLessThan(300 * 10);
    expect(tookMs).toBeLessThan(5_000);
  },
);

describe.each([
  ["one locker", 0],
  ["two lockers", 1],
])("in %s", (_, index) => {
  /** Starts a computation of a second in the first locker. Resolves to the results of the callers that wait for it. */
  async function behind(
    first: (store: (value: string) => string) => string,
    others: (stored: () => string | undefined) => ComputeOptions<string>[],
  ): Promise<unknown[]> {
    const here = await world("a b", {}, 1);
    const { locker, process } = client(here, 0);
    let stored: string | undefined;
    const compute = () => process.sleep(1_000).then(() => first((value) => (stored = value)));
    void reasonOf(locker.computeOnce("k", { read: () => stored, compute }));
    await here.simulation.pass(10);
    const calls = others(() => stored).map((each) => client(here, index).locker.computeOnce("k", each));
    return here.simulation.run(Promise.all(calls.map((call) => call.catch(String))));
  }

  test("each waiting caller gets what its own read makes of the stored value", async () => {
    const results = await behind(
      (store) => store("old"),
      (stored) => [
        { read: stored, compute: () => "unused" },
        { read: () => undefined, compute: () => "new" },
        { read: () => stored()?.toUpperCase(), compute: () => "unused" },
      ],
    );
    expect(results).toEqual(["old", "new", "OLD"]);
  });

  test("a value that was not stored goes to no other caller", async () => {
    const results = await behind(
      () => "private",
      (read) => [{ read, compute: () => "own" }],
    );
    expect(results).toEqual(["own"]);
  });

  test("no caller gets another's error", async () => {
    const denied = (): never => {
      throw new Error("denied");
    };
    const results = await behind(denied, (read) =>
      [denied, denied, () => "allowed"].map((compute) => ({ read, compute })),
    );
    expect(results).toEqual(["Error: denied", "Error: denied", "allowed"]);
  });

  test("a hung computation that has lost its lock blocks no caller", async () => {
    const here = await world("a b", {}, 1);
    const read = () => undefined;
    void client(here, 0).locker.computeOnce("k", { read, compute: () => new Promise<never>(() => {}) });
    await here.simulation.pass(10);
    const call = client(here, index).locker.computeOnce("k", { read, compute: () => 42 });
    await here.simulation.run(client(here, 1).locker.forceRelease("compute:k"));
    expect(await here.simulation.run(call)).toBe(42);
  });

  test("in an outage, a caller gets no other's fallback that its read misses, and waits for no hung one", async () => {
    const here = await world("a b", {}, 1);
    for (const server of here.simulation.servers) server.kill();
    const { locker, process } = client(here, 0);
    const missing = { read: () => undefined, compute: () => "locked" };
    for (const ms of [2_000, 3_600_000])
      void locker.computeOnce(`${ms}`, {
        ...missing,
        withoutLock: () => process.sleep(ms).then(() => "old"),
      });
    await here.simulation.pass(600);
    const calls = ["2000", "3600000"].map((key) =>
      client(here, index).locker.computeOnce(key, { ...missing, withoutLock: () => "new" }),
    );
    expect(await here.simulation.run(Promise.all(calls))).toEqual(["new", "new"]);
  });
});

test("a computation that depends on its own value fails with DEADLOCK long before waitMs", async () => {
  const here = await world("a");
  const { locker } = client(here, 0);
  const read = () => undefined;
  const price = (depth: number): Promise<unknown> =>
    locker.computeOnce("price", { read, waitMs: 60_000, compute: () => cost(depth) });
  const cost = (depth: number) => locker.computeOnce("cost", { read, compute: () => price(depth + 1) });
  const { value, tookMs } = await timed(here, reasonOf(price(0)));
  expect(value).toMatchObject({ code: "DEADLOCK", keys: ["compute:price"] });
  expect(String(value)).toContain('the calculation of "compute:price" waits for itself');
  expect(tookMs).toBeLessThan(2_000);
});

test("an unrelated call started in a computation's async context gets the value", async () => {
  const here = await world("a");
  const { options } = cacheOf(here);
  const { locker } = client(here, 0);
  const { compute, ...rest } = options(0);
  let other: Promise<unknown> | undefined;
  const first = locker.computeOnce("price", {
    ...rest,
    compute: (lease) => {
      other = locker.computeOnce("price", options(0)); // As a shared queue would.
      return compute(lease);
    },
  });
  expect([await here.simulation.run(first), await here.simulation.run(other!)]).toEqual([
    "value 1",
    "value 1",
  ]);
});

test("the timeout error names the computation that hangs", async () => {
  const here = await world("a b");
  const [a, b] = here.clients;
  const read = () => undefined;
  void a!.locker.computeOnce("price", { read, compute: () => new Promise<never>(() => {}) });
  await here.simulation.pass(100);
  for (const { locker } of [a!, b!]) {
    const call = locker.computeOnce("price", { read, compute: () => 1, waitMs: 5_000 });
    const reason = await here.simulation.run(reasonOf(call));
    expect(reason).toMatchObject({ code: "ACQUIRE_TIMEOUT" });
    expect(String(reason)).toMatch(
      /the calculation of "compute:price" .* has not ended within 50\d\d ms; it hangs, or/,
    );
  }
});

test.each([
  ["the same process", 0],
  ["another process", 1],
])("after maxHoldMs, a caller in %s replaces a hung computation", async (_, index) => {
  const here = await world("a b");
  const read = () => undefined;
  const hang = () => new Promise<never>(() => {});
  void client(here, 0).locker.computeOnce("price", { read, compute: hang, maxHoldMs: 3_000 });
  await here.simulation.pass(100);
  const call = client(here, index).locker.computeOnce("price", { read, compute: () => 42, waitMs: 60_000 });
  const { value, tookMs } = await timed(here, call);
  expect(value).toBe(42);
  expect(tookMs).toBeGreaterThan(2_800);
  expect(tookMs).toBeLessThan(3_200);
});

test("if the computing process crashes, another takes over when the lock expires", async () => {
  const here = await world("a b c");
  const { cache, options } = cacheOf(here);
  const [a, b, c] = here.clients;
  void reasonOf(a!.locker.computeOnce("price", options(0)));
  await here.simulation.pass(10);
  const calls = [b!, c!].flatMap(({ locker }, index) =>
    Array.from({ length: 10 }, () => locker.computeOnce("price", options(index + 1))),
  );
  await here.simulation.pass(100);
  a!.crash();
  const values = await here.simulation.run(Promise.all(calls));
  expect([...new Set(values)]).toEqual(["value 2"]);
  expect(cache.writtenAt).toBeLessThan(TTL_MS + 2_000);
});

test("a timeout or abort ends only that caller's wait for the value", async () => {
  const here = await world("a b");
  const { cache, options } = cacheOf(here);
  const [a, b] = here.clients;
  const controller = new AbortController();
  const first = a!.locker.computeOnce("price", options(0));
  await here.simulation.pass(10);
  const calls = [a!, b!].flatMap(({ locker }, index) => [
    locker.computeOnce("price", options(index)),
    reasonOf(locker.computeOnce("price", { ...options(index), waitMs: 100 })),
    reasonOf(locker.computeOnce("price", { ...options(index), signal: controller.signal })),
  ]);
  await here.simulation.pass(200);
  controller.abort("enough");
  const outcomes = await here.simulation.run(Promise.all(calls));
  const timeout = expect.objectContaining({ code: "ACQUIRE_TIMEOUT" }) as unknown;
  expect(outcomes).toEqual(["value 1", timeout, "enough", "value 1", timeout, "enough"]);
  expect([await first, cache.calculations]).toEqual(["value 1", 1]);
});

test("a failed read rejects only its own caller", async () => {
  const here = await world("a b");
  const { options } = cacheOf(here);
  const [a, b] = here.clients;
  const first = a!.locker.computeOnce("price", options(0));
  await here.simulation.pass(10);
  let looks = 0;
  const read = () => {
    if (looks++ > 0) throw new Error("the request of this caller has ended");
    return undefined;
  };
  const calls = [
    reasonOf(b!.locker.computeOnce("price", { ...options(1), read })),
    b!.locker.computeOnce("price", options(1)),
  ];
  await here.simulation.run(first);
  const [failed, fine] = await here.simulation.run(Promise.all(calls));
  expect([String(failed), fine]).toEqual(["Error: the request of this caller has ended", "value 1"]);
});

test("computeOnce() rejects invalid options", async () => {
  const { locker } = client(await world("a", {}, 3), 0);
  const compute = () => 1;
  await expect(locker.computeOnce("k", { compute } as never)).rejects.toThrow("read must be a function");
  await expect(locker.computeOnce("k", { read: compute, compute, wait: 1 } as never)).rejects.toThrow(
    /unknown option "wait"/,
  );
  await expect(
    locker.computeOnce("k", { read: compute, compute, withoutLock: true } as never),
  ).rejects.toThrow("withoutLock must be a function, got true");
});
