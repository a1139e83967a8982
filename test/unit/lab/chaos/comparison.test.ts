/** The verdict of `--compare` on failovers, and when its time runs out. */
import { expect, test } from "vitest";

import {
  describeVerdict,
  entriesOf,
  type Played,
  SCRIPTS,
  verdictsOn,
} from "../../../../lab/chaos/compare/comparison.ts";
import { libraryContestant } from "../../../../lab/chaos/compare/contestants.ts";
import type { LibraryName } from "../../../../lab/chaos/compare/libraries.ts";
import { runVerdictOf } from "../../../../lab/chaos/judge/run-verdict.ts";
import { figuresOf } from "../../../../lab/chaos/results/figures.ts";
import type { ScenarioRecord } from "../../../../lab/chaos/results/record.ts";

function run(library: LibraryName, script: string, record: Partial<ScenarioRecord> = {}): Played {
  const [entry] = entriesOf(
    [libraryContestant(library)],
    SCRIPTS.filter(({ name }) => name === script),
    "7",
  );
  return { ...entry!, record: { name: "", title: "", verdict: "passed", reasons: [], ...record } };
}

test("two holders after a failover break any lock, and the verdict counts them beside lost leases", () => {
  expect(run("redlock 5", "address-moves").scenario.expect).toEqual({});
  const figures = figuresOf([]);
  const verdicts = verdictsOn([
    run("redlock 5", "address-moves", {
      verdict: "failed",
      reasons: ["two holders"],
      figures: { ...figures, overlapMs: 9 },
    }),
    run("redlock 5", "sentinel-primary-killed", { figures: { ...figures, losses: 1 } }),
    run("redlock 5", "sentinel-primary-paused", { figures: { ...figures, losses: 1 } }),
  ]);
  expect(verdicts.map(describeVerdict)).toEqual([
    "✗ redlock 5: two holders (address-moves); of 3 failovers, 1 gave two holders and 2 ended a lease",
  ]);
});

test("a comparison that runs out of time is not judged rather than failed, and says what has passed", () => {
  const played = [
    run("holdfast", "no-fault"),
    run("holdfast", "herd", { verdict: "not run", isCut: true, reasons: ["time"] }),
  ];
  const locks = verdictsOn(played);
  expect(locks[0]?.sentence).toContain("1 passed");
  expect(
    runVerdictOf(
      played.map(({ record }) => record),
      { locks },
    ).headline,
  ).toMatch(/^NOT JUDGED/);
});
