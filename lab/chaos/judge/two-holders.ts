/** What every verdict says first: whether a key had two holders, and whose they were. */
import { counted } from "../../../src/support/text.ts";
import { groupedBy } from "../../history/history.ts";
import { duration, listed } from "../report/words.ts";
import type { ScenarioRecord } from "../results/record.ts";

/** More names would not be read in a breath. The table has them all. */
const NAMED_MAX = 4;

/** A few words, and then a clause for each kind of overlap. `lockOf` names the lock that a scenario compares with others. */
export function twoHoldersIn(
  records: readonly ScenarioRecord[],
  lockOf?: (scenario: string) => string | undefined,
): [answer: string, ...whose: string[]] {
  const overlaps = records.filter(({ figures }) => Number(figures?.overlapMs) > 0);
  if (overlaps.length === 0)
    return [
      records.some(({ figures }) => Number(figures?.leases) > 0)
        ? "no key had two holders"
        : "no lock was taken",
    ];
  const namesOf = (some: readonly ScenarioRecord[]) => [
    ...new Set(some.map(({ name }) => lockOf?.(name) ?? name)),
  ];
  const [preposition, noun] = lockOf === undefined ? ["in", "scenario"] : ["with", "lock"];
  const all = namesOf(overlaps);
  const kinds = [...groupedBy(overlaps, excuseOf)].sort(([a], [b]) => Number(a !== "") - Number(b !== ""));
  const clauses = kinds.map(([excuse, some]) => {
    const names = namesOf(some).map((name) => (name.includes(",") ? `"${name}"` : name));
    const more = names.length > NAMED_MAX ? [`${names.length - NAMED_MAX} more`] : [];
    const longestMs = Math.max(...some.map(({ figures }) => Number(figures?.overlapMs)));
    const time = `${some.length > 1 ? "up to " : ""}${duration(longestMs)}`;
    return `${listed([...names.slice(0, NAMED_MAX), ...more])} had two holders for ${time}${excuse}`;
  });
  return [`two holders ${preposition} ${all.length === 1 ? all[0] : counted(all.length, noun)}`, ...clauses];
}

/** Empty if there is none. */
function excuseOf({ verdict, breaks, used }: ScenarioRecord): string {
  if (breaks !== undefined) return `, which is no failure: the lock assumes that ${breaks}`;
  if (verdict === "passed" && used?.library === "other")
    return ", by the servers' replies, which is only a warning";
  return verdict === "not judged" ? ", in a run that could not be judged" : "";
}
