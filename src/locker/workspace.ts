/** A workspace forwards calls to its locker with a tenant's prefix on every key. Only `Locker` declares their signatures. */
import { checkKey } from "../acquire/call.ts";
import { isObject } from "../options/checks.ts";
import type { Locker } from "./locker.ts";
import { NamedLock } from "./named-lock.ts";
import { WeakCache } from "./weak-cache.ts";

/** One key, or several that are locked atomically. */
export type Keys = string | readonly string[];

/** The calls whose first argument is a key. */
const KEYED_CALLS = [
  "acquire",
  "tryAcquire",
  "attempt",
  "using",
  "inspect",
  "semaphore",
  "lead",
  "leader",
  "watchLeader",
  "computeOnce",
  "whenFree",
] as const;

/** All calls that lockers and workspaces share. */
export type Locks = Pick<Locker, (typeof KEYED_CALLS)[number] | "oncePer" | "lock" | "locks" | "workspace">;

/** The calls for a fake or a wrapper to implement. New calls are added only to `WorkspaceLocks`. */
export type CommonLocks = Omit<Locks, "oncePer" | "computeOnce" | "whenFree" | "workspace"> & {
  /** The same calls for one tenant. */
  workspace(name: string): CommonLocks;
};

export function workspaceOf(locker: Locker, parent: string, name: string): Locks {
  checkKey(name, []);
  // Escaped, so that key `b:c` in workspace `a` differs from key `c` in workspace `a:b`.
  const path = parent + name.replaceAll("%", "%25").replaceAll(":", "%3A");
  // An invalid key passes through for the locker to reject.
  const keyOf = (key: string) => (typeof key === "string" && key !== "" ? `${path}:${key}` : key);
  const keysOf = (keys: Keys) => (Array.isArray(keys) ? keys.map(keyOf) : keyOf(keys as string));
  const optionsOf = (given: unknown) =>
    isObject(given) && Array.isArray(given["shared"]) ? { ...given, shared: keysOf(given["shared"]) } : given;
  const named = new WeakCache<NamedLock>();
  const workspace = {
    oncePer: (period, key, ...rest) => locker.oncePer(period, keyOf(key), ...rest),
    lock(key): NamedLock {
      checkKey(key, []);
      return named.get(key, () => new NamedLock(key, workspace));
    },
    locks: () => named.all(),
    workspace: (inner) => workspaceOf(locker, `${path}%/`, inner),
  } as Locks;
  for (const call of KEYED_CALLS)
    workspace[call] = (keys: Keys, ...rest: unknown[]) =>
      Reflect.apply(locker[call], locker, [keysOf(keys), ...rest.map(optionsOf)]);
  return workspace;
}
