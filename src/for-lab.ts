/** All that lab/ may use of the library beside its public entries: helpers for its commands, what chaos watches, and lockers on a simulated machine. */
import { numberIn, withTexts } from "./options/data-file.ts";
import type { LockerOptions } from "./options/options.ts";
import { resolveOptions } from "./options/settings.ts";
import { flagIn } from "./support/variables.ts";

// Commands: text, variables and files, treated as the library treats them
export { StopRequests } from "./locker/stop-requests.ts";
export { dataInFile, decodeText } from "./options/data-file.ts";
export { didYouMean } from "./options/suggestion.ts";
export { addressesIn, escapedUrl } from "./redis/address/redis-url.ts";
export { counted, messageOf, printable, printableJson, quoted, shown, shownName } from "./support/text.ts";
export { variable } from "./support/variables.ts";

// Chaos: leases in a user's process, and servers seen without a locker
export { refusedKeys, type WatchedLease, watchLease } from "./acquire/watched-lease.ts";
export { forgetOptions, holderOn, lockRequestIn, type Send } from "./node/from-outside.ts";

/** Turns each string in `data` into a number, a boolean or a lower-case word, as in a config file, except in fields of free text. */
export function withParsedTexts(data: unknown, isFreeText: (field: string) => boolean): unknown {
  return withTexts(data, (text, field) => {
    const value = text.trim();
    return isFreeText(field) ? text : (numberIn(value) ?? flagIn(value) ?? value.toLowerCase());
  });
}

export interface AppliedOptions extends Readonly<
  Record<"ttlMs" | "maxTtlMs" | "quarantineTtlMs" | "clockWindowMs" | "waitMs", number>
> {
  /** `first-use` counts as `strict`. */
  readonly restartGuard: "strict" | "trust";
}

/** What applies to a locker with these options. An unset `maxTtlMs` counts as `ttlMs`. Throws if `createLocker` would refuse them. */
export function withDefaults(options: LockerOptions): AppliedOptions {
  const { ttlMs, namedTtlMs, quarantineTtlMs, clockWindowMs, waitMs, restartGuard } = resolveOptions(options);
  const times = { ttlMs, maxTtlMs: namedTtlMs, quarantineTtlMs, clockWindowMs, waitMs };
  return { ...times, restartGuard: restartGuard === "trust" ? "trust" : "strict" };
}
