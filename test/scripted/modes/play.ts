/** Runs a script against real lockers on virtual time, in each mode. test/contract has what needs no clock. */
import type { Locker } from "../../../src/index.ts";
import { Recorder } from "../../../lab/sim/recorder.ts";
import { PORT } from "../../../lab/sim/replica-set.ts";
import { type HostOptions, Simulation } from "../../../lab/sim/simulation.ts";
import { planOf } from "../../../lab/sim/swarm.ts";
import { ClusterDeployment } from "../../../lab/sim/topologies/cluster.ts";
import { ONE_WAY_MS } from "../support/sim-world.ts";

export interface Mode {
  readonly name: string;
  readonly mode: NonNullable<HostOptions["mode"]>;
  readonly servers: number;
  /** How many of the servers are killed before the script starts. */
  readonly dead?: number;
}

export const MODES: readonly Mode[] = [
  { name: "memory", mode: "memory", servers: 0 },
  { name: "single", mode: "single", servers: 1 },
  { name: "quorum of 3", mode: "quorum", servers: 3 },
  { name: "cluster of 3 masters", mode: "cluster", servers: 6 },
];

/** For scripts whose result could depend on the number of votes. */
export const MODES_AND_SIZES: readonly Mode[] = [
  ...MODES,
  ...[1, 4, 5].map((servers): Mode => ({ name: `quorum of ${servers}`, mode: "quorum", servers })),
  { name: "quorum of 3, one of them dead", mode: "quorum", servers: 3, dead: 1 },
];

/** How many living servers decide about one key. */
export function votersOf({ mode, servers, dead = 0 }: Mode): number {
  return mode === "quorum" ? servers - dead : 1;
}

export const TTL_MS = 3_000;
/** Its hash tag is one of the few that the simulated cluster serves. */
export const KEY = "{red}";
/** More than a few round trips take, and less than any timer that could stand in for a notification (W4). */
export const AT_ONCE_MS = 10;
/** Ends a script that hangs while timers keep running. */
const LIMIT_MS = 600_000;

export interface Stage {
  /** A locker that is ready. Each is a process of its own, except in memory mode. */
  readonly client: (more?: HostOptions) => Promise<Locker>;
  readonly sleep: (ms: number) => Promise<void>;
  readonly now: () => number;
}

/** Time advances whenever the script waits. */
export async function play(
  { name, mode, servers, dead = 0 }: Mode,
  script: (stage: Stage) => Promise<void>,
): Promise<void> {
  const simulation = new Simulation({ seed: name, nodes: servers });
  simulation.network.weather = { delayMsMin: ONE_WAY_MS, delayMsMax: ONE_WAY_MS, stormChance: 0, stormMs: 0 };
  if (mode === "cluster") formCluster(simulation);
  const options = { mode, ttlMs: TTL_MS, ...(mode === "cluster" && { knows: [`n1:${PORT}`] }) };
  const first = simulation.startHost("operator");
  let processes = 0;
  const client: Stage["client"] = async (more) => {
    const host = mode === "memory" ? first : simulation.startHost(`process-${++processes}`);
    const locker = host.createLocker({ ...options, ...more });
    await locker.ready();
    return locker;
  };
  const operator = first.createLocker(options);
  await simulation.run(operator.init(), LIMIT_MS);
  await simulation.run(operator.close(), LIMIT_MS);
  for (const server of simulation.servers.slice(0, dead)) server.kill();
  const stage = { client, sleep: (ms: number) => first.process.sleep(ms), now: () => simulation.clock.now() };
  await simulation.run(script(stage), LIMIT_MS);
}

function formCluster(simulation: Simulation): void {
  const plan = planOf("modes", ["cluster"]);
  const run = { plan, simulation, recorder: new Recorder(simulation) };
  new ClusterDeployment(plan.topology!, run, simulation.prng).begin();
}
