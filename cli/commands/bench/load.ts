/** Reads the load for `holdfast bench` from flags or interactive prompts. */
import { createInterface } from "node:readline/promises";

import type { Load } from "../../../lab/chaos/load/measure.ts";
import { counted, formatDuration, messageOf, shown } from "../../../src/for-cli.ts";
import { UsageError } from "../../exit.ts";
import { parseDuration } from "../../flags.ts";
import type { Terminal } from "../../output/terminal.ts";

export const LOAD_FLAGS = {
  processes: { type: "string" },
  section: { type: "string" },
  keys: { type: "string" },
  distance: { type: "string" },
} as const;

type LoadFlag = keyof typeof LOAD_FLAGS;
type LoadFlagValues = { readonly [flag in LoadFlag]?: string | undefined };

export const LOAD_DEFAULTS: Readonly<Record<LoadFlag, string>> = {
  processes: "4",
  section: "20ms",
  keys: "1",
  distance: "1ms",
};

const QUESTIONS: Readonly<Record<LoadFlag, string>> = {
  processes: "How many processes want locks?",
  section: "How long does each keep its lock?",
  keys: "How many keys do they share?",
  distance: "What is the round-trip time to the Redis servers?",
};

const COUNT_MAX = 100_000;
const SECTION_MS_MAX = 3_600_000;
/** Farther away, a node is too slow to vote. */
const DISTANCE_MS_MAX = 200;

const PARSERS: Readonly<Record<LoadFlag, (text: string) => number>> = {
  processes: (text) => parseCount("--processes", text),
  section: (text) => parseDurationUpTo("--section", text, SECTION_MS_MAX),
  keys: (text) => parseCount("--keys", text),
  distance: (text) => parseDurationUpTo("--distance", text, DISTANCE_MS_MAX),
};

export function hasLoadFlags(values: LoadFlagValues): boolean {
  return (Object.keys(LOAD_FLAGS) as LoadFlag[]).some((flag) => values[flag] !== undefined);
}

export function parseLoad(values: LoadFlagValues): Load {
  const read = (flag: LoadFlag): number => PARSERS[flag](values[flag] ?? LOAD_DEFAULTS[flag]);
  return {
    processes: read("processes"),
    sectionMs: read("section"),
    keys: read("keys"),
    distanceMs: read("distance"),
  };
}

/** Repeats a question until its answer is valid. Undefined if the user cancels. */
export async function promptForLoad(out: Terminal): Promise<Load | undefined> {
  const prompt = createInterface({ input: process.stdin, output: process.stdout });
  const cancelled = new AbortController();
  for (const event of ["SIGINT", "close"]) prompt.once(event, () => cancelled.abort());
  const values: { [flag in LoadFlag]?: string | undefined } = {};
  try {
    for (const flag of Object.keys(LOAD_FLAGS) as LoadFlag[])
      while (values[flag] === undefined) {
        const question = `${QUESTIONS[flag]} [${LOAD_DEFAULTS[flag]}] `;
        const answer =
          (await prompt.question(question, { signal: cancelled.signal })).trim() || LOAD_DEFAULTS[flag];
        values[flag] = validateAnswer(flag, answer, out);
      }
    return parseLoad(values);
  } catch (error) {
    if (cancelled.signal.aborted) return undefined;
    throw error;
  } finally {
    prompt.close();
  }
}

function validateAnswer(flag: LoadFlag, answer: string, out: Terminal): string | undefined {
  try {
    PARSERS[flag](answer);
    return answer;
  } catch (error) {
    out.error(messageOf(error).replace(/^--\w+ /, "It "));
    return undefined;
  }
}

export function describeLoad({ processes, sectionMs, keys, distanceMs }: Load): string {
  const who = processes === 1 ? "1 process takes" : `${processes} processes share`;
  return `${who} ${counted(keys, "key")}, for ${formatShortDuration(sectionMs)} at a time; the servers are ${formatShortDuration(distanceMs)} away`;
}

function formatShortDuration(ms: number): string {
  return ms < 10 ? `${Number(ms.toFixed(2))} ms` : formatDuration(ms);
}

function parseCount(flag: string, text: string): number {
  const value = Number(text);
  if (/^\d+$/.test(text) && value >= 1 && value <= COUNT_MAX) return value;
  throw new UsageError(`${flag} must be a whole number from 1 to ${COUNT_MAX}, got ${shown(text)}`);
}

function parseDurationUpTo(flag: string, text: string, maxMs: number): number {
  const ms = parseDuration(flag, text);
  if (ms <= maxMs) return ms;
  throw new UsageError(`${flag} must be at most ${formatDuration(maxMs)}, got ${shown(text)}`);
}
