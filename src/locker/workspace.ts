/** A workspace forwards calls to its locker with a tenant's prefix on every key. Only `Locker` declares their signatures. */
import type { Period } from "../options/options.ts";
import type { HeldBy } from "../recipes/force-release.ts";
import type { ListOptions } from "../recipes/lock-filter.ts";
import { checkKey } from "./call.ts";
import { checkCalls } from "../call-forms.ts";
import { isObject } from "../options/checks.ts";
import { LOCKER_FORMS } from "./forms.ts";
import { type ListedLock, listTerms } from "../recipes/list.ts";
import { checkLockCall, type KeyedCalls, NamedLock } from "./named-lock.ts";
import { WeakCache } from "./weak-cache.ts";

/** One key, or several that are locked atomically. */
export type Keys = string | readonly string[];

/** The calls whose first argument is a key. */
export const KEYED_CALLS = [
  "acquire",
  "tryAcquire",
  "attempt",
  "using",
  "tryUsing",
  "inspect",
  "semaphore",
  "lead",
  "leader",
  "watchLeader",
  "computeOnce",
  "whenFree",
] as const;

/** What a workspace calls on its locker, which checks the arguments that pass through. */
interface Locker extends Record<(typeof KEYED_CALLS)[number], (...given: never[]) => unknown> {
  oncePer(period: Period, key: string, ...rest: unknown[]): Promise<unknown>;
  list(options?: ListOptions, ...rest: unknown[]): Promise<ListedLock[]>;
  forceRelease(lock: string | HeldBy, ...rest: unknown[]): Promise<boolean>;
}

/** The result has the calls of a `Workspace`, most of which its class defines in a loop. */
export function workspaceOf(locker: Locker, parent: string, name: string): object {
  checkKey(name, []);
  // Escaped, so that key `b:c` in workspace `a` differs from key `c` in workspace `a:b`.
  const path = parent + name.replaceAll("%", "%25").replaceAll(":", "%3A");
  return new PrefixedLocks(locker, path);
}

class PrefixedLocks {
  readonly #locker: Locker;
  readonly #path: string;
  readonly #named = new WeakCache<NamedLock>();

  constructor(locker: Locker, path: string) {
    this.#locker = locker;
    this.#path = path;
  }

  static {
    checkCalls<Pick<PrefixedLocks, "locks" | "workspace">>(this.prototype, {
      locks: LOCKER_FORMS.locks,
      workspace: LOCKER_FORMS.workspace,
    });
    for (const call of KEYED_CALLS) {
      const value = function (this: PrefixedLocks, keys: Keys, ...rest: unknown[]): unknown {
        const args = [this.#prefixed(keys), ...rest.map((each) => this.#withSharedKeys(each))];
        return Reflect.apply(this.#locker[call], this.#locker, args);
      };
      Object.defineProperty(this.prototype, call, { value, writable: true, configurable: true });
    }
  }

  oncePer(...[period, key, ...rest]: Parameters<Locker["oncePer"]>) {
    return this.#locker.oncePer(period, this.#prefixed(key) as string, ...rest);
  }

  lock(name: string) {
    checkKey(name, []);
    const locks = this as unknown as KeyedCalls;
    checkLockCall(arguments);
    return this.#named.get(name, () => new NamedLock(name, locks));
  }

  locks() {
    return this.#named.all();
  }

  async list(...[options = {}, ...rest]: Parameters<Locker["list"]>) {
    const [terms, own] = [listTerms(options), `${this.#path}:`];
    const locks = await this.#locker.list({ ...terms, prefix: own + terms.prefix }, ...rest);
    return locks.map((lock) => ({ ...lock, key: lock.key.slice(own.length) }));
  }

  forceRelease(...[lock, ...rest]: Parameters<Locker["forceRelease"]>) {
    const prefixed =
      typeof lock === "object" ? { ...lock, key: this.#prefixed(lock?.key) } : this.#prefixed(lock);
    return this.#locker.forceRelease(prefixed as typeof lock, ...rest);
  }

  workspace(name: string) {
    return workspaceOf(this.#locker, `${this.#path}%/`, name);
  }

  /** An invalid key passes through for the locker to reject. */
  #prefixed(keys: unknown): unknown {
    const prefixed = (key: unknown) => (typeof key === "string" && key !== "" ? `${this.#path}:${key}` : key);
    return Array.isArray(keys) ? keys.map(prefixed) : prefixed(keys);
  }

  #withSharedKeys(options: unknown): unknown {
    if (!isObject(options) || !Array.isArray(options["shared"])) return options;
    return { ...options, shared: this.#prefixed(options["shared"]) };
  }
}
