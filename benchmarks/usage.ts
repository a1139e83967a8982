/** Command-line parsing for the benchmarks. */
import { type ParseArgsConfig, parseArgs } from "node:util";

export function usage(message: string): never {
  console.error(`${message}\nTry --help.`);
  process.exit(2);
}

/** Reports an exception as a usage error. */
function orUsage<T>(parse: () => T): T {
  try {
    return parse();
  } catch (error) {
    return usage(error instanceof Error ? error.message : String(error));
  }
}

/** With --help, prints the text and exits. */
export function flagsOf<const O extends NonNullable<ParseArgsConfig["options"]>>(help: string, options: O) {
  if (!process.argv.includes("--help")) return orUsage(() => parseArgs({ options }).values);
  console.log(help);
  process.exit();
}

export function wholeNumber(flag: string, text: string, least = 1): number {
  if (Number.isSafeInteger(Number(text)) && Number(text) >= least) return Number(text);
  const range = least === 0 ? "of at least 0" : `above ${least - 1}`;
  return usage(`--${flag} must be a whole number ${range}, got ${JSON.stringify(text)}`);
}

export function wholeNumbers(flag: string, text: string, most: number): number[] {
  const all = text.split(",").map(Number);
  if (all.every((value) => Number.isInteger(value) && value >= 1 && value <= most)) return all;
  return usage(`--${flag} must be numbers from 1 to ${most}, got ${JSON.stringify(text)}`);
}

/** The names in a comma-separated list; all known names without one. */
export function chosen<T extends string>(flag: string, list: string | undefined, known: readonly T[]): T[] {
  const unknown = (name: string) =>
    `--${flag}: there is no ${JSON.stringify(name)}; there are ${known.join(", ")}`;
  return (list?.split(",") ?? known).map(
    (name) => known.find((each) => each === name) ?? usage(unknown(name)),
  );
}
