/**
 * Each check returns the value or its default, or throws an error that names the option, the rule and the value.
 * Trusted: the kernel relies on this file to reject options that are out of range, or unsafe together.
 */
import { defaultMaxListeners, getMaxListeners, setMaxListeners } from "node:events";

import { ConfigError, OptionRangeError } from "../errors.ts";
import { mayBeNote, mayBeOwner } from "../table/holder.ts";
import { shown } from "../support/text.ts";
import { didYouMean } from "./suggestion.ts";

/** Rejects unknown option names and an invalid `signal`. The compiler ensures that `known` lists every option. */
export function namedOptions<Options>(
  options: Options,
  known: Record<keyof NoInfer<Options>, unknown>,
): Options {
  if (typeof options === "number")
    throw new ConfigError(
      `options must be an object, got ${options}; valid names are ${Object.keys(known).join(", ")}`,
    );
  if (!isObject(options)) throw new ConfigError(`options must be an object, got ${shown(options)}`);
  for (const name in options) {
    if (Object.hasOwn(known, name)) continue;
    const names = Object.keys(known);
    throw new ConfigError(
      `unknown option ${shown(name)}; valid names are ${names.join(", ")}${didYouMean(name, names)}`,
    );
  }
  if (options["signal"] !== undefined) checkSignal(options["signal"]);
  return options;
}

export function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === "object" && value !== null;
}

export function checkFunction(option: string, value: unknown): void {
  if (typeof value !== "function") throw new OptionRangeError(option, "be a function", value);
}

/** Checks the shape, not the class: tests often use the AbortSignal of a simulated DOM. */
function checkSignal(signal: unknown): void {
  if (!(
    isObject(signal) &&
    "aborted" in signal &&
    "throwIfAborted" in signal &&
    "addEventListener" in signal
  ))
    throw new ConfigError(`signal must be an AbortSignal, got ${shown(signal)}`);
  // Many acquires may share one signal, and Node warns above ten listeners.
  if (signal instanceof EventTarget && getMaxListeners(signal) === defaultMaxListeners)
    setMaxListeners(LISTENERS_MAX, signal);
}

const LISTENERS_MAX = 10_000;

interface Range {
  readonly least: number;
  readonly most: number;
  /** The options that `least` and `most` come from. */
  readonly leastName?: string;
  readonly mostName?: string | undefined;
}

export const AT_LEAST_0: Range = { least: 0, most: Infinity };
export const AT_LEAST_1: Range = { least: 1, most: Infinity };
export const COUNT: Range = { least: 0, most: Number.MAX_SAFE_INTEGER };

export function number(
  option: string,
  value: unknown,
  fallback: number,
  { least, most, leastName, mostName }: Range = AT_LEAST_0,
  kind: "a number" | "an integer" = "a number",
): number {
  const chosen = value ?? fallback;
  const isOfKind = typeof chosen === "number" && (kind === "a number" || Number.isInteger(chosen));
  if (isOfKind && chosen >= least && chosen <= most) return chosen;
  const named = (bound: number, name?: string) => (name === undefined ? `${bound}` : `${name} (${bound})`);
  const from = named(least, leastName);
  const range = most === Infinity ? `of at least ${from}` : `from ${from} to ${named(most, mostName)}`;
  throw new OptionRangeError(option, `be ${kind} ${range}`, value);
}

export function integer(option: string, value: unknown, fallback: number, range: Range): number {
  return number(option, value, fallback, range, "an integer");
}

export function text(option: string, value: unknown, fallback: string): string {
  const chosen = value ?? fallback;
  if (typeof chosen !== "string" || !chosen.isWellFormed())
    throw new ConfigError(`${option} must be well-formed text, got ${shown(value)}`);
  return chosen;
}

export function flag(option: string, value: unknown, fallback: boolean): boolean {
  const chosen = value ?? fallback;
  if (typeof chosen !== "boolean")
    throw new ConfigError(`${option} must be true or false, got ${shown(value)}`);
  return chosen;
}

export function oneOf<T extends string>(option: string, value: unknown, allowed: readonly T[]): T {
  const found = allowed.find((each) => each === value);
  if (found === undefined)
    throw new ConfigError(`${option} must be one of ${allowed.join(", ")}, got ${shown(value)}`);
  return found;
}

const OWNER_LENGTH_MAX = 128;
const NOTE_LENGTH_MAX = 200;

export function checkOwner(owner: unknown, option = "owner"): string {
  const value = text(option, owner, "");
  if (value.length > 0 && value.length <= OWNER_LENGTH_MAX && mayBeOwner(value)) return value;
  throw new OptionRangeError(option, `be 1 to ${OWNER_LENGTH_MAX} printable characters without #`, owner);
}

export function checkNote(note: unknown): string | undefined {
  if (note === undefined) return undefined;
  const value = text("note", note, "");
  if (value.length > 0 && value.length <= NOTE_LENGTH_MAX && mayBeNote(value)) return value;
  throw new OptionRangeError("note", `be 1 to ${NOTE_LENGTH_MAX} printable characters`, note);
}
