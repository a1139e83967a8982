/** Clients of the last release and of today's code on simulated servers, which run the Lua that each client sends. */
import type { HoldfastEvent, LockerOptions } from "../../../src/index.ts";
import { MemoryNode } from "../../../src/node/memory/memory-node.ts";
import { Locker } from "../../../src/locker/locker.ts";
import { SystemClock } from "../../../src/clock/system-clock.ts";
import { Servers } from "../../../src/redis/servers.ts";
import { SimAdapter } from "../../../lab/sim/adapter.ts";
import { entropyFrom, Prng } from "../../../lab/sim/prng.ts";
import { SimProcess } from "../../../lab/sim/process.ts";
import type { SimServer } from "../../../lab/sim/server.ts";
import { Simulation } from "../../../lab/sim/simulation.ts";
import { releasedModule } from "../release.ts";

export interface Client {
  readonly name: string;
  readonly process: SimProcess;
  readonly locker: Locker;
  readonly events: readonly HoldfastEvent[];
}

export interface Fleet {
  readonly simulation: Simulation;
  readonly servers: readonly SimServer[];
  /** Starts a simulated process. A name that begins with `released` selects the released build. */
  readonly start: (name: string, options: Partial<LockerOptions>) => Client;
}

const TODAY = { Locker, Servers, SystemClock };
/** A locker only works with the connections of its own version. */
const RELEASED = Object.assign(
  {},
  ...(await Promise.all(
    ["locker/locker", "redis/servers", "clock/system-clock"].map((file) =>
      releasedModule(`build/tested/src/${file}.js`),
    ),
  )),
) as typeof TODAY;

export function fleetOf(seed: string, nodes: number): Fleet {
  const prng = new Prng(`clients of ${seed}`);
  const simulation = new Simulation({ seed, nodes });
  const { servers } = simulation;
  const start = (name: string, more: Partial<LockerOptions>): Client => {
    const process = new SimProcess(name, simulation.clock, 1 + prng.between(-0.003, 0.003));
    const place = { process, network: simulation.network, prng: prng.fork(`network of ${name}`) };
    const events: HoldfastEvent[] = [];
    const options = {
      mode: nodes === 1 ? "single" : "quorum",
      nodes: servers.map((server) => new SimAdapter({ ...place, server })),
      owner: name,
      observer: (event: HoldfastEvent) => void events.push(event),
      ...more,
    } as LockerOptions;
    const build = name.startsWith("released") ? RELEASED : TODAY;
    let registry: Servers | undefined;
    const environment = {
      clocks: () => process.clocks(),
      entropy: entropyFrom(prng.fork(`chance of ${name}`)),
      memory: () => new MemoryNode(() => process.micros()),
      servers: () =>
        (registry ??= new build.Servers(new build.SystemClock(process.clocks()), () => place.prng.next())),
      warn: () => {},
    };
    return { name, process, events, locker: new build.Locker(options, environment) };
  };
  return { simulation, servers, start };
}
