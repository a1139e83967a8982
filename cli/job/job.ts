/** Runs the command of `holdfast run` or `holdfast lead`, and stops it before the lock expires. */
import { type ChildProcess, spawn } from "node:child_process";
import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";

import { codeOfSignal } from "../../lab/usage.ts";
import { shown } from "../../src/for-cli.ts";
import type { Lease } from "../../src/index.ts";
import { EXIT } from "../exit.ts";
import { printable, printableKey } from "../output/layout.ts";
import type { Remarks } from "../output/remarks.ts";
import { holderVariables, JobProcesses } from "./job-processes.ts";
import { type KeeperOptions, LockKeeper, prepareLease } from "./lock-keeper.ts";
import { SignalCanary } from "./signal-canary.ts";
import { isQuit, isStop, isStopExitCode, Pauses, type Signals } from "./signals.ts";
import { Termination } from "./termination.ts";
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
  /** The command ended by itself, with any code: it started, and nothing told it to stop. */
  readonly isDone: boolean;
}

/** These start before the command. The first two protect the lock while this process is suspended. */
interface Guards {
  readonly watchdog: Watchdog;
  readonly pauses: Pauses;
  /** Only without a terminal, where holdfast may run as a service. */
  readonly canary: SignalCanary | undefined;
}

const LOST: JobEnd = { code: EXIT.lost, isLost: true, isDone: false };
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
    const { graceMs, outageGraceMs, marginMs } = this.#options;
    const watchdog = new Watchdog({ graceMs, outageGraceMs, delayMs: marginMs / 4 });
    const pauses = new Pauses();
    const canary = this.#hasOwnGroup ? new SignalCanary() : undefined;
    try {
      if (!(await watchdog.ready()) && !this.#options.interrupted.aborted)
        this.#options.complain(NO_WATCHDOG);
      const isLongEnough = await prepareLease(this.#lease, this.#options);
      // Checked after the last await: once the command runs, signals are forwarded to it.
      this.#options.interrupted.throwIfAborted();
      if (isLongEnough) return await this.#spawn(program, args, extraEnv, { watchdog, pauses, canary });
      const { keys } = this.#lease;
      this.#options.complain(
        `the lock on ${keys.map(printableKey).join(", ")} expires too soon to start ${programName(program)}: try again, or raise --ttl`,
      );
      return LOST;
    } finally {
      canary?.close();
      pauses.close();
      watchdog.close();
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
    guards.watchdog.allow(this.#lease.remainingMs() - this.#options.marginMs);
    const child = spawn(program, args, {
      stdio: "inherit",
      detached: hasOwnGroup,
      env,
    });
    const ended = waitForExit(child, programName(program), this.#options.complain);
    if (child.pid === undefined) return { code: await ended, isLost: false, isDone: false };
    const job = { pid: child.pid, hasOwnGroup, holder };
    guards.watchdog.watch(job);
    const processes = new JobProcesses(job, (targets) => guards.watchdog.noteTargets(targets));
    guards.watchdog.onTargets = (targets) => processes.remember(targets);
    return this.#supervise(processes, printable(program), ended, guards);
  }

  async #supervise(
    processes: JobProcesses,
    program: string,
    ended: Promise<number>,
    { watchdog, pauses, canary }: Guards,
  ): Promise<JobEnd> {
    const { graceMs, complain } = this.#options;
    const termination = new Termination(processes, this.#options, () => watchdog.noteSigterm());
    watchdog.onAction = () => {
      if (!termination.hasBegun) complain(`the lock was not extended in time, and ${program} was stopped`);
      termination.startGrace();
    };
    const keeper = new LockKeeper(this.#lease, this.#options, {
      terminate: (why) => {
        if (termination.hasBegun) return;
        termination.terminate();
        if (termination.hasBegun) complain(`${why}\nholdfast: stopping ${program}`);
      },
      kill: () => {
        termination.endGrace();
        if (!processes.haveEnded()) complain(`killing ${program}, which has not ended in its grace period`);
      },
      allow: (leftMs) => watchdog.allow(leftMs),
    });
    const stops = this.#forwardSignals(processes, termination, canary);
    // On a terminal, SIGTSTP lets the command restore the screen. Without one, only SIGSTOP suspends it.
    pauses.pause = () => (this.#hasOwnGroup ? processes.pause() : processes.sendToAll("SIGTSTP"));
    pauses.resume = () =>
      void setImmediate(() => {
        keeper.check();
        processes.resume();
      });
    keeper.start();
    try {
      const code = await ended;
      // The signal that has ended the command may be next in this process's queue.
      await nextTurn();
      const isStopped = () => stops.size > 0 || isStopExitCode(code);
      await this.#waitForChildren(processes, program, () => isStopped() || termination.hasBegun);
      if (isStopped() && !termination.hasBegun) await endStragglers(processes, graceMs, stops);
      await termination.finished();
      // A command that succeeds after a SIGHUP without a terminal has taken it as "reload".
      const isCutShort = [...stops].some((signal) => isQuit(signal) || code !== 0);
      const wasEnded = isStopExitCode(code) || code === codeOfSignal("SIGKILL");
      return termination.hasBegun ? LOST : { code, isLost: false, isDone: !isCutShort && !wasEnded };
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

  /** Forwards signals to the command. The returned set collects the stop signals among them. */
  #forwardSignals(
    processes: JobProcesses,
    termination: Termination,
    canary: Guards["canary"],
  ): ReadonlySet<NodeJS.Signals> {
    const stops = new Set<NodeJS.Signals>();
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
      if (isStop(sent)) stops.add(sent);
      if (isStop(sent) && canary !== undefined) canary.ask(sent, (wentToAll) => forward(sent, wentToAll));
      else forward(sent, false);
    };
    return stops;
  }
}

/** Gives child processes, which may still write after the command has exited, a grace period for its stop signal and one for SIGTERM. */
async function endStragglers(
  processes: JobProcesses,
  graceMs: number,
  stops: ReadonlySet<NodeJS.Signals>,
): Promise<void> {
  const wait = async (): Promise<void> => {
    const until = performance.now() + graceMs;
    while (processes.leftBehind().length > 0 && performance.now() < until) await sleep(POLL_MS);
  };
  await wait();
  if (!stops.has("SIGTERM")) {
    processes.terminateLeftBehind();
    await wait();
  }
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
