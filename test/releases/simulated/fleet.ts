/** Clients of a release and of today's code on simulated servers, which run the Lua that each client sends. */
import type { HoldfastEvent, LockerOptions } from "../../../src/index.ts";
import { MemoryNode } from "../../../src/node/memory/memory-node.ts";
import { Locker } from "../../../src/locker/locker.ts";
import { SystemClock } from "../../../src/clock/system-clock.ts";
import { Servers } from "../../../src/redis/servers.ts";
import { SimAdapter } from "../../../src/lab/sim/adapter.ts";
import { entropyFrom, Prng } from "../../../src/lab/sim/prng.ts";
import { SimProcess } from "../../../src/lab/sim/process.ts";
import type { SimServer } from "../../../src/lab/sim/server.ts";
import { Simulation } from "../../../src/lab/sim/simulation.ts";
import { type Release, releasedModule } from "../released.ts";
import { ScriptServer, startRedis } from "./script-server.ts";

export interface Client {
  readonly name: string;
  readonly process: SimProcess;
  readonly locker: Locker;
  readonly events: readonly HoldfastEvent[];
}

const redis = startRedis();

export interface Fleet {
  readonly simulation: Simulation;
  readonly servers: readonly SimServer[];
  /** Starts a simulated process. A name that begins with `released` selects the released build. */
  readonly start: (name: string, options: Partial<LockerOptions>) => Client;
}

export async function fleetOf(release: Release, seed: string, nodes: number): Promise<Fleet> {
  const released = await releasedModule<{ Locker: typeof Locker }>(release, "locker/locker.js");
  const lua = await redis;
  const prng = new Prng(`clients of ${seed}`);
  const simulation = new Simulation({ seed, nodes });
  const servers = simulation.servers as SimServer[];
  servers.forEach(({ name }, index) => {
    servers[index] = new ScriptServer(lua, name, simulation.clock, `${release} ${seed}`);
  });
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
    const registry = new Servers(new SystemClock(process.clocks()), () => place.prng.next());
    const environment = {
      clocks: () => process.clocks(),
      entropy: entropyFrom(prng.fork(`chance of ${name}`)),
      memory: (fenceTtlMs: number) => new MemoryNode(() => process.micros(), fenceTtlMs),
      servers: () => registry,
      warn: () => {},
      // The name of `warn` in the releases.
      warnOfQuarantine: () => {},
    };
    const Build = name.startsWith("released") ? released.Locker : Locker;
    return { name, process, events, locker: new Build(options, environment) };
  };
  return { simulation, servers, start };
}
