/**
 * Checks the keys and options of one call, before any node is asked.
 * Trusted: the kernel relies on this file to pass the user's keys, options and tokens on unchanged.
 */
import type { Clock } from "../clock/clock.ts";
import { checkSlots } from "../cluster/slots.ts";
import { STORED_TTL_MS, storedTtlMs, ttlThatLastsMs } from "../clock/validity.ts";
import { lastingMs, type Stamp, validityMs } from "../rules.ts";
import { DAY_MS } from "../clock/unref.ts";
import { ConfigError, OptionRangeError } from "../errors.ts";
import { LockKeys } from "../lease/lock-keys.ts";
import type { LeaseRequest, LeaseToken } from "../lease/terms.ts";
import type { Wait } from "../waiting/patience.ts";
import { isReserved, KEY_BYTES_MAX, LOCK_NAME_RULE, slotIn } from "../table/names.ts";
import { checkCallOptions, KEYS_MAX, type UsingOptions } from "../options/call-options.ts";
import { AT_LEAST_0, AT_LEAST_1, checkNote, checkOwner, number } from "../options/checks.ts";
import type { AcquireOptions } from "../options/options.ts";
import { type RetryFunction, retrying } from "../options/retry-strategies.ts";
import { checkTtl, outageMsOf, type Settings } from "../options/settings.ts";
import type { Wish } from "../quorum/lock.ts";
import { shownName } from "../support/text.ts";

/** `ttlMs` and `minValidityMs` apply to the lock, and include `lockDelayMs` and `reserveMs`. */
export interface AcquireCall extends Wish, LeaseRequest, Wait {
  /** Without prefix, in the order of `nodeKeys`. */
  readonly keys: readonly string[];
  readonly holdAtLeastMs: number;
  /** The try is one step of a semaphore's call that may wait, and so has hardly any patience of its own. */
  readonly isBrief?: boolean;
  /** Another process may end the lock, so later calls ask the nodes instead of waiting for the lease in the local queue. */
  readonly leavesQueue?: boolean;
  readonly askedTtlMs: number;
  readonly signal: AbortSignal | undefined;
  readonly retry: RetryFunction | undefined;
  readonly agent?: Agent | undefined;
}

/** Makes a call on behalf of whichever caller is next. */
export interface Agent {
  /** An attempt begins, and locks on that caller's terms. */
  nextTerms(): LockTerms;
  onDenied(): void;
  /** Emits `acquired` in the async context of the caller that gets the lease. */
  inCallerContext(emit: () => void): void;
}

/** What decides whether a lease suits a call, apart from its keys. */
export const LOCK_TERMS = [
  "owner",
  "note",
  "ttlMs",
  "askedTtlMs",
  "shortTtlMs",
  "minValidityMs",
  "lockDelayMs",
  "reserveMs",
  "autoExtend",
  "mayBeDropped",
  "maxBlockMs",
  "maxHoldMs",
  "holdAtLeastMs",
] as const;
export type LockTerms = Pick<AcquireCall, (typeof LOCK_TERMS)[number]>;

/** A single try bypasses the local queue. */
export function isSingleTry({ once, waitMs }: AcquireCall): boolean {
  return once || waitMs === 0;
}

/** One try on behalf of a call, which is the call itself if that doesn't wait. */
export function tryOf(call: AcquireCall): AcquireCall {
  if (isSingleTry(call)) return call;
  const waitMs = Math.min(call.waitMs, BRIEF_MS);
  return { ...call, once: true, isBrief: true, waitMs, isBounded: true };
}

/** The bound of one step of a call that waits in other ways. */
const BRIEF_MS = 100;

export const NO_OPTIONS: AcquireOptions = {};

interface CallTerms {
  readonly once: boolean;
  /** A body needs automatic extension whatever its ttl, and more initial validity. */
  readonly runsBody: boolean;
}

export type CallKind = (keys: unknown, options?: unknown) => AcquireCall;

