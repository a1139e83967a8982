/** Increase it when `Memory`, its requests or its votes change. */
export const MEMORY_VERSION = 1;
const REGISTRY = Symbol.for("holdfast.memory");

/** All copies of this package in a thread must share one node, or their locks would not exclude each other. */
export function processMemory<Memory>(make: () => Memory, conflict: (version: number) => Error): Memory {
  const global = globalThis as { [REGISTRY]?: { readonly version: number; readonly memory: Memory } };
  const { version, memory } = (global[REGISTRY] ??= { version: MEMORY_VERSION, memory: make() });
  if (version === MEMORY_VERSION) return memory;
  throw conflict(version);
}
