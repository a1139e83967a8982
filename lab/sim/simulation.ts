/** Simulated servers, network and processes that run holdfast and your code on a virtual clock. The same seed gives the same run. */
import { type LockerExtras, SimulatedMachine, type SimulatedNode } from "../../src/for-lab.ts";
import type { Locker, LockerOptions, QuorumOptions } from "../../src/index.ts";
import { SimAdapter } from "./adapter.ts";
import { Network } from "./network.ts";
import { entropyFrom, Prng } from "./prng.ts";
import { SimProcess } from "./process.ts";
import { SimServer } from "./server.ts";
import { VirtualClock } from "./virtual-clock.ts";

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
  /** Points an address at another server for this process, and breaks its connections to that address. */
  redirect(address: string, server: string): void;
}

/** @internal */
export type HostOptions = Omit<SimLockerOptions, "clockRate" | "mode"> & {
  readonly mode?: LockerOptions["mode"] | undefined;
};

/** @internal A process that runs any number of lockers. They share its adapters and its registry of servers. */
export interface Host extends Omit<Client, "locker"> {
  readonly createLocker: (options: HostOptions, extras?: LockerExtras) => Locker;
}

export class Simulation {
  readonly clock: VirtualClock = new VirtualClock();
  readonly prng: Prng;
  readonly network: Network;
  readonly servers: readonly SimServer[];
  /** @internal Names of nodes that are no server's own, such as the address of a replica set. */
  readonly names: Map<
    string,
    (adapterTo: (server: SimServer) => SimAdapter, process: SimProcess) => SimulatedNode
  > = new Map();
  /** @internal The password in the configuration of a process. */
  passwordOf: (process: string) => string = () => "";
  /** @internal Receives the warnings of the processes that start afterwards. */
  warn: (code: string, message: string) => void = () => {};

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
      throw new RangeError(
        `there is no server ${JSON.stringify(name)} in this simulation; use n1 to n${this.servers.length}`,
      );
    return server;
  }

  /** Starts a process with a locker. A name may be used again when its earlier process has ended. */
  start(name: string, { clockRate, ...options }: SimLockerOptions = {}): Client {
    const { createLocker, ...host } = this.startHost(name, clockRate);
    return { ...host, locker: createLocker(options) };
  }

  /** @internal Threads of one process share its name. */
  startHost(name: string, clockRate = 1, kind = "process"): Host {
    const process = new SimProcess(name, this.clock, clockRate);
    const prng = this.prng.fork(`${kind} ${name} at ${this.clock.now()}`);
    const adapters = new Map<string, SimAdapter>();
    const place = { process, network: this.network, prng, password: () => this.passwordOf(name) };
    const adapterTo = (server: SimServer): SimAdapter => {
      const adapter = adapters.get(server.name) ?? new SimAdapter({ ...place, server });
      adapters.set(server.name, adapter);
      return adapter;
    };
    // Lockers share their connections only if they are given the same object.
    const named = new Map(
      [...this.names].map(([address, diallerOf]) => [address, diallerOf(adapterTo, process)]),
    );
    const nodeOf = (address: string): SimulatedNode => named.get(address) ?? adapterTo(this.server(address));
    const machine = new SimulatedMachine({
      clocks: process.clocks(),
      micros: () => process.micros(),
      ...entropyFrom(prng),
      warn: this.warn,
      areServersNew: () => this.servers.every(({ starts }) => starts === 0),
    });
    return {
      process,
      createLocker: ({ mode = "quorum", knows, shards, ...options }, extras) => {
        const sharded = Object.entries(shards ?? {}).map(([shard, names]) => [shard, names.map(nodeOf)]);
        const names = knows ?? this.servers.map((server) => server.name);
        const fleet = shards
          ? { shards: Object.fromEntries(sharded) as object }
          : { nodes: names.map(nodeOf) };
        const all = { mode, owner: name, ...options, ...(mode !== "memory" && fleet) } as LockerOptions;
        return machine.createLocker(all, extras);
      },
      crash: () => {
        for (const adapter of adapters.values()) adapter.abandon();
        process.kill();
      },
      disconnect: (server) => adapters.get(server)?.break("requests"),
      deafen: (server) => adapters.get(server)?.break("notices"),
      redirect: (address, server) => {
        const adapter = adapters.get(address);
        adapter?.leadTo(this.server(server));
        adapter?.break("requests");
        adapter?.break("notices");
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
    if (!isDone)
      throw new Error(
        `the work was not done after ${this.clock.now()} ms of virtual time; raise limitMs, or check what it awaits`,
      );
    return work;
  }

  /** Lets `ms` of virtual time pass. */
  pass(ms: number): Promise<void> {
    return this.clock.advance(ms);
  }
}
