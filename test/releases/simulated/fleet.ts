/** Clients of the last release and of today's code on simulated servers, which run the Lua that each client sends. */
import { SimAdapter } from "../../../lab/sim/adapter.ts";
import { entropyFrom, Prng } from "../../../lab/sim/prng.ts";
import { SimProcess } from "../../../lab/sim/process.ts";
import type { SimServer } from "../../../lab/sim/server.ts";
import { type SimLockerOptions, Simulation } from "../../../lab/sim/simulation.ts";
import type { Locker } from "../../../src/index.ts";
import { releasedModule } from "../release.ts";

export interface Client {
  readonly name: string;
  readonly process: SimProcess;
  readonly locker: Locker;
}

export interface Fleet {
  readonly simulation: Simulation;
  readonly servers: readonly SimServer[];
  /** Starts a simulated process. A name that begins with `released` selects the released build. */
  readonly start: (name: string, options: SimLockerOptions) => Client;
}

/** The release has no entry that takes simulated clocks and connections, so its own classes are put together here. */
const RELEASED = Object.assign(
  {},
  ...(await Promise.all(
    ["locker/locker", "redis/servers", "clock/system-clock"].map((file) =>
      releasedModule(`build/tested/src/${file}.js`),
    ),
  )),
) as {
  Locker: new (options: object, environment: object) => Locker;
  Servers: new (clock: object, random: () => number) => object;
  SystemClock: new (clocks: object) => object;
};

export function fleetOf(seed: string, nodes: number): Fleet {
  const prng = new Prng(`clients of ${seed}`);
  const simulation = new Simulation({ seed, nodes });
  const start = (name: string, more: SimLockerOptions): Client => {
    const options: SimLockerOptions = { mode: nodes === 1 ? "single" : "quorum", owner: name, ...more };
    const clockRate = 1 + prng.between(-0.003, 0.003);
    if (!name.startsWith("released")) return { name, ...simulation.start(name, { ...options, clockRate }) };
    const process = new SimProcess(name, simulation.clock, clockRate);
    return { name, process, locker: releasedLocker(simulation, process, prng.fork(name), options) };
  };
  return { simulation, servers: simulation.servers, start };
}

function releasedLocker(
  { servers, network }: Simulation,
  process: SimProcess,
  prng: Prng,
  options: object,
): Locker {
  const nodes = servers.map((server) => new SimAdapter({ process, network, prng, server }));
  const registry = new RELEASED.Servers(new RELEASED.SystemClock(process.clocks()), () => prng.next());
  return new RELEASED.Locker(
    { ...options, nodes },
    { clocks: () => process.clocks(), entropy: entropyFrom(prng), servers: () => registry, warn: () => {} },
  );
}
