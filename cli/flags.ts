/** Flags shared by the commands, and the format of durations. */
import { loadConfig, type LockerOptions, type QuorumOptions } from "../src/index.ts";
import { machine } from "../src/locker/environment.ts";
import type { InitWatcher } from "../src/locker/init.ts";
import { Locker } from "../src/locker/locker.ts";
import { DEFAULT_GUARD_VARIABLE, withDefaultGuard } from "../src/options/default-guard.ts";
import { asVariable, respelled, type Spelling } from "../src/options/respelled.ts";
import { UNITS } from "../lab/usage.ts";
import { leastFenceTtlMs } from "../src/options/safety-terms.ts";
import { checkTtl, resolveOptions } from "../src/options/settings.ts";
import { checkNames } from "../src/options/variable-names.ts";
import { addressesIn } from "../src/redis/address/redis-url.ts";
import { variable, type Variables } from "../src/support/variables.ts";
import { shown } from "../src/support/text.ts";
import { UsageError } from "./exit.ts";
import { READER } from "./fleet/onlookers.ts";

export { parsedFlags } from "../lab/usage.ts";

export const NODE_FLAGS = {
  nodes: { type: "string" },
  mode: { type: "string" },
  ttl: { type: "string" },
  config: { type: "string" },
  json: { type: "boolean", default: false },
} as const;

export interface NodeFlags {
  readonly nodes?: string | undefined;
  readonly mode?: string | undefined;
  readonly ttl?: string | undefined;
  readonly config?: string | undefined;
}

/** Splits the arguments at `--` into flags and the user's command. */
export function splitAtCommand(
  args: readonly string[],
): [flags: readonly string[], command: readonly string[]] {
  const end = args.indexOf("--");
  return end < 0 ? [args, []] : [args.slice(0, end), args.slice(end + 1)];
}

/** Whether the user wrote this flag, rather than leaving it at its default. */
export function isGiven(flag: string, args: readonly string[]): boolean {
  return args.some((each) => each === flag || each.startsWith(`${flag}=`));
}

/** Throws unless there is a command after `--` and no stray argument before it. */
export function requireCommand(
  positionals: readonly string[],
  [program, ...programArgs]: readonly string[],
): readonly [program: string, ...programArgs: string[]] {
  if (positionals.length > 0) throw new UsageError(`unexpected ${shown(positionals[0])} before --`);
  if (program === undefined) throw new UsageError("no command: give it after --");
  if (program === "") throw new UsageError("no command: the word after -- is empty");
  refuseInvalidUtf8([program, ...programArgs]);
  return [program, ...programArgs];
}

/** Node reads a byte that is not UTF-8 as U+FFFD, so the command would get another file name or password. */
function refuseInvalidUtf8(words: readonly string[]): void {
  const places = [
    ...words.map((word, index) => [`word ${index + 1} of the command`, word] as const),
    ...Object.entries(process.env).map(
      ([name, value]) => [`the environment variable ${name}`, value] as const,
    ),
  ];
  const [place] = places.find(([, text]) => text?.includes("\uFFFD")) ?? [];
  if (place !== undefined)
    throw new UsageError(
      `${place} is not valid UTF-8, so holdfast cannot pass it on: move it into a script, and run that`,
    );
}

export function requireOneKey(positionals: readonly string[]): string {
  const [key, ...rest] = positionals;
  if (key === undefined) throw new UsageError("no key: give the lock's key as an argument");
  if (rest.length > 0) throw new UsageError(`one key at a time; unexpected ${shown(rest[0])}`);
  return key;
}

/** Flags override the environment, which overrides the config file. */
export function lockerOptions(flags: NodeFlags): LockerOptions {
  return withTtl(configuredBy(flags));
}

/** For a command that holds a lock: --ttl is its call's. As the locker's, it would set a quarantine that other clients don't share (K13). */
export function splitTtl(flags: NodeFlags): Configured {
  const { options: configured, ttlMs } = configuredBy(flags);
  if (ttlMs === undefined) return { options: configured, ttlMs };
  const options = withLimitFor(ttlMs, configured);
  checkTtl(resolveOptions(options), ttlMs);
  return { options, ttlMs };
}

/** Raises a configured `maxTtlMs` that the ttl exceeds, but not the quarantine, which would follow it. */
export function withLimitFor(ttlMs: number, options: LockerOptions): LockerOptions {
  const { maxTtlMs, quarantineTtlMs } = resolveOptions(options);
  const raised = ttlMs > maxTtlMs && { maxTtlMs: ttlMs, quarantineTtlMs };
  return { ...options, ...raised };
}

/** The options, and the --ttl that is not applied to them yet. */
interface Configured {
  readonly options: LockerOptions;
  readonly ttlMs: number | undefined;
}

