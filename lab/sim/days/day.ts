/** An ordinary day: lockers with default options, servers in three zones, and troubles that a plain Redlock gets through. */
import { CALM } from "../network.ts";
import { Prng } from "../prng.ts";
import { Recorder } from "../recorder.ts";
import type { SimServer } from "../server.ts";
import { type Client, type HostOptions, Simulation } from "../simulation.ts";
import { planOf } from "../swarm.ts";
import { DEPLOYMENTS } from "../topologies/topology-run.ts";

const LAYOUTS = ["single", "three", "five", "sentinel", "cluster"] as const;
const WORKS = ["rounds", "idle keys", "tryAcquire polls", "notify false polls", "Redlock polls"] as const;
type Trouble =
  | "all servers stall"
  | "servers stall independently"
  | "late packets"
  | "clients pause"
  | "one server refuses"
  | "one server hangs"
  /** Each call of a round comes from a process that has just started, as under cron. */
  | "new processes";

export interface Day {
  readonly seed: string;
  readonly layout: (typeof LAYOUTS)[number];
  readonly work: (typeof WORKS)[number];
  /** One way, between two zones. */
  readonly zonesMs: number;
  readonly troubles: readonly Trouble[];
  readonly durationMs: number;
}

/** Long enough to tell lost turns from chance: a poller with `notify: false` gets about one turn a second. */
const DURATIONS_MS: Readonly<Record<Day["work"], number>> = {
  rounds: 20_000,
  "idle keys": 12_000,
  "tryAcquire polls": 20_000,
  "notify false polls": 60_000,
  "Redlock polls": 20_000,
};

export function dayOf(seed: string): Day {
  const prng = new Prng(`day ${seed}`);
  const layout = prng.pick<Day["layout"]>([...LAYOUTS, "three", "three"]);
  const work = prng.chance(0.5) ? "rounds" : prng.pick(WORKS.slice(1));
  const oneOf = (chance: number, ...choices: Trouble[]) => (prng.chance(chance) ? [prng.pick(choices)] : []);
  // Beside a hung server, a plain Redlock keeps its half of a split vote for seconds, and no client of any library gets the key.
  const silent = work === "Redlock polls" ? "one server refuses" : "one server hangs";
  const troubles = [
    ...oneOf(0.4, "all servers stall", "servers stall independently"),
    ...oneOf(0.25, "late packets"),
    ...oneOf(0.25, "clients pause"),
    ...oneOf(layout === "single" ? 0 : 0.4, "one server refuses", silent),
    ...oneOf(work === "rounds" ? 0.25 : 0, "new processes"),
  ];
  const zonesMs = prng.pick(work.endsWith("polls") ? [1, 5, 10, 15, 15] : [0, 1, 1, 5, 15]);
  return { seed, layout, work, zonesMs, troubles, durationMs: DURATIONS_MS[work] };
}

const SERVERS = { single: 1, three: 3, five: 5, sentinel: 3, cluster: 6 } as const;
const ZONES = 3;
const STALL_MS_MAX = 2_000;
const LATE_MS_MAX = 1_000;
/** The default `cluster-node-timeout`, and half of Sentinel's default: no stall causes a failover. */
const DOWN_AFTER_MS = 15_000;

/** The servers and the network of a day. */
export class Site {
  readonly day: Day;
  readonly simulation: Simulation;
  readonly prng: Prng;
  readonly #options: HostOptions;
  /** With the Sentinels. */
  readonly #hosts: readonly SimServer[];
  readonly #primaries: readonly SimServer[];

  constructor(day: Day) {
    const { seed, layout } = day;
    const simulation = new Simulation({ seed, nodes: SERVERS[layout] });
    this.day = day;
    this.simulation = simulation;
    this.prng = simulation.prng.fork("work");
    this.#hosts = this.#primaries = simulation.servers;
    this.#options = { mode: layout === "single" ? "single" : "quorum" };
    const plan = layout === "sentinel" || layout === "cluster" ? planOf(seed, [layout]) : undefined;
    if (plan?.topology === undefined) return;
    const topology = { ...plan.topology, downAfterMs: DOWN_AFTER_MS };
    const run = { plan, simulation, recorder: new Recorder(simulation) };
    const deployment = new DEPLOYMENTS[topology.kind](topology, run, simulation.prng.fork("deployment"));
    deployment.begin();
    this.#hosts = deployment.hosts;
    this.#primaries = deployment.primaries;
    this.#options = { mode: plan.mode, knows: topology.options.knows };
  }

