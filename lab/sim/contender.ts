/** One locker of a swarm run, and the traits that set it apart from the other lockers of its process. */
import type { HoldfastEvent, Locker } from "../../src/index.ts";
import { endOfFaults, type Trait } from "./plan.ts";
import type { Prng } from "./prng.ts";
import type { SimProcess } from "./process.ts";
import { LockerRecorder, type RunContext } from "./recorder.ts";
import type { Host, HostOptions } from "./simulation.ts";

export interface Role {
  readonly name: string;
  /** The index of its process in the plan. */
  readonly index: number;
  readonly options: HostOptions;
  readonly traits: readonly Trait[];
  readonly prng: Prng;
}

export class Contender {
  readonly role: Role;
  readonly process: SimProcess;
  readonly locker: Locker;
  readonly keyPrefix: string;
  readonly log: LockerRecorder;
  isClosed = false;
  readonly #run: RunContext;

  constructor(host: Host, role: Role, run: RunContext) {
    const { name, options, traits } = role;
    this.#run = run;
    this.role = role;
    this.process = host.process;
    this.keyPrefix = traits.includes("other keyPrefix") ? "app:" : "";
    this.locker = host.createLocker({
      ...options,
      ...(traits.includes("other ttl") && { ttlMs: options.maxTtlMs }),
      ...(traits.includes("other notify") && { notify: options.notify !== true }),
      ...(traits.includes("waits for replicas") && { waitReplicas: 1 }),
      keyPrefix: this.keyPrefix,
      observer: (event) => this.#observe(event),
    });
    const { process, locker, keyPrefix } = this;
    this.log = new LockerRecorder({ name, process, locker, keyPrefix }, run);
  }

  close(): Promise<void> {
    this.isClosed = true;
    return this.locker.close();
  }

  /** A listener that blocks pauses its whole process, in the middle of the library's turn. At most once per turn. */
  mayBlock(trait: Trait, chance: number): void {
    const { plan, simulation } = this.#run;
    if (this.process.localNow <= simulation.clock.now() && this.#injects(trait, chance))
      this.process.stop(this.role.prng.pick([0.02, 0.3, 1.2]) * plan.ttlMs);
  }

  #observe(event: HoldfastEvent): unknown {
    // Undefined while the locker is being built.
    this.log?.observe(event);
    this.mayBlock("observer blocks", 0.03);
    if (this.#injects("observer throws", 0.3)) throw new Error("a fault injected by the simulation");
    return this.#injects("observer hangs", 0.3) ? new Promise(() => {}) : undefined;
  }

  #injects(trait: Trait, chance: number): boolean {
    const { plan, simulation, recorder } = this.#run;
    const { name, traits, prng } = this.role;
    const isDue = traits.includes(trait) && simulation.clock.now() < endOfFaults(plan) && prng.chance(chance);
    if (isDue) recorder.fault(trait, name);
    return isDue;
  }
}
