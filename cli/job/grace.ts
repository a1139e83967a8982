/**
 * Chooses the ttl and the grace period for a command's lock. The command runs only while its lease is valid, which is for at most a
 * quarantine after an extension (K13). No flag changes that time, which all clients share. So either the command is paused beyond
 * it (E6), or the ttl stays within it, and covers the extension interval, a server outage and the grace period in a row.
 */
import {
  guardMs,
  QUARANTINE_TTL_MS_MAX,
  storedTtlMs,
  validityMs,
  type ValidityRules,
} from "../../src/clock/validity.ts";
import type { LockerOptions } from "../../src/index.ts";
import { resolveOptions, type Settings } from "../../src/options/settings.ts";
import { formatDuration, type NodeFlags, splitTtl, withLimitFor } from "../flags.ts";

export interface GracePlan {
  readonly graceMs: number;
  readonly ttlMs: number;
  /** Messages for the user, if the plan differs from --grace or --ttl. */
  readonly notices: readonly string[];
}

export interface WantedGrace {
  readonly graceMs: number;
  /** False for the default of --grace, which is shortened without a notice. */
  readonly isExplicit: boolean;
  /** --ttl */
  readonly ttlMs?: number | undefined;
}

/** The ttl that a command would get, and the bounds within which its grace period may change that. */
interface Ttls {
  readonly askedMs: number;
  /** --ttl */
  readonly flagMs: number | undefined;
  /** Covers the whole outage and the grace period. */
  readonly idealMs: number;
  readonly usualMs: number;
  readonly longestMs: number;
  /** The quarantine has cut the ttl, although the user has not bounded it. */
  readonly isCut: boolean;
}

/** A command survives an outage of this fraction of the requested ttl, if the ttl may grow enough. */
const OUTAGE_FRACTION = 0.5;
/** The fraction that remains if the ttl cannot grow. With it, the default grace fits into 10 s. */
const OUTAGE_FRACTION_MIN = 0.25;
/** If the default grace period does not fit, it gets this fraction of the available time, and an outage the rest. */
const GRACE_FRACTION = 1 / 3;
/** The step of the search for a long enough ttl. */
const TTL_GROWTH_FACTOR = 1.05;
/** Extensions per ttl. The library's three (K3) would leave too little time for an outage and the grace period. */
const EXTENSIONS_PER_TTL = 10;

const RAISE_QUARANTINE = "raise quarantineTtlMs, and any maxTtlMs,";

/** The plan for a command line, and the options of its locker. */
export function planJob(
  flags: NodeFlags,
  wanted: WantedGrace,
  defaultTtlMs?: number,
): GracePlan & { readonly options: LockerOptions } {
  const { options, ttlMs } = splitTtl(flags);
  const plan = planGrace(options, { ...wanted, ttlMs }, defaultTtlMs);
  const cut = `--ttl ${flags.ttl} is beyond the quarantine, so the ttl is ${formatDuration(plan.ttlMs)}: ${RAISE_QUARANTINE} in all clients`;
  const notices = plan.ttlMs < (ttlMs ?? 0) ? [cut, ...plan.notices] : plan.notices;
  // Under `trust`, the grace period may raise the ttl above the limit.
  return {
    ...plan,
    notices,
    options: options.maxTtlMs === undefined ? options : withLimitFor(plan.ttlMs, options),
  };
}

/** `defaultTtlMs` applies if neither --ttl nor the options give a ttl. */
export function planGrace(
  options: LockerOptions,
  wanted: WantedGrace,
  defaultTtlMs?: number,
  platform: NodeJS.Platform = process.platform,
): GracePlan {
  const settings = resolveOptions(options);
  const flagMs = wanted.ttlMs === undefined ? undefined : storedTtlMs(wanted.ttlMs, settings);
  const askedMs = flagMs ?? options.ttlMs ?? defaultTtlMs ?? settings.ttlMs;
  const { graceMs, isExplicit } = wanted;
  const isBounded = flagMs === undefined ? hasBound(options, settings) : flagMs <= settings.quarantineTtlMs;
  const ttls = ttlsOf({ graceMs, askedMs, flagMs, isBounded }, settings);
  if (ttls.isCut && canPause(defaultTtlMs, platform)) return { ttlMs: askedMs, graceMs, notices: [] };
  return (isExplicit ? withGrace : withDefaultGrace)(graceMs, ttls, settings);
}

