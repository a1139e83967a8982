/** Simulated servers, and processes that compete for one key. Every message takes the same time, so a script alone decides the order. */
import { expect } from "vitest";

import type { AcquireOptions, Lease } from "../../../src/index.ts";
import { type Client, Simulation, type SimLockerOptions } from "../../../lab/sim/index.ts";
import type { SimServer } from "../../../lab/sim/server.ts";
import type { HostOptions } from "../../../lab/sim/simulation.ts";
import { ONE_WAY_MS } from "./sim-world.ts";

/** In a cluster, n1 serves it. */
export const KEY = "red";

type Options = HostOptions & Pick<SimLockerOptions, "clockRate">;
type Named = { readonly name: string };

export class Site {
  readonly simulation: Simulation;
  readonly leases: Lease[] = [];
  /** How long two leases were held at once. */
  overlapMs = 0;
  readonly #options: Options;

  constructor(nodes: number, options: Options) {
    this.simulation = new Simulation({ seed: 1, nodes });
    this.simulation.network.weather = {
      delayMsMin: ONE_WAY_MS,
      delayMsMax: ONE_WAY_MS,
      stormChance: 0,
      stormMs: 0,
    };
    this.#options = { restartGuard: "strict", ...options };
  }

  /** Only as many exist as the site has nodes. */
  get servers(): [SimServer, SimServer, SimServer, SimServer] {
    return this.simulation.servers as [SimServer, SimServer, SimServer, SimServer];
  }

  start(name: string, options?: Options): Client {
    const { clockRate, ...all } = { ...this.#options, ...options };
    const { createLocker, ...host } = this.simulation.startHost(name, clockRate);
    return { ...host, locker: createLocker(all) };
  }

  /** Starts a client, and declares the servers new. */
  async open(name: string, options?: Options): Promise<Client> {
    const client = this.start(name, options);
    await this.simulation.run(client.locker.init());
    return client;
  }

  /** Waits for the key while the script goes on. The script also decides when the lease is extended. */
  async ask({ locker }: Client, options?: AcquireOptions): Promise<Lease> {
    const lease = await locker.acquire(KEY, { waitMs: 200_000, autoExtend: false, ...options });
    this.leases.push(lease);
    return lease;
  }

  take(client: Client, options?: AcquireOptions): Promise<Lease> {
    return this.simulation.run(this.ask(client, options));
  }

  cut(name: string, ...hosts: readonly Named[]): void {
    for (const host of hosts) this.simulation.network.cut(name, host.name);
  }

  heal(name: string, ...hosts: readonly Named[]): void {
    for (const host of hosts) this.simulation.network.heal(name, host.name);
  }

  until(ms: number): Promise<void> {
    return this.simulation.pass(ms - this.simulation.clock.now());
  }

  /** Lets time pass, and tries to extend `lease` every 50 ms. */
  async watch(ms: number, lease?: Lease): Promise<void> {
    for (let at = 0; at < ms; at += 10) {
      if (at % 50 === 0) lease?.extend().catch(() => {});
      await this.simulation.pass(10);
      if (this.leases.filter((each) => each.isHeld()).length > 1) this.overlapMs += 10;
    }
  }

  expectOneHolderAtATime(): void {
    expect(this.overlapMs, "S1: two holders").toBe(0);
    expect(this.leases.length, "the rival must have had a lease too").toBe(2);
  }
}
