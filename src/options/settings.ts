/**
 * Checks a locker's options and fills in defaults. Every accepted configuration leaves at least half the ttl as validity.
 * Trusted: the kernel relies on this file to reject options that are out of range, or unsafe together.
 */
import { hostname } from "node:os";

import { STORED_TTL_MS, storedTtlMs, TTL_MS_MAX } from "../clock/validity.ts";
import { ConfigError, OptionRangeError } from "../errors.ts";
import { shown } from "../support/text.ts";
import type { Observer } from "../events.ts";
import { lastingMs } from "../rules.ts";
import { AT_LEAST_1, checkOwner, COUNT, flag, integer, namedOptions, number, oneOf, text } from "./checks.ts";
import type { LockerOptions, QuorumOptions } from "./options.ts";
import { type RetryFunction, retrying } from "./retry-strategies.ts";
import { DAY_MS, type SafetyValues, safetyValuesOf, TTL_MS } from "./safety-terms.ts";
import { checkShards, nodePrefixesOf, type ShardSettings } from "./shard-settings.ts";

/** The default of `connectTimeoutMs`. */
const CONNECT_TIMEOUT_MS = 1_000;
/** A long ttl lengthens the default wait, but is no reason for a single try to bear a longer outage. */
const OUTAGE_MS_MAX = 15_000;

/** Options that have no default, or another form in the settings. */
type Other =
  "mode" | "nodes" | "shards" | "minValidityMs" | "observer" | "restartGuard" | "retry" | "redlockClients";
type Filled = { readonly [Name in Exclude<keyof QuorumOptions, Other>]-?: NonNullable<QuorumOptions[Name]> };

export interface Settings extends Filled, SafetyValues {
  readonly mode: LockerOptions["mode"];
  /** At least one. */
  readonly shards: readonly ShardSettings[];
  readonly minValidityMs: number | undefined;
  /** Whether the user set `waitMs`. */
  readonly hasWait: boolean;
  /** The default of `waitMs`, and the age at which an outage fails calls. */
  readonly defaultWaitMs: number;
  /** Whether the user set `nodeTimeoutMs`, which is then also how long a single try waits for silent nodes. */
  readonly hasNodeTimeout: boolean;
  /** The option `ttlMs`, which may be shorter than a lock on the nodes can be. */
  readonly askedTtlMs: number;
  /** The longest ttl that the options name: `maxTtlMs`, or without it `ttlMs`. */
  readonly namedTtlMs: number;
  /** `restartGuard: "first-use"`: the locker calls `init` at its start if every server is there and unused. */
  readonly initsIfUnused: boolean;
  /** Whether the user set `addressMoveMs`, and so says that the address follows failovers. */
  readonly isAddressMovable: boolean;
  /** Whether a server must show what tells a failover or a restart. */
  readonly needsIds: boolean;
  /** Whether it waits where its name for a server is new (M2). A reader shows the server as its other clients find it. */
  readonly needsOwnDates: boolean;
  /** The distinct key prefixes on the nodes: each client's own prefix, followed by `keyPrefix`. */
  readonly nodePrefixes: readonly string[];
  readonly observer: Observer | undefined;
  readonly retry: (() => RetryFunction) | undefined;
}

const WAIT_MS = 10_000;
/** Time to connect to a new fleet and compare its clocks before the quarantine starts. */
const WAIT_MARGIN_MS = 2_500;
const REPLICAS_MAX = 16;

export type OptionKind = "word" | "addresses" | "shards" | "number" | "flag" | "text" | "code";

/** Every option, and how it is parsed from text. `code` options have no environment variable. */
export const OPTIONS: Readonly<Record<OptionName, OptionKind>> = {
  mode: "word",
  nodes: "addresses",
  shards: "shards",
  ttlMs: "number",
  maxTtlMs: "number",
  nodeTimeoutMs: "number",
  driftFactor: "number",
  minValidityMs: "number",
  waitMs: "number",
  keyPrefix: "text",
  owner: "text",
  observer: "code",
  notify: "flag",
  retry: "code",
  queueLengthMax: "number",
  reentrant: "flag",
  awaitRelease: "flag",
  clockWindowMs: "number",
  restartGuard: "word",
  quarantineTtlMs: "number",
  addressMoveMs: "number",
  readOnly: "flag",
  allowEviction: "flag",
  waitReplicas: "number",
  redlockClients: "flag",
  infoInScripts: "flag",
  unref: "flag",
  connectTimeoutMs: "number",
};

type OptionName = LockerOptions extends infer Mode ? (Mode extends unknown ? keyof Mode : never) : never;
type Given = { readonly [Name in OptionName]?: unknown };

