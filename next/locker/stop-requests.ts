/**
 * Distinguishes a new stop request from an echo. One Ctrl-C often arrives twice: from the terminal, and again from a parent process, as
 * SIGINT (npm) or SIGTERM (foreman, concurrently). An echo must not cut a graceful shutdown short.
 */
import { monotonicMs } from "../clock/machine-time.ts";

/** Longer than a busy parent needs to forward a signal, shorter than a user waits before pressing again. */
const ECHO_MS = 500;

/** No parent translates another signal into one of these. */
const FROM_KEYBOARD: ReadonlySet<string> = new Set(["SIGINT", "SIGQUIT"]);

export class StopRequests {
  #last: { readonly signal: string; readonly atMs: number } | undefined;

  isNew(signal: string): boolean {
    const atMs = monotonicMs();
    const last = this.#last;
    const mayBeEcho = signal === last?.signal || !FROM_KEYBOARD.has(signal);
    if (last !== undefined && mayBeEcho && atMs - last.atMs < ECHO_MS) return false;
    this.#last = { signal, atMs };
    return true;
  }
}
