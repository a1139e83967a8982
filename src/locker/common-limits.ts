/** What the lockers of this process share that have the same servers: see `CommonLimit`. */
import { CommonLimit } from "../protocol/attempt-limit.ts";
import { WeakCache } from "./weak-cache.ts";

export interface CommonLimits {
  readonly attempts: CommonLimit;
  readonly extensions: CommonLimit;
}

/** So few extensions come in time wherever a lone one does; a lease cannot wait as a call can. */
const EXTENSIONS_LEAST = 16;

const [attempts, extensions] = [new WeakCache<CommonLimit>(), new WeakCache<CommonLimit>()];

/** Those of a locker that shares nothing. */
export function ownLimits(): CommonLimits {
  return { attempts: new CommonLimit(), extensions: new CommonLimit(EXTENSIONS_LEAST) };
}

/** Those for these servers, for as long as a locker has them. */
export function commonLimits(servers: string): CommonLimits {
  const own = ownLimits();
  return {
    attempts: attempts.get(servers, () => own.attempts),
    extensions: extensions.get(servers, () => own.extensions),
  };
}
