/** What every verdict says: whether a key had two holders, and whose they were. */
import { counted } from "../../../src/for-lab.ts";
import { groupedBy } from "../../history/history.ts";
import { duration, listed } from "../report/words.ts";
import type { ScenarioRecord } from "../results/record.ts";

/** More names would not be read in a breath. The table has them all. */
const NAMED_MAX = 4;

interface TwoHolders {
  /** In a few words. */
  readonly answer: string;
  /** Whether the answer names a failure. */
  readonly hasFailed: boolean;
  /** A clause for each kind of overlap. */
  readonly whose: readonly string[];
}

/** `lockOf` names the lock that a scenario compares with others. */
export function twoHoldersIn(
  records: readonly ScenarioRecord[],
  lockOf?: (scenario: string) => string | undefined,
): TwoHolders {
  const overlaps = records.filter((record) => overlapOf(record) > 0);
  if (overlaps.length === 0) {
    const hasLeases = records.some(({ figures }) => Number(figures?.leases) > 0);
    return {
      answer: hasLeases ? "no key had two holders" : "no lock was taken",
      hasFailed: false,
      whose: [],
    };
  }
  const namesOf = (some: readonly ScenarioRecord[]) => [
    ...new Set(some.map(({ name }) => lockOf?.(name) ?? name)),
  ];
  const [preposition, noun] = lockOf === undefined ? ["in", "scenario"] : ["with", "lock"];
  const failed = overlaps.filter(failsByOverlap);
  const all = namesOf(failed.length > 0 ? failed : overlaps);
  const where = `${preposition} ${all.length === 1 ? all[0] : counted(all.length, noun)}`;
  const kinds = [...groupedBy(overlaps, excuseOf)].sort(([a], [b]) => Number(a !== "") - Number(b !== ""));
  const whose = kinds.map(([excuse, some]) => {
    const names = namesOf(some).map((name) => (name.includes(",") ? `"${name}"` : name));
    const more = names.length > NAMED_MAX ? [`${names.length - NAMED_MAX} more`] : [];
    const longestMs = Math.max(...some.map(overlapOf));
    const time = `${some.length > 1 ? "up to " : ""}${duration(longestMs)}`;
    return `${listed([...names.slice(0, NAMED_MAX), ...more])} had two holders for ${time}${excuse}`;
  });
  if (failed.length > 0) return { answer: `two holders ${where}`, hasFailed: true, whose };
  const excuses = new Set(overlaps.map(({ breaks }) => (breaks === undefined ? "unproven" : "expected")));
  return {
    answer: `the only overlaps, ${where}, were ${[...excuses].sort().join(" or ")}`,
    hasFailed: false,
    whose,
  };
}

export function failsByOverlap(record: ScenarioRecord): boolean {
  return record.verdict === "failed" && overlapOf(record) > 0 && excuseOf(record) === "";
}

/** For sorting: failures come first, and of those the ones with two holders. */
export function worstFirst(a: ScenarioRecord, b: ScenarioRecord): number {
  const rankOf = (record: ScenarioRecord) =>
    Number(record.verdict === "failed") + Number(failsByOverlap(record));
  return rankOf(b) - rankOf(a) || overlapOf(b) - overlapOf(a) || a.name.localeCompare(b.name, "en");
}

function overlapOf({ figures }: ScenarioRecord): number {
  return figures?.overlapMs ?? 0;
}

/** Empty if there is none. */
function excuseOf({ verdict, breaks, used }: ScenarioRecord): string {
  if (breaks !== undefined) return `, where an assumption is broken on purpose: ${breaks}`;
  if (verdict === "not judged") return ", in a run that could not be judged";
  return used?.library === "other" ? ", by the servers' replies, which is only a warning" : "";
}
