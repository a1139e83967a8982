/** The faults of hardships: names that lead to another server, strangers, and faults of servers beside crashes and losses. */
import type { Timer } from "../../clock/clock.ts";
import { type ExtraFault, placesOf } from "./plan.ts";
import type { Prng } from "./prng.ts";
import { STRANGER } from "./recorder.ts";
import type { Target } from "./nemesis.ts";
import type { SimServer } from "./server.ts";
import type { Client, SimLockerOptions } from "./simulation.ts";

/** The parts of the nemesis that these faults need. */
export interface Accomplice {
  readonly target: Target;
  readonly prng: Prng;
  /** Runs after a random time, unless everything was healed before. */
  readonly later: (run: () => void) => void;
  readonly lostMemory: (server: SimServer) => void;
  readonly note: (fault: ExtraFault, target: string) => void;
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
    const { target, prng } = this.#by;
    const { servers } = target.simulation;
    const server = servers[prng.int(0, servers.length - 1)];
    if (server !== undefined) this.#harm(server, fault);
  }

  #harm(server: SimServer, fault: ExtraFault): void {
    switch (fault) {
      case "a stranger comes":
        return this.#stranger(this.#by.prng.pick(STRANGERS), server);
      case "flush all":
        return this.#flushAll();
      case "lose the replicas":
        return this.#loseReplicas(server);
      case "renew a replication id":
        this.#by.note(fault, server.name);
        return server.renewReplicationId();
      case "swap databases":
        return this.#swap(server);
      case "evict":
        this.#by.note(fault, server.name);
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
    const { clients, simulation, plan } = this.#by.target;
    for (const server of simulation.servers) server.replicas = plan.waitReplicas;
    const isAstray = plan.faults.has("lead to a twin") || plan.faults.has("lead elsewhere");
    if (!isAstray) return;
    for (const way of this.#ways) way.cancel();
    for (const { name } of simulation.servers) for (const client of clients()) client.redirect(name, name);
  }

  /** Starts a process with keys of its own and other options, which works like its kind and ends. */
  #stranger(kind: Kind, { name: server }: SimServer): void {
    const { simulation, plan } = this.#by.target;
    const name = `${STRANGER}-${kind}-${++this.#strangers}`;
    this.#by.note("a stranger comes", name);
    const options = { ttlMs: plan.ttlMs, clockWindowMs: plan.clockWindowMs, ...KINDS[kind] };
    const alone = options.mode === "single" ? { knows: [server], clockWindowMs: 0 } : placesOf(plan);
    void this.#visit(simulation.start(name, { ...options, ...alone }));
  }

  async #visit({ process, locker }: Client): Promise<void> {
    const { target, prng } = this.#by;
    await locker.inspect(target.plan.keys[0] ?? "");
    // The locker of a reader refuses this.
    await locker.acquire(`of ${process.name}`, { waitMs: 1_000 }).catch(() => undefined);
    await process.sleep(prng.between(0, 2 * target.plan.ttlMs));
    await locker.close();
  }

  #flushAll(): void {
    const { target, lostMemory, note } = this.#by;
    note("flush all", "all servers");
    for (const server of target.simulation.servers) {
      server.flush();
      lostMemory(server);
    }
    // With luck the stranger comes before any client has noticed.
    const [server] = target.simulation.servers;
    if (server !== undefined) this.#stranger("facade", server);
  }

  #loseReplicas(server: SimServer): void {
    this.#by.note("lose the replicas", server.name);
    server.replicas = 0;
    this.#by.later(() => (server.replicas = this.#by.target.plan.waitReplicas));
  }

  /** Once for each server: a second swap would lose fences and keep the marker (docs/algorithm.md). */
  #swap(server: SimServer): void {
    if (this.#swapped.has(server)) return;
    this.#swapped.add(server);
    this.#by.note("swap databases", server.name);
    server.swapDatabases();
    this.#by.lostMemory(server);
  }

  #twin(server: SimServer): void {
    const { target, prng, later, note } = this.#by;
    const others = target.simulation.servers.filter((each) => each !== server);
    const other = others[prng.int(0, others.length - 1)];
    const clients = target.clients();
    const client = clients[prng.int(0, clients.length - 1)];
    if (other === undefined || client === undefined) return;
    note("lead to a twin", `${server.name} is ${other.name} for ${client.process.name}`);
    client.redirect(server.name, other.name);
    later(() => client.redirect(server.name, server.name));
  }

  /** For all clients, the one name of single mode leads to another server, and back after that server has voted for a while. */
  #leadElsewhere(): void {
    const { target, note } = this.#by;
    const { simulation, plan } = target;
    const [server, other] = simulation.servers;
    if (server === undefined || other === undefined) return;
    const lead = (to: SimServer): void => {
      note("lead elsewhere", `${server.name} leads to ${to.name}`);
      for (const client of target.clients()) client.redirect(server.name, to.name);
    };
    lead(other);
    const { clock } = simulation;
    const back = clock.now() + 3 * Math.max(...plan.maxTtlMs) + 2_000;
    this.#ways.push(clock.at(back, () => lead(server)));
  }

  /** Clocks are ahead by less than the time for which fences are kept, so no step back is larger. */
  #stepAll(): void {
    const { target, prng, note } = this.#by;
    const aheadMs = prng.between(0, 0.9) * (target.plan.fenceTtlMs ?? 0);
    note("step all clocks", `${Math.round(aheadMs - this.#aheadMs)} ms`);
    for (const server of target.simulation.servers) server.stepClock(aheadMs - this.#aheadMs);
    this.#aheadMs = aheadMs;
  }
}
