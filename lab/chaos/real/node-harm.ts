/** Applies node faults to a real server. */
import type { NodeFault } from "../definition/scenario.ts";
import * as commands from "../servers/commands.ts";
import type { ChaosNode } from "../servers/server-node.ts";

type Harm = (node: ChaosNode, ms: number) => Promise<unknown> | void;

const DEFAULT_MS = 1_000;
const PASSWORD = "changed";

const HARM: Readonly<Record<NodeFault["do"] | "forbid writes", Harm>> = {
  kill: (node) => node.kill(),
  restart: (node) => node.restart(),
  "restart empty": (node) => node.restartEmpty(),
  "lose power": (node) => node.powerLoss(),
  "keep a snapshot": (node) => node.keepSnapshot(),
  "restore the snapshot": (node) => node.restoreSnapshot(),
  // A new incarnation at the same address.
  "replace by another server": (node) => node.restartEmpty(),
  "load slowly": commands.loadSlowly,
  pause: (node) => node.pause(),
  resume: (node) => node.resume(),
  flush: commands.flushAll,
  "flush scripts": commands.scriptFlush,
  demote: (node) => node.cli("REPLICAOF", "127.0.0.1", 1),
  promote: (node) => node.cli("REPLICAOF", "NO", "ONE"),
  "fill memory": commands.fillMemory,
  "free memory": (node) => commands.evictionPolicy(node, "noeviction", 0),
  evict: (node) => commands.evictionPolicy(node, "allkeys-lru", 0),
  "pause writes": commands.clientPauseWrite,
  sleep: (node, ms) => commands.debugSleep(node, ms / 1_000),
  "run a busy script": commands.runBusyScript,
  "require a password": (node) => commands.requirePassword(node, PASSWORD),
  "forbid scripts": (node) => node.cli("ACL", "SETUSER", "default", "-@scripting"),
  "forbid writes": (node) => node.cli("ACL", "SETUSER", "default", "-@scripting", "-@write"),
  "hang up on listeners": (node) => node.cli("CLIENT", "KILL", "TYPE", "pubsub"),
  // Also closes subscriber connections, and applies inside scripts.
  "forbid notices": (node) => node.cli("ACL", "SETUSER", "default", "resetchannels"),
  "forge notices": commands.forgeNotices,
  "limit clients": commands.limitClients,
  "allow everybody": commands.allowEverybody,
};

export async function harmNode(
  node: ChaosNode,
  action: keyof typeof HARM,
  ms: number = DEFAULT_MS,
): Promise<void> {
  await HARM[action](node, ms);
}
