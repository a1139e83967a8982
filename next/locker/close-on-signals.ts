/** Closes lockers on a stop signal, so that their locks are released instead of left to expire. */
import { constants } from "node:os";

import { warnOfSurplus } from "../call-forms.ts";
import { inNextTurn } from "../clock/machine-clocks.ts";
import { ConfigError } from "../errors.ts";
import { shown } from "../support/text.ts";
import { flag, namedOptions } from "../options/checks.ts";
import { closeWithinMs } from "../options/call-options.ts";
import type { CloseOptions } from "../options/options.ts";
import { StopRequests } from "./stop-requests.ts";

/** Options of `closeOnSignals`. */
export interface CloseOnSignalsOptions extends CloseOptions {
  /** Default `SIGTERM` and `SIGINT`; also `SIGHUP` and `SIGUSR2` (nodemon), unless the program listens for those itself or `exit` is false. */
  readonly signals?: readonly string[] | undefined;
  /** Whether to exit once the lockers are closed, with code 128 + the signal number (143 for SIGTERM). Default true. */
  readonly exit?: boolean | undefined;
}

/** Anything with a locker's `close` method. */
export interface Closable {
  /** See `locker.close`. */
  close(options?: CloseOptions): Promise<void>;
}

const DEFAULT_SIGNALS = ["SIGTERM", "SIGINT"];
/** Fatal by default, but many programs use them to reload their configuration or write a heap dump. */
const DEFAULT_IF_UNUSED: readonly NodeJS.Signals[] = ["SIGHUP", "SIGUSR2"];
const NUMBERS: Readonly<Record<string, number>> = constants.signals;

/** Marks our listeners across copies of the package: the last one to finish exits the process. */
const MARK = Symbol.for("holdfast.closing");

/**
 * Closes lockers on a stop signal (see `locker.close`), then exits. A second signal stops the wait for holders and leaves their locks to
 * expire; one Ctrl-C delivered twice, as under `npm start`, counts once. Returns a function that removes the listeners.
 *
 * Only the main thread receives signals. If your framework handles shutdown, close the locker there instead. Throws `ConfigError` for an
 * unknown option or signal, and `OptionRangeError` for a negative `withinMs`.
 *
 * @example
 * import { closeOnSignals, createLocker } from "holdfast";
 *
 * const locker = createLocker({ mode: "memory" });
 * const stopListening = closeOnSignals(locker, { withinMs: 20_000 });
 * stopListening();
 * await locker.close();
 */
export function closeOnSignals(
  lockers: Closable | readonly Closable[],
  options: CloseOnSignalsOptions = {},
): () => void {
  warnOfSurplus("closeOnSignals", ["lockers", "options"], arguments);
  const { signals, exit } = namedOptions(options, { signals: true, exit: true, withinMs: true });
  const withinMs = closeWithinMs({ withinMs: options.withinMs });
  const exits = flag("exit", exit, true);
  const closables = checkClosables(lockers);
  if (signals !== undefined) checkSignals(signals);
  const unused =
    exits && signals === undefined ? DEFAULT_IF_UNUSED.filter((signal) => signal in NUMBERS) : [];
  const requests = new StopRequests();
  let isClosing = false;
  const stop = (signal: NodeJS.Signals): void => {
    if ((unused.includes(signal) && isUsed(signal)) || !requests.isNew(signal)) return;
    // Async, so that one `close` that throws does not skip the rest.
    const closed = closables.map(async (each) => each.close({ withinMs: isClosing ? 0 : withinMs }));
    const settled = Promise.allSettled(closed);
    if (isClosing) return;
    isClosing = true;
    void settled.then(() => {
      stopListening();
      const isOtherClosing = process.listeners(signal).some((listener) => MARK in listener);
      // In the next turn, so that the calls that have just ended can log and warn.
      if (exits && !isOtherClosing) inNextTurn(() => process.exit(128 + (NUMBERS[signal] ?? 0)));
    });
  };
  Object.assign(stop, { [MARK]: true });
  const always = signals ?? DEFAULT_SIGNALS;
  const stopListening = (): void => {
    for (const signal of [...always, ...unused]) process.removeListener(signal, stop);
  };
  for (const signal of always) process.on(signal, stop);
  // Prepended, because `isUsed` would miss a `once` listener that has already run.
  for (const signal of unused) process.prependListener(signal, stop);
  return stopListening;
}

type SignalExit = Partial<Record<string | symbol, { readonly count?: number }>>;

/** Whether the program listens for the signal. signal-exit does not count: it also defers to other listeners, so neither would exit. */
function isUsed(signal: NodeJS.Signals): boolean {
  const version3 = (process as unknown as SignalExit)["__signal_exit_emitter__"]?.count ?? 0;
  const version4 = (globalThis as unknown as SignalExit)[Symbol.for("signal-exit emitter")]?.count ?? 0;
  return process.listeners(signal).filter((listener) => !(MARK in listener)).length > version3 + version4;
}

function checkClosables(lockers: Closable | readonly Closable[]): readonly Closable[] {
  const list = [lockers].flat() as readonly (Closable | undefined)[];
  if (list.every((each): each is Closable => typeof each?.close === "function")) return list;
  throw new ConfigError(`lockers must be a locker or an array of lockers, got ${shown(lockers)}`);
}

function checkSignals(signals: unknown): asserts signals is readonly string[] {
  if (!Array.isArray(signals)) throw new ConfigError(`signals must be an array, got ${shown(signals)}`);
  const unknown: unknown = signals.find((signal) => typeof signal !== "string" || !(signal in NUMBERS));
  if (unknown !== undefined || signals.length === 0)
    throw new ConfigError(
      `signals must name signals of this system, such as "SIGTERM", got ${shown(unknown)}`,
    );
}
