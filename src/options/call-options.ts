/** Checks the options of individual calls. Those that name a lease are declared here, since a lease depends on options.ts. */
import type { Lease } from "../lease/lease.ts";
import { flag, namedOptions, number } from "./checks.ts";
import type { AcquireOptions, CloseOptions, ReadyOptions, WatchOptions } from "./options.ts";
import { imposedQuarantineMs, type Settings } from "./settings.ts";

export const KEYS_MAX = 64;

/** Options of one `using`. Most calls need at most `waitMs`, `signal`, `maxHoldMs` or `maxBlockMs`. */
export interface UsingOptions extends AcquireOptions {
  /** Runs under this lease, which must come from the same locker and hold all keys. Only `signal` then applies. Default none. */
  readonly within?: Lease | undefined;
  /** Whether to share the lease of an enclosing `using`, found by async context. Default the locker's option. */
  readonly reentrant?: boolean | undefined;
}

/** Options of one `tryUsing`: those of `using`, except that it rejects a request to wait. */
export interface TryUsingOptions extends UsingOptions {
  /** The call does not wait for a held key. Only 0, the default. */
  readonly waitMs?: 0 | undefined;
  /** Not for `tryUsing`. */
  readonly retry?: undefined;
}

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
