/** What a release has left on a server, and how to put it on another one. */
import { startCluster, type ServerNode } from "../../lab/chaos/servers/cluster.ts";
import { startRedisCluster } from "../../lab/chaos/servers/redis-cluster.ts";
import type { LeaseToken } from "../../src/index.ts";

export const MODES = ["quorum", "cluster"] as const;
export type Mode = (typeof MODES)[number];

/** The ttl of the stored locks, which outlasts every test. */
export const LOCK_MS = 600_000;
/** The lockers' ttl. A test can sit out a quarantine of this length, and a busy machine loses no lease. */
const TTL_MS = 40_000;
/** The markers of the first slot, and of the middle one, which stands for a primary. */
const [FIRST_MARKER, HOME_MARKER] = ["holdfast:node:{3560}", "holdfast:node:{8209}"];

/** The stored data names its server and its time. */
interface Place {
  readonly address: string;
  readonly runId: string;
  readonly replicationId: string;
  readonly seconds: number;
}

export interface Sample {
  readonly place: Place;
  /** A sorted set is a list of members and scores. `ttlMs` is -1 for a key that doesn't expire. */
  readonly keys: Record<string, { readonly value: string | string[]; readonly ttlMs: number }>;
  readonly tokens: Record<"held" | "pair" | "reader" | "permit", LeaseToken>;
  readonly releasedFence: number;
  /** The lease on `{t}:crashed`, which was neither released nor detached. Samples from 0.8.0 on have it, and two jobs. */
  readonly crashed?: { readonly holder: string; readonly fence: number };
}

/** One server, as a quorum or a cluster of its own. */
export async function startServer(mode: Mode): Promise<ServerNode & AsyncDisposable> {
  const servers = await (mode === "cluster"
    ? startRedisCluster({ masters: 1, replicas: 0 })
    : startCluster(1));
  return Object.assign(servers.nodes[0] as ServerNode, { [Symbol.asyncDispose]: () => servers.stop() });
}

/** With `addressMoveMs`, a client stores a mandate record. */
export function optionsFor(mode: Mode, { url }: ServerNode) {
  const patient = { ttlMs: TTL_MS, nodeTimeoutMs: 10_000, clockWindowMs: 5_000 };
  const guard = { restartGuard: "strict", ...(mode === "quorum" && { addressMoveMs: 0 }) } as const;
  return { mode, nodes: [url], ...patient, ...guard };
}

export async function placeOf(server: ServerNode): Promise<Place> {
  const info = String(await server.cli("INFO"));
  const field = (name: string) => new RegExp(`^${name}:(\\w+)`, "m").exec(info)?.[1] ?? "";
  const [seconds] = (await server.cli("TIME")) as string[];
  return {
    address: `${server.host}:${server.port}`,
    runId: field("run_id"),
    replicationId: field("master_replid"),
    seconds: Number(seconds),
  };
}

export async function readKeys(server: ServerNode, names: readonly string[]): Promise<Sample["keys"]> {
  const keys: Sample["keys"] = {};
  for (const name of names.toSorted()) {
    const isSet = (await server.cli("TYPE", name)) === "zset";
    const value = await (isSet ? server.cli("ZRANGE", name, 0, -1, "WITHSCORES") : server.cli("GET", name));
    keys[name] = { value: value as string | string[], ttlMs: Number(await server.cli("PTTL", name)) };
  }
  return keys;
}

/** Stores the sample as if the release had written it to this server `agoMs` ago, and returns that version of it. */
export async function restore(recorded: Sample, server: ServerNode, agoMs = 0): Promise<Sample> {
  const place = await placeOf(server);
  const sample = moved(recorded, { ...place, seconds: place.seconds - agoMs / 1_000 });
  for (const [name, { value, ttlMs }] of Object.entries(sample.keys)) {
    if (ttlMs > 0 && ttlMs <= agoMs) continue;
    // ZADD takes each score before its member. A seal counts only in the encoding that SETRANGE leaves.
    await (Array.isArray(value)
      ? server.cli("ZADD", name, ...value.toReversed())
      : server.cli("SETRANGE", name, 0, value));
    // A queue would expire within seconds, before a busy machine has read it.
    if (ttlMs > 0) await server.cli("PEXPIRE", name, Math.max(ttlMs - agoMs, LOCK_MS));
  }
  // The recorded server had such a marker in every slot, and older samples keep only the first.
  const marker = sample.keys[FIRST_MARKER]?.value;
  if (typeof marker === "string") await server.cli("SET", HOME_MARKER, marker, "NX");
  return sample;
}

/** Times begin with 1 or 2, and have 16 digits in µs, or 13 in ms. A shift by whole seconds keeps the flags in a score's lowest six bits. */
function moved({ place: from, ...data }: Sample, to: Place): Sample {
  const seconds = to.seconds - from.seconds;
  const text = JSON.stringify(data)
    .replaceAll(/(?<![\da-f])[12](?:\d{15}|\d{12})(?![\da-f])/g, (time) =>
      String(Number(time) + seconds * (time.length === 16 ? 1_000_000 : 1_000)),
    )
    // Before 0.8.0, a locker needed the ttl of its longest lock, which markers and lists record.
    .replaceAll(new RegExp(`(?<!"ttlMs":)\\b${LOCK_MS}\\b`, "g"), String(TTL_MS))
    .replaceAll(from.address, to.address)
    // A list of nodes has its addresses, sorted, as its id.
    .replaceAll(/(?<=\[\[)[^\]]+/g, (addresses) => addresses.split(",").toSorted().join())
    .replaceAll(from.runId, to.runId)
    .replaceAll(from.replicationId, to.replicationId);
  return { ...(JSON.parse(text) as Sample), place: to };
}
