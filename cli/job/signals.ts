/** Signal handling for `run` and `lead`. `StopRequests` recognises duplicates of one stop request. */
import { codeOfSignal, ENDING } from "../../lab/usage.ts";
import { StopRequests } from "../../src/for-cli.ts";

const FORWARDED_SIGNALS: readonly NodeJS.Signals[] = [...ENDING, "SIGUSR1"];
/** These ask a program to stop. The meaning of other signals is up to the command. */
export const STOP_SIGNALS: ReadonlySet<NodeJS.Signals> = new Set(["SIGTERM", "SIGINT", "SIGQUIT", "SIGHUP"]);
/** The catchable signals that suspend a process: Ctrl-Z, and terminal access from the background. */
const SUSPEND_SIGNALS: readonly NodeJS.Signals[] = ["SIGTSTP", "SIGTTIN", "SIGTTOU"];

export function isStop(signal: NodeJS.Signals): boolean {
  return STOP_SIGNALS.has(signal);
}

/** Whether holdfast itself should exit after its command. Without a terminal, SIGHUP often means "reload". */
export function isQuit(signal: NodeJS.Signals): boolean {
  return isStop(signal) && (signal !== "SIGHUP" || process.stdin.isTTY === true);
}

/** Delivers this process's signals to a replaceable handler. */
export class Signals {
  handler: (signal: NodeJS.Signals) => void;
  /** Duplicates are dropped per signal, since the command may ignore one signal and obey another. */
  readonly #stopRequests = new Map(FORWARDED_SIGNALS.map((signal) => [signal, new StopRequests()]));
  readonly #listener = (signal: NodeJS.Signals): void => {
    if (!isStop(signal) || this.#stopRequests.get(signal)?.isNew(signal) === true) this.handler(signal);
  };

  constructor(handler: (signal: NodeJS.Signals) => void) {
    this.handler = handler;
    for (const signal of FORWARDED_SIGNALS) process.on(signal, this.#listener);
  }

  stop(): void {
    for (const signal of FORWARDED_SIGNALS) process.off(signal, this.#listener);
  }
}

/** Suspends and resumes the command together with this process. SIGSTOP cannot be caught. */
export class Pauses {
  pause: () => void = () => {};
  resume: () => void = () => {};
  #isPaused = false;
  readonly #stop = (): void => {
    // A nested `holdfast run` gets Ctrl-Z from the terminal and from the outer one, and reads the second only when it is continued.
    this.#isPaused = !this.#isPaused;
    if (!this.#isPaused) return;
    this.pause();
    // The kernel ignores SIGTSTP for a process whose parent is in another session.
    process.kill(process.pid, "SIGSTOP");
  };
  readonly #continue = (): void => {
    this.#isPaused = false;
    this.resume();
  };

  constructor() {
    for (const signal of SUSPEND_SIGNALS) process.on(signal, this.#stop);
    process.on("SIGCONT", this.#continue);
  }

  close(): void {
    for (const signal of SUSPEND_SIGNALS) process.off(signal, this.#stop);
    process.off("SIGCONT", this.#continue);
  }
}

/** Also matches a shell that exits with 128 + n because the signal ended its command. */
export function isStopExitCode(code: number): boolean {
  return [...STOP_SIGNALS].some((signal) => codeOfSignal(signal) === code);
}
