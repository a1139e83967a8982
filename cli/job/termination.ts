/** Stops a command: always SIGTERM, and only then SIGKILL, which no program can pass on. Used by `holdfast` and by its watchdog. */
import { setTimeout as sleep } from "node:timers/promises";

import type { Graces } from "./grace.ts";
import type { JobProcesses } from "./job-processes.ts";

const POLL_MS = 100;
/** The part of the grace period that a late SIGTERM still gets. With more, a shorter stall would delay SIGKILL beyond the validity. */
const LEAST_GRACE_FRACTION = 1 / 2;

export class Termination {
  readonly #processes: JobProcesses;
  readonly #graces: Graces;
  readonly #onSigterm: () => void;
  #beganAt: number | undefined;
  #killAt = Infinity;
  #finished: Promise<void> | undefined;
  #wakeUp = new AbortController();

  /** `onSigterm` runs after the signal: if this process dies in between, the command gets two and not none. */
  constructor(processes: JobProcesses, graces: Graces, onSigterm: () => void) {
    this.#processes = processes;
    this.#graces = graces;
    this.#onSigterm = onSigterm;
  }

  get hasBegun(): boolean {
    return this.#beganAt !== undefined;
  }

  /** Does nothing to a command that has ended by itself, as it may have while this process was suspended. */
  terminate(): void {
    if (this.hasBegun || this.#processes.haveEnded()) return;
    this.#processes.sendToAll("SIGTERM");
    this.#onSigterm();
    this.startGrace();
  }

  /** Starts the grace period of a command that has already received SIGTERM. */
  startGrace(): void {
    if (this.hasBegun) return;
    this.#beganAt = performance.now();
    this.#killAt = this.#beganAt + this.#graces.graceMs;
    this.#finished = this.#awaitEnd();
  }

  /** Kills the command at once, unless its SIGTERM came so late that it has had no time to obey. */
  endGrace(): void {
    this.terminate();
    if (this.#beganAt === undefined) return;
    this.#killAt = this.#beganAt + LEAST_GRACE_FRACTION * this.#graces.outageGraceMs;
    this.#wakeUp.abort();
  }

  /** Resolves once all processes of the command have exited or been killed. */
  async finished(): Promise<void> {
    await this.#finished;
  }

  async #awaitEnd(): Promise<void> {
    while (performance.now() < this.#killAt) {
      // A suspended process handles no signal, and Ctrl-Z may come at any time.
      if (!this.#processes.keepRunning()) return;
      const { signal } = (this.#wakeUp = new AbortController());
      await sleep(Math.min(POLL_MS, Math.max(0, this.#killAt - performance.now())), undefined, {
        signal,
      }).catch(() => {});
    }
    this.#processes.kill();
  }
}
