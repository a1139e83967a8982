/** Counts the round trips of the first lock on one server, and times it through a proxy that puts the server at a distance. */
import { proxied } from "../../lab/chaos/network/proxy.ts";
import { setRoundTrip } from "../../lab/chaos/network/round-trip.ts";
import type { Cluster } from "../../lab/chaos/servers/cluster.ts";
import { median } from "../output.ts";
import { isOurs, type Name, SHOWN, startServers } from "../speed/contestants.ts";
import { startWorkers } from "../workers.ts";
import { startCountingProxy } from "./counting-proxy.ts";
import type { methods } from "./worker.ts";

/** Each list is in the order of `SHOWN`. */
export interface FirstLocks {
  readonly roundTrips: readonly number[];
  readonly withoutHandshake: readonly number[];
  readonly timed: readonly { readonly roundTripMs: number; readonly mediansMs: readonly number[] }[];
}

/** 50 ms is another region, and 1 ms a typical data center. */
const ROUND_TRIPS_MS = [50, 1];
/** Without these, ioredis waits for CLIENT SETINFO and for INFO before it sends a command. */
const NO_HANDSHAKE = { disableClientInfo: true, enableReadyCheck: false };

export async function firstLocks(rounds: number): Promise<FirstLocks> {
  await using cluster = await startServers(1);
  // As in production, the server has every library's scripts.
  await ofEach((name) => firstLockMs(name, cluster.urls));
  const timed = [];
  for (const roundTripMs of ROUND_TRIPS_MS)
    timed.push({ roundTripMs, mediansMs: await mediansAt(roundTripMs, cluster, rounds) });
  return {
    roundTrips: await ofEach((name) => countRoundTrips(name, cluster, {})),
    withoutHandshake: await ofEach((name) =>
      countRoundTrips(name, cluster, isOurs(name) ? {} : NO_HANDSHAKE),
    ),
    timed,
  };
}

async function ofEach(measure: (name: Name) => Promise<number>): Promise<number[]> {
  const values = [];
  for (const name of SHOWN) values.push(await measure(name));
  return values;
}

async function firstLockMs(name: Name, urls: readonly string[]): Promise<number> {
  await using workers = startWorkers<typeof methods>("round-trips", [name], urls);
  return await workers[0]!.call("firstLock");
}

async function countRoundTrips(name: Name, { nodes }: Cluster, options: object): Promise<number> {
  const proxy = await startCountingProxy(nodes[0]!);
  try {
    await using workers = startWorkers<typeof methods>("round-trips", [name], [proxy.url]);
    await workers[0]!.call("holdFirstLock", options);
    return proxy.roundTrips();
  } finally {
    proxy.close();
  }
}

async function mediansAt(roundTripMs: number, cluster: Cluster, rounds: number): Promise<number[]> {
  await using proxy = (await proxied(cluster))[0]!;
  await setRoundTrip(proxy, roundTripMs);
  const all: number[][] = [];
  while (all.length < rounds) all.push(await ofEach((name) => firstLockMs(name, [proxy.url])));
  return SHOWN.map((_, index) => median(all.map((round) => round[index] ?? NaN)));
}
