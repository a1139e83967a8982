/**
 * Detects whether a stop signal went to all processes of the service, as systemd sends it by default. The command has then received
 * it already, and many programs skip their clean-up on a second one. The canary is an idle shell in its own session, so that
 * neither a signal to holdfast's group nor `pkill node` reaches it.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { constants } from "node:os";

import { codeOfSignal } from "../../lab/usage.ts";
import { STOP_SIGNALS } from "./signals.ts";

/** How far apart the two signals may arrive. A signal that is for holdfast alone is forwarded this much later. */
const TOGETHER_MS = 200;

/** `read` returns when holdfast exits. The traps avoid the core dump of SIGQUIT. */
const SCRIPT = [...STOP_SIGNALS]
  .map((signal) => `trap 'exit ${codeOfSignal(signal)}' ${constants.signals[signal]}`)
  .concat("read line")
  .join("; ");

export class SignalCanary {
  #process: ChildProcess | undefined;
  #last: { readonly code: number; readonly atMs: number } | undefined;
  readonly #timers = new Set<NodeJS.Timeout>();

  constructor() {
    if (process.platform === "linux") this.#start();
  }

  /** Call when holdfast gets a stop signal. Calls `decided` unless the canary is closed first. */
  ask(signal: NodeJS.Signals, decided: (wentToAll: boolean) => void): void {
    if (this.#process === undefined) return decided(false);
    const sinceMs = performance.now() - TOGETHER_MS;
    const decide = (): void => {
      if (!this.#timers.has(timer)) return;
      this.#timers.delete(timer);
      decided(this.#last?.code === codeOfSignal(signal) && this.#last.atMs >= sinceMs);
    };
    // On a busy machine, `setImmediate` lets a pending exit of the canary arrive first.
    const timer = setTimeout(() => setImmediate(decide), TOGETHER_MS);
    this.#timers.add(timer);
  }

  close(): void {
    for (const timer of this.#timers) clearTimeout(timer);
    this.#timers.clear();
    this.#process?.kill("SIGKILL");
    this.#process = undefined;
  }

  #start(): void {
    const started = spawn("/bin/sh", ["-c", SCRIPT], {
      detached: true,
      env: {},
      stdio: ["pipe", "ignore", "ignore"],
    });
    started.on("error", () => (this.#process = undefined));
    started.once("exit", (status, signal) => {
      if (this.#process !== started) return;
      const code = signal === null ? (status ?? 0) : codeOfSignal(signal);
      this.#last = { code, atMs: performance.now() };
      this.#process = undefined;
      // Restart it only after a signal: a shell that failed by itself would fail again.
      if (code > 128) this.#start();
    });
    this.#process = started;
  }
}
