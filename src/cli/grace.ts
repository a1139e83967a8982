/** Chooses the ttl for a command's lock. It must cover the extension interval, a server outage and the grace period in a row. */
import { guardMs, validityMs, type ValidityRules } from "../clock/validity.ts";
import type { LockerOptions } from "../index.ts";
import { resolveOptions } from "../options/settings.ts";
import { duration } from "./flags.ts";

export interface GraceTerms {
  readonly graceMs: number;
  readonly ttlMs: number;
  /** Locker options that permit this ttl. */
  readonly allowing: { readonly maxTtlMs: number; readonly quarantineTtlMs: number };
}

/** A command survives an outage of at least this fraction of the requested ttl. */
const SILENCE_PART = 0.5;
/** The same, where a longer ttl would outlast the quarantine. The default grace still fits into the default 10 s. */
const SILENCE_PART_MIN = 0.25;
const LONGER = 1.05;
/** Extensions per ttl. The library's three (K3) would leave too little time for an outage and the grace period. */
const EXTENSIONS = 10;

/** `asked` is the value of --grace. `usualTtlMs` applies if the options have no ttl. */
export function graceTerms(options: LockerOptions, asked: string, usualTtlMs?: number): GraceTerms {
  const graceMs = duration("--grace", asked);
  const settings = resolveOptions(options);
  const askedTtlMs = options.ttlMs ?? usualTtlMs ?? settings.ttlMs;
  const { mode, restartGuard, quarantineTtlMs } = settings;
  let ttlMs = ttlCovering(graceMs + SILENCE_PART * askedTtlMs, askedTtlMs, settings);
  // G3: no other node records a lone server's ttls. After its restart, other clients wait only for their own quarantine.
  if (mode !== "quorum" && restartGuard !== "trust") {
    const neededMs = graceMs + SILENCE_PART_MIN * settings.ttlMs;
    ttlMs = Math.min(ttlMs, ttlCovering(neededMs, Math.max(settings.ttlMs, quarantineTtlMs), settings));
  }
  const maxTtlMs = Math.max(ttlMs, settings.maxTtlMs);
  // G3: these guards use the ttl in the markers, or no quarantine. A longer one would only cause `mixed-options` events.
  const isUsual = restartGuard === "trust" || (mode === "quorum" && restartGuard === "strict");
  return {
    graceMs,
    ttlMs,
    allowing: { maxTtlMs, quarantineTtlMs: isUsual ? quarantineTtlMs : Math.max(ttlMs, quarantineTtlMs) },
  };
}

/** Raises `leastMs` until a command has `neededMs` between the start of an outage and SIGKILL. */
function ttlCovering(neededMs: number, leastMs: number, rules: ValidityRules): number {
  let ttlMs = leastMs;
  while (silenceMs(ttlMs, rules) < neededMs) ttlMs = Math.ceil(ttlMs * LONGER);
  return ttlMs;
}

export function extensionPauseMs(ttlMs: number): number {
  return ttlMs / EXTENSIONS;
}

/**
 * The command is killed at least this time before the validity ends, to allow for scheduling delays on a busy machine. The margin
 * is never smaller than the lease's own guard (K2).
 */
export function killMarginMs(ttlMs: number): number {
  return Math.max(guardMs(ttlMs), Math.min(KILL_MARGIN_MS, ttlMs / 8));
}

const KILL_MARGIN_MS = 400;

/** How long the servers may be silent before a command has to be killed. */
function silenceMs(ttlMs: number, rules: ValidityRules): number {
  return validityMs(ttlMs, rules) - killMarginMs(ttlMs) - extensionPauseMs(ttlMs);
}
