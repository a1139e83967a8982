/**
 * A cluster on a virtual clock: simulated servers, a simulated network and any number of processes that run this library and your
 * code, all decided by one seed. An hour of faults takes about a second, and the same seed gives the same hour again.
 */
import { SystemClock } from "../../clock/system-clock.ts";
import { VirtualClock } from "../../clock/virtual-clock.ts";
import { Locker } from "../../locker/locker.ts";
import { MemoryNode } from "../../node/memory-node.ts";
import type { LockerOptions, QuorumOptions } from "../../options/options.ts";
import { Servers } from "../../redis/servers.ts";
import { SimAdapter } from "./adapter.ts";
import { Network } from "./network.ts";
import { entropyFrom, Prng } from "./prng.ts";
import { SimProcess } from "./process.ts";
import { SimServer } from "./server.ts";

export interface SimulationOptions {
  /** Decides every random choice of the simulation. */
  readonly seed: string | number;
  /** The number of servers; default 5. Their names are `n1`, `n2` … */
  readonly nodes?: number | undefined;
}

/** The options of a process's locker; the simulation adds the nodes. */
export type SimLockerOptions = Partial<Omit<QuorumOptions, "nodes" | "mode" | "shards">> & {
  /** Default `quorum`; `single` needs one server in `knows`; `memory` uses no server. */
  readonly mode?: Exclude<LockerOptions["mode"], "cluster"> | undefined;
  /** Names of the servers that this process knows; default all of them. */
  readonly knows?: readonly string[] | undefined;
  /** Names of the servers of each shard, instead of `knows`. */
  readonly shards?: Readonly<Record<string, readonly string[]>> | undefined;
  /** The rate of the process's clock; default 1. */
  readonly clockRate?: number | undefined;
};

/** One process with one locker. */
export interface Client {
  readonly process: SimProcess;
  readonly locker: Locker;
  /** Ends the process as SIGKILL does: none of its code runs any more, and its connections break. */
  crash(): void;
  /** Breaks the process's connection to this server. */
  disconnect(server: string): void;
  /** Breaks the process's subscription to notices of this server, if there is one. */
  deafen(server: string): void;
  /** For this process, the address of one server leads to another one from now on; its connections to that address break. */
  redirect(address: string, server: string): void;
}

export class Simulation {
  readonly clock: VirtualClock = new VirtualClock();
  readonly prng: Prng;
  readonly network: Network;
  readonly servers: readonly SimServer[];

  constructor({ seed, nodes = 5 }: SimulationOptions) {
    this.prng = new Prng(String(seed));
    this.network = new Network(this.clock, this.prng.fork("network"));
    this.servers = Array.from(
      { length: nodes },
      (_, index) => new SimServer(`n${index + 1}`, this.clock, this.prng.fork(`server ${index}`)),
    );
  }

  server(name: string): SimServer {
    const server = this.servers.find((each) => each.name === name);
    if (server === undefined)
      throw new RangeError(`there is no server ${JSON.stringify(name)} in this simulation`);
    return server;
  }

  /** Starts a process with a locker. A name may be used again when its earlier process has ended. */
  start(
    name: string,
    { mode = "quorum", knows, shards, clockRate = 1, ...options }: SimLockerOptions = {},
  ): Client {
    const process = new SimProcess(name, this.clock, clockRate);
    const prng = this.prng.fork(`process ${name} at ${this.clock.now()}`);
    const adapters = new Map<string, SimAdapter>();
    const nodeOf = (server: string): SimAdapter => {
      const node = new SimAdapter({ process, server: this.server(server), network: this.network, prng });
      adapters.set(server, node);
      return node;
    };
    const names = knows ?? this.servers.map((server) => server.name);
    const fleet: SimFleet =
      shards === undefined
        ? { nodes: names.map(nodeOf) }
        : {
            shards: Object.fromEntries(
              Object.entries(shards).map(([shard, servers]) => [shard, servers.map(nodeOf)]),
            ),
          };
    const servers = new Servers(new SystemClock(process.clocks()), () => prng.next());
    const locker = new Locker(optionsOf(mode, { owner: name, ...options }, fleet), {
      clocks: () => process.clocks(),
      entropy: entropyFrom(prng),
      memory: (fenceTtlMs) => new MemoryNode(() => process.micros(), fenceTtlMs),
      servers: () => servers,
      warn: () => {},
      // So that it happens in runs of some seconds.
      forgetAfterMs: 3 * (options.ttlMs ?? 10_000),
    });
    return {
      process,
      locker,
      crash: () => {
        for (const adapter of adapters.values()) adapter.abandon();
        process.kill();
      },
      disconnect: (server) => adapters.get(server)?.break("asking"),
      deafen: (server) => adapters.get(server)?.break("hearing"),
      redirect: (address, server) => {
        const adapter = adapters.get(address);
        adapter?.leadTo(this.server(server));
        adapter?.break("asking");
        adapter?.break("hearing");
      },
    };
  }

  /** Lets time pass until `work` has settled. Rejects when no event is left that could settle `work`, or after `limitMs` (default: no limit). */
  async run<T>(work: Promise<T>, limitMs: number = Infinity): Promise<T> {
    let isDone = false;
    const noteEnd = () => (isDone = true);
    work.then(noteEnd, noteEnd);
    const end = this.clock.now() + limitMs;
    // The work's microtasks and due timers run now, not at the next event.
    await this.clock.advance(0);
    while (!isDone && (await this.clock.step(end)));
    if (!isDone) throw new Error(`the work was not done after ${this.clock.now()} ms of virtual time`);
    return work;
  }

  /** Lets `ms` of virtual time pass. */
  pass(ms: number): Promise<void> {
    return this.clock.advance(ms);
  }
}

type SimFleet = { readonly nodes: SimAdapter[] } | { readonly shards: Record<string, SimAdapter[]> };

/** Written out for each mode, since the mode decides the types of the other options. */
function optionsOf(
  mode: Exclude<LockerOptions["mode"], "cluster">,
  options: Partial<Omit<QuorumOptions, "nodes" | "mode" | "shards">>,
  fleet: SimFleet,
): LockerOptions {
  if (mode === "memory") return { mode, ...options };
  return mode === "quorum" ? { mode, ...options, ...fleet } : { mode, ...options, ...fleet };
}
