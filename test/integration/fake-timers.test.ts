/** Lockers use the real clock under fake timers: memory mode still settles, and alarms still fire once real timers are restored. */
import { EventEmitter, once } from "node:events";

import { afterEach, expect, test, vi } from "vitest";

import { createLocker, type Lease, type Locker } from "../../src/index.ts";
import { aborted, failure } from "../harness/failure.ts";

/** Jest's default set, except `nextTick`, which the test runner needs. */
const EVERYTHING = [
  "Date",
  "clearImmediate",
  "clearInterval",
  "clearTimeout",
  "hrtime",
  "performance",
  "queueMicrotask",
  "setImmediate",
  "setInterval",
  "setTimeout",
] as const;

/** The first extension is due after 2 s, and the lease outlasts a stall of 3 s. */
const KEPT = { ttlMs: 6_000, autoExtend: true };

const realNow = performance.now.bind(performance);
const realSetTimeout = setTimeout;
const lockers: Locker[] = [];
/** Emits the keys of each extended lease. */
const extensions = new EventEmitter();

afterEach(async () => {
  vi.useRealTimers();
  vi.resetModules();
  await Promise.all(lockers.splice(0).map((locker) => locker.close({ withinMs: 0 })));
});

function fakeTimers(): void {
  // oxlint-disable-next-line no-restricted-properties -- what this file is about
  vi.useFakeTimers({ toFake: [...EVERYTHING] });
}

function memoryLocker(create = createLocker): Locker {
  const locker = create({
    mode: "memory",
    observer: (event) => {
      if (event.type === "extended") extensions.emit(event.keys.join());
    },
  });
  lockers.push(locker);
  return locker;
}

function realSleep(ms: number): Promise<void> {
  return new Promise((resolve) => realSetTimeout(resolve, ms));
}

/** Rejects if the lease is lost first. It doesn't poll, since a reading of the clock would set a swallowed alarm again. */
async function untilExtendedPastTtl({ keys, signal }: Lease): Promise<void> {
  const expiry = realNow() + KEPT.ttlMs;
  while (realNow() < expiry) await once(extensions, keys.join(), { signal });
}

async function realTimeOf(wait: () => Promise<unknown>): Promise<number> {
  const began = realNow();
  await wait();
  return realNow() - began;
}

test("memory mode acquires, hands over, waits, extends and signals loss under fake timers", async () => {
  const locker = memoryLocker();
  fakeTimers();
  const first = await locker.acquire("fake:a", KEPT);
  const next = locker.acquire("fake:a");
  await first.release();
  const second = await next;
  expect(second.fence).toBeGreaterThan(first.fence);
  const tookMs = await realTimeOf(async () => {
    expect(await failure(locker.acquire("fake:a", { waitMs: 300 }))).toMatchObject({
      code: "ACQUIRE_TIMEOUT",
    });
  });
  expect(tookMs).toBeGreaterThanOrEqual(299);
  await everythingWorks(locker, "fake:b");
  // The signal precedes the expiry. A stall delays both timers, and the second sleep lets the overdue one run.
  const { signal } = await locker.acquire("fake:c", { ttlMs: 500 });
  await realSleep(500);
  await realSleep(1);
  expect(signal.aborted).toBe(true);
  expect(await locker.using("fake:d", () => "done")).toBe("done");
});

test("advancing fake timers or setting a fake date doesn't end a lease", async () => {
  const locker = memoryLocker();
  const lease = await locker.acquire("fake:time");
  fakeTimers();
  vi.setSystemTime(new Date("2099-01-01"));
  await vi.advanceTimersByTimeAsync(3_600_000);
  expect(lease.remainingMs()).toBeGreaterThan(3_000);
  vi.useRealTimers();
  expect(lease.remainingMs()).toBeGreaterThan(3_000);
});

test("a locker created under fake timers works after real timers are restored", async () => {
  fakeTimers();
  const locker = memoryLocker();
  await locker.acquire("fake:gone");
  vi.useRealTimers();
  await everythingWorks(locker, "fake:gone:2");
});

test("the library works after real timers are restored, even if loaded under fake timers", async () => {
  fakeTimers();
  vi.resetModules();
  const { createLocker: create } = await import("../../src/index.ts");
  const locker = memoryLocker(create);
  const lease = await locker.acquire("fake:loaded", KEPT);
  vi.useRealTimers();
  await Promise.all([everythingWorks(locker, "fake:loaded:2"), untilExtendedPastTtl(lease)]);
  expect(lease.isHeld()).toBe(true);
});

test("a locker survives a setTimeout stub that never fires", async () => {
  const locker = memoryLocker();
  vi.stubGlobal("setTimeout", () => ({ ref: () => {}, unref: () => {} }));
  await locker.acquire("fake:stub");
  vi.unstubAllGlobals();
  await everythingWorks(locker, "fake:stub:2");
});

test("a locker works if setTimeout returns a number, as in a DOM", async () => {
  vi.stubGlobal("setTimeout", () => 17);
  const locker = memoryLocker();
  expect(
    await failure(locker.acquire("fake:dom").then(() => locker.acquire("fake:dom", { waitMs: 50 }))),
  ).toMatchObject({
    code: "ACQUIRE_TIMEOUT",
  });
  vi.unstubAllGlobals();
});

/** Checks wait timeouts, extension and loss notification. */
async function everythingWorks(locker: Locker, key: string): Promise<void> {
  const [kept, unkept] = [
    await locker.acquire(key, KEPT),
    await locker.acquire(`${key}:unkept`, { ttlMs: 500 }),
  ];
  expect(await failure(locker.acquire(key, { waitMs: 200 }))).toMatchObject({ code: "ACQUIRE_TIMEOUT" });
  await Promise.all([aborted(unkept.signal), untilExtendedPastTtl(kept)]);
  expect([kept.isHeld(), kept.signal.aborted, unkept.isHeld()]).toEqual([true, false, false]);
}
