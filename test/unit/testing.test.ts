/** `holdfast/testing`: a real locker with injected faults. */
import { setImmediate } from "node:timers/promises";

import { afterEach, expect, test } from "vitest";

import { createLocker, type Lease } from "../../src/index.ts";
import {
  createTestLocker,
  type TestLocker,
  type TestLockerOptions,
} from "../../src/integrations/testing/index.ts";

const lockers: TestLocker[] = [];
afterEach(() => Promise.all(lockers.splice(0).map((locker) => locker.close({ withinMs: 0 }))));

function testLocker(options?: TestLockerOptions): TestLocker {
  const locker = createTestLocker(options);
  lockers.push(locker);
  return locker;
}

test("a test locker excludes its own callers, but shares no locks with other lockers", async () => {
  const locker = testLocker();
  await using other = createLocker({ mode: "memory" });
  await using _ = await locker.acquire("k");
  expect(await locker.tryAcquire("k")).toBeUndefined();
  expect(await testLocker().tryAcquire("k")).toBeDefined();
  await (await other.acquire("k")).release();
});

test("hold() keeps a key for another owner until the test releases it", async () => {
  const locker = testLocker({ keyPrefix: "app:" });
  const stranger = await locker.hold(["a", "b"]);
  expect(await locker.attempt("b")).toMatchObject({ outcome: "held", owner: "somebody else" });
  await expect(locker.acquire("a", { waitMs: 0 })).rejects.toMatchObject({ code: "ACQUIRE_TIMEOUT" });
  const waiting = locker.acquire("a");
  await stranger.release();
  expect((await waiting).fence).toBeGreaterThan(stranger.fence);
});

test("hold() waits until the program releases the key", async () => {
  const locker = testLocker();
  const lease = await locker.acquire("k");
  const stranger = locker.hold("k");
  expect(await Promise.race([stranger, setImmediate("waits")])).toBe("waits");
  await lease.release();
  expect((await stranger).isHeld()).toBe(true);
});

test("lose() aborts the signal, makes `using` reject and frees the key", async () => {
  const locker = testLocker({ keyPrefix: "app:" });
  const work = locker.using(["a", "b"], async (lease) => {
    await locker.lose("b");
    expect([lease.signal.aborted, lease.isHeld()]).toEqual([true, false]);
    await (await locker.hold(["a", "b"])).release();
  });
  await expect(work).rejects.toMatchObject({ code: "LEASE_LOST", lossCause: "gone" });
});

test("lose() also works on a leader and a semaphore permit", async () => {
  const locker = testLocker();
  const permit = await locker.semaphore("s", { permits: 2 }).acquire();
  await locker.lose("s");
  expect(permit.signal.aborted).toBe(true);
  const end = new AbortController();
  const terms: number[] = [];
  const leads = async ({ term, signal }: { readonly term: number; readonly signal: AbortSignal }) => {
    terms.push(term);
    if (terms.length === 2) end.abort();
    else await locker.lose("l");
    expect(signal.aborted).toBe(true);
  };
  await locker.lead("l", { signal: end.signal }, leads);
  expect(terms[1]).toBeGreaterThan(terms[0] ?? Infinity);
});

test("lose() rejects a key that the program doesn't hold", async () => {
  const locker = testLocker();
  await locker.hold("k");
  await expect(locker.lose("k")).rejects.toMatchObject({ code: "CONFIG_INVALID" });
});

test("refuseNext() makes exactly the next call find the key held, for every lock method", async () => {
  const locker = testLocker();
  const calls: readonly (() => Promise<unknown>)[] = [
    () => locker.acquire("k"),
    () => locker.using("k", () => "worked"),
    () => locker.lock("k").using({}, () => "worked"),
    () => locker.workspace("w").acquire("k"),
  ];
  for (const call of calls) {
    locker.refuseNext();
    await expect(call()).rejects.toMatchObject({ code: "ACQUIRE_TIMEOUT" });
  }
  locker.refuseNext("held");
  expect(await locker.tryAcquire("k")).toBeUndefined();
  locker.refuseNext("held");
  expect(await locker.attempt("k")).toMatchObject({ outcome: "held", owner: "somebody else" });
  expect(await locker.using("k", () => "worked")).toBe("worked");
});

test("refuseNext('unreachable') fails the next calls as if the servers were down", async () => {
  const locker = testLocker();
  for (const _ of ["acquire", "using", "tryAcquire", "attempt"]) locker.refuseNext("unreachable");
  const unreachable = { code: "QUORUM_UNREACHABLE" };
  await expect(locker.acquire("k")).rejects.toMatchObject(unreachable);
  await expect(locker.using("k", () => "worked")).rejects.toMatchObject(unreachable);
  await expect(locker.tryAcquire("k")).rejects.toMatchObject(unreachable);
  expect(await locker.attempt("k")).toMatchObject({ outcome: "unknown", error: unreachable });
  await (await locker.acquire("k")).release();
});

test("refuseNext() makes exactly the next tryUsing skip, or reject as if the servers were down", async () => {
  const locker = testLocker();
  const calls = [
    () => locker.tryUsing("k", () => "worked"),
    () => locker.lock("k").tryUsing({}, () => "worked"),
    () => locker.workspace("w").tryUsing("k", () => "worked"),
  ];
  for (const call of calls) {
    locker.refuseNext();
    locker.refuseNext("unreachable");
    expect(await call()).toEqual({ ran: false });
    await expect(call()).rejects.toMatchObject({ code: "QUORUM_UNREACHABLE" });
    expect(await call()).toEqual({ ran: true, value: "worked" });
  }
});

test("the test locker rejects invalid input by name", () => {
  const locker = testLocker();
  expect(() => locker.refuseNext("busy" as "held")).toThrow(
    /^as must be one of held, unreachable, got "busy"/,
  );
  expect(() => testLocker({ ttlMs: 0 })).toThrow(/ttlMs/);
});

test("closing a test locker ends the leases from hold(), and rejects waiting calls", async () => {
  const locker = createTestLocker();
  const stranger: Lease = await locker.hold("k");
  const waiting = expect(locker.acquire("k")).rejects.toMatchObject({ code: "LOCKER_CLOSED" });
  await locker.close();
  await waiting;
  expect(stranger.signal.aborted).toBe(true);
});
