// `npm run docs:modes`: puts the picture of the `chaos --modes` run that has just ended into the manual, unless the machine stalled.
import { copyFileSync, readFileSync } from "node:fs";
import process from "node:process";

/** @type {{ scenarios: { name: string, verdict: string, isStalled?: true }[] }} */
const { scenarios } = JSON.parse(readFileSync("reports/chaos/summary.json", "utf8"));
const doubtful = scenarios.filter(({ verdict, isStalled }) => verdict !== "passed" || isStalled === true);
if (doubtful.length > 0) {
  console.error(
    `The picture is unchanged. Repeat this on an idle machine, because of ${doubtful.map(({ name }) => name).join("; ")}.`,
  );
  process.exit(1);
}
copyFileSync("reports/chaos/calls.svg", "docs/images/modes.svg");
console.log(
  "Renewed docs/images/modes.svg. Check that README.md and benchmarks/results.md still describe it.",
);