/** Only `run` has a default ttl of its own, and pauses its command. Windows can't do that. */
function canPause(defaultTtlMs: number | undefined, platform: NodeJS.Platform): boolean {
  return defaultTtlMs !== undefined && platform !== "win32";
}

function ttlsOf(
  wanted: { graceMs: number; askedMs: number; flagMs: number | undefined; isBounded: boolean },
  settings: Settings,
): Ttls {
  const { graceMs, askedMs, flagMs, isBounded } = wanted;
  const { quarantineTtlMs, horizonMs } = settings;
  const idealMs = ttlCovering(graceMs + OUTAGE_FRACTION * askedMs, askedMs, settings);
  // A guarded command keeps to its --ttl, which is the quarantine of 0.7.0's same command.
  const longestMs = horizonMs === Infinity ? idealMs : Math.min(flagMs ?? idealMs, horizonMs);
  const usualMs = Math.min(flagMs ?? (isBounded ? quarantineTtlMs : Infinity), longestMs);
  return { askedMs, flagMs, idealMs, usualMs, longestMs, isCut: !isBounded && usualMs === horizonMs };
}

/** Whether the options or a quorum limit the ttl to the quarantine. */
function hasBound(options: LockerOptions, { mode, restartGuard }: Settings): boolean {
  if (restartGuard !== "trust" && mode === "quorum") return true;
  const given: Partial<Record<string, unknown>> = { ...options };
  return ["ttlMs", "maxTtlMs", "quarantineTtlMs"].some((name) => given[name] !== undefined);
}

/** The default grace period gives way to the outage: to the whole of it if the ttl is cut. */
function withDefaultGrace(graceMs: number, ttls: Ttls, rules: ValidityRules): GracePlan {
  const { askedMs, usualMs: ttlMs, isCut } = ttls;
  const plan = (longestMs: number) => ({ ttlMs, graceMs: Math.min(graceMs, longestMs), notices: [] });
  const spareMs = graceBeside(OUTAGE_FRACTION, ttlMs, askedMs, rules);
  if (isCut && spareMs > 0) return plan(spareMs);
  const roomyMs = graceBeside(OUTAGE_FRACTION_MIN, ttlMs, askedMs, rules);
  if (graceMs <= roomyMs) return plan(graceMs);
  return plan(Math.min(roomyMs, Math.floor(GRACE_FRACTION * survivableOutageMs(ttlMs, rules))));
}

/** The user's grace period raises the ttl if that makes it fit, and is shortened otherwise. */
function withGrace(graceMs: number, ttls: Ttls, rules: ValidityRules): GracePlan {
  const { askedMs, usualMs, longestMs } = ttls;
  const roomyMs = (ttlMs: number) => graceBeside(OUTAGE_FRACTION_MIN, ttlMs, askedMs, rules);
  if (graceMs <= roomyMs(usualMs)) return { ttlMs: usualMs, graceMs, notices: [] };
  const misfit = `--grace ${formatDuration(graceMs)} does not fit into a ttl of ${formatDuration(usualMs)}`;
  // With less to spare, one late extension would stop the command.
  const tightMs = survivableOutageMs(longestMs, rules) - extensionPauseMs(longestMs);
  if (graceMs <= Math.max(roomyMs(longestMs), tightMs)) {
    const notices = longestMs > usualMs ? [`${misfit}, so the ttl is ${formatDuration(longestMs)}`] : [];
    return { ttlMs: longestMs, graceMs, notices };
  }
  const notice = `${misfit}, so the grace is ${formatDuration(roomyMs(usualMs))}: ${remedyFor(ttls)}`;
  return { ttlMs: usualMs, graceMs: roomyMs(usualMs), notices: [notice] };
}

function remedyFor({ flagMs, idealMs }: Ttls): string {
  if (idealMs > QUARANTINE_TTL_MS_MAX) return "no quarantine is long enough for it";
  const raise = `${RAISE_QUARANTINE} to ${Math.ceil(idealMs / 1_000) * 1_000} in all clients`;
  return flagMs === undefined ? raise : "leave out --ttl";
}

/** The grace period that is left after an outage of this fraction of the ttl. */
function graceBeside(fraction: number, ttlMs: number, askedMs: number, rules: ValidityRules): number {
  return Math.max(0, Math.floor(survivableOutageMs(ttlMs, rules) - fraction * Math.min(ttlMs, askedMs)));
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
