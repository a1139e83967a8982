/** Measures the overhead of each mode under a given load, on temporary servers with simulated latency. */
import type { LockerOptions } from "../../../src/index.ts";
import { builtScript, type ClientProcess, spawnClient } from "../machine/processes.ts";
import { watchOwnStalls } from "../machine/stalls.ts";
import { proxied, type Proxy } from "../network/proxy.ts";
import { type Cluster, startCluster } from "../servers/cluster.ts";
import type { ClientTerms } from "../client/terms.ts";
import type { Turns, TurnsPlan } from "./turns.ts";
import { setRoundTrip } from "../network/round-trip.ts";

export interface Load {
  readonly processes: number;
  /** How long a turn keeps its lock. */
  readonly sectionMs: number;
  readonly keys: number;
  /** The round-trip time. */
  readonly distanceMs: number;
}

export type LoadMode = "memory" | "single" | "quorum";

export interface LoadRun {
  readonly mode: LoadMode;
  /** The time that locking adds to each turn. */
  readonly lockMs: number;
  readonly waitsMs: readonly number[];
  readonly failures: number;
}

export interface Measured {
  readonly runs: readonly LoadRun[];
  readonly tookMs: number;
  /** The longest total stall of any process. */
  readonly stalledMs: number;
}

export interface MeasureTerms {
  /** Stops the measurement and keeps the results so far. */
  readonly signal: AbortSignal;
  readonly tell: (mode: LoadMode, run: number, runs: number) => void;
  /** How long each run takes; default 4 000. */
  readonly roundMs?: number;
}

const ROUNDS = 3;
const ROUND_MS = 4_000;
const WARM_MS = 1_000;
/** Longer work is cut to this length, which does not change the overhead. */
export const SECTION_MS_MAX = 100;
/** More lockers than this would measure the machine. */
const LOCKERS_MAX = 64;
const PROCESSES_MAX = 4;
const QUORUM_SERVERS = 3;

export async function measureLoad(
  load: Load,
  { signal, tell, roundMs = ROUND_MS }: MeasureTerms,
): Promise<Measured> {
  const began = performance.now();
  await using stage = await Stage.open(load);
  const modes: readonly LoadMode[] =
    load.processes === 1 ? ["memory", "single", "quorum"] : ["single", "quorum"];
  const runs: LoadRun[] = [];
  const total = modes.length * ROUNDS;
  try {
    for (const mode of modes) await untilAborted(stage.run(mode, WARM_MS), signal);
    stage.stalls.clear();
    // Modes alternate, so that background load affects them equally.
    for (let round = 0; round < ROUNDS; round++)
      for (const mode of modes) {
        tell(mode, runs.length + 1, total);
        runs.push(await untilAborted(stage.run(mode, roundMs), signal));
      }
  } catch (error) {
    if (!signal.aborted) throw error;
  }
  return { runs, tookMs: performance.now() - began, stalledMs: Math.max(0, ...stage.stalls.values()) };
}

async function untilAborted<T>(work: Promise<T>, signal: AbortSignal): Promise<T> {
  // Closing the stage at the time limit rejects the work.
  work.catch(() => {});
  signal.throwIfAborted();
  let stop = (): void => {};
  const ended = new Promise<never>((_, reject) => {
    stop = () => reject(new Error("the time is over"));
    signal.addEventListener("abort", stop, { once: true });
  });
  try {
    return await Promise.race([work, ended]);
  } finally {
    signal.removeEventListener("abort", stop);
  }
}

class Stage implements AsyncDisposable {
  /** The stalled time of each process, in ms. */
  readonly stalls = new Map<string, number>();
  readonly #load: Load;
  readonly #cluster: Cluster;
  readonly #proxies: readonly Proxy[];
  readonly #lockers: Readonly<Record<LoadMode, LockerOptions>>;
  readonly #clients: readonly ClientProcess[];
  readonly #unwatch: () => void;

  private constructor(load: Load, cluster: Cluster, urls: readonly string[], proxies: Proxy[]) {
    this.#load = load;
    this.#cluster = cluster;
    this.#proxies = proxies;
    this.#lockers = {
      memory: { mode: "memory" },
      single: { mode: "single", nodes: urls.slice(0, 1) },
      quorum: { mode: "quorum", nodes: urls.slice(1) },
    };
    const heard = (who: string) => (stall: unknown) => {
      const { from, to } = stall as { from: number; to: number };
      this.stalls.set(who, (this.stalls.get(who) ?? 0) + to - from);
    };
    this.#unwatch = watchOwnStalls(heard("this"));
    this.#clients = Array.from({ length: Math.min(load.processes, PROCESSES_MAX) }, (_, index) => {
      const client = spawnClient(builtScript("../client/main.ts", import.meta.url), [
        JSON.stringify(termsOf(index + 1, urls.slice(1))),
      ]);
      client.on("stall", heard(`c${index + 1}`));
      return client;
    });
  }

  static async open(load: Load): Promise<Stage> {
    const cluster = await startCluster(1 + QUORUM_SERVERS);
    const proxies = load.distanceMs === 0 ? [] : await proxied(cluster);
    for (const proxy of proxies) await setRoundTrip(proxy, load.distanceMs);
    const urls = cluster.urls.map((url, index) => proxies[index]?.url ?? url);
    const stage = new Stage(load, cluster, urls, proxies);
    // If this times out on a busy machine, the first run waits for the quarantine.
    await stage.#clients[0]?.call("init").catch(() => {});
    return stage;
  }

  async run(mode: LoadMode, forMs: number): Promise<LoadRun> {
    const { processes, keys, sectionMs } = this.#load;
    const lockers = Math.min(processes, LOCKERS_MAX);
    const wanted = Array.from({ length: lockers }, (_, index) => `load:${index % keys}`);
    const plan = { locker: this.#lockers[mode], sectionMs: Math.min(sectionMs, SECTION_MS_MAX), forMs };
    const all = await Promise.all(
      this.#clients.map((client, index) => {
        const own = wanted.filter((_, locker) => locker % this.#clients.length === index);
        return client.call("turns", { ...plan, keys: own } satisfies TurnsPlan) as Promise<Turns[]>;
      }),
    );
    return { mode, ...summed(all.flat()) };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#unwatch();
    await Promise.all(this.#clients.map((client) => client.kill()));
    await Promise.all([...this.#proxies, this.#cluster].map((each) => each[Symbol.asyncDispose]()));
  }
}

/** A client whose own locker only declares the servers new. */
function termsOf(number: number, nodes: readonly string[]): ClientTerms {
  return {
    name: `c${number}`,
    number,
    life: 1,
    seed: "load",
    key: "load",
    locker: { mode: "quorum", nodes },
    servers: nodes,
    sentinel: undefined,
    nodeNames: {},
    quorum: 2,
    resource: "",
    work: { kind: "mutex" },
  };
}

export function summed(all: readonly Turns[]): Omit<LoadRun, "mode"> {
  const spans = [...new Set(all.map(({ key }) => key))].map((key) => {
    const own = all.filter((each) => each.key === key);
    return Math.max(...own.map(({ to }) => to)) - Math.min(...own.map(({ from }) => from));
  });
  const waitsMs = all.flatMap((each) => each.waitsMs);
  const worked = sum(all.map(({ workedMs }) => workedMs));
  return {
    lockMs: waitsMs.length === 0 ? Number.NaN : (sum(spans) - worked) / waitsMs.length,
    waitsMs,
    failures: sum(all.map(({ failures }) => failures)),
  };
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}
