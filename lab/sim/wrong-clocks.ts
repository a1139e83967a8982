/** The faults of the servers' clocks. At most f are wrong at once, as S1 allows. */
import type { FaultContext } from "./fault-context.ts";
import type { ClockFault } from "./plan.ts";
import { datingMs, UNSLEWED } from "./promised.ts";
import type { SimServer } from "./server.ts";

/** The largest errors of a correct clock: its offset as a fraction of the window, and its rate. */
const RIGHT_CLOCK = 0.25;
const RIGHT_RATE = 0.0003;
/** Errors of a clock, in the plan's `unitMs`. The largest exceeds the ttl. */
const ERRORS = [-8, -8, -2, -1, -1, -1, 1, 2, 8];

type Context = Omit<FaultContext, "lostData">;

export class WrongClocks {
  readonly #context: Context;
  /** By server: until when its fault counts; Infinity while its clock is wrong. */
  readonly #countsUntil = new Map<SimServer, number>();
  /** The errors of the clocks that were repaired, and until when a client may count a reading of them in an admission (C7). */
  readonly #repaired: { readonly server: SimServer; readonly errors: number[]; readonly until: number }[] =
    [];

  constructor(context: Context) {
    this.#context = context;
  }

  isWrong(server: SimServer): boolean {
    return this.#countsUntil.get(server) === Infinity;
  }

  /** Makes the clock wrong for a random time. False if too many are wrong already: it then only moves within the window. */
  disrupt(fault: ClockFault, server: SimServer): boolean {
    if (!this.#mayGoWrong(server)) {
      if (!this.isWrong(server)) this.setNearlyRight(server);
      return false;
    }
    const { plan, simulation, later } = this.#context;
    this.#countsUntil.set(server, Infinity);
    const errors = this.#setWrong(fault, server);
    later(() => {
      this.setNearlyRight(server);
      // A repaired clock counts for one more attempt, or that attempt could see more than f.
      const attemptMs = plan.nodeTimeoutMs ?? plan.ttlMs / 10;
      const now = simulation.clock.now();
      this.#countsUntil.set(server, now + attemptMs + 3 * plan.clockWindowMs);
      // The oldest reading that can confirm τ. A client measures that by its own clock, which may be slow.
      const spanMs = datingMs(plan.clockWindowMs);
      this.#repaired.push({
        server,
        errors,
        until: now + spanMs / (1 - UNSLEWED),
      });
    });
    return true;
  }

  setNearlyRight(server: SimServer): void {
    const { plan, prng } = this.#context;
    setRight(server);
    server.stepClock(prng.between(-RIGHT_CLOCK, RIGHT_CLOCK) * plan.clockWindowMs);
    const drift = prng.between(-RIGHT_RATE, RIGHT_RATE);
    // A run on a topology lasts minutes, in which the clock would drift out of the window.
    if (plan.topology === undefined) server.setClockRate(1 + drift);
  }

  /** Stepping a correct clock would be one fault too many for a client that is slewed to the limit, so only its rate is corrected. */
  repair(server: SimServer): void {
    if (this.isWrong(server)) setRight(server);
    else server.setClockRate(1);
  }

  #mayGoWrong(server: SimServer): boolean {
    const { plan, simulation } = this.#context;
    for (const [each, until] of this.#countsUntil)
      if (until <= simulation.clock.now()) this.#countsUntil.delete(each);
    // Only the first shard gets wrong clocks.
    if (this.isWrong(server) || (plan.shards > 1 && simulation.servers.indexOf(server) >= plan.nodes))
      return false;
    // A primary and its replicas are one node. They are the first servers of a topology.
    const replicas = plan.topology === undefined ? 0 : plan.spares;
    const nodeOf = (each: SimServer) => Math.max(0, simulation.servers.indexOf(each) - replicas);
    return new Set([...this.#countsUntil.keys(), server].map(nodeOf)).size <= plan.wrongClocksAtOnce;
  }

  /** Returns the errors that it has drawn. */
  #setWrong(fault: ClockFault, server: SimServer): number[] {
    const { plan, prng } = this.#context;
    if (fault === "step a clock between commands") return this.#stepBetweenCommands(server);
    if (fault === "restart with a wrong clock") {
      const error = this.#drawError(server);
      server.stepClock(error * plan.unitMs);
      return [error];
    }
    if (fault === "clock rate") server.setClockRate(prng.between(0.5, 2));
    else server.stepClock(prng.pick([20, 200, 2_000, 20_000, 3_600_000]) * prng.between(-1, 1));
    if (fault === "clock there and back" && prng.chance(0.5)) server.expire();
    return [];
  }

  /** Not the error of a repaired clock that could still confirm it: the admission would see more than f wrong clocks agree. */
  #drawError(server: SimServer): number {
    const { prng, simulation } = this.#context;
    const taken = this.#repaired
      .filter((each) => each.server !== server && each.until > simulation.clock.now())
      .flatMap(({ errors }) => errors);
    let error = prng.pick(ERRORS);
    while (taken.includes(error)) error *= 3;
    return error;
  }

  /** The clock changes between the right time and two wrong ones, so a script may see another time than the reading before it. */
  #stepBetweenCommands(server: SimServer): number[] {
    const { plan, prng } = this.#context;
    const errors = [0, 0, this.#drawError(server), this.#drawError(server)];
    const chance = prng.pick([0.1, 0.5, 1]);
    let error = 0;
    server.beforeCommand = () => {
      if (!prng.chance(chance)) return;
      const next = prng.pick(errors);
      server.stepClock((next - error) * plan.unitMs);
      error = next;
    };
    return errors;
  }
}

function setRight(server: SimServer): void {
  server.beforeCommand = undefined;
  server.setClockRight();
}
