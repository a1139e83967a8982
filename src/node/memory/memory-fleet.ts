import { ConfigError } from "../../errors.ts";
import { shown } from "../../text.ts";
import type { Fleet, FleetNodeState, NoticeSource } from "../fleet.ts";
import type { LockNode } from "../lock-node.ts";
import type { Memory } from "./memory-node.ts";
import { MEMORY_VERSION, processMemory } from "./process-memory.ts";

export function sharedMemory(make: () => Memory): Memory {
  return processMemory(make, versionConflict);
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
  const ask: LockNode["ask"] = (request, reply) =>
    memory.ask(request, (vote) => {
      if (vote.kind !== "faulted") onTime(vote.nowUs);
      reply(vote);
    });
  const node: LockNode & NoticeSource = {
    name: "memory",
    identity: "memory",
    isMemory: true,
    isHealthy: true,
    isListening: true,
    ask,
    ensureReleased: (request, _until, reply) => ask(request, reply),
    inspect: (keys, reply) => memory.inspect(keys, reply),
    listen: (waiter, heard, ready) => memory.listen(waiter, heard, ready),
    deafen: (waiter) => memory.deafen(waiter),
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