function callKind(settings: Settings, clock: Clock, terms: CallTerms): CallKind {
  /** The template for calls without options. */
  let defaultTemplate: AcquireCall | undefined;
  try {
    defaultTemplate = callTemplate(NO_OPTIONS, terms, settings);
  } catch {
    // The locker's `minValidityMs` may need a longer ttl. Only calls that lack one get the error.
  }
  return (keys, given = NO_OPTIONS) => {
    if (settings.readOnly) throw new ConfigError("a locker with the option readOnly acquires nothing");
    const options: UsingOptions = given === NO_OPTIONS ? NO_OPTIONS : checkCallOptions(given);
    checkKeys(keys, settings.nodePrefixes);
    const asked = new LockKeys(keys, options, settings);
    if (settings.mode === "cluster") checkSlots(asked.keys, settings.nodePrefixes[0] ?? "");
    const call =
      (options === NO_OPTIONS ? defaultTemplate : undefined) ?? callTemplate(options, terms, settings);
    if (options.shared !== undefined) checkShared(options.shared, asked.keys);
    const retry = (options.retry === undefined ? settings.retry : retrying(options.retry))?.();
    const { nodeKeys, sharedKeys } = asked;
    return { ...call, asked, keys: asked.keys, nodeKeys, sharedKeys, retry, began: clock.coarseNow() };
  };
}

/** The same call for other keys, all exclusive. The caller has checked them. */
export function withKeys(call: AcquireCall, keys: readonly string[], settings: Settings): AcquireCall {
  const asked = new LockKeys(keys, NO_OPTIONS, settings);
  return { ...call, asked, keys: asked.keys, nodeKeys: asked.nodeKeys, sharedKeys: asked.sharedKeys };
}

/** `work`: one try, and a body under its lease. */
export type CallKinds = Readonly<Record<"acquire" | "attempt" | "using" | "work", CallKind>>;

export function callKindsOf(settings: Settings, clock: Clock): CallKinds {
  return {
    acquire: callKind(settings, clock, { once: false, runsBody: false }),
    attempt: callKind(settings, clock, { once: true, runsBody: false }),
    using: callKind(settings, clock, { once: false, runsBody: true }),
    work: callKind(settings, clock, { once: true, runsBody: true }),
  };
}

const NO_KEYS = new LockKeys([], NO_OPTIONS, { keyPrefix: "" });

/** Lists every field, so that all calls have one shape. */
function callTemplate(options: UsingOptions, terms: CallTerms, settings: Settings): AcquireCall {
  if (options.within !== undefined && !terms.runsBody)
    throw new ConfigError(
      "within is an option of using and tryUsing; acquire always creates a lease of its own",
    );
  const { askedTtlMs, maxBlockMs, inThread } = blockingOf(options, settings);
  const maxHoldMs = number("maxHoldMs", options.maxHoldMs, Infinity, AT_LEAST_1);
  const wanted = { ttlMs: storedTtlMs(askedTtlMs, settings), maxHoldMs };
  const minValidityMs = minValidityOf(options, wanted, terms, settings);
  const ttlMs = ttlWithinMaxHold(wanted, minValidityMs, settings);
  const lockDelayMs = lockDelayOf(options, wanted.ttlMs, settings);
  const renewal = renewalOf(options, terms.runsBody);
  const reserveMs = lastingMs(ttlMs + lockDelayMs, settings) - lastingMs(ttlMs, settings);
  const waitMs = number("waitMs", options.waitMs, settings.waitMs, AT_LEAST_0);
  return {
    asked: NO_KEYS,
    keys: NO_KEYS.keys,
    nodeKeys: NO_KEYS.nodeKeys,
    sharedKeys: undefined,
    owner: options.owner === undefined ? settings.owner : checkOwner(options.owner),
    note: checkNote(options.note),
    ttlMs: ttlMs + lockDelayMs,
    askedTtlMs,
    minValidityMs: minValidityMs + validityMs(ttlMs + lockDelayMs, settings) - validityMs(ttlMs, settings),
    lockDelayMs,
    reserveMs,
    shortTtlMs: askedTtlMs < wanted.ttlMs && !renewal.autoExtend ? askedTtlMs : undefined,
    cannotBeTold: false,
    waitMs,
    isBounded: waitMs > 0 && (options.waitMs !== undefined || settings.hasWait),
    outageMs: terms.once || waitMs === 0 ? outageMsOf(settings) : settings.defaultWaitMs,
    autoExtend: renewal.autoExtend,
    mayBeDropped: renewal.mayBeDropped,
    maxBlockMs,
    inThread,
    maxHoldMs,
    holdAtLeastMs: holdAtLeastOf(options, settings),
    once: terms.once,
    isBrief: false,
    leavesQueue: false,
    signal: options.signal,
    began: 0,
    retry: undefined,
    agent: undefined,
  };
}

