/** Re-entry is opt-in, costs nothing per locker, and retains no finished work. */
import { executionAsyncResource } from "node:async_hooks";
import { once } from "node:events";
import { setImmediate } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

import { describe, expect, test } from "vitest";

import { createLocker, type Lease, type LeaseLostError, type Locker } from "../../../src/index.ts";
import { createTestLocker } from "../../../src/integrations/testing/index.ts";

test("more lockers add no async context entries to a process's promises", async () => {
  const first = createLocker({ mode: "memory" });
  await first.using("reentry:marks", marks);
  const before = await first.using("reentry:marks", marks);
  const many = Array.from({ length: 50 }, () => createLocker({ mode: "memory" }));
  for (const [index, locker] of many.entries()) await locker.using(`reentry:marks:${index}`, () => {});
  expect(await first.using("reentry:marks", marks)).toBe(before);
  await Promise.all([first, ...many].map((locker) => locker.close()));
});

test("without reentrant, a nested call waits for the outer holder", async () => {
  await using locker = createLocker({ mode: "memory" });
  const key = "reentry:strangers";
  const order: string[] = [];
  let stranger: Promise<unknown> = Promise.resolve();
  await locker.using(key, async () => {
    stranger = locker.using(key, () => order.push("stranger"));
    await setImmediate();
    order.push("first");
  });
  await stranger;
  expect(order).toEqual(["first", "stranger"]);
});

test("using() rejects if the lease passed as within doesn't hold the keys", async () => {
  await using locker = createLocker({ mode: "memory" });
  await locker.using("reentry:held", async (lease) => {
    for (const [keys, code] of [
      ["reentry:other", "OPTION_RANGE"],
      [["reentry:held", "reentry:other"], "DEADLOCK"],
    ] as const)
      await expect(locker.using(keys, { within: lease }, () => "never")).rejects.toMatchObject({ code });
  });
});

test("a reader can't re-enter as a writer, but a writer can re-enter as a reader", async () => {
  await using locker = createLocker({ mode: "memory" });
  const key = "reentry:shared";
  await locker.using(key, { shared: true }, async (lease) => {
    await expect(locker.using(key, { within: lease }, () => "never")).rejects.toMatchObject({
      code: "UPGRADE",
      shared: [key],
    });
    expect(await locker.using(key, { within: lease, shared: true }, (found) => found)).toBe(lease);
  });
  await locker.using(key, async (lease) => {
    expect(await locker.using(key, { within: lease, shared: true }, (found) => found)).toBe(lease);
  });
});

test("readers of one locker do not wait for each other, and a writer waits for all of them", async () => {
  await using locker = createLocker({ mode: "memory" });
  const [key, options] = ["reentry:readers", { shared: true, waitMs: 30_000 }];
  const readers = [await locker.acquire(key, options), await locker.acquire(key, options)];
  const writing = locker.acquire(key, { waitMs: 30_000 });
  const late = Array.from({ length: 100 }, () => locker.acquire(key, options));
  for (const reader of readers) expect((await reader.release()).outcome).toBe("released");
  const writer = await writing;
  expect(writer.fence).toBeGreaterThan(Math.max(...readers.map(({ fence }) => fence)));
  await writer.release();
  const leases = await Promise.all(late);
  expect(leases.every((lease) => lease.isHeld())).toBe(true);
  await Promise.all(leases.map((lease) => lease.release()));
});

test("using() waits for nested bodies before it releases the lock", async () => {
  await using locker = createLocker({ mode: "memory" });
  await using others = createLocker({ mode: "memory" });
  const key = "reentry:within";
  let seen: unknown = "nothing";
  await locker.using(key, (lease) => {
    void locker.using(key, { within: lease }, async () => {
      await setImmediate();
      seen = await others.tryAcquire(key);
    });
  });
  expect(seen).toBeUndefined();
});

test("a nested using() on another locker waits for the key instead of re-entering", async () => {
  await using mine = createLocker({ mode: "memory", reentrant: true });
  await using theirs = createLocker({ mode: "memory", reentrant: true });
  const key = "reentry:two-lockers";
  await mine.using(key, async () => {
    expect(theirs.depth(key)).toBe(0);
    await expect(theirs.using(key, { waitMs: 0 }, () => "never")).rejects.toMatchObject({
      code: "ACQUIRE_TIMEOUT",
    });
    await theirs.using(`${key}:other`, async (lease) => {
      expect(await mine.using(key, () => mine.depth(key))).toBe(2);
      expect(await theirs.using(`${key}:other`, (again) => again)).toBe(lease);
    });
  });
});

