/** User-defined failure conditions, such as `overlap > 0 ms`. */
import { didYouMean, shownName } from "../../../src/for-lab.ts";
import { UNITS } from "../../usage.ts";
import { type ScenarioRecord, VERDICTS } from "../results/record.ts";
import type { Figures } from "../results/result.ts";

export interface Limit {
  /** As the user wrote it. */
  readonly text: string;
  /** Describes how the limit was exceeded; undefined if it was not. */
  readonly exceededIn: (records: readonly ScenarioRecord[]) => string | undefined;
}

/** Measured per scenario. */
const MEASURES: Readonly<
  Record<string, { readonly unit: "ms" | ""; readonly of: (figures: Figures) => number }>
> = {
  overlap: { unit: "ms", of: ({ overlapMs }) => overlapMs },
  "lost updates": { unit: "", of: ({ lostUpdates }) => lostUpdates },
  unavailable: { unit: "ms", of: ({ unavailableMs }) => unavailableMs },
  recovery: { unit: "ms", of: ({ recoveryMs }) => recoveryMs },
  "told before end": { unit: "ms", of: ({ signalMarginMs }) => signalMarginMs },
  "acquire p50": { unit: "ms", of: ({ acquireMs }) => acquireMs.p50 },
  "acquire p99": { unit: "ms", of: ({ acquireMs }) => acquireMs.p99 },
  leases: { unit: "", of: ({ leases }) => leases },
};

type Count = (records: readonly ScenarioRecord[]) => readonly [count: number, details: string];

/** Counted per run. */
const COUNTS: Readonly<Record<string, Count>> = {
  ...Object.fromEntries(
    VERDICTS.map((name): [string, Count] => [
      name,
      (all) => [all.filter(({ verdict }) => verdict === name).length, name],
    ]),
  ),
  warnings: (all) => {
    const warned = all.filter(({ finding }) => finding !== undefined);
    const [first] = warned;
    return [warned.length, `with a warning${first ? `, first ${first.name}: ${first.finding}` : ""}`];
  },
};

export const LIMIT_NAMES: readonly string[] = [...Object.keys(MEASURES), ...Object.keys(COUNTS)];

const COMPARISONS: Readonly<Record<string, (value: number, limit: number) => boolean>> = {
  ">": (value, limit) => value > limit,
  ">=": (value, limit) => value >= limit,
  "<": (value, limit) => value < limit,
  "<=": (value, limit) => value <= limit,
};

function partsOf(text: string): { name: string; unit: string; isBeyond: (value: number) => boolean } {
  const [, name = "", sign = "", amount = "", unit = ""] =
    /^\s*([a-z][a-z0-9 ]*?)\s*(>=|<=|>|<)\s*(-?\d+(?:\.\d+)?)\s*(ms|s|min|m)?\s*$/i.exec(text) ?? [];
  const compare = COMPARISONS[sign];
  if (compare === undefined)
    throw new RangeError(
      `a limit is a figure, a sign and a number, such as "overlap > 0 ms"; got ${shownName(text)}`,
    );
  const limit = Number(amount) * (UNITS[unit.toLowerCase()] ?? 1);
  return { name, unit, isBeyond: (value) => compare(value, limit) };
}

/** Throws a `RangeError` that explains the syntax. */
export function limitIn(text: string): Limit {
  const { name, unit, isBeyond } = partsOf(text);
  const measure = Object.hasOwn(MEASURES, name) ? MEASURES[name] : undefined;
  if (!LIMIT_NAMES.includes(name))
    throw new RangeError(
      `there is no figure ${shownName(name)}; these are: ${LIMIT_NAMES.join(", ")}${didYouMean(name, LIMIT_NAMES)}`,
    );
  if (unit !== "" && measure?.unit !== "ms")
    throw new RangeError(`${name} is a number without a unit; got ${shownName(text)}`);
  if (unit === "" && measure?.unit === "ms" && !/\b0\s*$/.test(text))
    throw new RangeError(`${name} is a time with a unit, such as 5 s; got ${shownName(text)}`);
  if (measure !== undefined) return { text, exceededIn: (records) => worstOf(records, measure, isBeyond) };
  const exceededIn = (records: readonly ScenarioRecord[]): string | undefined => {
    const [found = 0, details] = COUNTS[name]?.(records) ?? [];
    return isBeyond(found) ? `${found} ${details}` : undefined;
  };
  return { text, exceededIn };
}

/** Skips scenarios that deliberately break an assumption. */
function worstOf(
  records: readonly ScenarioRecord[],
  { unit, of }: (typeof MEASURES)[string],
  isBeyond: (value: number) => boolean,
): string | undefined {
  const found = records.flatMap(({ name, breaks, verdict, figures }) => {
    const value = figures === undefined ? NaN : of(figures);
    const counts = breaks === undefined && verdict !== "not judged" && !Number.isNaN(value);
    return counts && isBeyond(value) ? [`${name} has ${Math.round(value * 10) / 10} ${unit}`.trimEnd()] : [];
  });
  const more = found.length > 3 ? `, and ${found.length - 3} more` : "";
  return found.length === 0 ? undefined : found.slice(0, 3).join(", ") + more;
}

/** A timer of more than 596 hours would fire at once. */
const SPAN_MAX_MS = 500 * 3_600_000;

/** `90s`, `10m` or `1h`, in ms. */
export function spanIn(text: string): number {
  const [, amount, unit = ""] = /^(\d+(?:\.\d+)?) ?(s|m|min|h)$/.exec(text) ?? [];
  const ms = Number(amount) * (UNITS[unit] ?? NaN);
  if (ms > SPAN_MAX_MS) throw new RangeError(`a time must be at most 500h; got ${shownName(text)}`);
  if (ms > 0) return ms;
  throw new RangeError(`a time is written as 90s, 10m or 1h; got ${shownName(text)}`);
}
