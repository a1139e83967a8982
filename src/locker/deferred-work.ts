/** A lock ends with its body, so it cannot protect work that the body only returns: generators, streams and Observables run when consumed. */
import { warn } from "../support/callbacks.ts";
import { ConfigError } from "../errors.ts";
import { controlOf, type Lease } from "../lease/lease.ts";
import { checkFunction, isObject } from "../options/checks.ts";
import { quoted } from "../support/text.ts";

/** For each shard of a locker and each kind of result. More would flood the log of a busy route. */
const WARNINGS_MAX = 10;

const warnings = new WeakMap<object, Map<string, number>>();

/** Refuses a generator function, since none of its code would run under the lock. */
export function checkBody(name: string, body: unknown): void {
  checkFunction(name, body);
  if (!tagOf(body).endsWith("GeneratorFunction")) return;
  throw new ConfigError(
    `${name} must not be a generator function: it would start after the lock is released. ` +
      "Iterate inside an async function, or acquire and release the lock inside the generator",
  );
}

/** Only a warning: the result may be harmless, like a generator over rows that were read under the lock. */
export function warnIfDeferred(result: unknown, lease: Lease): void {
  const kind = deferredKindOf(result);
  if (kind === undefined) return;
  const { home } = controlOf(lease).terms;
  const counts = warnings.get(home) ?? new Map<string, number>();
  const count = (counts.get(kind) ?? 0) + 1;
  warnings.set(home, counts.set(kind, count));
  if (count > WARNINGS_MAX) return;
  warn(
    `the function that ran under the lock ${quoted(lease.keys)} returned ${kind}, whose work runs WITHOUT the lock. ` +
      "Await that work inside the function. If it needs no lock, return it inside an object, as in { result }" +
      (count === WARNINGS_MAX ? ". Further warnings of this kind are suppressed" : ""),
    "HOLDFAST_UNLOCKED_WORK",
  );
}

function deferredKindOf(result: unknown): string | undefined {
  if (!isObject(result)) return undefined;
  try {
    if (Array.isArray(result)) return result.at(-1) instanceof Promise ? "an array of promises" : undefined;
    if (tagOf(result).endsWith("Generator")) return "a generator";
    if (Symbol.asyncIterator in result)
      return result["destroyed"] === true ? undefined : "a stream or async iterable";
    return isObservable(result) ? "an Observable" : undefined;
  } catch {
    return undefined; // A Proxy may refuse to be inspected.
  }
}

/** By the interop key that RxJS and its relatives share. `subscribe` alone would also match a Redis client. */
function isObservable(result: object): boolean {
  const { observable = "@@observable" } = Symbol as { observable?: symbol };
  return observable in result || "@@observable" in result;
}

function tagOf(value: unknown): string {
  const tag: unknown = Reflect.get(value as object, Symbol.toStringTag);
  return typeof tag === "string" ? tag : "";
}
