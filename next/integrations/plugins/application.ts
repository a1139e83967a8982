/** Shared by the web framework plugins: the application's locker, and HTTP responses for lock errors. */
import { STATUS_CODES } from "node:http";

import { isHoldfastError, QuorumUnreachableError } from "../../errors.ts";
import { Locker } from "../../locker/locker.ts";
import type { LockerOptions } from "../../options/options.ts";
import { resolveOptions } from "../../options/settings.ts";

/** The share of Fastify's `pluginTimeout` spent waiting; the rest allows for a busy process. */
export const PART_OF_TIMEOUT = 0.8;
/** How long Fastify's startup waits at most: longer than the default quarantine. */
export const START_MS_MAX = 15_000;

/** A response body in Fastify's format. */
export interface Answer {
  readonly statusCode: number;
  readonly code: string;
  readonly error: string;
  readonly message: string;
}

const LOCKED = [409, "Another request is being processed. Try again later."] as const;
const NO_LOCKS = [503, "The service is temporarily unavailable. Try again later."] as const;
const FAILED = [500, "Internal Server Error"] as const;
const ANSWERS: Readonly<Record<string, typeof LOCKED | typeof NO_LOCKS>> = {
  ACQUIRE_TIMEOUT: LOCKED,
  QUEUE_FULL: NO_LOCKS,
  QUORUM_UNREACHABLE: NO_LOCKS,
  LOCKER_CLOSED: NO_LOCKS,
};

/** The public response to a holdfast error, whose own message names servers and holders. */
export function answerTo(error: unknown): Answer | undefined {
  if (!isHoldfastError(error)) return undefined;
  const { code } = error;
  const [statusCode, message] = ANSWERS[code] ?? FAILED;
  return { statusCode, code, error: STATUS_CODES[statusCode] ?? "", message };
}

/** A locker that connects on first use, so that a failed startup leaves no connections. Checks its options immediately. */
export function applicationLocker(given: LockerOptions): Locker {
  const options = { ...given, unref: given?.unref ?? true };
  resolveOptions(options);
  let locker: Locker | undefined;
  let isClosed = false;
  const createOnce = (): Locker => {
    locker ??= new Locker(options);
    if (isClosed) void locker.close();
    return locker;
  };
  const lazyLocker = Object.create(Locker.prototype) as Locker;
  for (const name of Reflect.ownKeys(Locker.prototype)) {
    const method: unknown = Reflect.get(Locker.prototype, name);
    if (name === "constructor" || typeof method !== "function") continue;
    const value = (...args: unknown[]): unknown => method.apply(createOnce(), args);
    Object.defineProperty(lazyLocker, name, { value, writable: true, configurable: true });
  }
  lazyLocker.close = async (close) => {
    isClosed = true;
    await locker?.close(close);
  };
  lazyLocker[Symbol.asyncDispose] = () => lazyLocker.close();
  return lazyLocker;
}

/** Waits up to `withinMs` for a quorum, and returns a warning if servers are missing. Rejects only if waiting cannot help. */
export async function started(locker: Locker, withinMs: number): Promise<string | undefined> {
  // oxlint-disable-next-line no-restricted-properties -- Plugins are never simulated.
  const signal = AbortSignal.timeout(withinMs);
  try {
    await locker.ready({ timeoutMs: Infinity, signal });
  } catch (error) {
    // Only a timeout has a cause.
    if (!(error instanceof QuorumUnreachableError) || error.cause === undefined) throw error;
    return `the application starts without locks: ${error.message}`;
  }
  const missing = locker.nodes().filter(({ state }) => state !== "admitted");
  const named = missing.map(({ node, state, detail }) => `${node} is ${state} (${detail})`);
  return missing.length === 0
    ? undefined
    : `locks work, but ${missing.length} of the servers cannot vote: ${named.join(", ")}`;
}
