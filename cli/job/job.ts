/** Runs the command of `holdfast run` or `holdfast lead`, and stops it before the lock expires. */
import { type ChildProcess, spawn } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";

import type { Lease } from "../../src/index.ts";
import { controlOf } from "../../src/lease/lease.ts";
import { codeOfSignal } from "../../lab/usage.ts";
import { shown } from "../../src/support/text.ts";
import { Termination } from "./termination.ts";
import { EXIT } from "../exit.ts";
import { formatDuration } from "../flags.ts";
import { killMarginMs } from "./grace.ts";
import { JobProcesses, holderVariables } from "./job-processes.ts";
import { printable, printableKey } from "../output/layout.ts";
import type { Remarks } from "../output/remarks.ts";
import { deadlinesOf, type KeeperOptions, lastsLongEnough, LockKeeper } from "./lock-keeper.ts";
import { SignalCanary } from "./signal-canary.ts";
import { isStopExitCode, isStop, Pauses, type Signals } from "./signals.ts";
import { Watchdog } from "./watchdog.ts";

export interface JobOptions extends KeeperOptions, Remarks {
  readonly signals: Signals;
  /** Aborts if a signal arrives before the command has started. */
  readonly interrupted: AbortSignal;
  /** Sees each signal before it is forwarded. `isEnding`: the command is already being stopped because of the lock. */
  readonly onSignal?: (signal: NodeJS.Signals, isEnding: boolean) => void;
}

export interface JobEnd {
  /** The command's exit code, or `EXIT.lost`. */
  readonly code: number;
  /** Whether the command was stopped because of the lock or of --max. */
  readonly isLost: boolean;
  readonly hasStarted: boolean;
}

/** These start before the command. The first two protect the lock while this process is suspended. */
interface Guards {
  readonly watchdog: Watchdog;
  readonly pauses: Pauses;
  /** Only without a terminal, where holdfast may run as a service. */
  readonly canary: SignalCanary | undefined;
}

const LOST: JobEnd = { code: EXIT.lost, isLost: true, hasStarted: true };
const NO_WATCHDOG =
  "the watchdog did not start: if holdfast is killed or suspended, the command runs on without the lock";
const POLL_MS = 50;
/** Background processes that outlast so many polls are reported, and then polled less often: each poll reads the whole process table. */
const QUIET_POLLS = 10;
const SLOW_POLL_MS = 250;

export class Job {
  readonly #lease: Lease;
  readonly #options: JobOptions;
  /** A separate group can be killed as a whole, but would get no input or signals from a terminal. */
  readonly #hasOwnGroup: boolean = process.stdin.isTTY !== true;

  constructor(lease: Lease, options: JobOptions) {
    this.#lease = lease;
    this.#options = options;
  }

