/** The options of a command, and the times that follow from them. */
import { guardMs, storedTtlMs } from "../clock/validity.ts";
import { DEFAULT_GUARD_VARIABLE, withDefaultGuard } from "../options/default-guard.ts";
import { loadConfig } from "../options/load-config.ts";
import type { LockerOptions } from "../options/options.ts";
import { DAY_MS } from "../options/safety-terms.ts";
import { checkTtl, resolveOptions, type Settings } from "../options/settings.ts";
import { checkNames } from "../options/variable-names.ts";
import { addressesIn } from "../redis/address/redis-url.ts";
import { validityMs } from "../rules.ts";
import { variable, type Variables } from "../support/variables.ts";

/** These override the environment, which overrides the config file. */
export interface Overrides {
  /** As in HOLDFAST_NODES. Without a mode, their number implies one. */
  readonly nodes?: string | undefined;
  readonly mode?: string | undefined;
  /** The path of the config file. */
  readonly config?: string | undefined;
  readonly ttlMs?: number | undefined;
  /** Whose `ttlMs` it is. That of a call is not applied to the options. */
  readonly ttlOf: "locker" | "call";
}

/** `loadConfig` for a command; undefined if nothing names the nodes. Call it once: a config file may be a pipe. */
export function loadOptions(overrides: Overrides): LockerOptions | undefined {
  checkNames(process.env); // First, since a mangled name would look like missing nodes.
  const { nodes, ttlMs, config } = overrides;
  const mode = guessedMode(overrides) ?? overrides.mode;
  const env: Variables = {
    ...process.env,
    ...(nodes !== undefined && { HOLDFAST_NODES: nodes, HOLDFAST_SHARDS: "" }),
    ...(mode !== undefined && { HOLDFAST_MODE: mode }),
  };
  const names = ["HOLDFAST_NODES", "HOLDFAST_SHARDS", "HOLDFAST_CONFIG"];
  if (config === undefined && names.every((name) => variable(name, env) === undefined)) return undefined;
  const sources = { file: config, env };
  const loaded = ttlMs === undefined ? loadConfig(sources) : loadConfigForTtl(sources, ttlMs);
  const guarded = withDefaultGuard(loaded, variable(DEFAULT_GUARD_VARIABLE));
  // An application's `unref` would let the command exit before its work is done.
  const options = guarded.unref === true ? { ...guarded, unref: false } : guarded;
  return ttlMs === undefined || overrides.ttlOf === "call" ? options : withTtl(options, ttlMs);
}

function loadConfigForTtl(
  sources: { file: string | undefined; env: Variables },
  ttlMs: number,
): LockerOptions {
  try {
    return loadConfig(sources);
  } catch {
    // The other options may be valid only with this ttl.
    return loadConfig({ ...sources, env: { ...sources.env, HOLDFAST_TTL_MS: String(ttlMs) } });
  }
}

/** --ttl may ask for more than `maxTtlMs` allows, and raises that for this process. */
function withTtl(configured: LockerOptions, ttlMs: number): LockerOptions {
  const options = { ...configured, ttlMs, ...(Number(configured.maxTtlMs) < ttlMs && { maxTtlMs: ttlMs }) };
  resolveOptions(options);
  return options;
}

/** The mode that the number of nodes implies. Undefined if the user gave one. */
function guessedMode({ nodes, mode, config }: Overrides): "quorum" | "single" | undefined {
  const given = (name: string, flag?: string) => variable(name, { [name]: flag ?? process.env[name] });
  const nodeList = given("HOLDFAST_NODES", nodes);
  // The mode in a config file does not apply to the nodes of --nodes.
  const isInFile = nodes === undefined && (config ?? given("HOLDFAST_CONFIG")) !== undefined;
  if (nodeList === undefined || isInFile || given("HOLDFAST_MODE", mode) !== undefined) return undefined;
  return addressesIn(nodeList).length > 1 ? "quorum" : "single";
}

/** The defaults and limits that apply with some options. All times are in ms. */
export interface Terms {
  readonly ttlMs: number;
  readonly maxTtlMs: number;
  readonly quarantineTtlMs: number;
  /** The largest `quarantineTtlMs` that any options may have. */
  readonly quarantineTtlMsMax: number;
  /** The longest ttl on which one extension lets a client rely; Infinity without a guard. */
  readonly horizonMs: number;
  /** By then, each server has been reached and judged, or has failed. */
  readonly openingMs: number;
  /** How long a new lease with this ttl is valid at least, if the horizon covers it. */
  readonly validityMs: (ttlMs: number) => number;
  /** How long before the end of its validity a lease stops extending, and signals the loss. */
  readonly guardMs: (ttlMs: number) => number;
  /** The ttl of the lock for such a lease, which has a lower bound. */
  readonly storedTtlMs: (ttlMs: number) => number;
  /** Throws `OptionRangeError` if a call with this ttl would. */
  readonly checkTtl: (ttlMs: number) => void;
}

export function termsOf(options: LockerOptions): Terms {
  const settings = resolveOptions(options);
  return {
    ttlMs: settings.ttlMs,
    maxTtlMs: settings.maxTtlMs,
    quarantineTtlMs: settings.quarantineTtlMs,
    quarantineTtlMsMax: DAY_MS,
    horizonMs: settings.isGuarded ? settings.horizonMs : Infinity,
    openingMs: openingMs(settings),
    validityMs: (ttlMs) => validityMs(ttlMs, { ...settings, horizonMs: ttlMs }),
    guardMs,
    storedTtlMs: (ttlMs) => storedTtlMs(ttlMs, settings),
    checkTtl: (ttlMs) => checkTtl(settings, ttlMs),
  };
}

/** A first dial ends after two connect timeouts; the rest is for the admission. */
export function openingMs({ connectTimeoutMs }: Settings): number {
  return 4 * connectTimeoutMs;
}
