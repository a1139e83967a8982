/** Calls that are written from the habits of other lock libraries. */
import { describe, expect, onTestFinished, test, vi } from "vitest";

import * as holdfast from "../../src/index.ts";
import { HoldfastModule, Locked, OncePer } from "../../src/integrations/plugins/nestjs.ts";
import { runCoordinator } from "../../src/integrations/plugins/node-cron.ts";
import { createTestLocker } from "../../src/integrations/testing/index.ts";
import { topicsOf } from "../../src/support/warn-once.ts";

function watchWarnings(): () => string[] {
  topicsOf("HOLDFAST_ARGUMENT").clear();
  const spy = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
  onTestFinished(() => spy.mockRestore());
  return () => spy.mock.calls.map(([message]) => String(message));
}

/** As plain JavaScript would. */
async function call(target: object, name: string, ...args: unknown[]): Promise<unknown> {
  return await Reflect.apply(Reflect.get(target, name) as () => unknown, target, args);
}

function closing(locker: holdfast.Locker): holdfast.Locker {
  onTestFinished(() => locker.close({ withinMs: 0 }));
  return locker;
}

let lockers = 0;
const open = () => closing(holdfast.createLocker({ mode: "memory", keyPrefix: `forms-${lockers++}:` }));
const work = () => "done";

describe.each<[string, () => object, string[]]>([
  ["a locker", open, ["key"]],
  ["a test locker", () => closing(createTestLocker()), ["key"]],
  ["a workspace", () => open().workspace("tenant"), ["key"]],
  ["a named lock", () => open().lock("key"), []],
  ["a semaphore", () => open().semaphore("key", { permits: 2 }), []],
])("%s", (_, target, key) => {
  test.each<[string, unknown[]]>([
    ["using", [work, { waitMs: 0 }]],
    ["using", [work, { holdAtLeastMs: 1_000 }]],
    ["using", [{}, work, work]],
    ["using", [5_000, work]],
    ["tryUsing", [work, 0]],
    ["acquire", [5_000]],
    ["acquire", [work]],
    ["acquire", [{}, work]],
    ["tryAcquire", [{}, work]],
  ])("refuses %s with %j, and shows the right form", async (name, args) => {
    await expect(call(target(), name, ...key, ...args)).rejects.toThrow(`write ${name}(`);
  });

  test.each<[string, unknown[], string[]]>([
    ["using", [work, { ttlMs: 5_000 }], ["using ignores an object"]],
    ["tryAcquire", [{ waitMs: 5_000 }], ["tryAcquire ignores waitMs"]],
    ["acquire", [{ reentrant: true }], ["acquire ignores reentrant"]],
    ["inspect", [work], ["inspect ignores a function"]],
    ["tryAcquire", [{ waitMs: 0 }, undefined], []],
    ["using", [{ waitMs: 0 }, work], []],
  ])("goes on with %s and %j, and warns %j once", async (name, args, expected) => {
    const warnings = watchWarnings();
    for (const each of [target(), target()]) await call(each, name, ...key, ...args);
    expect(warnings()).toEqual(expected.map((text): unknown => expect.stringContaining(text)));
  });
});

describe.each<[string, () => holdfast.Locks]>([
  ["a locker", open],
  ["a test locker", () => closing(createTestLocker())],
  ["a workspace", () => open().workspace("tenant")],
])("oncePer and lead of %s", (_, target) => {
  test("take their options before the body, like using", async () => {
    const [locks, warnings] = [target(), watchWarnings()];
    const aborted = { signal: AbortSignal.abort("stop") };
    await expect(locks.oncePer("day", "a", aborted, work)).rejects.toBe("stop");
    expect(await locks.oncePer("day", "a", {}, work)).toEqual({ ran: true, value: "done" });
    expect(await locks.oncePer("day", "b", undefined, work)).toEqual({ ran: true, value: "done" });
    expect(await locks.lead("c", { value: "first" }, ({ lease }) => lease.owner)).toBe("first");
    expect(warnings()).toEqual([]);
  });

  test.each<[unknown[]]>([
    [[work, work]],
    [[{}, work, work]],
    [[work, {}, work]],
    [[work, 5_000]],
    [[work, { maxHoldMs: 5_000 }]],
  ])("refuse %j, and show the options before the body", async (args) => {
    await expect(call(target(), "oncePer", "day", "key", ...args)).rejects.toThrow(
      "write oncePer(period, key, options, body)",
    );
    await expect(call(target(), "lead", "key", ...args)).rejects.toThrow("write lead(key, options, body)");
  });
});

test("lock with more than a name can't be awaited, but its methods work", async () => {
  const warnings = watchWarnings();
  for (const locks of [open(), open().workspace("tenant")]) {
    const lock = locks.lock.bind(locks) as (...args: unknown[]) => holdfast.NamedLock;
    expect(["key"].map(lock)[0]).toBe(locks.lock("key"));
    await expect(call(locks, "lock", "key", 5_000)).rejects.toThrow("acquires nothing");
    expect(() => lock("key", work)).toThrow("write using(key, body)");
    expect(await lock("key", 5_000).using(work)).toBe("done");
  }
  expect(warnings()).toHaveLength(1);
});

test.each<[string, unknown[]]>([
  ["release", [work]],
  ["release", [{ don: false }]],
  ["extend", [5_000, work]],
  ["refresh", [5_000]],
])("a lease's %s with %j goes on, and warns", async (name, args) => {
  const warnings = watchWarnings();
  const lease = await open().acquire("key");
  await call(lease, name, ...args);
  expect(lease.isHeld()).toBe(name !== "release");
  expect(warnings()).toEqual([expect.stringContaining(`${name} ignores`)]);
});

test.each<[string, unknown[]]>([
  ["exponentialRetry", [100]],
  ["exponentialRetry", [{ retries: 3 }]],
  ["fixedRetry", [100, 10, 3]],
  ["logObserver", [work]],
  ["loadConfig", [{ path: "holdfast.json", env: { HOLDFAST_MODE: "memory" } }]],
])("%s warns of %j", async (name, args) => {
  const warnings = watchWarnings();
  await call(holdfast, name, ...args);
  expect(warnings()).toEqual([expect.stringContaining(`${name} ignores`)]);
});

test.each<[string, object, () => unknown[]]>([
  ["Locked", { Locked }, () => [() => "key", {}]],
  ["OncePer", { OncePer }, () => ["hour", "key", {}]],
  ["forRoot", HoldfastModule, () => [{ mode: "memory" }]],
  ["runCoordinator", { runCoordinator }, () => [open(), {}]],
])("the plugins' %s warns of a surplus argument", async (name, target, argsOf) => {
  const warnings = watchWarnings();
  await call(target, name, ...argsOf(), 5_000);
  expect(warnings()).toEqual([expect.stringContaining(`${name} ignores 5000`)]);
});
