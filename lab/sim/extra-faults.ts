/** Faults that only variants inject: redirected addresses, unrelated programs, and rare server events. */
import type { FaultContext } from "./fault-context.ts";
import { type ExtraFault, longestQuarantineMs, placesOf, shortestQuarantineMs } from "./plan.ts";
import type { SimServer } from "./server.ts";
import type { Client, SimLockerOptions } from "./simulation.ts";
import type { Timer } from "./virtual-clock.ts";

const FOREIGN_KINDS = ["cron", "reader", "facade", "truster"] as const;

type Kind = (typeof FOREIGN_KINDS)[number];

/** Unrelated programs that use the same servers. */
const KINDS: Readonly<Record<Kind, SimLockerOptions>> = {
  cron: { mode: "single" },
  reader: { mode: "single", readOnly: true },
  facade: { clockWindowMs: 0, restartGuard: "strict" },
  truster: { restartGuard: "trust" },
};

export class ExtraFaults {
  readonly #context: FaultContext;
  readonly #swapped = new Set<SimServer>();
  readonly #redirectTimers: Timer[] = [];
  #foreignStarts = 0;
  /** The common offset of all node clocks. */
  #aheadMs = 0;

  constructor(context: FaultContext) {
    this.#context = context;
  }

  inject(fault: ExtraFault): void {
    const server = this.#context.prng.pick(this.#context.simulation.servers);
    switch (fault) {
      case "a stranger comes":
        return this.#startForeign(this.#context.prng.pick(FOREIGN_KINDS), server);
      case "flush all":
        return this.#flushAll();
      case "roll back":
        return this.#rollBack();
      case "lose the replicas":
        return this.#loseReplicas(server);
      case "renew a replication id":
        this.#context.recorder.fault(fault, server.name);
        return server.renewReplicationId();
      case "swap databases":
        return this.#swap(server);
      case "evict":
        this.#context.recorder.fault(fault, server.name);
        return server.evict();
      case "lead to a twin":
        return this.#aliasServer(server);
      case "lead elsewhere":
        return this.#leadElsewhere();
      case "step all clocks":
        return this.#stepAll();
    }
  }

  heal(): void {
    const { clients, simulation, plan } = this.#context;
    for (const server of simulation.servers) server.replicas = 1;
    const isRedirected = plan.faults.has("lead to a twin") || plan.faults.has("lead elsewhere");
    if (!isRedirected) return;
    for (const timer of this.#redirectTimers) timer.cancel();
    for (const { name } of simulation.servers) for (const client of clients) client.redirect(name, name);
  }

  /** Starts a short-lived process that has its own keys and options. */
  #startForeign(kind: Kind, { name: server }: SimServer): void {
    const { simulation, plan } = this.#context;
    const name = `stranger-${kind}-${++this.#foreignStarts}`;
    this.#context.recorder.fault("a stranger comes", name);
    const options = { ttlMs: plan.ttlMs, clockWindowMs: plan.clockWindowMs, ...KINDS[kind] };
    const alone = options.mode === "single" ? { knows: [server], clockWindowMs: 0 } : placesOf(plan);
    void this.#runForeign(simulation.start(name, { ...options, ...alone }));
  }

  async #runForeign({ process, locker }: Client): Promise<void> {
    const { plan, prng } = this.#context;
    await locker.inspect(plan.keys[0] ?? "");
    // A read-only locker rejects this.
    await locker.acquire(`of ${process.name}`, { waitMs: 1_000 }).catch(() => undefined);
    await process.sleep(prng.between(0, 2 * plan.ttlMs));
    await locker.close();
  }

  #flushAll(): void {
    const { simulation, lostData, recorder } = this.#context;
    recorder.fault("flush all", "all servers");
    for (const server of simulation.servers) {
      server.flush();
      lostData(server);
    }
    // Races the clients to be the first to see the empty servers.
    this.#startForeign("facade", simulation.server("n1"));
  }

  /** C5: while one process stands still, all servers lose their data, serve the others, and come back from a disk that has its locks. */
  #rollBack(): void {
    const { simulation, plan, clients, prng, later, lostData, recorder } = this.#context;
    const { process } = prng.pick(clients);
    const quarantineMs = shortestQuarantineMs(plan);
    const emptyMs = prng.between(0.5, 3) * quarantineMs;
    recorder.fault("roll back", process.name);
    process.stop(emptyMs + prng.between(0, 2.5) * quarantineMs);
    for (const server of simulation.servers) {
      server.takeSnapshot();
      server.flush();
      lostData(server);
      later(() => {
        if (server.state === "dead") return;
        server.resetConnections();
        server.kill();
        server.start("old-snapshot");
        lostData(server);
      }, emptyMs);
    }
  }

  #loseReplicas(server: SimServer): void {
    this.#context.recorder.fault("lose the replicas", server.name);
    server.replicas = 0;
    this.#context.later(() => (server.replicas = 1));
  }

  /** Once for each server: a second swap would bring back a table that was replaced, which spec/algorithm.md rules out. */
  #swap(server: SimServer): void {
    if (this.#swapped.has(server)) return;
    this.#swapped.add(server);
    this.#context.recorder.fault("swap databases", server.name);
    server.swapDatabases();
    this.#context.lostData(server);
  }

  #aliasServer(server: SimServer): void {
    const { simulation, clients, prng, later, recorder } = this.#context;
    const others = simulation.servers.filter((each) => each !== server);
    if (others.length === 0) return;
    const other = prng.pick(others);
    const client = prng.pick(clients);
    recorder.fault("lead to a twin", `${server.name} is ${other.name} for ${client.process.name}`);
    client.redirect(server.name, other.name);
    later(() => client.redirect(server.name, server.name));
  }

  /** Points the address at another server for all clients, and back once that server has been voting. */
  #leadElsewhere(): void {
    const { simulation, plan, clients, recorder } = this.#context;
    const [server, other] = simulation.servers;
    if (server === undefined || other === undefined) return;
    const lead = (to: SimServer): void => {
      recorder.fault("lead elsewhere", `${server.name} leads to ${to.name}`);
      for (const client of clients) client.redirect(server.name, to.name);
    };
    lead(other);
    const { clock } = simulation;
    const back = clock.now() + 3 * longestQuarantineMs(plan) + 2_000;
    this.#redirectTimers.push(clock.at(back, () => lead(server)));
  }

  #stepAll(): void {
    const { simulation, plan, prng, recorder } = this.#context;
    const aheadMs = prng.between(0, 1.8) * plan.maxTtlMs;
    recorder.fault("step all clocks", `${Math.round(aheadMs - this.#aheadMs)} ms`);
    for (const server of simulation.servers) server.stepClock(aheadMs - this.#aheadMs);
    this.#aheadMs = aheadMs;
  }
}
