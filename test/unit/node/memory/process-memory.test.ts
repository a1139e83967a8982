import { expect, onTestFinished, test } from "vitest";

import { processMemory } from "../../../../src/node/memory/process-memory.ts";

const REGISTRY = Symbol.for("holdfast.memory");

/** What another copy of the package left in this thread. */
function memoryAfter(version: number): unknown {
  const before: unknown = Reflect.get(globalThis, REGISTRY);
  onTestFinished(() => void Reflect.set(globalThis, REGISTRY, before));
  Reflect.set(globalThis, REGISTRY, { version, memory: "theirs" });
  return processMemory((other) => new Error(`version ${other}`));
}

test("copies of the same version share the memory store, and another version is rejected", () => {
  expect(memoryAfter(1)).toBe("theirs");
  expect(() => memoryAfter(2)).toThrow("version 2");
});
