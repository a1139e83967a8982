#!/usr/bin/env node
/**
 * `npm run soak`: looks for leaks while many clients lock changing keys and nodes restart empty in turn. Samples heap, sockets,
 * timers and listeners every five seconds, after a full collection, and keeps each minute's maximum. It takes no sample during a
 * restart, which would also count every locker's new connection.
 */
import { type ChildProcess, fork } from "node:child_process";
import { once } from "node:events";

import { createLocker, type Locker } from "../../src/index.ts";
import { builtScript } from "../../lab/chaos/machine/processes.ts";
import { sleep } from "../../lab/chaos/machine/wait-for.ts";
import { save, tableOf } from "../output.ts";
import { flagsOf, usage } from "../usage.ts";
import { GAUGES, judgeGrowth, judgeReturn, readGauges } from "./gauges.ts";

const HELP = `npm run soak -- [--minutes 60] [--clients 200] [--restart 20] [--json FILE]

  --restart N   restarts a node without its data every N seconds`;

const values = flagsOf(HELP, {
  minutes: { type: "string", default: "60" },
  clients: { type: "string", default: "200" },
  restart: { type: "string", default: "20" },
  json: { type: "string" },
});

type Sample = ReturnType<typeof sampleOf>;

const SAMPLE_MS = 5_000;
const TTL_MS = 2_000;
/** For the lockers' reconnects, and the node's quarantine. */
const RECOVERY_MS = 5_000;
const KEYS = 400;
const counts = { leases: 0, refused: 0, restarts: 0 };
let calmAt = 0;

await soak(number("minutes"), number("clients"), number("restart"));
process.exit();

async function soak(minutes: number, clients: number, restartSeconds: number): Promise<void> {
  const servers = fork(builtScript("./worker.ts", import.meta.url));
  servers.on("exit", (code, signal) => {
    throw new Error(`the process that runs the servers ended (${signal ?? code})`);
  });
  const [urls] = (await once(servers, "message")) as [string[]];
  // Printed before the baseline is read, which must include the listeners that stdout's first use adds.
  console.log(Object.keys(rowOf(sampleOf(0))).join("\t"));
  const withoutLockers = readGauges();
  const lockers = await startClients(clients, urls);
  const atRest = await lockInTurn(lockers).then(readGauges);
  const end = performance.now() + 60_000 * minutes;
  const work = lockers.map((locker, index) => churn(locker, index, end));
  const restarting = restart(servers, end, 1_000 * restartSeconds);
  const samples: Sample[] = [];
  for (let minute = 1; minute <= Math.ceil(minutes); minute++) {
    const sample = await mostUntil(Math.min(end, end - 60_000 * (minutes - minute)), minute);
    samples.push(sample);
    console.log(Object.values(rowOf(sample)).join("\t"));
  }
  await Promise.all([...work, restarting]);
  await lockInTurn(lockers);
  await judgeReturn(atRest, "\nat rest, before and after the load");
  await Promise.all(lockers.map((locker) => locker.close()));
  await judgeReturn(withoutLockers, "before the first locker and after close()");
  const last = sampleOf(minutes);
  console.log(`\nafter all lockers were closed\n${tableOf([rowOf(last)])}`);
  judge(samples);
  save(values.json, { samples, last });
}

/** One after another: they share one event loop, and opening all their connections at once blocks it for seconds. */
async function startClients(count: number, urls: string[]): Promise<Locker[]> {
  const lockers: Locker[] = [];
  for (let index = 0; index < count; index++) {
    const locker = createLocker({
      mode: "quorum",
      nodes: urls,
      ttlMs: TTL_MS,
      quarantineTtlMs: TTL_MS,
      owner: `client-${index}`,
    });
    if (index === 0) await locker.init();
    await locker.ready();
    lockers.push(locker);
  }
  return lockers;
}

/** Throws unless every locker can lock. */
async function lockInTurn(lockers: readonly Locker[]): Promise<void> {
  for (const locker of lockers) await locker.using("in-turn", { waitMs: 60_000 }, () => {});
}

/** Mixes short and long holds, shared and private keys, and short, long and aborted waits. */
async function churn(locker: Locker, index: number, end: number): Promise<void> {
  for (let turn = 0; performance.now() < end; turn++) {
    const key =
      turn % 3 === 0
        ? `shared:${(index + turn) % 20}`
        : `own:${index}:${turn % KEYS}:${Math.floor(turn / KEYS)}`;
    // On a slow machine one attempt outlasts the short wait. Without the long one, lockers there would stop queueing and close their
    // subscriptions, so the number of sockets would follow the machine's speed.
    const waitMs = turn % 6 === 0 ? 10_000 : 500;
    const signal = turn % 7 === 0 ? AbortSignal.timeout(300) : undefined;
    await locker
      .using(key, { waitMs, signal }, () => sleep((index * 7 + turn) % 40))
      .then(
        () => counts.leases++,
        () => counts.refused++,
      );
  }
}

async function restart(servers: ChildProcess, end: number, everyMs: number): Promise<void> {
  for (let turn = 0; performance.now() < end - everyMs; turn++) {
    await sleep(everyMs);
    calmAt = Infinity;
    servers.send(turn);
    await once(servers, "message");
    calmAt = performance.now() + RECOVERY_MS;
    counts.restarts++;
  }
}

async function mostUntil(end: number, minute: number): Promise<Sample> {
  const samples: Sample[] = [];
  for (let leftMs = end - performance.now(); leftMs > 0; leftMs = end - performance.now()) {
    await sleep(Math.min(leftMs, SAMPLE_MS));
    if (performance.now() >= calmAt) samples.push(sampleOf(minute));
  }
  if (samples.length === 0) return sampleOf(minute);
  const maxima = GAUGES.map((gauge) => [gauge, Math.max(...samples.map((sample) => sample[gauge]))]);
  return { minute, ...Object.fromEntries(maxima), ...counts } as Sample;
}

function sampleOf(minute: number) {
  return { minute, ...readGauges(), ...counts };
}

function rowOf({ minute, heapMb, rssMb, ...rest }: Sample) {
  return { minute, "heap MB": heapMb.toFixed(1), "rss MB": rssMb.toFixed(0), ...rest };
}

function judge(samples: readonly Sample[]): void {
  if (samples.length < 8) return console.log("too short to judge: at least 8 minutes");
  // Lockers that have stopped locking would be flat, too.
  const stalled = samples.filter(({ leases }, index) => leases === (samples[index - 1]?.leases ?? 0));
  for (const { minute } of stalled) console.log(`NO LEASE in minute ${minute}`);
  if (stalled.length > 0) process.exitCode = 1;
  judgeGrowth(samples);
}

function number(option: "minutes" | "clients" | "restart"): number {
  const value = Number(values[option]);
  if (!(value > 0)) usage(`--${option} must be a number above 0, got ${JSON.stringify(values[option])}`);
  return value;
}