export function maxBlockMsOf({ maxBlockMs }: Pick<AcquireOptions, "maxBlockMs">): number {
  return number("maxBlockMs", maxBlockMs, 0, { least: 0, most: DAY_MS });
}

/** In memory mode, a blocked thread has no rival and its locks end with it, so a longer ttl replaces the thread. */
function blockingOf(options: AcquireOptions, settings: Settings) {
  const { ttlMs = settings.askedTtlMs, autoExtend } = options;
  const maxBlockMs = maxBlockMsOf(options);
  checkTtl(settings, ttlMs);
  if (maxBlockMs > 0 && autoExtend === false)
    throw new OptionRangeError("maxBlockMs", "be omitted with autoExtend: false", maxBlockMs);
  if (settings.mode !== "memory") return { askedTtlMs: ttlMs, maxBlockMs, inThread: maxBlockMs > 0 };
  // A block may begin just before an extension.
  const askedTtlMs = ttlMs + Math.ceil(2 * maxBlockMs);
  if (askedTtlMs <= settings.maxTtlMs) return { askedTtlMs, maxBlockMs, inThread: false };
  const rule = `be at most half of maxTtlMs − ttlMs in memory mode (${settings.maxTtlMs} − ${ttlMs})`;
  throw new OptionRangeError("maxBlockMs", rule, maxBlockMs);
}

/** A lease renews unless its call chose a time limit. If nothing asked for that, it warns when the program drops it. */
export function renewalOf(
  { autoExtend, ttlMs, maxBlockMs = 0 }: AcquireOptions,
  runsBody: boolean,
): { autoExtend: boolean; mayBeDropped: boolean } {
  const mayBeDropped = !runsBody && autoExtend === undefined && (ttlMs === undefined || maxBlockMs > 0);
  return { autoExtend: autoExtend ?? (runsBody || mayBeDropped), mayBeDropped };
}

/** One request reads or locks all slots of a semaphore; more would block the node for too long. */
export const PERMITS_MAX = 1_000;

/** Checks the keys of one lock. A lease on many permits may exceed KEYS_MAX, and its token must pass `adopt` and `verify`. */
export function checkKeys(
  keys: unknown,
  prefixes: readonly string[],
): asserts keys is string | readonly string[] {
  if (typeof keys === "string") return checkKey(keys, prefixes);
  const list: readonly unknown[] = Array.isArray(keys) ? keys : [keys];
  if (list.length === 0 || (list.length > KEYS_MAX && !areSlots(list)))
    throw new OptionRangeError("keys", `be 1 to ${KEYS_MAX} keys`, list.length);
  for (const key of list) checkKey(key, prefixes);
}

function areSlots(keys: readonly unknown[]): boolean {
  return (
    keys.length <= PERMITS_MAX && keys.every((key) => typeof key === "string" && slotIn(key) !== undefined)
  );
}

/** Checks the key with each prefix. A lock on one of the library's own keys would exclude no client. */
export function checkKey(key: unknown, prefixes: readonly string[]): asserts key is string {
  if (typeof key !== "string" || key === "") throw new OptionRangeError("key", "be a non-empty string", key);
  if (!key.isWellFormed()) throw new OptionRangeError("key", "be well-formed Unicode", key);
  for (const prefix of prefixes) {
    const nodeKey = prefix + key;
    if (3 * nodeKey.length > KEY_BYTES_MAX && Buffer.byteLength(nodeKey) > KEY_BYTES_MAX)
      throw new OptionRangeError("key", `be at most ${KEY_BYTES_MAX} bytes, prefix included`, key);
    if (!isReserved(nodeKey)) continue;
    const name = nodeKey === key ? "" : `, which is ${shownName(nodeKey)} on the nodes`;
    throw new ConfigError(`key must ${LOCK_NAME_RULE}, got ${shownName(key)}${name}`);
  }
}

export function nodeKeyOf(key: unknown, settings: Settings): string {
  checkKey(key, settings.nodePrefixes);
  if (settings.mode === "cluster") checkSlots([key], settings.nodePrefixes[0] ?? "");
  return settings.keyPrefix + key;
}

