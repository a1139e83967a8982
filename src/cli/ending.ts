/** Stops a command: SIGTERM, then SIGKILL after the grace period. Used by `holdfast` and by its watchdog. */
import { setTimeout as sleep } from "node:timers/promises";

import type { JobProcesses } from "./job-processes.ts";

const LOOK_MS = 100;
/** Node's longest timer: 24 days. */
const TIMER_MS_MAX = 2 ** 31 - 1;

export class Ending {
  readonly #processes: JobProcesses;
  readonly #graceMs: number;
  #isTold = false;
  #isKilled = false;
  #timer: NodeJS.Timeout | undefined;

  constructor(processes: JobProcesses, graceMs: number) {
    this.#processes = processes;
    this.#graceMs = graceMs;
  }

  get hasBegun(): boolean {
    return this.#isTold || this.#isKilled;
  }

  tell(): void {
    if (this.hasBegun) return;
    this.noteTold();
    // A suspended command needs SIGCONT to handle SIGTERM.
    this.#processes.sendToAll("SIGTERM", "SIGCONT");
  }

  /** Starts the grace period of a command that has already received SIGTERM. */
  noteTold(): void {
    if (this.hasBegun) return;
    this.#isTold = true;
    this.#timer = setTimeout(() => this.kill(), Math.min(this.#graceMs, TIMER_MS_MAX));
  }

  kill(): void {
    clearTimeout(this.#timer);
    if (this.#isKilled) return;
    this.#isKilled = true;
    this.#processes.kill();
  }

  /** Resolves once all processes of the command have exited or been killed. */
  async over(): Promise<void> {
    while (!this.#isKilled && this.#processes.living().length > 0) await sleep(LOOK_MS);
    clearTimeout(this.#timer);
  }
}