  has(trouble: Trouble): boolean {
    return this.day.troubles.includes(trouble);
  }

  /** Starts a process in the zone of the server with this index. */
  start(name: string, zone: number, options: HostOptions = {}): Pick<Client, "process" | "locker"> {
    const { network } = this.simulation;
    this.#hosts.forEach((host, index) => {
      const delayMs = index % ZONES === zone % ZONES ? 0 : this.day.zonesMs;
      network.path(name, host.name).delayMs = network.path(host.name, name).delayMs = delayMs;
    });
    const { process, createLocker } = this.simulation.startHost(name);
    return { process, locker: createLocker({ ...this.#options, ...options }) };
  }

  /** The servers that vote on a key. */
  serversOf(key: string): readonly SimServer[] {
    return this.#primaries.filter(({ cluster }) => cluster?.refusalOf(key) === undefined);
  }

  sleep(ms: number): Promise<void> {
    const { clock } = this.simulation;
    return new Promise((resolve) => clock.at(clock.now() + ms, resolve));
  }

  /** New servers would grant nothing for about 10 s, which is one of the README's limits. */
  async declareNew(): Promise<void> {
    const { locker } = this.start("operator", 0);
    await this.simulation.run(locker.init().then(() => locker.close()));
  }

  /** The troubles last until `until`, except that a server stays away. It is never the only primary of a key. */
  beginTroubles(until: number): void {
    const { clock, network, prng, servers } = this.simulation;
    // A storm delays by 0 to 1 s, so 1% of the messages are 0.2 to 1 s late.
    if (this.has("late packets")) network.weather = { ...CALM, stormChance: 0.0125, stormMs: LATE_MS_MAX };
    const isAway = this.has("one server refuses") || this.has("one server hangs");
    const away = isAway ? servers.at(-1) : undefined;
    clock.at(clock.now() + prng.fork("away").between(0, 2_000), () => {
      if (this.has("one server hangs")) return away?.pause();
      away?.resetConnections();
      away?.kill();
    });
    const present = this.#hosts.filter((host) => host !== away);
    if (this.has("all servers stall")) this.#planStalls([present], until);
    if (this.has("servers stall independently"))
      this.#planStalls(
        present.map((host) => [host]),
        until,
      );
  }

  /** The stalls of all groups fall into windows of 2 s, at least 1 s apart. Otherwise they could add up to an outage. */
  #planStalls(groups: readonly (readonly SimServer[])[], until: number): void {
    const { clock } = this.simulation;
    const prng = this.simulation.prng.fork("stalls");
    // A late packet prolongs the silence that a client sees, and a day has at most 2 s of it.
    const mostMs = STALL_MS_MAX - (this.has("late packets") ? LATE_MS_MAX : 0);
    const gapMs = () => prng.between(1_000, 2_000);
    for (let window = clock.now() + gapMs(); window < until; window += STALL_MS_MAX + gapMs())
      for (const group of prng.some(groups, groups.length === 1 ? 1 : 0.6)) {
        const ms = prng.pick([prng.between(100, 500), prng.between(500, mostMs), mostMs]);
        const from = window + prng.between(0, mostMs - ms);
        for (const host of group) {
          clock.at(from, () => host.pause());
          clock.at(from + ms, () => host.resume());
        }
      }
  }

  /** From now on, by holder: when the last server removed it from its plain key. */
  watchDeletions(): ReadonlyMap<string, number> {
    const { clock, servers } = this.simulation;
    const deletedAt = new Map<string, number>();
    for (const server of servers)
      server.watchers.push((words) => {
        const values = words.map((word) => server.get(word));
        return () => {
          for (const [index, value] of values.entries())
            if (value !== undefined && server.get(words[index] ?? "") !== value)
              deletedAt.set(value, clock.now());
        };
      });
    return deletedAt;
  }
}
