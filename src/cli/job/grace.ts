/**
 * Chooses the ttl and the grace period for a command's lock. The ttl must cover the extension interval, a server outage and the grace
 * period in a row. It never exceeds `quarantineTtlMs`: after a data loss, other clients with these options wait no longer (G3).
 */
import { guardMs, validityMs, type ValidityRules } from "../../clock/validity.ts";
import type { LockerOptions } from "../../index.ts";
import { resolveOptions } from "../../options/settings.ts";
import { formatDuration } from "../flags.ts";

export interface GracePlan {
  readonly graceMs: number;
  readonly ttlMs: number;
  /** A message for the user, if --grace asked for more than fits into the ttl. */
  readonly notice: string | undefined;
}

export interface WantedGrace {
  readonly graceMs: number;
  /** False for the default of --grace. */
  readonly isExplicit: boolean;
}

/** A command survives an outage of this fraction of the requested ttl, if `quarantineTtlMs` lets the ttl grow enough. */
const OUTAGE_FRACTION = 0.5;
/** The fraction that remains if the ttl cannot grow; the grace period is shortened to keep it. The default grace fits into 10 s. */
const OUTAGE_FRACTION_MIN = 0.25;
/** If the default grace period does not fit, it gets this fraction of the available time, and an outage the rest. */
const GRACE_FRACTION = 1 / 3;
/** The step of the search for a long enough ttl. */
const TTL_GROWTH_FACTOR = 1.05;
/** Extensions per ttl. The library's three (K3) would leave too little time for an outage and the grace period. */
const EXTENSIONS_PER_TTL = 10;

/** `defaultTtlMs` applies if the options have no ttl. */
export function planGrace(options: LockerOptions, wanted: WantedGrace, defaultTtlMs?: number): GracePlan {
  const wantedMs = wanted.graceMs;
  const settings = resolveOptions(options);
  const askedTtlMs = options.ttlMs ?? defaultTtlMs ?? settings.ttlMs;
  const idealTtlMs = ttlCovering(wantedMs + OUTAGE_FRACTION * askedTtlMs, askedTtlMs, settings);
  const ttlMs = Math.min(idealTtlMs, settings.quarantineTtlMs);
  const availableMs = survivableOutageMs(ttlMs, settings);
  const maxGraceMs = Math.max(0, Math.floor(availableMs - OUTAGE_FRACTION_MIN * Math.min(ttlMs, askedTtlMs)));
  if (wantedMs <= maxGraceMs) return { graceMs: wantedMs, ttlMs, notice: undefined };
  if (!wanted.isExplicit)
    return {
      graceMs: Math.min(maxGraceMs, Math.floor(GRACE_FRACTION * availableMs)),
      ttlMs,
      notice: undefined,
    };
  const notice = `--grace ${formatDuration(wantedMs)} does not fit into a ttl of ${formatDuration(ttlMs)}, so the grace is ${formatDuration(maxGraceMs)}: raise --ttl, and maxTtlMs in the programs that share the key`;
  return { graceMs: maxGraceMs, ttlMs, notice };
}

/** Raises `minTtlMs` until a command has `neededMs` between the start of an outage and SIGKILL. */
function ttlCovering(neededMs: number, minTtlMs: number, rules: ValidityRules): number {
  let ttlMs = minTtlMs;
  while (survivableOutageMs(ttlMs, rules) < neededMs) ttlMs = Math.ceil(ttlMs * TTL_GROWTH_FACTOR);
  return ttlMs;
}

export function extensionPauseMs(ttlMs: number): number {
  return ttlMs / EXTENSIONS_PER_TTL;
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
function survivableOutageMs(ttlMs: number, rules: ValidityRules): number {
  return validityMs(ttlMs, rules) - killMarginMs(ttlMs) - extensionPauseMs(ttlMs);
}
