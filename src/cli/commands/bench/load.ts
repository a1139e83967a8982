/** Reads the load for `holdfast bench` from flags or interactive prompts. */
import { createInterface } from "node:readline/promises";

import type { Load } from "../../../lab/chaos/load/measure.ts";
import { counted, messageOf } from "../../../text.ts";
import { argument, UsageError } from "../../exit.ts";
import { duration, span } from "../../flags.ts";
import type { Terminal } from "../../output/terminal.ts";

export const LOAD_FLAGS = {
  processes: { type: "string" },
  section: { type: "string" },
  keys: { type: "string" },
  distance: { type: "string" },
} as const;

type LoadFlag = keyof typeof LOAD_FLAGS;
type LoadWords = { readonly [flag in LoadFlag]?: string | undefined };

export const USUAL: Readonly<Record<LoadFlag, string>> = {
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
const SECTION_MS_MOST = 3_600_000;
/** Farther away, a node is too slow to vote. */
const DISTANCE_MS_MOST = 200;

const READ: Readonly<Record<LoadFlag, (text: string) => number>> = {
  processes: (text) => whole("--processes", text),
  section: (text) => within("--section", text, SECTION_MS_MOST),
  keys: (text) => whole("--keys", text),
  distance: (text) => within("--distance", text, DISTANCE_MS_MOST),
};

export function isLoad(words: LoadWords): boolean {
  return (Object.keys(LOAD_FLAGS) as LoadFlag[]).some((flag) => words[flag] !== undefined);
}

export function loadOf(words: LoadWords): Load {
  const read = (flag: LoadFlag): number => READ[flag](words[flag] ?? USUAL[flag]);
  return {
    processes: read("processes"),
    sectionMs: read("section"),
    keys: read("keys"),
    distanceMs: read("distance"),
  };
}

/** Repeats a question until its answer is valid. Undefined if the user cancels. */
export async function askedLoad(out: Terminal): Promise<Load | undefined> {
  const dialogue = createInterface({ input: process.stdin, output: process.stdout });
  const enough = new AbortController();
  for (const event of ["SIGINT", "close"]) dialogue.once(event, () => enough.abort());
  const words: { [flag in LoadFlag]?: string | undefined } = {};
  try {
    for (const flag of Object.keys(LOAD_FLAGS) as LoadFlag[])
      while (words[flag] === undefined) {
        const question = `${QUESTIONS[flag]} [${USUAL[flag]}] `;
        const answer = (await dialogue.question(question, { signal: enough.signal })).trim() || USUAL[flag];
        words[flag] = accepted(flag, answer, out);
      }
    return loadOf(words);
  } catch (error) {
    if (enough.signal.aborted) return undefined;
    throw error;
  } finally {
    dialogue.close();
  }
}

function accepted(flag: LoadFlag, answer: string, out: Terminal): string | undefined {
  try {
    READ[flag](answer);
    return answer;
  } catch (error) {
    out.error(messageOf(error).replace(/^--\w+ /, "It "));
    return undefined;
  }
}

export function loadInWords({ processes, sectionMs, keys, distanceMs }: Load): string {
  const who = processes === 1 ? "1 process takes" : `${processes} processes share`;
  return `${who} ${counted(keys, "key")}, for ${spanOf(sectionMs)} at a time; the servers are ${spanOf(distanceMs)} away`;
}

function spanOf(ms: number): string {
  return ms < 10 ? `${Number(ms.toFixed(2))} ms` : span(ms);
}

function whole(flag: string, text: string): number {
  const value = Number(text);
  if (/^\d+$/.test(text) && value >= 1 && value <= COUNT_MAX) return value;
  throw new UsageError(`${flag} must be a whole number from 1 to ${COUNT_MAX}, got ${argument(text)}`);
}

function within(flag: string, text: string, most: number): number {
  const ms = duration(flag, text);
  if (ms <= most) return ms;
  throw new UsageError(`${flag} must be at most ${span(most)}, got ${argument(text)}`);
}
