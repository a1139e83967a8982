/** Checks redlock's settings and durations, and translates them into locker options. */
import { ConfigError, OptionRangeError } from "../errors.ts";
import { shown } from "../text.ts";
import type { AcquireOptions, LockerOptions, QuorumOptions } from "../options/options.ts";
import { TTL_MS_MAX, TTL_MS_MIN } from "../options/settings.ts";
import type { RedlockClient } from "./errors.ts";

/** The settings of redlock. */
export interface Settings {
  /** The allowance for clock rates, as a fraction of the duration; default 0.01. */
  readonly driftFactor: number;
  /** The number of attempts after the first; −1 for no limit; default 10. */
  readonly retryCount: number;
  /** The mean delay between attempts while no notice can come, in ms; default 200. */
  readonly retryDelay: number;
  /** How far a delay may differ from `retryDelay`, in ms; default 100. */
  readonly retryJitter: number;
  /** Accepted but ignored: `using` extends the lock after a third of the duration. */
  readonly automaticExtensionThreshold: number;
  /** The database of the locks, as in `@sesamecare-oss/redlock`. Integer, at least 0; default the database of each client. */
  readonly db?: number | undefined;
}

/** Options that redlock does not have; see the options of `createLocker`. */
export type HoldfastSettings = Partial<
  Pick<
    QuorumOptions,
    | "allowEviction"
    | "clockWindowMs"
    | "fenceTtlMs"
    | "keyPrefix"
    | "maxTtlMs"
    | "nodeTimeoutMs"
    | "notify"
    | "observer"
    | "owner"
    | "restartGuard"
  >
>;

const DEFAULTS: Settings = Object.freeze({
  driftFactor: 0.01,
  retryCount: 10,
  retryDelay: 200,
  retryJitter: 100,
  automaticExtensionThreshold: 500,
});

const NAMES = [...Object.keys(DEFAULTS), "db"] as const;

/** As in redlock, undefined, null and unknown names are ignored. A callback may take the place of the settings. */
export function settingsOf(given: object | null | undefined, base: Settings = DEFAULTS): Settings {
  if (given === undefined || given === null || typeof given === "function") return base;
  if (typeof given !== "object") throw new ConfigError(`settings must be an object, got ${shown(given)}`);
  const chosen: Record<string, unknown> = { ...base };
  for (const name of NAMES) {
    const value: unknown = (given as Record<string, unknown>)[name];
    if (value !== undefined && value !== null) chosen[name] = checked(name, value);
  }
  return chosen as unknown as Settings;
}

function checked(name: string, value: unknown): number {
  const isCount = name === "retryCount" || name === "db";
  const least = name === "retryCount" ? -1 : 0;
  // redlock also accepts Infinity for unlimited retries.
  const isWhole = Number.isInteger(value) || value === Infinity;
  const isFine = typeof value === "number" && value >= least && (isCount ? isWhole : value < Infinity);
  if (isFine) return value;
  const kind = isCount ? "an integer" : "a number";
  throw new OptionRangeError(name, `be ${kind} of at least ${least}`, value);
}

/** The ttl on the nodes. A lock's `expiration` still follows the requested duration. */
export function ttlOf(duration: number): number {
  if (Number.isSafeInteger(duration) && duration >= 1)
    return Math.min(Math.max(TTL_MS_MIN, duration), TTL_MS_MAX);
  const rule = `be an integer from 1 to ${Number.MAX_SAFE_INTEGER} in milliseconds`;
  if (Number.isInteger(duration) || Math.abs(duration) === Infinity)
    throw new OptionRangeError("duration", rule, duration);
  throw new FractionalDurationError("duration", rule, duration);
}

/** Keeps redlock's message, because programs may compare it. */
class FractionalDurationError extends OptionRangeError {
  override readonly message = "Duration must be an integer value in milliseconds.";
}

/** Waits as long as redlock's retries would take. */
export function waitingOf({ retryCount, retryDelay, retryJitter }: Settings): AcquireOptions {
  const isEndless = retryCount < 0 || retryCount === Infinity;
  const waitMs = isEndless ? Infinity : retryCount * (retryDelay + retryJitter / 2);
  return { waitMs, retry: { retryCount: -1, retryDelay, retryJitter } };
}

/** redlock accepts any duration, so the user's `maxTtlMs` only sets the shortest quarantine. */
export function optionsOf(
  clients: readonly RedlockClient[],
  { driftFactor, db }: Settings,
  { maxTtlMs: quarantineTtlMs = 60_000, ...extra }: HoldfastSettings = {},
): LockerOptions {
  const isSingle = clients.length === 1;
  return {
    mode: isSingle ? "single" : "quorum",
    nodes: db === undefined ? clients : clients.map((client) => inDatabase(client, db)),
    ttlMs: Math.min(10_000, quarantineTtlMs),
    maxTtlMs: TTL_MS_MAX,
    quarantineTtlMs,
    driftFactor,
    clockWindowMs: 0, // A window would consume the validity of short locks.
    redlockClients: true,
    restartGuard: isSingle ? "trust" : "first-use",
    ...extra,
  };
}

/** The same client, but its duplicates select another database. */
function inDatabase(client: RedlockClient, db: number): RedlockClient {
  const duplicate = (override?: object): unknown => client.duplicate({ ...override, db });
  return Object.create(client, { duplicate: { value: duplicate } }) as RedlockClient;
}
