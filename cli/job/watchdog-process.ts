#!/usr/bin/env node
/**
 * The watchdog of `holdfast run` and `holdfast lead`. It stops the command in time if holdfast is suspended, killed or starved of
 * CPU. It runs in its own session, so signals to holdfast's group do not reach it.
 */
import { constants, setPriority } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";

import { elapsedClock, type Instant, type Timer } from "../../src/for-cli.ts";
import type { Graces } from "./grace.ts";
import { type JobIdentity, JobProcesses } from "./job-processes.ts";
import { Termination } from "./termination.ts";
import { type FromWatchdog, machineMs, type ToWatchdog } from "./watchdog.ts";

const clock = elapsedClock();

try {
  // The watchdog must run on time even if the machine is too busy for holdfast.
  setPriority(constants.priority.PRIORITY_HIGHEST);
} catch {
  // Raising the priority needs privileges.
}

/** A service manager signals all processes of a service, but the watchdog must outlive the command. */
for (const signal of ["SIGTERM", "SIGINT", "SIGHUP", "SIGQUIT", "SIGUSR1", "SIGUSR2"])
  process.on(signal, () => {});

const START_MS = 1_000;

class Watch {
  readonly processes: JobProcesses;
  readonly termination: Termination;
  readonly #isStarting: boolean;
  readonly #graces: Graces;
  #timers: readonly Timer[] = [];
  #end: Instant = Infinity;

  constructor(job: JobIdentity, graces: Graces) {
    this.#isStarting = job.pid === undefined;
    this.processes = new JobProcesses(job, (targets) => send({ targets }));
    this.termination = new Termination(this.processes, graces, () => send("acted"));
    this.#graces = graces;
  }

  /** Sets the deadline at which the command is killed. It gets SIGTERM one grace period earlier. */
  setDeadline(end: Instant): void {
    this.#stop();
    this.#end = end;
    this.#timers = [
      clock.at(end - this.#graces.outageGraceMs, () => this.termination.terminate()),
      clock.at(end, () => this.termination.endGrace()),
    ];
  }

  /** Passes the deadline to a watch that also knows the command's pid. */
  handOver(next: Watch): void {
    this.#stop();
    if (this.termination.hasBegun) next.termination.startGrace();
    next.setDeadline(this.#end);
  }

  /** holdfast has died, so the lock is no longer extended. */
  async onParentExit(): Promise<void> {
    // A forked process shows the command's environment only after its exec.
    if (this.#isStarting) await sleep(START_MS);
    this.termination.terminate();
    await this.termination.finished();
  }

  #stop(): void {
    for (const timer of this.#timers) timer.cancel();
  }
}

let watch: Watch | undefined;

process.on("message", (message: ToWatchdog) => {
  if ("job" in message) {
    const next = new Watch(message.job, message.graces);
    watch?.handOver(next);
    watch = next;
  } else if ("leftMs" in message) {
    // Subtract the time that the message was in transit.
    const sentAt = clock.now() - (machineMs() - message.sentAtMs);
    watch?.setDeadline(sentAt + message.leftMs);
  } else if ("targets" in message) watch?.processes.remember(message.targets);
  else watch?.termination.startGrace();
});
process.on("disconnect", () => {
  void (watch?.onParentExit() ?? Promise.resolve()).finally(() => process.exit());
});
send("ready");

function send(message: FromWatchdog): void {
  process.send?.(message, () => {});
}