function checkShared(shared: unknown, keys: readonly string[]): void {
  if (typeof shared === "boolean") return;
  if (!Array.isArray(shared) || !shared.every((key) => keys.includes(key)))
    throw new OptionRangeError("shared", "be true, false, or an array of keys of the call", shared);
}

function lockDelayOf({ lockDelayMs = 0 }: AcquireOptions, askedTtlMs: number, settings: Settings): number {
  const { maxTtlMs } = settings;
  const most = maxTtlMs - askedTtlMs;
  if (Number.isInteger(lockDelayMs) && lockDelayMs >= 0 && lockDelayMs <= most) return lockDelayMs;
  const rule = `be an integer from 0 to maxTtlMs − ttlMs (${maxTtlMs} − ${askedTtlMs} = ${most})`;
  throw new OptionRangeError("lockDelayMs", rule, lockDelayMs);
}

/** No node keeps a lock for longer than `maxTtlMs` without an extension. */
function holdAtLeastOf({ holdAtLeastMs = 0 }: AcquireOptions, settings: Settings): number {
  const { maxTtlMs } = settings;
  if (typeof holdAtLeastMs === "number" && holdAtLeastMs >= 0 && holdAtLeastMs <= maxTtlMs)
    return holdAtLeastMs;
  throw new OptionRangeError("holdAtLeastMs", `be a number from 0 to maxTtlMs (${maxTtlMs})`, holdAtLeastMs);
}

type Wanted = Pick<AcquireCall, "ttlMs" | "maxHoldMs">;

/** A short `maxHoldMs` shortens the ttl, so the lock ends soon after a crashed holder. */
function ttlWithinMaxHold({ ttlMs, maxHoldMs }: Wanted, minValidityMs: number, settings: Settings): number {
  if (maxHoldMs === Infinity) return ttlMs;
  const neededMs = Math.max(maxHoldMs, minValidityMs + votingMs(settings));
  return Math.min(ttlMs, Math.max(STORED_TTL_MS.least, ttlThatLastsMs(neededMs, settings)));
}

/** An attempt takes one node timeout at most; the rest is for a busy process. */
function votingMs({ nodeTimeoutMs }: Settings): number {
  return 2 * nodeTimeoutMs;
}

/** A body needs half the ttl or horizon, at most 90 % of the possible validity. A short `maxHoldMs` lowers that. */
function minValidityOf(
  { minValidityMs }: AcquireOptions,
  { ttlMs, maxHoldMs }: Wanted,
  { runsBody }: CallTerms,
  settings: Settings,
): number {
  const mostMs = validityMs(ttlMs, settings);
  const [limit, limitMs] =
    settings.isGuarded && ttlMs > settings.horizonMs
      ? ["quarantineTtlMs", settings.horizonMs]
      : ["ttlMs", ttlMs];
  const given = minValidityMs ?? settings.minValidityMs;
  if (given === undefined) {
    const usualMs = runsBody ? Math.min(limitMs / 2, 0.9 * mostMs) : limitMs / 10;
    return Math.min(usualMs, Math.max(maxHoldMs / 10, maxHoldMs - votingMs(settings)));
  }
  const asked = number("minValidityMs", given, 0, AT_LEAST_0);
  if (asked <= mostMs) return asked;
  const rule = `be at most what a ${limit} of ${limitMs} leaves as validity (${mostMs}), or nothing could be granted`;
  throw new OptionRangeError("minValidityMs", rule, asked);
}

export function checkToken(token: LeaseToken): LeaseToken {
  const { holder, fence, keeper = "-", stamps = [] } = token ?? {};
  const isStamp = (stamp: Stamp | null) =>
    stamp === null || (typeof stamp?.name === "string" && Number.isSafeInteger(stamp.mark));
  const isHolder =
    typeof holder === "string" &&
    /^[^\n]+$/.test(holder) &&
    typeof keeper === "string" &&
    /^[^\s!]+$/.test(keeper);
  const isFine = isHolder && Number.isSafeInteger(fence) && Array.isArray(stamps) && stamps.every(isStamp);
  if (!isFine) throw new OptionRangeError("token", "be a token that `lease.detach` returned", token);
  return token;
}
