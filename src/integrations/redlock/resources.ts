/** redlock's resources as keys. They keep their exact names on the servers, so that both libraries contend for the same keys. */
import { checkSlots } from "../../cluster/slots.ts";
import { isUtf8 } from "node:buffer";

import { type CallKind, type CallKinds, callKindsOf, withKeys } from "../../locker/call.ts";
import type { Clock } from "../../clock/clock.ts";
import { ConfigError, OptionRangeError } from "../../errors.ts";
import { mayHoldOwnData } from "../../table/names.ts";
import { outageMsOf, type Settings } from "../../options/settings.ts";
import { shownName } from "../../support/text.ts";

/** A copy of the list; redlock 4 also takes one resource. At run time, its items may be numbers or ids of any class. */
export function listOf(resources: unknown): string[] {
  if (Array.isArray(resources)) return [...(resources as string[])];
  if (resources instanceof Set) throw new OptionRangeError("resources", "be an array", resources);
  return [resources as string];
}

/** Each key once. redlock always grants an empty list, so that gets a key of its own, from `unique`. */
export function keysOf(resources: readonly unknown[], unique: () => string): readonly string[] {
  const keys = resources.length === 0 ? [`holdfast:nothing:${unique()}`] : resources.map(keyOf);
  return keys.length === 1 ? keys : [...new Set(keys)];
}

/** The text that ioredis sends for the value. */
function keyOf(resource: unknown): string {
  if (resource === undefined || resource === null)
    throw new OptionRangeError("resource", "be a string or an id", resource);
  if (Buffer.isBuffer(resource) && !isUtf8(resource))
    throw new OptionRangeError("resource", "be UTF-8 if it is a Buffer", resource);
  // oxlint-disable-next-line typescript/no-base-to-string -- As ioredis does, for ids such as an ObjectId.
  return String(resource).toWellFormed();
}

/**
 * The calls of a locker that gets its keys from `keysOf`. They set no limit on the number or length of keys. Outside `using`, another
 * process may release a lock by its value, or delete its key.
 */
export function unlimitedKinds(settings: Settings, clock: Clock): CallKinds {
  const unlimited =
    (kind: CallKind): CallKind =>
    (given, options) => {
      const keys = given as readonly string[];
      checkNames(keys, settings);
      const call = kind(PLACEHOLDER, options);
      // redlock's retries concern holders, and only lengthen the wait for servers.
      const outageMs = Math.max(call.waitMs, outageMsOf(settings));
      const plain = { leavesQueue: !call.autoExtend, cannotBeTold: !call.autoExtend };
      return withKeys({ ...call, isBounded: false, outageMs, ...plain }, keys, settings);
    };
  const { acquire, attempt, using, work } = callKindsOf(settings, clock);
  return {
    acquire: unlimited(acquire),
    attempt: unlimited(attempt),
    using: unlimited(using),
    work: unlimited(work),
  };
}

/** Stands in for the real keys while the locker checks the options, which don't depend on them. */
const PLACEHOLDER = "key";

function checkNames(keys: readonly string[], { mode, nodePrefixes }: Settings): void {
  const taken = keys.find((key) => nodePrefixes.some((prefix) => mayHoldOwnData(prefix + key)));
  if (taken !== undefined)
    throw new ConfigError(`the resource ${shownName(taken)} may be a key of holdfast's own data: rename it`);
  if (mode === "cluster") checkSlots(keys, nodePrefixes[0] ?? "");
}
