/** Flags shared by the commands, and their durations. */
import { UNITS } from "../lab/usage.ts";
import { loadOptions, openLocker, shown, termsOf } from "../src/for-cli.ts";
import type { Locker, LockerOptions, QuorumOptions } from "../src/index.ts";
import { UsageError } from "./exit.ts";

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
  return configuredBy(flags, "locker").options;
}

/** For a command that reads the servers. */
export function requireNodes(options: LockerOptions): LockerOptions {
  if (options.mode === "memory")
    throw new UsageError("memory mode has no nodes to read: give --nodes and --mode");
  return options;
}

/** For a command that holds a lock: --ttl is its call's. */
export function splitTtl(flags: NodeFlags): Configured {
  const { options: configured, ttlMs } = configuredBy(flags, "call");
  if (ttlMs === undefined) return { options: configured, ttlMs };
  const options = withLimitFor(ttlMs, configured);
  termsOf(options).checkTtl(ttlMs);
  return { options, ttlMs };
}

/** Raises a configured `maxTtlMs` that the ttl exceeds. */
export function withLimitFor(ttlMs: number, options: LockerOptions): LockerOptions {
  return ttlMs > termsOf(options).maxTtlMs ? { ...options, maxTtlMs: ttlMs } : options;
}

/** The options, and --ttl. */
interface Configured {
  readonly options: LockerOptions;
  readonly ttlMs: number | undefined;
}

/** Call it once: a config file may be a pipe. */
function configuredBy({ nodes, mode, ttl, config }: NodeFlags, ttlOf: "locker" | "call"): Configured {
  const ttlMs = ttl === undefined ? undefined : parseDuration("--ttl", ttl);
  const options = loadOptions({ nodes, mode, config, ttlMs, ttlOf });
  if (options === undefined)
    throw new UsageError("no nodes: give --nodes redis://host:6379,..., HOLDFAST_NODES or a --config file");
  return { options, ttlMs };
}

export async function withLocker<T>(
  flags: NodeFlags,
  work: (locker: Locker, options: LockerOptions) => Promise<T>,
  more: Pick<QuorumOptions, "readOnly"> = {},
): Promise<T> {
  const options = { ...lockerOptions(flags), ...more };
  await using locker = openLocker(options, more.readOnly);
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
