/** Reads the summary of an earlier run, of this release or an older one. A field that it can't use is an error, never a gap. */
import { existsSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";

import { decodeText, messageOf, shown, shownName } from "../../../src/for-lab.ts";
import { type ScenarioRecord, VERDICTS } from "./record.ts";
import type { Figures } from "./result.ts";

export interface StoredSummary {
  readonly seed?: string;
  readonly startedAt?: string;
  readonly scenarios: readonly ScenarioRecord[];
}

/** `path`: the folder of a run, or a file of any name. Throws a `RangeError`. */
export function summaryIn(path: string): StoredSummary {
  if (!existsSync(path))
    throw new RangeError(`${shownName(path)} is not the folder of a run, or a summary: it does not exist`);
  const file = statSync(path).isDirectory() ? join(path, "summary.json") : path;
  if (!existsSync(file))
    throw new RangeError(`${shownName(path)} is not the folder of a run: there is no summary.json`);
  try {
    const summary = JSON.parse(decodeText(readFileSync(file))) as Partial<StoredSummary> | null;
    if (!Array.isArray(summary?.scenarios)) throw new Error("it has no list of scenarios");
    return SUMMARY(summary, "") as StoredSummary;
  } catch (error) {
    // The parser's message quotes the file.
    const why = error instanceof SyntaxError ? "it is not JSON" : messageOf(error);
    throw new RangeError(`${shownName(file)} cannot be read: ${why}`, { cause: error });
  }
}

/** Returns the value as the program uses it, or throws. */
type Reader = (value: unknown, place: string) => unknown;

function expecting(rule: string, isValid: (value: unknown) => boolean): Reader {
  return (value, place) => {
    if (isValid(value)) return value;
    throw new Error(
      `${place} must be ${rule}, ${value === undefined ? "but is missing" : `got ${shown(value)}`}`,
    );
  };
}

const text = expecting("text", (value) => typeof value === "string");
const flag = expecting("true or false", (value) => typeof value === "boolean");
const number = expecting("a number", Number.isFinite);
const amount = expecting("a number of at least 0", (value) => Number.isFinite(value) && Number(value) >= 0);
const count = expecting(
  "a whole number of at least 0",
  (value) => Number.isInteger(value) && Number(value) >= 0,
);
const list = expecting("a list", Array.isArray);
const object = expecting(
  "an object",
  (value) => typeof value === "object" && value !== null && !Array.isArray(value),
);

const optional =
  (read: Reader): Reader =>
  (value, place) =>
    value === undefined ? undefined : read(value, place);
/** JSON has null for NaN, and null would compare as 0. */
const measured =
  (read: Reader): Reader =>
  (value, place) =>
    value === null ? NaN : read(value, place);
const listOf =
  (read: Reader): Reader =>
  (value, place) =>
    (list(value, place) as unknown[]).map((each, index) => read(each, `${place}[${index}]`));

/** Fields that nothing reads are kept as they are. */
function fields(readers: Readonly<Record<string, Reader>>): Reader {
  return (value, place) => {
    const given = object(value, place) as Record<string, unknown>;
    const read = Object.entries(readers).map(([name, reader]) => [
      name,
      reader(given[name], place ? `${place}.${name}` : name),
    ]);
    return { ...given, ...Object.fromEntries(read.filter(([, each]) => each !== undefined)) } as unknown;
  };
}

const counts: Reader = (value, place) =>
  fields(Object.fromEntries(Object.keys(object(value, place) as object).map((name) => [name, count])))(
    value,
    place,
  );

/** Every release has written all of these. */
const FIGURES: Readonly<Record<keyof Figures, Reader>> = {
  acquires: count,
  leases: count,
  extensions: count,
  losses: count,
  faults: counts,
  overlapMs: amount,
  signalMarginMs: measured(number),
  writes: count,
  staleWrites: count,
  staleWritesRefused: count,
  lostUpdates: count,
  acquireMs: fields({ p50: measured(number), p99: measured(number), max: measured(number) }),
  unavailableMs: amount,
  recoveryMs: measured(amount),
};

const TEXTS = ["title", "seed", "breaks", "worst", "warning", "finding", "remedy", "repeat"] as const;
const FLAGS = ["isCut", "isUntested", "isStalled"] as const;

const RECORD = fields({
  name: text,
  verdict: expecting(`one of ${VERDICTS.map((each) => `"${each}"`).join(", ")}`, (value) =>
    VERDICTS.some((each) => each === value),
  ),
  reasons: listOf(text),
  ms: optional(amount),
  figures: optional(fields(FIGURES)),
  evidence: optional(
    fields({
      faults: count,
      faultsAtWork: count,
      faultsContended: count,
      rivalCalls: count,
      met: optional(listOf(text)),
    }),
  ),
  used: optional(fields({ ttlsMs: listOf(amount), restartGuards: listOf(text) })),
  ...Object.fromEntries(TEXTS.map((name) => [name, optional(text)])),
  ...Object.fromEntries(FLAGS.map((name) => [name, optional(flag)])),
});

/** Only a scenario that was not run has no figures. */
const record: Reader = (value, place) => {
  const read = RECORD(value, place) as ScenarioRecord;
  if (read.verdict !== "not run") object(read.figures, `${place}.figures`);
  return read;
};

const SUMMARY = fields({ seed: optional(text), startedAt: optional(text), scenarios: listOf(record) });