/** Call it once: a config file may be a pipe. */
function configuredBy(flags: NodeFlags): Configured {
  checkNames(process.env); // First, since a mangled name would look like missing nodes.
  const { nodes, ttl, config } = flags;
  const mode = guessedMode(flags) ?? flags.mode;
  const env: Record<string, string | undefined> = { ...process.env };
  if (nodes !== undefined) {
    env["HOLDFAST_NODES"] = nodes;
    env["HOLDFAST_SHARDS"] = "";
  }
  if (mode !== undefined) env["HOLDFAST_MODE"] = mode;
  const ttlMs = ttl === undefined ? undefined : parseDuration("--ttl", ttl);
  const names = ["HOLDFAST_NODES", "HOLDFAST_SHARDS", "HOLDFAST_CONFIG"];
  if (config === undefined && names.every((name) => variable(name, env) === undefined))
    throw new UsageError("no nodes: give --nodes redis://host:6379,..., HOLDFAST_NODES or a --config file");
  const sources = { file: config, env };
  const loaded = ttlMs === undefined ? loadConfig(sources) : loadConfigForTtl(sources, ttlMs);
  const options = withDefaultGuard(loaded, variable(DEFAULT_GUARD_VARIABLE));
  // An application's `unref` would let the command exit before its work is done.
  return { options: options.unref === true ? { ...options, unref: false } : options, ttlMs };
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

/** --ttl may ask for more than the configured limits allow, and raises them for this process. */
function withTtl({ options: configured, ttlMs }: Configured): LockerOptions {
  if (ttlMs === undefined) return configured;
  const minimums = { maxTtlMs: ttlMs, quarantineTtlMs: ttlMs, fenceTtlMs: leastFenceTtlMs(ttlMs) };
  const given: Partial<Record<string, unknown>> = { ...configured };
  const raised = Object.entries(minimums).filter(([name, ms]) => Number(given[name]) < ms);
  const options = { ...configured, ...Object.fromEntries(raised), ttlMs };
  resolveOptions(options);
  return options;
}

/** The mode that the number of nodes implies. Undefined if the user gave one. */
function guessedMode({ nodes, mode, config }: NodeFlags): "quorum" | "single" | undefined {
  const given = (name: string, flag?: string) => variable(name, { [name]: flag ?? process.env[name] });
  const nodeList = given("HOLDFAST_NODES", nodes);
  // The mode in a config file does not apply to the nodes of --nodes.
  const isInFile = nodes === undefined && (config ?? given("HOLDFAST_CONFIG")) !== undefined;
  if (nodeList === undefined || isInFile || given("HOLDFAST_MODE", mode) !== undefined) return undefined;
  return addressesIn(nodeList).length > 1 ? "quorum" : "single";
}

/** A locker whose warnings name the options as a command line gives them. */
export function openLocker(options: LockerOptions, more: InitWatcher = {}): Locker {
  const spell: Spelling = (option, value) => (option === "waitMs" ? "--wait" : asVariable(option, value));
  return new Locker(options, {
    ...machine,
    ...more,
    warn: (code, text) => machine.warn(code, respelled(text, spell)),
  });
}

export async function withLocker<T>(
  flags: NodeFlags,
  work: (locker: Locker, options: LockerOptions) => Promise<T>,
  more: Pick<QuorumOptions, "readOnly"> = {},
): Promise<T> {
  const options = { ...lockerOptions(flags), ...more };
  await using locker = openLocker(more.readOnly ? { ...options, owner: READER } : options);
  return await work(locker, options);
}

/** Parses `500ms`, `30s`, `5m`, `1.5h`, `0` and the output of `formatDuration` into ms. A bare number is ambiguous, and rejected. */
export function parseDuration(flag: string, text: string): number {
  const [, number, unit] = /^(\d+(?:\.\d+)?) ?(ms|s|m|min|h)$/.exec(text) ?? [];
  if (text === "0") return 0;
  if (number === undefined || unit === undefined)
    throw new UsageError(`${flag} must be a duration such as 500ms, 30s or 5m, got ${shown(text)}`);
  return Math.round(Number(number) * (UNITS[unit] ?? 1));
}

/** Formats a duration: 2.7 s rather than 2707 ms. */
export function formatDuration(ms: number): string {
  if (ms === Infinity) return "ever";
  if (ms < 1_000) return `${Math.round(ms)} ms`;
  if (ms < 60_000) return `${(ms / 1_000).toFixed(1)} s`;
  return ms < 3_600_000 ? `${(ms / 60_000).toFixed(1)} min` : `${(ms / 3_600_000).toFixed(1)} h`;
}
