/**
 * Chooses the ttl and the grace period for a command's lock. The ttl must cover the extension interval, a server outage and the grace
 * period in a row. The command runs only while its lease is valid, which is for at most a quarantine after an extension (K13). So the
 * ttl stays within the quarantine, or the command is paused beyond it (E6). Only the user's own grace lengthens the quarantine.
 */
import { guardMs, validityMs, type ValidityRules } from "../../src/clock/validity.ts";
import type { LockerOptions } from "../../src/index.ts";
import { leastFenceTtlMs } from "../../src/options/safety-terms.ts";
import { resolveOptions, type Settings } from "../../src/options/settings.ts";
import { formatDuration, lockerOptions, type NodeFlags, splitLongTtl } from "../flags.ts";

export interface GracePlan {
  readonly graceMs: number;
  readonly ttlMs: number;
  /** Options that let the command's locker take this ttl. */
  readonly limits: Partial<Pick<Settings, "maxTtlMs" | "quarantineTtlMs" | "fenceTtlMs">>;
  /** A message for the user, if the plan differs from --grace or --ttl. */
  readonly notice: string | undefined;
}

export interface WantedGrace {
  readonly graceMs: number;
  /** False for the default of --grace, which is shortened without a notice. */
  readonly isExplicit: boolean;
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

/** The plan for a command line, and the options of its locker. A command that must get its --grace relies on all of its --ttl. */
export function planJob(
  flags: NodeFlags,
  wanted: WantedGrace,
  defaultTtlMs?: number,
): Omit<GracePlan, "limits"> & { readonly options: LockerOptions } {
  const { options, longTtlMs } = wanted.isExplicit ? { options: lockerOptions(flags) } : splitLongTtl(flags);
  const { limits, ...plan } = planGrace(options, wanted, defaultTtlMs);
  const job = { ...plan, options: { ...options, ...limits } };
  if (longTtlMs === undefined) return job;
  if (canPause(defaultTtlMs, process.platform)) return { ...job, ttlMs: longTtlMs };
  const remedy = "raise quarantineTtlMs, and any maxTtlMs, in all clients";
  const notice = `--ttl ${flags.ttl} is beyond the quarantine, so the ttl is ${formatDuration(plan.ttlMs)}: ${remedy}`;
  return { ...job, notice };
}

/** A command with a default ttl of its own is paused in doubt, except on Windows, which can't do that. */
function canPause(defaultTtlMs: number | undefined, platform: NodeJS.Platform): boolean {
  return defaultTtlMs !== undefined && platform !== "win32";
}

/** `defaultTtlMs` applies if the options have no ttl. */
export function planGrace(
  options: LockerOptions,
  wanted: WantedGrace,
  defaultTtlMs?: number,
  platform: NodeJS.Platform = process.platform,
): GracePlan {
  const settings = resolveOptions(options);
  const askedTtlMs = options.ttlMs ?? defaultTtlMs ?? settings.ttlMs;
  const idealTtlMs = ttlCovering(() => wanted.graceMs + OUTAGE_FRACTION * askedTtlMs, askedTtlMs, settings);
  const ideal = { graceMs: wanted.graceMs, ttlMs: idealTtlMs, limits: {}, notice: undefined };
  if (isBounded(options, settings)) return withinQuarantine(wanted, askedTtlMs, idealTtlMs, settings);
  if (settings.restartGuard === "trust" || wanted.isExplicit)
    return { ...ideal, limits: limitsFor(idealTtlMs, settings) };
  if (canPause(defaultTtlMs, platform)) return ideal;
  // The default grace period gives way to the outage.
  const { ttlMs } = settings;
  const spareMs = Math.floor(survivableOutageMs(ttlMs, settings) - OUTAGE_FRACTION * ttlMs);
  if (spareMs <= 0) return withinQuarantine(wanted, ttlMs, ttlMs, settings);
  return { ...ideal, ttlMs, graceMs: Math.min(wanted.graceMs, spareMs) };
}

function withinQuarantine(
  wanted: WantedGrace,
  askedTtlMs: number,
  idealTtlMs: number,
  settings: Settings,
): GracePlan {
  const { graceMs } = wanted;
  const plan = (ttlMs: number) => ({ graceMs, ttlMs, limits: limitsFor(ttlMs, settings), notice: undefined });
  const ttlMs = Math.min(idealTtlMs, settings.quarantineTtlMs);
  const availableMs = survivableOutageMs(ttlMs, settings);
  const roomyGraceMs = Math.max(
    0,
    Math.floor(availableMs - OUTAGE_FRACTION_MIN * Math.min(ttlMs, askedTtlMs)),
  );
  if (graceMs <= roomyGraceMs) return plan(ttlMs);
  if (!wanted.isExplicit)
    return { ...plan(ttlMs), graceMs: Math.min(roomyGraceMs, Math.floor(GRACE_FRACTION * availableMs)) };

  const misfit = `--grace ${formatDuration(graceMs)} does not fit into a ttl of ${formatDuration(ttlMs)}`;
  if (settings.restartGuard === "trust")
    return { ...plan(idealTtlMs), notice: `${misfit}, so the ttl is ${formatDuration(idealTtlMs)}` };
  // With less to spare, one late extension would stop the command.
  const maxGraceMs = Math.max(roomyGraceMs, Math.floor(availableMs - extensionPauseMs(ttlMs)));
  if (graceMs <= maxGraceMs) return plan(ttlMs);
  const neededMs = ttlCovering((longerMs) => graceMs + OUTAGE_FRACTION_MIN * longerMs, ttlMs, settings);
  const neededS = Math.ceil(neededMs / 1_000);
  const remedy = `give --ttl ${neededS}s, and a maxTtlMs of ${neededS * 1_000} to the programs that share the key`;
  const notice = `${misfit}, so the grace is ${formatDuration(roomyGraceMs)}: ${remedy}`;
  return { ...plan(ttlMs), graceMs: roomyGraceMs, notice };
}

/** Whether the options or a quorum limit the ttl to the quarantine. */
function isBounded(options: LockerOptions, { mode, restartGuard }: Settings): boolean {
  if (restartGuard !== "trust" && (mode === "quorum" || "restartGuard" in options)) return true;
  const given: Partial<Record<string, unknown>> = { ...options };
  return ["ttlMs", "maxTtlMs", "quarantineTtlMs"].some((name) => given[name] !== undefined);
}

function limitsFor(ttlMs: number, settings: Settings): GracePlan["limits"] {
  // `quarantineTtlMs` would follow `maxTtlMs`, and other clients would report `mixed-options`.
  if (ttlMs > settings.maxTtlMs) return { maxTtlMs: ttlMs, quarantineTtlMs: settings.quarantineTtlMs };
  if (ttlMs <= settings.horizonMs) return {};
  const fenceTtlMs = Math.max(settings.fenceTtlMs, leastFenceTtlMs(ttlMs));
  return { quarantineTtlMs: ttlMs, ...(settings.hasFenceTtl && { fenceTtlMs }) };
}

/** Raises `minTtlMs` until a command has `neededMs(ttlMs)` between the start of an outage and SIGKILL. */
function ttlCovering(neededMs: (ttlMs: number) => number, minTtlMs: number, rules: ValidityRules): number {
  let ttlMs = minTtlMs;
  while (survivableOutageMs(ttlMs, rules) < neededMs(ttlMs)) ttlMs = Math.ceil(ttlMs * TTL_GROWTH_FACTOR);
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
