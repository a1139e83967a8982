/**
 * HOLDFAST_DEFAULT_GUARD replaces the default of `restartGuard` in a whole process, for tests that don't own the locker's options. It is not
 * HOLDFAST_RESTART_GUARD, which is set for the command line on hosts whose programs must stay strict.
 * Trusted: the kernel relies on this file to leave a guard that the user has chosen as it is.
 */
import { isObject, oneOf } from "./checks.ts";
import type { LockerOptions } from "./options.ts";

export const DEFAULT_GUARD_VARIABLE = "HOLDFAST_DEFAULT_GUARD";

/** Throws for a bad value, even if the options choose a guard. */
export function withDefaultGuard(options: LockerOptions, value: string | undefined): LockerOptions {
  if (value === undefined) return options;
  const restartGuard = oneOf(DEFAULT_GUARD_VARIABLE, value.toLowerCase(), ["strict", "first-use", "trust"]);
  // Memory has no guard.
  if (!isObject(options) || Array.isArray(options) || options.mode === "memory") return options;
  if (options.restartGuard !== undefined) return options;
  return { ...options, restartGuard };
}
