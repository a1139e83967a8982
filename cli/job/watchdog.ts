/** Starts the watchdog process, and sends it the command's identity and deadline. */
import { type ChildProcess, spawn } from "node:child_process";
import { fileURLToPath } from "node:url";

import { type JobIdentity, type Targets, WATCHDOG_VARIABLE } from "./job-processes.ts";
import type { Graces } from "./grace.ts";

export type ToWatchdog =
  /** The first message. */
  | { readonly job: JobIdentity; readonly graces: Graces }
  /** How much longer the command may live, from `sentAtMs`. */
  | { readonly leftMs: number; readonly sentAtMs: number }
  | { readonly targets: Targets }
  /** The command got its SIGTERM. */
  | { readonly isTerminating: true };

export type FromWatchdog = "ready" | "acted" | { readonly targets: Targets };

const SCRIPT_PATH = fileURLToPath(new URL("./watchdog-process.js", import.meta.url));

export interface WatchdogOptions extends Graces {
  /** The watchdog's deadlines are later by this time, so it acts only if this process fails to. */
  readonly delayMs: number;
}

export class Watchdog {
  /** Called when the watchdog has signalled the command. */
  onAction: () => void = () => {};
  /** Called before that. */
  onTargets: (targets: Targets) => void = () => {};
  readonly #options: WatchdogOptions;
  #process: ChildProcess | undefined;
  #job: JobIdentity | undefined;
  #isTerminating = false;

  constructor(options: WatchdogOptions) {
    this.#options = options;
  }

  /** Starts the watchdog, which can take seconds on a busy machine, and resolves to whether it runs. Start the command afterwards. */
  ready(): Promise<boolean> {
    const started = this.#start();
    return new Promise((resolve) => {
      started.once("message", () => resolve(true)).once("exit", () => resolve(false));
      started.once("error", () => resolve(false));
    });
  }

  watch(job: JobIdentity): void {
    this.#job = job;
    this.#send({ job, graces: this.#options });
  }

  /** Moves the deadline, and restarts the watchdog if it has died. */
  allow(leftMs: number): void {
    if (this.#process === undefined && this.#job !== undefined) {
      this.#start();
      this.watch(this.#job);
      if (this.#isTerminating) this.noteSigterm();
    }
    this.#send({ leftMs: leftMs + this.#options.delayMs, sentAtMs: machineMs() });
  }

  noteTargets(targets: Targets): void {
    this.#send({ targets });
  }

  noteSigterm(): void {
    this.#isTerminating = true;
    this.#send({ isTerminating: true });
  }

  /** Kills the watchdog: after a mere disconnect, it would stop the command's background processes. */
  close(): void {
    this.#process?.kill("SIGKILL");
    this.#process = undefined;
  }

  #start(): ChildProcess {
    const { PATH = "", SystemRoot = "" } = process.env;
    const started = spawn(process.execPath, [SCRIPT_PATH], {
      detached: true,
      // Omit HOLDFAST_HOLDER, or the watchdog would count as part of an outer command.
      env: { PATH, SystemRoot, [WATCHDOG_VARIABLE]: "1" },
      stdio: ["ignore", "ignore", "ignore", "ipc"],
      windowsHide: true,
    });
    const forget = (): void => {
      if (this.#process === started) this.#process = undefined;
    };
    const handler = (message: FromWatchdog): void => {
      if (message === "acted") this.onAction();
      else if (message !== "ready") this.onTargets(message.targets);
    };
    started.once("exit", forget).on("error", forget).on("message", handler);
    this.#process = started;
    return started;
  }

  #send(message: ToWatchdog): void {
    this.#process?.send(message, () => {});
  }
}

/** A clock that all processes of the machine share, in ms. */
export function machineMs(): number {
  return Number(process.hrtime.bigint()) / 1e6;
}
