/** Output, usage errors and signal handling shared by the commands. */
import { constants } from "node:os";
import { type ParseArgsConfig, parseArgs } from "node:util";

import { didYouMean, messageOf, StopRequests } from "../src/for-lab.ts";

export interface CommandOutput {
  readonly line: (text: string) => void;
  readonly error: (text: string) => void;
  /** The name of the command, for the line that repeats the call. */
  readonly name: string;
}

export class UsageError extends Error {}

export function orUsage<T>(parse: () => T, option?: string): T {
  try {
    return parse();
  } catch (error) {
    throw new UsageError(option === undefined ? messageOf(error) : `--${option}: ${messageOf(error)}`);
  }
}

export function parsedFlags<const O extends NonNullable<ParseArgsConfig["options"]>>(
  args: readonly string[],
  options: O,
): ReturnType<typeof parseArgs<{ options: O; allowPositionals: true; strict: true }>> {
  try {
    return parseArgs({ args: [...args], options, allowPositionals: true, strict: true });
  } catch (error) {
    throw new UsageError(unknownFlag(args, options) ?? messageOf(error));
  }
}

/** Node's own message would quote a flag that includes its value, as in `"--nodes URL"`. */
function unknownFlag(
  args: readonly string[],
  options: NonNullable<ParseArgsConfig["options"]>,
): string | undefined {
  const { tokens } = parseArgs({ args: [...args], options, strict: false, tokens: true });
  const unknown = tokens
    .filter((token) => token.kind === "option")
    .find(({ name }) => !Object.hasOwn(options, name));
  if (unknown === undefined) return undefined;
  const [flag = ""] = /^[\w-]*/.exec(unknown.rawName) ?? [];
  const known = Object.keys(options).map((name) => `--${name}`);
  const hint = flag.startsWith("--") ? didYouMean(flag, known) : "";
  return `Unknown option '${flag}${flag === unknown.rawName ? "" : "***"}'${hint}`;
}

/** An objection to the first flag that is given twice, since only its last value would count. */
export function repeatedFlag(args: readonly string[], repeatable: readonly string[]): string | undefined {
  const names = args.flatMap((word) => /^--([^=]+)/.exec(word)?.[1] ?? []);
  const twice = names.find((name, index) => names.indexOf(name) < index && !repeatable.includes(name));
  return twice && `--${twice} is given twice, and only one would count`;
}

/** The units of times on a command line, in ms. */
export const UNITS: Readonly<Record<string, number>> = {
  ms: 1,
  s: 1_000,
  m: 60_000,
  min: 60_000,
  h: 3_600_000,
};

/** The command's exit code; after a UsageError the message is printed and the code is 2. */
export async function exitCodeOrUsage(
  command: () => Promise<number>,
  { error: tell }: CommandOutput,
): Promise<number> {
  try {
    return await command();
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
    tell(`${error.message}\nTry --help.`);
    return 2;
  }
}

/** Signals that terminate a process by default. */
export const ENDING: readonly NodeJS.Signals[] = ["SIGTERM", "SIGHUP", "SIGINT", "SIGQUIT", "SIGUSR2"];

/** Calls `stop` on a termination signal; a later signal exits immediately. Returns a function that removes the listeners. */
export function whenStopped(stop: (signal: NodeJS.Signals) => void): () => void {
  const decisions = new StopRequests();
  let isStopping = false;
  const heard = (signal: NodeJS.Signals): void => {
    if (!decisions.isNew(signal)) return;
    if (isStopping) process.exit(codeOfSignal(signal));
    isStopping = true;
    stop(signal);
  };
  for (const signal of ENDING) process.on(signal, heard);
  return () => {
    for (const signal of ENDING) process.off(signal, heard);
  };
}

/** Lets the process end by itself first. */
const EXIT_MS = 100;

/** Exits once the output is written, with `process.exitCode`: a user's module that the command imported may keep connections open. */
export function exitSoon(): void {
  const exit = () => process.stdout.write("", () => process.stderr.write("", () => process.exit()));
  // oxlint-disable-next-line no-restricted-globals -- The command has ended, so no clock is left to ask.
  setTimeout(exit, EXIT_MS).unref();
}

export function codeOfSignal(signal: NodeJS.Signals): number {
  return 128 + (constants.signals[signal] ?? 0);
}
