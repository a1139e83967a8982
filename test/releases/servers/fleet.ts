/** Released and current lockers on the same servers and keys, as in a rolling upgrade. */
import { Redis } from "ioredis";

import { waitFor } from "../../../lab/chaos/machine/wait-for.ts";
import { startCluster } from "../../../lab/chaos/servers/cluster.ts";
import { startRedisCluster } from "../../../lab/chaos/servers/redis-cluster.ts";
import * as today from "../../../src/index.ts";
import type { TestServers } from "../../harness/fleet.ts";
import { type Build, releasedModule } from "../release.ts";

export const BUILDS: Record<Build, typeof today> = { released: await releasedModule("dist/index.js"), today };

export const ORDERS: readonly (readonly [one: Build, other: Build])[] = [
  ["released", "today"],
  ["today", "released"],
];

export interface Mode {
  readonly mode: "single" | "quorum" | "cluster";
  readonly servers: number;
  /** The node list of each program. Most tests use the first. */
  readonly lists: readonly (readonly number[])[];
}

export const MODES: readonly Mode[] = [
  { mode: "single", servers: 1, lists: [[0]] },
  {
    mode: "quorum",
    servers: 5,
    lists: [
      [0, 1, 2],
      [2, 3, 4],
      [0, 2, 4],
    ],
  },
  { mode: "cluster", servers: 3, lists: [[0, 1, 2], [1]] },
];

export async function serversOf({ mode, servers }: Mode): Promise<TestServers> {
  return mode === "cluster" ? startRedisCluster({ masters: servers, replicas: 0 }) : startCluster(servers);
}

/** Resets the servers, so that they have no data of either build. */
export async function emptied({ nodes }: TestServers): Promise<void> {
  await Promise.all(nodes.map((node) => node.cli("FLUSHALL")));
}

/** On a busy machine, a request may take seconds. */
const PATIENT = { ttlMs: 40_000, maxTtlMs: 3_600_000, nodeTimeoutMs: 10_000, clockWindowMs: 5_000 };

export function optionsFor(
  { mode, lists: [list = []] }: Mode,
  { urls }: TestServers,
  more?: Partial<today.LockerOptions>,
): today.LockerOptions {
  const nodes = list.map((server) => urls[server] ?? "");
  return { mode, nodes, ...PATIENT, restartGuard: "trust", ...more } as today.LockerOptions;
}

/** The release notices that the servers publish. */
export interface Notices {
  readonly heard: readonly string[];
  stop(): void;
}

export async function noticesOf({ nodes }: TestServers): Promise<Notices> {
  const heard: string[] = [];
  const clients = nodes.map((node) => new Redis(node.port, node.host));
  await Promise.all(clients.map((client) => client.psubscribe("holdfast:wake:*")));
  for (const client of clients)
    client.on("pmessage", (_pattern: string, _channel: string, key: string) => void heard.push(key));
  return { heard, stop: () => clients.forEach((client) => client.disconnect()) };
}

/** Resolves once an extension has reported a waiter to the holder. */
export async function isWanted(lease: today.Lease): Promise<void> {
  await waitFor(
    async () => {
      await lease.extend();
      return lease.waiters > 0;
    },
    { what: "the holder is told of the client that waits" },
  );
}
