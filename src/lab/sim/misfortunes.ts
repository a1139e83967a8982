/** The faults of hardships: names that lead to another server, strangers, and faults of servers beside crashes and losses. */
import type { Timer } from "../../clock/clock.ts";
import { type ExtraFault, placesOf } from "./plan.ts";
import type { Prng } from "./prng.ts";
import { STRANGER } from "./recorder.ts";
import type { Target } from "./nemesis.ts";
import type { SimServer } from "./server.ts";
import type { Client, SimLockerOptions } from "./simulation.ts";

/** The parts of the nemesis that these faults need. */
export interface Accomplice extends Target {
  readonly prng: Prng;
  /** Runs after a random time, unless everything was healed before. */
  readonly later: (run: () => void) => void;
  readonly lostMemory: (server: SimServer) => void;
}

const STRANGERS = ["cron", "reader", "facade", "truster"] as const;

type Kind = (typeof STRANGERS)[number];

/** The options of processes of other kinds on the same servers. */
const KINDS: Readonly<Record<Kind, SimLockerOptions>> = {
  cron: { mode: "single" },
  reader: { mode: "single", readOnly: true },
  facade: { clockWindowMs: 0, restartGuard: "first-use", maxTtlMs: 10_000 },
  truster: { restartGuard: "trust" },
};

export class Misfortunes {
  readonly #by: Accomplice;
  readonly #swapped = new Set<SimServer>();
  /** Of names that lead elsewhere: their ways back. */
  readonly #ways: Timer[] = [];
  #strangers = 0;
  /** How far the clocks of all nodes are ahead, in ms. */
  #aheadMs = 0;

  constructor(by: Accomplice) {
    this.#by = by;
  }

  inject(fault: ExtraFault): void {
    const server = this.#by.prng.pick(this.#by.simulation.servers);
    switch (fault) {
      case "a stranger comes":
        return this.#stranger(this.#by.prng.pick(STRANGERS), server);
      case "flush all":
        return this.#flushAll();
      case "lose the replicas":
        return this.#loseReplicas(server);
      case "renew a replication id":
        this.#by.recorder.fault(fault, server.name);
        return server.renewReplicationId();
      case "swap databases":
        return this.#swap(server);
      case "evict":
        this.#by.recorder.fault(fault, server.name);
        return server.evict();
      case "lead to a twin":
        return this.#twin(server);
      case "lead elsewhere":
        return this.#leadElsewhere();
      case "step all clocks":
        return this.#stepAll();
    }
  }

  /** All names lead to their own servers again, and all replicas are back. */
  heal(): void {
    const { clients, simulation, plan } = this.#by;
    for (const server of simulation.servers) server.replicas = 1;
    const isAstray = plan.faults.has("lead to a twin") || plan.faults.has("lead elsewhere");
    if (!isAstray) return;
    for (const way of this.#ways) way.cancel();
    for (const { name } of simulation.servers) for (const client of clients) client.redirect(name, name);
  }

  /** Starts a process with keys of its own and other options, which works like its kind and ends. */
  #stranger(kind: Kind, { name: server }: SimServer): void {
    const { simulation, plan } = this.#by;
    const name = `${STRANGER}-${kind}-${++this.#strangers}`;
    this.#by.recorder.fault("a stranger comes", name);
    const options = { ttlMs: plan.ttlMs, clockWindowMs: plan.clockWindowMs, ...KINDS[kind] };
    const alone = options.mode === "single" ? { knows: [server], clockWindowMs: 0 } : placesOf(plan);
    void this.#visit(simulation.start(name, { ...options, ...alone }));
  }

  async #visit({ process, locker }: Client): Promise<void> {
    const { plan, prng } = this.#by;
    await locker.inspect(plan.keys[0] ?? "");
    // The locker of a reader refuses this.
    await locker.acquire(`of ${process.name}`, { waitMs: 1_000 }).catch(() => undefined);
    await process.sleep(prng.between(0, 2 * plan.ttlMs));
    await locker.close();
  }

  #flushAll(): void {
    const { simulation, lostMemory, recorder } = this.#by;
    recorder.fault("flush all", "all servers");
    for (const server of simulation.servers) {
      server.flush();
      lostMemory(server);
    }
    // With luck the stranger comes before any client has noticed.
    this.#stranger("facade", simulation.server("n1"));
  }

  #loseReplicas(server: SimServer): void {
    this.#by.recorder.fault("lose the replicas", server.name);
    server.replicas = 0;
    this.#by.later(() => (server.replicas = 1));
  }

  /** Once for each server: a second swap would lose fences and keep the marker (docs/algorithm.md). */
  #swap(server: SimServer): void {
    if (this.#swapped.has(server)) return;
    this.#swapped.add(server);
    this.#by.recorder.fault("swap databases", server.name);
    server.swapDatabases();
    this.#by.lostMemory(server);
  }

  #twin(server: SimServer): void {
    const { simulation, clients, prng, later, recorder } = this.#by;
    const others = simulation.servers.filter((each) => each !== server);
    if (others.length === 0) return;
    const other = prng.pick(others);
    const client = prng.pick(clients);
    recorder.fault("lead to a twin", `${server.name} is ${other.name} for ${client.process.name}`);
    client.redirect(server.name, other.name);
    later(() => client.redirect(server.name, server.name));
  }

  /** For all clients, the one name of single mode leads to another server, and back after that server has voted for a while. */
  #leadElsewhere(): void {
    const { simulation, plan, clients, recorder } = this.#by;
    const [server, other] = simulation.servers;
    if (server === undefined || other === undefined) return;
    const lead = (to: SimServer): void => {
      recorder.fault("lead elsewhere", `${server.name} leads to ${to.name}`);
      for (const client of clients) client.redirect(server.name, to.name);
    };
    lead(other);
    const { clock } = simulation;
    const back = clock.now() + 3 * Math.max(...plan.maxTtlMs) + 2_000;
    this.#ways.push(clock.at(back, () => lead(server)));
  }

  /** Clocks are ahead by less than the time for which fences are kept, so no step back is larger. */
  #stepAll(): void {
    const { simulation, plan, prng, recorder } = this.#by;
    const aheadMs = prng.between(0, 0.9) * (plan.fenceTtlMs ?? 0);
    recorder.fault("step all clocks", `${Math.round(aheadMs - this.#aheadMs)} ms`);
    for (const server of simulation.servers) server.stepClock(aheadMs - this.#aheadMs);
    this.#aheadMs = aheadMs;
  }
}
