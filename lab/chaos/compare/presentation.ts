/** The result of `chaos --compare`: a verdict on each lock, a picture of the scenarios that went worst, and then all figures. */
import { folded } from "../../folded.ts";
import { groupedBy } from "../../history/history.ts";
import { callsPicture, type Grid } from "../report/calls.ts";
import { tag } from "../report/markup.ts";
import type { Presentation } from "../report/presentation.ts";
import { DOUBT_NOTE, isDoubtful } from "../report/table.ts";
import { recordOf } from "../results/record.ts";
import type { ScenarioResult } from "../results/result.ts";
import { describeVerdict, type Entry, type LockVerdict, type Played, verdictsOn } from "./comparison.ts";
import { tablesOf } from "./table.ts";

/** With more, their names would touch on a phone. */
const DRAWN_MAX = 4;
/** The heading counts more locks than this, instead of naming them. */
const NAMED_MAX = 3;

type Run = Played & { readonly result: ScenarioResult };

export function presentComparison(
  entries: readonly Entry[],
  results: readonly ScenarioResult[],
): Presentation {
  const runs = entries.flatMap((entry) =>
    results
      .filter(({ scenario }) => scenario.name === entry.scenario.name)
      .map((result) => ({ ...entry, result, record: recordOf(result) })),
  );
  const locks = verdictsOn(runs);
  const verdicts = locks.map(describeVerdict);
  const doubt = runs.some(({ record }) => isDoubtful(record)) ? ` ${DOUBT_NOTE}` : "";
  return {
    heading: headingOf(locks),
    opening: [
      callsPicture(gridOf(runs)),
      tag(
        "p",
        { class: "title" },
        `These scenarios went worst. Their failed calls include rightful refusals of a held key, and a call that never returned isn't drawn.${doubt}`,
      ),
      verdicts.map((words) => tag("p", {}, words)),
    ],
    details: tag("details", {}, tag("summary", {}, "The figures of every scenario"), tablesOf(runs)),
    text: verdicts.map((words) => folded(words)).join("\n"),
    locks,
    lockOf: (name) => runs.find(({ record }) => record.name === name)?.contestant.name,
    versions: Object.fromEntries(
      runs.flatMap(({ contestant, record }) => (record.version ? [[contestant.name, record.version]] : [])),
    ),
    summary: { locks },
  };
}

function headingOf(locks: readonly LockVerdict[]): string {
  const words = { holds: "held", broken: "broke", "not judged": "got no verdict" };
  return [...groupedBy(locks, ({ verdict }) => verdict)]
    .map(
      ([verdict, some]) =>
        `${some.length > NAMED_MAX ? `${some.length} locks` : some.map(({ lock }) => lock).join(", ")} ${words[verdict]}`,
    )
    .join("; ");
}

/** Each lock's worst scenario comes before any lock's second worst, so that the picture spares none. */
function gridOf(runs: readonly Run[]): Grid {
  const harmOf = ({ record: { verdict, figures } }: Run) => [
    Number(verdict === "failed"),
    figures?.overlapMs ?? -1,
    figures?.acquireMs.max || 0,
  ];
  const worstFirst = (a: Run, b: Run) =>
    harmOf(b)
      .map((harm, index) => harm - Number(harmOf(a)[index]))
      .find(Boolean) ?? 0;
  const byLock = [
    ...groupedBy(
      runs.filter(({ row, contestant }) => row === contestant.name),
      ({ row }) => row,
    ),
  ];
  const ranked = byLock
    .flatMap(([, own]) => own.toSorted(worstFirst).map((run, rank) => ({ run, rank })))
    .sort((a, b) => a.rank - b.rank || worstFirst(a.run, b.run));
  const columns = [...new Set(ranked.map(({ run }) => run.script.name))].slice(0, DRAWN_MAX);
  const lanes = byLock.map(([name, own]) => ({
    name,
    results: columns.map((column) => own.find(({ script }) => script.name === column)?.result),
  }));
  return { columns, lanes };
}
