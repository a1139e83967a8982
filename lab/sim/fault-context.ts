/** What the faults of a run work with. */
import type { Prng } from "./prng.ts";
import type { RunContext } from "./recorder.ts";
import type { SimServer } from "./server.ts";
import type { Host } from "./simulation.ts";

export interface Target extends RunContext {
  /** The live processes. */
  readonly clients: readonly Host[];
  /** Kills the process and starts a new one with its name. */
  readonly restart: (client: Host) => void;
}

export interface FaultContext extends Target {
  readonly prng: Prng;
  /** Runs after a random delay, unless the run has healed by then. */
  readonly later: (run: () => void, ms?: number) => void;
  readonly lostData: (server: SimServer) => void;
}
