/** Stops a command: SIGTERM, then SIGKILL after the grace period. Used by `holdfast` and by its watchdog. */
import { setTimeout as sleep } from "node:timers/promises";

import type { JobProcesses } from "./job-processes.ts";

const POLL_MS = 100;
/** Node's longest timer: 24 days. */
const TIMER_MS_MAX = 2 ** 31 - 1;

export class Termination {
  readonly #processes: JobProcesses;
  readonly #graceMs: number;
  #isTerminating = false;
  #isKilled = false;
  #timer: NodeJS.Timeout | undefined;

  constructor(processes: JobProcesses, graceMs: number) {
    this.#processes = processes;
    this.#graceMs = graceMs;
  }

  get hasBegun(): boolean {
    return this.#isTerminating || this.#isKilled;
  }

  terminate(): void {
    if (this.hasBegun) return;
    this.startGrace();
    this.#processes.sendToAll("SIGTERM");
    // A suspended command could not handle it.
    this.#processes.resume();
  }

  /** Starts the grace period of a command that has already received SIGTERM. */
  startGrace(): void {
    if (this.hasBegun) return;
    this.#isTerminating = true;
    this.#timer = setTimeout(() => this.kill(), Math.min(this.#graceMs, TIMER_MS_MAX));
  }

  kill(): void {
    clearTimeout(this.#timer);
    if (this.#isKilled) return;
    this.#isKilled = true;
    this.#processes.kill();
  }

  /** Resolves once all processes of the command have exited or been killed. */
  async finished(): Promise<void> {
    while (!this.#isKilled && this.#processes.living().length > 0) await sleep(POLL_MS);
    clearTimeout(this.#timer);
  }
}
