/**
 * JavaScript drops arguments that a function doesn't take, and other lock libraries take other ones. A call is refused if that would skip
 * its work or weaken its exclusion. Otherwise it goes on, with one warning.
 * Trusted: the kernel relies on this file to pass the user's keys, options and tokens on unchanged.
 */
import { ConfigError } from "./errors.ts";
import { shown } from "./support/text.ts";
import { warnOnce } from "./support/warn-once.ts";

export interface CallForm {
  /** The names of the parameters. `options` may be left out before `body`. */
  readonly takes: readonly string[];
  /** The call acquires and returns a promise, so it can be refused. Any other always goes on: a release must not be skipped. */
  readonly acquires?: true;
  /** Every surplus argument is refused. */
  readonly isStrict?: true;
  /** Options that its type allows although they have no effect, each with the reason. */
  readonly ignores?: Readonly<Record<string, string>>;
}

type Method = (...args: never[]) => unknown;
type MethodName<T> = { [Name in keyof T & string]: T[Name] extends Method ? Name : never }[keyof T & string];

/** The compiler demands a form for every public method. */
export type CallForms<T> = Readonly<Record<MethodName<T>, CallForm>>;

export const NO_ARGUMENTS: CallForm = { takes: [] };

/** Wraps each method that the class itself defines. */
export function checkCalls<T extends object>(prototype: T, forms: CallForms<T>): void {
  for (const [name, form] of Object.entries<CallForm>(forms)) {
    if (!Object.hasOwn(prototype, name)) continue;
    const method = Reflect.get(prototype, name) as Method;
    const checked = function (this: T, ...given: unknown[]): unknown {
      const refusal = checkCall(name, form, given);
      return refusal ? Promise.reject(refusal) : Reflect.apply(method, this, given);
    };
    Object.defineProperties(checked, { name: { value: name }, length: { value: method.length } });
    Object.defineProperty(prototype, name, { value: checked });
  }
}

function checkCall(name: string, form: CallForm, given: readonly unknown[]): ConfigError | undefined {
  const { takes, acquires, ignores } = form;
  const at = takes.indexOf("options");
  const lacksOptions = takes[at + 1] === "body" && typeof given[at] === "function";
  const options = at < 0 || lacksOptions ? undefined : given[at];
  if (acquires && isMisplaced(options))
    return new ConfigError(
      `options must be an object, got ${shown(options)}: ${rightForm(name, form, options)}`,
    );
  if (ignores && options) warnOfIgnored(name, ignores, options);
  const count = takes.length - Number(lacksOptions);
  return given.length > count ? checkSurplus(name, form, surplusOf(given, count)) : undefined;
}

function isMisplaced(options: unknown): boolean {
  return typeof options === "number" || typeof options === "function" || typeof options === "string";
}

function checkSurplus(name: string, form: CallForm, surplus: readonly unknown[]): ConfigError | undefined {
  if (surplus.length === 0) return undefined;
  const needed = form.acquires && surplus.find((each) => form.isStrict ?? isNeeded(each));
  const dropped = needed ?? surplus[0];
  const [value, advice] = [shown(dropped), rightForm(name, form, dropped)];
  const rule =
    form.takes.at(-1) === "body"
      ? "its options before the body and nothing after it"
      : "nothing after its options";
  if (needed !== undefined) return new ConfigError(`${name} takes ${rule}, got ${value}: ${advice}`);
  warnOfArgument(`${name} ignores ${value} as a surplus argument: ${advice}`, name + form.takes.join());
  return undefined;
}

/** The arguments beyond the first `count`, except for the index and the array that `map` and `forEach` add. */
export function surplusOf(given: readonly unknown[], count: number): unknown[] {
  const [item, index, list] = given;
  if (typeof index === "number" && Array.isArray(list) && list[index] === item) return [];
  return given.slice(count).filter((each) => each !== undefined && each !== null);
}

/** A function would never run. Without one of these options, work would run that was to be skipped or kept out. */
function isNeeded(argument: unknown): boolean {
  if (typeof argument === "function") return true;
  const { waitMs, holdAtLeastMs, lockDelayMs, all, permits } = argument as Record<string, unknown>;
  return waitMs === 0 || Boolean(holdAtLeastMs || lockDelayMs || all) || Number(permits) > 1;
}

function rightForm(name: string, { takes, acquires }: CallForm, dropped: unknown): string {
  const form = `write ${name}(${takes.join(", ")})`;
  if (!acquires) return form;
  if (typeof dropped === "number") return `${form}, and name the number in the options`;
  const wantsBody = typeof dropped === "function" && !takes.includes("body");
  return wantsBody ? `${form} and await it, or let using run the function under the lock` : form;
}

function warnOfIgnored(name: string, ignores: Readonly<Record<string, string>>, options: object): void {
  for (const option in ignores) {
    const value = (options as Record<string, unknown>)[option];
    // `waitMs: 0` and `reentrant: false` say what the call does anyway.
    const isAsked = option === "awaitRelease" ? value === false : Boolean(value);
    if (isAsked) warnOfArgument(`${name} ignores ${option}: ${ignores[option]}`, option + ignores[option]);
  }
}

/** For a function that takes only options. */
export function warnOfUnknownOptions(name: string, options: unknown, known: readonly string[]): void {
  if (options === undefined || options === null) return;
  const unknown =
    typeof options === "object" ? Object.keys(options).find((key) => !known.includes(key)) : options;
  if (unknown !== undefined)
    warnOfArgument(`${name} ignores ${shown(unknown)}: write ${name}({ ${known.join(", ")} })`, name);
}

/** For a function that is no method. */
export function warnOfSurplus(name: string, takes: readonly string[], given: ArrayLike<unknown>): void {
  checkSurplus(name, { takes }, surplusOf(Array.from(given), takes.length));
}

export function warnOfArgument(message: string, topic: string): void {
  warnOnce("HOLDFAST_ARGUMENT", message, topic);
}
