/** A seeded run without faults, in which clients at uneven distances compete for one lock or semaphore (L8). */
import type { Lease } from "../../src/index.ts";
import type { TimedCall } from "../history/overtaking.ts";
import { Prng } from "./prng.ts";
import { semaphoreOf } from "./semaphores.ts";
import { type Client, Simulation } from "./simulation.ts";

export const CONTESTS = ["exclusive", "shared", "semaphore", "several keys"] as const;

export interface Rival {
  /** To each server. */
  readonly roundTripsMs: readonly number[];
  readonly holdMs: number;
  readonly pauseMs: number;
  /** Its concurrent loops, which hand the lock over (W3). */
  readonly loops: number;
  readonly keys: readonly string[];
  readonly isReader: boolean;
  /** It uses `tryAcquire`, and so never queues. */
  readonly polls: boolean;
}

export interface TurnsPlan {
  readonly seed: string;
  readonly servers: number;
  /** 0 for a lock. */
  readonly permits: number;
  readonly rivals: readonly Rival[];
  readonly durationMs: number;
}

/** They allow round trips of 200 ms. */
const OPTIONS = { restartGuard: "trust", nodeTimeoutMs: 500, waitMs: 60_000 } as const;
const CLOCK_WINDOW_MS = 150;
export const HOLD_MS_MAX = 60;
const ROUND_TRIPS_MS = [0, 0, 1, 3, 10, 30, 80, 200];

export function turnsPlanOf(seed: string, contest: (typeof CONTESTS)[number]): TurnsPlan {
  const prng = new Prng(seed);
  const servers = prng.pick([1, 3, 5]);
  const rivals = Array.from({ length: prng.pick([2, 3, 4, 6, 9]) }, (_, index): Rival => {
    // The first is near most servers, and the second far from most.
    const usualMs = index === 0 ? 0 : prng.pick(ROUND_TRIPS_MS.slice(index === 1 ? 4 : 0));
    const roundTripsMs = Array.from({ length: servers }, () =>
      prng.chance(0.7) ? usualMs : prng.pick(ROUND_TRIPS_MS),
    );
    const someKeys = index === 1 ? ["a", "b"] : prng.pick([["a"], ["b"], ["a"], ["b"], ["a", "b"]]);
    return {
      roundTripsMs,
      holdMs: prng.pick([1, 5, 20, HOLD_MS_MAX]),
      pauseMs: prng.pick([0, 0, 5, 30]),
      loops: index !== 1 && prng.chance(0.2) ? 3 : 1,
      keys: contest === "several keys" ? someKeys : ["a"],
      isReader: contest === "shared" && prng.chance(0.5),
      polls: index > 1 && prng.chance(0.15),
    };
  });
  return {
    seed,
    servers,
    permits: contest === "semaphore" ? prng.pick([1, 2, 3]) : 0,
    rivals,
    durationMs: 6_000,
  };
}

export interface Turn extends TimedCall {
  readonly holder: string | undefined;
}

/** `prepare` may observe the servers. */
export async function runTurns(plan: TurnsPlan, prepare?: (simulation: Simulation) => void): Promise<Turn[]> {
  const simulation = new Simulation({ seed: plan.seed, nodes: plan.servers });
  prepare?.(simulation);
  const contestants = plan.rivals.map(
    (rival, index) => new Contestant(simulation, plan, rival, `p${index + 1}`),
  );
  for (const { client } of contestants) await simulation.run(client.locker.ready());
  // The mark of a new incarnation is ahead of its clock (T2).
  await simulation.pass(1_000);
  const until = simulation.clock.now() + plan.durationMs;
  await simulation.run(Promise.all(contestants.map((each) => each.compete(until))));
  await simulation.run(Promise.all(contestants.map(({ client }) => client.locker.close())));
  return contestants.flatMap((contestant) => contestant.calls);
}

class Contestant {
  readonly name: string;
  readonly client: Client;
  readonly calls: Turn[] = [];
  readonly #simulation: Simulation;
  readonly #permits: number;
  readonly #rival: Rival;
  /** Its readers, and its releases in flight, which may hand a lock over. */
  #inTurn = 0;

  constructor(simulation: Simulation, { permits, servers }: TurnsPlan, rival: Rival, name: string) {
    this.name = name;
    this.#simulation = simulation;
    this.#permits = permits;
    this.#rival = rival;
    simulation.servers.forEach((server, index) => {
      const oneWayMs = (rival.roundTripsMs[index] ?? 0) / 2;
      simulation.network.path(name, server.name).delayMs = oneWayMs;
      simulation.network.path(server.name, name).delayMs = oneWayMs;
    });
    const mode = servers === 1 ? ({ mode: "single" } as const) : { clockWindowMs: CLOCK_WINDOW_MS };
    this.client = simulation.start(name, { ...OPTIONS, ...mode });
  }

  compete(until: number): Promise<unknown> {
    return Promise.all(Array.from({ length: this.#rival.loops }, () => this.#loop(until)));
  }

  async #loop(until: number): Promise<void> {
    const { clock, network } = this.#simulation;
    const { isReader, keys, loops, pauseMs, polls, roundTripsMs } = this.#rival;
    const { process } = this.client;
    const isCovered = loops === 1 && keys.length === 1 && !polls;
    const roundTripMs = Math.max(...roundTripsMs) + 2 * network.weather.delayMsMax;
    const terms = { client: this.name, keys, isReader, roundTripMs, isCovered, permits: this.#permits };
    while (clock.now() < until) {
      const began = clock.now();
      const lease = await this.#acquire().catch(() => undefined);
      const outcome = { isGranted: lease !== undefined, continuesTurn: this.#inTurn > 0 };
      this.calls.push({ ...terms, began, ended: clock.now(), holder: lease?.holder, ...outcome });
      if (lease !== undefined) await this.#hold(lease);
      if (pauseMs > 0 || polls) await process.sleep(Math.max(pauseMs, 5));
    }
  }

  async #hold(lease: Lease): Promise<void> {
    const { holdMs, isReader } = this.#rival;
    const { process } = this.client;
    if (!isReader) await process.sleep(holdMs);
    this.#inTurn++;
    if (isReader) await process.sleep(holdMs);
    await lease.release();
    await process.sleep(0);
    this.#inTurn--;
  }

  #acquire(): Promise<Lease | undefined> {
    const { locker } = this.client;
    const { isReader: shared, keys, polls } = this.#rival;
    if (this.#permits === 0)
      return polls ? locker.tryAcquire(keys, { shared }) : locker.acquire(keys, { shared });
    const semaphore = semaphoreOf(locker, "a", this.#permits);
    return polls ? semaphore.tryAcquire() : semaphore.acquire();
  }
}
