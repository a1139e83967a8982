/** The libraries, and the floor: a bare SET NX PX and compare-and-delete on a quorum, without retries, validity or fences. */
import { randomUUID } from "node:crypto";

import { Redis } from "ioredis";

import { quorumOf } from "../../src/node/majority.ts";
import type { Held } from "../../lab/chaos/compare/bindings.ts";
import { LIBRARIES, type LibraryName } from "../../lab/chaos/compare/libraries.ts";
import { openInWorker } from "../builds.ts";

export const FLOORS = ["floor", "floor, pipelined"] as const;
export type FloorName = (typeof FLOORS)[number];
export type Name = LibraryName | `${LibraryName}, pipelined` | FloorName;

export const PEERS: readonly LibraryName[] = LIBRARIES.filter((name) => !isOurs(name));
/** The other libraries with `enableAutoPipelining`, which ioredis recommends for throughput. */
export const PIPELINED: readonly Name[] = PEERS.map((name) => `${name}, pipelined` as const);

export interface Contestant {
  /** One acquire and release. */
  readonly pair: (key: string) => Promise<void>;
  /** An acquire alone. The floors have none. */
  readonly hold?: (key: string) => Promise<Held>;
  readonly prepare: () => Promise<unknown>;
  readonly close: () => void;
}

export const TTL_MS = 10_000;
const COMPARE_AND_DELETE =
  "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0";

export const oursFor = (nodes: number): LibraryName => (nodes === 1 ? "holdfast single" : "holdfast");
export const librariesFor = (nodes: number): LibraryName[] => [oursFor(nodes), ...PEERS];

export function namesFor(nodes: number): Name[] {
  return [...librariesFor(nodes), ...FLOORS];
}

export function isFloor(name: Name): name is FloorName {
  return FLOORS.some((floor) => floor === name);
}

export function isOurs(name: Name): boolean {
  return name.startsWith("holdfast");
}

export async function open(name: Name, urls: readonly string[]): Promise<Contestant> {
  if (isFloor(name)) return openFloor(name, urls);
  const client = { enableAutoPipelining: PIPELINED.includes(name) };
  const library = await openInWorker(name.replace(", pipelined", "") as LibraryName, urls, { client });
  const hold = (key: string) => library.acquire({ key, ttlMs: TTL_MS, automatic: false });
  return {
    pair: async (key) => {
      const held = await hold(key);
      await held.release();
    },
    hold,
    prepare: async () => library.prepare?.(),
    close: () => library.close(),
  };
}

async function openFloor(name: FloorName, urls: readonly string[]): Promise<Contestant> {
  const enableAutoPipelining = name === "floor, pipelined";
  const clients = urls.map((url) => new Redis(url, { enableAutoPipelining }).on("error", () => {}));
  const [sha] = await Promise.all(clients.map((client) => client.script("LOAD", COMPARE_AND_DELETE)));
  return {
    pair: async (key) => {
      const value = randomUUID();
      await majority(clients.map((client) => client.set(key, value, "PX", TTL_MS, "NX")));
      await majority(clients.map((client) => client.evalsha(String(sha), 1, key, value)));
    },
    prepare: () => Promise.resolve(),
    close: () => clients.forEach((client) => client.disconnect()),
  };
}

/** Settles with the q-th reply, without waiting for dead nodes. */
function majority(replies: readonly Promise<unknown>[]): Promise<void> {
  const quorum = quorumOf(replies.length);
  return new Promise((resolve, reject) => {
    let arrived = 0;
    let failed = 0;
    for (const reply of replies) {
      reply.then(
        () => ++arrived === quorum && resolve(),
        (error: unknown) => ++failed > replies.length - quorum && reject(error as Error),
      );
    }
  });
}
