/** Stands in for the server of a slot that has none, so that its calls wait and fail like any others. */
import { type Clock, nextMicrotask } from "../clock/clock.ts";
import { ServerClock } from "../clock/server-clock.ts";
import { excluded, recovering, refusing, type Standing, unconnected } from "../single/standing.ts";
import type { Batch, Fault, Releaser, Voter } from "../single/voter.ts";
import type { Member, Topology } from "./topology.ts";

const UNSERVED: Fault = { reason: "unreachable", detail: "no server of the cluster serves the key's slot" };

export function standingOfSeed(seed: Member): Standing {
  const trouble = seed.refusal ?? seed.mapFault;
  if (!seed.isReady) return unconnected(seed, seed.session > 0, false);
  if (trouble !== undefined) return refusing(trouble, "has not named the cluster's slots", false, "none");
  return seed.polledAt === -Infinity
    ? recovering("not examined yet", "connecting")
    : excluded(UNSERVED.detail);
}

export class Vacancy implements Voter {
  readonly clock: ServerClock = new ServerClock();
  readonly isSilent = false;
  readonly backlog = undefined;
  readonly quietForMs: number = Infinity;
  readonly roundTripMs = 0;
  readonly isListening = false;
  readonly isIdle = true;
  readonly #topology: Topology;
  readonly #clock: Clock;

  constructor(topology: Topology, clock: Clock) {
    this.#topology = topology;
    this.#clock = clock;
  }

  get name(): string {
    return this.#seed?.name ?? "";
  }

  get standing(): Standing {
    const seed = this.#seed;
    return seed === undefined ? excluded(UNSERVED.detail) : standingOfSeed(seed);
  }

  /** The one that gives the most hope. */
  get #seed(): Member | undefined {
    const { servers } = this.#topology;
    const hopeful = servers.filter((seed) => standingOfSeed(seed).needsOperator !== true);
    return hopeful.find((seed) => standingOfSeed(seed).kind === "recovering") ?? hopeful[0] ?? servers[0];
  }

  /** Its standing takes no request. */
  take(): void {}

  give({ requests }: Batch<Releaser>): void {
    nextMicrotask(() => requests.forEach((each) => each.hear(0, UNSERVED)));
  }

  order(): Promise<Fault> {
    return new Promise((resolve) => this.#clock.whenRead(() => resolve(UNSERVED)));
  }

  read(): Promise<Fault> {
    return this.order();
  }

  scan(): Promise<Fault> {
    return this.order();
  }

  listen(): void {}

  stopListening(): void {}
}