  /** Resolves when the command and its background processes have ended. `extraEnv` has additional environment variables. */
  async run(
    program: string,
    args: readonly string[],
    extraEnv: Readonly<Record<string, string>> = {},
  ): Promise<JobEnd> {
    const { graceMs, ttlMs } = this.#options;
    const watchdog = new Watchdog({ graceMs, delayMs: killMarginMs(ttlMs) / 4 });
    const pauses = new Pauses();
    const canary = this.#hasOwnGroup ? new SignalCanary() : undefined;
    let end = LOST;
    try {
      if (!(await watchdog.ready()) && !this.#options.interrupted.aborted)
        this.#options.complain(NO_WATCHDOG);
      const isLongEnough = await lastsLongEnough(this.#lease, this.#options);
      // Checked after the last await: once the command runs, signals are forwarded to it.
      this.#options.interrupted.throwIfAborted();
      if (isLongEnough)
        return (end = await this.#spawn(program, args, extraEnv, { watchdog, pauses, canary }));
      const { keys } = this.#lease;
      this.#options.complain(
        `the lock on ${keys.map(printableKey).join(", ")} expires too soon to start ${programName(program)}: try again, or raise --ttl`,
      );
      return { ...LOST, hasStarted: false };
    } finally {
      canary?.close();
      pauses.close();
      watchdog.close();
      // The command may have ended while this process was suspended. Its work is done unless the lease is lost (K10).
      if (!end.isLost) await controlOf(this.#lease).resolveDoubt();
      // The exit code reports a loss, so the caller's `await using` must not throw it again.
      if (this.#lease.signal.aborted) await this.#lease.release();
    }
  }

  async #spawn(
    program: string,
    args: readonly string[],
    extraEnv: Readonly<Record<string, string>>,
    guards: Guards,
  ): Promise<JobEnd> {
    const { key, keys, fence, holder } = this.#lease;
    this.#options.remark(`holds ${keys.map(printableKey).join(", ")} with fence ${fence}`);
    const lock = { HOLDFAST_KEY: key, HOLDFAST_FENCE: String(fence), ...holderVariables(holder) };
    const hasOwnGroup = this.#hasOwnGroup;
    const env = { ...process.env, ...lock, ...extraEnv };
    // Arm the watchdog first: this process may be suspended or killed right after the spawn.
    guards.watchdog.watch({ parent: process.pid, hasOwnGroup, holder });
    guards.watchdog.allow(deadlinesOf(this.#lease, this.#options.ttlMs));
    const child = spawn(program, args, {
      stdio: "inherit",
      detached: hasOwnGroup,
      env,
    });
    const ended = waitForExit(child, programName(program), this.#options.complain);
    if (child.pid === undefined) return { code: await ended, isLost: false, hasStarted: false };
    const job = { pid: child.pid, hasOwnGroup, holder };
    guards.watchdog.watch(job);
    return this.#supervise(new JobProcesses(job), printable(program), ended, guards);
  }

  async #supervise(
    processes: JobProcesses,
    program: string,
    ended: Promise<number>,
    { watchdog, pauses, canary }: Guards,
  ): Promise<JobEnd> {
    const { graceMs, remark, complain } = this.#options;
    const termination = new Termination(processes, graceMs);
    watchdog.onAction = () => {
      if (!termination.hasBegun) complain(`the lock was not extended in time, and ${program} was stopped`);
      termination.startGrace();
    };
    const keeper = new LockKeeper(this.#lease, this.#options, {
      terminate: (why) => {
        if (termination.hasBegun) return;
        complain(`${why}\nholdfast: stopping ${program}, with a grace of ${formatDuration(graceMs)}`);
        watchdog.noteSigterm();
        termination.terminate();
      },
      kill: (why) => {
        complain(`${why}\nholdfast: killing ${program}`);
        termination.kill();
      },
      pause: (isPaused) => {
        // The watchdog does so too, but it may be gone, or too new to know that the command is stopped.
        if (isPaused) processes.pause();
        else processes.resume();
        remark(
          isPaused
            ? `pausing ${program} until the lock is extended`
            : `the lock was extended, and ${program} goes on`,
        );
      },
      allow: (deadlines) => watchdog.allow(deadlines),
    });
    const wasStopped = this.#forwardSignals(processes, termination, canary, keeper);
    // On a terminal, SIGTSTP lets the command restore the screen. Without one, only SIGSTOP suspends it.
    pauses.pause = () => (this.#hasOwnGroup ? processes.pause() : processes.sendToAll("SIGTSTP"));
    pauses.resume = () =>
      void setImmediate(() => {
        keeper.check();
        if (!keeper.isPaused) processes.resume();
      });
    keeper.start();
    try {
      const code = await ended;
      const isStopped = () => wasStopped() || isStopExitCode(code);
      await this.#waitForChildren(processes, program, () => isStopped() || termination.hasBegun);
      if (isStopped() && !termination.hasBegun) await waitForStragglers(processes, graceMs);
      if (termination.hasBegun) await termination.finished();
      return termination.hasBegun ? LOST : { code, isLost: false, hasStarted: true };
    } finally {
      keeper.stop();
    }
  }

  /** What the command has left in the background is still its work, so it keeps the lock. */
  async #waitForChildren(processes: JobProcesses, program: string, isEnding: () => boolean): Promise<void> {
    for (let polls = 0; !isEnding(); polls++) {
      const left = processes.leftBehind();
      if (left.length === 0) return;
      if (polls === QUIET_POLLS) {
        this.#options.remark(
          `${program} has ended, and the lock stays until its background processes have (pid ${left.join(", ")}). ` +
            "To exempt a daemon, start it with env -u HOLDFAST_HOLDER",
        );
      }
      await sleep(polls < QUIET_POLLS ? POLL_MS : SLOW_POLL_MS);
    }
  }

  /** Forwards signals to the command. The returned function tells whether one of them was a stop signal. */
  #forwardSignals(
    processes: JobProcesses,
    termination: Termination,
    canary: Guards["canary"],
    keeper: LockKeeper,
  ): () => boolean {
    let wasStopped = false;
    const { signals, onSignal } = this.#options;
    const forward = (sent: NodeJS.Signals, wentToAll: boolean): void => {
      // Many programs skip their clean-up on a second SIGTERM.
      if (sent === "SIGTERM" && termination.hasBegun) return;
      if (wentToAll) processes.sendOutsideService(sent);
      else if (sent === "SIGTERM") processes.sendToAll(sent);
      // A terminal already sends Ctrl-C to its whole foreground group.
      else if (sent !== "SIGINT" || this.#hasOwnGroup) processes.send(sent);
    };
    signals.handler = (sent) => {
      onSignal?.(sent, termination.hasBegun);
      if (isStop(sent)) wasStopped = true;
      if (isStop(sent) && keeper.isPaused) keeper.kill(`${sent} came while the command was paused`);
      else if (isStop(sent) && canary !== undefined)
        canary.ask(sent, (wentToAll) => forward(sent, wentToAll));
      else forward(sent, false);
    };
    return () => wasStopped;
  }
}

/** Waits for child processes, which may still write after the command has exited. Kills them after the grace period. */
async function waitForStragglers(processes: JobProcesses, graceMs: number): Promise<void> {
  const until = performance.now() + graceMs;
  while (processes.leftBehind().length > 0 && performance.now() < until) await sleep(POLL_MS);
  processes.killLeftBehind();
}

/** What cannot be run may be a whole command line in one word, with its passwords. */
function programName(program: string): string {
  return /^[\p{L}\p{N}_./\\+-]+$/u.test(program) ? program : shown(program);
}

function waitForExit(child: ChildProcess, program: string, complain: Remarks["complain"]): Promise<number> {
  return new Promise((resolve) => {
    child.once("error", (error: NodeJS.ErrnoException) => {
      complain(`${program} cannot be run: ${error.code ?? error.message}`);
      resolve(error.code === "ENOENT" ? 127 : 126);
    });
    child.once("exit", (code, signal) => resolve(signal === null ? (code ?? 1) : codeOfSignal(signal)));
  });
}
