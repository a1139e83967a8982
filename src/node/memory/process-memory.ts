/**
 * The one node of memory mode. All copies of this package in a thread must share it, or their locks would not exclude each other.
 * Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file in memory mode (spec/audit.md).
 */
import { processMicros } from "../../clock/machine-time.ts";
import { type Memory, MemoryNode } from "./memory-node.ts";

/** Increase it when `Memory`, its requests or its votes change. */
export const MEMORY_VERSION = 1;
const REGISTRY = Symbol.for("holdfast.memory");

/** Throws the result of `conflict` if a copy with another version came first. */
export function processMemory(conflict: (version: number) => Error): Memory {
  const global = globalThis as { [REGISTRY]?: { readonly version: number; readonly memory: Memory } };
  global[REGISTRY] ??= { version: MEMORY_VERSION, memory: new MemoryNode(processMicros) };
  const { version, memory } = global[REGISTRY];
  if (version === MEMORY_VERSION) return memory;
  throw conflict(version);
}
