import { AsyncLocalStorage, AsyncResource, createHook } from "node:async_hooks";

import { expect, onTestFinished, test, vi } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";

test("the module loads without triggerAsyncId, as in Deno", async () => {
  const { prototype } = AsyncResource;
  const members = Object.getOwnPropertyDescriptors(prototype);
  onTestFinished(() => void Object.defineProperties(prototype, members));
  Reflect.deleteProperty(prototype, "triggerAsyncId");
  vi.resetModules();
  const { outside } = await import("../../src/support/callbacks.ts");
  const storage = new AsyncLocalStorage<string>();
  expect(storage.run("request", () => outside(() => storage.getStore()))).toBeUndefined();
});

test("no saved async context counts as an open handle in Jest or Vitest", { tags: ["slow"] }, async () => {
  const resources = new Map<string, { hasRef?: () => boolean }>();
  const hook = createHook({
    init: (_id, type, _trigger, resource) => {
      if (type.startsWith("HOLDFAST")) resources.set(type, resource);
    },
  }).enable();
  onTestFinished(() => void hook.disable());
  vi.resetModules();
  const { createLocker } = await import("../../src/index.ts");
  await using locker = createLocker({ mode: "memory" });
  const api = locker.semaphore("open-handles", { permits: 1 });
  const first = await api.acquire();
  const second = api.using(({ signal }) => signal.aborted);
  await waitFor(() => resources.has("HOLDFAST_PERMIT"), { what: "the second call waits" });
  await first.release();
  await second;
  const refs = Object.fromEntries([...resources].map(([type, resource]) => [type, resource.hasRef?.()]));
  expect(refs).toEqual({ HOLDFAST: false, HOLDFAST_ABORT: false, HOLDFAST_PERMIT: false });
});