export function resolveOptions(options: LockerOptions): Settings {
  const given = namedOptions<Given>(options, OPTIONS);
  const mode = oneOf("mode", given.mode, ["quorum", "single", "cluster", "memory"]);
  if (given.observer !== undefined && typeof given.observer !== "function")
    throw new ConfigError(`observer must be a function, got ${shown(given.observer)}`);
  const askedTtlMs = integer("ttlMs", given.ttlMs, TTL_MS, { least: 1, most: DAY_MS });
  const shards = checkShards(mode, given);
  const keyPrefix = text("keyPrefix", given.keyPrefix, "");
  const guard = checkedSafetyValues(mode, given);
  const quorumWaitMs = Math.max(
    WAIT_MS,
    imposedQuarantineMs(guard) + 3 * guard.clockWindowMs + WAIT_MARGIN_MS,
  );
  const waitMs = mode === "quorum" ? quorumWaitMs : WAIT_MS;
  const settings: Settings = {
    mode,
    shards,
    readOnly: flag("readOnly", given.readOnly, false),
    ...guard,
    minValidityMs:
      given.minValidityMs === undefined
        ? undefined
        : number("minValidityMs", given.minValidityMs, 0, { least: 0, most: guard.maxTtlMs }),
    waitMs: number("waitMs", given.waitMs, waitMs),
    keyPrefix,
    nodePrefixes: nodePrefixesOf(shards, keyPrefix),
    owner: checkOwner(given.owner ?? `${hostname()}:${process.pid}`),
    defaultWaitMs: waitMs,
    hasWait: given.waitMs !== undefined,
    hasNodeTimeout: given.nodeTimeoutMs !== undefined,
    askedTtlMs,
    namedTtlMs: given.maxTtlMs === undefined ? guard.ttlMs : guard.maxTtlMs,
    initsIfUnused: given.restartGuard === "first-use",
    needsIds: guard.isGuarded && given.readOnly !== true,
    needsOwnDates: given.readOnly !== true,
    waitReplicas: integer("waitReplicas", given.waitReplicas, 0, { least: 0, most: REPLICAS_MAX }),
    addressMoveMs: integer("addressMoveMs", given.addressMoveMs, 5_000, { least: 0, most: DAY_MS }),
    isAddressMovable: given.addressMoveMs !== undefined,
    allowEviction: flag("allowEviction", given.allowEviction, false),
    infoInScripts: flag("infoInScripts", given.infoInScripts, true),
    reentrant: flag("reentrant", given.reentrant, false),
    unref: flag("unref", given.unref, false),
    connectTimeoutMs: number("connectTimeoutMs", given.connectTimeoutMs, CONNECT_TIMEOUT_MS, {
      least: 1,
      most: DAY_MS,
    }),
    observer: given.observer as Observer | undefined,
    notify: flag("notify", given.notify, true),
    awaitRelease: flag("awaitRelease", given.awaitRelease, true),
    retry: given.retry === undefined ? undefined : retrying(given.retry),
    queueLengthMax: integer("queueLengthMax", given.queueLengthMax, 10_000, COUNT),
  };
  checkTtl(settings, askedTtlMs);
  checkValidity("quarantineTtlMs", settings.quarantineTtlMs, settings);
  return settings;
}

/** How long a new fleet waits before it grants its first lock. */
export function imposedQuarantineMs({ isGuarded, quarantineTtlMs }: SafetyValues): number {
  return isGuarded ? quarantineTtlMs : 0;
}

function checkedSafetyValues(mode: string, given: Given): SafetyValues {
  number("driftFactor", given.driftFactor, 0, { least: 0, most: 0.25 });
  number("clockWindowMs", given.clockWindowMs, 0, { least: 0, most: DAY_MS });
  const terms = safetyValuesOf(mode, given as QuorumOptions);
  const { ttlMs } = terms;
  integer("maxTtlMs", given.maxTtlMs, ttlMs, { least: ttlMs, most: TTL_MS_MAX, leastName: "ttlMs" });
  integer("quarantineTtlMs", given.quarantineTtlMs, TTL_MS, { least: STORED_TTL_MS.least, most: DAY_MS });
  number("nodeTimeoutMs", given.nodeTimeoutMs, 1, AT_LEAST_1);
  if (terms.nodeTimeoutMs >= ttlMs)
    throw new OptionRangeError("nodeTimeoutMs", `be less than ttlMs (${ttlMs})`, given.nodeTimeoutMs);
  if (given.restartGuard !== undefined)
    oneOf("restartGuard", given.restartGuard, ["strict", "first-use", "trust"]);
  flag("redlockClients", given.redlockClients, false);
  return terms;
}

export function checkTtl(settings: Settings, ttlMs: number): void {
  if (!Number.isInteger(ttlMs) || ttlMs < 1)
    throw new OptionRangeError("ttlMs", "be an integer of at least 1", ttlMs);
  if (ttlMs > settings.maxTtlMs)
    throw new OptionRangeError("ttlMs", `be at most maxTtlMs (${settings.maxTtlMs})`, ttlMs);
  checkValidity("ttlMs", ttlMs, settings, storedTtlMs(ttlMs, settings));
}

function checkValidity(option: string, ttlMs: number, settings: Settings, lockMs = ttlMs): void {
  const validity = lastingMs(lockMs, settings);
  if (validity >= lockMs / 2) return;
  const { clockWindowMs, driftFactor } = settings;
  const rule = `leave at least half of itself as validity with clockWindowMs ${clockWindowMs} and driftFactor ${driftFactor} (leaves ${lastingMs(ttlMs, settings)} ms)`;
  throw new OptionRangeError(option, rule, ttlMs);
}

/** Of a call that doesn't wait for holders. A user who has chosen a timeout wants to know sooner. */
export function outageMsOf({
  hasNodeTimeout,
  defaultWaitMs,
}: Pick<Settings, "hasNodeTimeout" | "defaultWaitMs">): number {
  return hasNodeTimeout ? 0 : Math.min(defaultWaitMs, OUTAGE_MS_MAX);
}
