/** Memory mode has one store for all copies of the library. */
import { setImmediate } from "node:timers/promises";

import { afterEach, expect, test, vi } from "vitest";

import { createLocker, type Locker } from "../../src/index.ts";

const REGISTRY = Symbol.for("holdfast.memory");
const registry = globalThis as { [REGISTRY]?: unknown };
const lockers: Locker[] = [];

afterEach(async () => {
  await Promise.all(lockers.splice(0).map((locker) => locker.close({ withinMs: 0 })));
});

function memoryLocker(create = createLocker): Locker {
  const locker = create({ mode: "memory" });
  lockers.push(locker);
  return locker;
}

/** A second copy, as a bundler or a second version creates. */
async function anotherCopy(): Promise<typeof createLocker> {
  vi.resetModules();
  const { createLocker: create } = await import("../../src/index.ts");
  expect(create).not.toBe(createLocker);
  return create;
}

test("a new locker's first fence is above those of earlier processes", async () => {
  const lease = await memoryLocker().acquire("first fence");
  expect(lease.fence).toBeGreaterThan(performance.timeOrigin * 1_000);
});

test("two copies of the library share locks and fence order in memory mode", async () => {
  const [mine, theirs] = [memoryLocker(), memoryLocker(await anotherCopy())];
  const first = await mine.acquire("copies");
  expect(await theirs.tryAcquire("copies")).toBeUndefined();
  expect((await theirs.inspect("copies")).holder).toBe(first.holder);
  const waiting = theirs.acquire("copies", { waitMs: Infinity });
  await first.release();
  const second = await waiting;
  expect(second.fence).toBeGreaterThan(first.fence);
  expect(await mine.tryAcquire("copies")).toBeUndefined();
  await second.release();
  expect((await mine.acquire("copies")).fence).toBeGreaterThan(second.fence);
});

test("rejects memory mode if an incompatible library version is using it", () => {
  memoryLocker();
  const before = registry[REGISTRY];
  registry[REGISTRY] = { version: 1, memory: {} };
  try {
    expect(() => createLocker({ mode: "memory" })).toThrow(/another version of holdfast in this process/);
    expect(() => createLocker({ mode: "memory" })).toThrow(
      expect.objectContaining({ code: "CONFIG_INVALID" }),
    );
  } finally {
    registry[REGISTRY] = before;
  }
});

test("one-off keys leave no lock, and their fences still increase", { tags: "slow" }, async () => {
  const locker = memoryLocker();
  const held = await locker.acquire("bounded:held", { autoExtend: true });
  const fences: number[] = [];
  for (let key = 0; key < 40_000; key++) {
    const lease = await locker.acquire(`bounded:${key}`);
    fences.push(lease.fence);
    await lease.release();
    // Yields to the event loop, so that the held lease is extended.
    if (key % 100 === 0) await setImmediate();
  }
  expect(await locker.list({ prefix: "bounded:" })).toHaveLength(1);
  for (const key of [0, 1, 20_000, 39_999])
    expect((await locker.acquire(`bounded:${key}`)).fence).toBeGreaterThan(fences[key] ?? Infinity);
  expect([held.isHeld(), await held.verify()]).toEqual([true, "held"]);
});
