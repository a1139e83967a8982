/**
 * The times of a command's lock. One validity has to cover, in a row: the wait for the next extension, an outage, a grace
 * period, and a margin after SIGKILL. No flag makes it longer than a quarantine, which all clients share (C1).
 */
import { formatDuration, type Terms, termsOf } from "../../src/for-cli.ts";
import type { LockerOptions } from "../../src/index.ts";
import { withLimitFor } from "../flags.ts";

export interface Graces {
  /** From SIGTERM to SIGKILL while the lease stays valid. */
  readonly graceMs: number;
  /** The same if it isn't extended, or is lost. At most `graceMs`. */
  readonly outageGraceMs: number;
}

export interface JobTimes extends Graces {
  /** The ttl of the lease, which each extension asks for. */
  readonly ttlMs: number;
  /** From the end of one extension to the next. */
  readonly extendEveryMs: number;
  /** From SIGKILL to the end of the validity. */
  readonly marginMs: number;
}

export interface JobPlan extends JobTimes {
  readonly options: LockerOptions;
  /** Messages for the user, if --grace doesn't fit. */
  readonly notices: readonly string[];
}

export interface WantedTimes {
  /** --grace */
  readonly graceMs?: number | undefined;
  /** --ttl */
  readonly ttlMs?: number | undefined;
  /** The outage that the command should survive. A crashed holder's lock stays for that time and the grace period. */
  readonly outageMs: number;
}

const GRACE_MS = 5_000;
/** A command needs some time even to pass SIGTERM on. */
const GRACE_MS_MIN = 200;
/** Node's longest timer: 24 days. */
const GRACE_MS_MAX = 2 ** 31 - 1;
/** The part of a short validity that the outage keeps: the default grace period gives way further than the user's. */
const OUTAGE_SHARE = { usual: 2 / 3, besideFlag: 1 / 3 };
/** An outage may begin just before an extension, so with fewer the command survives a shorter one. More only add load. */
const EXTENSIONS_PER_TTL = 40;
const EXTEND_EVERY_MS_MIN = 50;
/** For a busy machine's late timers. */
const MARGIN_MS = 400;
const TTL_STEP_MS = 100;

export function planJob(options: LockerOptions, wanted: WantedTimes): JobPlan {
  const terms = termsOf(options);
  const { horizonMs } = terms;
  const graceMs = Math.min(Math.max(wanted.graceMs ?? GRACE_MS, GRACE_MS_MIN), GRACE_MS_MAX);
  const share = wanted.graceMs === undefined ? OUTAGE_SHARE.usual : OUTAGE_SHARE.besideFlag;
  const roomIn = (ttlMs: number) => roomMs(ttlMs, terms);
  const graceIn = (ttlMs: number) => roomIn(ttlMs) - Math.min(wanted.outageMs, share * roomIn(ttlMs));

  const givenMs = wanted.ttlMs ?? options.ttlMs;
  const limitMs = Math.min(horizonMs, "quarantineTtlMs" in options ? terms.quarantineTtlMs : terms.maxTtlMs);
  const usualMs = Math.min(limitMs, leastTtlMs(terms.ttlMs, roomIn, wanted.outageMs + graceMs));
  const askedMs = terms.storedTtlMs(givenMs ?? usualMs);
  const fittingMs = leastTtlMs(
    Math.min(askedMs, horizonMs),
    graceIn,
    wanted.graceMs === undefined ? 0 : graceMs,
  );
  const ttlMs = Math.max(askedMs, Math.min(fittingMs, horizonMs));

  const reliedMs = Math.min(ttlMs, horizonMs);
  const outageGraceMs = Math.min(graceMs, Math.floor(graceIn(reliedMs)));
  const misfit = `--grace ${formatDuration(graceMs)} does not fit into`;
  const notices = [
    ttlMs > askedMs &&
      `${misfit} a ttl of ${formatDuration(askedMs)}, so the ttl is ${formatDuration(ttlMs)}`,
    fittingMs > horizonMs &&
      `${misfit} the quarantine, so the grace in an outage is ${formatDuration(outageGraceMs)}: ${remedy(fittingMs, terms)}`,
  ].filter((notice) => notice !== false);
  const times = { ttlMs, graceMs, outageGraceMs, ...overheadOf(reliedMs, terms) };
  return { ...times, notices, options: withLimitFor(ttlMs, options) };
}

function remedy(fittingMs: number, { quarantineTtlMsMax }: Terms): string {
  if (fittingMs > quarantineTtlMsMax) return "no quarantine is long enough for it";
  return `raise quarantineTtlMs, and any maxTtlMs, to ${Math.ceil(fittingMs / 1_000) * 1_000} in all clients`;
}

/** The margin is never smaller than the lease's own guard, which ends the extensions. */
function overheadOf(ttlMs: number, { guardMs }: Terms): Pick<JobTimes, "extendEveryMs" | "marginMs"> {
  return {
    extendEveryMs: Math.max(EXTEND_EVERY_MS_MIN, ttlMs / EXTENSIONS_PER_TTL),
    marginMs: Math.max(guardMs(ttlMs), Math.min(MARGIN_MS, ttlMs / 8)),
  };
}

/** From the start of an outage to SIGKILL. */
function roomMs(ttlMs: number, terms: Terms): number {
  const { extendEveryMs, marginMs } = overheadOf(ttlMs, terms);
  return terms.validityMs(ttlMs) - extendEveryMs - marginMs;
}

/** `timeIn` grows more slowly than the ttl, so a step by the shortfall doesn't overshoot. */
function leastTtlMs(fromMs: number, timeIn: (ttlMs: number) => number, neededMs: number): number {
  let ttlMs = fromMs;
  while (timeIn(ttlMs) < neededMs) ttlMs += Math.ceil((neededMs - timeIn(ttlMs)) / TTL_STEP_MS) * TTL_STEP_MS;
  return ttlMs;
}
