import { AsyncLocalStorage, AsyncResource } from "node:async_hooks";

import { expect, onTestFinished, test, vi } from "vitest";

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
