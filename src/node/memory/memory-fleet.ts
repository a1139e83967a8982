/**
 * The fleet of `memory` mode: one node, in this process.
 * Trusted: the kernel relies on this file to use the one memory of the process (spec/audit.md).
 */
import { ConfigError } from "../../errors.ts";
import { shown } from "../../support/text.ts";
import type { Fleet, FleetNodeState, NoticeSource } from "../fleet.ts";
import type { LockNode } from "../lock-node.ts";
import { type Memory, memoryVoter } from "./memory-node.ts";
import { MEMORY_VERSION, processMemory } from "./process-memory.ts";

export function sharedMemory(): Memory {
  return processMemory(versionConflict);
}

function versionConflict(version: number): ConfigError {
  return new ConfigError(
    `mode: another version of holdfast in this process already holds locks in memory (format ${shown(version)}, here ${MEMORY_VERSION}), ` +
      "and the two would not exclude each other; load one version of holdfast",
  );
}

/** A fleet of one memory node: always open, never quarantined. */
export function memoryFleet(
  memory: Memory,
  onTime: (nowUs: number) => void,
): Fleet & { readonly nodes: readonly NoticeSource[] } {
  const node: LockNode & NoticeSource = {
    ...memoryVoter(memory, onTime),
    isListening: true,
    listen: (waiter, heard, ready) => memory.listen(waiter, heard, ready),
    stopListening: (waiter) => memory.deafen(waiter),
    label: (text) => {
      const ignore = (): void => {};
      memory.listen(text, ignore, ignore);
      return () => memory.deafen(text);
    },
  };
  const states: readonly FleetNodeState[] = [
    { node: "memory", state: "admitted", detail: "in this thread of this process" },
  ];
  return {
    nodes: [node],
    opened: () => Promise.resolve(),
    ready: () => Promise.resolve(true),
    init: () => Promise.resolve(states),
    state: () => states,
    misconfigured: () => undefined,
    close: () => Promise.resolve(),
  };
}
