/** A process pays for the async context of `using` only while a body runs. */
import { AsyncLocalStorage } from "node:async_hooks";

import { expect, test, vi } from "vitest";

import { createLocker } from "../../../src/index.ts";
import { BodyContext } from "../../../src/locker/body-context.ts";

test("the storage is turned off after the last body, and works again for the next", async () => {
  const context = new BodyContext<string>();
  using run = vi.spyOn(AsyncLocalStorage.prototype, "run");
  for (const store of ["first", "second"]) {
    const seen = context.begin(store, () => Promise.resolve().then(() => context.store));
    context.begin("brief", () => {});
    context.end();
    expect(await seen).toBe(store);
    context.end();
    expect(run.mock.contexts.at(-1)).not.toHaveProperty("enabled", true);
  }
});

test("using ends the context of each body, also of a nested one that throws at once", async () => {
  await using locker = createLocker({ mode: "memory", reentrant: true, ttlMs: 600_000 });
  using end = vi.spyOn(BodyContext.prototype, "end");
  const fail = () => {
    throw new Error("at once");
  };
  await expect(locker.using("context", () => locker.using("context", fail))).rejects.toThrow("at once");
  expect(end).toHaveBeenCalledTimes(2);
});
