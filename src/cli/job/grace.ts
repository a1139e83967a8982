/**
 * Chooses the ttl and the grace period for a command's lock. The ttl must cover the extension interval, a server outage and the grace
 * period in a row. It never exceeds `quarantineTtlMs`: after a data loss, other clients with these options wait no longer (G3).
 */
import { guardMs, validityMs, type ValidityRules } from "../../clock/validity.ts";
import type { LockerOptions } from "../../index.ts";
import { resolveOptions } from "../../options/settings.ts";
import { span } from "../flags.ts";

export interface GraceTerms {
  readonly graceMs: number;
  readonly ttlMs: number;
  /** For the user, if --grace asked for more than fits. */
  readonly notice: string | undefined;
}

export interface WantedGrace {
  readonly graceMs: number;
  /** False for the default of --grace. */
  readonly isAsked: boolean;
}

/** If the limit allows it, a command survives an outage of this fraction of the requested ttl. */
const SILENCE_PART = 0.5;
/** The same at the limit, where the grace period is shortened instead. The default grace fits into the default 10 s. */
const SILENCE_PART_MIN = 0.25;
/** Where the default grace does not fit, it takes this fraction of the time, and an outage may take the rest. */
const GRACE_PART = 1 / 3;
const LONGER = 1.05;
/** Extensions per ttl. The library's three (K3) would leave too little time for an outage and the grace period. */
const EXTENSIONS = 10;

/** `usualTtlMs` applies if the options have no ttl. */
export function graceTerms(options: LockerOptions, wanted: WantedGrace, usualTtlMs?: number): GraceTerms {
  const wantedMs = wanted.graceMs;
  const settings = resolveOptions(options);
  const askedTtlMs = options.ttlMs ?? usualTtlMs ?? settings.ttlMs;
  const roomyMs = ttlCovering(wantedMs + SILENCE_PART * askedTtlMs, askedTtlMs, settings);
  const ttlMs = Math.min(roomyMs, settings.quarantineTtlMs);
  const allMs = silenceMs(ttlMs, settings);
  const mostMs = Math.max(0, Math.floor(allMs - SILENCE_PART_MIN * Math.min(ttlMs, askedTtlMs)));
  if (wantedMs <= mostMs) return { graceMs: wantedMs, ttlMs, notice: undefined };
  if (!wanted.isAsked)
    return { graceMs: Math.min(mostMs, Math.floor(GRACE_PART * allMs)), ttlMs, notice: undefined };
  const notice = `--grace ${span(wantedMs)} does not fit into a ttl of ${span(ttlMs)}, so the grace is ${span(mostMs)}: raise --ttl, and maxTtlMs in the programs that share the key`;
  return { graceMs: mostMs, ttlMs, notice };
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
