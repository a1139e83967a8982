/**
 * Server time per request, from `INFO commandstats`. Its ratio to an empty script with the same arguments is comparable across
 * machines.
 */
import { Redis } from "ioredis";

import { createLocker, type Lease } from "../../src/index.ts";
import { type Cluster, startCluster } from "../../lab/chaos/servers/cluster.ts";
import { argumentsOf } from "../../src/node/wire/commands.ts";
import type { Request } from "../../src/node/lock-node.ts";
import { callHead, encodeRequest, voteCall } from "../../src/node/wire/script-codec.ts";
import { median, tableOf } from "../output.ts";

const REQUESTS = 1_000;
const ROUNDS = 9;
const TTL_MS = 10_000;

/** A table of the medians of interleaved rounds. */
export async function serverCosts(): Promise<string> {
  await using cluster = await startCluster(1);
  await using locker = createLocker({
    mode: "single",
    nodes: cluster.urls,
    ttlMs: TTL_MS,
    nodeTimeoutMs: 3_000,
  });
  await locker.init();
  const redis = new Redis(cluster.urls[0] ?? "");
  const empty = String(await redis.script("LOAD", "return 1"));
  const rounds: Record<string, number[]> = {};
  const note = async (name: string, work: () => Promise<void>): Promise<void> => {
    (rounds[name] ??= []).push(await costOf(cluster, work));
  };
  for (let round = 0; round < ROUNDS; round++) {
    const leases: Lease[] = [];
    await note("acquire", async () => {
      for (let i = 0; i < REQUESTS; i++) leases.push(await locker.acquire(`cost:${round}:${i}`));
    });
    await note("release", async () => {
      for (const lease of leases) await lease.release();
    });
    for (const request of ["acquire", "release"] as const)
      await note(`empty ${request}`, async () => {
        for (let i = 0; i < REQUESTS; i++) await redis.evalsha(empty, ...argumentsLike(request, i));
      });
  }
  redis.disconnect();
  const rows = ["acquire", "release"].map((request) => {
    const [us, emptyUs] = [median(rounds[request] ?? []), median(rounds[`empty ${request}`] ?? [])];
    return {
      "": request,
      request: us.toFixed(1),
      empty: emptyUs.toFixed(1),
      ratio: (us / emptyUs).toFixed(1),
    };
  });
  return tableOf(rows);
}

/** Mean server time in µs of the scripts that run during the work. */
async function costOf({ nodes }: Cluster, work: () => Promise<void>): Promise<number> {
  await nodes[0]?.cli("CONFIG", "RESETSTAT");
  await work();
  const stats = String(await nodes[0]?.cli("INFO", "commandstats"));
  return Number(/cmdstat_evalsha:.*?usec_per_call=([\d.]+)/.exec(stats)?.[1]);
}

function argumentsLike(op: "acquire" | "release", index: number): [number, ...string[]] {
  const terms = {
    clockWindowMs: 0,
    leadMs: 1_000,
    fenceTtlMs: 86_400_000,
    lingerMs: 86_400_000,
    quarantineMs: 0,
  };
  const marker = "0".repeat(300);
  const proposal = 1_800_000_000_000_000 + index;
  const common = { keys: [`cost:0:${index}`], holder: `host:1#${proposal}.${"0".repeat(36)}`, proposal };
  const request: Request =
    op === "acquire" ? { op, ...common, tauUs: proposal, ttlMs: TTL_MS } : { op, ...common, wakes: true };
  const head = callHead({ marker, floor: proposal, votesFromUs: 0 }, terms, TTL_MS);
  const [keys, ...args] = argumentsOf(voteCall([encodeRequest(request, TTL_MS)], head, proposal));
  return [Number(keys), ...args];
}
