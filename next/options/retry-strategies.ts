/** Retry strategies, which apply only when no release notice can arrive. */
import { warnOfSurplus, warnOfUnknownOptions } from "../call-forms.ts";
import { ConfigError, OptionRangeError } from "../errors.ts";
import { shown } from "../support/text.ts";
import { integer, number } from "./checks.ts";

/** The input of a retry strategy. */
export interface RetryState {
  /** Consecutive failures for the same reason, from 1. */
  readonly failures: number;
  /** `held`: another client holds the lock. `unreachable`: too few nodes can vote. */
  readonly why: "held" | "unreachable";
  /** Uniform in [0, 1), for jitter. */
  readonly chance: number;
}

/** Returns the delay before the next attempt, in ms, or undefined to give up. */
export type RetryFunction = (state: RetryState) => number | undefined;

/** The retry settings of redlock. */
export interface RedlockRetry {
  /** Attempts after the first; -1 for no limit. Integer, at least -1; default 10. */
  readonly retryCount?: number | undefined;
  /** The mean delay between attempts, in ms. At least 0; default 200. */
  readonly retryDelay?: number | undefined;
  /** How far a delay may differ from `retryDelay`, in ms. At least 0; default 100. */
  readonly retryJitter?: number | undefined;
}

/** A function, redlock's settings, or a list of delays in ms that each acquire runs through once. */
export type RetryStrategy = RetryFunction | Iterable<number> | RedlockRetry;

/**
 * Retries every `delayMs` (at least 0) ± `jitterMs` (0 … `delayMs`; default 0). Throws `OptionRangeError`.
 *
 * @example
 * import { fixedRetry } from "holdfast";
 *
 * await locker.using("report", { retry: fixedRetry(200, 50) }, () => console.log("working"));
 */
export function fixedRetry(delayMs: number, jitterMs: number = 0): RetryFunction {
  warnOfSurplus("fixedRetry", ["delayMs", "jitterMs"], arguments);
  number("delayMs", delayMs, NaN);
  number("jitterMs", jitterMs, NaN, { least: 0, most: delayMs });
  return ({ chance }) => delayMs + (2 * chance - 1) * jitterMs;
}

/**
 * Delays grow by `factor` (at least 1; default 2) from `initialMs` (default 10) to `maxMs` (default 1 000). `jitter` scales each to 0–100 %
 * (`"full"`, default), 50–100 % (`"equal"`) or 100 % (`"none"`). Throws `OptionRangeError` or `ConfigError`.
 *
 * @example
 * import { exponentialRetry } from "holdfast";
 *
 * await locker.using("report", { retry: exponentialRetry({ maxMs: 2_000 }) }, () => console.log("working"));
 */
export function exponentialRetry(
  options: {
    readonly initialMs?: number | undefined;
    readonly maxMs?: number | undefined;
    readonly factor?: number | undefined;
    readonly jitter?: "full" | "equal" | "none" | undefined;
  } = {},
): RetryFunction {
  warnOfUnknownOptions("exponentialRetry", options, ["initialMs", "maxMs", "factor", "jitter"]);
  const { initialMs = 10, maxMs = 1_000, factor = 2, jitter = "full" } = options;
  number("initialMs", initialMs, NaN);
  number("maxMs", maxMs, NaN, { least: initialMs, most: Infinity });
  if (!(factor >= 1)) throw new OptionRangeError("factor", "be a number of at least 1", factor);
  const least = { full: 0, equal: 0.5, none: 1 }[jitter];
  if (least === undefined) throw new ConfigError(`jitter must be full, equal or none, got ${shown(jitter)}`);
  return ({ failures, chance }) =>
    Math.min(initialMs * factor ** (failures - 1), maxMs) * (least + (1 - least) * chance);
}

/** Returns a factory, because each acquire needs its own state. */
export function retrying(strategy: unknown): () => RetryFunction {
  if (typeof strategy === "function") return () => strategy as RetryFunction;
  if (typeof strategy !== "object" || strategy === null)
    throw new ConfigError(
      `retry must be a function, an iterable of delays, or { retryCount, retryDelay, retryJitter }, got ${shown(strategy)}`,
    );
  if (Symbol.iterator in strategy) return fromList(strategy as Iterable<number>);
  return fromRedlock(strategy);
}

function fromList(delays: Iterable<number>): () => RetryFunction {
  const first: unknown = delays[Symbol.iterator]();
  if (first === delays)
    throw new ConfigError("retry must be iterable again for every acquire, got an iterator that runs once");
  return () => {
    const left = delays[Symbol.iterator]();
    return () => {
      const { done, value } = left.next();
      return done === true ? undefined : value;
    };
  };
}

const REDLOCK_NAMES = ["retryCount", "retryDelay", "retryJitter"];

function fromRedlock(strategy: RedlockRetry): () => RetryFunction {
  const unknown = Object.keys(strategy).find((name) => !REDLOCK_NAMES.includes(name));
  if (unknown !== undefined)
    throw new ConfigError(
      `retry has no option ${shown(unknown)}; valid names are ${REDLOCK_NAMES.join(", ")}`,
    );
  const { retryCount = 10, retryDelay = 200, retryJitter = 100 } = strategy;
  integer("retryCount", retryCount, NaN, { least: -1, most: Infinity });
  number("retryDelay", retryDelay, NaN);
  number("retryJitter", retryJitter, NaN);
  return () => {
    let left = retryCount === -1 ? Infinity : retryCount;
    return ({ chance }) =>
      left-- > 0 ? Math.max(0, retryDelay + (2 * chance - 1) * retryJitter) : undefined;
  };
}
