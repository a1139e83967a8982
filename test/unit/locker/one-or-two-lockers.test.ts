/** A call gets the same result whether or not the call before it came from its own locker. */
import { describe, expect, test } from "vitest";

import type { SimLockerOptions } from "../../../lab/sim/index.ts";
import { fixedRetry } from "../../../src/index.ts";
import { client, reasonOf, timed, world } from "../../scripted/support/sim-world.ts";

const HOUR_MS = 3_600_000;

describe.each([
  ["one locker", 0],
  ["two lockers", 1],
])("in %s", (_, index) => {
  async function start(options: SimLockerOptions = {}) {
    const here = await world("a b c", options, 3);
    const { locker: first, process } = client(here, 0);
    const [second, remote] = [client(here, index).locker, client(here, 2).locker];
    const run = <T>(work: Promise<T>) => here.simulation.run(work);
    return { here, run, first, second, remote, sleep: (ms: number) => process.sleep(ms) };
  }

  test.each([50, 5_000, Infinity])(
    "a call with waitMs %d gets a key that was taken from its holder",
    async (waitMs) => {
      const { here, run, first, second, remote } = await start();
      const stale = await run(first.acquire("k", { ttlMs: HOUR_MS }));
      await run(remote.forceRelease("k"));
      const { value, tookMs } = await timed(here, second.acquire("k", { waitMs }));
      expect(value.fence).toBeGreaterThan(stale.fence);
      expect(tookMs).toBeLessThan(300);
    },
  );

  test("calls that already wait get such a key, in their order", async () => {
    const { here, run, first, second, remote, sleep } = await start();
    await run(first.acquire("k", { ttlMs: HOUR_MS }));
    const order: number[] = [];
    const calls = [1, 2, 3].map((turn) => second.using("k", () => sleep(400).then(() => order.push(turn))));
    await here.simulation.pass(3_000);
    expect(order).toEqual([]);
    await run(remote.forceRelease("k"));
    await run(Promise.all(calls));
    expect(order).toEqual([1, 2, 3]);
  });

  test("a call gets a key that holdAtLeastMs kept until a forced release", async () => {
    const { run, first, second, remote } = await start();
    await run(first.using("k", { holdAtLeastMs: HOUR_MS }, () => {}));
    await run(remote.forceRelease("k"));
    expect(await run(second.using("k", () => "ran"))).toBe("ran");
  });

  test("a waiting writer keeps the new readers of other processes out", async () => {
    const { here, run, first, second, remote } = await start();
    await run(first.acquire("k", { shared: true, autoExtend: true }));
    void reasonOf(second.acquire("k"));
    await here.simulation.pass(300);
    const reason = await run(reasonOf(remote.acquire("k", { shared: true, waitMs: 1_000 })));
    expect(reason).toMatchObject({ code: "ACQUIRE_TIMEOUT" });
  });

  test("a retry strategy that gives up ends the wait", async () => {
    const { here, run, first, second, sleep } = await start({ notify: false });
    void first.using("k", () => sleep(1_000));
    await here.simulation.pass(10);
    const reason = await run(reasonOf(second.acquire("k", { retry: [10, 20] })));
    expect(reason).toMatchObject({ code: "ACQUIRE_TIMEOUT" });
  });

  test("one call's slow retry strategy doesn't keep another from a free key", async () => {
    const { here, run, first, second, remote, sleep } = await start({ notify: false });
    void remote.using("k", () => sleep(100));
    await here.simulation.pass(10);
    void reasonOf(first.using("k", { retry: fixedRetry(30_000), waitMs: 60_000 }, () => {}));
    expect(await run(second.using("k", { waitMs: 2_000 }, () => "ran"))).toBe("ran");
  });
});
