/** Checks the options of individual calls. */
import { flag, namedOptions, number } from "./checks.ts";
import type { CloseOptions, ReadyOptions, UsingOptions, WatchOptions } from "./options.ts";
import { imposedQuarantineMs, type Settings } from "./settings.ts";

export const KEYS_MAX = 64;

export const CALL_OPTION_NAMES: Readonly<Record<keyof UsingOptions, true>> = {
  ttlMs: true,
  waitMs: true,
  signal: true,
  owner: true,
  note: true,
  autoExtend: true,
  maxBlockMs: true,
  maxHoldMs: true,
  holdAtLeastMs: true,
  lockDelayMs: true,
  minValidityMs: true,
  retry: true,
  reentrant: true,
  awaitRelease: true,
  within: true,
  shared: true,
};

/** Checks names and types. Ranges depend on the locker's settings and are checked later. */
export function checkCallOptions(given: unknown): UsingOptions {
  const options = namedOptions(given as UsingOptions, CALL_OPTION_NAMES);
  flag("autoExtend", options.autoExtend, false);
  flag("reentrant", options.reentrant, false);
  flag("awaitRelease", options.awaitRelease, true);
  return options;
}

export function watchTerms(given: WatchOptions): WatchOptions & { everyMs: number } {
  const { everyMs, signal } = namedOptions(given, { everyMs: true, signal: true });
  return { everyMs: number("everyMs", everyMs, 1_000, { least: 10, most: 86_400_000 }), signal };
}

/** Time to connect to the nodes and admit them, on top of any quarantine. */
const READY_MS = 10_000;

export function readyTerms(given: ReadyOptions, settings: Settings): ReadyOptions & { timeoutMs: number } {
  const { timeoutMs, signal } = namedOptions(given, { timeoutMs: true, signal: true });
  return { timeoutMs: number("timeoutMs", timeoutMs, READY_MS + imposedQuarantineMs(settings)), signal };
}

export function closeWithinMs(given: CloseOptions): number {
  return number("withinMs", namedOptions(given, { withinMs: true }).withinMs, Infinity);
}
