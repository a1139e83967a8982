#!/usr/bin/env node
/**
 * The watchdog of `holdfast run` and `holdfast lead`. It stops the command in time if holdfast is suspended, killed or starved of
 * CPU. It runs in its own session, so signals to holdfast's group do not reach it.
 */
import { constants, setPriority } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";

import { SystemClock } from "../../src/clock/system-clock.ts";
import { MachineClocks } from "../../src/clock/machine-clocks.ts";
import type { Instant, Timer } from "../../src/clock/clock.ts";
import { Termination } from "./termination.ts";
import { type JobIdentity, JobProcesses } from "./job-processes.ts";
import { type FromWatchdog, machineMs, type ToWatchdog } from "./watchdog.ts";

const clock = new SystemClock(new MachineClocks());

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
/** A pause is repeated, since anybody can end it with SIGCONT. */
const REPEAT_MS = 250;

class Watch {
  readonly #isStarting: boolean;
  readonly #termination: Termination;
  readonly #processes: JobProcesses;
  readonly #graceMs: number;
  #isPaused = false;
  /** For the grace period or the pause, and for the kill. */
  #stopTimer: Timer | undefined;
  #killTimer: Timer | undefined;
  #end: Instant = Infinity;
  #pauseAt: Instant | undefined;

  constructor(job: JobIdentity, graceMs: number) {
    this.#isStarting = job.pid === undefined;
    this.#processes = new JobProcesses(job);
    this.#termination = new Termination(this.#processes, graceMs);
    this.#graceMs = graceMs;
  }

  /** Sets the deadline at which the command is killed. With `pauseAt`, it is paused then instead of getting a grace period. */
  setDeadline(end: Instant, pauseAt: Instant | undefined): void {
    this.stop();
    this.#end = end;
    this.#pauseAt = pauseAt;
    if (pauseAt !== undefined && clock.now() < pauseAt) this.#resume();
    this.#stopTimer =
      pauseAt === undefined
        ? clock.at(end - this.#graceMs, () => this.#act())
        : clock.at(pauseAt, () => this.#pause());
    this.#killTimer = clock.at(end, () => this.#act());
  }

  /** Passes the deadline to a watch that also knows the command's pid. */
  handOver(next: Watch): void {
    this.stop();
    next.setDeadline(this.#end, this.#pauseAt);
  }

  stop(): void {
    this.#stopTimer?.cancel();
    this.#killTimer?.cancel();
  }

  #pause(): void {
    this.#isPaused = true;
    this.#processes.pause();
    this.#stopTimer = clock.at(clock.now() + REPEAT_MS, () => this.#pause());
  }

  #resume(): void {
    if (this.#isPaused) this.#processes.resume();
    this.#isPaused = false;
  }

  /** Begins the grace period, or kills the command if it is too late for one. */
  #act(): void {
    // First, so that holdfast sends no second SIGTERM if it resumes.
    if (!this.#termination.hasBegun) send("acted");
    if (clock.now() < this.#end) return this.#termination.terminate();
    this.stop();
    this.#termination.kill();
  }

  noteSigterm(): void {
    this.#termination.startGrace();
  }

  /** holdfast has died, so the lock is no longer extended. */
  async onParentExit(): Promise<void> {
    // A forked process shows the command's environment only after its exec.
    if (this.#isStarting) await sleep(START_MS);
    // Nobody could end a pause, so the command is killed instead.
    this.setDeadline(Math.min(this.#end, this.#pauseAt ?? Infinity), undefined);
    this.#act();
    await this.#termination.finished();
  }
}

let watch: Watch | undefined;

process.on("message", (message: ToWatchdog) => {
  if ("job" in message) {
    const next = new Watch(message.job, message.graceMs);
    watch?.handOver(next);
    watch = next;
  } else if ("leftMs" in message) {
    // Subtract the time that the message was in transit.
    const sentAt = clock.now() - (machineMs() - message.sentAtMs);
    watch?.setDeadline(
      sentAt + message.leftMs,
      message.runsMs === undefined ? undefined : sentAt + message.runsMs,
    );
  } else watch?.noteSigterm();
});
process.on("disconnect", () => {
  void (watch?.onParentExit() ?? Promise.resolve()).finally(() => process.exit());
});
send("ready");

function send(message: FromWatchdog): void {
  process.send?.(message, () => {});
}