describe("chained jobs don't leak memory", () => {
  test("a job scheduled from inside using() doesn't keep its predecessors in memory", async () => {
    await using locker = createLocker({ mode: "memory" });
    expect(await survivors(locker, (start) => void globalThis.setImmediate(start))).toBeLessThan(5);
  });

  test("a job that overlaps with its predecessor doesn't keep earlier jobs in memory", async () => {
    await using locker = createLocker({ mode: "memory" });
    const overlap = async (start: () => void) => {
      await setImmediate();
      start();
      await setImmediate();
    };
    expect(await survivors(locker, overlap)).toBeLessThan(5);
  });
});

/** How many of fifty chained jobs are still in memory while the last one runs. */
async function survivors(
  locker: Locker,
  startNext: (start: () => void) => void | Promise<void>,
): Promise<number> {
  const jobs: WeakRef<object>[] = [];
  let alive = Infinity;
  let last: Promise<void> = Promise.resolve();
  await new Promise<void>((resolve) => {
    const start = (left: number): void => {
      last = locker.using(`reentry:job:${left}`, async (lease) => {
        jobs.push(new WeakRef(lease.keys));
        if (left > 1) return startNext(() => start(left - 1));
        await collected();
        alive = jobs.filter((job) => job.deref() !== undefined).length;
        resolve();
      });
    };
    start(50);
  });
  await last;
  return alive;
}

function marks(): number {
  return Object.getOwnPropertySymbols(executionAsyncResource()).length;
}

async function collected(): Promise<void> {
  setFlagsFromString("--expose-gc");
  const gc = runInNewContext("gc") as () => void;
  for (let round = 0; round < 3; round++) {
    await setImmediate();
    gc();
  }
}

describe("a nested body never runs without the lock unnoticed", () => {
  type Outer = (locker: Locker, key: string, body: (lease: Lease) => void) => Promise<unknown>;

  test.each<[string, Outer]>([
    ["using", (locker, key, body) => locker.using(key, body)],
    ["oncePer", (locker, key, body) => locker.oncePer("hour", key, body)],
    ["lead", (locker, key, body) => locker.lead(key, ({ lease }) => body(lease))],
  ])("a late nested call under %s either runs with the lock or rejects with LEASE_LOST", async (_, outer) => {
    await using locker = createTestLocker();
    const outcomes = new Set<unknown>();
    for (let hops = 0; hops < 16; hops++) {
      const key = `k${hops}`;
      let late: Promise<unknown> = Promise.resolve();
      await outer(locker, key, (within) => {
        const loaded = setImmediate();
        void locker.using(key, { within }, () => loaded);
        const begin = async () => {
          await loaded;
          for (let hop = 0; hop < hops; hop++) await Promise.resolve();
          await locker.using(key, { within }, async () => {
            await setImmediate();
            outcomes.add(within.isHeld() ? "held" : "ran without the lock");
          });
        };
        late = begin().catch((error: LeaseLostError) => outcomes.add(error.code));
      });
      await late;
    }
    expect([...outcomes]).toEqual(["held", "LEASE_LOST"]);
  });

  test.each(["release", "detach"] as const)(
    "an early %s aborts the signal of a running nested body",
    async (end) => {
      await using locker = createTestLocker();
      const lease = await locker.acquire("k", { autoExtend: true });
      const nested = locker.using("k", { within: lease }, ({ signal }) => once(signal, "abort"));
      await Promise.all([expect(nested).rejects.toMatchObject({ lossCause: "released" }), lease[end]()]);
    },
  );

  test("a release after the nested body has ended runs no listener", async () => {
    await using locker = createTestLocker();
    const lease = await locker.acquire("k", { autoExtend: true });
    await locker.using("k", { within: lease }, () => {});
    let events = 0;
    lease.signal.addEventListener("abort", () => events++);
    await lease.release();
    expect(events).toBe(0);
  });
});
