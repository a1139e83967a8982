/** Checks redlock's settings and durations, and translates them into locker options. */
import { STORED_TTL_MS, TTL_MS_MAX } from "../../clock/validity.ts";
import { ConfigError, OptionRangeError } from "../../errors.ts";
import { shown } from "../../support/text.ts";
import type { AcquireOptions, LockerOptions, QuorumOptions } from "../../options/options.ts";
import { TTL_MS } from "../../options/safety-terms.ts";
import { nodesOf, type RedlockClient, serverCountOf } from "./clients.ts";
import { reworded } from "./errors.ts";
import { warnOf } from "./warnings.ts";

/**
 * The duration that a restarted server sits out, unless `maxTtlMs` says otherwise. One of several also sits out any longer lock that the
 * others know, since the holder of a plain lock can't be told of its loss.
 */
const QUARANTINE_TTL_MS: Readonly<Record<"oneServer" | "severalServers", number>> = {
  oneServer: TTL_MS,
  severalServers: 60_000,
};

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

type ScriptOf4 = string | ((script: string) => string);

/** The settings of redlock 4. A function for a script is refused. */
export type Options = {
  -readonly [Name in "driftFactor" | "retryCount" | "retryDelay" | "retryJitter"]?: number;
} & {
  [Name in "lockScript" | "unlockScript" | "extendScript"]?: ScriptOf4 | undefined;
};

/** Options that redlock does not have; see the options of `createLocker`. */
export type HoldfastSettings = Partial<
  Pick<
    QuorumOptions,
    | "addressMoveMs"
    | "allowEviction"
    | "clockWindowMs"
    | "infoInScripts"
    | "keyPrefix"
    | "maxTtlMs"
    | "nodeTimeoutMs"
    | "notify"
    | "observer"
    | "owner"
    | "redlockClients"
    | "restartGuard"
    | "waitReplicas"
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
  const settings: Record<string, unknown> = { ...base };
  for (const name of NAMES) {
    const value: unknown = (given as Record<string, unknown>)[name];
    if (value !== undefined && value !== null) settings[name] = usableValue(name, value, settings[name]);
  }
  return settings as unknown as Settings;
}

/** redlock runs with any value, such as text from an environment variable. So does this facade, with a warning. */
function usableValue(name: string, value: unknown, fallback: unknown): unknown {
  const used = typeof value === "number" ? inRange(name, value) : fallback;
  if (used !== value)
    warnOf(name, `the setting ${name} cannot be ${shown(value)}, and counts as ${shown(used)}`);
  return used;
}

/** The number that has the same effect in redlock. */
function inRange(name: string, value: number): number {
  if (name === "db") return Number.isInteger(value) && value >= 0 ? value : 0;
  if (name === "retryCount") return value === -1 ? value : Math.max(0, Math.ceil(value)) || 0;
  if (name === "driftFactor" && !(value >= 0)) return DEFAULTS.driftFactor;
  return value >= 0 && value < Infinity ? value : 0;
}

/** Like redlock, ignores a script that is not a function. */
export function refuseScripts(given: object): void {
  const names = Object.entries(given)
    .filter(([name, value]) => name.endsWith("Script") && typeof value === "function")
    .map(([name]) => name);
  if (names.length > 0)
    throw new ConfigError(
      `custom scripts (${names.join(", ")}) are not supported: remove them, because exclusion depends on the scripts of holdfast`,
    );
}

/** The ttl on the nodes. A lock's `expiration` still follows the requested duration. */
export function ttlOf(duration: number): number {
  if (Number.isSafeInteger(duration) && duration >= 1)
    return Math.min(Math.max(STORED_TTL_MS.least, duration), TTL_MS_MAX);
  const rule = `be an integer from 1 to ${Number.MAX_SAFE_INTEGER} in milliseconds`;
  const error = new OptionRangeError("duration", rule, duration);
  if (Number.isInteger(duration) || Math.abs(duration) === Infinity) throw error;
  throw reworded(error, "Duration must be an integer value in milliseconds.");
}

/** Waits as long as redlock's retries would take. */
export function waitingOf(settings: Settings): AcquireOptions {
  const { retryDelay, retryJitter } = settings;
  return { waitMs: retriesMsOf(settings), retry: { retryCount: -1, retryDelay, retryJitter } };
}

/** Each of redlock's retries takes at least one timer tick. */
export function retriesMsOf({ retryCount, retryDelay, retryJitter }: Settings): number {
  return isEndless(retryCount) ? Infinity : retryCount * Math.max(1, retryDelay + retryJitter / 2);
}

/** Bounds the memory of an error when a huge `retryCount` stands for "forever". */
const LISTED_ATTEMPTS_MAX = 10_000;

/** How many attempts redlock would list after a failed acquire. */
export function attemptCountOf({ retryCount }: Settings): number {
  return isEndless(retryCount) ? 1 : Math.min(retryCount + 1, LISTED_ATTEMPTS_MAX);
}

function isEndless(retryCount: number): boolean {
  return retryCount < 0 || retryCount === Infinity;
}

/**
 * The slowest round trip that works without further settings. A longer one delays the recovery from a dead connection, which takes
 * four times as long. A call still waits for a server that stalls for longer.
 */
const NODE_TIMEOUT_MS = 2_000;
const CONNECT_TIMEOUT_MS_MIN = 1_000;

/** On any number of servers, a lease is valid no longer than the quarantine of a default locker. */
export function horizonOf({ maxTtlMs }: HoldfastSettings = {}): number {
  return maxTtlMs ?? TTL_MS;
}

/** redlock accepts any duration, so the user's `maxTtlMs` only sets the shortest quarantine. */
export function optionsOf(
  clients: readonly RedlockClient[],
  { driftFactor, db }: Settings,
  { maxTtlMs, ...extra }: HoldfastSettings = {},
): LockerOptions {
  const quarantineTtlMs =
    maxTtlMs ?? QUARANTINE_TTL_MS[serverCountOf(clients) > 1 ? "severalServers" : "oneServer"];
  const ttlMs = Math.min(TTL_MS, quarantineTtlMs);
  const nodeTimeoutMs = extra.nodeTimeoutMs ?? Math.min(NODE_TIMEOUT_MS, ttlMs / 2);
  const terms = {
    ttlMs,
    connectTimeoutMs: nodeTimeoutMs > CONNECT_TIMEOUT_MS_MIN ? nodeTimeoutMs : CONNECT_TIMEOUT_MS_MIN,
    quarantineTtlMs,
    driftFactor,
    clockWindowMs: 0, // A window would consume the validity of short locks.
    queueLengthMax: Number.MAX_SAFE_INTEGER,
    redlockClients: true,
  };
  // An option that is undefined keeps the facade's default, and doesn't get a locker's.
  const given = Object.fromEntries(Object.entries(extra).filter(([, value]) => value !== undefined));
  return { ...nodesOf(clients, db), ...terms, ...given, nodeTimeoutMs };
}
